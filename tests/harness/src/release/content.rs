//! Fills a server with a sample of every kind of data that the server can store.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::call::{Call, Key};
use super::features::handles::{self, Handles};
use super::features::{
    default_queues, deliveries, encryption, job_errors, job_options, operators, records, replays,
    restored_account, roles, rounds, sagas, schedules, workflows,
};
use super::receiver::Receiver;
use super::site::{LIMIT, NODE_ADDRESSES, SNAPSHOT_LOG_BYTES, Site};
use super::version::Version;
use crate::wait_for;

/// The maximum lease. Leases do not expire in a fixture, because stored time stands still while no server runs.
pub(super) const LEASE_SECONDS: u32 = 43_200;
/// The name and number of the account that is in the snapshot.
pub(super) const FIRST: (&str, &str) = ("first", "111111111111");
/// The name and number of the account that is only in the log.
const SECOND: (&str, &str) = ("second", "222222222222");

/// The features that a version supports beyond queues, accounts and keys.
#[derive(Clone, Copy, Debug)]
pub(super) struct Abilities {
    /// Feature levels 3 to 11, which came in one release with jobs, topics, Redis mode and the outbox.
    pub(super) has_level_11: bool,
    /// Feature levels 12 to 15, which came in one release.
    pub(super) has_level_15: bool,
    /// Feature levels 16 to 21, which came in 0.2.0.
    pub(super) has_level_21: bool,
    /// Feature levels 22 and 23, which came in 0.3.0.
    pub(super) has_level_23: bool,
    /// Feature levels 24 to 26, which came in 0.4.0.
    pub(super) has_level_26: bool,
    /// Whether the server encrypts contents and has roles. Both need feature level 21 and a seal key.
    pub(super) has_sealing: bool,
    /// Whether one of the workflows waits for its children.
    pub(super) has_gathering: bool,
}

impl Abilities {
    /// Derives a version's features from the version's feature level.
    pub(super) fn from_version(version: &Version) -> Self {
        let level = version.feature_level;
        Self {
            has_level_11: level >= 11,
            has_level_15: level >= 15,
            has_level_21: level >= 21,
            has_level_23: level >= 23,
            has_level_26: level >= 26,
            has_sealing: level >= 21,
            has_gathering: level >= 21,
        }
    }
}

/// An account with content, and the secrets that only its clients have.
#[derive(Debug, Default)]
pub(super) struct Account {
    pub(super) name: &'static str,
    pub(super) number: &'static str,
    pub(super) key: Key,
    /// A key that may only send to `orders`.
    pub(super) sender_key: Key,
    pub(super) revoked_key: Key,
    /// Messages in flight, by queue and receipt handle.
    pub(super) in_flight: Vec<(&'static str, Value)>,
    /// The lease of the job `running`.
    pub(super) job_lease: Value,
    /// The lease of the job `progressing`.
    pub(super) report_lease: Value,
    /// The token that restores a deleted webhook.
    pub(super) webhook_token: Value,
    /// The deleted webhook's endpoint. The endpoint stays open, so that the server gets the last response and stores no
    /// retry.
    pub(super) webhook_receiver: Option<Receiver>,
    pub(super) operator_tokens: Vec<String>,
    /// The lease of the running child of a workflow.
    pub(super) child_lease: Option<Value>,
    pub(super) handles: Handles,
}

/// Fills two accounts alike, with a snapshot between them, and adds a suspended one.
pub(super) fn fill(site: &mut Site, abilities: Abilities) -> Result<[Account; 2]> {
    let first = fill_stored_account(site, FIRST, abilities)?;
    add_disputed_settings(site, &first)?;
    if abilities.has_sealing {
        encryption::begin(site, &first, abilities)?;
    }
    if abilities.has_level_26 {
        replays::add(site, replays::EARLY)?;
    }

    force_snapshot(site, &first, "filler")?;
    if abilities.has_sealing {
        encryption::rotate(site, &first, abilities)?;
    }

    let snapshots = site.metric(0, "holdfast_snapshot_seconds_count")?;
    let second = fill_stored_account(site, SECOND, abilities)?;

    site.control(
        "POST /api/v1/tenants",
        json!({ "name": "suspended", "account": "333333333333" }),
    )?;
    site.control("PATCH /api/v1/tenants/suspended", json!({ "suspended": true }))?;
    if abilities.has_level_21 {
        restored_account::add(site)?;
    }
    if abilities.has_level_26 {
        replays::add(site, replays::LATE)?;
    }

    ensure!(
        site.metric(0, "holdfast_snapshot_seconds_count")? == snapshots,
        "the second account is in a snapshot too, so the log would go untested"
    );
    Ok([first, second])
}

/// Fills an account, and adds the content that takes seconds, never ends, or needs a stored address.
fn fill_stored_account(
    site: &mut Site,
    id: (&'static str, &'static str),
    abilities: Abilities,
) -> Result<Account> {
    let mut account = fill_account(site, id, abilities)?;
    if abilities.has_level_15 {
        deliveries::cancel_webhook(site, &mut account)?;
        operators::dispose_of_messages(site, &account)?;
        schedules::add_ticks(site, &account)?;
    }
    if abilities.has_level_21 {
        account.handles = handles::add(site, &account)?;
        records::add(site, &account)?;
    }
    if abilities.has_sealing {
        roles::add_operator(site, &account)?;
    }
    Ok(account)
}

/// Creates an account without limits, with one key.
pub(super) fn create_account(
    site: &mut Site,
    (name, number): (&'static str, &'static str),
) -> Result<Account> {
    site.control("POST /api/v1/tenants", json!({ "name": name, "account": number }))?;
    let key = create_key(site, name, json!({}))?;
    Ok(Account {
        name,
        number,
        key,
        ..Account::default()
    })
}

fn create_key(site: &mut Site, account: &str, options: Value) -> Result<Key> {
    let created = site.control(&format!("POST /api/v1/tenants/{account}/keys"), options)?;
    Ok(serde_json::from_value(created)?)
}

/// Creates an account with all its content.
fn fill_account(site: &mut Site, id: (&'static str, &'static str), abilities: Abilities) -> Result<Account> {
    let mut account = create_account(site, id)?;
    let name = account.name;

    let quotas = json!({
        "queues": 100, "messages": 10_000, "bytes": 1 << 30, "in_flight": 1_000, "requests_per_second": 100_000,
    });
    site.control(
        &format!("PATCH /api/v1/tenants/{name}"),
        json!({ "quotas": quotas }),
    )?;

    account.sender_key = create_key(site, name, json!({ "scopes": ["send:orders"] }))?;
    // This key expires by wall-clock time, so no request is signed with the key.
    create_key(
        site,
        name,
        json!({ "scopes": ["recv:orders-*"], "expires_in_seconds": 3_600 }),
    )?;
    account.revoked_key = create_key(site, name, json!({}))?;
    site.control(
        &format!("DELETE /api/v1/keys/{}", account.revoked_key.access_key_id),
        Value::Null,
    )?;

    add_standard_queue(site, &mut account)?;
    add_fifo_queue(site, &mut account)?;
    add_dead_letters(site, &account)?;

    for queue in ["paused", "purged", "deleted"] {
        account.create_queue(site, queue, json!({}))?;
        account.send(site, queue, json!({ "MessageBody": queue }))?;
    }
    site.control(&format!("POST /api/v1/queues/{name}/paused/pause"), Value::Null)?;
    site.sqs(&account.key, "PurgeQueue", "purged", json!({}))?;
    site.sqs(&account.key, "DeleteQueue", "deleted", json!({}))?;

    add_features(site, &mut account, abilities)?;
    Ok(account)
}

/// Adds the content of the features that not every release has.
fn add_features(site: &mut Site, account: &mut Account, abilities: Abilities) -> Result<()> {
    if abilities.has_level_11 {
        add_jobs(site, account)?;
        add_topics(site, account)?;
    }
    if abilities.has_level_15 {
        deliveries::add(site, account)?;
        account.operator_tokens = operators::add(site, account.name)?;
        account.report_lease = job_options::add(site, account)?;
        schedules::add(site, account)?;
    }
    if abilities.has_level_21 {
        job_errors::add(site, account)?;
        account.child_lease = workflows::add(site, account, abilities.has_gathering)?;
    }
    if abilities.has_sealing {
        roles::add(site, account)?;
    }
    if abilities.has_level_23 {
        rounds::add(site, account)?;
    }
    if abilities.has_level_26 {
        default_queues::add(site, account)?;
        sagas::add(site, account)?;
    }
    Ok(())
}

impl Account {
    /// Creates a queue.
    pub(super) fn create_queue(&self, site: &mut Site, name: &str, attributes: Value) -> Result<Value> {
        site.sqs(
            &self.key,
            "CreateQueue",
            "",
            json!({ "QueueName": name, "Attributes": attributes }),
        )
    }

    /// Sends a message.
    pub(super) fn send(&self, site: &mut Site, queue: &str, message: Value) -> Result<Value> {
        site.sqs(&self.key, "SendMessage", queue, message)
    }

    /// Receives one message, and returns its receipt handle.
    pub(super) fn receive(&self, site: &mut Site, queue: &str, lease_seconds: u32) -> Result<Value> {
        let output = site.sqs(
            &self.key,
            "ReceiveMessage",
            queue,
            json!({ "VisibilityTimeout": lease_seconds }),
        )?;
        let handle = output.pointer("/Messages/0/ReceiptHandle");
        handle.cloned().with_context(|| format!("{queue} has no message"))
    }

    /// Calls an SNS action.
    pub(super) fn sns(&self, site: &mut Site, action: &str, parameters: Value) -> Result<Value> {
        site.control(
            &format!("POST /api/v1/tenants/{}/sns/{action}", self.name),
            parameters,
        )
    }

    /// Returns the ARN of a queue or topic.
    pub(super) fn arn(&self, service: &str, name: &str) -> String {
        format!("arn:aws:{service}:us-east-1:{}:{name}", self.number)
    }
}

fn add_standard_queue(site: &mut Site, account: &mut Account) -> Result<()> {
    let attributes = json!({ "VisibilityTimeout": "45", "MessageRetentionPeriod": "1209600", "MaximumMessageSize": "65536" });
    account.create_queue(site, "orders", attributes)?;
    let key = &account.key;
    site.sqs(
        key,
        "TagQueue",
        "orders",
        json!({ "Tags": { "team": "shop", "city": "Zürich" } }),
    )?;
    let permission =
        json!({ "Label": "neighbours", "AWSAccountIds": [FIRST.1, SECOND.1], "Actions": ["SendMessage"] });
    site.sqs(key, "AddPermission", "orders", permission)?;

    account.send(site, "orders", json!({ "MessageBody": "deleted" }))?;
    let handle = account.receive(site, "orders", LEASE_SECONDS)?;
    site.sqs(key, "DeleteMessage", "orders", json!({ "ReceiptHandle": handle }))?;
    account.send(site, "orders", json!({ "MessageBody": "in flight" }))?;
    let handle = account.receive(site, "orders", LEASE_SECONDS)?;
    account.in_flight.push(("orders", handle));
    account.send(site, "orders", json!({ "MessageBody": "received once" }))?;
    let handle = account.receive(site, "orders", LEASE_SECONDS)?;
    let back = json!({ "ReceiptHandle": handle, "VisibilityTimeout": 0 });
    site.sqs(&account.key, "ChangeMessageVisibility", "orders", back)?;

    account.send(
        site,
        "orders",
        json!({ "MessageBody": "delayed", "DelaySeconds": 900 }),
    )?;
    let trace = "Root=1-5759e988-bd862e3fe1be46a994272793;Sampled=1";
    let rich = json!({
        "MessageBody": "with attributes: <é & 🦀>\r\n",
        "MessageAttributes": {
            "text": { "DataType": "String", "StringValue": "grüezi" },
            "number": { "DataType": "Number.price", "StringValue": "12.5" },
            "bytes": { "DataType": "Binary", "BinaryValue": "AP8QgA0K" },
        },
        "MessageSystemAttributes": { "AWSTraceHeader": { "DataType": "String", "StringValue": trace } },
    });
    account.send(site, "orders", rich)?;
    let entries = json!([{ "Id": "a", "MessageBody": "batch 1" }, { "Id": "b", "MessageBody": "batch 2 ".repeat(600) }]);
    site.sqs(
        &account.key,
        "SendMessageBatch",
        "orders",
        json!({ "Entries": entries }),
    )
    .map(drop)
}

/// Returns a message for `events.fifo`, whose group is the first letter of its id.
pub(super) fn fifo_message(id: &str) -> Value {
    json!({ "MessageBody": format!("event {id}"), "MessageGroupId": &id[..1], "MessageDeduplicationId": id })
}

fn add_fifo_queue(site: &mut Site, account: &mut Account) -> Result<()> {
    account.create_queue(
        site,
        "events.fifo",
        json!({ "FifoQueue": "true", "ContentBasedDeduplication": "true" }),
    )?;

    for id in ["a1", "a2", "a3"] {
        account.send(site, "events.fifo", fifo_message(id))?;
    }
    let handle = account.receive(site, "events.fifo", LEASE_SECONDS)?;
    account.in_flight.push(("events.fifo", handle));

    for id in ["b1", "b2"] {
        account.send(site, "events.fifo", fifo_message(id))?;
    }
    account
        .send(
            site,
            "events.fifo",
            json!({ "MessageBody": "by content", "MessageGroupId": "c" }),
        )
        .map(drop)
}

/// Leaves one message in a dead-letter queue, and another message that a finished move task has moved out of that
/// queue.
fn add_dead_letters(site: &mut Site, account: &Account) -> Result<()> {
    let allowed =
        json!({ "redrivePermission": "byQueue", "sourceQueueArns": [account.arn("sqs", "failing")] });
    account.create_queue(site, "dead", json!({ "RedriveAllowPolicy": allowed.to_string() }))?;
    let redrive = json!({ "deadLetterTargetArn": account.arn("sqs", "dead"), "maxReceiveCount": 1 });
    account.create_queue(site, "failing", json!({ "RedrivePolicy": redrive.to_string() }))?;
    account.create_queue(site, "moved", json!({}))?;

    let fail = |site: &mut Site, body: &str| -> Result<()> {
        account.send(site, "failing", json!({ "MessageBody": body }))?;
        let handle = account.receive(site, "failing", LEASE_SECONDS)?;
        let back = json!({ "ReceiptHandle": handle, "VisibilityTimeout": 0 });
        site.sqs(&account.key, "ChangeMessageVisibility", "failing", back)?;
        site.sqs(&account.key, "ReceiveMessage", "failing", json!({}))
            .map(drop)
    };

    fail(site, "moved")?;
    let source = account.arn("sqs", "dead");
    let task = json!({ "SourceArn": source, "DestinationArn": account.arn("sqs", "moved") });
    site.sqs(&account.key, "StartMessageMoveTask", "", task)?;
    wait_for("the move task to end", LIMIT, || {
        let list = Call::sqs(
            &account.key,
            "ListMessageMoveTasks",
            "",
            json!({ "SourceArn": source }),
        );
        Ok((site.ask(list)?.answer["Results"][0]["Status"] == "COMPLETED").then_some(()))
    })?;
    fail(site, "dead letter")
}

/// Leaves one job in each state, with the state as the job's id.
fn add_jobs(site: &mut Site, account: &mut Account) -> Result<()> {
    account.create_queue(site, "exports", json!({}))?;
    let key = &account.key;
    let submit = |site: &mut Site, id: &str| {
        let job =
            json!({ "kind": "export", "payload": { "report": id }, "payload_version": 2, "max_attempts": 5 });
        site.rest(key, &format!("PUT /jobs/exports/{id}"), job)
    };

    let result = json!({ "key": "reports/1", "sha256": "ab".repeat(32), "size": 42 });
    for (id, call, mut body) in [
        ("succeeded", "succeed", json!({ "result": result })),
        (
            "quarantined",
            "fail",
            json!({ "class": "permanent", "code": "bad_input", "message": "no such report" }),
        ),
        (
            "waiting",
            "fail",
            json!({ "class": "transient", "code": "busy", "retry_after_seconds": LEASE_SECONDS }),
        ),
        (
            "running",
            "heartbeat",
            json!({ "lease_seconds": LEASE_SECONDS / 2, "checkpoint": "page 7" }),
        ),
    ] {
        submit(site, id)?;
        let claim = site.rest(
            key,
            "POST /claims/exports",
            json!({ "worker": "fixture", "lease_seconds": 3_600 }),
        )?;
        account.job_lease = claim["jobs"][0]["lease"].clone();
        body["lease"] = account.job_lease.clone();
        site.rest(key, &format!("POST /jobs/exports/{id}/{call}"), body)?;
    }

    site.rest(
        key,
        "POST /jobs/exports/running/result",
        json!({ "lease": account.job_lease, "key": "reports/2" }),
    )?;

    for (id, call) in [("cancelled", "cancel"), ("discarded", "discard")] {
        submit(site, id)?;
        site.rest(key, &format!("POST /jobs/exports/{id}/{call}"), json!({}))?;
    }
    submit(site, "queued").map(drop)
}

fn add_topics(site: &mut Site, account: &Account) -> Result<()> {
    let news = json!({
        "Name": "news", "Attributes.entry.1.key": "DisplayName", "Attributes.entry.1.value": "News",
        "Tags.member.1.Key": "team", "Tags.member.1.Value": "press",
    });
    account.sns(site, "CreateTopic", news)?;

    let permission = json!({
        "TopicArn": account.arn("sns", "news"), "Label": "neighbours",
        "AWSAccountId.member.1": SECOND.1, "ActionName.member.1": "Publish",
    });
    account.sns(site, "AddPermission", permission)?;

    for line in [
        "sub create news enveloped --create",
        r#"sub create news filtered --create --raw --filter {"kind":["paid"]} --dlq undeliverable"#,
        "group create news readers",
        "topic publish news paid --attr kind=paid --subject receipt",
        "topic publish news free --attr kind=free",
        "topic create prices.fifo",
        "sub create prices.fifo prices.fifo --create --raw",
        "topic publish prices.fifo 12.5 --group a --dedup price-1",
    ] {
        site.verb(Some(&account.key), line)?;
    }

    // Nothing is ever published to this topic, so the webhook is never called.
    let webhook = json!({ "url": format!("http://{}/hook", NODE_ADDRESSES[0]), "secret": "of the webhook" });
    site.rest(&account.key, "POST /webhook/hooks", webhook).map(drop)
}

/// Tries settings that some releases accept and others reject. Settings that a release stored must still open and
/// import in later versions.
fn add_disputed_settings(site: &mut Site, account: &Account) -> Result<()> {
    let actions = [
        "SendMessage",
        "ReceiveMessage",
        "DeleteMessage",
        "ChangeMessageVisibility",
        "GetQueueAttributes",
        "GetQueueUrl",
        "PurgeQueue",
        "ListDeadLetterSourceQueues",
    ];

    let sixty: Vec<_> = (1..=60).map(|number| format!("{number:012}")).collect();
    for (queue, principals, actions) in [
        ("policy-batch", json!(SECOND.1), json!("sqs:SendMessageBatch")),
        (
            "policy-actions",
            json!(SECOND.1),
            json!(actions.map(|action| format!("sqs:{action}"))),
        ),
        ("policy-principals", json!(sixty), json!("sqs:SendMessage")),
    ] {
        account.create_queue(site, queue, json!({}))?;
        let statement = json!({
            "Effect": "Allow", "Principal": { "AWS": principals }, "Action": actions, "Resource": account.arn("sqs", queue),
        });
        let policy = json!({ "Version": "2012-10-17", "Statement": [statement] }).to_string();
        let input = json!({ "Attributes": { "Policy": policy } });
        site.attempt(Call::sqs(&account.key, "SetQueueAttributes", queue, input))?;
    }

    site.attempt(Call::sqs(
        &account.key,
        "TagQueue",
        "policy-batch",
        json!({ "Tags": { "aws:x": "1" } }),
    ))?;

    let redrive = json!({ "deadLetterTargetArn": account.arn("sqs", "policy-batch"), "maxReceiveCount": 3 });
    account
        .create_queue(
            site,
            "policy-source",
            json!({ "RedrivePolicy": redrive.to_string() }),
        )
        .map(drop)
}

/// Writes to a new queue until every node has taken a snapshot of the account's partition, and deletes the queue.
pub(super) fn force_snapshot(site: &mut Site, account: &Account, queue: &str) -> Result<()> {
    let count = |site: &Site, node| site.metric(node, "holdfast_snapshot_seconds_count");
    let before = (0..site.node_count())
        .map(|node| count(site, node))
        .collect::<Result<Vec<_>>>()?;

    account.create_queue(site, queue, json!({}))?;
    account.send(
        site,
        queue,
        json!({ "MessageBody": "x".repeat(SNAPSHOT_LOG_BYTES) }),
    )?;

    for (node, before) in before.into_iter().enumerate() {
        wait_for("a snapshot", LIMIT, || {
            Ok((count(site, node)? > before).then_some(()))
        })?;
    }
    site.sqs(&account.key, "DeleteQueue", queue, json!({})).map(drop)
}

/// Adds jobs for the queue `exports` to the outbox table, as an application does.
pub(super) fn insert_outbox_rows(site: &Site, job_ids: &[&str]) -> Result<()> {
    let database = rusqlite::Connection::open(site.home().join("outbox.db"))?;
    for id in job_ids {
        let insert = "insert into holdfast_outbox (queue, job_id, kind, payload_version, payload) values ('exports', ?1, 'export', 2, ?2)";
        database.execute(insert, (id, json!({ "report": id }).to_string()))?;
    }
    Ok(())
}

/// Fills the column `options` of a row in the outbox table.
pub(super) fn set_outbox_options(site: &Site, job_id: &str) -> Result<()> {
    let options = json!({ "max_attempts": 3, "timeout_seconds": 60, "unique_key": job_id, "metadata": { "customer": "acme" } });
    let database = rusqlite::Connection::open(site.home().join("outbox.db"))?;
    database.execute(
        "update holdfast_outbox set options = ?1 where job_id = ?2",
        (options.to_string(), job_id),
    )?;
    Ok(())
}
