//! What an operator who has only the token reads, and that the suggested commands run.

use anyhow::{Context, Result, ensure};
use harness::cluster::LIMIT;
use harness::{Server, Shell, wait_for};
use serde_json::{Value, json};

/// Runs a command line that has no quotes, and checks its exit code.
fn run(server: &Server, line: &str, expected: i32) -> Result<String> {
    Shell::operator(server).without_path().exits(line, expected)
}

fn two_accounts() -> Result<Server> {
    let server = Server::managed()?;
    for account in ["shop", "depot"] {
        run(&server, &format!("tenant create {account}"), 0)?;
        for line in [
            "topic create ev",
            "sub create ev billing --create",
            "group create ev mail",
        ] {
            run(&server, &format!("{line} --tenant {account}"), 0)?;
        }
    }
    Ok(server)
}

#[test]
fn a_fresh_server_leads_to_an_account() -> Result<()> {
    let server = Server::managed()?;
    ensure!(run(&server, "queue create a", 2)?.contains("`holdfast tenant create NAME`"));
    run(&server, "tenant create shop", 0)?;
    ensure!(run(&server, "queue create a", 2)?.contains("add --tenant shop"));
    run(&server, "tenant create depot", 0)?;
    ensure!(run(&server, "queue create a", 2)?.contains("the accounts are depot, shop"));
    run(&server, "queue create a --tenant shop", 0).map(drop)
}

#[test]
fn bare_lists_cover_all_accounts() -> Result<()> {
    let server = two_accounts()?;
    for line in ["topic list", "sub list", "group list"] {
        let text = run(&server, line, 0)?;
        ensure!(
            text.contains("account shop\n") && text.contains("account depot\n"),
            "{text}"
        );
    }
    let list: Value = serde_json::from_str(&run(&server, "topic list --json", 0)?)?;
    ensure!(list["items"][1]["account"].is_string(), "{list}");
    run(&server, "tenant suspend depot --yes", 0)?;
    ensure!(run(&server, "sub list", 0)?.contains("billing"));
    run(&server, "sub list ev", 2).map(drop)
}

#[test]
fn hints_keep_the_account() -> Result<()> {
    let server = two_accounts()?;
    for (line, code) in [
        ("sub set ev biling --raw", 4),
        ("group delete ev absent", 4),
        ("topic show absent", 4),
        ("queue show absent", 4),
        ("messages delete billing 7 --yes", 3),
    ] {
        let text = run(&server, &format!("{line} --tenant shop"), code)?;
        let hint = text
            .lines()
            .find(|line| line.starts_with("  try:"))
            .context("no hint")?;
        ensure!(hint.contains("--tenant shop"), "{hint}");
        for command in hint
            .split("holdfast ")
            .skip(1)
            .filter_map(|rest| rest.split('`').next())
        {
            run(&server, command, 0)?;
        }
    }
    Ok(())
}

#[test]
fn a_subscriptions_own_queue_is_rejected_as_its_dlq() -> Result<()> {
    let server = two_accounts()?;
    run(&server, "sub create ev new --create --dlq dead --tenant shop", 0)?;
    let before = run(&server, "sub list ev --tenant shop --json", 0)?;

    for line in ["set ev billing --dlq billing", "create ev dead --dlq dead"] {
        let text = run(&server, &format!("sub {line} --tenant shop"), 2)?;
        ensure!(text.contains("own queue"), "{text}");
    }
    assert_eq!(run(&server, "sub list ev --tenant shop --json", 0)?, before);
    Ok(())
}

#[test]
fn a_pause_is_a_notice_for_people() -> Result<()> {
    let server = two_accounts()?;
    run(&server, "queue pause billing --tenant shop", 0)?;
    ensure!(server.admin().wait_for_finding("paused")?["level"] == "held");
    for command in ["status", "doctor"] {
        let text = run(&server, command, 0)?;
        ensure!(
            text.lines()
                .any(|line| line.starts_with("notice ") && line.contains("paused")),
            "{text}"
        );
    }
    ensure!(!run(&server, "doctor --json", 0)?.contains("notice"));
    Ok(())
}

#[test]
fn a_policy_that_denies_the_topic_is_a_finding() -> Result<()> {
    let server = two_accounts()?;
    let policy = json!({ "Statement": [{ "Effect": "Deny", "Principal": "*", "Action": "sqs:SendMessage", "Resource": "*" }] });
    run(
        &server,
        &format!("queue set billing --tenant shop --attribute Policy={policy}"),
        0,
    )?;
    let finding = server.admin().wait_for_finding("subscription_blocked")?;
    ensure!(
        finding["loss"] == "delivery_denied" && finding["subject"]["queue"] == "billing",
        "{finding}"
    );
    let remedy = finding["remedy"].as_str().context("no remedy")?;
    ensure!(run(&server, remedy.trim_start_matches("holdfast "), 0)?.contains("denied"));
    Ok(())
}

#[test]
fn new_dead_letters_come_with_the_total_and_the_first_expiry() -> Result<()> {
    let server = Server::managed()?;
    for line in [
        "tenant create shop",
        "queue create orders --dlq dead --max-receives 1 --tenant shop",
        "send dead old",
        "status",
        "send orders new",
    ] {
        run(&server, line, 0)?;
    }
    let mut input = server
        .admin()
        .post("/tenants/shop/sqs/GetQueueUrl", json!({ "QueueName": "orders" }))?;
    input["VisibilityTimeout"] = 0.into();
    wait_for("the total and the expiry", LIMIT, || {
        server
            .admin()
            .post("/tenants/shop/sqs/ReceiveMessage", input.clone())?;
        Ok(run(&server, "status", 0)?
            .contains(", 2 waiting in total; the first expires in ")
            .then_some(()))
    })
}
