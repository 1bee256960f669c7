//! Transfers take every message that they can, use up no receives unasked, and exit with 3 for the rest.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::{Scratch, Server, Shell};
use serde_json::Value;

const ACCOUNT: &str = "200000000001";

/// Fills the new queue `from` with two messages each in flight, visible and delayed, and creates the queue `to`.
fn fill_all_states(shell: &Shell) -> Result<()> {
    shell.done("queue create from")?;
    shell.done("queue create to")?;

    shell.done("send from held-1")?;
    shell.done("send from held-2")?;
    shell.done("receive from --max 10 --visibility 1h")?;
    for number in 1..=2 {
        shell.done(&format!("send from visible-{number}"))?;
        shell.done(&format!("send from delayed-{number} --delay 10m"))?;
    }
    Ok(())
}

/// Starts a server with an account, and returns a shell that has only the account's key.
fn server_with_key() -> Result<(Server, Shell)> {
    let server = Server::managed()?;
    let key = server.admin().create_account("shop", ACCOUNT)?;
    let shell = Shell::of(&server).key(&key);
    Ok((server, shell))
}

fn file_in(folder: &Scratch) -> String {
    folder.path().join("messages").display().to_string()
}

fn bodies_in(file: &str) -> Result<Vec<String>> {
    let mut bodies = Vec::new();
    for line in fs::read_to_string(file)?.lines() {
        let message: Value = serde_json::from_str(line)?;
        bodies.push(message["Body"].as_str().context("no body")?.to_owned());
    }
    bodies.sort();
    Ok(bodies)
}

#[test]
fn an_export_takes_messages_in_all_states() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    fill_all_states(&shell)?;

    let output = shell.done("export from --to -")?;

    ensure!(output.contains("wrote 6 messages"), "{output}");
    assert_eq!(server.sqs().counters("from")?, [2, 2, 2]);
    Ok(())
}

#[test]
fn an_export_that_deletes_leaves_only_messages_in_flight() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    let folder = Scratch::new("gaps")?;
    let file = file_in(&folder);
    fill_all_states(&shell)?;

    shell.exits(&["export", "from", "--to", &file, "--delete"], 3)?;

    assert_eq!(
        bodies_in(&file)?,
        ["delayed-1", "delayed-2", "visible-1", "visible-2"]
    );
    assert_eq!(server.sqs().counters("from")?, [0, 2, 0]);
    Ok(())
}

#[test]
fn a_move_keeps_delays_and_leaves_only_messages_in_flight() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    fill_all_states(&shell)?;

    shell.exits("move from to", 3)?;

    assert_eq!(server.sqs().counters("from")?, [0, 2, 0]);
    assert_eq!(server.sqs().counters("to")?, [2, 0, 2]);
    server.advance(Duration::from_secs(600))?;
    assert_eq!(server.sqs().counters("to")?, [4, 0, 0]);
    Ok(())
}

#[test]
fn a_delayed_message_does_not_overtake_its_group() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    shell.done("queue create to.fifo")?;
    shell.done("send from.fifo first --create --group g --dedup 1")?;
    shell.done("receive from.fifo --visibility 1m")?;
    shell.done("queue set from.fifo --delay 10m")?;
    shell.done("send from.fifo second --group g --dedup 2")?;

    shell.exits("move from.fifo to.fifo", 3)?;
    assert_eq!(server.sqs().counters("to.fifo")?, [0, 0, 0]);

    server.advance(Duration::from_secs(61))?;
    shell.done("move from.fifo to.fifo")?;
    assert_eq!(server.sqs().counters("to.fifo")?, [2, 0, 0]);
    Ok(())
}

#[test]
fn a_move_into_a_fifo_queue_warns_of_the_new_groups_before_it_moves() -> Result<()> {
    const WARNING: &str = "gets a group of its own";

    let server = Server::dev()?;
    let shell = Shell::of(&server);
    shell.done("queue create to.fifo")?;
    shell.done("queue create last.fifo")?;
    shell.done("send from first --create")?;

    ensure!(shell.done("move from to.fifo --dry-run")?.contains(WARNING));
    ensure!(shell.done("move from to.fifo")?.contains(WARNING));
    ensure!(!shell.done("move to.fifo last.fifo")?.contains(WARNING));
    Ok(())
}

#[test]
fn the_commands_that_a_rejected_move_names_copy_the_jobs_to_another_server() -> Result<()> {
    let old = Server::dev()?;
    let new = Server::dev()?;
    Shell::of(&old).done("queue create exports")?;
    Shell::of(&old).done("jobs submit exports/export-42 --kind export --payload 1")?;

    let home = Scratch::new("move")?;
    let key = home.path().join("key");
    fs::write(&key, "0123456789abcdef".repeat(4))?;

    let error = Shell::of(&old).exits("move exports elsewhere", 5)?;
    for (server, verb) in [(&old, "backup create"), (&new, "restore")] {
        let mut commands = error.split('`').filter_map(|text| text.strip_prefix("holdfast "));
        let command = commands.find(|command| command.starts_with(verb)).context(verb)?;
        let command = command
            .replace("ACCOUNT", "000000000000")
            .replace("KEY", &key.to_string_lossy())
            .replace(" DIR", &format!(" {}/backups", home.path().display()));
        Shell::of(server).done(&command)?;
    }

    assert_eq!(
        Shell::of(&new).json("jobs show exports/export-42")?["state"],
        "queued"
    );
    Ok(())
}

#[test]
fn delayed_messages_stay_unless_the_caller_may_delete_them() -> Result<()> {
    let (server, shell) = server_with_key()?;
    let viewer = server
        .admin()
        .create_operator("reader", "viewer", &["shop"], true)?;
    fill_all_states(&shell)?;

    let output = shell.token(&viewer).exits("move from to", 3)?;

    ensure!(output.contains("moved 2 messages"), "{output}");
    ensure!(output.contains("4 in flight or delayed"), "{output}");
    Ok(())
}

#[test]
fn an_export_with_only_a_key_asks_before_it_uses_up_receives() -> Result<()> {
    let (server, shell) = server_with_key()?;
    shell.done("queue create work --dlq dead --max-receives 1")?;
    shell.done("send work precious")?;

    shell.fails("export work --to -", 5, "can move them to dead")?;
    let shown = Shell::operator(&server).json("messages show work 1 --tenant shop")?;
    assert_eq!(shown["receive_count"], 0);

    let output = shell.done("export work --to - --yes")?;
    ensure!(output.contains("precious"), "{output}");

    let output = shell.exits("export work --to - --yes", 3)?;
    ensure!(output.contains("the export is missing 1 message"), "{output}");
    Ok(())
}

#[test]
fn an_export_with_only_a_key_reports_the_messages_that_it_cannot_receive() -> Result<()> {
    let (_server, shell) = server_with_key()?;
    fill_all_states(&shell)?;

    let output = shell.exits("export from --to - --yes", 3)?;

    ensure!(output.contains("the export is missing 4 messages"), "{output}");
    Ok(())
}

#[test]
fn a_move_reports_a_message_that_its_receive_has_dead_lettered() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    shell.done("queue create to")?;
    shell.done("queue create from --dlq dead --max-receives 1")?;
    shell.done("send from spent")?;
    shell.done("receive from --visibility 0s")?;

    let output = shell.exits("move from to", 3)?;

    ensure!(output.contains("moved to dead"), "{output}");
    Ok(())
}

#[test]
fn a_search_that_may_not_read_bodies_is_incomplete() -> Result<()> {
    let (server, shell) = server_with_key()?;
    let token = server
        .admin()
        .create_operator("blind", "viewer", &["shop"], false)?;
    let viewer = Shell::of(&server).token(&token);
    let sent = shell.json("send work needle --create")?;
    let id = sent["message_id"].as_str().context("no ID")?;

    for verb in ["peek", "messages count"] {
        let output = viewer.exits(&format!("{verb} work --tenant shop --text needle"), 3)?;
        ensure!(output.contains("only IDs were searched"), "{output}");
        viewer.done(&format!("{verb} work --tenant shop --text {id}"))?;
    }
    Ok(())
}
