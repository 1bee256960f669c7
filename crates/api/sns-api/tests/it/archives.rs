//! Archives and replays of FIFO topics. The checks of single requests are in `cases/archives.txt`.

use std::time::Duration;

use queue_core::{ARCHIVE_POLICY, ArchiveView, TopicStep};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::{interval, timeout};
use topics::{Emulator, Leniencies};
use types::{TenantId, TopicKey};

use crate::world::{OWNER, QUEUES, TOPICS, World, form};

/// The time at which the world's clock starts.
const START: &str = "2023-11-14T22:13:20Z";
/// A time between the first two messages, which are published 10 and 20 seconds after the start.
const AFTER_FIRST: &str = "2023-11-14T22:13:35Z";

fn key(name: &str) -> TopicKey {
    TopicKey {
        tenant: TenantId::DEV,
        name: name.parse().unwrap(),
    }
}

fn archive_policy(topic: &str, policy: &str) -> Value {
    json!({"TopicArn": format!("{TOPICS}{topic}"), "AttributeName": "ArchivePolicy", "AttributeValue": policy})
}

fn replay_policy(from: &str, to: &str) -> String {
    json!({"PointType": "Timestamp", "StartingPoint": from, "EndingPoint": to}).to_string()
}

fn subscription(attributes: Value) -> Value {
    json!({"TopicArn": format!("{TOPICS}t.fifo"), "Protocol": "sqs", "Endpoint": format!("{QUEUES}q.fifo"), "Attributes": attributes})
}

/// Returns a world in which `t.fifo` has an archive.
async fn archiving_world() -> World {
    let world = World::new().await;
    let input = archive_policy("t.fifo", r#"{"MessageRetentionPeriod":1}"#);
    world.ok("SetTopicAttributes", input).await;
    world
}

async fn archive(world: &World, topic: &str) -> Option<ArchiveView> {
    world.broker.archive(&key(topic)).await.unwrap()
}

/// Advances the clock by 10 seconds, and publishes a message whose attribute `name` equals its body.
async fn publish(world: &World, body: &str) {
    world.clock.advance(Duration::from_secs(10));

    let input = json!({
        "TopicArn": format!("{TOPICS}t.fifo"), "Message": body, "MessageGroupId": "g", "MessageDeduplicationId": body,
        "MessageAttributes": {"name": {"DataType": "String", "StringValue": body}},
    });
    world.ok("Publish", input).await;
}

/// Subscribes `q.fifo`, and returns the subscription's ARN.
async fn subscribe(world: &World, attributes: Value) -> Value {
    world.ok("Subscribe", subscription(attributes)).await["SubscriptionArn"].clone()
}

async fn set_replay_policy(world: &World, arn: &Value, policy: &str) {
    let input = json!({"SubscriptionArn": arn, "AttributeName": "ReplayPolicy", "AttributeValue": policy});
    world.ok("SetSubscriptionAttributes", input).await;
}

async fn replay_status(world: &World, arn: &Value) -> Value {
    let input = json!({"SubscriptionArn": arn});
    world.ok("GetSubscriptionAttributes", input).await["Attributes"]["ReplayStatus"].clone()
}

/// Runs the replays until the subscription's replay has the given status. No replay advances outside this function.
async fn replay_until(world: &World, arn: &Value, status: &str) {
    let (stop, stopped) = watch::channel(false);
    let publisher = world.api.core.publisher().for_operators();
    let replays = tokio::spawn(topics::run_replays(publisher, stopped));

    let reached = Box::pin(async {
        let mut polls = interval(Duration::from_millis(2));
        while replay_status(world, arn).await != status {
            polls.tick().await;
        }
    });
    timeout(Duration::from_secs(60), reached).await.expect(status);

    stop.send_replace(true);
    replays.await.unwrap();
}

/// Receives and deletes the messages in `q.fifo`.
async fn take(world: &World) -> Vec<Value> {
    let input = json!({"QueueUrl": "q.fifo", "MaxNumberOfMessages": 10, "MessageAttributeNames": ["All"]});
    let received = world.ok("sqs:ReceiveMessage", input).await;
    let messages = received["Messages"].as_array().cloned().unwrap_or_default();

    for message in &messages {
        let input = json!({"QueueUrl": "q.fifo", "ReceiptHandle": message["ReceiptHandle"]});
        world.ok("sqs:DeleteMessage", input).await;
    }
    messages
}

async fn take_bodies(world: &World) -> Value {
    let messages = take(world).await;
    messages.iter().map(|message| message["Body"].clone()).collect()
}

async fn take_envelope(world: &World) -> Value {
    let messages = take(world).await;
    assert_eq!(messages.len(), 1);
    serde_json::from_str(messages[0]["Body"].as_str().unwrap()).unwrap()
}

#[tokio::test]
async fn a_replayed_envelope_is_the_original_with_a_mark() {
    let world = archiving_world().await;
    let arn = subscribe(&world, json!({})).await;
    publish(&world, "a").await;
    let mut expected = take_envelope(&world).await;
    assert_eq!(expected["Replayed"], Value::Null);

    world.clock.advance(Duration::from_secs(10));
    set_replay_policy(&world, &arn, &replay_policy(START, "")).await;
    replay_until(&world, &arn, "Completed").await;

    for member in ["MessageId", "Timestamp", "SequenceNumber"] {
        assert!(expected[member].is_string(), "{member}");
    }
    let messages = take(&world).await;
    let text = messages[0]["Body"].as_str().unwrap();
    assert!(
        text.contains("\"Replayed\" : \"true\",\n  \"TopicArn\""),
        "{text}"
    );

    expected["Replayed"] = "true".into();
    assert_eq!(serde_json::from_str::<Value>(text).unwrap(), expected);
}

#[tokio::test]
async fn a_new_subscription_gets_the_matching_archived_messages_before_the_live_ones() {
    let world = archiving_world().await;
    publish(&world, "a").await;
    publish(&world, "b").await;

    let attributes = json!({
        "RawMessageDelivery": "true", "FilterPolicy": r#"{"name":["b","c"]}"#, "ReplayPolicy": replay_policy(START, ""),
    });
    let arn = subscribe(&world, attributes.clone()).await;
    publish(&world, "c").await;
    replay_until(&world, &arn, "Completed").await;

    let messages = take(&world).await;
    let marks: Value = messages
        .iter()
        .map(|message| {
            json!([
                message["Body"],
                message["MessageAttributes"]["Replayed"]["StringValue"]
            ])
        })
        .collect();
    // A FIFO topic's raw messages get no mark.
    assert_eq!(marks, json!([["b", null], ["c", null]]));

    // Repeating the request does not restart the replay.
    assert_eq!(subscribe(&world, attributes).await, arn);
    assert_eq!(replay_status(&world, &arn).await, "Completed");
}

#[tokio::test]
async fn an_ending_point_pauses_the_subscription_until_a_replay_resumes_there() {
    let world = archiving_world().await;
    publish(&world, "a").await;
    publish(&world, "b").await;

    let attributes = json!({"RawMessageDelivery": "true", "ReplayPolicy": replay_policy(START, AFTER_FIRST)});
    let arn = subscribe(&world, attributes).await;
    replay_until(&world, &arn, "Completed").await;
    publish(&world, "c").await;
    assert_eq!(take_bodies(&world).await, json!(["a"]));

    set_replay_policy(&world, &arn, &replay_policy(AFTER_FIRST, "")).await;
    publish(&world, "d").await;
    replay_until(&world, &arn, "Completed").await;
    publish(&world, "e").await;
    assert_eq!(take_bodies(&world).await, json!(["b", "c", "d", "e"]));
}

#[tokio::test]
async fn an_empty_policy_resumes_a_paused_subscription_with_new_messages() {
    let world = archiving_world().await;
    publish(&world, "a").await;
    publish(&world, "b").await;

    let attributes = json!({"RawMessageDelivery": "true", "ReplayPolicy": replay_policy(START, AFTER_FIRST)});
    let arn = subscribe(&world, attributes).await;
    replay_until(&world, &arn, "Completed").await;

    set_replay_policy(&world, &arn, "{}").await;
    publish(&world, "c").await;
    assert_eq!(replay_status(&world, &arn).await, Value::Null);
    assert_eq!(take_bodies(&world).await, json!(["a", "c"]));
}

#[tokio::test]
async fn a_policy_completes_although_nobody_reads_its_standard_queue() {
    let world = archiving_world().await;
    for number in 0..300 {
        publish(&world, &number.to_string()).await;
    }

    let mut input = subscription(json!({"ReplayPolicy": replay_policy(START, "")}));
    input["Endpoint"] = format!("{QUEUES}q").into();
    let arn = world.ok("Subscribe", input).await["SubscriptionArn"].clone();

    replay_until(&world, &arn, "Completed").await;
}

#[tokio::test]
async fn more_filtered_replays_than_there_are_pages_in_memory_all_complete() {
    let world = archiving_world().await;
    let mut replays = Vec::new();
    for number in 0..20 {
        publish(&world, &number.to_string()).await;
        let name = format!("customer-{number}");
        world.ok("sqs:CreateQueue", json!({"QueueName": name})).await;

        let filter = json!({"name": [number.to_string()]}).to_string();
        let mut input = subscription(json!({
            "RawMessageDelivery": "true", "FilterPolicy": filter, "ReplayPolicy": replay_policy(START, ""),
        }));
        input["Endpoint"] = format!("{QUEUES}{name}").into();
        replays.push((
            name,
            world.ok("Subscribe", input).await["SubscriptionArn"].clone(),
        ));
    }

    for (number, (name, arn)) in replays.iter().enumerate() {
        replay_until(&world, arn, "Completed").await;
        let input = json!({"QueueUrl": name, "MaxNumberOfMessages": 10});
        let received = world.ok("sqs:ReceiveMessage", input).await;
        assert_eq!(received["Messages"].as_array().map(Vec::len), Some(1));
        assert_eq!(received["Messages"][0]["Body"], number.to_string());
    }
}

#[tokio::test]
async fn a_replay_fails_if_its_queue_is_deleted() {
    let world = archiving_world().await;
    publish(&world, "a").await;
    let arn = subscribe(&world, json!({"ReplayPolicy": replay_policy(START, "")})).await;

    world.ok("sqs:DeleteQueue", json!({"QueueUrl": "q.fifo"})).await;
    replay_until(&world, &arn, "Failed").await;
}

#[tokio::test]
async fn a_dry_run_checks_the_times_and_starts_no_replay() {
    let world = archiving_world().await;
    let arn = subscribe(&world, json!({})).await;

    for (from, is_valid) in [(START, true), ("2020-01-01T00:00:00Z", false)] {
        let policy = replay_policy(from, "");
        let existing =
            json!({"SubscriptionArn": arn, "AttributeName": "ReplayPolicy", "AttributeValue": policy});
        let mut new = subscription(json!({"ReplayPolicy": policy}));
        new["Endpoint"] = format!("{QUEUES}q").into();

        for (action, input) in [("SetSubscriptionAttributes", existing), ("Subscribe", new)] {
            let input = json!({"Call": action, "Input": form(action, &input)});
            let outcome = world.call(OWNER, "DryRun", &input).await;
            assert_eq!(outcome.is_ok(), is_valid, "{action} from {from}: {outcome:?}");
        }
    }
    assert!(archive(&world, "t.fifo").await.unwrap().replays.is_empty());
}

#[tokio::test]
async fn an_operators_invalid_policy_leaves_the_archive_as_it_is() {
    let world = archiving_world().await;
    let action = "SetTopicAttributes";

    let input = form(action, &archive_policy("t.fifo", r#"{"Days":1}"#));
    let sns = &world.api.sns;
    let result = sns
        .act_for(TenantId::DEV, "localhost", action, input.as_bytes())
        .await;

    assert_eq!(result.unwrap_err().code, "InvalidParameter");
    assert_eq!(archive(&world, "t.fifo").await.unwrap().retention_seconds, 86_400);
}

#[tokio::test]
async fn sns_cannot_delete_the_archive_of_a_standard_topic() {
    let world = World::new().await;
    let step = topics::configure_archive(&key("t"), Some(3_600));
    world.broker.change_topic(&key("t"), step).await.unwrap();

    world.ok("SetTopicAttributes", archive_policy("t", "")).await;
    let input = json!({"TopicArn": format!("{TOPICS}t")});
    let error = world.call(OWNER, "DeleteTopic", &input).await.unwrap_err();

    assert!(error.starts_with("400 InvalidState"), "{error}");
    assert!(error.contains("--archive off"), "{error}");
    assert!(archive(&world, "t").await.is_some());
}

#[tokio::test]
async fn a_stand_in_for_localstack_deletes_a_topic_with_its_archive() {
    let mut world = archiving_world().await;
    world.set_leniencies(Leniencies::for_emulator(Emulator::LocalStack));

    world
        .ok("DeleteTopic", json!({"TopicArn": format!("{TOPICS}t.fifo")}))
        .await;

    assert!(world.broker.topics().get(&key("t.fifo")).is_none());
}

#[tokio::test]
async fn a_policy_that_an_earlier_version_has_stored_gets_its_archive() {
    let world = World::new().await;
    let stored = TopicStep::SetAttribute {
        name: ARCHIVE_POLICY.into(),
        value: Some(r#"{"MessageRetentionPeriod":"3"}"#.into()),
        revision: None,
    };
    world.broker.change_topic(&key("t.fifo"), stored).await.unwrap();
    assert_eq!(archive(&world, "t.fifo").await, None);

    let (stop, stopped) = watch::channel(false);
    let publisher = world.api.core.publisher().for_operators();
    let replays = tokio::spawn(topics::run_replays(publisher, stopped));

    let created = Box::pin(async {
        let mut polls = interval(Duration::from_millis(2));
        loop {
            polls.tick().await;
            if let Some(archive) = archive(&world, "t.fifo").await {
                return archive;
            }
        }
    });
    let archive = timeout(Duration::from_secs(60), created).await.unwrap();
    assert_eq!(archive.retention_seconds, 3 * 86_400);

    stop.send_replace(true);
    replays.await.unwrap();
}
