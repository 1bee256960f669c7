//! A backup is reported to its server, which says when the next is overdue.

use std::fs;

use anyhow::{Context, Result, ensure};
use harness::cluster::Trio;
use harness::{Launch, Redis, Server, Shell, eventually, list, repository};
use serde_json::json;

use crate::fixtures::backups::Operator;

const LAST_SUCCESS: &str = "holdfast_backup_last_success_seconds";

fn wait_until_overdue_is(server: &Server, expected: bool) -> Result<()> {
    eventually(|| {
        let found = server.admin().get("/findings")?;
        let is_found = list(&found["findings"])
            .iter()
            .any(|one| one["code"] == "backup_overdue");
        ensure!(
            is_found == expected && server.metric("holdfast_backup_overdue")? == u64::from(expected),
            "{found}"
        );
        Ok(())
    })
}

/// Runs the command of the timer's unit against the first server, with the role `backup`. All servers must learn of it.
fn check_reported(servers: &[Server]) -> Result<()> {
    let token = eventually(|| servers[0].admin().create_operator("cron", "backup", &[], false))?;
    let mut operator = Operator::of(&servers[0])?;
    operator.shell = Shell::of(&servers[0]).token(&token);
    ensure!(eventually(|| servers[0].metric(LAST_SUCCESS))? == 0);
    let unit = fs::read_to_string(repository().join("deploy/holdfast-backup.service"))?;
    let line = unit
        .lines()
        .find_map(|line| line.strip_prefix("ExecStart=/usr/bin/holdfast "));
    let line = line
        .context("no ExecStart")?
        .replace("${BACKUP_FROM}", &servers[0].control_url())
        .replace("${BACKUP_TO}", "backups")
        .replace("${BACKUP_KEEP} $BACKUP_OPTIONS", "7d --unencrypted");
    eventually(|| {
        let (_, said) = operator.exits(0, &line)?;
        // The test's directories are all on one file system.
        let mut lines = said.lines().filter(|line| !line.contains("same file system"));
        ensure!(!lines.any(|line| line.contains("warning")), "{said}");
        Ok(())
    })?;
    eventually(|| {
        for server in servers {
            ensure!(server.metric(LAST_SUCCESS)? > 0);
        }
        Ok(())
    })
}

#[test]
fn every_node_knows_of_a_backup_with_the_role_backup() -> Result<()> {
    check_reported(&Trio::form_from(&Launch::managed(), |_, launch| launch)?.nodes)
}

#[test]
fn every_instance_knows_of_a_backup_of_partitions_with_the_role_backup() -> Result<()> {
    let redis = Redis::start(&[])?;
    let start = || Server::start(Launch::managed().variable("HOLDFAST_REDIS_URL", &redis.url()));
    let instances = [start()?, start()?, start()?];
    instances[0].add_partitions(3)?;
    check_reported(&instances)
}

#[test]
fn a_backup_is_overdue_without_a_recent_report_and_a_report_outlasts_a_restart() -> Result<()> {
    let mut server = Server::start(Launch::dev().variable("HOLDFAST_BACKUP_EXPECT_EVERY", "1s"))?;
    wait_until_overdue_is(&server, true)?;
    let report = json!({ "backup": "a\nb" });
    ensure!(server.admin().try_call("POST /backup/report", &report)?.0 == 400);
    Operator::of(&server)?.back_up()?;
    server.kill()?;
    server.set_variable("HOLDFAST_BACKUP_EXPECT_EVERY", "1h");
    server.restart()?;
    ensure!(eventually(|| server.metric(LAST_SUCCESS))? > 0);
    wait_until_overdue_is(&server, false)?;
    server.kill()?;
    server.set_variable("HOLDFAST_BACKUP_EXPECT_EVERY", "1s");
    server.restart()?;
    wait_until_overdue_is(&server, true)?;
    let (said, _) = Operator::of(&server)?.exits(0, "status")?;
    ensure!(said.contains("a backup is overdue: the last one was "), "{said}");
    Ok(())
}
