//! An HTTP proxy in front of a server, which fails in the way a test asks for.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;

use anyhow::{Result, ensure};
use harness::cluster::LIMIT;
use harness::{Connection, Server, wait_for};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    None,
    /// Answers 503 without asking the server.
    Unavailable,
    /// Answers with a page of its own, without asking the server.
    Page(u16, &'static str),
    /// Forwards the request, and then answers 503.
    LoseAnswer,
    /// Forwards the request, and never answers.
    Hang,
    /// Forwards the request, and holds back an answer with a lease until the fault changes.
    Delay,
    /// Answers 413 to a body with more bytes.
    BodyLimit(usize),
    /// Answers 429 to a body with more bytes.
    Quota(usize),
}

/// What proxies answer while they have no route to a server.
pub(crate) const PAGES: [Fault; 4] = [
    Fault::Page(404, "404 page not found"),
    Fault::Page(403, r#"{"error":{"code":403,"message":"Forbidden"}}"#),
    Fault::Page(200, "<html>Maintenance</html>"),
    Fault::Page(200, r#"{"status":"starting"}"#),
];

struct State {
    server: SocketAddr,
    fault: Fault,
    failed_requests: usize,
}

#[derive(Clone)]
pub(crate) struct Gateway {
    pub(crate) url: String,
    state: Arc<Mutex<State>>,
}

impl Gateway {
    pub(crate) fn start(server: &Server) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let state = State {
            server: server.sqs_address(),
            fault: Fault::None,
            failed_requests: 0,
        };
        let gateway = Self {
            url: format!("http://{}", listener.local_addr()?),
            state: Arc::new(Mutex::new(state)),
        };
        let shared = gateway.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let gateway = shared.clone();
                // An error closes the connection, which is what the client should see.
                thread::spawn(move || gateway.serve(&client));
            }
        });
        Ok(gateway)
    }

    /// Follows a restarted server to its new port.
    pub(crate) fn follow(&self, server: &Server) {
        self.state().server = server.sqs_address();
    }

    pub(crate) fn set(&self, fault: Fault) {
        let mut state = self.state();
        (state.fault, state.failed_requests) = (fault, 0);
    }

    pub(crate) fn wait_for_failures(&self, count: usize) -> Result<()> {
        wait_for("failed requests", LIMIT, || {
            Ok((self.state().failed_requests >= count).then_some(()))
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nothing panics with the lock")
    }

    fn serve(&self, mut client: &TcpStream) -> Result<()> {
        let (mut reader, mut head) = (BufReader::new(client), String::new());
        while !head.ends_with("\r\n\r\n") {
            ensure!(reader.read_line(&mut head)? > 0, "the client left");
        }
        let lower = head.to_lowercase();
        let length = lower
            .lines()
            .find_map(|line| line.strip_prefix("content-length: "));
        let mut body = vec![0; length.unwrap_or("0").parse()?];
        reader.read_exact(&mut body)?;
        let State { server, fault, .. } = *self.state();
        let forward = || {
            let mut connection = Connection::open(server)?;
            connection.send(&[head.as_bytes(), &body].concat())?;
            connection.receive().map(|reply| (reply.status, reply.text()))
        };
        let (status, text) = match fault {
            Fault::Unavailable => (503, String::new()),
            Fault::Page(status, text) => (status, text.to_owned()),
            Fault::LoseAnswer | Fault::Hang => forward().map(|_| (503, String::new()))?,
            Fault::BodyLimit(bytes) if body.len() > bytes => (413, String::new()),
            Fault::Quota(bytes) if body.len() > bytes => (429, String::new()),
            Fault::BodyLimit(_) | Fault::Quota(_) | Fault::Delay | Fault::None => forward()?,
        };
        self.state().failed_requests += usize::from(status == 503 || matches!(fault, Fault::Page(..)));
        if fault == Fault::Hang {
            io::copy(&mut reader, &mut io::sink())?;
        }
        if fault == Fault::Delay && text.contains("\"lease\"") {
            wait_for("the delay to end", LIMIT, || {
                Ok((self.state().fault != fault).then_some(()))
            })?;
        }
        let length = text.len();
        let answer =
            format!("HTTP/1.1 {status} -\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{text}");
        Ok(client.write_all(answer.as_bytes())?)
    }
}
