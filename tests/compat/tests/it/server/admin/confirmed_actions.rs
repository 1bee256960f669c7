//! Actions that carry what their caller saw, and an id.

use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::cluster::Trio;
use harness::{Admin, Server};
use serde_json::{Value, json};

use crate::fixtures::actions::{expecting, rejected, with_id};

const ACCOUNT: &str = "/tenants/000000000000";

fn claim(admin: &Admin, queue: &str) -> Result<Value> {
    let claimed = admin.post(&format!("{ACCOUNT}/claims/{queue}"), json!({}))?;
    let lease = claimed.pointer("/jobs/0/lease");
    lease.cloned().with_context(|| format!("no job in {claimed}"))
}

fn send() -> (String, Value) {
    let input = json!({ "QueueUrl": "orders", "MessageBody": "one" });
    (format!("POST {ACCOUNT}/sqs/SendMessage"), input)
}

fn visible(admin: &Admin) -> Result<Value> {
    Ok(admin.get("/queues/000000000000/orders")?["visible"].clone())
}

#[test]
fn an_action_on_a_job_that_has_moved_on_is_rejected() -> Result<()> {
    let server = Server::dev()?;
    let admin = server.admin();
    for queue in ["exports", "flows"] {
        server.sqs().create_queue(queue, json!({}))?;
        admin.put(&format!("{ACCOUNT}/jobs/{queue}/a"), json!({ "payload": 1 }))?;
    }

    // Somebody replays a quarantined job while a dialog offers to discard it.
    let job = format!("{ACCOUNT}/jobs/exports/a");
    let failure = json!({ "lease": claim(&admin, "exports")?, "class": "permanent", "code": "broken" });
    let failed = admin.post(&format!("{job}/fail"), failure)?;
    let confirmed = expecting(
        &admin,
        &json!({ "state": "quarantined", "epoch": failed["epoch"] }),
    );
    confirmed.post(&format!("{job}/replay"), json!({}))?;

    let error = rejected(
        &confirmed,
        &format!("POST {job}/discard"),
        &json!({}),
        (412, "changed"),
    )?;
    assert_eq!(error["current"]["state"], "queued");
    assert_eq!(admin.get(&job)?["state"], "queued");
    let notes = admin.get("/audit")?.to_string();
    ensure!(notes.contains("job.discard"), "{notes}");

    // A sleep ends while a dialog offers to end it.
    let job = format!("{ACCOUNT}/jobs/flows/a");
    let wait = |name: &str, target: &str| -> Result<Admin> {
        let wait = json!({ "lease": claim(&admin, "flows")?, "name": name, "for": target, "seconds": 60 });
        admin.post(&format!("{job}/wait"), wait)?;
        Ok(expecting(
            &admin,
            &json!({ "state": "waiting", "waiting_for": { "name": name } }),
        ))
    };
    let sleeping = wait("nap", "time")?;
    server.advance(Duration::from_secs(61))?;
    let awaiting = wait("approval", "signal")?;

    let error = rejected(
        &sleeping,
        &format!("POST {job}/run"),
        &json!({}),
        (412, "changed"),
    )?;
    assert_eq!(error["current"]["waiting_for"]["name"], "approval");
    awaiting.put(&format!("{job}/signals/approval"), json!({}))?;
    Ok(())
}

#[test]
fn a_condition_is_checked_or_rejected_but_never_ignored() -> Result<()> {
    let server = Server::dev()?;
    server.sqs().create_queue("orders", json!({}))?;
    let admin = server.admin();
    let (request, input) = send();
    admin.call(&request, input)?;

    let purge = format!("POST {ACCOUNT}/sqs/PurgeQueue");
    let queue = json!({ "QueueUrl": "orders" });
    let at_most = |count: u64| expecting(&admin, &json!({ "visible": { "at_most": count } }));
    let misspelt = expecting(&admin, &json!({ "visibel": null }));

    rejected(&at_most(0), &purge, &queue, (412, "changed"))?;
    rejected(&misspelt, &purge, &queue, (400, "invalid"))?;
    rejected(
        &at_most(1),
        "POST /tenants",
        &json!({ "name": "acme" }),
        (400, "invalid"),
    )?;
    assert_eq!(visible(&admin)?, 1);

    // A message that replaces another leaves the count unchanged.
    let newest = admin.get("/queues/000000000000/orders?deletion=true")?["newest_sequence"].clone();
    let no_arrivals = expecting(&admin, &json!({ "newest_sequence": { "at_most": newest } }));
    let incarnation = admin.get("/queues/000000000000/orders")?["incarnation"].clone();
    let first = json!({ "incarnation": incarnation, "sequences": [newest] });
    admin.post("/queues/000000000000/orders/messages/delete", first)?;
    admin.call(&request, send().1)?;
    rejected(&no_arrivals, &purge, &queue, (412, "changed"))?;

    at_most(1).call(&purge, queue)?;

    // A form that replaces a whole record does not erase another operator's change.
    let limits = format!("PUT {ACCOUNT}/limits/orders");
    let form = expecting(
        &admin,
        &json!({ "concurrency": null, "concurrency_per_group": null }),
    );
    form.call(&limits, json!({ "concurrency": 3 }))?;
    let error = rejected(
        &form,
        &limits,
        &json!({ "concurrency_per_group": 1 }),
        (412, "changed"),
    )?;
    assert_eq!(error["current"], json!({ "concurrency": 3 }));
    Ok(())
}

#[test]
fn an_action_with_an_id_is_performed_once_even_across_a_restart() -> Result<()> {
    let mut server = Server::dev()?;
    let once = with_id(&server.admin(), "one");
    let (request, input) = send();

    // The rejection frees the id.
    ensure!(once.try_call(&request, &input)?.0 == 404);
    server.sqs().create_queue("orders", json!({}))?;

    let (first, second) = thread::scope(|scope| {
        let other = scope.spawn(|| once.call(&request, input.clone()));
        (once.call(&request, input.clone()), other.join().unwrap())
    });
    assert_eq!(first?, second?);

    let other = json!({ "QueueUrl": "orders", "MessageBody": "two" });
    rejected(&once, &request, &other, (409, "id_reused"))?;

    server.kill()?;
    server.restart()?;
    rejected(
        &with_id(&server.admin(), "one"),
        &request,
        &input,
        (409, "already_done"),
    )?;
    assert_eq!(visible(&server.admin())?, 1);
    Ok(())
}

#[test]
fn actions_through_different_nodes_neither_repeat_nor_erase_each_other() -> Result<()> {
    let trio = Trio::form()?;
    let leader = trio.leader()?;
    let admin = |offset: usize| trio.nodes[(leader + offset) % 3].admin().retrying();
    admin(1).post(
        &format!("{ACCOUNT}/sqs/CreateQueue"),
        json!({ "QueueName": "orders" }),
    )?;

    let (request, input) = send();
    let once = |offset: usize| with_id(&expecting(&admin(offset), &json!({ "visible": 0 })), "one");
    once(1).call(&request, input.clone())?;

    rejected(&once(2), &request, &input, (409, "already_done"))?;
    assert_eq!(visible(&admin(0))?, 1);

    // Two edits of different fields keep each other, even without a condition.
    let followers = [admin(1), admin(2)];
    let schedule = "/schedules/000000000000/orders/hourly";
    admin(0).put(
        &format!("{ACCOUNT}/schedules/orders/hourly"),
        json!({ "every_seconds": 3600 }),
    )?;
    let edits = [json!({ "kind": "export" }), json!({ "every_seconds": 7200 })];
    assert_eq!(
        race(&followers, &format!("PATCH {schedule}"), &edits)?,
        [200, 200]
    );

    let edited = admin(0).get(&format!("{ACCOUNT}/schedules/orders/hourly"))?;
    assert_eq!(edited["kind"], "export");
    assert_eq!(edited["every_seconds"], 7200);

    // Only one of two changes with the same condition succeeds.
    let limits = format!("PUT {ACCOUNT}/limits/orders");
    admin(0).call(&limits, json!({ "concurrency": 1 }))?;
    let forms = followers.map(|follower| expecting(&follower, &json!({ "concurrency": 1 })));
    let changes = [json!({ "concurrency": 12 }), json!({ "concurrency": 13 })];
    assert_eq!(race(&forms, &limits, &changes)?, [200, 412]);
    Ok(())
}

/// Sends a request through two nodes at once, each with its own input, and returns the statuses in ascending order.
fn race(admins: &[Admin; 2], request: &str, inputs: &[Value; 2]) -> Result<[u16; 2]> {
    let (first, second) = thread::scope(|scope| {
        let other = scope.spawn(|| admins[1].try_call(request, &inputs[1]));
        (admins[0].try_call(request, &inputs[0]), other.join().unwrap())
    });

    let mut statuses = [first?.0, second?.0];
    statuses.sort_unstable();
    Ok(statuses)
}
