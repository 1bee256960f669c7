//! A replay by time selects the messages that the archive holds for that time, whatever the wall clock has done.

use queue_core::{ARCHIVE_GRACE_SECONDS, Quotas, ReplayRequest};
use types::WallTime;

use super::{ArchivedTopic, RETENTION_SECONDS, request};

const DAY_MILLIS: i64 = 86_400_000;

fn subscribed() -> ArchivedTopic {
    let mut topic = ArchivedTopic::new("news", Quotas::default()).with_safe_defaults();
    topic.subscribe("work");
    topic
}

/// Publishes one message while the wall clock is wrong by some days.
fn publish_with_wrong_clock(topic: &mut ArchivedTopic, days: i64) {
    topic.host.wall_error_millis = days * DAY_MILLIS;
    topic.publish(1, &[]);
    topic.host.wall_error_millis = 0;
}

fn replayed(topic: &mut ArchivedTopic, id: u8, from: Option<WallTime>, to: Option<WallTime>) -> Vec<u64> {
    let request = ReplayRequest {
        from,
        to,
        ..request(id)
    };
    topic.start(1, request).unwrap();
    topic.advance(1);
    topic.consume_numbers("work")
}

#[test]
fn a_wrong_clock_affects_only_the_messages_that_were_published_under_it() {
    for days in [1, -1] {
        let mut topic = subscribed();
        topic.publish(1, &[]);
        topic.pass_seconds(5);

        let from = topic.wall();
        topic.publish(1, &[]);
        publish_with_wrong_clock(&mut topic, days);
        topic.publish(2, &[]);
        topic.pass_seconds(5);

        let to = topic.wall();
        topic.publish(1, &[]);
        topic.host.restart();

        assert_eq!(replayed(&mut topic, 1, Some(from), Some(to)), [2, 4, 5], "{days}");
        assert_eq!(replayed(&mut topic, 2, None, None), [1, 2, 3, 4, 5, 6], "{days}");
    }
}

#[test]
fn an_expired_message_of_a_fast_clock_does_not_move_the_beginning_into_the_future() {
    for days_at_expiry in [0, 365] {
        let mut topic = subscribed();
        publish_with_wrong_clock(&mut topic, 365);

        topic.host.wall_error_millis = days_at_expiry * DAY_MILLIS;
        topic.pass_seconds((RETENTION_SECONDS + ARCHIVE_GRACE_SECONDS).into());
        topic.host.wall_error_millis = 0;
        assert_eq!(topic.view().messages, 0);

        let from = topic.wall();
        topic.pass_seconds(1);
        topic.publish(1, &[]);

        assert!(topic.view().begins <= from);
        assert_eq!(replayed(&mut topic, 1, Some(from), None), [2]);
    }
}

#[test]
fn messages_that_outlive_their_retention_in_a_backup_can_be_selected_by_time() {
    let mut topic = subscribed();
    topic.publish(1, &[]);
    topic.pass_seconds(5);
    let between = topic.wall();
    topic.publish(1, &[]);

    // The state clock does not count the days for which a backup is kept.
    topic.host.wall_error_millis = 10 * DAY_MILLIS;

    assert_eq!(replayed(&mut topic, 1, Some(between), None), [2]);
    assert_eq!(replayed(&mut topic, 2, None, Some(between)), [1]);
}
