//! The handshake: which peers are accepted, and the reason reported for each rejection.

use std::time::Duration;

use link::{Cause, LinkError, Links, Reason, Request, Secret, Security, Side, Target};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::memory::{From, Memory, PacketFate, read_message};
use crate::node::{DISCOVER, ECHO, Event, Node, Setup, cluster, secret, setup, soon, with_secret};

/// Starts both nodes, sends a request from `one` to `two`, and checks that both ends report `reason`.
async fn refused(one: Setup, two: Setup, reason: Reason) {
    let network = Memory::new();
    let one = one.start(&network).await;
    let two = two.start(&network).await;
    refused_by(&one, &two, reason).await;
}

async fn refused_by(one: &Node, two: &Node, reason: Reason) {
    let answer = one.ask(two, DISCOVER, "").await;
    assert_eq!(answer, Err(LinkError::NotSent(Cause::Refused(reason))));
    one.seen.saw(Event::Refused(Side::Dialled, reason)).await;
    two.seen.saw(Event::Refused(Side::Accepted, reason)).await;
}

fn one() -> Setup {
    setup(1, "one:7901")
}

fn two() -> Setup {
    setup(2, "two:7901")
}

#[tokio::test(start_paused = true)]
async fn another_cluster_is_refused() {
    refused(
        one(),
        Setup {
            cluster: cluster(2),
            ..two()
        },
        Reason::OtherCluster,
    )
    .await;
}

#[tokio::test(start_paused = true)]
async fn an_old_feature_level_is_refused_on_either_side() {
    let mut strict = two();
    strict.options.level_min = types::BASELINE + 1;
    strict.level = types::BASELINE + 1;

    refused(one(), strict.clone(), Reason::TooOld).await;
    refused(
        Setup {
            id: 3,
            advertise: "one:7901",
            ..strict
        },
        two(),
        Reason::TooOld,
    )
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_node_below_the_baseline_is_refused_before_any_level_is_known() {
    let mut old = one();
    old.level = types::BASELINE - 1;

    refused(old, two(), Reason::TooOld).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_with_my_id_under_another_address_is_refused() {
    refused(one(), Setup { id: 1, ..two() }, Reason::DuplicateNode).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_dials_itself_detects_it() {
    let network = Memory::new();
    let one = one().start(&network).await;

    let target = Target::anyone("one:7901");
    let answer = one.links.call(&target, Request::new(DISCOVER, ""), soon()).await;
    assert_eq!(answer, Err(LinkError::NotSent(Cause::Refused(Reason::Myself))));
}

#[tokio::test(start_paused = true)]
async fn another_node_at_the_address_is_refused() {
    let network = Memory::new();
    let one = one().start(&network).await;
    let three = setup(3, "two:7901").start(&network).await;

    let target = Target::node(link::NodeId::new(2).unwrap(), "two:7901");
    let answer = one.links.call(&target, Request::new(DISCOVER, ""), soon()).await;
    assert_eq!(answer, Err(LinkError::NotSent(Cause::Refused(Reason::OtherNode))));
    three
        .seen
        .saw(Event::Refused(Side::Accepted, Reason::OtherNode))
        .await;

    let anyone = Target::anyone("two:7901");
    assert_eq!(
        one.links
            .call(&anyone, Request::new(DISCOVER, "x"), soon())
            .await
            .unwrap(),
        "x"
    );
}

#[tokio::test(start_paused = true)]
async fn another_version_is_refused_by_either_side() {
    for (side, offset) in [(From::Dialler, 7), (From::Acceptor, 7)] {
        let network = Memory::new();
        network.set_middle(move |mut passing| {
            if passing.is_handshake && passing.index == 0 && passing.from == side {
                // Change the minimum and maximum versions of a hello, or the version of a challenge.
                passing.bytes[offset] = 9;
                if side == From::Dialler {
                    passing.bytes[offset + 1] = 9;
                }
            }
            PacketFate::Pass(passing.bytes)
        });

        let one = one().start(&network).await;
        let two = two().start(&network).await;

        refused_by(&one, &two, Reason::OtherVersion).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_wrong_secret_is_refused() {
    let mut wrong = two();
    wrong.options.security = with_secret(8);
    refused(one(), wrong, Reason::WrongSecret).await;
}

#[tokio::test(start_paused = true)]
async fn an_acceptor_without_the_secret_is_rejected() {
    let network = Memory::new();
    network.set_middle(|mut passing| {
        if passing.from == From::Acceptor && passing.is_handshake && passing.index == 1 {
            passing.bytes[10] ^= 1;
        }
        PacketFate::Pass(passing.bytes)
    });

    let one = one().start(&network).await;
    let two = two().start(&network).await;

    let answer = one.ask(&two, DISCOVER, "").await;
    assert_eq!(
        answer,
        Err(LinkError::NotSent(Cause::Refused(Reason::WrongSecret)))
    );
}

#[tokio::test(start_paused = true)]
async fn tampering_with_a_handshake_is_detected() {
    // Flip every byte of each side's first message, which covers addresses, ids, clusters, nonces and times.
    for (from, length) in [(From::Dialler, 95), (From::Acceptor, 86)] {
        for at in 0..length {
            let network = Memory::new();
            network.set_middle(move |mut passing| {
                if passing.from == from && passing.is_handshake && passing.index == 0 {
                    passing.bytes[at] ^= 1;
                }
                PacketFate::Pass(passing.bytes)
            });

            let one = one().start(&network).await;
            let two = two().start(&network).await;

            let answer = one.ask(&two, DISCOVER, "").await;
            assert!(
                matches!(answer, Err(LinkError::NotSent(_))),
                "byte {at} of {from:?}: {answer:?}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_secret_is_changed_without_a_gap() {
    let old = with_secret(7);
    let both = |current, previous| Security::Secret {
        current: secret(current),
        previous: Some(secret(previous)),
    };

    // A rotation has three rounds: accept the new secret as well, make the new secret current, and drop the
    // old secret.
    let rounds = [
        (old.clone(), both(7, 8)),
        (both(7, 8), old),
        (both(8, 7), both(7, 8)),
        (both(7, 8), both(8, 7)),
        (both(8, 7), with_secret(7)),
        (with_secret(7), both(8, 7)),
        (with_secret(8), both(8, 7)),
        (both(8, 7), with_secret(8)),
    ];
    for (ours, theirs) in rounds {
        let network = Memory::new();
        let mut first = one();
        let mut second = two();
        first.options.security = ours;
        second.options.security = theirs;
        let one = first.start(&network).await;
        let two = second.start(&network).await;

        assert_eq!(one.ask(&two, ECHO, "x").await.unwrap(), "x");
    }

    // Nodes that share no secret cannot connect.
    let mut gone = one();
    gone.options.security = with_secret(7);
    let mut done = two();
    done.options.security = with_secret(8);
    refused(gone, done, Reason::WrongSecret).await;
}

#[tokio::test(start_paused = true)]
async fn no_node_falls_back_to_weaker_security() {
    let insecure = |mut setup: Setup| {
        setup.options.security = Security::Insecure;
        setup
    };

    refused(insecure(one()), two(), Reason::OtherSecurity).await;
    refused(one(), insecure(two()), Reason::OtherSecurity).await;

    // The interceptor attempts a downgrade, by making each side appear insecure to the other.
    let network = Memory::new();
    network.set_middle(|mut passing| {
        if passing.is_handshake && passing.index == 0 {
            let at = if passing.from == From::Dialler { 9 } else { 8 };
            passing.bytes[at] = 0;
        }
        PacketFate::Pass(passing.bytes)
    });

    let one = one().start(&network).await;
    let two = two().start(&network).await;

    refused_by(&one, &two, Reason::OtherSecurity).await;
}

#[tokio::test(start_paused = true)]
async fn a_short_secret_works() {
    let security = Security::Secret {
        current: Secret::new("short").unwrap(),
        previous: None,
    };

    let network = Memory::new();
    let mut first = one();
    let mut second = two();
    first.options.security = security.clone();
    second.options.security = security;
    let one = first.start(&network).await;
    let two = second.start(&network).await;

    assert_eq!(one.ask(&two, ECHO, "x").await.unwrap(), "x");
}

#[tokio::test(start_paused = true)]
async fn a_clock_that_differs_is_reported_and_not_refused() {
    let network = Memory::new();
    let behind = Setup {
        wall_millis: 1_000_000 - 5_001,
        ..two()
    };
    let near = Setup {
        wall_millis: 1_000_000 - 5_000,
        ..setup(3, "three:7901")
    };

    let one = one().start(&network).await;
    let two = behind.start(&network).await;
    let three = near.start(&network).await;

    one.ask(&three, ECHO, "x").await.unwrap();
    assert_eq!(one.seen.events(), [Event::Connected(three.id, Side::Dialled)]);

    one.ask(&two, ECHO, "x").await.unwrap();
    one.seen.saw(Event::ClockDiffers(two.id, -5_001)).await;
    two.seen.saw(Event::ClockDiffers(one.id, 5_001)).await;
}

#[tokio::test(start_paused = true)]
async fn connections_per_peer_are_limited() {
    let network = Memory::new();
    let mut narrow = two();
    narrow.options.limits.connections_per_peer_max = 1;
    let first = one().start(&network).await;
    let two = narrow.start(&network).await;

    first.ask(&two, ECHO, "x").await.unwrap();

    let mut again = one();
    // The same node id at another address, as after a restart on another machine.
    again.options.listen = "elsewhere:7901".to_owned();
    let again = again.start(&network).await;
    refused_by(&again, &two, Reason::TooManyConnections).await;

    first.links.forget(&two.target());
    two.seen
        .saw(Event::Lost(first.id, Side::Accepted, link::LossReason::Closed))
        .await;
    assert_eq!(again.ask(&two, ECHO, "x").await.unwrap(), "x");
}

#[tokio::test(start_paused = true)]
async fn unauthenticated_connections_block_no_node_and_time_out() {
    let network = Memory::new();
    let mut narrow = two();
    narrow.options.limits.unauthenticated_max = 2;
    let one = one().start(&network).await;
    let two = narrow.start(&network).await;

    let mut silent = [(); 3].map(|()| network.connect("two:7901").unwrap());
    // The oldest connection is evicted to admit a newer one.
    assert_eq!(silent[0].read(&mut [0]).await.unwrap(), 0);
    assert_eq!(one.ask(&two, ECHO, "x").await.unwrap(), "x");

    // The newest connection is closed at the handshake timeout.
    assert_eq!(silent[2].read(&mut [0]).await.unwrap(), 0);
    two.seen
        .saw(Event::Refused(Side::Accepted, Reason::TimedOut))
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_handshake_message_that_is_too_long_is_refused_before_it_is_read() {
    let network = Memory::new();
    let two = two().start(&network).await;

    let mut stranger = network.connect("two:7901").unwrap();
    let length = u16::to_le_bytes(4096);
    stranger
        .write_all(&[b"HFLK".as_slice(), &[1], &length].concat())
        .await
        .unwrap();

    assert!(read_message(&mut stranger).await.is_err());
    two.seen
        .saw(Event::Refused(Side::Accepted, Reason::Malformed))
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_tls_handshake_on_a_plain_port_is_reported_as_a_security_mismatch() {
    let network = Memory::new();
    let two = two().start(&network).await;

    let mut stranger = network.connect("two:7901").unwrap();
    stranger
        .write_all(&[0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc])
        .await
        .unwrap();

    two.seen
        .saw(Event::Refused(Side::Accepted, Reason::OtherSecurity))
        .await;
}

#[tokio::test(start_paused = true)]
async fn inconsistent_options_are_rejected_at_the_start() {
    let refused = async |change: fn(&mut Setup), due: &str| {
        let mut setup = one();
        change(&mut setup);
        let error = setup.try_start_on(Memory::new()).await.err().unwrap();
        assert_eq!(error.to_string(), due);
    };

    refused(
        |setup| setup.advertise = String::leak("x".repeat(256)),
        "the advertised address is too long",
    )
    .await;

    let ping = |setup: &mut Setup| setup.options.timing.ping_after = Duration::from_secs(1);
    refused(ping, "dead_after leaves no time for a ping and its answer").await;

    let queued = |setup: &mut Setup| setup.options.limits.queued_bytes_max = 1000;
    refused(queued, "queued_bytes_max has no room for one body").await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_shuts_down_rejects_new_connections() {
    let network = Memory::new();
    let one = one().start(&network).await;
    let two = two().start(&network).await;

    // Delay the dialler's second handshake message until the acceptor has begun to shut down.
    let links: Links = two.links.clone();
    network.set_middle(move |passing| {
        if passing.from == From::Dialler && passing.is_handshake && passing.index == 1 {
            let links = links.clone();
            let (sender, receiver) = std::sync::mpsc::channel();
            std::thread::spawn(move || {
                let runtime = tokio::runtime::Builder::new_current_thread()
                    .enable_time()
                    .build()
                    .unwrap();
                runtime.block_on(links.shutdown(tokio::time::Instant::now() + Duration::from_secs(30)));
                sender.send(()).unwrap();
            });
            receiver.recv().unwrap();
        }
        PacketFate::Pass(passing.bytes)
    });

    let answer = one.ask(&two, ECHO, "").await;
    assert!(matches!(answer, Err(LinkError::NotSent(_))), "{answer:?}");
}
