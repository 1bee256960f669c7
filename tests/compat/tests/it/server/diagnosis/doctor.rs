//! What `holdfast doctor` finds, and what `holdfast check` answers.

use anyhow::{Context, Result, ensure};
use harness::{Launch, Port, Server, Shell};
use serde_json::{Value, json};

use crate::fixtures::backups::Operator;

fn level<'a>(document: &'a Value, check: &str) -> Result<&'a str> {
    let mut findings = document["findings"].as_array().context("findings")?.iter();
    let finding = findings.find(|finding| finding["check"] == check);
    finding
        .and_then(|finding| finding["level"].as_str())
        .with_context(|| format!("{check}: {document}"))
}

#[test]
fn a_doctor_finds_what_is_wrong() -> Result<()> {
    let server = Server::start(Launch::dev().argument("--fsync").argument("off"))?;
    let mut shell = Shell::of(&server);
    let directory = server.data_dir().display().to_string();
    let document = shell.json(&["doctor", "--data-dir", &directory])?;
    ensure!(
        document["schema"] == "holdfast.doctor/v1" && document["failures"] == 0,
        "{document}"
    );
    for (check, expected) in [
        ("server", "ok"),
        ("clock", "ok"),
        ("ready", "ok"),
        ("durability", "warning"),
        ("version", "ok"),
        ("credentials", "ok"),
    ] {
        ensure!(level(&document, check)? == expected, "{check}: {document}");
    }
    level(&document, "data directory")?;
    level(&document, "disk")?;
    // The control port is as good.
    shell.endpoint = server.control_url();
    ensure!(shell.json("doctor")?["failures"] == 0);

    let closed = Port::reserve()?;
    shell.endpoint = format!("http://{}", closed.address());
    let (text, code) = shell.run("doctor --data-dir /nowhere")?;
    ensure!(
        code == 1 && text.contains(&format!("FAILED   {} does not answer", shell.endpoint)),
        "{code}: {text}"
    );
    ensure!(
        text.contains("try: start a server") && text.contains("no directory /nowhere"),
        "{text}"
    );

    let locked = Server::start(Launch::with_keys())?;
    shell.endpoint = locked.sqs_url();
    let (text, code) = shell.run("doctor --json")?;
    let document: Value = serde_json::from_str(&text)?;
    ensure!(
        code == 1 && level(&document, "credentials")? == "failure",
        "{code}: {text}"
    );
    Ok(())
}

#[test]
fn a_doctor_says_which_secrets_are_stored_as_they_are() -> Result<()> {
    for (seal_key, expected) in [(None, "warning"), (Some("any long text"), "none")] {
        let launch = Launch::dev();
        let launch = match seal_key {
            Some(key) => launch.variable("HOLDFAST_SEAL_KEY", key),
            None => launch,
        };
        let server = Server::start(launch)?;
        server.admin().create_account("shop", "111122223333")?;
        let document = Shell::of(&server).json("doctor")?;
        let found = level(&document, "secrets").unwrap_or("none");
        ensure!(found == expected, "{seal_key:?}: {document}");
    }
    Ok(())
}

#[test]
fn a_doctor_fails_while_the_seal_key_locks_clients_out() -> Result<()> {
    let mut server = Server::start(Launch::dev().variable("HOLDFAST_SEAL_KEY", "the first"))?;
    let account = json!({ "account": "111122223333", "name": "shop" });
    server.admin().post("/tenants", account)?;
    server.admin().create_key("shop", json!({}))?;
    for (seal_key, rejected) in [("another", 1), ("the first", 0)] {
        server.stop()?;
        server.set_variable("HOLDFAST_SEAL_KEY", seal_key);
        server.restart()?;
        let series = format!("\nholdfast_access_keys_rejected {rejected}\n");
        ensure!(server.get("/metrics")?.text().contains(&series), "{seal_key}");
        let (said, _) = Shell::of(&server).run("doctor")?;
        ensure!(said.contains("rejects 1 access key") == (rejected == 1), "{said}");
    }
    Ok(())
}

#[test]
fn doctor_exits_with_3_if_it_cannot_read_the_findings() -> Result<()> {
    let server = Server::managed()?;
    server.admin().create_account("shop", "111122223333")?;
    let key = server.admin().create_key("shop", json!({}))?;

    let printed = Shell::of(&server).key(&key).without_path().exits("doctor", 3)?;
    ensure!(printed.contains("that needs an operator token"), "{printed}");
    Shell::operator(&server)
        .key(&key)
        .without_path()
        .done("doctor")
        .map(drop)
}

#[test]
fn a_doctor_says_what_operators_have_closed() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    server.sqs().create_queue("orders", json!({}))?;
    let closed = json!({ "account": "111122223333", "name": "shop", "quotas": { "queues": 0 } });
    server.admin().post("/tenants", closed)?;
    shell.done("queue pause orders")?;
    let document = shell.json("doctor")?;
    ensure!(level(&document, "queues")? == "warning" && level(&document, "accounts")? == "warning");
    Ok(())
}

#[test]
fn doctor_warns_of_a_dead_letter_queue_that_keeps_less_than_its_source() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    shell.done("queue create dead")?;
    shell.done("queue create orders --retention 14d --dlq dead --max-receives 1")?;

    let fix = "queue set --tenant 000000000000 --retention 14d dead";
    let document = shell.json("doctor")?;
    ensure!(level(&document, "retention")? == "warning");
    ensure!(document.to_string().contains(fix), "{document}");

    shell.done(fix)?;
    let document = shell.json("doctor")?;
    ensure!(level(&document, "retention").is_err(), "{document}");
    Ok(())
}

#[test]
fn a_doctor_does_not_blame_the_server_for_a_throttled_account() -> Result<()> {
    let server = Server::managed()?;
    let shell = Shell::operator(&server);
    shell.done("tenant create shop --account 111122223333 --max-rps 0")?;
    let key = server.admin().create_key("shop", json!({}))?;
    let shell = shell
        .variable("AWS_ACCESS_KEY_ID", &key.id)
        .variable("AWS_SECRET_ACCESS_KEY", &key.secret);
    let (text, code) = shell.run("doctor --json")?;
    let document: Value = serde_json::from_str(&text)?;
    ensure!(
        code == 1 && level(&document, "credentials")? == "failure",
        "{text}"
    );
    ensure!(
        level(&document, "ready")? == "ok" && text.contains("set-quota"),
        "{text}"
    );
    Ok(())
}

#[test]
fn a_check_answers_with_its_exit_code() -> Result<()> {
    let server = Server::dev()?;
    let mut shell = Shell::of(&server);
    let mut sqs = server.sqs();
    sqs.create_queue("orders", json!({}))?;
    for _ in 0..3 {
        sqs.call("SendMessage", json!({ "QueueUrl": "orders", "MessageBody": "m" }))?;
    }
    let check = |shell: &Shell, line: &str, code: i32, says: &str| -> Result<()> {
        let text = shell.exits(&format!("check {line}"), code)?;
        ensure!(text.contains(says), "{line}: {text}");
        Ok(())
    };
    check(&shell, "queue orders", 0, "ok: 3 messages waiting in orders")?;
    check(&shell, "queue orders --warn 4", 0, "ok")?;
    check(&shell, "queue orders --warn 3 --crit 4", 1, "warning")?;
    let nagios = "queue orders --warn 1 --crit 3 --format nagios";
    check(
        &shell,
        nagios,
        2,
        "HOLDFAST QUEUE CRITICAL - 3 messages waiting in orders | messages=3;1;3",
    )?;
    check(&shell, "queue none", 3, "unknown")?;
    let reversed = "queue orders --warn 9 --crit 3";
    check(&shell, reversed, 2, "the lower of the two")?;
    check(&shell, "ready --format json", 0, "\"status\":\"ok\"")?;
    check(&shell, "disk", 0, "MiB free")?;
    check(&shell, "disk --crit 1000000GiB", 2, "critical")?;
    check(
        &shell,
        "disk --format prometheus",
        0,
        "holdfast_check_value{check=\"disk\"",
    )?;
    let closed = Port::reserve()?;
    shell.endpoint = format!("http://{}", closed.address());
    check(&shell, "ready", 2, "does not answer")?;
    check(&shell, "disk", 3, "does not answer")?;
    Ok(())
}

#[test]
fn doctor_notes_unencrypted_bodies_outside_development() -> Result<()> {
    let external = Server::start(Launch::managed().variable("HOLDFAST_ENCRYPTION", "external"))?;
    let off = Server::start(Launch::managed().variable("HOLDFAST_ENCRYPTION", "off"))?;
    for (server, expected) in [
        (off, true),
        (Server::managed()?, false),
        (external, false),
        (Server::dev()?, false),
    ] {
        let (said, _) = Operator::of(&server)?.exits(0, "doctor")?;
        ensure!(
            said.contains("note     store.encryption is off") == expected,
            "{said}"
        );
    }
    Ok(())
}
