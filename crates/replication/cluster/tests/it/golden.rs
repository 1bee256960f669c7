//! The wire format of a session in each security mode matches a fixture byte for byte.
//! `docs/internals/formats/link.md` describes the format.

use std::fmt::Write;
use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use link::{LossReason, Request, Security, Side};
use tokio::time::Instant;

use crate::authority::Authority;
use crate::memory::{From, Memory, PacketFate};
use crate::node::{DISCOVER, ECHO, Event, FAIL, HANG, PIECES, setup, soon, with_secret};

/// Runs a session that uses every kind of frame. Returns the bytes that each side sent, one message per line.
async fn session(network: Arc<Memory>, security: Security) -> String {
    let sent = Arc::new(Mutex::new([String::new(), String::new()]));
    let recorded = sent.clone();
    network.set_middle(move |passing| {
        let mut recorded = recorded.lock().unwrap();
        let side = &mut recorded[usize::from(passing.from == From::Acceptor)];
        for byte in &passing.bytes {
            write!(side, "{byte:02x}").unwrap();
        }
        side.push('\n');
        PacketFate::Pass(passing.bytes)
    });

    let [mut first, mut second] = [setup(1, "one:7901"), setup(2, "two:7901")];
    for setup in [&mut first, &mut second] {
        setup.options.security = security.clone();
        // The bytes were recorded between nodes of this level.
        setup.level = 1;
        setup.options.level_min = 1;
        setup.options.limits.stream_window_bytes = 1000;
    }
    let one = first.start(&network).await;
    let two = second.start(&network).await;

    assert_eq!(one.ask(&two, ECHO, "a body").await.unwrap(), "a body");
    let vote = Request::new(DISCOVER, "a vote").with_priority();
    one.links.call(&two.target(), vote, soon()).await.unwrap();
    one.ask(&two, FAIL, "").await.unwrap_err();

    let body = [20_u32.to_le_bytes(), 2_u32.to_le_bytes()].concat();
    let mut pieces = one
        .links
        .stream(&two.target(), Request::new(PIECES, body), soon())
        .await
        .unwrap();
    while let Some(piece) = pieces.next().await {
        assert_eq!(piece.unwrap().len(), 20);
    }
    drop(pieces);

    // The call lasts long enough for a ping, and is then cancelled.
    let deadline = Instant::now() + Duration::from_millis(700);
    one.links
        .call(&two.target(), Request::new(HANG, ""), deadline)
        .await
        .unwrap_err();

    one.links.forget(&two.target());
    two.seen
        .saw(Event::Lost(one.id, Side::Accepted, LossReason::Closed))
        .await;

    let [dialler, acceptor] = &*sent.lock().unwrap();
    format!("dialler\n{dialler}acceptor\n{acceptor}")
}

/// Compares a session with a fixture. `UPDATE_FIXTURES=1` writes the fixture if the file is missing.
fn compare(name: &str, session: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/fixtures")
        .join(name);
    if std::env::var_os("UPDATE_FIXTURES").is_some() && !path.exists() {
        fs::write(&path, session).unwrap();
    }
    assert_eq!(session, fs::read_to_string(&path).unwrap(), "\n{session}");
}

#[tokio::test(start_paused = true)]
async fn with_a_secret() {
    compare(
        "link-v1-secret.txt",
        &session(Memory::new(), with_secret(7)).await,
    );
}

#[tokio::test(start_paused = true)]
async fn insecure() {
    compare(
        "link-v1-insecure.txt",
        &session(Memory::new(), Security::Insecure).await,
    );
}

#[tokio::test(start_paused = true)]
async fn within_tls() {
    let authority = Authority::new();
    let network = Memory::new();
    let (acceptor, connector) = authority.both_ends(&["one", "two"]);
    network.set_certificates(acceptor, connector);
    let security = authority.security(&["one", "two"], None);
    compare("link-v1-tls.txt", &session(network, security).await);
}
