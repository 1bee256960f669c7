//! `definitions import` asks before it deletes messages, and `definitions export` reports what it leaves out.

use std::fs;

use anyhow::{Result, ensure};
use harness::{Scratch, Server, Shell};
use serde_json::{Value, json};

use crate::fixtures::jobs;

const ACCOUNT: &str = "000000000000";

/// Writes definitions to a file, and returns the command line that imports them.
fn import_line(folder: &Scratch, definitions: &Value) -> Result<String> {
    let path = folder.path().join("definitions.json");
    fs::write(&path, definitions.to_string())?;
    Ok(format!("definitions import {}", path.display()))
}

#[test]
fn an_import_that_deletes_messages_changes_nothing_without_a_confirmation() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    let folder = Scratch::new("definitions")?;
    for line in [
        "queue create orders",
        "send orders m",
        "topic create news --archive 7d",
        "topic publish news m",
        "topic create prices.fifo --archive 7d",
        "topic publish prices.fifo m --group g --dedup d",
    ] {
        shell.done(line)?;
    }

    let queue = json!({ "name": "orders", "attributes": { "MessageRetentionPeriod": "60" } });
    let policy = json!({ "name": "prices.fifo", "attributes": { "ArchivePolicy": "{}" } });
    let cases = [
        ("queues", queue, "orders falls from"),
        (
            "topics",
            json!({ "name": "news", "archive": 60 }),
            "news falls from",
        ),
        (
            "topics",
            json!({ "name": "news", "archive": 0 }),
            "news is turned off",
        ),
        ("topics", policy, "prices.fifo is turned off"),
    ];

    for (number, (list, mut item, warning)) in (1..).zip(cases) {
        // The new account shows that harmless changes wait for the confirmation too.
        let tenant = json!({ "account": format!("20000000000{number}"), "name": format!("new{number}") });
        item["account"] = ACCOUNT.into();
        let wanted = json!({ "schema": "holdfast.definitions/v1", "tenants": [tenant], list: [item] });
        let line = import_line(&folder, &wanted)?;
        let before = server.admin().get("/definitions")?;

        shell.fails(&line, 5, warning)?;
        let (status, error) = server.admin().try_call("POST /definitions", &wanted)?;
        ensure!(status == 409, "{error}");
        assert_eq!(server.admin().get("/definitions")?, before);

        shell.done(&format!("{line} --yes"))?;
        assert_eq!(shell.done(&line)?, "no differences\n");
    }
    Ok(())
}

#[test]
fn an_import_in_parts_asks_before_its_first_part() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    let folder = Scratch::new("definitions")?;
    shell.done("queue create orders")?;
    shell.done("send orders m")?;

    let tags: serde_json::Map<_, _> = (0..40)
        .map(|key| (key.to_string(), "v".repeat(250).into()))
        .collect();
    let mut queues: Vec<_> = (0..30)
        .map(|number| json!({ "account": ACCOUNT, "name": format!("q{number}"), "tags": tags }))
        .collect();
    queues.push(
        json!({ "account": ACCOUNT, "name": "orders", "attributes": { "MessageRetentionPeriod": "60" } }),
    );
    let line = import_line(
        &folder,
        &json!({ "schema": "holdfast.definitions/v1", "queues": queues }),
    )?;

    let before = server.admin().get("/definitions")?;
    shell.fails(&line, 5, "orders falls from")?;
    assert_eq!(server.admin().get("/definitions")?, before);

    shell.done(&format!("{line} --yes"))?;
    assert_eq!(shell.done(&line)?, "no differences\n");
    Ok(())
}

#[test]
fn an_import_shortens_the_retention_of_an_empty_queue_without_asking() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    let folder = Scratch::new("definitions")?;
    shell.done("queue create orders")?;

    let mut wanted = shell.json("definitions export")?;
    wanted["queues"][0]["attributes"]["MessageRetentionPeriod"] = "60".into();
    shell.done(&import_line(&folder, &wanted)?)?;
    assert_eq!(shell.json("definitions export")?, wanted);
    Ok(())
}

#[test]
fn an_export_carries_a_plain_webhook_and_exits_with_3_for_a_signed_one() -> Result<()> {
    let source = Server::dev()?;
    let target = Server::dev()?;
    let from = Shell::of(&source);
    let to = Shell::of(&target);
    let folder = Scratch::new("definitions")?;

    let url = "http://127.0.0.1:9/plain";
    jobs::call(&source, "POST /webhook/news", &json!({ "url": url }))?;
    from.done(&format!(r#"sub set news {url} --filter {{"kind":["paid"]}}"#))?;
    let exported = from.json("definitions export")?;
    ensure!(exported.to_string().contains(url), "{exported}");

    let line = import_line(&folder, &exported)?;
    let foreseen = to.done(&format!("{line} --dry-run"))?;
    ensure!(foreseen.contains(url), "{foreseen}");
    assert_eq!(to.done(&line)?, foreseen);
    assert_eq!(to.json("definitions export")?, exported);
    assert_eq!(to.done(&line)?, "no differences\n");

    let signed = json!({ "url": "http://127.0.0.1:9/signed", "secret": "hidden" });
    jobs::call(&source, "POST /webhook/news", &signed)?;
    let printed = from.exits("definitions export", 3)?;
    ensure!(printed.contains("left out 1 of the webhooks"), "{printed}");
    ensure!(printed.contains(url) && !printed.contains("/signed"), "{printed}");
    from.exits("definitions export --via-sqs", 3).map(drop)
}

#[test]
fn an_export_exits_with_3_if_it_lacks_a_pause() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    shell.done("queue create orders")?;
    shell.done("queue pause orders")?;

    let printed = shell.exits("definitions export", 3)?;
    ensure!(printed.contains("an import does not pause it"), "{printed}");
    Ok(())
}

#[test]
fn exported_settings_that_are_rejected_as_new_are_imported_whole_after_a_confirmation() -> Result<()> {
    let server = Server::managed()?;
    let shell = Shell::operator(&server);
    let folder = Scratch::new("definitions")?;
    let account = "111122223333";
    let definitions = json!({
        "schema": "holdfast.definitions/v1",
        "tenants": [{ "account": account, "name": "shop" }],
        "queues": [{ "account": account, "name": "orders" }],
        "topics": [{
            "account": account,
            "name": "news",
            "attributes": { "DataProtectionPolicy": r#"{"Name":"addresses"}"# },
            "subscriptions": [{ "protocol": "sms", "endpoint": "+15550100" }],
        }],
        "schedules": [{ "account": account, "queue": "orders", "name": "hourly", "settings": { "cron": "*/120 * * * *" } }],
    });
    let import = import_line(&folder, &definitions)?;
    let reasons = ["does not inspect messages", "got sms", "`0 */2 * * *`"];

    let question = shell.exits(&import, 5)?;
    ensure!(
        reasons.iter().all(|reason| question.contains(reason)),
        "{question}"
    );
    ensure!(!server.admin().get("/definitions")?.to_string().contains("orders"));

    let printed = shell.done(&format!("{import} --yes"))?;
    ensure!(reasons.iter().all(|reason| printed.contains(reason)), "{printed}");
    let stored = server.admin().get("/definitions")?.to_string();
    for setting in ["addresses", "+15550100", "*/120"] {
        ensure!(stored.contains(setting), "{stored}");
    }

    // The settings are now stored, so repeating them needs no confirmation.
    shell.done(&import).map(drop)
}
