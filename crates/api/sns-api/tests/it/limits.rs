//! Requests at their limits, pages, and changes at the same time.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Waker};

use api_core::Request;
use auth::Header;
use serde_json::{Map, Value, json};

use crate::world::{OWNER, QUEUES, TOPICS, World, credential, head};

#[tokio::test]
async fn a_full_batch_of_the_shortest_attributes_is_not_too_dense() {
    let world = World::new().await;
    let topic = format!("{TOPICS}t");
    world
        .ok(
            "Subscribe",
            json!({"TopicArn": topic, "Protocol": "sqs", "Endpoint": format!("{QUEUES}q")}),
        )
        .await;
    let attributes: Map<_, _> = ('a'..='z')
        .map(|name| (name.into(), json!({"DataType": "Number", "StringValue": "1"})))
        .collect();
    let entries: Vec<_> = ('0'..='9')
        .map(|id| json!({"Id": id, "Message": "m", "MessageAttributes": attributes}))
        .collect();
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
        let mut seen = BTreeSet::new();
        let mut token = Value::Null;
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
    let world = World::new().await;
    let topic = format!("{TOPICS}t");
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
    let world = World::new().await;
    let arn = format!("{TOPICS}t");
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

#[tokio::test]
async fn filters_that_need_a_slow_turn_decide_like_others() {
    let world = World::new().await;
    let topic = format!("{TOPICS}t");
    // Together they are too long to compile in a quick turn, and each value costs 35,000 comparisons in each.
    let policy = json!({"a": [{"anything-but": vec![1; 70_000]}]}).to_string();
    for queue in ["q", "other"] {
        let attributes =
            json!({"FilterPolicyScope": "MessageBody", "FilterPolicy": policy, "RawMessageDelivery": "true"});
        let endpoint = format!("{QUEUES}{queue}");
        let input =
            json!({"TopicArn": topic, "Protocol": "sqs", "Endpoint": endpoint, "Attributes": attributes});
        world.ok("Subscribe", input).await;
    }
    let body = |ones, last| json!({"a": ([vec![1; ones], vec![last]].concat())}).to_string();
    let publish = |body| json!({"TopicArn": topic, "Message": body});
    for body in [body(0, 1), body(20, 1), body(20, 2)] {
        world.ok("Publish", publish(body)).await;
    }
    let error = world
        .call(OWNER, "Publish", &publish(body(200, 2)))
        .await
        .unwrap_err();
    assert!(error.contains("comparisons"), "{error}");
    let receive = json!({"QueueUrl": "q", "MaxNumberOfMessages": 10});
    let received = world.ok("sqs:ReceiveMessage", receive).await;
    let bodies = received["Messages"]
        .as_array()
        .unwrap()
        .iter()
        .map(|message| message["Body"].as_str());
    assert!(bodies.eq([Some(&*body(20, 2))]), "{received}");
}

#[tokio::test]
async fn only_the_owner_deletes_a_webhook_that_was_added_over_rest() {
    let world = World::new().await;
    let credential = credential(OWNER, "sqs");
    let headers = [Header {
        name: "authorization",
        value: credential.as_bytes(),
    }];
    let request = Request {
        path: "/webhook/t",
        ..head(&headers)
    };
    let answer = world
        .api
        .call(&request, br#"{"url":"https://example.com/hook"}"#)
        .await;
    assert_eq!(answer.status, 201);
    let listed = world.ok("ListSubscriptions", json!({})).await;
    let input = json!({"SubscriptionArn": listed["Subscriptions"][0]["SubscriptionArn"]});
    let error = world.call("nobody", "Unsubscribe", &input).await.unwrap_err();
    assert!(error.starts_with("403 AuthorizationError"), "{error}");
    world.ok("Unsubscribe", input).await;
    assert!(world.broker.topics().all()[0].subscriptions.is_empty());
}

#[tokio::test]
async fn large_messages_need_a_topic_with_at_most_a_hundred_subscriptions() {
    let world = World::new().await;
    let topic = format!("{TOPICS}t");
    let size =
        |bytes| json!({"TopicArn": topic, "AttributeName": "MaximumMessageSize", "AttributeValue": bytes});
    for number in 1..=101 {
        if number == 101 {
            world.ok("SetTopicAttributes", size("262145")).await;
            world.ok("SetTopicAttributes", size("262144")).await;
        }
        let input = json!({"TopicArn": topic, "Protocol": "sqs", "Endpoint": format!("{QUEUES}{number}")});
        world.ok("Subscribe", input).await;
    }
    let refused = world.call(OWNER, "SetTopicAttributes", &size("262145")).await;
    assert!(
        refused
            .unwrap_err()
            .ends_with("supports a maximum of 100 subscriptions")
    );
}

#[tokio::test]
async fn a_policy_takes_a_hundred_statements() {
    let world = World::new().await;
    // The default statement is the first.
    for number in 2..=101 {
        let input = json!({"TopicArn": format!("{TOPICS}t"), "Label": number.to_string(), "AWSAccountId": [OWNER], "ActionName": ["Publish"]});
        let result = world.call(OWNER, "AddPermission", &input).await;
        assert_eq!(result.is_ok(), number <= 100, "{number}: {result:?}");
    }
}

#[tokio::test]
async fn an_operator_can_import_what_earlier_versions_stored() {
    let world = World::new().await;
    let attributes = json!({"DisplayName": "d".repeat(200)});
    let filter = r#"{"a":{"b":[1],"c":[1],"d":[1],"e":[1],"f":[1],"g":[1]}}"#;
    let subscription = json!({
        "TopicArn": format!("{TOPICS}old"), "Protocol": "sqs", "Endpoint": format!("{QUEUES}q"),
        "Attributes": {"FilterPolicyScope": "MessageBody", "FilterPolicy": filter},
    });
    let defined = serde_json::from_value(attributes.clone()).unwrap();
    assert_eq!(sns_api::check_topic("old", &defined, &Default::default()), Ok(()));
    let topic = json!({"Name": "old", "Attributes": attributes});
    for (action, input) in [("CreateTopic", topic), ("Subscribe", subscription)] {
        let error = world.call(OWNER, action, &input).await.unwrap_err();
        assert!(error.starts_with("400 InvalidParameter"), "{error}");
        let form = crate::world::form(action, &input);
        let imported = world
            .api
            .sns
            .act_for(OWNER.parse().unwrap(), "localhost", action, form.as_bytes());
        imported.await.unwrap();
    }
}

#[tokio::test]
async fn an_operator_cannot_set_what_would_have_no_effect() {
    let world = World::new().await;
    let sns = &world.api.sns;
    let owner = OWNER.parse().unwrap();
    let topic = format!("{TOPICS}t");
    let function = "arn:aws:lambda:us-east-1:000000000000:function:f";

    for (name, attribute, value) in [
        ("t", "ArchivePolicy", r#"{"MessageRetentionPeriod":1}"#),
        ("t.fifo", "ArchivePolicy", r#"{"Days":1}"#),
    ] {
        let input = json!({"TopicArn": format!("{TOPICS}{name}"), "AttributeName": attribute, "AttributeValue": value});
        let form = crate::world::form("SetTopicAttributes", &input);
        let set = sns.act_for(owner, "localhost", "SetTopicAttributes", form.as_bytes());
        let error = set.await.unwrap_err().message;
        assert!(error.contains(attribute), "{error}");
    }

    // A dry run of an import reports the same errors as the import.
    let key = types::TopicKey {
        tenant: owner,
        name: "t".parse().unwrap(),
    };
    let protected = [("DataProtectionPolicy".to_owned(), r#"{"Name":"p"}"#.to_owned())].into();
    let error = sns.check_effects(&key, &protected).unwrap_err();
    assert!(error.contains("does not inspect messages"), "{error}");

    let attributes = Default::default();
    let checked = sns.check_subscription(owner, &topic, "lambda", function, &attributes, false);
    let error = checked.await.unwrap_err();
    assert!(error.contains("got lambda"), "{error}");
}

#[tokio::test]
async fn a_server_that_does_not_encrypt_accepts_only_the_kms_key_that_a_topic_already_has() {
    let set = |key: &str| json!({"TopicArn": format!("{TOPICS}t"), "AttributeName": "KmsMasterKeyId", "AttributeValue": key});
    let create = |name: &str| json!({"Name": name, "Attributes": {"KmsMasterKeyId": "stored"}});
    let mut world = World::new().await;
    world.ok("SetTopicAttributes", set("stored")).await;
    world.stop_encrypting();

    for (action, input) in [
        ("SetTopicAttributes", set("other")),
        ("CreateTopic", create("new")),
    ] {
        let error = world.call(OWNER, action, &input).await.unwrap_err();
        assert!(error.contains("does not encrypt"), "{error}");
    }

    world.ok("CreateTopic", create("t")).await;
    world.ok("SetTopicAttributes", set("stored")).await;
    world.ok("SetTopicAttributes", set("")).await;
}
