//! Backups of several partitions, and restores into any number of them.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex};
use std::thread;

use anyhow::{Context, Result, ensure};
use harness::cluster::{LIMIT, own_addresses};
use harness::{
    Direction, Instances, Launch, Redis, RedisCluster, Relay, Scratch, Server, TOKEN, eventually, list,
};
use serde_json::{Value, json};

use super::account::{Account, QUEUE};
use super::deployment::launch;
use crate::fixtures::backups::{restore, run_with};

/// Runs a verb that must succeed, and returns what it prints.
fn succeed(arguments: &[&str]) -> Result<String> {
    let (output, said, code) = run_with(Some(TOKEN), arguments)?;
    ensure!(code == 0, "{arguments:?}: {code}: {output}{said}");
    Ok(output)
}

/// Runs a verb that must fail with an exit code, and say this.
pub(super) fn fail(arguments: &[&str], expected: i32, text: &str) -> Result<()> {
    let (output, said, code) = run_with(Some(TOKEN), arguments)?;
    ensure!(
        code == expected && said.contains(text),
        "{arguments:?}: {code}: {output}{said}"
    );
    Ok(())
}

pub(super) fn back_up(url: &str, to: &str) -> Result<Value> {
    let output = succeed(&["backup", "create", "--unencrypted", url, "--to", to, "--json"])?;
    Ok(serde_json::from_str(&output)?)
}

fn bodies(account: &Account, count: usize) -> Vec<String> {
    (0..count)
        .map(|number| format!("{} {number:02}", account.name))
        .collect()
}

/// Checks that each account has so many messages, and that new ones are taken.
fn check_restored(instance: &Server, accounts: &[Account], count: usize) -> Result<()> {
    for account in accounts {
        let expected = bodies(account, count + 1);
        account.send(instance, &expected[count..])?;
        let found = account.drain(instance)?;
        ensure!(found == expected, "{}: {found:?}", account.name);
    }
    Ok(())
}

/// Passes connections on to a server, and holds up the first one on which a client says a certain text.
pub(super) struct Gate {
    pub(super) relay: Relay,
    pub(super) reached: Receiver<()>,
    /// Lets that connection go on. Dropping it breaks the connection.
    pub(super) open: Sender<()>,
}

impl Gate {
    pub(super) fn start(server: SocketAddr, text: &'static str) -> Result<Self> {
        let (reach, reached) = mpsc::channel();
        let (open, opened) = mpsc::channel();
        let latch = Arc::new(Mutex::new(Some((reach, opened))));
        let relay = Relay::filtering(&[server], move |direction| {
            let latch = Arc::clone(&latch);
            let mut said = Vec::new();
            move |piece: &mut Vec<u8>| {
                if direction == Direction::ToClient {
                    return Ok(());
                }
                said.drain(..said.len().saturating_sub(text.len()));
                said.extend_from_slice(piece);
                let is_said = said.windows(text.len()).any(|found| found == text.as_bytes());
                let held = latch.lock().expect("no holder panics").take_if(|_| is_said);
                if let Some((reach, opened)) = held {
                    reach.send(())?;
                    opened.recv()?;
                }
                Ok(())
            }
        })?;
        Ok(Self { relay, reached, open })
    }
}

#[test]
fn accounts_that_move_during_a_backup_are_restored_once_into_a_node_and_a_cluster() -> Result<()> {
    let redis = Redis::start(&[])?;
    let backups = Scratch::new("backups")?;
    let to = backups.path().display().to_string();
    let instances = Instances::start(launch(&redis.url()), 3, 3)?;
    let accounts: [Account; 3] = Account::several(&instances[0], 0)?;
    let instance = &instances[instances.relayer(1)?];
    for account in &accounts {
        account.send(instance, &bodies(account, 20))?;
    }
    check_refusals(instance)?;
    let first = back_up(&instance.control_url(), &to)?;
    let parts = list(&first["backup"]["partitions"]).len();
    ensure!(first["sent"]["contents"] == 60 && parts == 3, "{first}");

    // One account gets a message and a lease, and then leaves the last partition for one that was taken already.
    let mover = &accounts[2];
    ensure!(instances.home(&mover.number)? == 2);
    mover.send(instance, &["new"])?;
    let input = json!({ "QueueUrl": QUEUE, "VisibilityTimeout": 3_600 });
    let leased = mover.call(instance, "ReceiveMessage", input)?["Messages"][0].clone();
    let Gate { relay, reached, open } = Gate::start(instance.control_address(), "partition=2")?;
    let second = thread::scope(|scope| -> Result<Value> {
        let taking = scope.spawn(|| back_up(&relay.url(), &to));
        reached.recv_timeout(LIMIT)?;
        instances.wait_for_move(instances.start_move(&mover.name, 1)?, &["done"])?;
        open.send(())?;
        drop(open);
        taking.join().expect("the backup does not panic")
    })?;
    ensure!(second["sent"]["contents"] == 1, "{second}");
    let third = back_up(&instance.control_url(), &to)?;
    ensure!(third["sent"]["contents"] == 0, "{third}");
    for unwanted in [&first, &third] {
        let id = unwanted["backup"]["id"].as_str().context("no id")?;
        succeed(&["backup", "delete", &to, id, "--yes"])?;
    }
    let listed = succeed(&["backup", "list", &to])?;
    ensure!(
        listed.matches("http://").count() == 1 && listed.contains("3 partitions"),
        "{listed}"
    );
    let verified = succeed(&["verify", "--deep", &to])?;
    ensure!(verified.contains("3 queues with 61 messages"), "{verified}");
    drop(instances);

    for is_cluster in [false, true] {
        check_node(&start_node(backups.path(), is_cluster)?, &accounts, &leased)?;
    }
    Ok(())
}

/// Restores the newest backup into a single node, or into the first node of a cluster.
pub(super) fn start_node(backups: &Path, is_cluster: bool) -> Result<Server> {
    let mut node = Server::start_prepared(Launch::managed(), |new| {
        restore(backups, None, new)?;
        let new = new.display().to_string();
        let [address, ..] = own_addresses();
        if is_cluster {
            succeed(&[
                "cluster",
                "init",
                "--data-dir",
                &new,
                "--advertise",
                &address,
                "--listen",
                &address,
            ])?;
        }
        Ok(())
    })?;
    node.wait_until_ready().with_context(|| node.log_tail())?;
    Ok(node)
}

/// Checks a node that has 20 messages of each account, and of the last one also a new one and a lease.
fn check_node(node: &Server, accounts: &[Account; 3], leased: &Value) -> Result<()> {
    // Its one partition has contents of three id spaces, and its backups are as those of any node.
    let backups = Scratch::new("backups")?;
    let to = backups.path().display().to_string();
    ensure!(back_up(&node.control_url(), &to)?["backup"]["partitions"].is_null());
    let input = json!({ "QueueUrl": QUEUE, "ReceiptHandle": leased["ReceiptHandle"] });
    accounts[2].call(node, "DeleteMessage", input)?;
    let mut left = bodies(&accounts[2], 20);
    left.insert(0, "new".to_owned());
    left.retain(|body| leased["Body"] != *body);
    ensure!(accounts[2].drain(node)? == left);
    accounts[0].send(node, &bodies(&accounts[0], 21)[20..])?;
    let next = back_up(&node.control_url(), &to)?;
    ensure!(next["sent"]["contents"] == 1, "{next}");
    check_restored(node, &accounts[..1], 21)?;
    check_restored(node, &accounts[1..2], 20)
}

/// Checks the refusals of a server with three partitions.
fn check_refusals(instance: &Server) -> Result<()> {
    // The first is what a version without partitions asks for.
    for (query, expected, code) in [
        ("after=0", 409, "partitioned"),
        ("partition=3", 404, "not_found"),
        ("partition=1&adopted=x", 400, "invalid"),
    ] {
        let (status, answer) = instance
            .admin()
            .try_call(&format!("GET /backup?{query}"), &Value::Null)?;
        ensure!(
            status == expected && answer["error"]["code"] == code,
            "{query}: {status} {answer}"
        );
    }
    Ok(())
}

/// Backs up two partitions with three accounts, which have five messages each.
fn back_up_two_partitions(to: &str) -> Result<[Account; 3]> {
    let redis = Redis::start(&[])?;
    let instances = Instances::start(launch(&redis.url()), 1, 2)?;
    let accounts: [Account; 3] = Account::several(&instances[0], 0)?;
    for account in &accounts {
        account.send(&instances[0], &bodies(account, 5))?;
    }
    back_up(&instances[0].control_url(), to)?;
    Ok(accounts)
}

#[test]
fn a_restore_spreads_accounts_over_shards_and_a_missing_shard_stops_backups() -> Result<()> {
    let backups = Scratch::new("backups")?;
    let to = backups.path().display().to_string();
    let accounts = back_up_two_partitions(&to)?;
    let mut cluster = RedisCluster::start(3, &[])?;
    let url = cluster.url();
    fail(
        &["restore", &to, "--redis", &url, "--partitions", "0"],
        2,
        "--partitions",
    )?;
    fail(
        &["restore", &to, "--data-dir", &to, "--partitions", "2"],
        2,
        "--partitions",
    )?;
    succeed(&["restore", &to, "--redis", &url, "--partitions", "3"])?;
    fail(&["restore", &to, "--redis", &url], 5, "overwrites nothing")?;

    let instances = Instances::start(launch(&url), 1, 1)?;
    let instance = &instances[0];
    let rows = instances.partitions()?;
    ensure!(
        rows.len() == 3 && rows.iter().all(|row| row["queues"] == 1),
        "{rows:?}"
    );
    let shards = [instances.shard(0)?, instances.shard(1)?, instances.shard(2)?];
    ensure!(
        shards[0] != shards[1] && !shards[..2].contains(&shards[2]),
        "{shards:?}"
    );
    let next = back_up(&instance.control_url(), &to)?;
    ensure!(next["sent"]["contents"] == 0, "{next}");
    check_restored(instance, &accounts, 5)?;

    let node = cluster.position(&shards[2])?;
    cluster.nodes[node].kill()?;
    eventually(|| {
        ensure!(instances.partitions()?[2]["available"] == false);
        Ok(())
    })?;
    let create = [
        "backup",
        "create",
        "--unencrypted",
        &instance.control_url(),
        "--to",
        &to,
    ];
    fail(&create, 7, "partition 2 is missing")?;
    let listed = succeed(&["backup", "list", &to])?;
    ensure!(listed.matches("http://").count() == 2, "{listed}");
    Ok(())
}

#[test]
fn an_interrupted_restore_is_not_served_and_the_next_one_takes_it_away() -> Result<()> {
    let redis = Redis::start(&[])?;
    let backups = Scratch::new("backups")?;
    let to = backups.path().display().to_string();
    let source = Instances::start(launch(&redis.url()), 1, 1)?;
    let accounts: [Account; 3] = Account::several(&source[0], 0)?;
    for account in &accounts {
        account.send(&source[0], &bodies(account, 5))?;
    }
    back_up(&source[0].control_url(), &to)?;
    drop(source);

    // The contents of the first partition are stored when all others are finished.
    let target = Redis::start(&[])?;
    let Gate { relay, open, .. } = Gate::start(target.address(), "{ssq:leader}:log:2")?;
    drop(open);
    let gated = format!("redis://{}", relay.address());
    let url = target.url();
    fail(
        &["restore", &to, "--redis", &gated, "--partitions", "4"],
        1,
        "cannot restore",
    )?;
    let keys = |pattern: &str| -> Result<usize> { Ok(list(&target.command(&["KEYS", pattern])?).len()) };
    ensure!(keys("{ssq:leader:*}:snap")? == 3);
    let mut early = Server::start_unready(launch(&url))?;
    early.wait_until_it_listens()?;
    eventually(|| {
        ensure!(early.logged("a restore has not finished"), "{}", early.log_tail());
        Ok(())
    })?;
    ensure!(early.get("/ready")?.status == 503);
    early.kill()?;

    succeed(&["restore", &to, "--redis", &url, "--partitions", "2"])?;
    ensure!(keys("{ssq:leader:*}:head")? == 1 && keys("{ssq:leader:*}:log:2")? == 1);
    let restored = Instances::start(launch(&url), 2, 1)?;
    ensure!(restored.partitions()?.len() == 2);
    check_restored(&restored[1], &accounts, 5)
}
