//! A missing seal key is named by its id, and no message expires while it is missing.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::cluster::{Trio, own_addresses};
use harness::{Launch, Redis, Scratch, Server, Shell, eventually};
use serde_json::{Value, json};

use super::nodes::{prints, relaunch, roll, start};
use crate::fixtures::issuer::{self, ROLE_ARN, SUBJECT, TestIssuer};
use crate::fixtures::webhook_endpoint::Endpoint;

const KEY: &str = "HOLDFAST_SEAL_KEY";
const PREVIOUS: &str = "HOLDFAST_SEAL_KEY_PREVIOUS";
const OLD: &str = "the old seal key";
const NEW: &str = "the new seal key";
const ACCOUNTS: [(&str, &str); 2] = [("shop", "200000000001"), ("bank", "200000000002")];

/// A development server, because only that lets a test advance its clock.
fn sealing() -> Launch {
    Launch::managed().argument("--dev").variable(KEY, OLD)
}

fn encrypting() -> Launch {
    sealing().variable("HOLDFAST_ENCRYPTION", "seal")
}

fn key_id(node: &Server) -> Result<String> {
    let status = eventually(|| node.admin().get("/seal"))?;
    Ok(status["key"].as_str().context("no key")?.to_owned())
}

fn sqs(node: &Server, account: &str, action: &str, input: Value) -> Result<Value> {
    eventually(|| {
        node.admin()
            .post(&format!("/tenants/{account}/sqs/{action}"), input.clone())
    })
}

/// Gives an account one message in the queue `orders`, whose retention is a minute.
fn fill(node: &Server, (name, number): (&str, &str)) -> Result<()> {
    node.admin()
        .post("/tenants", json!({ "name": name, "account": number }))?;
    let queue = json!({ "QueueName": "orders", "Attributes": { "MessageRetentionPeriod": "60" } });
    sqs(node, name, "CreateQueue", queue)?;
    let message = json!({ "QueueUrl": "orders", "MessageBody": "one" });
    sqs(node, name, "SendMessage", message).map(drop)
}

fn waiting(node: &Server, account: &str, queue: &str) -> Result<Value> {
    let asked = json!({ "QueueUrl": queue, "AttributeNames": ["ApproximateNumberOfMessages"] });
    Ok(sqs(node, account, "GetQueueAttributes", asked)?["Attributes"]["ApproximateNumberOfMessages"].clone())
}

fn restart_all(nodes: &mut [Server], seal_key: &str) -> Result<()> {
    nodes.iter_mut().try_for_each(Server::kill)?;
    nodes
        .iter_mut()
        .try_for_each(|node| relaunch(node, &[(KEY, seal_key)]))
}

fn rotate_and_drop_the_old_key(nodes: &mut [Server]) -> Result<()> {
    roll(nodes, &[(KEY, NEW), (PREVIOUS, OLD)])?;
    eventually(|| Shell::operator(&nodes[0]).done("seal rotate"))?;
    roll(nodes, &[(PREVIOUS, "")])
}

fn wait_until_it_lacks(node: &Server, id: &str) -> Result<()> {
    eventually(|| {
        let ready = node.get("/ready")?.json()?;
        let is_named = ready["reason"].as_str().is_some_and(|reason| reason.contains(id));
        ensure!(ready["status"] == "wrong seal key" && is_named, "{ready}");
        ensure!(ready["missing_seal_keys"] == json!([id]), "{ready}");
        Ok(())
    })
}

fn check_backlog_outlasts_a_wrong_key(nodes: &mut [Server]) -> Result<()> {
    let old = key_id(&nodes[0])?;
    for account in ACCOUNTS {
        fill(&nodes[0], account)?;
    }
    restart_all(nodes, NEW)?;
    nodes
        .iter()
        .try_for_each(|node| wait_until_it_lacks(node, &old))?;
    let write_entries = || {
        let tags = json!({ "QueueUrl": "orders", "Tags": { "a": "b" } });
        let tag = |(account, _)| sqs(&nodes[0], account, "TagQueue", tags.clone()).map(drop);
        ACCOUNTS.into_iter().try_for_each(tag)
    };
    // The pause begins with a leader's first entry. Time that passes before it is downtime, which counts.
    eventually(write_entries)?;
    eventually(|| nodes[0].advance(Duration::from_secs(70)))?;
    // An entry keeps the advanced time through the next restart.
    write_entries()?;
    restart_all(nodes, OLD)?;
    nodes.iter_mut().try_for_each(Server::wait_until_ready)?;
    for (account, _) in ACCOUNTS {
        let input = json!({ "QueueUrl": "orders", "VisibilityTimeout": 0 });
        let received = sqs(&nodes[0], account, "ReceiveMessage", input)?;
        ensure!(received["Messages"][0]["Body"] == "one", "{account}: {received}");
    }
    eventually(|| {
        nodes[0].advance(Duration::from_secs(70))?;
        for (account, _) in ACCOUNTS {
            ensure!(
                waiting(&nodes[0], account, "orders")? == "0",
                "retention does not run again"
            );
        }
        Ok(())
    })
}

#[test]
fn the_backlog_of_one_node_outlasts_a_wrong_key() -> Result<()> {
    check_backlog_outlasts_a_wrong_key(&mut start([encrypting()])?)
}

#[test]
fn the_backlog_of_a_cluster_outlasts_a_wrong_key() -> Result<()> {
    check_backlog_outlasts_a_wrong_key(&mut Trio::form_from(&encrypting(), |_, launch| launch)?.nodes)
}

#[test]
fn the_backlog_of_every_partition_outlasts_a_wrong_key() -> Result<()> {
    let redis = Redis::start(&[])?;
    let launch = encrypting().variable("HOLDFAST_REDIS_URL", &redis.url());
    let at = |address: String| launch.clone().variable("HOLDFAST_CLUSTER_LISTEN", &address);
    let mut nodes = start(own_addresses().into_iter().take(2).map(at))?;
    nodes[0].add_partitions(1)?;
    check_backlog_outlasts_a_wrong_key(&mut nodes)?;
    let homes = nodes[0].admin().get("/partitions/accounts")?;
    ensure!(homes.to_string().contains(r#""partition":1"#), "{homes}");
    Ok(())
}

#[test]
fn a_restored_webhook_whose_key_is_gone_is_reported_and_keeps_its_messages() -> Result<()> {
    let mut nodes = start([sealing()])?;
    let backups = Scratch::new("backups")?;
    let endpoint = Endpoint::new()?;
    let old = key_id(&nodes[0])?;
    let to = backups.path().display().to_string();
    let key = nodes[0].admin().create_account("shop", "200000000001")?;
    let webhook = json!({ "url": endpoint.url, "secret": "Jefe" });
    nodes[0].rest().key(&key).call("POST /webhook/events", webhook)?;
    let shell = Shell::operator(&nodes[0]);
    shell.done(&["backup", "create", "--unencrypted", "--to", &to])?;
    shell.done("topic delete events --tenant shop --yes")?;
    shell.done("queue delete events --tenant shop --yes")?;
    rotate_and_drop_the_old_key(&mut nodes)?;

    let node = &nodes[0];
    let shell = Shell::operator(&nodes[0]);
    let warning = format!("1 webhook cannot be called, because the server lacks the seal key {old}");
    let said = shell.done(&["restore", &to, "--account", "shop"])?;
    ensure!(said.contains(&warning), "{said}");
    shell.done("restore --resume --account shop")?;
    let finding = node.admin().wait_for_finding("webhook_locked")?;
    ensure!(finding["seal_keys"] == json!([old]), "{finding}");
    prints(node, "doctor", &format!("without the seal key {old}"))?;
    prints(node, "seal status", &format!("lacks the seal key {old}"))?;
    let listed = node.admin().get("/topics/shop/events/subscriptions")?;
    ensure!(
        listed.to_string().contains(r#""state":"seal_key_missing""#),
        "{listed}"
    );
    harness::eventually(|| {
        let queues = node.admin().get("/queues?sort=outlook")?;
        ensure!(queues["queues"][0]["outlook"]["state"] == "locked", "{queues}");
        ensure!(queues["queues"][0]["outlook"]["level"] == "critical", "{queues}");
        Ok(())
    })?;
    node.rest()
        .key(&key)
        .call("POST /publish/events", json!("kept"))?;
    sqs(node, "shop", "CreateQueue", json!({ "QueueName": "other" }))?;
    sqs(
        node,
        "shop",
        "SendMessage",
        json!({ "QueueUrl": "other", "MessageBody": "x" }),
    )?;
    node.advance(Duration::from_secs(15 * 86_400))?;
    ensure!(
        waiting(node, "shop", "other")? == "0",
        "only the webhook's retention pauses"
    );
    ensure!(endpoint.try_next()?.is_none());

    roll(&mut nodes, &[(PREVIOUS, OLD)])?;
    ensure!(endpoint.next()?.answer("200 OK")?.json()? == "kept");
    Ok(())
}

#[test]
fn every_command_names_the_key_of_a_backup_from_before_a_rotation() -> Result<()> {
    // Below level 27, the bodies in a backup need the seal key.
    let home = Scratch::new("faults")?;
    let faults = home.path().join("faults");
    std::fs::write(&faults, "feature_level = 26")?;
    let mut nodes = start([encrypting().variable("HOLDFAST_FAULTS", &faults.display().to_string())])?;
    let backups = Scratch::new("backups")?;
    let old = key_id(&nodes[0])?;
    let to = backups.path().display().to_string();
    fill(&nodes[0], ACCOUNTS[0])?;
    Shell::operator(&nodes[0]).done(&["backup", "create", "--unencrypted", "--to", &to])?;
    rotate_and_drop_the_old_key(&mut nodes)?;
    let shell = || Shell::operator(&nodes[0]);
    let lacking = shell().variable(KEY, NEW);
    let having = shell().variable(KEY, NEW).variable(PREVIOUS, OLD);
    let needs = format!("needs the seal key {old}");
    let warning = format!("{old}, which is not set here");

    ensure!(shell().done(&["backup", "list", &to])?.contains(&needs));
    let listed = shell().json(&["backup", "list", &to])?;
    ensure!(listed["backups"][0]["seal_keys"] == json!([old]), "{listed}");
    for verify in [&["verify", &to][..], &["verify", "--deep", &to]] {
        for (shell, warns) in [(&lacking, true), (&having, false), (&shell(), false)] {
            let said = shell.done(verify)?;
            ensure!(said.contains("is intact") && said.contains(&needs), "{said}");
            ensure!(said.contains(&warning) == warns, "{said}");
        }
    }
    let checked = lacking.json(&["verify", &to])?;
    ensure!(
        checked["backups"][0]["missing_seal_keys"] == json!([old]),
        "{checked}"
    );
    let file = backups.path().join("out").display().to_string();
    let export = [
        "export",
        "orders",
        "--tenant",
        "shop",
        "--from-backup",
        &to,
        "--to",
        &file,
    ];
    ensure!(lacking.exits(&export, 6)?.contains(&needs));

    let mut restored = Server::start_prepared(encrypting().variable(KEY, NEW), |new| {
        let new = new.display().to_string();
        let said = having.done(&["restore", &to, "--data-dir", &new, "--dry-run"])?;
        ensure!(!said.contains(&old), "{said}");
        for command in [
            &["restore", &to, "--data-dir", &new][..],
            &["verify", "--deep", &new],
        ] {
            let said = lacking.done(command)?;
            ensure!(said.contains(&warning), "{said}");
        }
        Ok(())
    })?;
    restored.wait_until_it_listens()?;
    wait_until_it_lacks(&restored, &old)?;
    prints(&restored, "doctor", &old)
}

#[test]
fn a_node_with_a_foreign_previous_key_seals_with_the_key_of_the_state() -> Result<()> {
    let issuer = TestIssuer::start()?;
    let mut deployment = issuer::cluster(&issuer)?;
    let nodes = &mut deployment.nodes;
    let own = key_id(&nodes[0])?;
    eventually(|| {
        ensure!(nodes[0].admin().get("/seal")?["recorded_key"] == own);
        Ok(())
    })?;
    roll(
        &mut nodes[..1],
        &[(PREVIOUS, "the seal key of another deployment")],
    )?;
    eventually(|| {
        let status = nodes[0].admin().get("/seal")?;
        let all = status["nodes"].as_array().context("no nodes")?;
        ensure!(all.iter().all(|node| node["seals_with"] == own), "{status}");
        Ok(())
    })?;
    issuer::wait_for_keys(&nodes[0])?;
    let session = eventually(|| issuer::assume_role(&nodes[0], ROLE_ARN, &issuer.token(SUBJECT)))?;
    for node in &*nodes {
        let message = json!({ "QueueUrl": issuer::QUEUE, "MessageBody": "one" });
        harness::cluster::patiently(&mut node.sqs().signing(session.clone()), "SendMessage", message)?;
        ensure!(node.get("/ready")?.status == 200);
    }
    Ok(())
}

#[test]
fn a_doctor_warns_of_a_weak_seal_key_and_a_weak_admin_token() -> Result<()> {
    for (seal_key, token, expected) in [
        ("x", harness::TOKEN, [true, false]),
        (OLD, "aaaaaaaaaaaaaaaaaaaaaaaa", [false, true]),
    ] {
        let launch = Launch::managed().variable("HOLDFAST_ENCRYPTION", "seal");
        let node = Server::start(
            launch
                .variable(KEY, seal_key)
                .variable("HOLDFAST_ADMIN_TOKEN", token),
        )?;
        let (said, _) = Shell::of(&node)
            .token(token)
            .without_path()
            .run("doctor --json")?;
        let warns =
            ["auth.seal_key", "admin.token"].map(|option| said.contains(&format!("({option}) is weak")));
        ensure!(warns == expected, "{said}");
    }
    Ok(())
}
