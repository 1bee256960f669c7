//! `import`, `export` and `definitions import` with the files that people and other tools make.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::fixtures::transfer::Desk;

fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect()
}

const TWO: &str = "{\"Body\":\"one\"}\r\n{\"Body\":\"twö\"}\r\n";

#[test]
fn files_saved_on_windows_are_imported() -> Result<()> {
    let desk = Desk::with(&["q"])?;
    for content in [format!("\u{feff}{TWO}").into_bytes(), utf16(TWO)] {
        desk.write("m", content)?;
        desk.run("$H import m q", 0, "sent 2 messages")?;
        ensure!(desk.bodies("q")? == ["one", "twö"]);
    }
    desk.write("m", b"{\"Body\":\"one\"}\n{\"Body\":\"tw\xf6\"}\n")?;
    desk.run("$H import m q", 2, "line 2 is not UTF-8; save it as UTF-8")?;
    ensure!(desk.bodies("q")?.is_empty());

    desk.write(
        "d",
        format!(
            "\u{feff}{}\r\n",
            definitions(json!([queue("a", json!({}))]), json!([]))
        ),
    )?;
    desk.run("$H definitions import d", 0, "create_queue 000000000000/a")?;
    desk.write(
        "d",
        utf16(&definitions(json!([queue("b", json!({}))]), json!([]))),
    )?;
    desk.run("$H definitions import - < d", 0, "create_queue 000000000000/b")
        .map(drop)
}

#[test]
fn fields_that_change_delivery_count_or_need_a_confirmation() -> Result<()> {
    let desk = Desk::with(&["q.fifo", "q"])?;
    let line = |body, id| {
        format!(
            "{}\n",
            json!({ "Body": body, "MessageGroupId": "g", "MessageDeduplicationId": id })
        )
    };
    desk.write(
        "m",
        [line("first", "1"), line("again", "1"), line("second", "2")].concat(),
    )?;
    ensure!(!desk.run("$H import m q.fifo", 0, "sent 3")?.contains("warning"));
    let messages = desk.drain("q.fifo")?;
    let seen: Vec<_> = messages
        .iter()
        .map(|one| json!([one["Body"], one["Attributes"]["MessageGroupId"]]))
        .collect();
    ensure!(
        seen == [json!(["first", "g"]), json!(["second", "g"])],
        "{seen:?}"
    );

    desk.write("m", r#"{"MessageBody":"later","DelaySeconds":600,"Priority":1}"#)?;
    desk.run("$H import m q < /dev/null", 5, "pass --yes")?;
    ensure!(desk.server.sqs().counters(&desk.url("q"))? == [0, 0, 0]);
    desk.run(
        "$H import m q --yes",
        0,
        "warning: the field \"Priority\" is not part of a message, and is ignored (1 message)",
    )?;
    ensure!(desk.server.sqs().counters(&desk.url("q"))? == [0, 0, 1]);
    desk.run(
        "$H import m q.fifo --dry-run",
        0,
        "warning: DelaySeconds is ignored",
    )
    .map(drop)
}

#[test]
fn pipes_work_in_both_directions() -> Result<()> {
    let desk = Desk::with(&["q", "copy"])?;
    desk.write("m", TWO)?;
    // No user can create a file where a folder has its name.
    fs::create_dir(desk.folder.path().join("m.import.tmp"))?;
    for line in [
        "cat m | $H import - q",
        "cat m | $H import /dev/stdin q",
        "$H import - q < m",
        "$H import m q",
    ] {
        desk.run(line, 0, "warning: this import cannot be continued")?;
        ensure!(desk.bodies("q")? == ["one", "twö"], "{line}");
    }
    desk.run(
        "(cat m; echo oops) | $H import - q",
        2,
        "line 3 of standard input",
    )?;
    desk.run(
        "$H import m q && $H export q --to - | $H import - copy",
        0,
        "wrote 2 messages of q to standard output",
    )?;
    ensure!(desk.bodies("copy")? == ["one", "twö"] && !desk.folder.path().join("-").exists());
    desk.run("$H export q --to - --delete | cat", 0, "--delete needs a file")?;
    desk.run("$H export q --to m --dry-run", 5, "--append")?;
    desk.run("$H export q --to - --delete > kept && wc -l < kept", 0, "2\n")?;
    ensure!(desk.server.sqs().counters(&desk.url("q"))? == [0, 0, 0]);
    Ok(())
}

#[test]
fn a_replayed_message_with_ten_attributes_is_moved_exported_and_imported() -> Result<()> {
    let desk = Desk::with(&["q", "moved", "imported"])?;
    let attributes: Vec<_> = (0..10).map(|number| format!("--attr a{number}=v")).collect();

    desk.run("$H topic create t --archive 1d", 0, "")?;
    desk.run(&format!("$H topic publish t m {}", attributes.join(" ")), 0, "")?;
    desk.run("$H sub create t q --raw", 0, "")?;
    desk.run("$H sub replay t q --from earliest", 0, "")?;

    desk.run("$H export q --to m && $H import m imported", 0, "")?;
    desk.run("$H move q moved --yes", 0, "")?;

    for queue in ["imported", "moved"] {
        let messages = desk.drain(queue)?;
        let message = messages.first().context(queue)?;
        assert_eq!(
            message["MessageAttributes"].as_object().map(|all| all.len()),
            Some(10)
        );
    }
    Ok(())
}

#[test]
fn large_input_takes_bounded_memory() -> Result<()> {
    let desk = Desk::with(&["q"])?;
    desk.write("m", "{\"Body\":\"\\u001b[0m\"}\n".repeat(2_000))?;
    desk.run(
        "head -n 3 m | $H import - q --dry-run",
        3,
        "q does not accept 3 lines",
    )?;
    let text = desk.run("$H import m q --json 2> /dev/null", 3, "")?;
    let answer: Value = serde_json::from_str(&text)?;
    let refused = answer["refused"].as_array().context("no list")?;
    ensure!(refused.len() == 2_000 && refused[1_999]["line"] == 2_000);
    fs::File::create(desk.folder.path().join("huge"))?.set_len(3 << 30)?;
    desk.run("ulimit -v 1000000; $H import huge q", 2, "limit of 8388608 bytes")
        .map(drop)
}

fn queue(name: &str, attributes: Value) -> Value {
    json!({ "account": "000000000000", "name": name, "attributes": attributes })
}

fn definitions(queues: Value, topics: Value) -> String {
    json!({ "schema": "holdfast.definitions/v1", "queues": queues, "topics": topics }).to_string()
}

fn redrive(target: &str) -> Value {
    let arn = format!("arn:aws:sqs:us-east-1:000000000000:{target}");
    json!({ "RedrivePolicy": json!({ "deadLetterTargetArn": arn, "maxReceiveCount": 3 }).to_string() })
}

#[test]
fn a_dry_run_refuses_what_the_import_refuses() -> Result<()> {
    let desk = Desk::with(&[])?;
    desk.write(
        "d",
        definitions(
            json!([queue("good", json!({})), queue("new orders", json!({}))]),
            json!([]),
        ),
    )?;
    for line in ["$H definitions import d --dry-run", "$H definitions import d"] {
        desk.run(line, 2, "\"new orders\" is not a queue name")?;
    }
    ensure!(!desk.run("$H queue list", 0, "")?.contains("good"));

    let topic = |field: &str, value: Value| json!([{ "account": "000000000000", "name": "t", field: value }]);
    let filtered = json!([{ "protocol": "sqs", "endpoint": "arn:aws:sqs:us-east-1:000000000000:q", "attributes": { "FilterPolicy": "[" } }]);
    for (queues, topics, cause) in [
        (
            json!([queue("a", json!({ "VisibilityTimeout": "soon" }))]),
            json!([]),
            "VisibilityTimeout",
        ),
        (
            json!([queue("b", json!({ "Visibility": "30" }))]),
            json!([]),
            "Visibility",
        ),
        (
            json!([queue("c", redrive("missing"))]),
            json!([]),
            "Dead letter target does not exist",
        ),
        (
            json!([]),
            topic("attributes", json!({ "SignatureVersion": "7" })),
            "SignatureVersion",
        ),
        (json!([]), topic("subscriptions", filtered), "FilterPolicy"),
    ] {
        desk.write("d", definitions(queues, topics))?;
        desk.run("$H definitions import d --dry-run", 2, cause)?;
        desk.run("$H definitions diff d", 1, cause)?;
        desk.run("$H definitions import d", 2, cause)?;
    }

    // The dead-letter queue is in another request than the first queues that name it.
    let mut queues: Vec<_> = (0..1_500)
        .map(|number| queue(&format!("q{number}"), redrive("last")))
        .collect();
    queues.push(queue("last", json!({})));
    desk.write("d", definitions(queues.into(), json!([])))?;
    let said = desk.run("$H definitions import d --dry-run", 0, "")?;
    ensure!(said.matches("create_queue").count() == 1_501, "{said}");
    Ok(())
}

#[test]
fn a_shorter_retention_in_definitions_gets_a_warning() -> Result<()> {
    let desk = Desk::with(&["q"])?;
    desk.write(
        "d",
        definitions(
            json!([queue("q", json!({ "MessageRetentionPeriod": "60" }))]),
            json!([]),
        ),
    )?;
    desk.run(
        "$H definitions import d --dry-run",
        0,
        "to 60 seconds, which deletes older messages",
    )
    .map(drop)
}

#[test]
fn an_import_is_continued_only_with_the_messages_that_it_began_with() -> Result<()> {
    const MESSAGES: usize = 100;
    let desk = Desk::with(&["q"])?;
    let lines = |mark: &str| {
        (0..MESSAGES)
            .map(|number| format!("{{\"Body\":\"{mark}{number}\"}}\n"))
            .collect::<String>()
    };
    desk.write("m", lines("a"))?;
    // The quota keeps the import from finishing. The second line of the checkpoint is its first batch.
    desk.run(
        "$H tenant create dev --account 000000000000 && $H tenant set-quota dev --max-messages 30",
        0,
        "",
    )?;
    desk.run("$H import m q & until [ \"$(cat m.import 2> /dev/null | wc -l)\" -gt 1 ]; do sleep 0.02; done; kill -INT $!; ! wait $!", 0, "")?;
    let sent = desk.server.sqs().counters(&desk.url("q"))?;
    for other in [
        lines("b"),
        String::new(),
        lines("a").split_once('\n').context("no line")?.1.to_owned(),
    ] {
        desk.write("m", other)?;
        desk.run("$H import m q", 5, "are no longer those that it sent")?;
    }
    ensure!(desk.server.sqs().counters(&desk.url("q"))? == sent);
    desk.run("$H tenant set-quota 000000000000 --max-messages 1000", 0, "")?;
    // Other line ends, and a mistake that is corrected further down, are the same import.
    desk.write("m", lines("a").replace('\n', "\r\n").replace("a99", "last"))?;
    desk.run("$H import m q", 0, "continuing after")?;
    ensure!(desk.server.sqs().counters(&desk.url("q"))?[0] == MESSAGES as u64);
    Ok(())
}
