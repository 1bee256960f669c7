//! An account moves to another partition while it is in use.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use harness::cluster::LIMIT;
use harness::{Instances, Redis, RedisCluster, Server, eventually, in_parallel, list, poll};
use serde_json::{Value, json};

use super::account::{Account, QUEUE};
use super::deployment::launch;
use super::writer::write_during;
use crate::fixtures::undelivered::{drop_message, path_of_dropped, recover, wait_for_dropped};

pub(super) const ENDED: [&str; 2] = ["done", "cancelled"];

/// Sends 12 MB, which take many steps to copy, and returns the bodies in sorted order.
fn fill(account: &Account, instance: &Server) -> Result<Vec<String>> {
    let bodies: Vec<_> = (0..120)
        .map(|number| format!("{number:04}").repeat(25_000))
        .collect();
    account.send(instance, &bodies)?;
    Ok(bodies)
}

/// Checks that the queue holds these bodies. A send that got 503 may have been stored before it was repeated.
fn check_filled(account: &Account, instance: &Server, bodies: &[String]) -> Result<()> {
    let mut found = account.drain(instance)?;
    found.dedup();
    ensure!(
        found == bodies,
        "{} of {} bodies came, or others",
        found.len(),
        bodies.len()
    );
    Ok(())
}

/// Returns as soon as a move has begun to copy. On a busy machine it can be further by then.
fn wait_for_copying(instances: &Instances, id: u64) -> Result<()> {
    let path = format!("/partitions/moves/{id}");
    poll("the move to copy", LIMIT, Duration::from_millis(2), || {
        let shown = instances[0].admin().get(&path)?;
        Ok((shown["state"] != "copying" || shown["total_bytes"] != 0).then_some(()))
    })
}

/// Checks that the account is in this partition, and that the partitions have so many queues.
pub(super) fn check_home(
    instances: &Instances,
    account: &Account,
    home: usize,
    queues: &[u64],
) -> Result<()> {
    eventually(|| {
        let rows = instances.partitions()?;
        let counted = rows.iter().map(|row| row["queues"].as_u64());
        ensure!(
            instances.home(&account.number)? == home && counted.eq(queues.iter().copied().map(Some)),
            "{rows:?}"
        );
        Ok(())
    })
}

/// What clients hold in their hands while their account moves.
struct HeldHandles {
    receipt_handle: Value,
    sent: Value,
    lease: Value,
}

fn send_once(account: &Account, instance: &Server) -> Result<Value> {
    let input = json!({
        "QueueUrl": "once.fifo", "MessageBody": "once", "MessageGroupId": "g", "MessageDeduplicationId": "once",
    });
    account.call(instance, "SendMessage", input)
}

impl HeldHandles {
    fn take(account: &Account, instance: &Server) -> Result<Self> {
        account.send(instance, &["in flight"])?;
        let input = json!({ "QueueUrl": QUEUE, "VisibilityTimeout": 600, "WaitTimeSeconds": 20 });
        let mut received = account.call(instance, "ReceiveMessage", input)?;
        let input = json!({ "QueueName": "once.fifo", "Attributes": { "FifoQueue": "true" } });
        account.call(instance, "CreateQueue", input)?;
        account.call(instance, "CreateQueue", json!({ "QueueName": "exports" }))?;
        let claim = |id: &str| {
            account.rest(
                instance,
                &format!("PUT /jobs/exports/{id}"),
                json!({ "payload": id }),
            )?;
            let input = json!({ "lease_seconds": 600, "wait_seconds": 20 });
            anyhow::Ok(account.rest(instance, "POST /claims/exports", input)?["jobs"][0]["lease"].clone())
        };
        let ended = json!({ "lease": claim("ended")?, "output": { "rows": 7 } });
        account.rest(instance, "POST /jobs/exports/ended/succeed", ended)?;
        Ok(Self {
            receipt_handle: received["Messages"][0]["ReceiptHandle"].take(),
            sent: send_once(account, instance)?,
            lease: claim("running")?,
        })
    }

    /// Checks that all of it is still valid, without using it up.
    fn check(&self, account: &Account, instance: &Server) -> Result<()> {
        let input =
            json!({ "QueueUrl": QUEUE, "ReceiptHandle": self.receipt_handle, "VisibilityTimeout": 600 });
        let counters = eventually(|| account.sqs(instance).counters(QUEUE))?;
        ensure!(counters == [0, 1, 0], "the lease has ended: {counters:?}");
        account.call(instance, "ChangeMessageVisibility", input)?;
        let again = send_once(account, instance)?;
        ensure!(again == self.sent, "{again} instead of {}", self.sent);
        let beat = json!({ "lease": self.lease, "lease_seconds": 600 });
        account.rest(instance, "POST /jobs/exports/running/heartbeat", beat)?;
        let repeated = account.rest(instance, "PUT /jobs/exports/ended", json!({ "payload": "ended" }))?;
        ensure!(repeated["state"] == "succeeded", "{repeated}");
        let shown = account.rest(instance, "GET /jobs/exports/ended?output=true", Value::Null)?;
        ensure!(shown["output"]["rows"] == 7, "{shown}");
        Ok(())
    }

    fn finish(self, account: &Account, instance: &Server) -> Result<()> {
        let input = json!({ "QueueUrl": QUEUE, "ReceiptHandle": self.receipt_handle });
        account.call(instance, "DeleteMessage", input)?;
        let ended = account.rest(
            instance,
            "POST /jobs/exports/running/succeed",
            json!({ "lease": self.lease }),
        )?;
        ensure!(ended["state"] == "succeeded", "{ended}");
        for (queue, expected) in [(QUEUE, [0; 3]), ("exports", [0; 3]), ("once.fifo", [1, 0, 0])] {
            let counters = eventually(|| account.sqs(instance).counters(queue))?;
            ensure!(counters == expected, "{queue}: {counters:?}");
        }
        Ok(())
    }
}

#[test]
fn handles_leases_deduplication_order_and_jobs_stay_valid() -> Result<()> {
    let redis = Redis::start(&[])?;
    let mut instances = Instances::start(launch(&redis.url()), 3, 3)?;
    let [account, neighbour] = Account::several(&instances[0], 0)?;
    neighbour.send(&instances[0], &["stays"])?;
    drop_message(&instances[0], &account.name, "mail", "undelivered")?;
    let held = HeldHandles::take(&account, &instances[0])?;
    write_during(&account, &instances, || {
        // Out of the first partition, between two others, and back to where it has been.
        for (to, queues) in [(1, [0, 5, 0]), (2, [0, 1, 4]), (0, [4, 1, 0])] {
            let moved = instances.wait_for_move(instances.start_move(&account.name, to)?, &ENDED)?;
            ensure!(
                moved["state"] == "done" && moved["pause_millis"].is_u64(),
                "{moved}"
            );
            instances
                .iter()
                .try_for_each(|instance| held.check(&account, instance))?;
            check_home(&instances, &account, to, &queues)?;
        }
        Ok(())
    })?;
    // New instances know of the moves only through the logs.
    instances.clear();
    instances.add(1)?;
    let instance = &instances[0];
    held.check(&account, instance)?;
    held.finish(&account, instance)?;
    ensure!(neighbour.drain(instance)? == ["stays"]);
    recover(instance, &account.name, &["undelivered"])?;
    check_deletion_takes_dropped_messages(&neighbour, instance)
}

/// Deletes an account that has a dropped message, and checks that a new account with its number has none.
fn check_deletion_takes_dropped_messages(account: &Account, instance: &Server) -> Result<()> {
    drop_message(instance, &account.name, "mail", "private")?;
    wait_for_dropped(instance, &account.name, &["private"])?;
    account.call(instance, "DeleteQueue", json!({ "QueueUrl": QUEUE }))?;

    let admin = instance.admin();
    admin.delete(&format!("/tenants/{}", account.name))?;
    admin.create_account("successor", &account.number)?;

    let request = format!("GET {}", path_of_dropped("successor"));
    let (status, document) = admin.try_call(&request, &Value::Null)?;
    ensure!(status == 404, "{status} {document}");
    Ok(())
}

#[derive(Debug)]
enum Victim {
    OwnerOf(usize),
    Everybody,
}

#[test]
fn a_move_outlives_the_instances_that_take_part() -> Result<()> {
    in_parallel(
        &[Victim::OwnerOf(1), Victim::OwnerOf(2), Victim::Everybody],
        |victim| {
            let redis = Redis::start(&[])?;
            let mut instances = Instances::start(launch(&redis.url()), 3, 3)?;
            let [_, account] = Account::several(&instances[0], 0)?;
            let bodies = fill(&account, &instances[0])?;
            let victims = match victim {
                Victim::OwnerOf(partition) => instances.owner(*partition).map(|owner| owner..owner + 1)?,
                Victim::Everybody => 0..3,
            };
            let id = instances.start_move(&account.name, 2)?;
            wait_for_copying(&instances, id)?;
            instances.drain(victims);
            if instances.is_empty() {
                instances.add(2)?;
            }
            let moved = instances.wait_for_move(id, &ENDED)?;
            ensure!(moved["state"] == "done", "{moved}");
            check_home(&instances, &account, 2, &[1, 0, 1])?;
            check_filled(&account, &instances[0], &bodies)
        },
    )
}

#[test]
fn a_move_can_be_cancelled_until_the_switch() -> Result<()> {
    let redis = Redis::start(&[])?;
    let instances = Instances::start(launch(&redis.url()), 2, 2)?;
    let account = Account::with_queue(&instances[0], 0)?;
    let bodies = fill(&account, &instances[0])?;
    let cancel = |id: u64| {
        instances[1]
            .admin()
            .try_call(&format!("POST /partitions/moves/{id}/cancel"), &json!({}))
    };
    let mut home = 0;
    write_during(&account, &instances, || {
        // A cancellation can come too late. Then the next move is cancelled before it has copied anything.
        for attempt in 0..5 {
            let id = instances.start_move(&account.name, 1 - home)?;
            if attempt == 0 {
                wait_for_copying(&instances, id)?;
            }
            let (status, answer) = cancel(id)?;
            let ended = instances.wait_for_move(id, &ENDED)?;
            match (status, ended["state"].as_str()) {
                (200, Some("cancelled")) => return Ok(()),
                (409, Some("done")) => home = 1 - home,
                _ => bail!("{status} {answer}, and then {ended}"),
            }
        }
        bail!("no cancellation was in time")
    })?;
    let queues_with = |home: usize| if home == 0 { [2, 0] } else { [0, 2] };
    check_home(&instances, &account, home, &queues_with(home))?;

    // What the cancelled move left at the target does not hinder the next.
    let id = instances.start_move(&account.name, 1 - home)?;
    instances.wait_for_move(id, &["switched", "done"])?;
    let (status, answer) = cancel(id)?;
    ensure!(status == 409, "{answer}");
    check_home(&instances, &account, 1 - home, &queues_with(1 - home))?;
    check_filled(&account, &instances[1], &bodies)
}

#[test]
fn a_move_into_a_shard_without_space_is_refused_before_it_starts() -> Result<()> {
    let cluster = RedisCluster::start(2, &[])?;
    let mut others = cluster.nodes.iter();
    let small = others.find(|node| node.command(&["EXISTS", "ssq:leader"]).is_err());
    small
        .context("both shards have partition 0")?
        .run("CONFIG SET maxmemory 10mb")?;
    let instances = Instances::start(launch(&cluster.url()), 2, 2)?;
    let account = Account::with_queue(&instances[0], 0)?;
    let instance = &instances[0];
    let bodies = fill(&account, instance)?;
    eventually(|| {
        let rows = instances.partitions()?;
        ensure!(rows[0]["bytes"].as_u64() >= Some(12_000_000), "{rows:?}");
        Ok(())
    })?;

    let input = json!({ "tenant": account.name, "to": 1 });
    let (status, refusal) = instance.admin().try_call("POST /partitions/moves", &input)?;
    ensure!(
        status == 409 && refusal.to_string().contains("space"),
        "{status} {refusal}"
    );
    ensure!(list(&instance.admin().get("/partitions/moves")?["moves"]).is_empty());
    check_home(&instances, &account, 0, &[1, 0])?;
    check_filled(&account, instance, &bodies)
}
