//! An error of the control port names the broken rule and the field at fault, whichever API rejects the request.

use anyhow::{Context, Result, ensure};
use harness::Server;
use serde_json::json;

const ACCOUNT: &str = "/tenants/000000000000";

#[test]
fn a_rejected_value_gets_its_rule_its_field_and_a_sentence_of_its_own() -> Result<()> {
    let server = Server::dev()?;
    server.sqs().create_queue("orders", json!({}))?;
    let admin = server.admin();

    let slow_queue = json!({ "QueueName": "slow", "Attributes": { "VisibilityTimeout": "99999" } });
    for (request, input, rule, field) in [
        (
            format!("POST {ACCOUNT}/sns/CreateTopic"),
            json!({ "Name": "a b" }),
            "name",
            "/Name",
        ),
        (
            format!("POST {ACCOUNT}/sqs/CreateQueue"),
            json!({ "QueueName": "a b" }),
            "name",
            "/QueueName",
        ),
        (
            format!("POST {ACCOUNT}/sqs/CreateQueue"),
            slow_queue,
            "range",
            "/Attributes/VisibilityTimeout",
        ),
        (
            format!("PUT {ACCOUNT}/schedules/orders/daily"),
            json!({ "cron": "often", "body": "{}" }),
            "cron",
            "/cron",
        ),
        (
            "POST /tenants".to_owned(),
            json!({ "name": "a b" }),
            "account_name",
            "/name",
        ),
    ] {
        let (status, response) = admin.try_call(&request, &input)?;
        let error = &response["error"];
        ensure!(status == 400, "{request}: {response}");
        ensure!(error["rule"] == rule, "{request}: {response}");
        ensure!(error["field"] == field, "{request}: {response}");

        let message = error["message"].as_str().context("no message")?;
        ensure!(!message.contains("Invalid parameter"), "{request}: {response}");
        ensure!(error["cause"] != message, "{request}: {response}");
    }
    Ok(())
}
