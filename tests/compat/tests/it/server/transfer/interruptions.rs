//! Many messages between queues and files, by commands that are stopped and killed on the way.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::{Scratch, Server, Shell, Sqs, interrupt, poll, wait_for_end};
use serde_json::{Value, json};

use crate::fixtures::transfer::drain;

/// Generous: thousands of commits on a machine that others use too.
const LIMIT: Duration = Duration::from_secs(120);
/// Longer than a message on its way is hidden.
const HIDDEN: Duration = Duration::from_secs(61);
/// Short, so that a command is caught before it has finished.
const LOOK_AGAIN: Duration = Duration::from_millis(2);
const LARGEST: usize = 1_048_576;

/// Sends messages with these bodies, in batches as large as they may be.
fn fill(
    sqs: &mut Sqs,
    queue: &str,
    bodies: &[String],
    group: impl Fn(usize) -> Option<String>,
) -> Result<()> {
    let mut entries = Vec::new();
    let mut bytes = 0;
    for (number, body) in bodies.iter().enumerate() {
        if entries.len() == 10 || bytes + body.len() > LARGEST {
            sqs.call(
                "SendMessageBatch",
                json!({ "QueueUrl": queue, "Entries": entries }),
            )?;
            entries = Vec::new();
            bytes = 0;
        }
        bytes += body.len();
        let mut entry = json!({ "Id": number.to_string(), "MessageBody": body });
        if let Some(group) = group(number) {
            entry["MessageGroupId"] = group.into();
            entry["MessageDeduplicationId"] = number.to_string().into();
        }
        entries.push(entry);
    }
    sqs.call(
        "SendMessageBatch",
        json!({ "QueueUrl": queue, "Entries": entries }),
    )?;
    Ok(())
}

/// Waits until a queue has so many messages.
fn wait_until_it_has(sqs: &mut Sqs, queue: &str, messages: u64) -> Result<()> {
    poll("messages to arrive", LIMIT, LOOK_AGAIN, || {
        Ok((sqs.counters(queue)?[0] >= messages).then_some(()))
    })
}

fn number_of(message: &Value) -> Result<usize> {
    let body = message["Body"].as_str().context("a body")?;
    Ok(body.split(' ').next().context("a number")?.parse()?)
}

#[test]
fn a_move_that_is_stopped_and_killed_loses_nothing() -> Result<()> {
    const MESSAGES: usize = 10_000;
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    let mut sqs = server.sqs();
    for queue in ["from", "to"] {
        sqs.create_queue(queue, json!({}))?;
    }
    // Most are short; a few are as long as a message can be, so that batches end by their bytes.
    let body = |number: usize| {
        let length = match number {
            number if number % 2_500 == 7 => LARGEST,
            number if number % 500 == 8 => 300 * 1024,
            number => number * 7 % 1_500,
        };
        format!("{number} {}", "x".repeat(length.saturating_sub(6)))
    };
    let bodies: Vec<String> = (0..MESSAGES).map(body).collect();
    fill(&mut sqs, "from", &bodies, |_| None)?;

    let mut child = shell.start("move from to")?;
    wait_until_it_has(&mut sqs, "to", 2_000)?;
    interrupt(&child.process)?;
    // On a busy machine it may have been done before.
    let status = wait_for_end(&mut child.process, LIMIT)?;
    ensure!(matches!(status.code(), Some(130 | 0)), "{status}");
    let from = sqs.counters("from")?;
    let to = sqs.counters("to")?;
    ensure!(
        from[0] + to[0] == MESSAGES as u64 && from[1] == 0,
        "{from:?} {to:?}"
    );

    let mut child = shell.start("move from to")?;
    wait_until_it_has(&mut sqs, "to", (to[0] + 2_000).min(MESSAGES as u64))?;
    child.process.kill()?;
    child.process.wait()?;
    server.advance(HIDDEN)?;

    let done = shell.json("move from to")?;
    ensure!(
        done["schema"] == "holdfast.move/v1" && done["doubled"] == 0,
        "{done}"
    );
    ensure!(done["left_visible"] == 0 && done["left_hidden"] == 0, "{done}");
    let moved = drain(&mut sqs, "to")?;
    let numbers: BTreeSet<usize> = moved.iter().map(number_of).collect::<Result<_>>()?;
    ensure!(
        numbers.len() == MESSAGES,
        "{} of {MESSAGES} are there",
        numbers.len()
    );
    // Four batches can be on their way at once.
    ensure!(
        moved.len() <= MESSAGES + 40,
        "{} are there twice",
        moved.len() - MESSAGES
    );
    for message in moved {
        ensure!(
            message["Body"] == bodies[number_of(&message)?],
            "a body has changed"
        );
    }
    Ok(())
}

#[test]
fn a_fifo_queue_keeps_its_order_and_every_move_counts() -> Result<()> {
    const MESSAGES: usize = 600;
    const GROUPS: usize = 7;
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    let mut sqs = server.sqs();
    for queue in ["a.fifo", "b.fifo"] {
        sqs.create_queue(queue, json!({ "FifoQueue": "true" }))?;
    }
    let bodies: Vec<String> = (0..MESSAGES).map(|number| number.to_string()).collect();
    fill(&mut sqs, "a.fifo", &bodies, |number| {
        Some(format!("g{}", number % GROUPS))
    })?;
    let mut child = shell.start("move a.fifo b.fifo")?;
    wait_until_it_has(&mut sqs, "b.fifo", 100)?;
    child.process.kill()?;
    child.process.wait()?;
    server.advance(HIDDEN)?;
    shell.done("move a.fifo b.fifo")?;
    // There and back within the five minutes in which a deduplication id is known.
    for [from, to] in [["b.fifo", "a.fifo"], ["a.fifo", "b.fifo"]] {
        let done = shell.json(&["move", from, to])?;
        ensure!(done["moved"] == MESSAGES && done["left_visible"] == 0, "{done}");
    }
    let moved = drain(&mut sqs, "b.fifo")?;
    ensure!(moved.len() == MESSAGES, "{} of {MESSAGES}", moved.len());
    let mut groups: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for message in &moved {
        let group = message["Attributes"]["MessageGroupId"]
            .as_str()
            .context("a group")?;
        groups
            .entry(group.to_owned())
            .or_default()
            .push(number_of(message)?);
    }
    for (group, numbers) in groups {
        ensure!(
            numbers.is_sorted() && group == format!("g{}", numbers[0] % GROUPS),
            "{group}: {numbers:?}"
        );
    }
    Ok(())
}

#[test]
fn what_a_queue_does_not_take_stays_and_is_named() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    let mut sqs = server.sqs();
    sqs.create_queue("from", json!({}))?;
    sqs.create_queue("to", json!({ "MaximumMessageSize": "1024" }))?;
    let bodies = ["0", &"1".repeat(2_000), "2"].map(str::to_owned);
    fill(&mut sqs, "from", &bodies, |_| None)?;
    let (text, code) = shell.run("move from to")?;
    ensure!(
        code == 3 && text.contains("moved 2 messages") && text.contains("2000 bytes"),
        "{code}: {text}"
    );
    ensure!(sqs.counters("from")? == [1, 0, 0] && sqs.counters("to")? == [2, 0, 0]);
    let (text, _) = shell.run("move from to --json")?;
    let document: Value = serde_json::from_str(text.lines().next().context("a line")?)?;
    let refused = document["refused"][0]["message_id"].clone();
    ensure!(refused.is_string(), "{document}");
    let reason = "it has 2000 bytes, and the queue accepts at most 1024";
    let expected = json!({
        "schema": "holdfast.move/v1", "from": "from", "to": "to", "moved": 0, "of": 1, "doubled": 0,
        "refused": [{ "message_id": refused, "reason": reason }], "left_visible": 1, "left_hidden": 0,
    });
    ensure!(document == expected, "{document}");
    shell.fails("move from from", 2, "to itself")?;
    shell.fails("move form to", 4, "did you mean from?")?;
    let (text, code) = shell.run("move to from --limit 1 --rate 50/s")?;
    ensure!(
        code == 0 && text.contains("moved 1 message from to to from; 1 left"),
        "{code}: {text}"
    );
    Ok(())
}

#[test]
fn a_queue_goes_into_a_file_and_out_of_it() -> Result<()> {
    const MESSAGES: usize = 2_000;
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    let mut sqs = server.sqs();
    for queue in ["from", "to"] {
        sqs.create_queue(queue, json!({}))?;
    }
    let folder = Scratch::new("export")?;
    let path = folder.path().join("all.jsonl");
    let file = path.to_str().context("a path of text")?;
    let attributes = json!({
        "kind": { "DataType": "String.x", "StringValue": "ä\n" },
        "raw": { "DataType": "Binary", "BinaryValue": "AAEC/w==" },
    });
    sqs.call(
        "SendMessage",
        json!({ "QueueUrl": "from", "MessageBody": "0 \u{1F600}", "MessageAttributes": attributes }),
    )?;
    let bodies: Vec<String> = (1..MESSAGES).map(|number| number.to_string()).collect();
    fill(&mut sqs, "from", &bodies, |_| None)?;

    // Without --delete everything stays where it is.
    let kept = folder.path().join("kept.jsonl");
    let kept = kept.to_str().context("a path of text")?;
    let done = shell.json(&["export", "from", "--to", kept, "--limit", "15"])?;
    ensure!(
        done["written"] == 15 && sqs.counters("from")? == [MESSAGES as u64, 0, 0],
        "{done}"
    );

    let mut child = shell.start(&["export", "from", "--to", file, "--delete"])?;
    poll("half of them to go", LIMIT, LOOK_AGAIN, || {
        Ok((sqs.counters("from")?[0] < MESSAGES as u64 / 2).then_some(()))
    })?;
    child.process.kill()?;
    child.process.wait()?;
    server.advance(HIDDEN)?;
    shell.fails(&["export", "from", "--to", file, "--delete"], 5, "--append")?;
    shell.done(&["export", "from", "--to", file, "--delete", "--append"])?;
    ensure!(sqs.counters("from")? == [0, 0, 0]);
    ensure!(
        fs::read_to_string(file)?.lines().count() == MESSAGES,
        "each is there once"
    );

    // A message in flight stays, and the command says so.
    let rest = folder.path().join("rest.jsonl");
    let rest = rest.to_str().context("a path of text")?;
    sqs.call(
        "SendMessage",
        json!({ "QueueUrl": "from", "MessageBody": "held" }),
    )?;
    sqs.receive("from", 600)?;
    sqs.call(
        "SendMessage",
        json!({ "QueueUrl": "from", "MessageBody": "late" }),
    )?;
    let (text, code) = shell.run(&["export", "from", "--to", rest, "--delete"])?;
    ensure!(
        code == 3 && text.contains("0 left, and 1 in flight or delayed"),
        "{code}: {text}"
    );
    server.advance(Duration::from_secs(600))?;
    shell.done(&["export", "from", "--to", rest, "--delete", "--append"])?;
    ensure!(fs::read_to_string(rest)?.lines().count() == 2);

    let mut child = shell.start(&["import", file, "to"])?;
    wait_until_it_has(&mut sqs, "to", MESSAGES as u64 / 4)?;
    interrupt(&child.process)?;
    let status = wait_for_end(&mut child.process, LIMIT)?;
    // How far it is stands beside the file until all is done.
    let is_left = folder.path().join("all.jsonl.import").exists();
    ensure!(status.code() == Some(if is_left { 130 } else { 0 }), "{status}");
    if is_left {
        let done = shell.json(&["import", file, "to"])?;
        ensure!(done["lines_before"].as_u64() > Some(0), "{done}");
    }
    let moved = drain(&mut sqs, "to")?;
    let numbers: BTreeSet<usize> = moved.iter().map(number_of).collect::<Result<_>>()?;
    ensure!(
        numbers.len() == MESSAGES && moved.len() == MESSAGES,
        "{} {}",
        numbers.len(),
        moved.len()
    );
    let first = moved.iter().find(|message| message["Body"] == "0 \u{1F600}");
    ensure!(first.context("the first")?["MessageAttributes"] == attributes);

    // A whole import leaves nothing behind, and can be done again.
    let done = shell.json(&["import", file, "to"])?;
    ensure!(done["sent"] == MESSAGES && done["lines_before"] == 0, "{done}");
    fs::write(
        &path,
        "{\"Body\":\"1\"}\n{\"Body\":\"\\u0001\"}\n\n{\"Body\":\"2\"}\n",
    )?;
    let (text, code) = shell.run(&["import", file, "from"])?;
    ensure!(
        code == 3 && text.contains("sent 2 messages") && text.contains("line 2: "),
        "{code}: {text}"
    );
    ensure!(drain(&mut sqs, "from")?.len() == 2);
    fs::write(&path, "{\"Body\":\"fine\"}\nnonsense\n")?;
    shell.fails(&["import", file, "from"], 2, "line 2 of")?;
    ensure!(
        sqs.counters("from")? == [0, 0, 0],
        "nothing is sent of a file with a mistake"
    );
    Ok(())
}
