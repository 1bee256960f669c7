//! Several instances over a healthy Redis: all serve, any may end, and operators can see which is the owner.

use std::thread;

use anyhow::{Context, Result, ensure};
use harness::cluster::{LIMIT, QUEUE, patiently};
use harness::topic::{create_topic, numbers};
use harness::{
    ACCOUNT, Flavor, Launch, Redis, Scratch, Server, Shell, Signer, TOKEN, eventually, in_parallel, list,
    wait_for,
};
use serde_json::{Value, json};

use super::fleet::{Fleet, drain, launch, launch_with_snapshots, redis_verb, sqs};
use crate::fixtures::backups::{back_up, restore, run_with};
use crate::fixtures::topics::subscribe_then_publish;

#[derive(Debug)]
enum End {
    Killed,
    Stopped,
    Suspended,
}

#[test]
fn any_one_of_three_instances_can_end() -> Result<()> {
    let cases = [
        (End::Killed, Flavor::Valkey),
        (End::Stopped, Flavor::Redis),
        (End::Suspended, Flavor::Redis),
    ];
    in_parallel(&cases, |(end, flavor)| {
        let redis = Redis::start_as(*flavor, &[])?;
        let mut fleet = Fleet::start(launch(&redis.url()), 3)?;
        // First the owner, then a follower.
        for distance in [0, 1] {
            let position = (fleet.instances.log_owner()? + distance) % 3;
            let mut victim = fleet.instances.remove(position);
            thread::scope(|scope| {
                let sending = scope.spawn(|| fleet.send(20));
                match end {
                    End::Killed => victim.kill()?,
                    End::Stopped => ensure!(victim.stop()?.success(), "{}", victim.log_tail()),
                    End::Suspended => victim.suspend()?,
                }
                sending.join().expect("the sender does not panic")
            })?;
            fleet.send(2)?;
            match end {
                End::Killed | End::Stopped => victim.restart()?,
                End::Suspended => victim.resume()?,
            }
            fleet.instances.push(victim);
            fleet.send(3)?;
        }
        fleet.check_stored()
    })
}

/// Returns the status of the first answer to a send that is not a 503.
fn send_status(instance: &Server, key: &Signer) -> Result<u16> {
    let input = json!({ "QueueUrl": format!("http://localhost/{ACCOUNT}/{QUEUE}"), "MessageBody": "hi" });
    wait_for("an answer", LIMIT, || {
        let (status, _) = key.call(instance.sqs_address(), "SendMessage", &input)?;
        Ok((status != 503).then_some(status))
    })
}

#[test]
fn a_key_or_policy_from_one_instance_works_at_once_on_the_next() -> Result<()> {
    let redis = Redis::start(&[])?;
    let fleet = Fleet::start(launch(&redis.url()).variable("HOLDFAST_LEADER_TTL", "5s"), 3)?;
    for round in 0..6 {
        let [first, second, third] = [0, 1, 2].map(|step| &fleet.instances[(round + step) % 3]);
        let account = format!("20000000000{round}");
        let name = format!("friend{round}");
        first
            .admin()
            .post("/tenants", json!({ "account": account, "name": name }))?;
        let key = second.admin().create_key(&name, json!({}))?;
        patiently(&mut third.sqs().signing(key.clone()), "ListQueues", json!({}))?;
        ensure!(send_status(second, &key)? == 400);
        let statement =
            json!({ "Effect": "Allow", "Principal": { "AWS": account }, "Action": "sqs:SendMessage" });
        let attributes = json!({ "Policy": json!({ "Statement": [statement] }).to_string() });
        patiently(
            &mut sqs(first),
            "SetQueueAttributes",
            json!({ "QueueUrl": QUEUE, "Attributes": attributes }),
        )?;
        ensure!(send_status(second, &key)? == 200);
        third.admin().delete(&format!("/keys/{}", key.id))?;
        wait_for("the key to be revoked", LIMIT, || {
            Ok((send_status(first, &key)? == 403).then_some(()))
        })?;
    }
    Ok(())
}

#[test]
fn ready_leader_metrics_and_status_name_the_owner_and_the_promise() -> Result<()> {
    const PROMISE: &str = "a power cut of Redis and of all instances can lose the last 2 seconds";
    let redis = Redis::start(&["--appendonly", "yes"])?;
    let fleet = Fleet::start(launch(&redis.url()), 3)?;
    let server = json!({ "version": redis.info("redis_version")?, "appendfsync": "everysec", "replicas": 0, "waits_for": 0 });
    // On a busy machine the owner can change between two questions.
    eventually(|| {
        let owner = &fleet.instances[fleet.instances.log_owner()?];
        let lease = redis.command(&["GET", "ssq:leader"])?;
        let name = lease.as_str().context("no lease")?;
        ensure!(owner.is_named(name) && owner.logged(PROMISE), "{name}");
        for instance in &fleet.instances {
            let role = if instance.pid() == owner.pid() {
                "owner"
            } else {
                "follower"
            };
            let expected = json!({
                "status": "ready", "durability": "redis", "role": role, "owner": name,
                "redis": server, "promise": PROMISE,
            });
            let ready = instance.get("/ready")?.json()?;
            let leader = instance.get("/leader")?.json()?;
            ensure!(ready == expected, "{ready}");
            ensure!(leader["id"] == name && leader["since"].is_u64(), "{leader}");
            let status: Value = serde_json::from_str(&redis_verb(instance, "status --json", 0)?)?;
            let members = list(&status["instances"]);
            let listed = members
                .iter()
                .find(|member| member["role"] == "owner")
                .context("no owner is listed")?;
            ensure!(
                members.len() == 3
                    && status["term"] == leader["term"]
                    && listed["address"] == leader["address"],
                "{status}"
            );
            ensure!(instance.get("/metrics")?.text().contains(PROMISE));
        }
        let text = redis_verb(owner, "status", 0)?;
        ensure!(
            text.contains(name) && text.contains(PROMISE) && text.matches("follower").count() == 2,
            "{text}"
        );
        for (metric, sum) in [
            ("up", 3),
            ("is_owner", 1),
            ("replicas", 0),
            ("lag_entries", 0),
            ("log_lost", 0),
        ] {
            ensure!(
                fleet.metric(&format!("holdfast_redis_{metric}"))? == sum,
                "{metric}"
            );
        }
        for metric in ["terms_total", "append_seconds_count", "bytes{part=\"log\"}"] {
            ensure!(fleet.metric(&format!("holdfast_redis_{metric}"))? > 0, "{metric}");
        }
        Ok(())
    })?;
    // There is no loss to accept.
    redis_verb(&fleet.instances[0], "accept-loss --yes", 5).map(drop)
}

#[test]
fn a_new_instance_reads_a_deep_backlog_from_redis() -> Result<()> {
    let redis = Redis::start(&[])?;
    let mut fleet = Fleet::start(launch_with_snapshots(&redis.url()), 1)?;
    fleet.send(120)?;
    fleet.send_until_snapshot()?;
    fleet.replace(1)?;
    redis.command(&["CONFIG", "RESETSTAT"])?;
    fleet.check_messages()?;
    let read: u64 = redis.info("total_net_output_bytes")?.parse()?;
    ensure!(
        read > 64 << 10,
        "the bodies were in memory: only {read} bytes came from Redis"
    );
    Ok(())
}

#[test]
fn a_backup_from_any_instance_can_be_restored_to_a_directory_and_into_redis() -> Result<()> {
    let redis = Redis::start(&[])?;
    let mut fleet = Fleet::start(launch_with_snapshots(&redis.url()), 1)?;
    fleet.send_until_snapshot()?;
    fleet.replace(2)?;
    for position in 0..2 {
        fleet.send(2)?;
        let backups = Scratch::new("backups")?;
        let url = fleet.instances[position].control_url();
        let to = backups.path().display().to_string();
        let (output, errors, code) = run_with(
            Some(TOKEN),
            &["backup", "create", "--unencrypted", &url, "--to", &to],
        )?;
        ensure!(code == 0, "{output}{errors}");
        let mut restored =
            Server::start_prepared(Launch::with_keys(), |new| restore(backups.path(), None, new))?;
        restored.wait_until_ready().with_context(|| restored.log_tail())?;
        ensure!(drain(&restored)? == fleet.acknowledged);
        let empty = Redis::start(&[])?;
        empty.run("CONFIG SET maxmemory 1gb maxmemory-policy allkeys-lru")?;
        let (_, errors, code) = run_with(None, &["restore", &to, "--redis", &empty.url()])?;
        ensure!(code == 1 && errors.contains("can evict messages"), "{errors}");
        empty.run("CONFIG SET maxmemory-policy noeviction")?;
        for expected in [0, 5] {
            let (output, errors, code) =
                run_with(None, &["restore", &to, "--redis", &empty.url(), "--dry-run"])?;
            ensure!(code == expected, "{output}{errors}");
            ensure!((empty.command(&["DBSIZE"])? == 0) == (expected == 0));
            let (output, errors, code) = run_with(None, &["restore", &to, "--redis", &empty.url()])?;
            ensure!(code == expected, "{output}{errors}");
        }
        let restored = Fleet::start(launch(&empty.url()), 1)?;
        ensure!(drain(&restored.instances[0])? == fleet.acknowledged);
    }
    Ok(())
}

#[test]
fn topics_work_through_any_instance_and_shared_contents_are_restored_into_redis() -> Result<()> {
    let start = |redis: &Redis| Server::start(Launch::dev().variable("HOLDFAST_REDIS_URL", &redis.url()));
    let redis = Redis::start(&[])?;
    let empty = Redis::start(&[])?;
    let backups = Scratch::new("backups")?;
    let instances = [start(&redis)?, start(&redis)?, start(&redis)?];
    subscribe_then_publish(&instances, 12)?;
    create_topic(&instances[1], 3)?.call("Publish&Message=7")?;
    back_up(&instances[2].control_url(), backups.path())?;
    let from = backups.path().display().to_string();
    Shell::of(&instances[0]).variable("HOLDFAST_DEV", "true").done(&[
        "restore",
        &from,
        "--redis",
        &empty.url(),
    ])?;
    let restored = start(&empty)?;
    for queue in ["q0", "q1", "q2"] {
        ensure!(numbers(&restored, queue)? == [7].into());
    }
    Ok(())
}

#[test]
fn the_owner_writes_a_snapshot_for_an_instance_that_cannot_read_the_log() -> Result<()> {
    let redis = Redis::start(&[])?;
    let mut fleet = Fleet::start(launch(&redis.url()), 1)?;
    fleet.send(5)?;
    redis.command(&["SETRANGE", "{ssq:leader}:log:1", "20", "damage"])?;
    let late = Fleet::start(launch(&redis.url()), 1)?;
    ensure!(drain(&late.instances[0])? == fleet.acknowledged);
    Ok(())
}
