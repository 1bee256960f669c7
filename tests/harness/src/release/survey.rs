//! Requests recorded in a fixture's transcript: first reads of all stored data, then checks that the data is still
//! usable.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::call::Call;
use super::content::{Abilities, Account, LEASE_SECONDS, fifo_message};
use super::features::{
    default_queues, deliveries, encrypted_texts, encryption, handles, job_errors, job_options, operators,
    replays, restored_account, roles, rounds, sagas, schedules, workflows,
};
use super::site::Site;
use super::transcript::forget;

/// Reads all accounts, keys, queues, messages, jobs, schedules, operators, roles and topics. The reads change only the
/// audit log.
pub(super) fn read_everything(site: &mut Site, accounts: &[Account], abilities: Abilities) -> Result<()> {
    site.wait_until_caught_up()?;

    for path in ["tenants", "definitions", "operations"] {
        site.get(&format!("/api/v1/{path}"))?;
    }
    if abilities.has_level_15 {
        site.get("/api/v1/operators")?;
    }

    for queue in list(&site.get("/api/v1/queues")?, "queues") {
        let path = format!(
            "/api/v1/queues/{}/{}",
            text(queue, "account")?,
            text(queue, "name")?
        );
        site.get(&path)?;
        // Findings are not stored: each process derives them from its own samples.
        forget(site, &["findings"]);
        site.get(&format!("{path}/messages?max=100&reveal=true"))?;
    }

    for account in accounts {
        let name = account.name;
        site.get(&format!("/api/v1/tenants/{name}/keys"))?;
        forget(site, &["last_used"]);

        // Each cluster node has its own copy of the state, so read from the other nodes too.
        for node in 1..site.node_count() {
            site.call(Call::get(node, "/api/v1/queues"))?;
            site.call(Call::get(
                node,
                &format!("/api/v1/queues/{name}/orders/messages?reveal=true"),
            ))?;
        }

        read_features(site, account, abilities)?;
    }

    if abilities.has_level_11 {
        for topic in list(&site.get("/api/v1/topics")?, "topics") {
            site.get(&format!(
                "/api/v1/topics/{}/{}/subscriptions",
                text(topic, "account")?,
                text(topic, "name")?
            ))?;
        }
    }
    Ok(())
}

/// Reads an account's content of the features that not every release has.
fn read_features(site: &mut Site, account: &Account, abilities: Abilities) -> Result<()> {
    if abilities.has_level_11 {
        site.rest(&account.key, "GET /quarantine/exports", Value::Null)?;
        read_jobs(site, account, "exports", "payload=true")?;
    }
    if abilities.has_level_15 {
        job_options::read(site, account)?;
        schedules::read(site, account)?;
    }
    if abilities.has_level_21 {
        job_errors::read(site, account)?;
        workflows::read(site, account)?;
    }
    if abilities.has_sealing {
        roles::read(site, account)?;
    }
    if abilities.has_level_23 {
        rounds::read(site, account)?;
    }
    if abilities.has_level_26 {
        sagas::read(site, account)?;
    }

    if abilities.has_level_11 {
        let arn = account.arn("sns", "news");
        account.sns(site, "GetTopicAttributes", json!({ "TopicArn": arn }))?;
        account.sns(site, "ListTagsForResource", json!({ "ResourceArn": arn }))?;
    }
    Ok(())
}

/// Lists the jobs of a queue, and reads each job with the query string `query`.
pub(super) fn read_jobs(site: &mut Site, account: &Account, queue: &str, query: &str) -> Result<()> {
    let request = format!("GET /jobs/{queue}");
    for job in list(&site.rest(&account.key, &request, Value::Null)?, "jobs") {
        site.rest(
            &account.key,
            &format!("{request}/{}?{query}", text(job, "id")?),
            Value::Null,
        )?;
    }
    Ok(())
}

/// Uses the stored keys, receipt handles, leases, deduplication ids and subscriptions, and receives every message.
pub(super) fn use_everything(site: &mut Site, accounts: &[Account; 2], abilities: Abilities) -> Result<()> {
    for (account, neighbour) in accounts.iter().zip(accounts.iter().rev()) {
        for (queue, handle) in &account.in_flight {
            let extension = json!({ "ReceiptHandle": handle, "VisibilityTimeout": 60 });
            site.sqs(&account.key, "ChangeMessageVisibility", queue, extension)?;
            site.sqs(
                &account.key,
                "DeleteMessage",
                queue,
                json!({ "ReceiptHandle": handle }),
            )?;
        }

        // Send a duplicate. The response contains the original message's id and sequence number.
        account.send(site, "events.fifo", fifo_message("b1"))?;

        let mut queues = vec!["orders", "events.fifo", "dead", "moved", "paused"];
        if abilities.has_level_11 {
            queues.extend(["enveloped", "filtered", "news--readers", "prices.fifo"]);
        }
        for queue in queues {
            let count = receive_all(site, account.number, queue)?;
            ensure!(
                (count == 0) == (queue == "paused"),
                "{queue} delivered {count} messages"
            );
        }

        use_keys(site, account, neighbour)?;
        if abilities.has_level_11 {
            use_jobs(site, account)?;
            use_topics(site, account)?;
        }
    }

    site.wait_until_caught_up()?;
    // The queue counters show that the deletes by receipt handle worked and that the duplicates added no messages.
    site.get("/api/v1/queues")?;
    forget(site, &["bytes"]);

    use_features(site, accounts, abilities)
}

/// Uses the content of feature levels 12 and above.
fn use_features(site: &mut Site, accounts: &[Account; 2], abilities: Abilities) -> Result<()> {
    if abilities.has_level_15 {
        for (account, neighbour) in accounts.iter().zip(accounts.iter().rev()) {
            deliveries::exercise(site, account)?;
            operators::exercise(site, account, neighbour)?;
            job_options::exercise(site, account)?;
        }
        schedules::exercise(site, accounts)?;
    }

    if abilities.has_level_21 {
        for account in accounts {
            handles::exercise(site, account)?;
            job_errors::exercise(site, account)?;
            workflows::exercise(site, account)?;
        }
        restored_account::exercise(site)?;
    }

    if abilities.has_sealing {
        for account in accounts {
            roles::exercise(site, account)?;
        }
        encryption::exercise(site, &accounts[0])?;
    }

    if abilities.has_level_23 {
        for account in accounts {
            rounds::exercise(site, account)?;
        }
        if abilities.has_sealing {
            encrypted_texts::exercise(site, &accounts[0])?;
        }
    }

    if abilities.has_level_26 {
        for account in accounts {
            default_queues::exercise(site, account)?;
            sagas::exercise(site, account)?;
        }
        for account in [replays::EARLY, replays::LATE] {
            replays::exercise(site, account)?;
        }
    }
    Ok(())
}

/// Receives up to ten messages with all their attributes, and returns the number received.
pub(super) fn receive_all(site: &mut Site, account: &str, queue: &str) -> Result<usize> {
    let input = json!({
        "QueueUrl": queue, "MaxNumberOfMessages": 10, "VisibilityTimeout": LEASE_SECONDS,
        "AttributeNames": ["All"], "MessageAttributeNames": ["All"],
    });
    let output = site.control(
        &format!("POST /api/v1/tenants/{account}/sqs/ReceiveMessage"),
        input,
    )?;
    Ok(list(&output, "Messages").len())
}

fn use_keys(site: &mut Site, account: &Account, neighbour: &Account) -> Result<()> {
    let url = format!("/{}/orders", account.number);
    for (key, body) in [
        (&account.sender_key, "by a scope"),
        (&neighbour.key, "by the policy"),
    ] {
        site.sqs(key, "SendMessage", &url, json!({ "MessageBody": body }))?;
        forget(site, &["MessageId"]);
    }

    for key in [&account.sender_key, &neighbour.key, &account.revoked_key] {
        let step = site.attempt(Call::sqs(key, "ReceiveMessage", &url, json!({})))?;
        ensure!(!step.is_success(), "{} may receive", key.access_key_id);
    }

    account.send(site, "events.fifo", fifo_message("d1"))?;
    forget(site, &["MessageId"]);
    ensure!(
        receive_all(site, account.number, "orders")? == 2,
        "the new messages did not arrive"
    );
    forget(site, &["MessageId", "SentTimestamp"]);
    Ok(())
}

fn use_jobs(site: &mut Site, account: &Account) -> Result<()> {
    let again = json!({ "kind": "export", "payload": { "report": "succeeded" }, "payload_version": 2, "max_attempts": 5 });
    for (request, body) in [
        (
            "POST /jobs/exports/running/succeed",
            json!({ "lease": account.job_lease }),
        ),
        ("PUT /jobs/exports/succeeded", again),
        ("POST /jobs/exports/quarantined/replay", json!({})),
        (
            "POST /claims/exports",
            json!({ "worker": "fixture", "max": 10, "lease_seconds": LEASE_SECONDS }),
        ),
        ("GET /jobs/exports", Value::Null),
    ] {
        site.rest(&account.key, request, body)?;
    }
    // The list shows when the jobs were claimed.
    forget(site, &["since"]);
    Ok(())
}

fn use_topics(site: &mut Site, account: &Account) -> Result<()> {
    let duplicate = json!({
        "TopicArn": account.arn("sns", "prices.fifo"), "Message": "12.5",
        "MessageGroupId": "a", "MessageDeduplicationId": "price-1",
    });
    account.sns(site, "Publish", duplicate)?;

    for kind in ["free", "paid"] {
        let message = json!({
            "TopicArn": account.arn("sns", "news"), "Message": format!("new and {kind}"),
            "MessageAttributes.entry.1.Name": "kind",
            "MessageAttributes.entry.1.Value.DataType": "String",
            "MessageAttributes.entry.1.Value.StringValue": kind,
        });
        account.sns(site, "Publish", message)?;
        forget(site, &["MessageId"]);
    }

    ensure!(
        receive_all(site, account.number, "filtered")? == 1,
        "the filter does not apply"
    );
    forget(site, &["MessageId", "SentTimestamp"]);
    Ok(())
}

/// Returns the elements of an array field, or an empty slice if the field is missing or not an array.
pub(super) fn list<'a>(document: &'a Value, field: &str) -> &'a [Value] {
    document[field].as_array().map_or(&[], Vec::as_slice)
}

/// Returns a field that must be a string.
pub(super) fn text<'a>(document: &'a Value, field: &str) -> Result<&'a str> {
    document[field]
        .as_str()
        .with_context(|| format!("{document} has no {field}"))
}
