//! A replay never strands or loses a live message, and only archive commands change an archive.

use queue_core::{
    Command, Handle, LossCause, QueueError, Quotas, ReplayMode, ReplayRequest, SAFE_DEFAULTS_LEVEL, TopicStep,
};
use types::{LeaseToken, QueueId, Sequence};

use super::examples::in_a_replay;
use super::{ArchivedTopic, request};

/// Advances the replay of subscription 1 to its end while a consumer empties the queue. Returns the consumed numbers.
fn finish(topic: &mut ArchivedTopic, queue: &str) -> Vec<u64> {
    let mut numbers = Vec::new();
    for _ in 0..20 {
        topic.advance(1);
        numbers.extend(topic.consume_numbers(queue));
    }

    assert!(!topic.replay(1).replay.is_active(), "the replay is stuck");
    numbers
}

fn archive_queue(topic: &ArchivedTopic) -> QueueId {
    let known = topic.host.partition.topic(&topic.key).unwrap();
    known.archive.unwrap().queue
}

fn in_a_replay_with_safe_defaults() -> ArchivedTopic {
    let mut topic = in_a_replay();
    let level = SAFE_DEFAULTS_LEVEL;
    topic.host.ask(&Command::RaiseLevel { level }).unwrap();
    topic
}

#[test]
fn withheld_messages_are_counted_with_their_queue() {
    let mut topic = in_a_replay();
    let withheld = topic.replay(1).replay.withheld.unwrap();
    let view = topic.host.partition.queue_views().remove(0);

    assert_eq!(view.counters.total(), 0);
    assert_eq!(view.withheld, 1);
    assert_eq!(
        topic.host.partition.owning_queue(withheld).as_ref(),
        Some(view.key())
    );
}

#[test]
fn a_purge_deletes_the_withheld_messages_and_later_ones_still_wait() {
    let mut topic = in_a_replay_with_safe_defaults();
    let purge = Command::PurgeQueue {
        queue: topic.queue_id("work.fifo"),
        purge_wait_seconds: 0,
    };

    topic.host.ask(&purge).unwrap();
    assert_eq!(topic.host.partition.losses().total(LossCause::Purged), 1);

    topic.publish(1, &[1]);
    topic.host.restart();
    assert_eq!(finish(&mut topic, "work.fifo"), [1, 2, 4]);
}

#[test]
fn a_recreated_queue_does_not_get_the_withheld_messages_of_the_deleted_queue() {
    let mut topic = in_a_replay_with_safe_defaults();
    let queue = topic.queue_id("work.fifo");

    topic.host.ask(&Command::DeleteQueue { queue }).unwrap();
    assert_eq!(topic.host.partition.losses().total(LossCause::QueueDeleted), 1);

    topic.create_queue("work.fifo");
    assert_eq!(finish(&mut topic, "work.fifo"), [1, 2]);
}

#[test]
fn a_replay_ends_although_its_withheld_messages_fill_the_quota() {
    let quotas = Quotas {
        messages_max: Some(3),
        ..Quotas::default()
    };
    let mut topic = ArchivedTopic::new("news.fifo", quotas);
    topic.subscribe("work.fifo");
    topic.publish(2, &[]);

    topic.start(1, request(1)).unwrap();
    topic.publish(3, &[1]);

    assert_eq!(finish(&mut topic, "work.fifo"), [1, 2, 3, 4, 5]);
}

#[test]
fn a_replay_that_resumes_a_pause_has_the_messages_of_the_pause() {
    let mut topic = ArchivedTopic::new("news.fifo", Quotas::default());
    topic.subscribe("work.fifo");
    let end = topic.wall().plus_seconds(10);
    let pausing = ReplayRequest {
        to: Some(end),
        mode: ReplayMode::Pause,
        ..request(1)
    };
    let resuming = ReplayRequest {
        from: Some(end),
        ..request(2)
    };

    // The first message is withheld, and the second is published during the pause.
    topic.start(1, pausing).unwrap();
    topic.publish(1, &[1]);
    topic.pass_seconds(10);
    topic.publish(1, &[1]);

    // The start may be rejected until the withheld messages are released.
    if topic.start(1, resuming.clone()).is_err() {
        topic.advance(1);
        topic.start(1, resuming).unwrap();
    }

    assert_eq!(finish(&mut topic, "work.fifo"), [1, 2]);
}

#[test]
fn deleting_the_topic_does_not_lose_a_withheld_message() {
    let mut topic = in_a_replay();

    // The deletion may be rejected until the withheld messages are released.
    if topic.change(TopicStep::Delete).is_err() {
        topic.advance(1);
        topic.change(TopicStep::Delete).unwrap();
    }

    assert_eq!(topic.consume_numbers("work.fifo").last(), Some(&3));
}

#[test]
fn a_replay_passes_over_a_message_that_a_repair_has_discarded() {
    let mut topic = ArchivedTopic::new("news", Quotas::default());
    topic.subscribe("work");
    topic.publish(3, &[]);

    let queue = archive_queue(&topic);
    let sequence = Sequence(2);
    let partition = &topic.host.partition;
    let slots = partition.archived_slots(&topic.key, sequence..sequence.next(), u64::MAX);
    let handles = vec![Handle {
        queue,
        slot: slots.unwrap()[0],
        sequence,
        token: LeaseToken(0),
    }];
    topic.host.ask(&Command::Discard { queue, handles }).unwrap();

    topic.start(1, request(1)).unwrap();
    assert_eq!(finish(&mut topic, "work"), [1, 3]);
}

#[test]
fn a_command_for_queues_does_not_find_an_internal_queue() {
    let mut topic = in_a_replay();
    let withheld = topic.replay(1).replay.withheld.unwrap();

    for queue in [archive_queue(&topic), withheld] {
        let outcome = topic.host.ask(&Command::DeleteQueue { queue });
        assert_eq!(outcome, Err(QueueError::NoSuchQueue));
    }
    topic.host.restart();
}

#[test]
fn an_archive_that_fills_the_quota_is_replayed_from_its_start_beside_live_messages() {
    let quotas = Quotas {
        bytes_max: Some(200_000),
        ..Quotas::default()
    };
    let mut topic = ArchivedTopic::new("news", quotas);
    topic.subscribe("work");
    topic.publish(1_000, &[]);
    let archived = topic.view().messages;
    assert!(topic.view().evicted > 0);

    topic.start(1, request(1)).unwrap();
    while topic.replay(1).replay.is_active() {
        topic.advance(1);
        topic.publish(1, &[1]);
        topic.consume("work");
    }

    assert_eq!(topic.replay(1).replay.delivered, archived);
}
