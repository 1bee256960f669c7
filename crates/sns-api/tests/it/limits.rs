//! Requests at their limits, pages, and changes at the same time.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Waker};

use serde_json::{Map, Value, json};

use crate::world::{OWNER, QUEUES, TOPICS, World};

#[tokio::test]
async fn a_full_batch_of_the_shortest_attributes_is_not_too_dense() {
    let (world, topic) = (World::new().await, format!("{TOPICS}t"));
    world
        .ok(
            "Subscribe",
            json!({"TopicArn": topic, "Protocol": "sqs", "Endpoint": format!("{QUEUES}q")}),
        )
        .await;
    let attributes = Map::from_iter(
        ('a'..='z').map(|name| (name.into(), json!({"DataType": "Number", "StringValue": "1"}))),
    );
    let entries = Vec::from_iter(
        ('0'..='9').map(|id| json!({"Id": id, "Message": "m", "MessageAttributes": attributes})),
    );
    world
        .ok(
            "PublishBatch",
            json!({"TopicArn": topic, "PublishBatchRequestEntries": entries}),
        )
        .await;
    let received = world
        .ok(
            "sqs:ReceiveMessage",
            json!({"QueueUrl": "q", "MaxNumberOfMessages": 10}),
        )
        .await;
    let envelope: Value = serde_json::from_str(received["Messages"][9]["Body"].as_str().unwrap()).unwrap();
    assert_eq!(envelope["MessageAttributes"].as_object().unwrap().len(), 26);
}

#[tokio::test]
async fn pages_show_everything_once_up_to_the_limit_of_subscriptions() {
    let world = World::new().await;
    let subscription = |topic: &str, number| json!({"TopicArn": format!("{TOPICS}{topic}"), "Protocol": "sqs", "Endpoint": format!("{QUEUES}{number}")});
    for number in 0..1_000 {
        world.ok("Subscribe", subscription("t", number)).await;
    }
    let error = world
        .call(OWNER, "Subscribe", &subscription("t", 1_000))
        .await
        .unwrap_err();
    assert!(error.starts_with("403 SubscriptionLimitExceeded"), "{error}");
    for name in (0..75).flat_map(|number| [format!("a{number}"), format!("z{number}")]) {
        world.ok("CreateTopic", json!({"Name": name})).await;
        world.ok("Subscribe", subscription(&name, 0)).await;
    }
    for (action, list, count) in [
        ("ListTopics", "Topics", 152_usize),
        ("ListSubscriptions", "Subscriptions", 1_150),
        ("ListSubscriptionsByTopic", "Subscriptions", 1_000),
    ] {
        let (mut seen, mut token) = (BTreeSet::new(), Value::Null);
        for _ in 0..count.div_ceil(100) {
            let mut page = world
                .ok(
                    action,
                    json!({"TopicArn": format!("{TOPICS}t"), "NextToken": token}),
                )
                .await;
            assert!(
                page[list]
                    .as_array()
                    .unwrap()
                    .iter()
                    .all(|item| seen.insert(item.to_string())),
                "{action}"
            );
            token = page["NextToken"].take();
        }
        assert_eq!((seen.len(), token), (count, Value::Null), "{action}");
    }
}

#[tokio::test]
async fn a_topic_takes_fifty_tags() {
    let world = World::new().await;
    for number in 1..=51 {
        let input = json!({"ResourceArn": format!("{TOPICS}t"), "Tags": [{"Key": number.to_string()}]});
        let error = world.call(OWNER, "TagResource", &input).await.err();
        assert_eq!(
            error.as_ref().map(|error| &error[..20]),
            (number == 51).then_some("400 TagLimitExceeded")
        );
    }
}

#[tokio::test]
async fn no_permission_is_lost_when_several_are_added_at_once() {
    let (world, topic) = (World::new().await, format!("{TOPICS}t"));
    let add = |label| {
        world.ok(
            "AddPermission",
            json!({"TopicArn": topic, "Label": label, "AWSAccountId": [OWNER], "ActionName": ["Publish"]}),
        )
    };
    tokio::join!(Box::pin(add("a")), Box::pin(add("b")), Box::pin(add("c")));
    let shown = world.ok("GetTopicAttributes", json!({"TopicArn": topic})).await;
    assert_eq!(
        shown["Attributes"]["Policy"]
            .as_str()
            .unwrap()
            .matches("Sid")
            .count(),
        4
    );
}

#[tokio::test]
async fn a_waiting_request_keeps_no_old_revision_of_a_topic_in_memory() {
    let (world, arn) = (World::new().await, format!("{TOPICS}t"));
    let message = json!({"TopicArn": arn, "Message": "m"});
    world.ok("Publish", message.clone()).await;
    let old = world.broker.topics().all().remove(0);
    assert!(old.filters().get().is_some());
    let mut publish = pin!(world.ok("Publish", message));
    // The commit may even be quicker than this poll.
    let _ = publish.as_mut().poll(&mut Context::from_waker(Waker::noop()));
    let change = json!({"TopicArn": arn, "AttributeName": "DisplayName", "AttributeValue": "new"});
    world.ok("SetTopicAttributes", change).await;
    assert!(old.filters().get().is_none());
    assert_eq!(Arc::strong_count(&old), 1);
}
