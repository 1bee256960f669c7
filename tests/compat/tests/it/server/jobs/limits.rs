//! Limits and claims from several queues against real servers: one node, a cluster, and instances over Redis.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::cluster::{LIMIT, Trio};
use harness::{Launch, Redis, Server, Signer, wait_for};
use serde_json::{Value, json};

use crate::fixtures::jobs::call;

/// Requests that are refused, each with the field that the error names.
const BAD_INPUT: &str = r#"PUT /limits/high | {"concurrency":0} | concurrency must be
PUT /limits/high | {"concurrency":-1} | concurrency must be
PUT /limits/high | {"concurrency_per_group":1000001} | concurrency_per_group must be
PUT /limits/high | {"rate":{"jobs":0,"per_seconds":1}} | rate.jobs must be
PUT /limits/high | {"rate":{"jobs":1,"per_seconds":86401}} | rate.per_seconds must be
PUT /limits/high | {"rate":{"jobs":1}} | per_seconds
PUT /limits/high | {"rate":5} | rate: invalid type
PUT /limits/high | {"rate_per_group":{"jobs":0,"per_seconds":1}} | rate_per_group.jobs must be
PUT /limits/high | {"quarantine_seconds":0} | quarantine_seconds must be
POST /claims/high | {"on_failure":["a b"]} | on_failure
POST /jobs/high/cancel | {} | needs a filter
POST /jobs/high/cancel | {"group":""} | group must be
POST /jobs/high/cancel | {"prefix":""} | prefix must not be empty
POST /jobs/high/cancel | {"all":true,"after":"x"} | after must be
POST /jobs/high/discard | {"state":"running"} | does not apply
PUT /jobs/high/a | {"unique_key":"k","replace":true} | replace must be
PUT /jobs/high/a | {"expires_seconds":0} | expires_seconds must be
PUT /limits/high | {"concurency":1} | concurency
POST /claims/high | {"max":101} | max must be
POST /claims | {"queues":["high"],"wait_seconds":21} | wait_seconds must be
POST /claims | {} | queues must be
POST /claims | {"queues":"high"} | queues must be
POST /claims | {"queues":["high","low","high"]} | queues must be
POST /claims | {"queues":["a","b","c","d","e","f","g","h","i","j","k","l","m","n","o","p","q"]} | queues must be"#;

fn create_queues(server: &Server) -> Result<()> {
    for name in ["high", "low"] {
        harness::cluster::patiently(&mut server.sqs(), "CreateQueue", json!({ "QueueName": name }))?;
    }
    Ok(())
}

/// Submits jobs to a queue, in three groups.
fn submit(server: &Server, queue: &str, numbers: std::ops::Range<u32>) -> Result<()> {
    let jobs = numbers.map(|n| json!({ "id": format!("{queue}-{n}"), "group": format!("g{}", n % 3) }));
    call(
        server,
        &format!("POST /jobs/{queue}"),
        &json!({ "jobs": jobs.collect::<Vec<_>>() }),
    )
    .map(drop)
}

fn claim(server: &Server, wait_seconds: u32) -> Result<Vec<Value>> {
    let body =
        json!({ "queues": ["high", "low"], "max": 100, "lease_seconds": 600, "wait_seconds": wait_seconds });
    Ok(serde_json::from_value(
        call(server, "POST /claims", &body)?["jobs"].take(),
    )?)
}

fn succeed(server: &Server, job: &Value) -> Result<()> {
    let (queue, id) = job["queue"]
        .as_str()
        .zip(job["id"].as_str())
        .context("a queue and an id")?;
    let request = format!("POST /jobs/{queue}/{id}/succeed");
    call(server, &request, &json!({ "lease": job["lease"] })).map(drop)
}

/// Works a backlog off through all nodes at once, and checks what the workers hold at any time.
fn check_across(nodes: &[&Server]) -> Result<()> {
    create_queues(nodes[0])?;
    let limits = json!({ "concurrency": 2, "concurrency_per_group": 1 });
    call(nodes[1], "PUT /limits/high", &limits)?;
    submit(nodes[0], "high", 0..30)?;
    let held = Mutex::new(BTreeSet::new());
    let ended = AtomicU32::new(0);
    let work = |node: &Server| -> Result<()> {
        while ended.load(Ordering::Relaxed) < 30 {
            let jobs = claim(node, 1)?;
            for job in &jobs {
                let mut held = held.lock().expect("no worker panics");
                ensure!(
                    held.insert(job["group"].to_string()) && held.len() <= 2,
                    "{held:?} and {job}"
                );
            }
            for job in &jobs {
                held.lock()
                    .expect("no worker panics")
                    .remove(&job["group"].to_string());
                succeed(node, job)?;
                ended.fetch_add(1, Ordering::Relaxed);
            }
        }
        Ok(())
    };
    thread::scope(|scope| {
        // A worker that fails lets the others end.
        let run = |node| work(node).inspect_err(|_| ended.store(30, Ordering::Relaxed));
        let workers: Vec<_> = nodes
            .iter()
            .chain(nodes)
            .map(|node| scope.spawn(move || run(node)))
            .collect();
        workers
            .into_iter()
            .try_for_each(|worker| worker.join().expect("no worker panics"))
    })?;
    for (node, from) in nodes.iter().zip((0..).step_by(100)) {
        submit(node, "low", from..from + 100)?;
        let jobs = claim(node, 20)?;
        ensure!(
            jobs.len() == 100 && jobs.iter().all(|job| job["queue"] == "low"),
            "{jobs:?}"
        );
        succeed(node, &jobs[99])?;
        let shown = call(node, "GET /limits/high", &Value::Null)?;
        ensure!(shown["concurrency"] == 2 && shown["running"] == 0, "{shown}");
    }
    Ok(())
}

#[test]
fn limits_hold_across_the_nodes_of_a_cluster_and_a_failover() -> Result<()> {
    let mut trio = Trio::form()?;
    check_across(&trio.nodes.iter().collect::<Vec<_>>()).with_context(|| trio.logs())?;
    let leader = trio.leader()?;
    let other = (leader + 1) % 3;
    submit(&trio.nodes[other], "high", 100..110)?;
    let running = claim(&trio.nodes[other], 20)?;
    ensure!(running.len() == 2);
    trio.nodes[leader].kill()?;
    let node = &trio.nodes[other];
    ensure!(claim(node, 0)?.is_empty());
    succeed(node, &running[0])?;
    ensure!(claim(node, 20)?.len() == 1);
    Ok(())
}

#[test]
fn limits_hold_across_instances_over_redis() -> Result<()> {
    let redis = Redis::start(&[])?;
    let launch = Launch::dev().variable("HOLDFAST_REDIS_URL", &redis.url());
    let instances = [Server::start(launch.clone())?, Server::start(launch)?];
    check_across(&instances.iter().collect::<Vec<_>>()).with_context(|| instances[1].log_tail())
}

#[test]
fn limits_bind_sqs_clients_too_and_outlast_a_restart() -> Result<()> {
    let mut server = Server::dev()?;
    create_queues(&server)?;
    let limits = json!({ "concurrency": 2, "rate": { "jobs": 3, "per_seconds": 300 } });
    call(&server, "PUT /limits/high", &limits)?;
    submit(&server, "high", 0..10)?;
    let receive = |server: &Server| -> Result<usize> {
        let input = json!({ "QueueUrl": format!("{}/000000000000/high", server.sqs_url()), "MaxNumberOfMessages": 10, "VisibilityTimeout": 600 });
        let answer = harness::cluster::patiently(&mut server.sqs(), "ReceiveMessage", input)?;
        Ok(answer["Messages"].as_array().map_or(0, Vec::len))
    };
    let running = claim(&server, 0)?;
    ensure!(running.len() == 2 && receive(&server)? == 0);
    server.kill()?;
    server.restart()?;
    let shown = call(&server, "GET /limits/high", &Value::Null)?;
    let expected = json!({
        "queue": "high", "concurrency": 2, "concurrency_per_group": null, "rate": limits["rate"],
        "rate_per_group": null, "quarantine_seconds": null, "running": 2,
    });
    ensure!(shown == expected, "{shown}");
    running.iter().try_for_each(|job| succeed(&server, job))?;
    ensure!(
        receive(&server)? == 1 && claim(&server, 0)?.is_empty(),
        "the rate allows three"
    );
    thread::scope(|scope| {
        let waiting = scope.spawn(|| claim(&server, 20));
        server.advance(Duration::from_secs(301))?;
        ensure!(waiting.join().unwrap()?.len() == 1, "one slot is free");
        Ok(())
    })?;
    let removed = call(&server, "DELETE /limits/high", &Value::Null)?;
    ensure!(
        removed["rate"].is_null() && claim(&server, 0)?.len() == 6,
        "{removed}"
    );
    Ok(())
}

/// Starts a server with an account that has both queues, and returns a key without scopes.
fn with_account() -> Result<(Server, Signer)> {
    let server = Server::managed()?;
    let key = server.admin().create_account("acme", "200000000001")?;
    for name in ["high", "low"] {
        key.call(server.sqs_address(), "CreateQueue", &json!({ "QueueName": name }))?;
    }
    Ok((server, key))
}

#[test]
fn bad_limits_and_claims_are_refused_by_field_and_a_claim_needs_the_right_to_each_queue() -> Result<()> {
    let (server, key) = with_account()?;
    let admin = server.admin();
    let check = |key: &Signer, request: &str, body: Value, status: u16, text: &str| -> Result<()> {
        let (found, answer) = server.rest().key(key).try_call(request, &body)?;
        ensure!(
            found == status && answer.to_string().contains(text),
            "{request} {body}: {found} {answer}"
        );
        Ok(())
    };
    for line in BAD_INPUT.lines() {
        let parts: Vec<_> = line.split(" | ").collect();
        check(&key, parts[0], parts[1].parse()?, 400, parts[2])?;
    }
    check(&key, "PUT /limits/gone", json!({}), 404, "not_found")?;
    check(
        &key,
        "POST /claims",
        json!({ "queues": ["high", "gone"] }),
        404,
        "gone",
    )?;
    let narrow = admin.create_key("acme", json!({ "scopes": ["recv:high"] }))?;
    check(
        &narrow,
        "GET /limits/high",
        Value::Null,
        200,
        r#""concurrency":null"#,
    )?;
    check(&narrow, "PUT /limits/high", json!({}), 403, "access_denied")?;
    check(&narrow, "POST /claims", json!({ "queues": ["high"] }), 200, "[]")?;
    let both = json!({ "queues": ["high", "low"], "wait_seconds": 20 });
    check(&narrow, "POST /claims", both.clone(), 403, "queues[1]")?;

    // A policy of the second queue ends a claim that waits.
    let deny = json!({ "Statement": [{ "Effect": "Deny", "Principal": "*", "Action": "sqs:ReceiveMessage", "Resource": "*" }] });
    let (_, url) = key.call(
        server.sqs_address(),
        "GetQueueUrl",
        &json!({ "QueueName": "low" }),
    )?;
    thread::scope(|scope| {
        let waiting = scope.spawn(|| check(&key, "POST /claims", both, 403, "access_denied"));
        wait_for("the claim waits", LIMIT, || {
            let queue = admin.get("/queues/acme/low")?;
            Ok((queue["listeners"] == 1).then_some(()))
        })?;
        let input = json!({ "QueueUrl": url["QueueUrl"], "Attributes": { "Policy": deny.to_string() } });
        ensure!(key.call(server.sqs_address(), "SetQueueAttributes", &input)?.0 == 200);
        waiting.join().unwrap()
    })
}

#[test]
fn definitions_carry_limits() -> Result<()> {
    let (server, _) = with_account()?;
    let admin = server.admin();
    let path = "/tenants/acme/limits/high";
    admin.put(path, json!({ "concurrency": 4 }))?;
    let mut definitions = admin.get("/definitions")?;
    ensure!(definitions["queues"][1].get("limits").is_none(), "{definitions}");
    admin.delete(path)?;
    for (import, differences, concurrency) in [
        ("/definitions?dry_run=true", 1, Value::Null),
        ("/definitions", 1, json!(4)),
        ("/definitions", 0, json!(4)),
    ] {
        let answer = admin.post(import, definitions.clone())?;
        ensure!(
            answer["differences"].as_array().map(Vec::len) == Some(differences),
            "{answer}"
        );
        ensure!(admin.get(path)?["concurrency"] == concurrency);
    }
    definitions["queues"][0]["limits"]["concurrency"] = json!(0);
    let answer = admin.post("/definitions?dry_run=true", definitions)?;
    ensure!(
        answer["refusals"].to_string().contains("concurrency must be"),
        "{answer}"
    );
    Ok(())
}
