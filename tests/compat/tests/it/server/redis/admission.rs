//! An instance joins a log only if Redis keeps acknowledged writes, and development never shares a log with production.

use anyhow::{Context, Result, ensure};
use harness::cluster::{QUEUE, patiently};
use harness::{Instances, Launch, Redis, RedisCluster, RedisSentinel, Scratch, Server, Shell, eventually};
use serde_json::json;

use super::fleet::{Fleet, launch, start_blocked, wait_until_unready};
use crate::fixtures::backups::back_up;

const SYNCED: &[&str] = &["--appendonly", "yes", "--appendfsync", "always"];
const HEAD: &str = "{ssq:leader}:head";
const OPT_OUT: &str = "HOLDFAST_FSYNC=off";

/// Returns a start with the product's default of `store.fsync`, which the harness otherwise turns off over Redis.
fn durable(url: &str) -> Launch {
    launch(url).variable("HOLDFAST_FSYNC", "always")
}

/// Returns a start with `--dev` that has inherited production's variables.
fn development(url: &str) -> Launch {
    launch(url).argument("--dev")
}

/// Runs the first `redis-cli` command that an instance's `/ready` names, on the server that it must name.
fn run_fix(instance: &Server, redis: &Redis) -> Result<()> {
    let ready = instance.get("/ready")?.text();
    let start = format!("`redis-cli -h 127.0.0.1 -p {} ", redis.port());
    let (_, rest) = ready.split_once(&start).with_context(|| ready.clone())?;
    let command = rest.split(['&', '`']).next().context("no command")?;
    redis.run(&command.trim_start_matches("-n 0 ").replace('\'', ""))
}

/// Makes a log look as if release 0.4.0 had written it.
fn remove_marks(redis: &Redis) -> Result<()> {
    redis.run(&format!("HDEL {HEAD} purpose safeguard"))
}

fn check_reset_fails(instance: &Server) -> Result<()> {
    let reply = instance
        .connect()?
        .request("POST", "/_holdfast/reset", &[], b"")?;
    ensure!(reply.status == 503, "{}", reply.text());
    Ok(())
}

#[test]
fn a_stock_redis_is_rejected_until_the_printed_fix_is_run() -> Result<()> {
    let redis = Redis::start(&[])?;
    let mut instance = start_blocked(durable(&redis.url()), "appendonly no")?;
    wait_until_unready(&instance, OPT_OUT)?;
    ensure!(redis.command(&["DBSIZE"])? == 0);

    run_fix(&instance, &redis)?;
    instance.wait_until_ready()
}

#[test]
fn a_synced_redis_keeps_all_messages_when_everything_is_killed() -> Result<()> {
    let mut redis = Redis::start(SYNCED)?;
    let mut fleet = Fleet::start(durable(&redis.url()), 1)?;
    fleet.instances.kill_all();
    redis.restart()?;

    fleet.replace(1)?;
    fleet.check_messages()
}

#[test]
fn nothing_is_acknowledged_while_the_only_server_has_stopped_syncing() -> Result<()> {
    let redis = Redis::start(SYNCED)?;
    let mut fleet = Fleet::start(durable(&redis.url()), 1)?;

    redis.run("CONFIG SET no-appendfsync-on-rewrite yes")?;
    fleet.wait_until_unready("no-appendfsync-on-rewrite yes")?;
    start_blocked(durable(&redis.url()), "no-appendfsync-on-rewrite yes")?;

    run_fix(&fleet.instances[0], &redis)?;
    fleet.send(1)?;
    fleet.check_messages()
}

#[test]
fn a_replica_is_enough_for_hidden_settings_and_may_be_lost_across_restarts() -> Result<()> {
    let redis = Redis::start(&["--rename-command", "CONFIG", ""])?;
    start_blocked(durable(&redis.url()), "does not show appendfsync")?;

    let mut replica = redis.replica(&[])?;
    let never_waits = durable(&redis.url()).variable("HOLDFAST_REDIS_REPLICAS", "0");
    start_blocked(never_waits, "HOLDFAST_REDIS_REPLICAS=auto")?;
    let mut fleet = Fleet::start(durable(&redis.url()), 1)?;

    replica.kill()?;
    fleet.send(1)?;
    fleet.replace(1)?;
    fleet.check_messages()
}

#[test]
fn a_log_behind_sentinel_is_served_after_its_only_replica_has_become_the_primary() -> Result<()> {
    let mut group = RedisSentinel::start(1, &[])?;
    let mut fleet = Fleet::start(durable(&group.url()), 1)?;

    group.fail_over()?;
    group.servers[0].kill()?;
    fleet.send(1)?;
    fleet.replace(1)?;
    fleet.check_messages()
}

#[test]
fn one_weak_shard_stops_an_upgrade_at_its_first_instance() -> Result<()> {
    let cluster = RedisCluster::start(2, SYNCED)?;
    let earlier = Instances::start(launch(&cluster.url()), 1, 2)?;
    let weak = &cluster.nodes[cluster.position(&earlier.shard(1)?)?];
    weak.run("CONFIG SET appendfsync everysec")?;

    let mut upgraded = start_blocked(durable(&cluster.url()), "appendfsync everysec")?;
    earlier.check_balanced()?;

    run_fix(&upgraded, weak)?;
    upgraded.wait_until_ready()
}

#[test]
fn no_partition_is_added_on_a_weak_shard() -> Result<()> {
    let cluster = RedisCluster::start(2, SYNCED)?;
    let instances = Instances::start(durable(&cluster.url()), 1, 1)?;
    let other = &cluster.nodes[1 - cluster.position(&instances.shard(0)?)?];
    other.run("CONFIG SET appendfsync no")?;

    let shell = Shell::operator(&instances[0]);
    eventually(|| shell.fails("partition add", 5, "appendfsync no"))?;
    ensure!(instances.partitions()?.len() == 1);

    other.run("CONFIG SET appendfsync always")?;
    instances[0].add_partitions(1)
}

#[test]
fn a_restore_needs_a_durable_redis_and_marks_the_log_for_production() -> Result<()> {
    let source = Server::dev()?;
    source.sqs().create_queue(QUEUE, json!({}))?;
    let backups = Scratch::new("backups")?;
    back_up(&source.control_url(), backups.path())?;

    let redis = Redis::start(&["--appendonly", "yes"])?;
    let shell = Shell::of(&source).variable("HOLDFAST_FSYNC", "always");
    let restore = format!("restore {} --redis {}", backups.path().display(), redis.url());
    for line in [restore.clone(), format!("{restore} --dry-run")] {
        let said = shell.exits(&line, 1)?;
        ensure!(said.contains(OPT_OUT), "{said}");
    }
    ensure!(redis.command(&["DBSIZE"])? == 0);

    redis.run("CONFIG SET appendfsync always")?;
    shell.done(&restore)?;
    start_blocked(development(&redis.url()), "is production's").map(drop)
}

#[test]
fn a_development_instance_does_not_join_the_log_of_production() -> Result<()> {
    let redis = Redis::start(&[])?;
    let mut fleet = Fleet::start(launch(&redis.url()), 1)?;
    let stray = start_blocked(development(&redis.url()), "is production's")?;
    check_reset_fails(&stray)?;

    // The log stays production's while no production instance runs.
    fleet.instances.kill_all();
    check_reset_fails(&stray)?;
    fleet.replace(1)?;
    fleet.check_messages()
}

#[test]
fn a_development_instance_joins_an_unmarked_log_only_after_the_operator_has_marked_it() -> Result<()> {
    let redis = Redis::start(&[])?;
    let mut earlier = Server::start(development(&redis.url()))?;
    patiently(&mut earlier.sqs(), "CreateQueue", json!({ "QueueName": QUEUE }))?;
    earlier.stop()?;
    remove_marks(&redis)?;

    let mut instance = start_blocked(development(&redis.url()), "may be production's")?;
    check_reset_fails(&instance)?;

    run_fix(&instance, &redis)?;
    instance.wait_until_ready()?;
    patiently(&mut instance.sqs(), "GetQueueUrl", json!({ "QueueName": QUEUE })).map(drop)
}

#[test]
fn production_waits_for_development_instances_and_then_keeps_them_out() -> Result<()> {
    let redis = Redis::start(&[])?;
    let stray = Server::start(development(&redis.url()))?;
    let mut production = start_blocked(launch(&redis.url()), "instances with --dev use the log")?;

    // A frozen instance cannot be told from one that has stopped.
    stray.suspend()?;
    production.wait_until_ready()?;
    stray.resume()?;

    wait_until_unready(&stray, "is production's")?;
    check_reset_fails(&stray)
}

#[test]
fn a_development_instance_does_not_replace_the_lost_first_partition_of_production() -> Result<()> {
    let redis = Redis::start(&[])?;
    Instances::start(launch(&redis.url()), 1, 2)?.kill_all();
    redis.run(&format!("DEL {HEAD}"))?;

    start_blocked(development(&redis.url()), "is production's")?;
    ensure!(redis.command(&["EXISTS", HEAD])? == 0);
    Ok(())
}
