//! SNS through boto3 and the SDKs for JavaScript and Rust, against a server that checks their signatures.

use anyhow::{Context, Result};
use aws_sdk_sns::config::{BehaviorVersion, Credentials, Region};
use aws_sdk_sns::types::PublishBatchRequestEntry;
use aws_smithy_types::retry::RetryConfig;
use harness::{
    ACCESS_KEY_ID, ACCOUNT, Client, Launch, SECRET_ACCESS_KEY, Server, Signer, VIEWER_TOKEN, run_client,
};
use serde_json::json;

use crate::clients::sdks::rust::PlainHttp;

fn boto3(client: Client) -> Result<()> {
    let server = Server::start(Launch::with_keys())?;
    run_client(
        client,
        "sns_flows.py",
        &server,
        &[ACCESS_KEY_ID, SECRET_ACCESS_KEY, ACCOUNT, VIEWER_TOKEN],
    )
}

#[test]
fn boto3_publishes_and_receives_as_json() -> Result<()> {
    boto3(Client::Boto3Json)
}

#[test]
fn boto3_publishes_and_receives_as_xml() -> Result<()> {
    boto3(Client::Boto3Query)
}

#[test]
fn javascript_verifies_both_signature_versions_with_one_key_across_a_crash() -> Result<()> {
    let mut server = Server::start(Launch::with_keys().variable("HOLDFAST_TOPICS_SIGN", "all"))?;
    let run = |server: &Server, round| {
        run_client(
            Client::JavaScript,
            "sns_flows.cjs",
            server,
            &[ACCESS_KEY_ID, SECRET_ACCESS_KEY, ACCOUNT, round],
        )
    };
    run(&server, "1")?;
    server.kill()?;
    server.restart()?;
    run(&server, "2")
}

#[tokio::test]
async fn the_rust_sdk_publishes_to_a_fifo_topic() -> Result<()> {
    let server = Server::start(Launch::with_keys())?;
    let sns = client(&server);
    let mut sqs = server
        .sqs()
        .signing(Signer::new(ACCESS_KEY_ID, SECRET_ACCESS_KEY));
    let queue = sqs.create_queue("q.fifo", json!({"FifoQueue": "true"}))?;
    let created = sns.create_topic().name("t.fifo").attributes("FifoTopic", "true");
    let topic = &created.send().await?.topic_arn.context("no ARN")?;
    let endpoint = format!("arn:aws:sqs:us-east-1:{ACCOUNT}:q.fifo");
    let subscribe = sns
        .subscribe()
        .topic_arn(topic)
        .protocol("sqs")
        .endpoint(endpoint);
    subscribe.attributes("RawMessageDelivery", "true").send().await?;
    let shown = sns.get_topic_attributes().topic_arn(topic).send().await?;
    assert_eq!(
        shown.attributes.context("no attributes")?["SubscriptionsConfirmed"],
        "1"
    );

    let mut batch = sns.publish_batch().topic_arn(topic);
    for (id, body) in [("a", "1"), ("b", "2"), ("c", "1")] {
        let entry = PublishBatchRequestEntry::builder().id(id).message(body);
        batch = batch.publish_batch_request_entries(
            entry
                .message_group_id("g")
                .message_deduplication_id(body)
                .build()?,
        );
    }
    let published = batch.send().await?;
    let numbers: Vec<_> = published
        .successful()
        .iter()
        .filter_map(|one| one.sequence_number())
        .collect();
    assert!(numbers[0] < numbers[1] && numbers[0] == numbers[2], "{numbers:?}");
    let received = sqs.receive(&queue, 30)?;
    assert_eq!(
        received.iter().map(|one| &one["Body"]).collect::<Vec<_>>(),
        ["1", "2"]
    );

    let refused = sns.publish().topic_arn(topic).message("no group").send().await;
    assert!(refused.is_err_and(|error| error.into_service_error().is_invalid_parameter_exception()));
    Ok(())
}

fn client(server: &Server) -> aws_sdk_sns::Client {
    let config = aws_sdk_sns::Config::builder()
        .behavior_version(BehaviorVersion::latest())
        .region(Region::new("us-east-1"))
        .endpoint_url(server.sqs_url())
        .credentials_provider(Credentials::new(
            ACCESS_KEY_ID,
            SECRET_ACCESS_KEY,
            None,
            None,
            "compat",
        ))
        .retry_config(RetryConfig::disabled())
        .http_client(PlainHttp);
    aws_sdk_sns::Client::from_conf(config.build())
}
