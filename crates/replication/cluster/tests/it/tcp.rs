//! Links over real TCP sockets, with and without TLS.

use std::sync::Arc;

use link::{Cause, CertificateError, LinkError, Reason, Request, Security, Side, Target, Tcp, Tls};

use crate::authority::Authority;
use crate::node::{DISCOVER, ECHO, Event, Node, PIECES, Setup, setup, soon, with_secret};

async fn start(id: u64, security: Security) -> Node {
    let mut setup: Setup = setup(id, "127.0.0.1:0");
    setup.options.security = security;
    // Peers do not dial the advertised address here, but each node needs a distinct one.
    setup.advertise = String::leak(format!("node-{id}:7901"));
    setup.start_on(Arc::new(Tcp)).await
}

async fn refused(one: Security, two: Security, by_dialler: Reason, by_acceptor: Option<Reason>) {
    let one = start(1, one).await;
    let two = start(2, two).await;

    let answer = one.ask(&two, DISCOVER, "").await;
    assert_eq!(answer, Err(LinkError::NotSent(Cause::Refused(by_dialler))));
    one.seen.saw(Event::Refused(Side::Dialled, by_dialler)).await;
    if let Some(reason) = by_acceptor {
        two.seen.saw(Event::Refused(Side::Accepted, reason)).await;
    }
}

#[tokio::test]
async fn requests_and_streams_over_each_security() {
    let authority = Authority::new();
    let tls = || authority.security(&["127.0.0.1"], None);
    for (first, second) in [
        (tls(), tls()),
        (with_secret(7), with_secret(7)),
        (Security::Insecure, Security::Insecure),
    ] {
        let one = start(1, first).await;
        let two = start(2, second).await;

        for length in [0, 1000, 4 << 20] {
            let body = vec![5; length];
            assert_eq!(one.ask(&two, ECHO, body.clone()).await.unwrap(), body);
        }

        let body = [(1_u32 << 20).to_le_bytes(), 64_u32.to_le_bytes()].concat();
        let request = Request::new(PIECES, body);
        let mut stream = one.links.stream(&two.target(), request, soon()).await.unwrap();
        let mut count = 0;
        while let Some(piece) = stream.next().await {
            assert_eq!(piece.unwrap().len(), 1 << 20);
            count += 1;
        }
        assert_eq!(count, 64);

        two.links.shutdown(soon()).await;
        one.links.shutdown(soon()).await;
    }
}

#[test]
fn a_link_does_not_run_on_the_runtime_of_its_first_caller() {
    let [own, callers] = [(); 2].map(|()| tokio::runtime::Runtime::new().unwrap());
    let [one, two] = [1, 2].map(|id| own.block_on(start(id, with_secret(7))));
    callers.block_on(one.ask(&two, ECHO, "connects")).unwrap();
    assert_eq!(callers.metrics().num_alive_tasks(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_tasks_call_and_cancel_concurrently() {
    let one = start(1, with_secret(7)).await;
    let two = start(2, with_secret(7)).await;
    one.ask(&two, ECHO, "connects").await.unwrap();

    let mut tasks = tokio::task::JoinSet::new();
    for task in 0..8_usize {
        let links = one.links.clone();
        let target = two.target();
        tasks.spawn(async move {
            for number in 0..150 {
                let length = [0, 100, 70_000, 300_000][(task + number) % 4];
                let body = vec![number as u8; length];
                let call = links.call(&target, Request::new(ECHO, body.clone()), soon());
                if number % 3 == 0 {
                    // Cancel the call immediately after the first poll.
                    drop(tokio::time::timeout_at(tokio::time::Instant::now(), call).await);
                } else {
                    assert_eq!(call.await.unwrap(), body);
                }
            }
        });
    }

    while let Some(task) = tasks.join_next().await {
        task.unwrap();
    }

    let lost = |event: &Event| matches!(event, Event::Lost(..));
    assert!(!one.seen.events().iter().any(lost), "{:?}", one.seen.events());
    two.links.shutdown(soon()).await;
}

#[tokio::test]
async fn a_name_is_looked_up() {
    let one = start(1, with_secret(7)).await;
    let two = start(2, with_secret(7)).await;

    let port = two.address.rsplit_once(':').unwrap().1;
    let target = Target::anyone(format!("localhost:{port}"));
    assert_eq!(
        one.links
            .call(&target, Request::new(ECHO, "x"), soon())
            .await
            .unwrap(),
        "x"
    );
}

#[tokio::test]
async fn a_certificate_of_another_authority_is_refused() {
    let ours = Authority::new();
    let theirs = Authority::new();

    let security = ours.security(&["127.0.0.1"], None);
    refused(
        security,
        theirs.security(&["127.0.0.1"], None),
        Reason::Tls,
        Some(Reason::Tls),
    )
    .await;
}

#[tokio::test]
async fn a_dialler_with_a_certificate_of_another_authority_is_refused() {
    let ours = Authority::new();
    let theirs = Authority::new();
    let (certificate, key) = theirs.issue(&["127.0.0.1"]);
    let trusting = Tls::from_pem(
        ours.pem().as_bytes(),
        certificate.as_bytes(),
        key.as_bytes(),
        None,
    )
    .unwrap();
    let one = start(1, Security::Tls(trusting)).await;
    let two = start(2, ours.security(&["127.0.0.1"], None)).await;

    let answer = one.ask(&two, DISCOVER, "").await;
    assert!(matches!(answer, Err(LinkError::NotSent(_))), "{answer:?}");
    two.seen.saw(Event::Refused(Side::Accepted, Reason::Tls)).await;
}

#[tokio::test]
async fn a_certificate_for_another_host_is_refused_unless_one_name_is_agreed_on() {
    let authority = Authority::new();
    let elsewhere = || authority.security(&["elsewhere"], None);
    refused(elsewhere(), elsewhere(), Reason::Tls, Some(Reason::Tls)).await;

    let agreed = || authority.security(&["holdfast"], Some("holdfast"));
    let one = start(1, agreed()).await;
    let two = start(2, agreed()).await;
    assert_eq!(one.ask(&two, ECHO, "x").await.unwrap(), "x");
}

#[tokio::test]
async fn a_tls_node_dialled_in_plain_refuses_and_the_reverse() {
    let authority = Authority::new();
    let tls = || authority.security(&["127.0.0.1"], None);
    let other = Reason::OtherSecurity;
    for plain in [with_secret(7), Security::Insecure] {
        refused(plain.clone(), tls(), other, Some(other)).await;
        refused(tls(), plain, Reason::Tls, Some(other)).await;
    }
}

#[test]
fn each_kind_of_unusable_certificate_has_its_own_error() {
    let authority = Authority::new();
    let ca = authority.pem();
    let (certificate, key) = authority.issue(&["a"]);
    let (_, other_key) = authority.issue(&["a"]);
    let load = |ca: &str, certificate: &str, key: &str, name: Option<&str>| {
        Tls::from_pem(ca.as_bytes(), certificate.as_bytes(), key.as_bytes(), name)
    };

    assert!(load(&ca, &certificate, &key, None).is_ok());
    assert!(matches!(
        load("", &certificate, &key, None),
        Err(CertificateError::Missing("CA certificate"))
    ));
    assert!(matches!(
        load(&ca, &key, &key, None),
        Err(CertificateError::Pem { what: "certificate", reason }) if reason.contains("only a key")
    ));
    assert!(matches!(
        load(&ca, &certificate, &certificate, None),
        Err(CertificateError::Pem { what: "key", reason }) if reason.contains("only a certificate")
    ));
    assert!(matches!(
        load(&ca, &certificate, &other_key, None),
        Err(CertificateError::Unusable(_))
    ));
    assert!(matches!(
        load(&ca, &certificate, &key, Some("no name")),
        Err(CertificateError::Unusable(_))
    ));

    let printed = format!("{:?}", load(&ca, &certificate, &key, None).unwrap());
    assert!(!printed.contains("PRIVATE"), "{printed}");
}
