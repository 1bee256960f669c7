//! What the verbs do with a store that works.

use std::fs;

use anyhow::{Context, Result, ensure};
use harness::cluster::LIMIT;
use harness::{Launch, Redis, Server, Stub, wait_for};
use serde_json::{Map, json};

use super::proxy::{is, reply};
use super::site::{CREATE, ENDPOINT, LIST, MARKER, Site, VERIFY};

fn has_marker(bytes: &[u8]) -> bool {
    String::from_utf8_lossy(bytes).contains(MARKER)
}

#[test]
fn every_verb_takes_s3_and_no_object_shows_a_message() -> Result<()> {
    let site = Site::start()?;
    site.check(&format!("{CREATE} --dry-run"), &[], 0, "would write")?;
    ensure!(site.store.get("prod/lock").is_err(), "the dry run has written");
    let first = site.json(CREATE)?;
    site.send(2, 0)?;
    let second = site.check(CREATE, &[], 0, "100 % of")?;
    ensure!(second.contains("2 of them new"), "{second}");
    ensure!(site.objects("")?.len() == 7 && !site.home.path().join("s3:").exists());
    for key in site.objects("")? {
        ensure!(!has_marker(&site.store.get(&key)?), "{key}");
    }

    // A prefix below another one is a directory of its own.
    let keyless = [("HOLDFAST_BACKUP_KEY", "")];
    site.check(
        &format!("{CREATE}/plain/ --unencrypted"),
        &keyless,
        0,
        "5 of them new",
    )?;
    let plain = site.store.keys("prod/plain")?;
    let pack = plain.iter().find(|key| key.ends_with(".pack"));
    ensure!(has_marker(&site.store.get(pack.context("no pack")?)?));
    let id = first["backup"]["id"].as_str().context("no id")?;
    site.check(
        &format!("backup delete s3://backups/prod {id} --yes"),
        &[],
        0,
        "deleted backup",
    )?;
    ensure!(site.json(LIST)?["backups"].as_array().map(Vec::len) == Some(1));
    site.check(VERIFY, &[], 0, "5 messages")?;
    site.check(&format!("{VERIFY}/plain"), &keyless, 0, "5 messages")?;
    site.check(&format!("{VERIFY}/plain"), &[], 6, "is not encrypted")?;
    for other in ["s3://backups", "s3://backups/größe+1=%20"] {
        site.check(&format!("backup create --to {other}"), &[], 0, "5 of them new")?;
        site.check(&format!("verify {other}"), &[], 0, "is intact")?;
    }

    site.check(
        &format!("export {MARKER} --from-backup s3://backups/prod --to exported"),
        &[],
        0,
        "5 messages",
    )?;
    let mut restored = Server::start_prepared(Launch::dev(), |new| {
        site.check("restore s3://backups/prod --data-dir new", &[], 0, "5 messages")?;
        Ok(fs::rename(site.home.path().join("new"), new)?)
    })?;
    restored.wait_until_ready()?;
    let messages = restored.sqs().receive(MARKER, 60)?;
    ensure!(
        messages.len() == 5 && messages.iter().all(|message| message["Body"] == MARKER),
        "{messages:?}"
    );
    Ok(())
}

#[test]
fn partitions_in_redis_are_restored_from_s3_and_backed_up_to_it() -> Result<()> {
    let mut site = Site::start()?;
    let redis = Redis::start(&[])?;
    site.json(CREATE)?;
    site.check(
        &format!("restore s3://backups/prod --redis {} --partitions 2", redis.url()),
        &[("HOLDFAST_DEV", "true")],
        0,
        "3 messages",
    )?;
    site.server = Server::start(Launch::dev().variable("HOLDFAST_REDIS_URL", &redis.url()))?;
    wait_for("both partitions", 2 * LIMIT, || Ok(site.json(CREATE).ok()))?;
    site.send(1, 0)?;
    let created = site.json(CREATE)?;
    ensure!(
        created["sent"]["contents"] == 1 && created["backup"]["partitions"][1].is_object(),
        "{created}"
    );
    site.check(VERIFY, &[], 0, "4 messages").map(drop)
}

#[test]
fn a_large_state_is_uploaded_in_parts_and_under_conditions_if_the_store_has_them() -> Result<()> {
    let site = Site::start()?;
    let tags: Map<_, _> = (0..50)
        .map(|number| (format!("{number:0128}"), json!("v".repeat(256))))
        .collect();
    let mut sqs = site.server.sqs();
    for number in 0..1_150 {
        sqs.call(
            "CreateQueue",
            json!({ "QueueName": format!("q{number}"), "tags": tags }),
        )?;
    }
    let store = site.store.address();
    let strict = Stub::start(move |request| {
        let creates = (is(&request, "PUT", "") && !is(&request, "PUT", "partNumber"))
            || is(&request, "POST", "uploadId");
        if creates && !request.head.contains("if-none-match: *") && !is(&request, "PUT", "/lock") {
            Ok(reply(403, ""))
        } else {
            request.forward(store)
        }
    })?;
    site.check(CREATE, &[(ENDPOINT, &strict.url())], 0, "")?;
    ensure!(site.store.get(&site.objects(".state")?[0])?.len() > 20 << 20);
    site.store.delete(&site.objects(".manifest")?[0])?;
    let unconditional = Stub::start(move |request| {
        if request
            .header("if-none-match")
            .or(request.header("if-match"))
            .is_some()
        {
            Ok(reply(501, "<Error><Code>NotImplemented</Code></Error>"))
        } else {
            request.forward(store)
        }
    })?;
    site.check(CREATE, &[(ENDPOINT, &unconditional.url())], 0, "")?;
    site.check(VERIFY, &[], 0, "1151 queues").map(drop)
}

#[test]
fn pruning_spares_a_lost_history_and_a_refused_delete_is_a_warning() -> Result<()> {
    let mut site = Site::start()?;
    let first = site.json(CREATE)?;
    let last = site.json(&format!("{CREATE} --keep 7d"))?;
    ensure!(last["pruned"] == json!({ "deleted": [], "kept": [] }), "{last}");
    // The server starts empty, and its log soon is longer than the lost one.
    site.server = Server::dev()?;
    site.server.sqs().create_queue(MARKER, json!({}))?;
    site.send(20, 0)?;
    let second = jiff::Timestamp::now().as_second();
    wait_for("the next second", LIMIT, || {
        Ok((jiff::Timestamp::now().as_second() > second).then_some(()))
    })?;

    let store = site.store.address();
    let protected = Stub::start(move |request| {
        if is(&request, "DELETE", "") {
            Ok(reply(403, "<Error><Code>AccessDenied</Code></Error>"))
        } else {
            request.forward(store)
        }
    })?;
    let prune = format!("{CREATE} --keep 0s");
    site.check(
        &prune,
        &[(ENDPOINT, &protected.url())],
        3,
        "warning: cannot delete all old backups",
    )?;
    ensure!(site.objects(".manifest")?.len() == 3);
    let pruned = &site.json(&prune)?["pruned"];
    ensure!(
        pruned["deleted"][0] == first["backup"]["id"] && pruned["kept"] == json!([last["backup"]["id"]]),
        "{pruned}"
    );
    ensure!(site.objects(".state")?.len() == site.objects(".manifest")?.len());
    site.check(VERIFY, &[], 0, "with 3 messages").map(drop)
}
