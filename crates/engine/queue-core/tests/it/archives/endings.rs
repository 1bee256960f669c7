//! The pacing of a replay, the pause at its end, and the deletion of its archive.

use queue_core::{Quotas, REPLAY_BATCH, ReplayMode, ReplayRequest, TargetBacklog, TopicReplayStatus};

use super::examples::in_a_replay;
use super::{ArchivedTopic, RETENTION_SECONDS, configure, request};

/// Returns a topic with two archived messages, and a subscription of the empty queue `work`.
fn archived() -> ArchivedTopic {
    let mut topic = ArchivedTopic::new("news", Quotas::default()).with_safe_defaults();
    topic.subscribe("work");
    topic.publish(2, &[]);
    topic
}

#[test]
fn a_replay_follows_its_consumer_unless_it_copies_all_or_has_a_policy() {
    let mut topic = archived();
    topic.publish(1, &[1]);

    topic.start(1, request(1)).unwrap();
    let backlog = TargetBacklog { waiting: 1, sent: 1 };
    assert_eq!(topic.replay(1).backlog, Some(backlog));

    let copying_all = ReplayRequest {
        mode: ReplayMode::CopyAll,
        ..request(2)
    };
    let from_sns = ReplayRequest {
        policy: Some("{}".into()),
        ..request(3)
    };
    for unpaced in [copying_all, from_sns] {
        topic.start(1, unpaced).unwrap();
        topic.host.restart();
        assert_eq!(topic.replay(1).backlog, None);
    }
}

#[test]
fn a_replay_does_not_wait_for_its_consumer_until_its_messages_expire() {
    let mut topic = archived();
    topic.start(1, request(1)).unwrap();

    topic.pass_seconds(RETENTION_SECONDS.into());

    assert_eq!(topic.replay(1).backlog, None);
}

#[test]
fn an_end_pauses_the_subscription_only_if_the_archive_has_a_later_message() {
    let mut topic = archived();
    topic.pass_seconds(1);
    let end = topic.wall();
    let until_end = |id| ReplayRequest {
        to: Some(end),
        mode: ReplayMode::Pause,
        ..request(id)
    };

    topic.start(1, until_end(1)).unwrap();
    topic.advance(1);
    topic.publish(1, &[1]);
    assert_eq!(topic.consume_numbers("work"), [1, 2, 3]);

    topic.start(1, until_end(2)).unwrap();
    topic.advance(1);
    topic.publish(1, &[1]);
    assert_eq!(topic.consume_numbers("work"), [1, 2]);
}

#[test]
fn a_replay_that_ends_at_its_start_is_empty() {
    let mut topic = archived();
    let empty = ReplayRequest {
        from: Some(topic.wall()),
        to: Some(topic.wall()),
        ..request(1)
    };

    topic.start(1, empty).unwrap();
    topic.advance(1);

    let replay = topic.replay(1).replay;
    assert_eq!(replay.status, TopicReplayStatus::Completed);
    assert_eq!(replay.delivered, 0);
}

#[test]
fn deleting_the_archive_ends_its_replay_and_releases_the_live_messages() {
    let mut topic = in_a_replay().with_safe_defaults();
    topic.publish(u32::try_from(REPLAY_BATCH).unwrap(), &[1]);

    topic.change(configure(None)).unwrap();
    topic.publish(1, &[1]);
    topic.host.restart();

    let live: Vec<_> = (3..=topic.published).collect();
    assert_eq!(topic.consume_numbers("work.fifo"), live);
}
