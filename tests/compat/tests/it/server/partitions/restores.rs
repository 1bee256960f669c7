//! One account is restored from a backup into a running server, and backups go on while a partition is away.

use std::fs;

use anyhow::{Context, Result, ensure};
use harness::cluster::{LIMIT, Trio};
use harness::{Instances, Launch, Redis, RedisCluster, Scratch, Server, Shell, eventually, list};
use serde_json::{Value, json};

use super::account::Account;
use super::backups::{Gate, back_up, fail, start_node};
use super::copies::check_drained;
use super::deployment::launch;
use crate::fixtures::backups::packs;

/// Gives an account a message, an ended job with an output, a topic and a schedule.
fn furnish(account: &Account, instance: &Server) -> Result<()> {
    account.send(instance, &["saved"])?;
    account.call(instance, "CreateQueue", json!({ "QueueName": "exports" }))?;
    account.rest(instance, "PUT /jobs/exports/a", json!({ "payload": 1 }))?;
    let claimed = account.rest(instance, "POST /claims/exports", json!({ "wait_seconds": 20 }))?;
    let success = json!({ "lease": claimed["jobs"][0]["lease"], "output": { "rows": 7 } });
    account.rest(instance, "POST /jobs/exports/a/succeed", success)?;
    account.rest(instance, "POST /api/topics", json!({ "name": "events" }))?;
    account
        .rest(
            instance,
            "PUT /schedules/exports/s",
            json!({ "every_seconds": 1, "payload": 2 }),
        )
        .map(drop)
}

fn check_furnished(account: &Account, instance: &Server) -> Result<()> {
    check_drained(account, instance, &["saved"])?;
    let job = account.rest(instance, "GET /jobs/exports/a?output=true", Value::Null)?;
    ensure!(job["output"]["rows"] == 7, "{job}");
    let topics = account.rest(instance, "GET /api/topics", Value::Null)?;
    ensure!(topics.to_string().contains("events"), "{topics}");
    account.call(instance, "PurgeQueue", json!({ "QueueUrl": "exports" }))?;
    Shell::operator(instance).done(&["restore", "--resume", "--account", &account.number])?;
    let claimed = account.rest(instance, "POST /claims/exports", json!({ "wait_seconds": 20 }))?;
    ensure!(
        claimed["jobs"][0]["payload"] == 2,
        "the schedule does not tick: {claimed}"
    );
    Ok(())
}

fn check_refused(account: &Account, instance: &Server) -> Result<()> {
    let refusal = account.sqs(instance).refused("ListQueues", json!({}))?;
    ensure!(refusal.status == 403, "{refusal:?}");
    Ok(())
}

/// Backs up a single node whose account `team0` has three bodies of the largest size.
fn large_backup() -> Result<(Scratch, String, Account, [String; 3])> {
    let node = Server::managed()?;
    let backups = Scratch::new("backups")?;
    let account = Account::with_queue(&node, 0)?;
    let to = backups.path().display().to_string();
    let bodies = ["a", "b", "c"].map(|letter| letter.repeat(1 << 20));
    bodies.chunks(1).try_for_each(|body| account.send(&node, body))?;
    back_up(&node.control_url(), &to)?;
    Ok((backups, to, account, bodies))
}

#[test]
fn the_account_of_a_lost_shard_is_restored_while_the_others_go_on() -> Result<()> {
    let cluster = RedisCluster::start(3, &[])?;
    let backups = Scratch::new("backups")?;
    let to = backups.path().display().to_string();
    let mut instances = Instances::start(launch(&cluster.url()), 1, 3)?;
    let [_, lost, other] = Account::several(&instances[0], 0)?;
    let instance = &instances[0];
    furnish(&lost, instance)?;
    let revoked = Account {
        key: instance.admin().create_key(&lost.name, json!({}))?,
        ..lost.clone()
    };
    let whole = back_up(&instance.control_url(), &to)?;
    let whole = whole["backup"]["id"].as_str().context("no id")?;
    Shell::operator(instance).done(&["key", "revoke", &revoked.key.id, "--yes"])?;
    other.send(instance, &["after the backup"])?;
    let shard = cluster.position(&instances.shard(1)?)?;
    instances.kill_all();
    cluster.nodes[shard].run("FLUSHALL")?;
    instances.add(1)?;
    eventually(|| {
        let rows = instances.partitions()?;
        ensure!(
            rows[1]["reason"].to_string().contains("accept-loss") && rows[2]["available"] == true,
            "{rows:?}"
        );
        Ok(())
    })?;

    check_partial_backup(&instances[0], &to, whole)?;
    let mut partial = Server::start_prepared(Launch::managed(), |new| {
        let restore = ["restore", &to, "--data-dir", &new.display().to_string()];
        fail(&restore, 3, "leaves out partition 1")
    })?;
    partial.wait_until_ready()?;
    check_drained(&other, &partial, &["after the backup"])?;
    Shell::operator(&instances[0]).done("redis accept-loss --partition 1 --yes")?;
    instances.add(2)?;
    instances.settle()?;
    let instance = &instances[instances.relayer(1)?];
    let shell = Shell::operator(instance);
    let url = instance.sqs_url();
    let restore = [
        "restore",
        &to,
        "--account",
        &lost.number,
        "--endpoint",
        &url,
        "--with-keys",
        "--backup",
        whole,
    ];
    fail(&restore[..6], 4, &format!("--backup {whole}"))?;
    ensure!(
        shell
            .done(&[&restore[..], &["--dry-run"]].concat())?
            .starts_with("would restore")
    );
    let restored = shell.json(&restore)?;
    ensure!(
        restored["partition"] == 1 && restored["topics"] == 1,
        "{restored}"
    );
    shell.fails(&restore, 5, "has queues")?;
    check_furnished(&lost, instance)?;
    check_refused(&revoked, instance)?;
    check_drained(&other, instance, &["after the backup"])?;
    let notes = instance.admin().get("/audit")?;
    let is_restore = |note: &Value| note["action"] == "tenant.restore";
    ensure!(list(&notes["notes"]).iter().any(is_restore), "{notes}");
    back_up(&instance.control_url(), &to)?;
    shell.done(&["backup", "delete", &to, whole, "--yes"]).map(drop)
}

/// Takes a backup without partition 1, after the one that has it.
fn check_partial_backup(instance: &Server, to: &str, whole: &str) -> Result<()> {
    let shell = Shell::operator(instance);
    let new = format!("{to}/new");
    let (said, code) = shell.run(&["backup", "create", "--unencrypted", "--to", to])?;
    ensure!(code == 7 && said.contains("--skip-unavailable"), "{said}");
    let said = shell.exits(
        &[
            "backup",
            "create",
            "--unencrypted",
            "--to",
            to,
            "--skip-unavailable",
        ],
        3,
    )?;
    ensure!(said.contains("leaves out partition 1"), "{said}");

    for (verb, code) in [
        (&["backup", "list", to][..], 0),
        (&["verify", "--deep", to], 3),
        (&["restore", to, "--data-dir", &new, "--dry-run"], 0),
    ] {
        let said = shell.exits(verb, code)?;
        ensure!(said.contains("leaves out partition 1"), "{verb:?}: {said}");
    }
    shell.fails(
        &["backup", "delete", to, whole, "--yes"],
        5,
        "the last backup that has partition 1",
    )
}

#[test]
fn an_account_of_another_deployment_is_restored_into_a_raft_cluster() -> Result<()> {
    let node = Server::managed()?;
    let backups = Scratch::new("backups")?;
    let account = Account::with_queue(&node, 0)?;
    let to = backups.path().display().to_string();
    furnish(&account, &node)?;
    back_up(&node.control_url(), &to)?;
    let trio = Trio::form_from(&Launch::managed(), |_, launch| launch)?;
    let follower = &trio.nodes[(trio.leader()? + 1) % 3];
    // Its queue has the id of one in the backup.
    let resident = Account::with_queue(follower, 1)?;
    resident.send(follower, &["resident"])?;

    let shell = Shell::operator(follower);
    let said = shell.done(&["restore", &to, "--account", "team0"])?;
    ensure!(said.contains("it has no keys"), "{said}");
    check_refused(&account, follower)?;
    let keys = [
        "restore",
        &to,
        "--account",
        "team0",
        "--record-only",
        "--with-keys",
    ];
    ensure!(shell.done(&keys)?.contains(&account.key.id));
    check_furnished(&account, follower)?;
    check_drained(&resident, follower, &["resident"])?;
    shell.done(&["key", "revoke", &account.key.id, "--yes"])?;
    shell.done(&keys)?;
    check_refused(&account, follower)
}

#[test]
fn an_interrupted_restore_leaves_the_account_empty_and_can_be_run_again() -> Result<()> {
    let (backups, to, account, bodies) = large_backup()?;
    let mut node = Server::managed()?;
    let restore = ["restore", &to, "--account", "team0", "--with-keys"];
    let gate = Gate::start(node.control_address(), "/finish")?;
    let gated = ["--control-endpoint", &gate.relay.url()];
    let restoring = Shell::operator(&node).start(&[&restore[..], &gated].concat())?;
    gate.reached.recv_timeout(LIMIT)?;
    drop(restoring);
    node.kill()?;
    drop(gate);
    node.restart()?;
    ensure!(account.call(&node, "ListQueues", json!({}))?["QueueUrls"][0].is_null());

    Shell::operator(&node).done(&restore)?;
    node.kill()?;
    node.restart()?;
    for new in [3, 0] {
        let taken = back_up(&node.control_url(), &to)?;
        ensure!(
            taken["backup"]["contents"] == 3 && taken["sent"]["contents"] == new,
            "{taken}"
        );
    }
    ensure!(account.drain(&node)? == bodies && account.drain(&start_node(backups.path(), false)?)? == bodies);
    Ok(())
}

#[test]
fn a_refused_restore_says_why_and_changes_nothing() -> Result<()> {
    let (backups, to, ..) = large_backup()?;
    let restore = ["restore", &to, "--account", "team0"];

    let redis = Redis::start(&["--maxmemory", "4mb"])?;
    let instance = Server::start(launch(&redis.url()))?;
    let shell = Shell::operator(&instance);
    let url = instance.control_url();
    shell.fails(&restore, 5, "lacks the space")?;
    shell.fails(&[&restore[..], &["--token", "wrong"]].concat(), 6, "token")?;
    ensure!(shell.run(&[&restore[..], &["--redis"]].concat())?.1 == 2);
    for unknown in ["nobody", "999999999999"] {
        fail(
            &["restore", &to, "--account", unknown, "--endpoint", &url],
            4,
            "it has no account",
        )?;
    }
    let tenants = instance.admin().get("/tenants")?;
    ensure!(list(&tenants["tenants"]).is_empty(), "{tenants}");
    shell.done("tenant create team0 --account 300000000000")?;
    shell.fails(
        &[&restore[..], &["--record-only"]].concat(),
        5,
        "belongs to account 300000000000",
    )?;

    let pack = packs(backups.path())?.remove(0);
    let mut bytes = fs::read(&pack)?;
    bytes[1_000] ^= 1;
    fs::write(&pack, bytes)?;
    fail(
        &[&restore[..], &["--endpoint", &url]].concat(),
        8,
        "the backup is damaged",
    )
}
