//! Requests to hostile names and endpoints.

use std::io::{BufRead, BufReader, Write};
use std::net::{IpAddr, TcpListener};
use std::sync::{Arc, Barrier, Mutex};
use std::thread::{self, JoinHandle};

use admission::Meters;
use tokio::sync::Notify;
use types::TenantId;
use webhooks::{Account, Addresses, Failure, Guard, Post, Priority, Transport, slots, system_resolver};

pub(crate) const OK: &str = "HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n";

fn lone_account() -> Account {
    Account::new(TenantId::DEV, slots(1, &Meters::default()), 1)
}

/// Answers one request with `start`, and then with `endless` again and again. Returns its port, and later the head of the request.
pub(crate) fn endpoint(start: &'static str, endless: &'static str) -> (u16, JoinHandle<Vec<String>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let serve = move || {
        let (mut stream, _) = listener.accept().unwrap();
        let head = BufReader::new(&stream)
            .lines()
            .map(Result::unwrap)
            .take_while(|line| !line.is_empty())
            .collect();
        stream.write_all(start.as_bytes()).unwrap();
        while !endless.is_empty() && stream.write_all(endless.repeat(100).as_bytes()).is_ok() {}
        head
    };
    (port, thread::spawn(serve))
}

/// Returns a transport that may reach one private address, and whose resolver gives these answers in turn.
pub(crate) fn transport(allowed: &str, answers: &'static [&str]) -> Transport {
    let guard = Guard {
        allowed: vec![format!("{allowed}/32").parse().unwrap()],
        allows_private: false,
    };
    let answers = Mutex::new(answers.iter());
    let resolve = move |_: &str| {
        Ok(answers
            .lock()
            .unwrap()
            .next()
            .unwrap()
            .split(' ')
            .map(|one| one.parse().unwrap())
            .collect())
    };
    Transport::new(Addresses::new(guard, Arc::new(resolve)), 8)
}

pub(crate) async fn post(transport: &Transport, url: &str) -> Result<(), Failure> {
    let slot = lone_account().slot(Priority::First).await;
    transport.post(url, Post::default(), &Arc::new(slot)).await
}

#[tokio::test]
async fn a_name_that_changes_is_looked_up_once_and_checked_for_each_connection() {
    let (port, served) = endpoint(OK, "");
    let transport = transport("127.0.0.1", &["127.0.0.1", "127.0.0.9"]);
    let url = format!("http://me:p%40ss@rebind.invalid:{port}?a=b#c");
    post(&transport, &url).await.unwrap();
    let head = served.join().unwrap();
    for line in [
        "POST /?a=b HTTP/1.1",
        &format!("host: rebind.invalid:{port}"),
        "authorization: Basic bWU6cEBzcw==",
    ] {
        assert!(head.iter().any(|found| found == line), "{line}: {head:?}");
    }
    assert!(
        matches!(post(&transport, &url).await, Err(Failure::Blocked(address)) if address == IpAddr::from([127, 0, 0, 9]))
    );
}

#[tokio::test]
async fn a_mixed_answer_leads_only_to_its_allowed_addresses() {
    let (port, served) = endpoint(OK, "");
    let url = format!("http://mixed.invalid:{port}/");
    let answer = &["127.0.0.1 127.0.0.9 ::ffff:127.0.0.1"];
    assert!(post(&transport("127.0.0.9", answer), &url).await.is_err());
    post(&transport("127.0.0.1", answer), &url).await.unwrap();
    served.join().unwrap();
}

#[tokio::test]
async fn no_spelling_of_this_machine_passes() {
    let transport = Transport::new(Addresses::new(Guard::default(), system_resolver()), 8);
    let hosts = "localhost 127.0.0.1 127.1 2130706433 0177.0.0.1 0x7f000001 0 0.0.0.0 [::] [::1] [::ffff:7f00:1] example.org@127.0.0.1";
    for host in hosts.split(' ') {
        let result = post(&transport, &format!("http://{host}:1/")).await;
        assert!(matches!(result, Err(Failure::Blocked(_))), "{host}: {result:?}");
    }
    for url in [
        "",
        "/path",
        "ftp://127.0.0.1/",
        "http://127.0.0.1:65616/",
        "http://127.0.0.1/a\r\nb: c",
    ] {
        assert!(
            matches!(post(&transport, url).await, Err(Failure::Io(_))),
            "{url}"
        );
    }
}

#[tokio::test]
async fn endless_and_broken_answers_end_the_connection() {
    for (start, endless, expected) in [
        ("HTTP/1.1 200 OK\r\n\r\n", "body", "Ok"),
        ("HTTP/1.1 200 OK\r\nhuge: ", "header", "Err(Io"),
        ("HTTP/1.1 200 OK\r\n", "many: headers\r\n", "Err(Io"),
        ("", "HTTP/1.1 100 Continue\r\n\r\n", "Err(Io"),
        ("", "", "Err(Io"),
        (
            "HTTP/1.1 307 Moved\r\nlocation: /\r\n\r\n",
            "",
            "Err(Rejected(307",
        ),
    ] {
        let (port, served) = endpoint(start, endless);
        let result = post(&transport("127.0.0.1", &[]), &format!("http://127.0.0.1:{port}")).await;
        assert!(
            format!("{result:?}").starts_with(expected),
            "{start}{endless}: {result:?}"
        );
        served.join().unwrap();
    }
}

#[tokio::test]
async fn a_lookup_that_hangs_keeps_its_slot_after_the_request_is_over() {
    let signals = Arc::new((Notify::new(), Barrier::new(2)));
    let shared = signals.clone();
    let (has_begun, may_end) = &*signals;
    let resolve = move |_: &str| {
        shared.0.notify_one();
        shared.1.wait();
        Ok(Vec::new())
    };
    let transport = Transport::new(Addresses::new(Guard::default(), Arc::new(resolve)), 8);
    let account = lone_account();
    let slot = Arc::new(account.slot(Priority::First).await);
    tokio::select! {
        result = transport.post("http://slow.invalid/", Post::default(), &slot) => panic!("{result:?}"),
        () = has_begun.notified() => {}
    }
    drop(slot);
    let is_held = account.try_slot(Priority::First).is_none();
    may_end.wait();
    assert!(is_held);
    account.slot(Priority::First).await;
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_body_that_is_not_read_does_not_stay_in_the_kernel() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let served = thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        stream.peek(&mut [0]).unwrap();
        stream.write_all(b"HTTP/1.1 500 Broken\r\n\r\n").unwrap();
        stream
    });
    let slot = Arc::new(lone_account().slot(Priority::First).await);
    let post = Post {
        body: vec![0; 16 << 20].into(),
        ..Post::default()
    };
    let result = transport("127.0.0.1", &[]).post(&url, post, &slot).await;
    assert!(matches!(result, Err(Failure::Rejected(_))), "{result:?}");
    let read = std::io::copy(&mut served.join().unwrap(), &mut std::io::sink());
    assert_eq!(read.unwrap_err().kind(), std::io::ErrorKind::ConnectionReset);
}
