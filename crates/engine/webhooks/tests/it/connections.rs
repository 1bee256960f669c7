//! The reuse of connections, and the pauses that responses request.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use webhooks::Failure;

use crate::transport::{post, transport};

const KEEP_ALIVE: &str = "HTTP/1.1 204 No Content\r\n\r\n";

fn listen() -> (TcpListener, u16) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    (listener, port)
}

/// Reads a request without a body. Returns `false` if the client has closed the connection instead.
fn read_request(stream: &TcpStream) -> bool {
    let mut lines = BufReader::new(stream).lines().map_while(Result::ok);
    lines.any(|line| line.is_empty())
}

fn respond(mut stream: &TcpStream, response: &str) {
    assert!(read_request(stream));
    stream.write_all(response.as_bytes()).unwrap();
}

#[tokio::test]
async fn requests_share_a_connection_and_each_new_connection_is_checked() {
    let (listener, port) = listen();
    let server = thread::spawn(move || {
        let (stream, _) = listener.accept().unwrap();
        respond(&stream, KEEP_ALIVE);
        respond(&stream, "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok");
        respond(&stream, KEEP_ALIVE);
    });
    let transport = transport("127.0.0.1", &["127.0.0.1", "127.0.0.9"]);
    let url = format!("http://rebind.invalid:{port}/");

    post(&transport, &url).await.unwrap();
    post(&transport, &url).await.unwrap();
    post(&transport, &url).await.unwrap();

    server.join().unwrap();
    assert!(matches!(post(&transport, &url).await, Err(Failure::Blocked(_))));
}

#[tokio::test]
async fn a_connection_that_closes_under_a_request_is_replaced() {
    let (listener, port) = listen();
    let server = thread::spawn(move || {
        let (stream, _) = listener.accept().unwrap();
        respond(&stream, KEEP_ALIVE);
        read_request(&stream);
        drop(stream);
        respond(&listener.accept().unwrap().0, KEEP_ALIVE);
    });
    let transport = transport("127.0.0.1", &[]);
    let url = format!("http://127.0.0.1:{port}/");

    post(&transport, &url).await.unwrap();
    post(&transport, &url).await.unwrap();

    server.join().unwrap();
}

#[tokio::test]
async fn a_second_response_to_one_request_does_not_acknowledge_the_next() {
    for first in [KEEP_ALIVE, "HTTP/1.1 403 Forbidden\r\ncontent-length: 0\r\n\r\n"] {
        let (listener, port) = listen();
        let server = thread::spawn(move || {
            let (stream, _) = listener.accept().unwrap();
            respond(&stream, &[first, KEEP_ALIVE].concat());
            respond(
                &listener.accept().unwrap().0,
                "HTTP/1.1 500 Broken\r\ncontent-length: 0\r\n\r\n",
            );
        });
        let transport = transport("127.0.0.1", &[]);
        let url = format!("http://127.0.0.1:{port}/");

        assert_eq!(post(&transport, &url).await.is_ok(), first == KEEP_ALIVE);
        assert!(matches!(post(&transport, &url).await, Err(Failure::Rejected(_))));

        server.join().unwrap();
    }
}

#[tokio::test]
async fn a_server_that_misreads_a_reused_connection_gets_new_ones() {
    let (listener, port) = listen();
    let server = thread::spawn(move || {
        let (first, _) = listener.accept().unwrap();
        respond(&first, KEEP_ALIVE);
        respond(
            &first,
            "HTTP/1.1 501 Unsupported method\r\nconnection: close\r\ncontent-length: 0\r\n\r\n",
        );

        for _ in 0..2 {
            let (stream, _) = listener.accept().unwrap();
            respond(&stream, KEEP_ALIVE);
            assert!(!read_request(&stream), "the connection was reused");
        }
    });
    let transport = transport("127.0.0.1", &[]);

    for _ in 0..3 {
        post(&transport, &format!("http://127.0.0.1:{port}/"))
            .await
            .unwrap();
    }

    server.join().unwrap();
}

#[tokio::test]
async fn a_server_that_serves_one_connection_at_a_time_gets_to_the_second() {
    let (listener, port) = listen();
    let (connections, accepted) = mpsc::channel();
    thread::spawn(move || {
        for mut stream in listener.incoming().map(Result::unwrap) {
            connections.send(()).unwrap();
            while read_request(&stream) && stream.write_all(KEEP_ALIVE.as_bytes()).is_ok() {}
        }
    });
    let transport = transport("127.0.0.1", &[]);
    let url = format!("http://127.0.0.1:{port}/");
    post(&transport, &url).await.unwrap();

    // The first branch keeps the first connection busy, so the second branch has to open another.
    let busy = async { while post(&transport, &url).await.is_ok() {} };
    tokio::select! {
        biased;
        () = busy => panic!("a request on the busy connection failed"),
        second = post(&transport, &url) => second.unwrap(),
    }

    assert!(accepted.try_iter().count() >= 2);
}

#[tokio::test]
async fn retry_after_is_a_number_or_a_date_and_counts_only_with_429_and_503() {
    let date = "date: Mon, 04 Jan 2027 10:00:00 GMT\r\nretry-after: Mon, 04 Jan 2027 10:02:00 GMT";
    let date_in_utc = date.replace("GMT", "UTC");

    for (status, header, expected) in [
        (429, "retry-after: 7", Some(7)),
        (503, "retry-after: 0", Some(1)),
        (429, "retry-after: 1.5", Some(2)),
        (429, "retry-after: 99999999999999999999999", Some(3_600)),
        (503, date, Some(120)),
        (429, date_in_utc.as_str(), Some(120)),
        (503, "retry-after: Thu, 01 Jan 1970 00:00:00 GMT", Some(1)),
        (503, "retry-after: soon", None),
        (429, "retry-after: NaN", None),
        (429, "other: header", None),
        (500, "retry-after: 7", None),
    ] {
        let (listener, port) = listen();
        let response = format!("HTTP/1.1 {status} No\r\n{header}\r\ncontent-length: 0\r\n\r\n");
        let server = thread::spawn(move || respond(&listener.accept().unwrap().0, &response));

        let result = post(&transport("127.0.0.1", &[]), &format!("http://127.0.0.1:{port}/")).await;

        let pause = match result {
            Err(Failure::Deferred(_, pause)) => Some(pause),
            Err(Failure::Rejected(_)) => None,
            other => panic!("{header}: {other:?}"),
        };
        assert_eq!(pause, expected.map(Duration::from_secs), "{status}, {header}");
        server.join().unwrap();
    }
}
