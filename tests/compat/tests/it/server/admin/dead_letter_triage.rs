//! Sorting out dead letters from a shell: count, export, resend, release, and move or delete the matches of a search.

use std::fs;
use std::io::Read;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use harness::cluster::{LIMIT, Trio, create_queue};
use harness::{Launch, Process, Server, Shell, TOKEN, wait_for};
use serde_json::{Value, json};

use crate::fixtures::dead_letters::{Desk, sort_out};

const ACCOUNT: &str = "000000000000";

#[test]
fn dead_letters_are_sorted_out_with_encryption_at_rest() -> Result<()> {
    let launch = Launch::managed().variable("HOLDFAST_SEAL_KEY", &"0123456789abcdef".repeat(4));
    sort_out(
        &Server::start(launch.variable("HOLDFAST_ENCRYPTION", "seal"))?,
        ACCOUNT,
    )
}

#[test]
fn dead_letters_are_sorted_out_at_a_follower() -> Result<()> {
    let trio = Trio::form()?;
    create_queue(&trio)?;
    sort_out(&trio.nodes[(trio.leader()? + 1) % 3], ACCOUNT)
}

#[test]
fn a_bulk_action_shows_progress_is_cancelled_and_spares_later_arrivals() -> Result<()> {
    let server = Server::dev()?;
    let desk = Desk::new(&server, ACCOUNT)?;
    // More than one window of a scan, and more values than one page of a count.
    desk.fill("dead", 0..10_500)?;
    let by_number = desk.json("messages count dead --by n")?;
    ensure!(by_number["matches"] == 10_500 && by_number["other"] == 9_500 && by_number["values"]["999"] == 1);
    let until = &by_number["until"];
    desk.fill("dead", 20_000..20_010)?;

    let start = format!("messages move dead --text timeout --until {until} --to copy --yes");
    let started = desk.json(&format!("{start} --rate 1/s"))?["operation"].take();
    ensure!(
        started["total"] == 4_200 && started["state"] == "running",
        "{started}"
    );
    let path = format!("/operations/{}", started["id"].as_str().context("no ID")?);
    let reach = |is_it: fn(&Value) -> bool| {
        wait_for("the operation", LIMIT, || {
            Ok(Some(server.admin().get(&path)?).filter(is_it))
        })
    };
    reach(|operation| operation["done"].as_u64() > Some(0))?;
    server.admin().post(&format!("{path}/cancel"), Value::Null)?;
    let moved = reach(|operation| operation["state"] == "cancelled")?["done"]
        .as_u64()
        .context("no count")?;
    desk.exits(
        0,
        &format!("{start} --wait"),
        &format!("moved {} messages", 4_200 - moved),
    )?;
    desk.holds("copy --text timeout", 4_200)?;
    desk.holds("dead", 6_310)?;
    desk.holds("dead --text timeout-2000", 4)?;

    // The pipe is not read, so the export cannot have finished when it is killed.
    let mut export = Process::start(desk.shell.command("export dead --to -")?.stdout(Stdio::piped()))?;
    let mut output = export.stdout.take().context("no pipe")?;
    let mut written = vec![0];
    output.read_exact(&mut written)?;
    export.kill()?;
    export.wait()?;
    output.read_to_end(&mut written)?;
    fs::write(desk.folder.path().join("cut"), written)?;
    desk.exits(2, "import cut work", "not a valid message")?;
    desk.run("export dead --to cut --append")?;
    assert_eq!(desk.records("cut")?.len(), 6_310);
    Ok(())
}

#[test]
fn nothing_is_taken_beyond_what_was_asked_for() -> Result<()> {
    let server = Server::dev()?;
    let desk = Desk::new(&server, ACCOUNT)?;
    let sent = desk.json("send dead x")?;
    let id = sent["message_id"].as_str().context("no ID")?;
    desk.holds(&format!("dead --text {}", &id[..7]), 0)?;
    desk.holds(&format!("dead --text {}", &id[..8]), 1)?;
    desk.exits(2, "messages delete dead --yes --text=", "--text")?;
    desk.exits(
        2,
        "messages delete dead --yes --attr error=",
        "the value is empty",
    )?;

    desk.run("receive dead --visibility 1h")?;
    desk.run("send dead y")?;
    desk.exits(
        0,
        "export dead --to one --state visible",
        "wrote 1 message of dead to one",
    )?;
    let all = desk.json("export dead --to all")?;
    ensure!(
        all["written"] == 2 && all["left_visible"] == 1 && all["left_hidden"] == 1,
        "{all}"
    );

    let count = desk.json("messages count dead --state visible")?;
    desk.run("messages release dead 1")?;
    let confirmed = json!({ "incarnation": count["incarnation"], "until": count["until"], "state": "visible", "expected": count["matches"] });
    let (status, answer) = server.admin().anonymous().try_call(
        &format!("POST /queues/{ACCOUNT}/dead/messages/delete"),
        &confirmed,
    )?;
    ensure!(
        status == 409 && answer["error"]["code"] == "more_matches",
        "{answer}"
    );
    desk.holds("dead", 2)
}

#[test]
fn an_export_counts_no_receive_or_asks_first() -> Result<()> {
    let server = Server::start(Launch::with_keys().variable("HOLDFAST_ADMIN_TOKEN", TOKEN))?;
    let desk = Desk::new(&server, harness::ACCOUNT)?;
    desk.run("send work hi --attr total:Number=12")?;
    desk.exits(2, "send work hi --attr total:Int=12", "String, Number or Binary")?;
    for file in ["one", "two", "three"] {
        ensure!(!desk.run(&format!("export work --to {file}"))?.contains("warning"));
        let record = desk.records(file)?.remove(0);
        assert_eq!(record["Attributes"]["ApproximateReceiveCount"], "0");
        assert_eq!(record["MessageAttributes"]["total"]["DataType"], "Number");
    }
    let with_key = Shell::of(&server)
        .variable("AWS_ACCESS_KEY_ID", harness::ACCESS_KEY_ID)
        .variable("AWS_SECRET_ACCESS_KEY", harness::SECRET_ACCESS_KEY);
    with_key.fails("export work --to - --text hi", 6, "token")?;
    let planned = with_key.done("export work --to - --dry-run")?;
    ensure!(planned.contains("raise their receive counts"), "{planned}");
    with_key.fails("export work --to -", 5, "raises their receive counts")?;
    desk.exits(0, "messages show work 1", "receive count: 0")?;
    let said = with_key.done("export work --to - --yes")?;
    ensure!(said.contains("wrote 1 message"), "{said}");

    // A FIFO queue would drop a copy that it has seen, and the original is deleted.
    desk.run("queue create q.fifo")?;
    desk.run("send q.fifo one --group g --dedup 1")?;
    desk.run("send q.fifo two --group g --dedup 2")?;
    desk.exits(5, "messages resend q.fifo 1", "with --to")?;
    desk.run("messages resend q.fifo 1 --to q.fifo --delete-original")?;
    desk.run("export q.fifo --to ordered")?;
    let records = desk.records("ordered")?;
    assert_eq!(
        records.iter().map(|one| &one["Body"]).collect::<Vec<_>>(),
        ["two", "one"]
    );
    Ok(())
}

#[test]
fn bodies_are_unwrapped_indented_and_decoded() -> Result<()> {
    let server = Server::dev()?;
    let desk = Desk::new(&server, ACCOUNT)?;
    desk.run("topic create events")?;
    desk.run("sub create events copy --dlq dead")?;
    desk.run("queue delete copy --yes")?;
    desk.run(r#"topic publish events {"id":12345678901234567890123,"x":[1.10,{},"a,\":["]}"#)?;
    ensure!(
        !desk
            .exits(0, "messages sources dead", "topic events")?
            .contains("directly")
    );
    let indented = "body: {\n  \"id\": 12345678901234567890123,\n  \"x\": [\n    1.10,\n    {},\n    \"a,\\\":[\"\n  ]\n}\n";
    desk.exits(0, "messages show dead 1 --reveal", indented)?;
    desk.exits(0, "messages show dead 1 --envelope", "\"Type\": \"Notification\"")?;
    desk.exits(0, "peek dead --reveal", "{\"id\":123")?;
    desk.exits(
        2,
        "messages show dead nonsense",
        "sequence number or a full message ID",
    )?;
    desk.run("queue create copy")?;
    desk.exits(
        0,
        "messages resend dead 1 --body fixed",
        "queue=copy  original=kept",
    )?;
    assert_eq!(
        desk.json("messages show copy 1 --reveal")?["published"]["body"],
        "fixed"
    );

    // A Celery task: JSON in base64, whose `body` is base64 again.
    let task = "eyJib2R5IjoiVzFzeE1qTTBOVFkzT0Rrd01USXpORFUyTnpnNU1ERXlNMTBzZTMxZCIsInByb3BlcnRpZXMiOnsiYm9keV9lbmNvZGluZyI6ImJhc2U2NCJ9fQ==";
    desk.run(&format!("send work {task}"))?;
    desk.exits(0, "messages show work 1 --reveal", "--decode")?;
    desk.exits(
        0,
        "messages show work 1 --decode",
        "\"body\": [\n    [\n      12345678901234567890123\n",
    )?;
    desk.run("send work AAEC/w==")?;
    desk.exits(0, "messages show work 2 --decode", "body: AAEC/w==")?;
    Ok(())
}

#[test]
fn roles_and_guards_hold_for_every_route() -> Result<()> {
    let server = Server::managed()?;
    let admin = server.admin();
    let desk = Desk::new(&server, ACCOUNT)?;
    desk.fill("dead", 0..5)?;
    let reader = admin.create_operator("rita", "viewer", &[ACCOUNT], true)?;
    let operator = admin.create_operator("otto", "operator", &[ACCOUNT], false)?;
    let stranger = admin.create_operator("sam", "operator", &["200000000002"], true)?;
    let incarnation = desk.json("messages count dead")?["incarnation"].take();
    let search = |name: &str, value: &str| json!({ "incarnation": incarnation, "until": 5, name: value });
    for (path, body, expected) in [
        ("/count", Value::Null, [200, 200]),
        ("/count?by=error", Value::Null, [200, 403]),
        ("/count?attribute=error", Value::Null, [400, 403]),
        ("?attribute=error=timeout", Value::Null, [200, 403]),
        ("/export", Value::Null, [200, 403]),
        ("/export?incarnation=999", Value::Null, [409, 403]),
        ("/export?sequences=x", Value::Null, [400, 403]),
        ("/1/resend", json!({}), [403, 403]),
        ("/1/release", json!({}), [403, 409]),
        ("/delete", search("attribute", "error=timeout"), [403, 403]),
        ("/delete", search("text", ""), [403, 400]),
        ("/delete", search("text", "timeout"), [403, 403]),
    ] {
        let method = if body.is_null() { "GET" } else { "POST" };
        let path = format!("/queues/{ACCOUNT}/dead/messages{path}");
        for (token, expected) in [(&reader, expected[0]), (&operator, expected[1]), (&stranger, 404)] {
            let (status, answer) = server
                .admin()
                .token(token)
                .try_call(&format!("{method} {path}"), &body)?;
            ensure!(status == expected, "{path}: {status}, not {expected}: {answer}");
        }
    }
    ensure!(admin.get("/audit")?.to_string().contains("messages.export"));
    desk.holds("dead", 5)
}
