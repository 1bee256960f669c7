//! Schedules across queues and accounts: listing, finding and editing them, in every kind of deployment.

use anyhow::{Context, Result, ensure};
use harness::cluster::{LIMIT, Trio};
use harness::{Launch, Redis, Server, Shell, wait_for};
use serde_json::{Value, json};

const INPUT: &str = "{ \"id\": 12345678901234567890123,\r\n \"to\": \"private\" }";
const NIGHTLY: &str = "/schedules/shop/exports/nightly";
const STORED: &str = "/tenants/shop/schedules/exports/nightly";

fn names(document: &Value, list: &str) -> Vec<String> {
    let rows = document[list].as_array().into_iter().flatten();
    rows.filter_map(|row| row["name"].as_str().map(str::to_owned))
        .collect()
}

/// A definition in which no field has its default.
fn definition() -> Value {
    json!({
        "cron": "0 3 29 2 *", "timezone": "Asia/Tokyo", "missed": "all", "overlap": "skip", "paused": false, "kind": "export",
        "body": INPUT, "payload_version": 4, "max_attempts": 3, "group": "g", "timeout_seconds": 90, "backoff": { "factor": 3 },
        "unique_key": "private-key", "unique_until": "started", "metadata": { "team": "private-team" },
    })
}

fn fill(server: &Server) -> Result<()> {
    let admin = server.admin();
    for (account, name) in [("200000000001", "shop"), ("200000000002", "media")] {
        admin.post("/tenants", json!({ "account": account, "name": name }))?;
    }
    for (tenant, queue, name) in [
        ("media", "clips", "night-cut"),
        ("shop", "mail", "digest"),
        ("shop", "exports", "nightly"),
    ] {
        admin.post(
            &format!("/tenants/{tenant}/sqs/CreateQueue"),
            json!({ "QueueName": queue }),
        )?;
        let path = format!("/tenants/{tenant}/schedules/{queue}/{name}");
        wait_for("the nodes to agree on a feature level", LIMIT, || {
            let (status, answer) = admin.try_call(&format!("PUT {path}"), &definition())?;
            ensure!(status != 400, "{answer}");
            Ok((status < 300).then_some(()))
        })?;
    }
    admin.post(&format!("{STORED}/run"), json!({ "id": "first" }))?;
    admin
        .post("/tenants/shop/jobs/exports/first/cancel", json!({}))
        .map(drop)
}

fn list_find_and_edit(server: &Server) -> Result<()> {
    let admin = server.admin();
    let first = admin.get("/schedules?max=2")?;
    ensure!(
        names(&first, "schedules") == ["nightly", "digest"] && first["total"] == 3,
        "{first}"
    );
    ensure!(first["schedules"][0]["last"]["state"] == "cancelled", "{first}");
    ensure!(!first.to_string().contains("private"), "{first}");
    let after = first["next"].as_str().context("no next page")?;
    let second = admin.get(&format!("/schedules?max=2&after={after}"))?;
    ensure!(
        names(&second, "schedules") == ["night-cut"] && second["next"].is_null(),
        "{second}"
    );
    for (filter, expected) in [
        ("tenant=media", "night-cut"),
        ("queue=mail", "digest"),
        ("text=TLY", "nightly"),
    ] {
        assert_eq!(
            names(&admin.get(&format!("/schedules?{filter}"))?, "schedules"),
            [expected]
        );
    }
    assert_eq!(
        names(&admin.get("/find?text=NIGHT")?, "results"),
        ["nightly", "night-cut"]
    );

    let mut expected = admin.post(&format!("{STORED}/pause"), json!({}))?;
    expected["cron"] = "0 4 29 2 *".into();
    admin.patch(NIGHTLY, json!({ "cron": "0 4 29 2 *" }))?;
    assert_eq!(admin.get(STORED)?, expected);
    assert_eq!(
        admin.get(&format!("{NIGHTLY}?reveal=true"))?["revealed"]["input"],
        INPUT
    );
    let declared_again = admin.put(STORED, definition())?;
    ensure!(
        declared_again["paused"] == true,
        "an application's start has undone the pause"
    );
    Ok(())
}

#[test]
fn a_follower_lists_finds_and_edits_them() -> Result<()> {
    let trio = Trio::form_from(&Launch::managed(), |_, launch| launch)?;
    let follower = &trio.nodes[(trio.leader()? + 1) % trio.nodes.len()];
    fill(follower)?;
    list_find_and_edit(follower)
}

#[test]
fn every_instance_covers_all_partitions() -> Result<()> {
    let redis = Redis::start(&[])?;
    let start = || Server::start(Launch::managed().variable("HOLDFAST_REDIS_URL", &redis.url()));
    let instances = [start()?, start()?, start()?];
    instances[0].add_partitions(3)?;
    wait_for("all partitions", LIMIT, || {
        let list = instances[0].admin().get("/partitions")?;
        let all = list["partitions"].as_array().context("no partitions")?;
        Ok((all.len() == 4 && all.iter().all(|one| one["available"] == true)).then_some(()))
    })?;
    fill(&instances[0])?;
    let placed = instances[0].admin().get("/partitions/accounts")?["accounts"].take();
    assert_ne!(placed[0]["partition"], placed[1]["partition"]);
    instances.iter().try_for_each(list_find_and_edit)
}

#[test]
fn an_edit_respects_rights_and_a_bad_one_changes_nothing() -> Result<()> {
    let server = Server::managed()?;
    let admin = server.admin();
    fill(&server)?;
    list_find_and_edit(&server)?;
    let token = admin.create_operator("ana", "operator", &["shop"], false)?;
    let ask = |request: &str, body| server.admin().token(&token).try_call(request, &body);
    assert_eq!(ask("GET /schedules", Value::Null)?.1["total"], 2);
    assert_eq!(
        names(&ask("GET /find?text=night", Value::Null)?.1, "results"),
        ["nightly"]
    );
    assert_eq!(ask("GET /schedules?after=x", Value::Null)?.0, 400);
    assert_eq!(ask("PATCH /schedules/shop/exports/other", json!({}))?.0, 404);
    let reveal = format!("{NIGHTLY}?reveal=true");
    assert_eq!(ask(&format!("GET {reveal}"), Value::Null)?.0, 403);

    let before = admin.get(&reveal)?;
    for bad in [
        json!({ "cron": "often", "kind": "new" }),
        json!({ "cron": null }),
        json!({ "cron": "@daily", "every_seconds": 5 }),
        json!({ "paused": false }),
        json!({ "knid": null }),
    ] {
        let (status, answer) = ask(&format!("PATCH {NIGHTLY}"), bad)?;
        ensure!(
            status == 400 && !answer.to_string().contains("private"),
            "{answer}"
        );
    }
    assert_eq!(admin.get(&reveal)?, before);
    let (_, edited) = ask(
        &format!("PATCH {NIGHTLY}"),
        json!({ "every_seconds": 600, "kind": null }),
    )?;
    ensure!(
        edited["every_seconds"] == 600 && edited["cron"].is_null() && edited["kind"].is_null(),
        "{edited}"
    );
    ensure!(!edited.to_string().contains("private"), "{edited}");
    assert_eq!(admin.get(&reveal)?["revealed"], before["revealed"]);
    let audit = admin.get("/audit")?.to_string();
    ensure!(
        audit.contains("schedule.reveal") && audit.contains("every_seconds set to 600"),
        "{audit}"
    );
    Ok(())
}

#[test]
fn the_command_line_lists_all_with_a_token_or_a_key_and_edits_one() -> Result<()> {
    let server = Server::managed()?;
    let mut shell = Shell::operator(&server);
    assert_eq!(shell.done("schedule list")?, "no schedules\n");
    fill(&server)?;
    let list = shell.done("schedule list")?;
    ensure!(
        list.lines().count() == 4 && list.contains("media") && list.contains("cancelled"),
        "{list}"
    );
    assert_eq!(
        names(&shell.json("schedule list --tenant media")?, "schedules"),
        ["night-cut"]
    );
    ensure!(shell.done("find digest")?.contains("schedule"));

    let edit = "schedule edit exports/nightly --tenant shop";
    shell.fails(edit, 2, "nothing to change")?;
    shell.fails(&format!("{edit} --cron often --dry-run"), 2, "cron")?;
    shell.done(&format!("{edit} --kind other --dry-run"))?;
    shell.done(&format!(
        "{edit} --payload [98765432109876543210987] --unset unique-key"
    ))?;
    let shown = shell.done("schedule show exports/nightly --tenant shop --payload")?;
    let expected = [
        "Asia/Tokyo",
        "private-team",
        "[98765432109876543210987]",
        "cancelled",
    ];
    ensure!(expected.iter().all(|text| shown.contains(text)), "{shown}");
    ensure!(
        !shown.contains("private-key") && !shown.contains("other"),
        "{shown}"
    );

    let key = server.admin().create_key("shop", json!({}))?;
    shell.variables = vec![
        ("AWS_ACCESS_KEY_ID", key.id.clone()),
        ("AWS_SECRET_ACCESS_KEY", key.secret.clone()),
    ];
    let list = shell.done("schedule list")?;
    ensure!(
        list.lines().count() == 3 && list.contains("digest") && !list.contains("night-cut"),
        "{list}"
    );
    Ok(())
}
