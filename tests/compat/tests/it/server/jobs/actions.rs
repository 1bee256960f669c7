//! Finding failed jobs by their error or input, and acting on many at once, through the admin API and the command line.

use std::ops::Range;

use anyhow::{Context, Result, ensure};
use harness::cluster::{LIMIT, Trio};
use harness::{Admin, Server, Shell, TOKEN, run_over_redis, wait_for};
use serde_json::{Value, json};

const ACTIONS: &str = "/tenants/shop/job-actions";

/// The account `shop` with its queues, as an admin sees it.
struct Shop {
    admin: Admin,
    shell: Shell,
}

impl Shop {
    fn at(server: &Server) -> Self {
        Self {
            admin: server.admin(),
            shell: Shell::at(&server.control_url()).token(TOKEN),
        }
    }

    fn create(server: &Server) -> Result<Self> {
        let shop = Self::at(server);
        wait_for("an account", LIMIT, || {
            Ok(shop
                .admin
                .post("/tenants", json!({ "name": "shop", "account": "200000000001" }))
                .ok())
        })?;
        shop.run("queue create q --dlq dead --max-receives 2 --tenant shop")?;
        shop.run("queue create other --tenant shop")?;
        Ok(shop)
    }

    fn run(&self, line: &str) -> Result<String> {
        self.shell.done(line)
    }

    /// Runs the last command that a text suggests.
    fn follow(&self, printed: &str, more: &str) -> Result<String> {
        let (_, command) = printed.rsplit_once("holdfast ").context("a command")?;
        self.run(&format!("{command} {more}"))
    }

    fn ids(&self, options: &str) -> Result<Vec<String>> {
        let page = self.shell.json(&format!("jobs list {options}"))?;
        let mut ids = column(&page["jobs"], "id");
        ids.sort();
        Ok(ids)
    }

    fn submit(&self, queue: &str, ids: Range<usize>) -> Result<()> {
        let job = |id| json!({ "id": format!("j{id}"), "kind": "mail", "group": "g", "payload": format!("User{id}@x") });
        for jobs in ids.map(job).collect::<Vec<_>>().chunks(100) {
            let path = format!("/tenants/shop/jobs/{queue}");
            let body = json!({ "jobs": jobs });
            // A cluster may change its leader at any time, and a submission is safe to repeat.
            let (status, answer) = self
                .admin
                .clone()
                .retrying()
                .try_call(&format!("POST {path}"), &body)?;
            ensure!(status == 200, "{status} {answer}");
        }
        Ok(())
    }

    /// Fails the next job of a queue, and returns its id.
    fn fail(&self, queue: &str, code: &str, retry_after: u32) -> Result<String> {
        let claim = json!({ "worker": "w", "max": 1, "wait_seconds": 10 });
        let job = &self.admin.post(&format!("/tenants/shop/claims/{queue}"), claim)?["jobs"][0];
        let id = job["id"].as_str().context("a job")?;
        let failure = json!({
            "lease": job["lease"], "class": "transient", "code": code, "retry_after_seconds": retry_after,
            "message": format!("secret {code}"), "stack": "at main",
        });
        self.admin
            .post(&format!("/tenants/shop/jobs/{queue}/{id}/fail"), failure)?;
        Ok(id.to_owned())
    }

    /// Submits a job that runs out of attempts, the last time with this code.
    fn exhaust(&self, id: usize, code: &str) -> Result<()> {
        self.submit("q", id..id + 1)?;
        self.fail("q", "Early", 0)?;
        self.fail("q", code, 0).map(drop)
    }

    fn replay(&self, plan: &Value) -> Result<()> {
        let path = "/tenants/shop/quarantine/q/replay";
        self.admin.post(path, plan.clone())?;
        wait_for("the replay", LIMIT, || {
            Ok((self.admin.get(path)?["status"] == "completed").then_some(()))
        })
    }

    fn operation(&self, started: &Value, holds: impl Fn(&Value) -> bool) -> Result<Value> {
        let path = format!("/operations/{}", started["id"].as_str().context("an id")?);
        // An interruption shows after 30 seconds of silence.
        wait_for("the operation", 3 * LIMIT, || {
            Ok(self.admin.get(&path).ok().filter(&holds))
        })
    }

    fn count(&self, state: &str) -> Result<Value> {
        Ok(self.admin.get("/tenants/shop/jobs/q?max=1")?["counts"][state].take())
    }
}

fn column(rows: &Value, field: &str) -> Vec<String> {
    let rows = rows.as_array().into_iter().flatten();
    rows.filter_map(|row| row[field].as_str().map(str::to_owned))
        .collect()
}

#[test]
fn jobs_are_grouped_listed_and_replayed_by_their_last_error() -> Result<()> {
    let server = Server::managed()?;
    let mut shop = Shop::create(&server)?;
    for (id, code) in ["KeyError", "ConnectionError", "ConnectionError", "OSError"]
        .iter()
        .enumerate()
    {
        shop.exhaust(id, code)?;
    }
    shop.submit("other", 9..10)?;
    assert_eq!(shop.ids("--code ConnectionError")?, ["j1", "j2"]);
    assert_eq!(shop.ids("q --code max_attempts")?.len(), 4);
    assert!(shop.ids("--code Early")?.is_empty());
    let groups = &shop.admin.get("/quarantine")?["groups"];
    assert_eq!(
        column(groups, "error_code"),
        ["ConnectionError", "KeyError", "OSError"]
    );
    assert_eq!(column(groups, "reason"), ["max_attempts"; 3]);
    assert_eq!(groups[0]["replay"]["code"], "ConnectionError");
    let shown = shop.follow(&shop.run("jobs show q/j0")?, "")?;
    for text in [
        "mail",
        "secret KeyError",
        "max_attempts",
        "at main",
        "Early: secret Early",
    ] {
        ensure!(shown.contains(text), "{text}: {shown}");
    }
    let revealed = shop.admin.get("/jobs/shop/q/j0?reveal=true")?;
    assert_eq!(
        column(&revealed["revealed"]["earlier_errors"], "message"),
        ["secret Early"]
    );
    for path in ["/jobs/shop/q/j0", "/tenants/shop/jobs/q/j0"] {
        ensure!(!shop.admin.get(path)?.to_string().contains("secret Early"));
    }
    shop.follow(&shop.run("jobs quarantine")?, "--yes")?;
    wait_for("the replay", LIMIT, || {
        Ok((shop.ids("q --state queued")? == ["j1", "j2"]).then_some(()))
    })?;
    shop.run("jobs replay q --stop")?;
    shop.run("jobs discard --code OSError --yes")?;
    assert_eq!(shop.ids("--state discarded")?, ["j3"]);

    let key = shop.admin.post("/tenants/shop/keys", json!({}))?;
    let text = |name: &str| key[name].as_str().unwrap_or_default().to_owned();
    shop.shell.variables = vec![
        ("AWS_ACCESS_KEY_ID", text("access_key_id")),
        ("AWS_SECRET_ACCESS_KEY", text("secret_access_key")),
    ];
    ensure!(shop.run("jobs list --limit 2")?.ends_with("more: --after q/j0\n"));
    assert_eq!(shop.ids("--after q/j0")?, ["j1", "j2", "j3"]);
    shop.follow(&shop.run("jobs quarantine")?, "--yes")?;
    wait_for("the replay", LIMIT, || {
        Ok((shop.count("quarantined")? == 0).then_some(()))
    })
}

#[test]
fn jobs_are_chosen_by_id_or_filter_after_a_count() -> Result<()> {
    let server = Server::managed()?;
    let shop = Shop::create(&server)?;
    shop.submit("q", 0..4)?;
    for code in ["Down", "Down", "Other", "Other"] {
        shop.fail("q", code, 3_600)?;
    }
    ensure!(
        shop.run("jobs run --code Down --dry-run")?
            .contains("would run 2 jobs")
    );
    for (line, code, says) in [
        ("jobs cancel q --all", 5, "cancel 4 jobs"),
        ("jobs cancel q --yes", 2, "no job is selected"),
        ("jobs cancel q/j0 --kind x --yes", 2, "--kind"),
        ("jobs cancel q/j0 q --yes", 2, "one queue"),
        ("jobs discard --all --yes", 4, "no quarantined job"),
    ] {
        shop.shell.fails(line, code, says)?;
    }
    for empty in [&[""][..], &["--tenant", ""], &["--kind", ""]] {
        assert_eq!(
            shop.shell
                .run(&[&["jobs", "cancel", "--all", "--yes"], empty].concat())?
                .1,
            2,
            "{empty:?}"
        );
    }
    assert_eq!(shop.count("waiting")?, 4);
    assert_eq!(shop.admin.get("/operations")?["total"], 0);
    shop.run("jobs run --state waiting --code Down --yes")?;
    assert_eq!(shop.ids("--state queued")?, ["j0", "j1"]);
    shop.shell
        .fails("jobs cancel q/j0 q/j3 q/missing --yes", 3, "1 of 3")?;
    assert_eq!(shop.ids("--state cancelled")?, ["j0", "j3"]);

    shop.run("queue create f.fifo --dlq dead.fifo --max-receives 1 --tenant shop")?;
    shop.submit("f.fifo", 5..15)?;
    let fail_all = || {
        (0..10)
            .map(|_| shop.fail("f.fifo", "Fifo", 0))
            .collect::<Result<Vec<_>>>()
    };
    let order = fail_all()?;
    shop.follow(
        &shop.run("jobs replay --code Fifo --rate 5/s --detach --yes")?,
        "",
    )?;
    assert_eq!(fail_all()?, order);
    Ok(())
}

#[test]
fn a_bulk_action_names_every_queue_that_it_touches() -> Result<()> {
    let server = Server::managed()?;
    let shop = Shop::create(&server)?;
    shop.submit("q", 0..85)?;
    shop.submit("other", 0..4)?;
    let account = &shop.admin.get("/job-matches?action=cancel")?["accounts"][0];
    let queues = json!([{ "queue": "q", "count": 85 }, { "queue": "other", "count": 4 }]);
    ensure!(
        account["tenant"] == "shop" && account["queues"] == queues,
        "{account}"
    );
    let extent = "cancel 89 jobs of q (85), other (4) in account 200000000001";
    shop.shell.fails("jobs cancel --all", 5, extent)?;
    ensure!(shop.run("jobs cancel --all --dry-run")?.contains(extent));
    shop.shell
        .fails("jobs cancel --id-contains j84", 5, "cancel 1 job of q in account")?;
    assert_eq!(shop.count("queued")?, 85);

    // A job of `flows` gets a child in `kids`, and that one a child in `other`.
    for queue in ["flows", "kids"] {
        shop.run(&format!("queue create {queue} --tenant shop"))?;
    }
    shop.submit("flows", 0..1)?;
    for (queue, below) in [("flows", "kids"), ("kids", "other")] {
        let claim = json!({ "wait_seconds": 20 });
        let job = &shop.admin.post(&format!("/tenants/shop/claims/{queue}"), claim)?["jobs"][0];
        let id = job["id"].as_str().context("a job")?;
        let child = json!({ "name": "c", "job": { "queue": below, "id": "child" } });
        let parts = json!({ "lease": job["lease"], "parts": [child] });
        shop.admin
            .post(&format!("/tenants/shop/jobs/{queue}/{id}/parts"), parts)?;
    }
    shop.submit("flows", 1..3)?;
    let account = &shop.admin.get("/job-matches?action=cancel&queue=flows")?["accounts"][0];
    assert_eq!(account["child_queues"], json!(["kids", "other"]));
    for (jobs, account) in [("flows --all", "200000000001"), ("flows/j0 flows/j1", "shop")] {
        let children = format!("unfinished children in kids, other of account {account} are cancelled too");
        shop.shell
            .fails(&format!("jobs cancel {jobs} --tenant shop"), 5, &children)?;
    }
    let childless = shop.run("jobs cancel flows/j1 flows/j2 --tenant shop --dry-run")?;
    ensure!(!childless.contains("children"), "{childless}");
    Ok(())
}

#[test]
fn suggested_commands_run_although_their_values_begin_with_a_hyphen() -> Result<()> {
    let server = Server::managed()?;
    let shop = Shop::create(&server)?;
    shop.run("queue create --dlq gone --max-receives 1 --tenant shop -- -rpc")?;
    shop.submit("-rpc", 0..1)?;
    for listing in ["jobs quarantine", "jobs quarantine --tenant shop -- -rpc"] {
        shop.fail("-rpc", "-32601", 0)?;
        let printed = shop.run(listing)?;
        ensure!(printed.contains("--code=-32601"), "{printed}");
        shop.follow(&printed.replace("jobs replay", "jobs replay --yes"), "")?;
        let job = shop
            .admin
            .post("/tenants/shop/claims/-rpc", json!({ "wait_seconds": 20 }))?;
        let lease = json!({ "lease": job["jobs"][0]["lease"], "seconds": 0 });
        shop.admin.post("/tenants/shop/jobs/-rpc/j0/snooze", lease)?;
        shop.run("jobs replay --stop --tenant shop -- -rpc")?;
    }
    Ok(())
}

#[test]
fn a_list_shows_the_start_of_inputs_and_errors_only_to_those_who_may_read_bodies() -> Result<()> {
    let server = Server::managed()?;
    let shop = Shop::create(&server)?;
    let long = format!("<b>\u{9b}2J\u{202e}\n{}", "é".repeat(300));
    let jobs = json!({ "jobs": [{ "id": "long", "body": long }] });
    shop.admin.post("/tenants/shop/jobs/other", jobs)?;
    shop.exhaust(1, "KeyError")?;
    shop.submit("q", 2..3)?;
    shop.run("jobs cancel q/j2 --tenant shop --yes")?;
    let revealed = |id: &str| {
        let mut page = shop
            .admin
            .get(&format!("/jobs?reveal=true&text={id}&max_age=10"))?;
        anyhow::Ok(page["jobs"].pointer_mut("/0/revealed").map(Value::take))
    };
    let excerpt = |input: Value, is_cut: bool, message: Value| {
        Some(json!({ "input": input, "input_is_cut": is_cut, "error_message": message }))
    };
    assert_eq!(
        revealed("j1")?,
        excerpt(json!("\"User1@x\""), false, json!("secret KeyError"))
    );
    assert_eq!(revealed("j2")?, excerpt(Value::Null, false, Value::Null));
    assert_eq!(revealed("long")?, excerpt(json!(long[..255]), true, Value::Null));
    let printed = shop.run("jobs list --show-inputs")?;
    ensure!(
        printed.contains("secret KeyError") && printed.contains(r"<b>\u009b2J\u202e\né"),
        "{printed}"
    );
    assert_eq!(printed.lines().count(), 4);
    let audit = shop.admin.get("/audit")?.to_string();
    ensure!(
        audit.matches("jobs.reveal").count() >= 2 && !audit.contains("User1"),
        "{audit}"
    );

    let token = shop.admin.create_operator("viewer", "viewer", &["shop"], false)?;
    let viewer = server.admin().token(&token);
    assert_eq!(viewer.try_call("GET /jobs?reveal=true", &Value::Null)?.0, 403);
    for path in ["/jobs", "/jobs/shop/q/j1", "/job-matches", "/tenants/shop/jobs/q"] {
        let shown = viewer.get(path)?.to_string();
        ensure!(!shown.contains("secret") && !shown.contains("User1"), "{shown}");
    }

    shop.run("queue purge q --tenant shop --yes")?;
    assert_eq!(revealed("j1")?, None);
    Ok(())
}

#[test]
fn jobs_are_searched_by_input_in_bounded_pages_by_those_who_may() -> Result<()> {
    let server = Server::managed()?;
    let shop = Shop::create(&server)?;
    shop.submit("q", 0..2_100)?;
    let page = shop.admin.get("/jobs?input=user7@")?;
    ensure!(
        page["searched"].as_u64() <= Some(2_000) && page["next"].is_string() && page["jobs"] == json!([]),
        "{page}"
    );
    assert_eq!(shop.ids("--input user7@")?, ["j7"]);
    assert_eq!(shop.ids("q --id-contains j20 --input @X --limit 500")?.len(), 111);
    shop.run("jobs cancel q --id-contains 77 --input user77@ --yes")?;
    assert_eq!(shop.ids("--state cancelled")?, ["j77"]);
    let audit = shop.admin.get("/audit")?.to_string();
    ensure!(
        audit.contains("jobs.search") && audit.contains("jobs.cancel") && !audit.contains("user7"),
        "{audit}"
    );

    shop.admin
        .post("/tenants", json!({ "name": "bank", "account": "200000000002" }))?;
    let person = |role: &str, account: &str| {
        shop.admin
            .create_operator(role, role, &[account], false)
            .map(|token| server.admin().token(&token))
    };
    let viewer = person("viewer", "shop")?;
    let stranger = person("operator", "bank")?;
    let all = json!({ "action": "cancel", "filter": {}, "until": u64::MAX });
    let get = |who: &Admin, path: &str| who.try_call(&format!("GET {path}"), &Value::Null);
    for path in ["/jobs?input=user", "/job-matches?input=user"] {
        assert_eq!(get(&viewer, path)?.0, 403);
    }
    assert_eq!(get(&viewer, "/job-matches")?.1["count"], 2_099);
    assert_eq!(get(&stranger, "/job-matches")?.1["count"], 0);
    assert_eq!(get(&stranger, "/operations")?.1["total"], 0);
    let id = &column(&shop.admin.get("/operations")?["operations"], "id")[0];
    assert_eq!(get(&stranger, &format!("/operations/{id}"))?.0, 404);
    for who in [viewer, stranger] {
        ensure!(matches!(
            who.try_call(&format!("POST {ACTIONS}"), &all)?.0,
            403 | 404
        ));
    }
    for (field, value) in [
        ("until", Value::Null),
        ("jobs", json!([])),
        ("rate", json!(0)),
        ("filter", json!({ "queue": "" })),
        ("filter", json!({ "input": "" })),
        ("filter", json!({ "code": "x" })),
    ] {
        let mut bad = all.clone();
        bad[field] = value;
        assert_eq!(
            server.admin().try_call(&format!("POST {ACTIONS}"), &bad)?.0,
            400,
            "{bad}"
        );
    }
    assert_eq!(shop.count("cancelled")?, 1);
    Ok(())
}

#[test]
fn the_replay_of_a_queue_takes_only_the_jobs_that_were_counted() -> Result<()> {
    let server = Server::managed()?;
    let shop = Shop::create(&server)?;
    shop.exhaust(0, "Down")?;
    shop.exhaust(1, "Down")?;
    // A dry run prints the request that would be sent after the prompt.
    let planned = shop.shell.json("jobs replay q --code Down --dry-run")?;
    shop.run("jobs discard q/j0 --yes")?;
    shop.exhaust(2, "Down")?;
    shop.replay(&planned["input"])?;
    assert_eq!(shop.ids("--state quarantined")?, ["j2"]);
    Ok(())
}

/// Starts actions at one node, and watches and cancels them at another.
fn check_progress_and_fence(shop: &Shop, watcher: &Shop) -> Result<()> {
    shop.submit("q", 0..1_000)?;
    let counted = &shop.admin.get("/job-matches?action=cancel&kind=mail")?["accounts"][0];
    assert_eq!(counted["count"], 1_000);
    let mut request =
        json!({ "action": "cancel", "filter": { "kind": "mail" }, "until": counted["until"], "rate": 5 });
    let slow = shop.admin.post(ACTIONS, request.clone())?;
    watcher.operation(&slow, |shown| shown["state"] == "running" && shown["done"] != 0)?;
    watcher.run(&format!("ops cancel {}", slow["id"].as_str().context("an id")?))?;
    let stopped = watcher.operation(&slow, |shown| shown["state"] == "cancelled")?;
    assert_eq!(shop.count("cancelled")?, stopped["done"]);

    shop.submit("q", 1_000..1_010)?;
    request["rate"] = 400.into();
    let rest = shop.admin.post(ACTIONS, request)?;
    shop.submit("q", 1_010..1_020)?;
    let ended = watcher.operation(&rest, |shown| shown["state"] == "completed")?;
    assert_eq!(ended["done"], ended["total"]);
    assert_eq!(
        shop.ids("q --state queued --tenant shop")?,
        (1_000..1_020).map(|id| format!("j{id}")).collect::<Vec<_>>()
    );
    assert_eq!(shop.ids("--input user1015@")?, ["j1015"]);
    Ok(())
}

#[test]
fn jobs_that_arrive_after_the_count_are_left_alone() -> Result<()> {
    let server = Server::managed()?;
    check_progress_and_fence(&Shop::create(&server)?, &Shop::at(&server))
}

#[test]
fn followers_run_and_cancel_actions_and_notice_an_interruption() -> Result<()> {
    let mut trio = Trio::form_with(&[("HOLDFAST_ADMIN_TOKEN", TOKEN)])?;
    let leader = trio.leader()?;
    let runner = (leader + 1) % 3;
    let watcher = (leader + 2) % 3;
    let shop = Shop::create(&trio.nodes[runner])?;
    check_progress_and_fence(&shop, &Shop::at(&trio.nodes[watcher]))?;
    shop.submit("other", 0..200)?;
    let started = shop.admin.post(
        ACTIONS,
        json!({ "action": "cancel", "filter": {}, "until": u64::MAX, "rate": 1 }),
    )?;
    trio.nodes[runner].kill()?;
    let ended = Shop::at(&trio.nodes[watcher]).operation(&started, |shown| shown["state"] != "running")?;
    ensure!(
        ended["state"] == "failed" && ended["error_code"] == "interrupted",
        "{ended}"
    );
    Ok(())
}

#[test]
fn actions_work_over_redis_with_partitions() -> Result<()> {
    run_over_redis(&[
        "server::jobs::actions::jobs_are_grouped",
        "server::jobs::actions::jobs_that_arrive",
    ])
}

#[test]
fn filters_work_over_redis_with_partitions() -> Result<()> {
    run_over_redis(&[
        "server::jobs::actions::jobs_are_chosen",
        "server::jobs::actions::jobs_are_searched",
    ])
}
