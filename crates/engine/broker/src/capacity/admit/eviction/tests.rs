//! Examples of the data that makes way, and of the data that stays.

use std::collections::BTreeSet;

use queue_core::{Command, UNREAD_TAG};
use types::TenantId;

use super::test_server::{Destination, EvictionRule, TestServer, Violation, account};
use crate::capacity::limits::HeldLimits;

/// Number of large messages that exceeds the small disk.
const TOO_MANY: u64 = 600;
const DAY_SECONDS: u64 = 86_400;

fn archived(server: &TestServer, tenant: TenantId) -> u64 {
    server.partition.archived_messages(tenant)
}

/// Account 0 archives 50 messages. Account 1 then fills the disk with a queue that nobody reads.
fn with_unread_queue_beside_archive(rule: EvictionRule) -> TestServer {
    let mut server = TestServer::new(rule);
    server.write(account(0), Destination::Archive(0), 50);

    let sent = server.write(account(1), Destination::Queue, TOO_MANY);
    assert!((200..TOO_MANY).contains(&sent), "{sent} were sent");
    server
}

/// Account 0 fills the disk with messages that both its archive and its queue hold.
fn with_consumer_down(rule: EvictionRule) -> TestServer {
    let mut server = TestServer::new(rule);
    let published = server.write(account(0), Destination::ArchiveAndQueue(0), TOO_MANY);
    assert!((200..TOO_MANY).contains(&published), "{published} were published");
    server
}

/// Account 0 archives half a megabyte in each of 40 topics.
fn with_many_small_archives(rule: EvictionRule) -> TestServer {
    let mut server = TestServer::new(rule);
    for number in 1..=40 {
        server.create_topic(account(0), number, &[]);
        server.write(account(0), Destination::Archive(number), 13);
    }
    server
}

/// Returns a server with memory for 15,420 messages, and with this many hundreds in the archives of accounts 0 to 2.
fn with_archives_in_memory(hundreds: [u64; 3]) -> TestServer {
    let limits = HeldLimits {
        process_memory_max: 16 << 20,
        ..HeldLimits::NONE
    };
    let mut server = TestServer::with_limits(EvictionRule::Product, 1 << 30, limits);

    for (number, hundreds) in (0..).zip(hundreds) {
        for _ in 0..hundreds {
            assert!(server.write_hundred(account(number), Destination::Archive(0)));
        }
    }
    server
}

#[test]
fn an_archive_stays_while_a_larger_account_fills_the_disk() {
    let mut server = with_unread_queue_beside_archive(EvictionRule::Product);
    assert_eq!(archived(&server, account(0)), 50);

    server.write(account(0), Destination::Archive(0), 10);
    assert_eq!(archived(&server, account(0)), 60);
}

#[test]
fn the_space_that_a_smaller_archive_frees_does_not_go_to_the_larger_account() {
    let mut server = with_unread_queue_beside_archive(EvictionRule::Product);

    assert_eq!(server.write(account(0), Destination::Archive(0), 200), 200);
    assert!(archived(&server, account(0)) >= 50);
    assert_eq!(server.write(account(1), Destination::Queue, 1), 0);
}

#[test]
fn a_larger_archive_makes_way_on_the_disk_for_a_smaller_account() {
    let mut server = TestServer::new(EvictionRule::Product);
    server.write(account(0), Destination::Archive(0), 300);

    server.write(account(1), Destination::Queue, 80);

    assert_eq!(server.rejections, 0);
    assert!((80..200).contains(&archived(&server, account(0))));
}

#[test]
fn an_archive_keeps_the_messages_that_a_queue_also_holds() {
    let mut server = with_consumer_down(EvictionRule::Product);
    let published = server.partition.usage(account(0)).messages;
    assert_eq!(archived(&server, account(0)), published);

    server.drain(account(0));
    assert_eq!(archived(&server, account(0)), published);

    // The archive alone fills the disk now.
    assert_eq!(server.write(account(0), Destination::Archive(0), 50), 50);
}

#[test]
fn old_messages_that_a_queue_holds_do_not_protect_the_rest_of_an_archive() {
    let mut server = TestServer::new(EvictionRule::Product);
    server.write(account(0), Destination::ArchiveAndQueue(0), 50);

    server.write(account(0), Destination::Archive(0), 400);

    assert_eq!(server.rejections, 0);
}

#[test]
fn an_unread_default_queue_and_an_archive_with_the_same_contents_both_make_way() {
    let mut server = TestServer::new(EvictionRule::Product);
    let queue = server.create_queue(account(0), "t1");
    let tags = vec![(UNREAD_TAG.into(), "true".into())];
    server.apply(&Command::TagQueue { queue, tags });
    server.create_topic(account(0), 1, &["t1", "q"]);

    server.write(account(0), Destination::ArchiveAndQueue(1), 400);

    assert_eq!(server.rejections, 0);
    assert!(archived(&server, account(0)) > 150);
}

#[test]
fn small_archives_are_trimmed_when_together_they_fill_the_disk() {
    let server = with_many_small_archives(EvictionRule::Product);

    assert_eq!(server.rejections, 0);
    assert_eq!(server.partition.evictable_queues(None).count(), 40);
}

#[test]
fn the_dropped_messages_of_any_account_go_before_an_archive_and_before_a_rejection() {
    let mut server = TestServer::new(EvictionRule::Product);
    server.write(account(2), Destination::Queue, 40);
    server.wait(5 * DAY_SECONDS);
    assert_eq!(
        server
            .partition
            .most_dropped(None)
            .map(|dropped| dropped.messages),
        Some(40)
    );

    server.write(account(0), Destination::Archive(0), 200);
    assert_eq!(archived(&server, account(0)), 200);
    assert!(server.partition.most_dropped(None).is_some());

    server.write(account(1), Destination::Queue, TOO_MANY);
    assert!(server.partition.most_dropped(None).is_none());
    assert_eq!(server.violations, BTreeSet::new());
}

#[test]
fn larger_archives_are_trimmed_before_a_smaller_account_is_throttled() {
    let mut server = with_archives_in_memory([68, 38, 21]);

    let mut sent = 0;
    while server.write_hundred(account(3), Destination::Queue) {
        sent += 100;
    }

    assert!(sent >= 2_500, "{sent} were sent");
    for number in 0..3 {
        let kept = archived(&server, account(number));
        assert!((2_000..=sent + 200).contains(&kept), "{kept} beside {sent}");
    }
}

#[test]
fn an_account_whose_share_has_shrunk_is_admitted_while_a_larger_archive_is_trimmed() {
    let mut server = with_archives_in_memory([50, 0, 0]);
    for (number, hundreds) in [(3, 35), (1, 20), (2, 15)] {
        for _ in 0..hundreds {
            assert!(server.write_hundred(account(number), Destination::Queue));
        }
    }
    let before = archived(&server, account(0));

    assert!(server.write_hundred(account(3), Destination::Queue));
    assert!(archived(&server, account(0)) < before);
}

#[test]
fn a_rule_that_always_trims_the_largest_archive_fails_the_examples() {
    let rule = EvictionRule::LargestArchive;
    for (server, violation) in [
        (
            with_unread_queue_beside_archive(rule),
            Violation::SmallerAccountGaveWay,
        ),
        (with_consumer_down(rule), Violation::NothingFreed),
        (with_many_small_archives(rule), Violation::RejectedBesideArchive),
    ] {
        assert!(server.violations.contains(&violation), "{violation:?}");
    }
}
