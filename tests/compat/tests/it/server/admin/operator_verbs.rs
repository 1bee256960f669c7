//! The verbs of operators against a real server: text for people, one document for programs.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::thread;

use anyhow::{Context, Result, ensure};
use harness::{Launch, Scratch, Server, Shell, Signer};
use serde_json::{Value, json};

#[test]
fn an_operator_gives_a_team_its_account_and_key() -> Result<()> {
    let server = Server::managed()?;
    Shell::of(&server).fails("tenant list", 6, "needs the operator token")?;
    let shell = Shell::operator(&server);
    let control = server.control_url();
    let create = format!("tenant create acme --account 200000000001 --max-queues 2 --endpoint {control}");
    let tenant = shell.json(&create)?;
    ensure!(
        tenant["account"] == "200000000001" && tenant["quotas"]["queues"] == 2,
        "{tenant}"
    );
    shell.fails(&create, 5, "exists")?;
    let key = shell.json(&format!(
        "key create --tenant acme --expires 90d --endpoint {control}"
    ))?;
    let text = |name: &str| key[name].as_str().context("a key");
    let signer = Signer::new(text("access_key_id")?, text("secret_access_key")?);
    let (status, _) = signer.call(
        server.sqs_address(),
        "CreateQueue",
        &json!({ "QueueName": "orders" }),
    )?;
    ensure!(status == 200);
    let shell = shell
        .variable("AWS_ACCESS_KEY_ID", &signer.id)
        .variable("AWS_SECRET_ACCESS_KEY", &signer.secret);
    shell.done(&["send", "orders", "--body", "{\"id\":42}"])?;
    shell.done("queue pause orders")?;
    ensure!(shell.json("receive orders")?["messages"] == json!([]));
    let shown = shell.done("peek orders --tenant acme --reveal")?;
    ensure!(
        shown.contains("visible") && shown.contains("{\"id\":42}"),
        "{shown}"
    );
    let status = shell.done("status")?;
    ensure!(status.contains("orders") && status.contains("paused"), "{status}");
    let top = shell.done("top --count 2 --every 1 --json")?;
    let looks = top.lines().map(serde_json::from_str::<serde_json::Value>);
    let looks = looks.collect::<Result<Vec<_>, _>>()?;
    ensure!(looks.len() == 2 && looks[0]["queues"][0]["visible"] == 1, "{top}");
    ensure!(looks[1]["queues"][0]["sent_per_second"] == 0.0, "{top}");
    shell.done("queue resume orders")?;
    shell.done("tenant set-quota acme --max-rps 200 --max-bytes 1MiB")?;
    let limited = shell.json("tenant set-quota acme --max-rps none")?;
    ensure!(
        limited["quotas"]["queues"] == 2 && limited["quotas"]["bytes"] == 1_048_576,
        "the others stay: {limited}"
    );
    ensure!(limited["quotas"]["requests_per_second"].is_null(), "{limited}");
    shell.fails("tenant set-quota acme", 2, "no limit was given")?;
    shell.fails("tenant suspend acme", 5, "(1 queue, 1 message)")?;
    let tenants = shell.done("tenant list")?;
    ensure!(tenants.contains("1/2"), "use beside limit: {tenants}");
    shell.fails("tenant show acmee", 4, "did you mean acme?")?;
    shell.fails(&["key", "revoke", &signer.id], 5, "--yes")?;
    shell.done(&["key", "revoke", &signer.id, "--yes"])?;
    shell.fails("queue list", 6, "security token")?;
    let definitions = shell.done("definitions export")?;
    let file = server.data_dir().join("definitions.json");
    std::fs::write(&file, definitions)?;
    let same = shell.done(&["definitions", "diff", file.to_str().context("a path")?])?;
    ensure!(same == "no differences\n", "{same}");
    shell.done("queue set orders --tenant acme --delay 7s")?;
    let differs = shell.exits(&["definitions", "diff", file.to_str().context("a path")?], 1)?;
    ensure!(differs.contains("DelaySeconds"), "{differs}");
    Ok(())
}

#[test]
fn an_operation_is_watched_to_its_end() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    shell.done("queue create dead")?;
    shell.done("queue create orders --dlq dead --max-receives 2")?;
    for body in ["a", "b", "c"] {
        shell.done(&["send", "dead", "--body", body])?;
    }
    let last = shell.done("tail dead --lines 2 --count 0 --reveal")?;
    let bodies: Vec<_> = last.lines().filter_map(|line| line.split("  ").last()).collect();
    ensure!(bodies == ["b", "c"], "{last}");
    let newest = || -> Result<String> {
        let operations = shell.json("ops list")?;
        Ok(operations["operations"][0]["id"]
            .as_str()
            .context("an id")?
            .to_owned())
    };
    // Sent there and not moved there, they have nowhere to go back to.
    shell.done("redrive start dead --yes")?;
    shell.fails(&["ops", "watch", &newest()?], 1, "name a destination")?;
    shell.done("redrive start dead --to orders --rate 2/s --yes")?;
    let ended = shell.json(&["ops", "watch", &newest()?])?;
    let ended = &ended["operations"][0];
    ensure!(ended["state"] == "completed" && ended["done"] == 3, "{ended}");
    shell.fails("ops watch nothing", 4, "nothing")?;
    Ok(())
}

#[test]
fn messages_are_seen_as_they_come() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    shell.done("queue create orders")?;
    shell.done("send orders --body old")?;
    let seen = thread::scope(|scope| {
        let tail = scope.spawn(|| shell.json("tail orders --lines 0 --count 1 --reveal"));
        // Nobody knows when it has begun to look.
        while !tail.is_finished() {
            shell.done("send orders --body new")?;
        }
        tail.join().expect("it does not panic")
    })?;
    ensure!(seen["body"] == "new" && seen["receive_count"] == 0, "{seen}");
    Ok(())
}

#[test]
fn the_token_alone_is_enough_for_the_queues_of_an_account() -> Result<()> {
    let server = Server::managed()?;
    let shell = Shell::operator(&server);
    shell.fails("queue pause orders", 2, "--tenant")?;
    shell.done("tenant create acme --account 200000000001")?;
    let on = |line: &str| shell.done(&format!("{line} --tenant acme"));
    let created = on("queue create orders --dlq dead --max-receives 2")?;
    ensure!(
        created.lines().count() == 2,
        "the dead-letter queue too: {created}"
    );
    // As long as one account alone has queues it need not be named.
    for line in [
        "send orders --body m",
        "queue list",
        "peek orders",
        "tail orders --count 0",
        "check queue orders",
    ] {
        shell.done(line)?;
    }
    shell.done("queue create other --tenant 200000000002")?;
    shell.fails("peek orders", 2, "several accounts")?;
    on("queue pause orders")?;
    let listed = on("queue list")?;
    let line = listed.lines().find(|line| line.starts_with("orders"));
    ensure!(
        line.is_some_and(|line| line.ends_with("dead  paused  paused")),
        "{listed}"
    );
    ensure!(on("queue show orders")?.contains("state paused, oldest message"));
    on("queue resume orders")?;
    let moved = on("move orders dead")?;
    ensure!(moved.starts_with("moved 1 message "), "{moved}");
    on("redrive start dead --to orders --yes")?;
    on("queue purge dead --yes")?;
    let planned = on("queue delete dead --dry-run")?;
    ensure!(planned.contains("the dead-letter queue of orders"), "{planned}");
    shell.fails("queue show ordres --tenant acme", 4, "did you mean orders?")?;
    shell.fails("queue list --tenant acne", 4, "did you mean acme?")?;
    on("queue delete orders --yes")?;
    Ok(())
}

/// Returns the files below a folder with what is in them. Whoever looks at a data directory writes into the file of its lock.
fn files(folder: &Path) -> Result<BTreeMap<PathBuf, Vec<u8>>> {
    let mut all = BTreeMap::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            all.extend(files(&path)?);
            all.insert(path, Vec::new());
        } else if !path.ends_with("lock") {
            let content = fs::read(&path)?;
            all.insert(path, content);
        }
    }
    Ok(all)
}

/// Returns what a server says of everything that verbs can change.
fn state(shell: &Shell) -> Result<String> {
    let mut status = shell.json("status")?;
    for queue in status["queues"].as_array_mut().context("queues")? {
        let passes_with_time = |name: &str| name == "outlook" || name.ends_with("_per_second");
        let fields = queue.as_object_mut().context("a queue")?;
        fields.retain(|name, _| !passes_with_time(name));
        queue["oldest_age_seconds"] = Value::Null;
        queue["oldest_due_age_seconds"] = Value::Null;
        queue["last_received_seconds"] = Value::Null;
        // It is converted from the state clock, and may round to either second. `received_total` shows a receive.
        queue["last_received"] = Value::Null;
    }
    // They have ages, and follow from the queues and accounts.
    status["findings"] = Value::Null;
    // Looking makes requests, and those count.
    status["accounts"] = Value::Null;
    let mut tenants = shell.json("tenant list")?;
    tenants["unmanaged"] = Value::Null;
    for tenant in tenants["tenants"].as_array_mut().context("tenants")? {
        tenant["per_second"] = Value::Null;
    }
    let rest = [
        "audit",
        "key list --tenant acme",
        "ops list",
        "operator list",
        "definitions export",
    ];
    let rest = rest.iter().map(|line| shell.done(line));
    Ok(format!(
        "{status}\n{tenants}\n{}",
        rest.collect::<Result<String>>()?
    ))
}

/// Starts a development server with an issuer for roles. Its keys come from a file, so nothing is fetched.
fn with_issuer(folder: &Path) -> Result<Server> {
    let keys = folder.join("jwks.json");
    let config = folder.join("server.toml");
    fs::write(&keys, r#"{"keys":[]}"#)?;
    let issuer = "name = \"k8s\"\nurl = \"https://issuer.invalid\"\naudience = \"holdfast\"";
    fs::write(
        &config,
        format!("[[auth.issuers]]\n{issuer}\njwks_file = {keys:?}\n"),
    )?;
    Server::start(Launch::dev().variable("HOLDFAST_CONFIG", &config.to_string_lossy()))
}

/// Returns the verbs that have a dry run.
fn with_dry_run() -> impl Iterator<Item = &'static str> {
    let reference = include_str!("../../../../../../docs/reference/cli.md");
    let sections = reference.split("\n## holdfast ").skip(1);
    let has_it = |section: &&str| {
        let mut lines = section.lines();
        lines.any(|line| {
            let is_list = line.starts_with("[Shared options]") || line.starts_with("As for [");
            line.trim_start().starts_with("--dry-run") || is_list && line.contains("`--dry-run`")
        })
    };
    sections
        .filter(has_it)
        .filter_map(|section| section.lines().next())
}

#[test]
fn a_dry_run_of_any_verb_says_something_and_changes_nothing() -> Result<()> {
    let home = Scratch::new("home")?;
    let server = with_issuer(home.path())?;
    let folder = home.path().display().to_string();
    let shell = Shell::of(&server).variable("XDG_CONFIG_HOME", &folder);
    let url = server.control_url();
    let backups = format!("{folder}/backups");
    for line in [
        "queue create dead",
        "queue create orders --dlq dead --max-receives 2",
        "send orders --body m",
        "send dead --body m",
        "send held --create --body m",
        "receive held --visibility 1h",
        "queue create exports",
        "jobs submit exports/old",
        "schedule set exports/old --cron @yearly",
        "topic create news",
        "group create news old",
        "topic create kept --archive 7d",
        "group create kept old",
        "tenant create acme --account 200000000001 --max-queues 2",
        "operator create old --role admin",
        "role create old --tenant acme --issuer k8s --subject worker",
        &format!("context add prod --endpoint {url}"),
        &format!("context add other --endpoint {url}"),
        &format!(
            "backup create --unencrypted --to {backups} --endpoint {}",
            server.sqs_url()
        ),
        &format!("restore {backups} --data-dir {folder}/restored"),
        &format!("export orders --to {folder}/messages"),
    ] {
        shell.done(line)?;
    }
    let key = shell.json("key create --tenant acme")?;
    let key = key["access_key_id"].as_str().context("a key")?;
    let listed = shell.json(&["backup", "list", &backups])?;
    let backup = listed["backups"][0]["id"].as_str().context("a backup")?;
    let mut definitions: Value = serde_json::from_str(&shell.done("definitions export")?)?;
    definitions["queues"][0]["name"] = "another".into();
    fs::write(home.path().join("definitions"), definitions.to_string())?;
    let token = format!("hfj1-{}", "A".repeat(75));

    let lines = [
        "queue create new",
        "queue set orders --visibility 5s",
        "queue tag orders a=b",
        "queue pause orders",
        "queue resume orders",
        "queue purge orders",
        "queue delete orders",
        "send orders --body m",
        "receive orders --delete",
        "ack orders handle",
        "nack orders handle",
        "extend orders handle --by 1m",
        "redrive start dead --to orders",
        "messages move dead 1 --to orders",
        "messages delete dead --until 1",
        "messages release held 1",
        "operator create new --role admin",
        "operator remove old",
        "role create new --tenant acme --issuer k8s --subject worker",
        "role delete old --tenant acme",
        "seal rotate",
        "topic create new",
        "topic set kept --archive off",
        "sub replay kept old --from earliest",
        "topic publish news m",
        "topic delete news",
        "sub create news orders",
        "sub create news new --create",
        "sub set news news--old --raw=false",
        "sub delete news news--old",
        "group create news new",
        "group delete news old",
        "tenant create new --account 200000000002",
        "tenant set-quota acme --max-queues none",
        "tenant suspend acme",
        "tenant resume acme",
        "tenant delete acme",
        "key create --tenant acme",
        &format!("key rotate {key}"),
        &format!("key label {key} new"),
        &format!("key revoke {key}"),
        &format!("definitions import {folder}/definitions"),
        "ops cancel any",
        "redis accept-loss",
        "partition add",
        "partition move acme --to 1",
        "partition keep-copy acme --in 1",
        "partition rebalance",
        "jobs submit exports/new",
        "jobs cancel exports/old",
        "jobs discard exports/old",
        "jobs replay exports",
        "jobs run exports/old",
        "jobs signal exports/old approved --output true",
        "jobs send exports/old review --output true",
        "jobs limits exports --concurrency 2",
        "schedule set exports/new --every 1s",
        "schedule edit exports/old --every 1s",
        "schedule pause exports/old",
        "schedule resume exports/old",
        "schedule run exports/old",
        "schedule delete exports/old",
        "move orders dead",
        &format!("export orders --to {folder}/new --delete"),
        &format!("import {folder}/messages orders"),
        &format!("context add new --endpoint {url}"),
        "context use other",
        "context rm prod",
        &format!("cluster drain {url}"),
        &format!("cluster transfer {url}"),
        &format!("cluster add {url} --node n"),
        &format!("cluster remove {url} --node n --yes"),
        &format!("cluster token {url}"),
        &format!("cluster init --data-dir {folder}/restored --advertise 127.0.0.1:9"),
        &format!("cluster recover --data-dir {folder}/restored --advertise 127.0.0.1:9"),
        &format!("cluster join {url} --token {token} --data-dir {folder}/new --advertise 127.0.0.1:9"),
        &format!("backup create --unencrypted --to {folder}/new"),
        &format!("backup delete {backups} {backup}"),
        &format!("restore {backups} --data-dir {folder}/new"),
        &format!("repair {folder}/restored"),
    ];
    let before = (state(&shell)?, files(home.path())?);
    for line in lines {
        let (said, code) = shell.run(&format!("{line} --dry-run"))?;
        // The real thing would be refused too: there is no such handle, operation, quarantined job, seal key, cluster or Redis.
        let refused = [
            "ack",
            "nack",
            "extend",
            "ops",
            "seal",
            "jobs replay",
            "partition add",
            "partition move",
            "partition keep-copy",
            "cluster transfer",
            "cluster add",
            "cluster recover",
            "cluster remove",
            "cluster token",
        ];
        let is_refused = refused.iter().any(|verb| line.starts_with(verb));
        ensure!(!said.is_empty() && (code != 0) == is_refused, "{line}: {said}");
        let after = (state(&shell)?, files(home.path())?);
        ensure!(
            after == before,
            "{line} changed something: {said}\nbefore: {}\nafter: {}",
            before.0,
            after.0
        );
    }

    // This one reads the body, so the audit log gains an entry.
    let resend = "messages resend dead 1 --to orders --body new --delete-original --dry-run";
    ensure!(shell.done(resend)?.contains("would send"));
    for queue in ["dead", "orders"] {
        let left = shell.json(&["messages", "count", queue])?;
        ensure!(left["matches"] == 1, "{queue}: {left}");
    }

    // While a task runs, something changes all the time.
    for _ in 0..20 {
        shell.done("send dead --body m")?;
    }
    shell.done("redrive start dead --to orders --rate 1/s --yes")?;
    let said = shell.json("redrive cancel dead --dry-run")?;
    ensure!(
        said["schema"] == "holdfast.dry_run/v1" && said["action"] == "CancelMessageMoveTask",
        "{said}"
    );
    shell.done("redrive cancel dead")?;

    // The outbox verbs need a database: `outbox/dispatcher.rs` tries them.
    for verb in with_dry_run().filter(|verb| !verb.starts_with("outbox ")) {
        let is_tried = |line: &&str| *line == verb || line.starts_with(&format!("{verb} "));
        ensure!(
            ["redrive cancel", "messages resend"].contains(&verb) || lines.iter().any(is_tried),
            "{verb} was not tried"
        );
    }
    Ok(())
}

#[test]
fn definitions_of_any_size_are_imported() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    let account = "200000000001";
    let arn = |number| format!("arn:aws:sqs:us-east-1:{account}:q{number}");
    let tags: BTreeMap<_, _> = (0..50)
        .map(|key| (key.to_string(), "\u{1}".repeat(256)))
        .collect();
    let queue = |number| json!({ "account": account, "name": format!("q{number}"), "tags": tags });
    let filter = json!({ "kind": ["x".repeat(100_000)] }).to_string();
    let subscription = |number| json!({ "protocol": "sqs", "endpoint": arn(number), "attributes": { "FilterPolicy": filter } });
    let mut wanted = json!({
        "schema": "holdfast.definitions/v1",
        "tenants": [{ "account": account, "name": "acme", "quotas": { "queues": 2 } }],
        "queues": (0..30).map(queue).collect::<Vec<_>>(),
        "topics": [{ "account": account, "name": "news", "subscriptions": (0..25).map(subscription).collect::<Vec<_>>() }],
    });
    let redrive = json!({ "deadLetterTargetArn": arn(29), "maxReceiveCount": 3 });
    wanted["queues"][0]["attributes"] = json!({ "RedrivePolicy": redrive.to_string() });
    wanted["queues"][1]["attributes"] = json!({ "DelaySeconds": "-1" });
    let file = server.data_dir().join("definitions.json");
    let import = ["definitions", "import", file.to_str().context("a path")?];

    fs::write(&file, wanted.to_string().replace("protocol", "protokoll"))?;
    shell.fails(&import, 2, "protokoll")?;
    ensure!(!shell.done("definitions export")?.contains(account));

    fs::write(&file, wanted.to_string())?;
    let diff = || shell.run(&["definitions", "diff", import[2]]);
    assert_eq!(diff()?.0.matches("create_topic").count(), 1);
    shell.fails(&import, 2, "200000000001/q1: ")?;
    let (left, code) = diff()?;
    let expected = "create_queue 200000000001/q1\nwarning: an import would refuse 200000000001/q1: ";
    ensure!(
        code == 1 && left.starts_with(expected) && left.lines().count() == 2,
        "{left}"
    );

    fs::write(&file, wanted.to_string().replace(account, "200000000002"))?;
    shell.fails(&import, 2, "account 200000000001 has that name")
}
