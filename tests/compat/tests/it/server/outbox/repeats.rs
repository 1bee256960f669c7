//! Rows that share an id or a unique key: repeats, conflicts and replacements.

use anyhow::{Context, Result, ensure};
use harness::cluster::LIMIT;
use harness::wait_for;
use holdfast_worker::{NewJob, UniqueUntil};
use serde_json::{Value, json};

use super::dispatcher::Setup;
use crate::fixtures::gateway::Fault;

const INSERT: &str = "insert into holdfast_outbox (queue, job_id, kind, payload, options) values";
const REPLACING: &str = r#"'{"unique_key":"k","unique_until":"started","replace":true}'"#;

pub(super) fn all_scenarios(setup: &Setup) -> Result<()> {
    another_payload_for_an_id_is_a_conflict(setup).context("conflicts")?;
    the_server_compares_a_row_with_a_suffix(setup).context("suffixes")?;
    ended_ids_are_repeats_and_other_kinds_are_refused(setup).context("ended ids")?;
    the_last_replacement_wins(setup).context("replacements")?;
    a_slow_dispatcher_restores_no_old_payload(setup).context("slow dispatcher")?;
    setup.sql("delete from holdfast_outbox where queue like 'again-%'")
}

fn payload(setup: &Setup, job: &str) -> Result<Value> {
    Ok(setup.server.rest().get(&format!("/jobs/{job}?payload=true"))?["payload"].take())
}

fn wait_for_refused(setup: &Setup, rows: u32) -> Result<()> {
    let is_reached = || Ok((setup.count("refusal like 'job_conflict%'")? == rows).then_some(()));
    wait_for("conflicts", LIMIT, is_reached)?;
    setup.wait_for_unpublished(rows)
}

fn another_payload_for_an_id_is_a_conflict(setup: &Setup) -> Result<()> {
    setup.server.sqs().create_queue("again-library", json!({}))?;
    let job = |kind: &str, total: u32| NewJob::new(kind, &json!({ "total": total })).map(|job| job.id("a"));
    let enqueue = |job: &NewJob| setup.enqueue("again-library", job, true);
    let check = || -> Result<()> {
        ensure!(!enqueue(&job("ship", 1)?)?);
        for other in [
            job("ship", 2)?,
            job("bill", 1)?,
            job("ship", 1)?.payload_version(2),
        ] {
            let error = enqueue(&other).err().context("the job was dropped")?;
            ensure!(error.to_string().contains("job_conflict"), "{error}");
        }
        assert_eq!(setup.count("queue = 'again-library'")?, 1);
        Ok(())
    };

    ensure!(enqueue(&job("ship", 1)?)?);
    check().context("pending")?;

    let _dispatcher = setup.dispatcher("--interval 0.01")?;
    setup.wait_for_unpublished(0)?;
    check().context("published")
}

fn the_server_compares_a_row_with_a_suffix(setup: &Setup) -> Result<()> {
    setup.server.sqs().create_queue("again-sql", json!({}))?;
    setup.sql(&format!(
        r#"{INSERT} ('again-sql', 'a', 'k', '{{"x":1,"y":2}}', null), ('again-sql', 'a again:1', 'k', '{{"y": 2, "x": 1}}', null),
        ('again-sql', 'a again:2', 'k', '3', null), ('again-sql', 'a/inbox/notes/n', '@call', '1', null),
        ('again-sql', 'a/inbox/notes/n again:1', '@call', '1', null)"#
    ))?;

    let _dispatcher = setup.dispatcher("--interval 0.01")?;
    wait_for_refused(setup, 1)?;

    assert_eq!(setup.outbox("status")?["refused"][0]["job_id"], "a again:2");
    assert_eq!(payload(setup, "again-sql/a")?, json!({ "x": 1, "y": 2 }));
    assert_eq!(setup.server.rest().get("/jobs/again-sql/a")?["unread"], 1);
    assert_eq!(setup.outbox("drop again-sql/a --yes")?["rows"], 1);
    Ok(())
}

fn ended_ids_are_repeats_and_other_kinds_are_refused(setup: &Setup) -> Result<()> {
    setup.server.sqs().create_queue("again-ended", json!({}))?;
    let rest = setup.server.rest();
    for (id, until) in [("frees", "failed"), ("holds", "ended")] {
        let job = json!({ "kind": "k", "payload": 1, "unique_key": id, "unique_until": until });
        rest.put(&format!("/jobs/again-ended/{id}"), job)?;
        let lease = rest.post("/claims/again-ended", json!({}))?["jobs"][0]["lease"].take();
        let failure = json!({ "lease": lease, "class": "permanent", "code": "no" });
        rest.post(&format!("/jobs/again-ended/{id}/fail"), failure)?;
    }
    rest.put(
        "/jobs/again-ended/cancelled",
        json!({ "kind": "k", "payload": 1 }),
    )?;
    rest.post("/jobs/again-ended/cancelled/cancel", json!({}))?;

    setup.sql(&format!(
        r#"{INSERT} ('again-ended', 'cancelled', 'k', '1', null), ('again-ended', 'frees', 'k', '1', null),
        ('again-ended', 'new', 'k', '1', '{{"unique_key":"frees","expires_seconds":3600}}'),
        ('again-ended', 'blocked', 'k', '1', '{{"unique_key":"holds"}}'),
        ('again-ended', 'foreign', 'other', '1', '{{"unique_key":"frees"}}')"#
    ))?;
    let dispatcher = setup.dispatcher("--interval 0.01")?;
    wait_for_refused(setup, 1)?;

    dispatcher.wait_for("again-ended/blocked was not added, because the quarantined job holds")?;
    assert_eq!(dispatcher.output()?.matches("was not added").count(), 1);
    assert_eq!(rest.get("/jobs/again-ended/new")?["expires_seconds"], 3600);
    assert_eq!(setup.drain("again-ended")?, ["new"]);
    assert_eq!(setup.outbox("drop again-ended/foreign --yes")?["rows"], 1);
    Ok(())
}

fn the_last_replacement_wins(setup: &Setup) -> Result<()> {
    setup.server.sqs().create_queue("again-replace", json!({}))?;
    let enqueue = |id: &str, payload: u32| {
        let job = NewJob::new("k", &payload)?.id(id).unique_key("k");
        setup.enqueue(
            "again-replace",
            &job.unique_until(UniqueUntil::Started).replace(),
            true,
        )
    };

    enqueue("a", 1)?;
    setup.sql(&format!(
        "{INSERT} ('again-replace', 'in valid', 'k', '2', {REPLACING})"
    ))?;
    for (id, payload) in [("b", 3), ("a", 4), ("c", 5), ("a", 1)] {
        enqueue(id, payload)?;
    }
    let _both = [
        setup.dispatcher("--interval 0.01")?,
        setup.dispatcher("--interval 0.01")?,
    ];
    setup.wait_for_unpublished(1)?;
    assert_eq!(payload(setup, "again-replace/a")?, 1);

    setup.sql("update holdfast_outbox set job_id = 'valid' where job_id = 'in valid'")?;
    assert_eq!(setup.outbox("retry again-replace")?["rows"], 1);
    setup.wait_for_unpublished(0)?;
    assert_eq!(payload(setup, "again-replace/a")?, 1);

    assert_eq!(setup.drain("again-replace")?, ["a"]);
    assert_eq!(setup.outbox("replay again-replace --since 1h --yes")?["rows"], 1);
    setup.wait_for_unpublished(0)?;
    ensure!(setup.drain("again-replace")?.is_empty());
    Ok(())
}

fn a_slow_dispatcher_restores_no_old_payload(setup: &Setup) -> Result<()> {
    setup.server.sqs().create_queue("again-slow", json!({}))?;
    let slow = setup.dispatcher("--interval 0.01")?;
    setup.gateway.set(Fault::Hang);
    setup.sql(&format!(
        "{INSERT} ('again-slow', 'a', 'k', '1', {REPLACING}), ('again-slow', 'b', 'k', '2', {REPLACING})"
    ))?;
    setup.gateway.wait_for_failures(1)?;

    // The slow dispatcher has read both rows, so the other one must not publish them before its turn.
    let direct = format!("--interval 0.01 --endpoint {}", setup.server.sqs_url());
    let _fast = setup.dispatcher(&direct)?;
    assert_eq!(setup.outbox("status")?["pending"], 2);

    drop(slow);
    setup.gateway.set(Fault::None);
    setup.wait_for_unpublished(0)?;
    assert_eq!(payload(setup, "again-slow/a")?, 2);
    Ok(())
}
