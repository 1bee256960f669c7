//! The commands for archives and replays.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::{Launch, Server, Shell, eventually};
use serde_json::{Value, json};

#[test]
fn an_archive_loses_messages_only_after_a_confirmation() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);

    shell.exits("topic create t --archive 10s", 2)?;
    assert_eq!(shell.json("topic list")?["items"], json!([]));

    for _ in 0..2 {
        shell.done("topic create t --archive 7d")?;
    }
    shell.fails(
        "topic create t --archive 1d",
        5,
        "holdfast topic set t --archive 1d",
    )?;
    shell.done("topic publish t m")?;

    shell.fails("topic delete t --yes", 5, "holdfast topic set t --archive off")?;
    shell.fails("topic set t --archive 1d", 5, "older than 1d")?;
    shell.fails("topic set t --archive off", 5, "with 1 message")?;
    shell.done("topic set t --archive 30d")?;
    shell.done("topic set t --archive off --dry-run")?;

    let archive = &shell.json("topic show t")?["archive"];
    assert_eq!(archive["retention_seconds"], 30 * 86_400);
    assert_eq!(archive["messages"], 1);

    shell.done("topic set t --archive off --yes")?;
    assert_eq!(shell.json("topic show t")?["archive"], Value::Null);
    shell.done("topic delete t --yes").map(drop)
}

#[test]
fn an_operator_counts_and_replays_the_messages_of_a_group() -> Result<()> {
    let server = Server::start(Launch::managed())?;
    let shell = Shell::operator(&server);
    let run = |line: &str| shell.done(&format!("{line} --tenant acme"));
    shell.done("tenant create acme --account 200000000001")?;

    run("group create a.b g --filter n=1")?;
    let replay = "sub replay a.b g --from earliest --tenant acme";
    shell.fails(replay, 2, "--archive 7d")?;

    run("topic set a.b --archive 1d")?;
    run(r#"topic publish a.b {"n":1}"#)?;
    run(r#"topic publish a.b {"n":2}"#)?;
    shell.fails(
        "sub replay a.b g --from 2h --tenant acme",
        2,
        "within the archive",
    )?;

    let counted = shell.done(&format!("{replay} --dry-run"))?;
    assert_eq!(
        counted.lines().next(),
        Some("would replay 1 message from a-b to a-b--g")
    );

    let output = shell.done(replay)?;
    ensure!(
        output.contains("replayed 1 message from a-b to a-b--g, 1 filtered out"),
        "{output}"
    );

    let ended = shell.json(replay)?;
    assert_eq!(ended["status"], "completed");
    ensure!(run("topic show a.b")?.contains(ended["id"].as_str().unwrap()));
    assert_eq!(
        shell.json("group list a.b --tenant acme")?["items"][0]["messages"],
        3
    );
    Ok(())
}

#[test]
fn the_times_that_a_count_prints_leave_out_later_messages() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    shell.done("topic create t --archive 1d")?;
    shell.done("sub create t q --create")?;
    shell.done("topic publish t counted")?;

    let counted = shell.done("sub replay t q --from earliest --dry-run")?;
    let (_, times) = counted.split_once("pass ").context("no times")?;
    shell.done("topic publish t later")?;

    let ended = shell.json(&format!("sub replay t q {}", times.trim()))?;
    assert_eq!(ended["delivered"], 1);
    Ok(())
}

#[test]
fn an_archive_reports_its_start_its_waiting_replays_and_what_a_change_destroys() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    shell.done("topic create t --archive 1d")?;
    let subscription = shell.json("sub create t q --create")?["arn"].take();

    let early = json!({ "subscription": subscription, "from": "1h" });
    let (_, rejection) = server.rest().try_call("POST /api/topics/t/replays", &early)?;
    let begins = server.rest().get("/api/topics/t/archive")?["begins"].take();
    assert_eq!(rejection["error"]["archive_begins"], begins);
    shell.fails("sub replay t q --from 1h", 2, "--from earliest")?;

    // A replay waits once 256 messages are waiting for the consumer.
    for _ in 0..300 {
        server.rest().post("/publish/t", json!({}))?;
    }
    let created = shell.done("group create t late --from earliest")?;
    ensure!(
        created.contains("waits whenever the group's consumers"),
        "{created}"
    );

    eventually(|| {
        server.advance(Duration::from_secs(120))?;
        let listed = shell.done("ops list")?;
        ensure!(listed.contains("waiting for consumer"), "{listed}");
        Ok(())
    })?;

    shell.fails(
        "topic set t --archive 1m",
        5,
        "300 messages now, which can stop 1 running replay",
    )?;
    shell.fails("topic set t --archive off", 5, "ending 1 running replay")?;
    shell.fails("sub delete t t--late", 5, "ending 1 running replay")
}
