//! The inbox of a job: each message is received once and in order, over HTTP and from the command line.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::cluster::Trio;
use harness::{Server, Shell};
use serde_json::{Value, json};

use super::caller::{Caller, Claim, check_equal, says};

const SEND: &str = "POST /jobs/flows/a/inbox/review";

/// Waits for the next message of the channel `review`, and returns the job's state.
fn receive(claim: &Claim<'_>, name: &str) -> Result<Value> {
    let any = json!([{ "name": name, "for": "message", "of": "review" }]);
    Ok(claim.tell("wait", json!({ "any": any }))?["state"].take())
}

fn converse(server: &Server) -> Result<()> {
    let caller = Caller::of(server).with_queues()?;
    let claim = caller.start("flows/a")?;
    check_equal(&receive(&claim, "round-1")?, &json!("waiting"))?;
    let waiting = caller.get("/jobs/flows/a")?;
    check_equal(&waiting["wait"]["reason"], &json!("message"))?;
    check_equal(&waiting["waits"][0]["of"], &json!("review"))?;

    caller.done(SEND, &json!({ "output": "revise" }))?;
    let sent = caller.done(SEND, &json!({ "output": "approve", "id": "m 2" }))?;
    check_equal(&sent, &json!({ "channel": "review", "id": "m 2" }))?;
    check_equal(&caller.get("/jobs/flows/a")?["unread"], &json!(1))?;
    let first = json!(["message", "round-1", "succeeded", "revise"]);
    check_equal(&caller.parts("flows/a")?, &json!([first]))?;

    let claim = caller.claim("flows/a")?;
    check_equal(&claim.job["wait_names"], &json!(["round-1"]))?;
    check_equal(&receive(&claim, "round-2")?, &json!("running"))?;
    let second = json!(["message", "round-2", "succeeded", "approve"]);
    check_equal(&caller.parts("flows/a")?, &json!([first, second]))?;
    check_equal(&caller.get("/jobs/flows/a")?["unread"], &Value::Null)
}

#[test]
fn each_receive_takes_the_next_message() -> Result<()> {
    converse(&Server::dev()?)
}

#[test]
fn each_node_of_a_cluster_takes_messages() -> Result<()> {
    let trio = Trio::form_of(|_, launch| launch)?;
    converse(&trio.nodes[0])?;

    for (number, node) in trio.nodes.iter().enumerate() {
        let caller = Caller::of(node);
        caller.done(SEND, &json!({ "output": number }))?;
        check_equal(&caller.get("/jobs/flows/a")?["unread"], &json!(number + 1))?;
    }
    Ok(())
}

#[test]
fn a_known_id_adds_nothing_and_keeps_its_value() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    caller.done("PUT /jobs/flows/a", &json!({}))?;

    let message = json!({ "output": { "a": 1, "b": 2 }, "id": "m" });
    ensure!(caller.ask(SEND, &message)?.0 == 201);
    ensure!(caller.ask(SEND, &message)?.0 == 200);
    let other = json!({ "output": 3, "id": "m" });
    caller.refused(SEND, &other, "409 job_conflict", "different value")?;
    check_equal(&caller.get("/jobs/flows/a")?["unread"], &json!(1))
}

#[test]
fn a_full_inbox_rejects_the_sender_until_a_message_is_read() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let claim = caller.start("flows/a")?;
    for number in 0..1_000 {
        caller.done(SEND, &json!({ "output": number }))?;
    }

    caller.refused(SEND, &json!({}), "409 inbox_full", "1000 unread messages")?;
    Shell::of(&server).fails("jobs send flows/a review", 5, "inbox of the job is full")?;

    receive(&claim, "first")?;
    check_equal(&caller.parts("flows/a")?[0][3], &json!(0))?;
    caller.done(SEND, &json!({})).map(drop)
}

#[test]
fn a_continuation_keeps_unread_messages_and_the_options_that_it_does_not_name() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let options =
        json!({ "group": "g", "unique_key": "u", "metadata": { "plan": "gold" }, "timeout_seconds": 600 });
    caller.done("PUT /jobs/flows/a", &options)?;
    caller.done(SEND, &json!({ "output": 10 }))?;

    let jobs = json!([{ "id": "a", "payload": 2, "timeout_seconds": 900 }]);
    let success = json!({ "continue": true, "keep_options": true, "jobs": jobs });
    caller.claim("flows/a")?.tell("succeed", success)?;

    let claim = caller.claim("flows/a")?;
    for name in ["group", "unique_key", "metadata"] {
        check_equal(&claim.job[name], &options[name])?;
    }
    check_equal(&claim.job["timeout_seconds"], &json!(900))?;
    receive(&claim, "top-up")?;
    check_equal(
        &caller.parts("flows/a")?,
        &json!([["message", "top-up", "succeeded", 10]]),
    )
}

#[test]
fn the_unread_messages_of_an_ended_job_are_listed_in_pages_with_their_channel() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    caller.done("PUT /jobs/flows/a", &json!({}))?;
    for value in ["revise", "approve"] {
        caller.done(SEND, &json!({ "output": value }))?;
    }
    caller.done("POST /jobs/flows/a/cancel", &json!({}))?;
    server.advance(Duration::from_hours(13 * 24))?;

    let path = "/jobs/flows/a/parts?type=unread&output=true&max=1";
    let first = caller.get(path)?;
    check_equal(&first["parts"][0]["channel"], &json!("review"))?;
    check_equal(&first["parts"][0]["output"], &json!("revise"))?;

    let next = first["next"].as_str().context("no second page")?;
    let second = caller.get(&format!("{path}&after={next}"))?;
    check_equal(&second["parts"][0]["output"], &json!("approve"))?;
    check_equal(&second["next"], &Value::Null)?;
    check_equal(&caller.parts("flows/a")?, &json!([]))
}

#[test]
fn a_name_in_a_path_may_be_percent_encoded() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    caller.done("PUT /jobs/flows/a", &json!({}))?;

    for name in ["a+b@c:d=e", "a%2Bb%40c%3Ad%3De"] {
        let sent = caller.done(&format!("POST /jobs/flows/a/inbox/{name}"), &json!({}))?;
        check_equal(&sent["channel"], &json!("a+b@c:d=e"))?;
        let signal = caller.done(&format!("PUT /jobs/flows/a/signals/{name}"), &json!({}))?;
        check_equal(&signal["name"], &json!("a+b@c:d=e"))?;
    }
    Ok(())
}

#[test]
fn the_command_line_sends_messages_and_shows_those_that_stay_unread() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let shell = Shell::of(&server);
    let claim = caller.start("flows/a")?;

    shell.done("jobs send flows/a review --output 1 --dry-run")?;
    for _ in 0..2 {
        assert_eq!(
            shell.done("jobs send flows/a review --output -2 --id m")?,
            "sent to the channel review of flows/a\n"
        );
    }
    check_equal(
        &shell.json("jobs send flows/a review")?["channel"],
        &json!("review"),
    )?;
    shell.done("jobs send flows/a notes --output 1.5")?;
    shell.fails("jobs send flows/a review --id m", 5, "another ID")?;
    shell.fails("jobs send flows/a review --output yes", 2, "not JSON")?;
    shell.fails("jobs send flows/missing review", 4, "")?;

    claim.tell("succeed", json!({}))?;
    shell.fails("jobs send flows/a review", 5, "how the job ended")?;
    says(&shell.done("jobs show flows/a")?, &["unread messages  3\n"])?;
    says(
        &shell.done("jobs show flows/a --payload")?,
        &["review  -2\n", "review  null\n", "notes  1.5\n"],
    )?;
    says(
        &shell.done("jobs show flows/a --payload --json")?,
        &[r#""unread_messages":[{"#, r#""output":1.5"#],
    )?;
    server.admin().wait_for_finding("messages_removed").map(drop)
}
