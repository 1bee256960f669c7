//! No action lets another account, a key with other scopes, or a stranger see or change a topic.

use serde_json::{Value, json};

use crate::world::{QUEUES, TOPICS, World, form};

const OTHER: &str = "111111111111";

/// Returns parameters that are valid for every action.
fn input(action: &str, topic: &str, subscription: &str) -> Value {
    json!({
        "TopicArn": topic, "ResourceArn": topic, "SubscriptionArn": subscription,
        "Name": "own", "Label": "l", "AWSAccountId": [OTHER], "ActionName": ["Publish"],
        "AttributeName": "DeliveryPolicy", "AttributeValue": "{}", "DataProtectionPolicy": "{}",
        "Message": action, "PublishBatchRequestEntries": [{"Id": "a", "Message": "m"}],
        "Protocol": "sqs", "Endpoint": format!("{QUEUES}q"), "Token": format!("{:064}74", 0),
        "Tags": [{"Key": "k", "Value": "v"}], "TagKeys": ["k"],
    })
}

#[tokio::test]
async fn to_others_a_topic_looks_missing_and_stays_unchanged() {
    let world = World::new().await;
    let topic = format!("{TOPICS}t");
    let missing = format!("{TOPICS}missing");
    let subscribed = world.ok("Subscribe", input("", &topic, "")).await;
    let guessed = format!("{topic}:00000000-0000-4000-8000-000000000000");
    let before = world.broker.topics().all().remove(0);
    for action in sns_api::ACTIONS
        .iter()
        .filter(|action| **action != "sns:GetCertificate")
    {
        let name = &action[4..];
        // The real ARN would be the right to unsubscribe.
        let subscription = if name == "Unsubscribe" {
            &guessed
        } else {
            subscribed["SubscriptionArn"].as_str().unwrap()
        };
        let real = input(action, &topic, subscription);
        let seen = world.call(OTHER, action, &real).await;
        let unreal = input(action, &missing, &guessed.replace(&topic, &missing));
        assert_eq!(seen, world.call(OTHER, action, &unreal).await, "{action}");
        assert!(!format!("{seen:?}").contains(TOPICS), "{action}: {seen:?}");
        if action.starts_with("sts:") || ["ConfirmSubscription", "Unsubscribe"].contains(&name) {
            continue;
        }
        let is_about_account = ["CreateTopic", "ListSubscriptions", "ListTopics"].contains(&name);
        assert_eq!(
            seen.as_ref().err().map(|error| &error[..3]),
            (!is_about_account).then_some("404"),
            "{action}"
        );
        let form = form(name, &real);
        let operated = world
            .api
            .sns
            .act_for(OTHER.parse().unwrap(), "localhost", name, form.as_bytes())
            .await;
        let mut operated: Option<Value> = operated.ok().map(|json| serde_json::from_slice(&json).unwrap());
        if name == "CreateTopic" {
            // The calls above have created the topic, and only an operator learns that.
            let output = operated.as_mut().and_then(Value::as_object_mut).unwrap();
            assert_eq!(output.remove("AlreadyExists"), Some(true.into()));
        }
        assert_eq!(operated, seen.ok(), "{action}");
        for (key, code) in [
            ("elsewhere", "403 AuthorizationError"),
            ("nobody", "403 MissingAuthenticationToken"),
        ] {
            let error = world.call(key, action, &real).await.unwrap_err();
            assert!(error.starts_with(code), "{key} {action}: {error}");
        }
    }
    assert_eq!(**world.broker.topics().get(&before.key).unwrap(), **before);
    assert!(world.ok("sqs:ReceiveMessage", json!({"QueueUrl": "q"})).await["Messages"][0].is_null());
}
