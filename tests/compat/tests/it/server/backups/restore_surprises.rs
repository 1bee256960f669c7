//! By default, a restore calls no webhooks, runs no schedules, and chooses no empty backup.

use std::fs;

use anyhow::{Context, Result, ensure};
use harness::{Launch, Redis, Server, eventually, list};
use serde_json::{Value, json};

use crate::fixtures::backups::Operator;
use crate::fixtures::webhook_endpoint::Endpoint;

fn launch() -> Launch {
    Launch::managed().variable("HOLDFAST_TOPICS_WEBHOOK_ALLOW", "127.0.0.1")
}

/// Subscribes a webhook that needs no confirmation.
fn subscribe(server: &Server, endpoint: &Endpoint) -> Result<()> {
    let key = server.admin().create_key("shop", json!({}))?;
    let rest = server.rest().key(&key);
    eventually(|| rest.post("/webhook/events", json!({ "url": endpoint.url }))).map(drop)
}

/// Backs up a server with a delivery in flight, an unconfirmed subscription, and an active and a paused schedule. Then kills it.
fn production() -> Result<(Operator, [Endpoint; 2])> {
    let mut server = Server::start(launch())?;
    let endpoints = [Endpoint::new()?, Endpoint::new()?];
    let operator = Operator::of(&server)?;
    operator.run("tenant create shop --account 111122223333")?;
    operator.run("topic create events --tenant shop")?;
    operator.run("queue create exports --tenant shop")?;
    operator.run("schedule set exports/often --every 1s --payload 1 --tenant shop")?;
    operator.run("schedule set exports/off --every 1s --payload 1 --paused --tenant shop")?;
    operator.run(&format!("sub create events {} --tenant shop", endpoints[1].url))?;
    subscribe(&server, &endpoints[0])?;
    operator.run("topic publish events --body old --tenant shop")?;
    let _unanswered = [endpoints[0].next()?, endpoints[1].next()?];
    operator.back_up()?;
    server.kill()?;
    for endpoint in &endpoints {
        while !matches!(endpoint.try_next(), Ok(None)) {}
    }
    Ok((operator, endpoints))
}

/// Returns the names of the paused schedules of the queue `exports`.
fn paused_schedules(operator: &Operator) -> Result<Vec<String>> {
    let listed = operator.run("schedule list exports --tenant shop")?;
    let paused = list(&listed["schedules"])
        .iter()
        .filter(|one| one["paused"] == true);
    Ok(paused
        .filter_map(|one| Some(one["name"].as_str()?.to_owned()))
        .collect())
}

fn check_no_finding(server: &Server) -> Result<()> {
    eventually(|| {
        let findings = server.admin().get("/findings")?;
        ensure!(!findings.to_string().contains("restore_paused"), "{findings}");
        Ok(())
    })
}

/// Checks that a critical finding names the command that `restore` has printed, and runs that command.
fn resume(server: &Server, restored: &Value) -> Result<Value> {
    let command = restored["activity"]["resume"][0].as_str().context("no command")?;
    let finding = server.admin().wait_for_finding("restore_paused")?;
    assert_eq!(finding["level"], "critical");
    assert_eq!(finding["remedy"], command);

    let resumed = Operator::of(server)?.run(command.trim_start_matches("holdfast "))?;
    check_no_finding(server)?;
    Ok(resumed)
}

/// Checks that a trial server calls nobody until the command that `restore` has printed is run.
fn check_paused(trial: &Server, restored: &Value, [confirmed, pending]: &[Endpoint; 2]) -> Result<()> {
    let operator = Operator::of(trial)?;
    let witness = Endpoint::new()?;
    // A new webhook shows when the sender has had its chance.
    subscribe(trial, &witness)?;
    operator.run("topic publish events --body new --tenant shop")?;
    witness.next()?.answer("200 OK")?;
    ensure!(confirmed.try_next()?.is_none() && pending.try_next()?.is_none());
    assert_eq!(paused_schedules(&operator)?, ["off", "often"]);

    let tags = trial.admin().post(
        "/tenants/shop/sqs/ListQueueTags",
        json!({ "QueueUrl": "exports" }),
    )?;
    ensure!(!tags.to_string().contains("restore"), "{tags}");

    let exports = trial.admin().get("/queues/shop/exports")?;
    assert_eq!(exports["outlook"]["state"], "restore_paused");
    assert_eq!(exports["outlook"]["level"], "critical");

    let resumed = resume(trial, restored)?;
    let counts = ["webhooks", "confirmations", "schedules"].map(|field| resumed[field].clone());
    assert_eq!(json!(counts), json!([2, 1, 1]));
    confirmed.next()?;
    assert_eq!(pending.next()?.json()?["Type"], "SubscriptionConfirmation");
    assert_eq!(paused_schedules(&operator)?, ["off"]);
    Ok(())
}

/// Restores the newest backup into a new server, and returns the server and the command's document.
fn restore(operator: &Operator, launch: Launch) -> Result<(Server, Value)> {
    let mut restored = Value::Null;
    let mut server = Server::start_prepared(launch, |new| {
        restored = operator.run(&format!("restore backups --data-dir {}", new.display()))?;
        operator
            .run(&format!("verify --deep {}", new.display()))
            .map(drop)
    })?;
    server.wait_until_ready()?;
    Ok((server, restored))
}

#[test]
fn a_restored_server_calls_nobody_until_it_is_resumed() -> Result<()> {
    let (operator, endpoints) = production()?;
    for line in [
        "restore backups --data-dir live --dry-run",
        "restore backups --data-dir live",
    ] {
        let (printed, _) = operator.exits(0, line)?;
        ensure!(
            printed.contains("2 webhooks with 1 message to deliver, and 1 schedule"),
            "{printed}"
        );
        ensure!(printed.contains("holdfast restore --resume\n"), "{printed}");
    }

    let (mut trial, restored) = restore(&operator, launch())?;
    trial.kill()?;
    trial.restart()?;
    check_paused(&trial, &restored, &endpoints)
}

#[test]
fn restored_partitions_call_nobody_until_they_are_resumed() -> Result<()> {
    let (operator, endpoints) = production()?;
    let redis = Redis::start(&[])?;
    let restored = operator.run(&format!("restore backups --partitions 2 --redis {}", redis.url()))?;
    let trial = Server::start(launch().variable("HOLDFAST_REDIS_URL", &redis.url()))?;
    check_paused(&trial, &restored, &endpoints)
}

#[test]
fn a_restored_account_calls_nobody_until_it_is_resumed() -> Result<()> {
    let (mut operator, endpoints) = production()?;
    let trial = Server::start(launch())?;
    operator.shell.endpoint = trial.sqs_url();
    let (printed, _) = operator.exits(0, "restore backups --account shop --dry-run")?;
    ensure!(printed.contains("would pause 2 webhooks"), "{printed}");

    check_paused(
        &trial,
        &operator.run("restore backups --account shop")?,
        &endpoints,
    )
}

#[test]
fn a_schedule_that_an_operator_pauses_after_the_restore_stays_paused() -> Result<()> {
    let (operator, _endpoints) = production()?;
    let (trial, restored) = restore(&operator, launch())?;
    let operator = Operator::of(&trial)?;

    operator.run("schedule pause exports/often --tenant shop")?;
    resume(&trial, &restored)?;

    assert_eq!(paused_schedules(&operator)?, ["off", "often"]);
    Ok(())
}

#[test]
fn a_restored_server_starts_no_schedule_of_its_configuration_file() -> Result<()> {
    let (operator, _endpoints) = production()?;
    let path = operator.home.path().join("holdfast.toml");
    let declare = |names: &[&str]| {
        let table = |name: &&str| {
            format!(
                "[[schedule]]\naccount = '111122223333'\nqueue = 'exports'\nname = '{name}'\nevery = '1h'\npaused = false\n"
            )
        };
        fs::write(&path, names.iter().map(table).collect::<String>())
    };

    declare(&["new", "off", "often"])?;
    let configured = launch().variable("HOLDFAST_CONFIG", &path.to_string_lossy());
    let (mut trial, restored) = restore(&operator, configured)?;
    eventually(|| {
        let paused = paused_schedules(&Operator::of(&trial)?)?;
        ensure!(paused == ["new", "off", "often"], "{paused:?}");
        Ok(())
    })?;
    trial.kill()?;
    trial.restart()?;
    assert_eq!(paused_schedules(&Operator::of(&trial)?)?, ["new", "off", "often"]);

    resume(&trial, &restored)?;
    trial.stop()?;
    declare(&["later", "new", "off", "often"])?;
    trial.restart()?;

    let operator = Operator::of(&trial)?;
    eventually(|| operator.run("schedule show exports/later --tenant shop"))?;
    assert_eq!(paused_schedules(&operator)?, [""; 0]);
    Ok(())
}

#[test]
fn restored_queues_call_nobody_until_they_are_resumed() -> Result<()> {
    // Under `--dev`, the name of a deleted queue is free at once.
    let server = Server::start(launch().argument("--dev"))?;
    let endpoint = Endpoint::new()?;
    let operator = Operator::of(&server)?;
    operator.run("tenant create shop --account 111122223333")?;
    operator.run("queue create exports --tenant shop")?;
    operator.run("schedule set exports/hourly --every 1h --tenant shop")?;
    subscribe(&server, &endpoint)?;

    let queues = server.admin().get("/queues")?;
    let mut names = list(&queues["queues"])
        .iter()
        .filter_map(|queue| queue["name"].as_str());
    let hook = names
        .find(|name| name.starts_with("sns-hook-"))
        .context("no webhook")?;
    operator.run(&format!("queue pause {hook} --tenant shop"))?;
    operator.run("topic publish events --body old --tenant shop")?;
    operator.back_up()?;

    // The webhook's queue is emptied, and the other queue is created again without its schedule.
    operator.run(&format!("queue resume {hook} --tenant shop"))?;
    endpoint.next()?.answer("200 OK")?;
    operator.run("queue delete exports --tenant shop --yes")?;
    operator.run("queue create exports --tenant shop")?;

    let line = format!("restore backups --account shop --queue exports --queue {hook}");
    let restored = eventually(|| operator.run(&line))?;
    assert_eq!(paused_schedules(&operator)?, ["hourly"]);
    ensure!(endpoint.try_next()?.is_none());

    let resumed = resume(&server, &restored)?;
    assert_eq!(resumed["webhooks"], 1);
    assert_eq!(resumed["schedules"], 1);
    endpoint.next().map(drop)
}

#[test]
fn a_restore_does_not_choose_the_backup_of_a_lost_disk() -> Result<()> {
    let mut first = Server::managed()?;
    let second = Server::managed()?;
    let mut operator = Operator::of(&first)?;
    operator.run("tenant create shop --account 111122223333")?;
    operator.run("key create --tenant shop")?;
    operator.run("operator create alice --role admin")?;
    operator.run("send orders --create --body kept --tenant shop")?;
    operator.back_up()?;
    first.kill()?;
    first.restart()?;
    operator.shell.endpoint = first.sqs_url();
    let good = operator.back_up()?;
    let (_, said) = operator.exits(0, "restore backups --data-dir one")?;
    ensure!(!said.contains("history"), "{said}");

    // The schedule goes on after the loss, and applications create their queues again.
    operator.shell.endpoint = second.sqs_url();
    for step in [
        "tenant create shop --account 111122223333",
        "queue create orders --tenant shop",
    ] {
        operator.run(step)?;
        operator.back_up()?;
        for line in [
            "restore backups --data-dir two",
            "restore backups --account shop",
            "export orders --from-backup backups --to two",
        ] {
            let (_, said) = operator.exits(5, line)?;
            ensure!(said.contains(&format!("--backup {good} ")), "{said}");
        }
    }
    ensure!(!operator.home.path().join("two").exists());
    ensure!(operator.run(&format!("restore backups --data-dir two --backup {good}"))?["messages"] == 1);

    operator.run("send orders --body new --tenant shop")?;
    operator.back_up()?;
    let (_, said) = operator.exits(0, "restore backups --data-dir three")?;
    ensure!(said.contains("another history") && said.contains(&good), "{said}");
    Ok(())
}

#[test]
fn another_history_is_noticed_although_it_has_more_entries() -> Result<()> {
    let first = Server::dev()?;
    let second = Server::dev()?;
    let mut operator = Operator::of(&first)?;
    operator.run("send orders --create --body kept")?;
    operator.back_up()?;
    for number in 0..20 {
        second.sqs().create_queue(&format!("q{number}"), json!({}))?;
    }
    operator.shell.endpoint = second.sqs_url();
    operator.back_up()?;
    operator.exits(5, "restore backups --data-dir new").map(drop)
}
