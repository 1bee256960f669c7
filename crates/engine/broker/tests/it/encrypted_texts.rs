//! Encryption of free-text fields between two brokers that share a log. A schedule's payload represents all such
//! fields.

use std::sync::Arc;

use broker::{Broker, BrokerError};
use job_core::{MissedTicks, Rule, Word};
use queue_core::{AttributeChange, QueueError, Schedule, ScheduleStep};

use crate::encryption::pair;
use crate::requests::key;
use crate::schedules::definition;
use crate::served::until;

pub(crate) const PAYLOAD: &str = "a secret payload";

pub(crate) async fn put(broker: &Broker, queue: &str, payload: &str) -> Result<Schedule, BrokerError> {
    let mut definition = definition(Rule::Every(86_400), MissedTicks::Latest);
    definition.job.body = payload.into();
    definition.paused = Some(true);
    let step = ScheduleStep::Put(Arc::new(definition));
    let answer = broker.change_schedule(key(queue), Word::known("s"), step).await?;
    Ok(answer.schedule)
}

async fn payload(broker: Broker) -> Result<String, BrokerError> {
    let schedule = broker.schedule(key("q"), Word::known("s")).await?;
    Ok(schedule.definition.job.body.to_string())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_repeated_text_changes_nothing_and_outlasts_a_new_data_key() {
    let (log, front, leader) = pair([1, 1]).await;
    let first = put(&front.broker, "q", PAYLOAD).await.unwrap();
    assert_eq!(&*first.definition.job.body, PAYLOAD);
    assert_eq!(put(&leader.broker, "q", PAYLOAD).await.unwrap(), first);

    assert_eq!(front.broker.rotate_data_keys().await, Ok(1));
    assert_eq!(payload(front.broker.clone()).await.unwrap(), PAYLOAD);
    assert!(!log.contains(PAYLOAD));

    front.stop();
    leader.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_text_that_overtakes_its_data_key_waits_for_it_and_is_refused_if_it_does_not_open() {
    for (seal_key, expected) in [(1, Ok(PAYLOAD.to_owned())), (2, Err(BrokerError::Locked))] {
        let (log, front, leader) = pair([seal_key, 1]).await;
        log.hold_up(0, true);
        put(&leader.broker, "q", PAYLOAD).await.unwrap();

        let asked = log.forwarded();
        let read = tokio::spawn(payload(front.broker.clone()));
        until("the follower asks for the last entry too", || {
            log.forwarded() >= asked + 2
        })
        .await;

        log.hold_up(0, false);
        assert_eq!(read.await.unwrap(), expected);

        front.stop();
        leader.stop();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn encryption_does_not_count_against_the_size_of_a_message() {
    const MAX_BYTES: u32 = 1_024;

    // Subtracts the name, type and value of the attribute that holds the job's id.
    let room = MAX_BYTES as usize - "Holdfast.JobIdStrings-20260101T000000Z".len();
    let (_log, front, leader) = pair([1, 1]).await;
    let small = vec![AttributeChange::MaximumMessageSize(MAX_BYTES)];
    let created = front.broker.create_queue(key("small"), small, Vec::new());
    created.await.unwrap();

    put(&front.broker, "small", &"x".repeat(room)).await.unwrap();
    let too_long = QueueError::MessageTooLong { max_bytes: MAX_BYTES };
    assert_eq!(
        put(&front.broker, "small", &"x".repeat(room + 1)).await,
        Err(too_long.into())
    );

    front.stop();
    leader.stop();
}
