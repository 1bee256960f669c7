//! One queue is restored from a backup with its jobs, as "A queue was purged by mistake" says.

use std::fs;

use anyhow::{Context, Result, ensure};
use harness::cluster::Trio;
use harness::{Instances, Launch, Redis, Scratch, Server, Shell, list, repository};
use serde_json::{Value, json};

use super::account::{Account, QUEUE};
use super::backups::back_up;
use super::deployment::launch;
use crate::fixtures::documents::{script, section_of};

const THIRTY_DAYS: u32 = 30 * 24 * 3_600;

fn sealed(launch: Launch) -> Launch {
    launch
        .variable("HOLDFAST_SEAL_KEY", "the seal key of the restores of queues")
        .variable("HOLDFAST_ENCRYPTION", "seal")
}

fn claim(account: &Account, node: &Server, queue: &str) -> Result<Value> {
    let claimed = account.rest(
        node,
        &format!("POST /claims/{queue}"),
        json!({ "wait_seconds": 20 }),
    )?;
    Ok(claimed["jobs"][0].clone())
}

/// Creates the account `shop`. [`QUEUE`] gets a job that is due in 30 days, and a workflow that has a step and a child in `mail`, and
/// waits for a signal.
fn furnish(node: &Server) -> Result<Account> {
    let name = "shop".to_owned();
    let number = "111122223333".to_owned();
    let key = node.admin().create_account(&name, &number)?;
    let account = Account { name, number, key };
    for queue in [QUEUE, "mail"] {
        account.call(node, "CreateQueue", json!({ "QueueName": queue }))?;
    }
    let run_at = jiff::Timestamp::now() + jiff::SignedDuration::from_secs(THIRTY_DAYS.into());
    let later = json!({ "payload": "reminder", "run_at": run_at.to_string() });
    account.rest(node, "PUT /jobs/orders/later", later)?;
    account.rest(
        node,
        "PUT /jobs/orders/flow",
        json!({ "kind": "checkout", "payload": 1 }),
    )?;
    let lease = claim(&account, node, QUEUE)?["lease"].clone();
    let parts = json!([
        { "name": "charge", "output": { "cents": 700 } },
        { "name": "receipt", "job": { "id": "receipt", "queue": "mail", "payload": 2 } },
    ]);
    account.rest(
        node,
        "POST /jobs/orders/flow/parts",
        json!({ "lease": lease, "parts": parts }),
    )?;
    let wait = json!({ "lease": lease, "name": "shipped", "for": "signal", "seconds": THIRTY_DAYS });
    account.rest(node, "POST /jobs/orders/flow/wait", wait)?;
    Ok(account)
}

/// Returns what clients see of the jobs that [`furnish`] has made.
fn jobs(account: &Account, node: &Server) -> Result<Vec<Value>> {
    let mut seen = Vec::new();
    for job in ["orders/later", "orders/flow", "mail/receipt"] {
        let job = account.rest(node, &format!("GET /jobs/{job}?payload=true"), Value::Null)?;
        let fields = [
            "id", "state", "kind", "payload", "created", "run_at", "attempt", "timeline",
        ];
        seen.push(fields.iter().map(|field| job[field].clone()).collect());
    }
    seen.push(account.rest(node, "GET /jobs/orders/flow/parts?output=true", Value::Null)?);
    Ok(seen)
}

/// Checks that the workflow takes its signal and runs, as does its child, and that the other job is not due.
fn check_goes_on(account: &Account, node: &Server) -> Result<()> {
    ensure!(account.sqs(node).counters(QUEUE)?[0] == 0, "a job is due");
    account.rest(
        node,
        "PUT /jobs/orders/flow/signals/shipped",
        json!({ "output": true }),
    )?;
    for (queue, id) in [(QUEUE, "flow"), ("mail", "receipt")] {
        let job = claim(account, node, queue)?;
        ensure!(job["id"] == id, "{job}");
    }
    Ok(())
}

#[test]
fn the_runbook_brings_a_waiting_workflow_and_a_delayed_job_back() -> Result<()> {
    let mut node = Server::start(sealed(Launch::managed()))?;
    let backups = Scratch::new("backups")?;
    let account = furnish(&node)?;
    let to = backups.path().display().to_string();
    let before = jobs(&account, &node)?;
    ensure!(
        before[0][5].is_string() && before[1][1] == "waiting",
        "{before:?}"
    );
    back_up(&node.control_url(), &to)?;
    account.call(&node, "PurgeQueue", json!({ "QueueUrl": QUEUE }))?;

    let page = fs::read_to_string(repository().join("docs/operations/disaster-recovery.md"))?;
    let section = section_of(&page, "A queue was purged by mistake").context("no such section")?;
    let shell = Shell::operator(&node);
    let mut printed = String::new();
    for line in script(section).lines().filter(|line| !line.starts_with('#')) {
        let line = line.strip_prefix("holdfast ").context("another program")?;
        printed += &shell.done(&line.replace("/backups/prod", &to))?;
    }
    ensure!(printed.contains("2 messages and 3 jobs"), "{printed}");
    ensure!(
        account
            .sqs(&node)
            .refused("PurgeQueue", json!({ "QueueUrl": QUEUE }))?
            .status
            == 403
    );
    let notes = node.admin().get("/audit")?;
    let is_restore =
        |note: &Value| note["action"] == "tenant.restore" && note.to_string().contains("queue orders");
    ensure!(list(&notes["notes"]).iter().any(is_restore), "{notes}");
    node.kill()?;
    node.restart()?;
    assert_eq!(jobs(&account, &node)?, before);
    check_goes_on(&account, &node)
}

/// Deletes the queue of [`furnish`], and restores it with a schedule, through a node that forwards.
fn check_deleted_queue_returns(account: &Account, node: &Server) -> Result<()> {
    let backups = Scratch::new("backups")?;
    let to = backups.path().display().to_string();
    let before = jobs(account, node)?;
    let schedule = json!({ "every_seconds": THIRTY_DAYS, "payload": 3 });
    account.rest(node, "PUT /schedules/orders/monthly", schedule)?;
    back_up(&node.control_url(), &to)?;
    account.call(node, "DeleteQueue", json!({ "QueueUrl": QUEUE }))?;
    let restore = ["restore", &to, "--account", "shop", "--queue", QUEUE];
    let restored = Shell::operator(node).json(&restore)?;
    let counts = ["created", "messages", "other_messages", "schedules"].map(|field| restored[field].clone());
    assert_eq!(json!(counts), json!([[QUEUE], 2, 1, ["orders/monthly"]]));
    assert_eq!(jobs(account, node)?, before);
    let schedule = account.rest(node, "GET /schedules/orders/monthly", Value::Null)?;
    ensure!(schedule["paused"] == true, "{schedule}");
    assert_eq!(
        Shell::operator(node).json("restore --resume --account shop")?["schedules"],
        1
    );
    check_goes_on(account, node)
}

#[test]
fn a_deleted_queue_returns_to_a_raft_cluster() -> Result<()> {
    let trio = Trio::form_from(&Launch::managed(), |_, launch| launch)?;
    let follower = &trio.nodes[(trio.leader()? + 1) % 3];
    check_deleted_queue_returns(&furnish(follower)?, follower)
}

#[test]
fn a_deleted_queue_returns_to_its_encrypted_partition_in_redis() -> Result<()> {
    let redis = Redis::start(&[])?;
    let instances = Instances::start(sealed(launch(&redis.url())), 3, 3)?;
    let instance = &instances[instances.relayer(1)?];
    Account::with_queue(instance, 0)?;
    let account = furnish(instance)?;
    ensure!(instances.home(&account.number)? == 1);
    check_deleted_queue_returns(&account, instance)
}

#[test]
fn a_refused_restore_of_a_queue_says_why_and_changes_nothing() -> Result<()> {
    let node = Server::managed()?;
    let backups = Scratch::new("backups")?;
    let account = Account::with_queue(&node, 0)?;
    let to = backups.path().display().to_string();
    account.send(&node, &["one", "two"])?;
    back_up(&node.control_url(), &to)?;
    let shell = Shell::operator(&node);
    let restore = format!("restore {to} --account team0 --queue");
    shell.fails(&format!("{restore} orders"), 5, "queue orders is not empty")?;
    let said = shell.exits(&format!("{restore} orders --queue other"), 4)?;
    ensure!(said.contains("queue other cannot be restored"), "{said}");
    shell.exits(&format!("{restore} orders --record-only"), 2)?;
    shell.exits(&format!("{restore} no/name"), 2)?;
    shell.exits(&format!("restore {to} --data-dir {to}/new --queue orders"), 2)?;
    account.call(&node, "PurgeQueue", json!({ "QueueUrl": QUEUE }))?;
    let said = shell.done(&format!("{restore} orders --dry-run"))?;
    ensure!(said.starts_with("would restore orders of account"), "{said}");
    node.admin()
        .patch("/tenants/team0", json!({ "quotas": { "messages": 1 } }))?;
    shell.fails(&format!("{restore} orders"), 5, "its limit of messages")?;
    ensure!(account.sqs(&node).counters(QUEUE)? == [0; 3]);

    Ok(())
}

/// Backs up the filtered group `eu` of the topic `orders`. Returns the command that restores the group's queue.
fn back_up_filtered_group(node: &Server, backups: &Scratch) -> Result<String> {
    let shell = Shell::operator(node);
    shell.done("tenant create shop --account 200000000001")?;
    shell.done("group create orders eu --filter region=eu --tenant shop")?;
    let message = r#"{"region":"eu"}"#;
    shell.done(&[
        "topic", "publish", "orders", "--body", message, "--tenant", "shop",
    ])?;

    let to = backups.path().display().to_string();
    back_up(&node.control_url(), &to)?;
    Ok(format!("restore {to} --account shop --queue orders--eu"))
}

fn has_filtered_group_tag(node: &Server) -> Result<bool> {
    let input = json!({ "QueueUrl": "orders--eu" });
    let listed = node.admin().post("/tenants/shop/sqs/ListQueueTags", input)?;
    Ok(listed["Tags"]["holdfast:was-filtered"] == "true")
}

#[test]
fn a_restore_of_a_deleted_group_names_its_subscription_with_the_filter() -> Result<()> {
    let node = Server::managed()?;
    let backups = Scratch::new("backups")?;
    let restore = back_up_filtered_group(&node, &backups)?;
    let shell = Shell::operator(&node).variable("SHELL", "/bin/sh");
    shell.done("group delete orders eu --yes --tenant shop")?;

    let output = shell.exits(&restore, 3)?;
    ensure!(
        output.contains("orders--eu is no longer subscribed to topic orders"),
        "{output}"
    );
    ensure!(has_filtered_group_tag(&node)?);

    let command = output
        .lines()
        .find_map(|line| line.trim().strip_prefix("holdfast "));
    shell.done(&command.context("no command")?.replace('\'', ""))?;

    let listed = shell.json("sub list orders --tenant shop")?;
    let mut items = listed["items"].as_array().into_iter().flatten();
    let group = items
        .find(|item| item["queue"] == "orders--eu")
        .context("no subscription")?;
    assert_eq!(group["filter"], json!({ "region": ["eu"] }));
    assert_eq!(group["scope"], "body");
    assert_eq!(group["raw"], true);
    Ok(())
}

#[test]
fn a_restore_into_a_queue_that_was_created_again_records_the_filter_of_its_group() -> Result<()> {
    let node = Server::start(Launch::managed().argument("--dev"))?;
    let backups = Scratch::new("backups")?;
    let restore = back_up_filtered_group(&node, &backups)?;
    let shell = Shell::operator(&node);
    shell.done("group delete orders eu --yes --tenant shop")?;
    shell.done("topic delete orders --yes --tenant shop")?;
    shell.done("queue create orders--eu --tenant shop")?;

    let restored: Value = serde_json::from_str(&shell.exits(&format!("{restore} --json"), 3)?)?;

    let missing = &restored["missing_subscriptions"][0];
    assert_eq!(
        missing["create_topic"],
        "holdfast topic create --tenant 200000000001 orders"
    );
    ensure!(has_filtered_group_tag(&node)?);
    Ok(())
}

#[test]
fn a_restore_names_no_subscription_that_still_exists() -> Result<()> {
    let node = Server::managed()?;
    let backups = Scratch::new("backups")?;
    let restore = back_up_filtered_group(&node, &backups)?;
    let shell = Shell::operator(&node);
    shell.done("queue delete orders--eu --yes --tenant shop")?;

    let restored = shell.json(&restore)?;

    assert_eq!(restored["missing_subscriptions"], json!([]));
    ensure!(!has_filtered_group_tag(&node)?);
    Ok(())
}
