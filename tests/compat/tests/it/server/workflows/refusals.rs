//! A call that is refused names the cause or the limit, and stores nothing.

use anyhow::{Result, ensure};
use harness::Server;
use serde_json::{Value, json};

use super::caller::{Caller, check_equal, child, step};

/// The part that follows two good ones, the refusal, and a piece of its message.
const BAD_PARTS: &str = r#"{"name":"a b","output":1} | 400 invalid | parts[2]: Value a b for parameter name is invalid
{"name":"good","output":2} | 400 invalid | parts[2]: An earlier part of this call has the same name.
{"name":"x"} | 400 invalid | parts[2]: A part has either an output
{"name":"x","output":1,"job":{"id":"x"}} | 400 invalid | parts[2]: A part has either an output
{"name":"x","duration_ms":1,"job":{"id":"x"}} | 400 invalid | parts[2]: A part has either an output
{"name":"x","outptu":1} | 400 invalid | unknown field `outptu`
{"name":"x","job":{}} | 400 invalid | parts[2]:
{"name":"x","job":{"id":"x","unique_key":"u"}} | 400 invalid | parts[2]: A child cannot have a unique_key
{"name":"x","job":{"id":"x","is_fresh":true}} | 400 invalid | unknown field `is_fresh`
{"name":"x","job":{"id":"x","queue":"none"}} | 404 not_found | parts[2]: The queue "none" does not exist.
{"name":"x","job":{"id":"a"}} | 409 job_conflict | parts[2]: A job with the id of this child already exists.
{"name":"x","job":{"id":"good","queue":"kids"}} | 409 job_conflict | parts[2]: A job with the id of this child already exists.
{"name":"known","job":{"id":"x","queue":"kids","kind":"resize","payload":2}} | 409 job_conflict | parts[2]: The job already has a different child
{"name":"known","job":{"id":"x","queue":"kids","kind":"crop","payload":1}} | 409 job_conflict | parts[2]: The job already has a different child"#;

/// The request below `/jobs/flows/`, its body, the refusal, and a piece of its message. Calls of a worker get the lease.
const BAD_CALLS: &str = r#"POST a/parts | {"parts":[]} | 400 invalid | parts must be a list of 1 to 100
POST a/wait | {"name":"x","for":"ever"} | 400 invalid | for must be time, signal, message, select, children, gather, cancelled_children, retry or room
POST a/wait | {"name":"","for":"time"} | 400 invalid | for parameter name is invalid
POST a/wait | {"name":"x","for":"time","seconds":-1} | 400 invalid | seconds must be whole seconds from 0 to 34560000 (400 days)
POST a/wait | {"name":"x","for":"time","seconds":34560001} | 400 invalid | seconds must be whole seconds from 0 to 34560000 (400 days)
POST a/wait | {"name":"x","for":"time","until":1} | 400 invalid | unknown field `until`
POST a/parts | {"retries":[{"name":"x","attempt":0,"seconds":1}]} | 400 invalid | retries[0]: attempt must be from 1 to 1000
POST a/parts | {"retries":[{"name":"x","attempt":1,"seconds":604801}]} | 400 invalid | retries[0]: seconds must be whole seconds from 0 to 604800
POST a/parts | {"cancel_children":["a b"]} | 400 invalid | for parameter cancel_children is invalid
POST a/parts | {"path_changed":{"skipped":"x"}} | 400 invalid | missing field `added`
POST a/parts | {"mark":["a b"]} | 400 invalid | for parameter mark is invalid
POST a/parts | {"parts":[{"name":"x","output":1,"permanent":true}]} | 400 invalid | Only a step with failed can be permanent.
POST a/wait | {"any":[{"name":"x","for":"select"}]} | 400 invalid | A select names 1 to 100 channels and signals
POST a/wait | {"any":[{"name":"x","for":"select","channels":["y"],"signals":["y"]}]} | 400 invalid | and no name twice
POST a/wait | {"any":[{"name":"x","for":"select","signals":["y"]},{"name":"z","for":"time"}]} | 400 invalid | A select cannot be combined
POST a/wait | {"any":[{"name":"x","for":"time","signals":["y"]}]} | 400 invalid | Only a select has
POST a/heartbeat | {"checkpoint_step":"x"} | 400 invalid | checkpoint_step needs a checkpoint.
POST a/heartbeat | {"step_timeout_seconds":0} | 400 invalid | step_timeout_seconds must be
POST a/succeed | {"keep_options":true} | 400 invalid | keep_options needs "continue": true.
POST a/inbox/x,y | {} | 400 invalid | for parameter channel is invalid
POST a/inbox/x | {"id":""} | 400 invalid | id must be 1 to 128 printable ASCII characters
POST a/inbox/x | {"id":"é"} | 400 invalid | id must be 1 to 128 printable ASCII characters
POST ended/inbox/x | {} | 409 job_ended | The job has ended.
POST none/inbox/x | {} | 404 not_found | The queue has no job with this id.
POST ended/parts | {"parts":[{"name":"x","output":1}]} | 409 lease_lost | no longer holds the lease
POST ended/wait | {"name":"x","for":"time"} | 409 lease_lost | no longer holds the lease
PUT a/signals/sent | {"output":2} | 409 job_conflict | This signal was already sent with a different value.
PUT a/signals/x,y | {} | 400 invalid | for parameter name is invalid
PUT a/signals/x | {"value":1} | 400 invalid | unknown field `value`
PUT ended/signals/x | {} | 409 job_ended | The job has ended.
PUT none/signals/x | {} | 404 not_found | The queue has no job with this id.
GET none/parts | null | 404 not_found | The queue has no job with this id.
GET a/parts?max=0 | null | 400 invalid | max must be from 1 to 1000.
GET a/parts?max=1001 | null | 400 invalid | max must be from 1 to 1000.
GET a/parts?type=job | null | 400 invalid | type must be step, child, signal, timer, message or unread.
GET a/parts?prefix=x | null | 400 invalid | prefix needs a type.
GET a/parts?after=x | null | 400 invalid | after must be the next of an earlier page."#;

fn cells<const COUNT: usize>(line: &str) -> [&str; COUNT] {
    let cells: Vec<_> = line.split(" | ").collect();
    cells.try_into().expect("each line of a table has all cells")
}

fn steps(numbers: std::ops::Range<u32>) -> Vec<Value> {
    numbers.map(|number| step(&number.to_string(), number)).collect()
}

#[test]
fn a_bad_call_is_refused_with_its_cause_and_stores_nothing() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    caller.start("flows/ended")?.tell("succeed", json!({}))?;
    let claim = caller.start("flows/a")?;
    claim.add(&[child("known")])?;
    caller.done("PUT /jobs/flows/a/signals/sent", &json!({ "output": 1 }))?;
    let before = caller.parts("flows/a")?;

    let after_good = |part: Value| json!({ "parts": [step("good", 1), child("good"), part] });
    for [part, refusal, text] in BAD_PARTS.lines().map(cells) {
        claim.refused("parts", after_good(part.parse()?), refusal, text)?;
    }
    for [request, body, refusal, text] in BAD_CALLS.lines().map(cells) {
        let body = if request.starts_with("POST") && !request.contains("/inbox/") {
            claim.leased(body.parse()?)
        } else {
            body.parse()?
        };
        caller.refused(&request.replace(' ', " /jobs/flows/"), &body, refusal, text)?;
    }
    let long = "x".repeat((1 << 20) - 1);
    let limit = "output has 1048577 bytes, and can have 1048576.";
    claim.refused("parts", after_good(step("x", &*long)), "413 too_large", limit)?;
    caller.refused(
        "PUT /jobs/flows/a/signals/x",
        &json!({ "output": long }),
        "413 too_large",
        limit,
    )?;
    let name = "n".repeat(129);
    claim.refused("parts", after_good(step(&name, 1)), "400 invalid", "128")?;
    claim.refused(
        "parts",
        json!({ "parts": steps(0..101) }),
        "400 invalid",
        "a list of 1 to 100",
    )?;
    let large: Vec<_> = (0..66)
        .map(|number| step(&number.to_string(), "x".repeat(16_000)))
        .collect();
    claim.refused(
        "parts",
        json!({ "parts": large }),
        "413 too_large",
        "parts can have 1 MiB in all.",
    )?;

    check_equal(&caller.parts("flows/a")?, &before)?;
    check_equal(&caller.parts("flows/ended")?, &json!([]))?;
    ensure!(server.sqs().counters("kids")? == [1, 0, 0] && server.sqs().counters("flows")? == [0, 1, 0]);
    claim.tell("succeed", json!({})).map(drop)
}

#[test]
fn only_the_current_worker_of_a_job_in_a_standard_queue_adds_parts() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let calls = [
        ("parts", json!({ "parts": [step("x", 1), child("x")] })),
        ("wait", json!({ "name": "x", "for": "time" })),
    ];
    let stale = caller.start("flows/a")?;
    stale.wait(json!({ "name": "go", "for": "signal" }), "waiting")?;
    let lost = (
        "409 lease_lost",
        "This worker no longer holds the lease of the job.",
    );
    stale.refused("parts", calls[0].1.clone(), lost.0, lost.1)?;
    caller.done("PUT /jobs/flows/a/signals/go", &json!({}))?;
    caller.claim("flows/a")?;

    let mut sqs = server.sqs();
    sqs.create_queue("line.fifo", json!({ "FifoQueue": "true" }))?;
    caller.done("PUT /jobs/line.fifo/f", &json!({ "group": "g" }))?;
    let in_line = caller.claim("line.fifo/f")?;
    let fifo = "A job of a FIFO queue cannot have steps, children, signals or waits";
    caller.refused("PUT /jobs/line.fifo/f/signals/x", &json!({}), "400 invalid", fifo)?;
    sqs.call(
        "SendMessage",
        json!({ "QueueUrl": "flows", "MessageBody": "no job" }),
    )?;
    let message = caller.done("POST /claims/flows", &json!({ "wait_seconds": 20 }))?;

    for (verb, mut body) in calls {
        stale.refused(verb, body.clone(), lost.0, lost.1)?;
        in_line.refused(verb, body.clone(), "400 invalid", fifo)?;
        body["lease"] = message["jobs"][0]["lease"].clone();
        let request = format!("POST /jobs/flows/plain/{verb}");
        caller.refused(&request, &body, "400 invalid", "This message is no job")?;
    }
    check_equal(
        &caller.parts("flows/a")?,
        &json!([["signal", "go", "succeeded", null]]),
    )?;
    check_equal(&caller.parts("line.fifo/f")?, &json!([]))?;
    ensure!(sqs.counters("kids")? == [0, 0, 0]);
    Ok(())
}

#[test]
fn a_job_takes_parts_up_to_each_limit_and_repeats_beyond_it() -> Result<()> {
    const TOO_MANY: &str = "400 too_many_parts";
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let claim = caller.start("flows/a")?;
    let signal = |number: u32| format!("PUT /jobs/flows/a/signals/{number}");
    (0..100).try_for_each(|number| caller.done(&signal(number), &json!({})).map(drop))?;
    caller.refused(
        &signal(100),
        &json!({}),
        TOO_MANY,
        "A job can have at most 100 signals.",
    )?;

    for first in (0..899).step_by(100) {
        claim.add(&steps(first..(first + 100).min(899)))?;
    }
    let others = "A job can have at most 1000 steps, signals and timers.";
    claim.refused("parts", json!({ "parts": steps(899..901) }), TOO_MANY, others)?;
    claim.add(&steps(898..900))?;
    claim.refused("wait", json!({ "name": "x", "for": "time" }), TOO_MANY, others)?;

    let children = |first: u32| {
        (first..first + 100)
            .map(|number| child(&format!("c.{number}")))
            .collect::<Vec<_>>()
    };
    (0..10_000)
        .step_by(100)
        .try_for_each(|first| claim.add(&children(first)).map(drop))?;
    let one_more = json!({ "parts": [child("c.10000")] });
    claim.refused(
        "parts",
        one_more,
        TOO_MANY,
        "A job can have at most 10000 children.",
    )?;
    claim.add(&[step("0", 0), child("c.0")])?;
    caller.done(&signal(0), &json!({}))?;
    let job = caller.get("/jobs/flows/a")?;
    ensure!(
        job["parts"] == 11_000 && job["children"]["queued"] == 10_000,
        "{job}"
    );

    let deeper = |depth: u32| json!({ "name": "next", "job": { "id": format!("depth-{depth}") } });
    let mut claim = caller.start("flows/depth-0")?;
    for depth in 1..=8 {
        claim.add(&[deeper(depth)])?;
        claim = caller.claim(&format!("flows/depth-{depth}"))?;
    }
    claim.refused(
        "parts",
        json!({ "parts": [deeper(9)] }),
        TOO_MANY,
        "A job can have at most 8 ancestors.",
    )?;
    caller.check_idle()
}
