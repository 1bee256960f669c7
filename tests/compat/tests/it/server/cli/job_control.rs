//! Controlling the jobs of a queue from the command line: groups, lifetimes, limits, and actions with only an access key.

use std::fs;

use anyhow::{Context, Result, ensure};
use harness::{Launch, Scratch, Server, Shell};
use serde_json::{Value, json};

use crate::fixtures::jobs::{Caller, account};

/// An account with the queue `q`, and a shell that has only the account's key.
struct Application<'a> {
    caller: Caller<'a>,
    shell: Shell,
}

impl<'a> Application<'a> {
    fn new(server: &'a Server) -> Result<Self> {
        let key = account(server, "shop", 1)?;
        let shell = Shell::of(server).key(&key);
        shell.done("queue create q")?;

        let caller = Caller(server, key);
        Ok(Self { caller, shell })
    }

    fn get(&self, path: &str) -> Result<Value> {
        self.caller.done(&format!("GET {path}"), &Value::Null)
    }

    /// Submits a job to the otherwise idle queue, and fails the job permanently.
    fn quarantine(&self, id: &str, group: &str) -> Result<()> {
        self.shell.done(&format!("jobs submit q/{id} --group {group}"))?;
        let claimed = self
            .caller
            .done("POST /claims/q", &json!({ "wait_seconds": 20 }))?;

        let report = json!({ "lease": claimed["jobs"][0]["lease"], "class": "permanent" });
        self.caller.done(&format!("POST /jobs/q/{id}/fail"), &report)?;
        Ok(())
    }

    /// Returns the ids of the jobs that `jobs list q` prints with these options.
    fn ids(&self, options: &str) -> Result<Vec<String>> {
        ids_of(&self.shell.json(&format!("jobs list q {options}"))?)
    }
}

fn ids_of(page: &Value) -> Result<Vec<String>> {
    let jobs = page["jobs"].as_array().context("no jobs")?;
    let mut ids: Vec<_> = jobs
        .iter()
        .filter_map(|job| job["id"].as_str())
        .map(str::to_owned)
        .collect();
    ids.sort();
    Ok(ids)
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "no {part:?} in {text}");
}

#[test]
fn a_key_acts_on_the_jobs_of_one_group_after_a_count() -> Result<()> {
    let server = Server::managed()?;
    let application = Application::new(&server)?;
    let shell = &application.shell;
    application.quarantine("failed-a", "a")?;
    application.quarantine("failed-b", "b")?;

    // The group `a` has more jobs than one call of the server acts on.
    for batch in 0..11 {
        let job =
            |number| json!({ "id": format!("a-{batch}-{number}"), "group": "a", "delay_seconds": 3_600 });
        let jobs: Vec<_> = (0..100).map(job).collect();
        application
            .caller
            .done("POST /jobs/q", &json!({ "jobs": jobs }))?;
    }
    shell.done("jobs submit q/later-b --group b --delay 1h")?;

    let extent = "cancel 1100 jobs of q in account 200000000001";
    shell.fails("jobs cancel q --group a", 5, extent)?;
    assert_has(&shell.done("jobs cancel q --group a --dry-run --yes")?, extent);
    shell.fails("jobs cancel q --group c --yes", 4, "nothing to cancel")?;
    shell.fails("jobs cancel q/later-b --group a --yes", 2, "--group")?;
    shell.fails("jobs cancel q --group a --rate 5/s --yes", 6, "token")?;
    assert_eq!(application.get("/jobs/q")?["counts"]["queued"], 1_101);

    assert_eq!(shell.json("jobs cancel q --group a --yes")?["done"], 1_100);
    assert_eq!(application.ids("--state queued")?, ["later-b"]);

    shell.done("jobs discard q --group a --yes")?;
    assert_eq!(application.ids("--state quarantined")?, ["failed-b"]);

    assert_has(&shell.done("jobs run q --all --yes")?, "run completed for 1 job");
    assert_eq!(application.get("/jobs/q")?["due"], 1);
    Ok(())
}

#[test]
fn a_key_acts_on_several_ids_and_skips_jobs_in_other_states() -> Result<()> {
    let server = Server::managed()?;
    let application = Application::new(&server)?;
    let shell = &application.shell;
    application.quarantine("failed", "a")?;
    for id in ["one", "two", "two-more"] {
        shell.done(&format!("jobs submit q/{id}"))?;
    }

    shell.fails("jobs cancel q/one q/two", 5, "cancel 2 jobs of q")?;
    assert_has(
        &shell.done("jobs cancel q/one q/two --dry-run")?,
        "would cancel 2 jobs",
    );
    shell.fails("jobs discard q/failed q/missing q/one --yes", 3, "2 of 3")?;
    assert_eq!(application.ids("--state discarded")?, ["failed"]);
    assert_eq!(application.ids("--state queued")?, ["one", "two", "two-more"]);

    shell.done("jobs cancel q/one q/two --yes")?;
    assert_eq!(application.ids("--state queued")?, ["two-more"]);
    Ok(())
}

#[test]
fn a_key_pauses_a_queue_and_lists_the_jobs_that_wait_for_it() -> Result<()> {
    let server = Server::managed()?;
    let application = Application::new(&server)?;
    let shell = &application.shell;
    for job in ["a", "b --delay 1h", "c", "d"] {
        shell.done(&format!("jobs submit q/{job}"))?;
    }

    shell.done("queue pause q --dry-run")?;
    assert_eq!(application.get("/jobs/q")?["paused"], false);
    assert_eq!(shell.json("queue pause q")?["state"], "paused");

    let page = shell.json("jobs list q --waiting-for paused --limit 2")?;
    assert_eq!(ids_of(&page)?, ["a", "c"]);
    assert_eq!(page["next"], "c");
    assert_eq!(ids_of(&shell.json("jobs list --waiting-for scheduled")?)?, ["b"]);

    assert_eq!(shell.done("queue resume q")?, "q is resumed\n");
    assert!(application.ids("--waiting-for paused")?.is_empty());
    Ok(())
}

#[test]
fn a_key_with_scopes_controls_no_queue() -> Result<()> {
    let server = Server::managed()?;
    let application = Application::new(&server)?;
    application.shell.done("jobs submit q/a")?;

    let key = Shell::operator(&server).json("key create --tenant shop --scope send:q")?;
    let text = |name: &str| key[name].as_str().context("no key");
    let sender = Shell::of(&server)
        .variable("HOLDFAST_ACCESS_KEY_ID", text("access_key_id")?)
        .variable("HOLDFAST_SECRET_ACCESS_KEY", text("secret_access_key")?);

    for line in [
        "jobs cancel q --all --yes",
        "jobs run q --all --dry-run",
        "queue pause q",
    ] {
        sender.exits(line, 6)?;
    }
    assert_eq!(application.ids("--state queued")?, ["a"]);
    Ok(())
}

#[test]
fn lists_replays_and_operations_honour_the_group() -> Result<()> {
    let server = Server::managed()?;
    let application = Application::new(&server)?;
    let operator = Shell::operator(&server);
    for group in ["a", "b", "c", "d"] {
        application.quarantine(group, group)?;
    }

    assert_eq!(application.ids("--group b")?, ["b"]);
    assert_has(&application.shell.done("jobs list q")?, "GROUP");
    for shell in [&application.shell, &operator] {
        assert_eq!(ids_of(&shell.json("jobs list --group b")?)?, ["b"]);
    }

    operator.done("jobs discard --group a --yes")?;
    operator.done("jobs replay --group b --yes")?;
    assert_eq!(application.ids("--state quarantined")?, ["c", "d"]);

    let replay = application.shell.json("jobs replay q --group c --yes")?;
    assert_eq!(replay["to_replay"], 1);
    assert_eq!(replay["group"], "c");

    // With one job, the option names the group of the new payload.
    application
        .shell
        .fails("jobs replay q/d --group e", 2, "payload")?;
    application.shell.done("jobs replay q/d --group e --payload 2")?;
    assert_eq!(application.get("/jobs/q/d")?["group"], "e");
    Ok(())
}

#[test]
fn a_submission_fails_if_its_id_belongs_to_a_job_that_will_not_run() -> Result<()> {
    let server = Server::managed()?;
    let application = Application::new(&server)?;
    let shell = &application.shell;

    application.quarantine("failed", "a")?;
    shell.fails("jobs submit q/failed --group a", 5, "job_quarantined")?;
    shell.done("jobs discard q/failed --yes")?;
    shell.fails("jobs submit q/failed --group a", 5, "job_ended")?;

    shell.done("jobs submit q/album --delay 1h")?;
    assert_has(&shell.done("jobs submit q/album --delay 1h")?, "already exists");
    shell.done("jobs cancel q/album --yes")?;
    shell.fails("jobs submit q/album --delay 1h", 5, "--replace")
}

#[test]
fn a_job_shows_its_replaced_payload_with_its_group_expiry_and_metadata() -> Result<()> {
    let server = Server::managed()?;
    let shell = Application::new(&server)?.shell;
    let debounce = "--unique-key doc --unique-until started --replace --group acme --expires 1h";

    shell.done(&format!("jobs submit q/a --payload 1 {debounce}"))?;
    let replaced = shell.done(&format!(
        "jobs submit q --payload 2 --metadata request=r-42 {debounce}"
    ))?;
    assert_has(&replaced, "q/a has the new payload");
    let rejected = shell.exits("jobs submit q --unique-key doc --replace", 2)?;
    assert_has(&rejected, "--unique-until");

    let shown = shell.done("jobs show q/a --payload")?;
    for line in [
        "group            acme",
        "expires at",
        "payload          2",
        r#"{"request":"r-42"}"#,
    ] {
        assert_has(&shown, line);
    }
    ensure!(!shell.done("jobs show q/a")?.contains("r-42"));
    assert_has(&shell.done("jobs timeline q/a")?, "a later submission");
    Ok(())
}

#[test]
fn an_edit_of_a_schedule_keeps_its_expiry_until_it_is_unset() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    shell.done("queue create q")?;
    shell.done("schedule set q/s --every 1h --expires 5m --unique-key k --unique-until ended")?;

    shell.done("schedule edit q/s --every 2h --max-attempts 7 --kind k")?;
    let audit = server.admin().get("/audit")?.to_string();
    ensure!(audit.contains("max_attempts set to 7"), "{audit}");
    ensure!(!audit.contains("metadata changed"), "{audit}");

    let shown = shell.done("schedule show q/s")?;
    assert_has(&shown, "expires seconds  300");
    assert_has(&shown, "unique until     ended");

    shell.done("schedule edit q/s --unset expires")?;
    ensure!(!shell.done("schedule show q/s")?.contains("expires"));
    Ok(())
}

#[test]
fn a_shorter_quarantine_needs_a_confirmation_and_other_limits_stay() -> Result<()> {
    let server = Server::managed()?;
    let application = Application::new(&server)?;
    let shell = &application.shell;
    shell.done("jobs limits q --rate-per-group 5/2s --quarantine 30d")?;
    application.quarantine("failed", "a")?;

    let printed = shell.done("jobs limits q --concurrency 3")?;
    assert_has(&printed, "rate per group         5/2s");
    assert_has(&printed, "quarantine             30d");

    shell.done("jobs limits q --quarantine 40d")?;
    shell.fails("jobs limits q --quarantine 1d", 5, "it has 1 quarantined job")?;
    assert_eq!(application.get("/limits/q")?["quarantine_seconds"], 40 * 86_400);

    shell.done("jobs limits q --quarantine none")?;
    shell.fails("jobs limits q --quarantine 1d", 5, "--yes")?;
    assert_eq!(
        shell.json("jobs limits q --quarantine 1d --yes")?["quarantine_seconds"],
        86_400
    );
    Ok(())
}

#[test]
fn definitions_carry_limits_and_lifetimes_and_confirm_a_shorter_quarantine() -> Result<()> {
    let server = Server::managed()?;
    let application = Application::new(&server)?;
    let operator = Shell::operator(&server);
    let shell = &application.shell;
    shell.done("jobs limits q --rate-per-group 5/2s --quarantine 30d")?;
    shell.done("schedule set q/default --cron @yearly --expires 5m --unique-key k")?;
    shell.done("schedule set q/ended --cron @yearly --unique-key l --unique-until ended")?;

    let exported = operator.done("definitions export")?;
    let document: Value = serde_json::from_str(&exported)?;
    assert_eq!(document["schedules"][0]["settings"]["expires_seconds"], 300);
    assert_eq!(document["schedules"][0]["settings"]["unique_until"], "failed");
    assert_eq!(document["schedules"][1]["settings"]["unique_until"], "ended");

    shell.done("jobs limits q --clear")?;
    shell.done("schedule delete q/default --yes")?;
    shell.done("schedule delete q/ended --yes")?;
    application.quarantine("failed", "a")?;

    let folder = Scratch::new("job-control")?;
    let file = folder.path().join("definitions.json");
    fs::write(&file, exported)?;
    let import = format!("definitions import {}", file.display());

    operator.fails(&import, 5, "discards older ones")?;
    let (status, _) = server.admin().try_call("POST /definitions", &document)?;
    assert_eq!(status, 409);
    assert_eq!(application.get("/limits/q")?["quarantine_seconds"], Value::Null);

    operator.done(&format!("{import} --yes"))?;
    let imported: Value = serde_json::from_str(&operator.done("definitions export")?)?;
    assert_eq!(imported["queues"], document["queues"]);
    assert_eq!(imported["schedules"], document["schedules"]);

    let limits = &server.admin().get("/queues/shop/q")?["limits"];
    assert_eq!(limits["rate_per_group"], json!({ "jobs": 5, "per_seconds": 2 }));
    assert_eq!(limits["quarantine_seconds"], 30 * 86_400);
    Ok(())
}

#[test]
fn a_configured_schedule_has_an_expiry() -> Result<()> {
    let folder = Scratch::new("job-control")?;
    let file = folder.path().join("holdfast.toml");
    fs::write(
        &file,
        "[[schedule]]\nname = 's'\nqueue = 'q'\ncron = '@yearly'\nexpires = '5m'",
    )?;

    let server = Server::start(
        Launch::dev()
            .argument("--config")
            .argument(file.to_string_lossy()),
    )?;
    assert_eq!(
        server.admin().get("/schedules")?["schedules"][0]["expires_seconds"],
        300
    );
    Ok(())
}
