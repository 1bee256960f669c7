//! The seal key is rotated without a client noticing, and a node with a wrong one is taken out of service.

use std::thread;

use anyhow::{Context, Result, ensure};
use harness::cluster::{Trio, own_addresses, patiently};
use harness::{Launch, Redis, Scratch, Server, Shell, Signer, TOKEN, eventually};
use serde_json::{Value, json};

use super::nodes::{prints, relaunch, roll, start};
use crate::fixtures::webhook_endpoint::Endpoint;

const KEY: &str = "HOLDFAST_SEAL_KEY";
const PREVIOUS: &str = "HOLDFAST_SEAL_KEY_PREVIOUS";
const OLD: &str = "the old seal key";
const NEW: &str = "the new seal key";
const BOTH: [(&str, &str); 2] = [(KEY, NEW), (PREVIOUS, OLD)];
const STATUS: &str = "seal status";
const ROTATE: &str = "seal rotate";

fn encrypting() -> Launch {
    Launch::managed()
        .variable(KEY, OLD)
        .variable("HOLDFAST_ENCRYPTION", "seal")
        .variable("HOLDFAST_TOPICS_WEBHOOK_ALLOW", "127.0.0.1")
}

fn account(node: &Server, name: &str) -> Result<Signer> {
    let number = if name == "shop" {
        "200000000001"
    } else {
        "200000000002"
    };
    eventually(|| {
        let shown = node.admin().get(&format!("/tenants/{name}"));
        shown.or_else(|_| {
            node.admin()
                .post("/tenants", json!({ "name": name, "account": number }))
        })
    })?;
    eventually(|| node.admin().create_key(name, json!({})))
}

/// Retries only a 503, so any 403 fails the test.
fn call(node: &Server, key: &Signer, action: &str, input: Value) -> Result<Value> {
    patiently(&mut node.sqs().signing(key.clone()), action, input)
}

fn send(node: &Server, key: &Signer, queue: &str) -> Result<()> {
    call(node, key, "CreateQueue", json!({ "QueueName": queue }))?;
    call(
        node,
        key,
        "SendMessage",
        json!({ "QueueUrl": queue, "MessageBody": queue }),
    )
    .map(drop)
}

fn post(node: &Server, key: &Signer, path: &str, body: &Value) -> Result<()> {
    let rest = node.rest().key(key).header("content-type", "application/json");
    eventually(|| {
        let reply = rest.send(&format!("POST {path}"), body.to_string().as_bytes())?;
        ensure!(reply.status / 100 == 2, "{path}: {}", reply.text());
        Ok(())
    })
}

/// Subscribes an endpoint through SNS, and returns the name of the certificate that signs its confirmation.
fn signing_certificate(node: &Server, topic: &str) -> Result<String> {
    let sns = |action: &str, input: Value| {
        eventually(|| {
            node.admin()
                .post(&format!("/tenants/shop/sns/{action}"), input.clone())
        })
    };
    let topic = sns("CreateTopic", json!({ "Name": topic }))?;
    let endpoint = Endpoint::new()?;
    sns(
        "Subscribe",
        json!({ "TopicArn": topic["TopicArn"], "Protocol": "http", "Endpoint": endpoint.url }),
    )?;
    let confirmation = endpoint.next()?.answer("200 OK")?.json()?;
    let url = confirmation["SigningCertURL"].as_str();
    Ok(url
        .and_then(|url| url.rsplit('/').next())
        .context("no certificate")?
        .to_owned())
}

/// Stores a secret of each kind, rotates under load, and uses each secret with the new key alone.
fn rotate(nodes: &mut [Server]) -> Result<()> {
    let key = account(&nodes[0], "shop")?;
    let endpoint = Endpoint::new()?;
    prints(&nodes[0], STATUS, "encrypted since")?;
    send(&nodes[0], &key, "before")?;
    post(
        &nodes[0],
        &key,
        "/webhook/events",
        &json!({ "url": endpoint.url, "secret": "Jefe" }),
    )?;
    let certificate = signing_certificate(&nodes[0], "early")?;

    roll(&mut nodes[..1], &BOTH)?;
    let midway = account(&nodes[0], "shop")?;
    for node in &*nodes {
        eventually(|| send(node, &midway, "midway"))?;
    }
    if nodes.len() > 1 {
        let (text, code) = Shell::operator(&nodes[0]).run(ROTATE)?;
        ensure!(code == 5 && text.contains("cannot be rotated"), "{code}: {text}");
    }
    roll(&mut nodes[1..], &BOTH)?;
    prints(&nodes[0], "seal rotate --dry-run", "POST /api/v1/seal/rotate")?;
    prints(&nodes[0], STATUS, "The previous key is still needed")?;

    let shell = Shell::operator(&nodes[0]);
    let rotating = thread::spawn(move || eventually(|| shell.done(ROTATE).and_then(|_| shell.json(ROTATE))));
    while !rotating.is_finished() {
        nodes.iter().try_for_each(|node| send(node, &key, "during"))?;
    }
    let status = rotating.join().expect("the command does not panic")?;
    for (kind, least) in [
        ("access_keys", 2),
        ("signing_keys", 1),
        ("data_keys", 2),
        ("webhook_secrets", 1),
    ] {
        ensure!(status[kind]["current"].as_u64() >= Some(least), "{status}");
    }
    let late = account(&nodes[nodes.len() - 1], "shop")?;
    prints(&nodes[0], STATUS, "The previous key can be removed")?;
    prints(&nodes[0], "audit", "seal.rotate")?;
    ensure!(!nodes.iter().any(|node| node.logged(OLD) || node.logged(NEW)));

    // After a kill, each node replays entries that are under the old key.
    nodes.iter_mut().try_for_each(Server::kill)?;
    nodes
        .iter_mut()
        .try_for_each(|node| relaunch(node, &[(PREVIOUS, "")]))?;
    nodes.iter_mut().try_for_each(Server::wait_until_ready)?;
    for node in &*nodes {
        [&key, &midway, &late]
            .into_iter()
            .try_for_each(|key| send(node, key, "after"))?;
        ensure!(!node.logged("cannot decrypt the secret"), "{}", node.log_tail());
    }
    let input = json!({ "QueueUrl": "before", "VisibilityTimeout": 0 });
    let received = call(&nodes[0], &key, "ReceiveMessage", input)?;
    ensure!(received["Messages"][0]["Body"] == "before", "{received}");
    post(&nodes[0], &key, "/publish/events", &json!("signed"))?;
    ensure!(endpoint.next()?.answer("200 OK")?.json()? == "signed");
    ensure!(signing_certificate(&nodes[0], "late")? == certificate);
    eventually(|| Shell::operator(&nodes[0]).done("seal rotate --new-signing-key"))?;
    for (name, status) in [(certificate, 404), (signing_certificate(&nodes[0], "last")?, 200)] {
        let reply = nodes[0]
            .connect()?
            .request("GET", &format!("/{name}"), &[], b"")?;
        ensure!(reply.status == status, "{name}: {}", reply.text());
    }
    prints(
        &nodes[0],
        STATUS,
        "All secrets are encrypted with the current key",
    )
}

#[test]
fn the_seal_key_of_one_node_is_rotated() -> Result<()> {
    rotate(&mut start([encrypting()])?)
}

#[test]
fn the_seal_key_of_a_cluster_is_rotated() -> Result<()> {
    rotate(&mut Trio::form_from(&encrypting(), |_, launch| launch)?.nodes)
}

#[test]
fn the_seal_key_of_partitions_is_rotated() -> Result<()> {
    let redis = Redis::start(&[])?;
    let launch = encrypting().variable("HOLDFAST_REDIS_URL", &redis.url());
    let launch = launch.variable("HOLDFAST_REDIS_STANDBYS", "0");
    // A killed instance counts as down for a minute, unless its successor has its address.
    let at = |address: String| launch.clone().variable("HOLDFAST_CLUSTER_LISTEN", &address);
    let mut nodes = start(own_addresses().into_iter().take(2).map(at))?;
    nodes[0].add_partitions(1)?;
    // The first account goes to partition 0, and the next to the new one.
    send(&nodes[0], &account(&nodes[0], "first")?, "any")?;
    rotate(&mut nodes)?;
    let homes = nodes[0].admin().get("/partitions/accounts")?;
    ensure!(homes.to_string().contains(r#""partition":1"#), "{homes}");
    Ok(())
}

/// Gives the last node a new key without the old one.
fn lock_out(nodes: &mut [Server]) -> Result<()> {
    let (wrong, right) = nodes.split_last_mut().context("no node")?;
    let key = account(&right[0], "shop")?;
    relaunch(wrong, &[(KEY, NEW)])?;
    prints(&right[0], "doctor", "lacks a seal key")?;
    prints(&right[0], STATUS, "The nodes have different keys")?;
    prints(
        wrong,
        "key create --tenant shop",
        "the nodes have different seal keys",
    )?;
    eventually(|| {
        ensure!(wrong.get("/ready")?.json()?["status"] == "wrong seal key" && wrong.logged(&key.id));
        Ok(())
    })?;
    right.iter_mut().try_for_each(Server::wait_until_ready)?;
    send(&right[0], &account(&right[0], "shop")?, "meanwhile")?;
    ensure!(wrong.get("/ready")?.status == 503);
    relaunch(wrong, &BOTH)?;
    wrong.wait_until_ready()?;
    send(wrong, &key, "mended")?;

    // If the key is lost, no node is better than another, and operators must be able to start afresh.
    nodes
        .iter_mut()
        .try_for_each(|node| relaunch(node, &[(KEY, NEW), (PREVIOUS, "")]))?;
    nodes.iter_mut().try_for_each(Server::wait_until_ready)?;
    prints(&nodes[0], ROTATE, "Keep your old keys")?;
    Shell::operator(&nodes[0]).exits(ROTATE, 3)?;
    send(&nodes[0], &account(&nodes[0], "shop")?, "afresh")
}

#[test]
fn a_node_that_rejects_keys_which_another_opens_is_not_ready() -> Result<()> {
    lock_out(
        &mut Trio::form_from(
            &Launch::managed().unencrypted().variable(KEY, OLD),
            |_, launch| launch,
        )?
        .nodes,
    )
}

#[test]
fn an_instance_that_rejects_keys_which_another_opens_is_not_ready() -> Result<()> {
    let redis = Redis::start(&[])?;
    let launch = Launch::managed().variable("HOLDFAST_REDIS_URL", &redis.url());
    lock_out(&mut start(vec![launch.unencrypted().variable(KEY, OLD); 2])?)
}

#[test]
fn encryption_does_not_begin_under_a_key_that_most_nodes_lack() -> Result<()> {
    let mut nodes = Trio::form_with(&[(KEY, OLD), ("HOLDFAST_ADMIN_TOKEN", TOKEN)])?.nodes;
    let queue = json!({ "QueueName": "orders" });
    patiently(&mut nodes[1].sqs(), "CreateQueue", queue)?;
    let message = json!({ "QueueUrl": "orders", "MessageBody": "one" });
    roll(&mut nodes[..1], &[(KEY, NEW), ("HOLDFAST_ENCRYPTION", "seal")])?;
    eventually(|| {
        ensure!(nodes[0].logged("creates no data key"));
        Ok(())
    })?;
    ensure!(nodes[0].sqs().call("SendMessage", message.clone()).is_err());
    patiently(&mut nodes[1].sqs(), "SendMessage", message.clone())?;
    roll(&mut nodes[..1], &[(KEY, OLD)])?;
    patiently(&mut nodes[0].sqs(), "SendMessage", message)?;
    let keys = &Shell::operator(&nodes[0]).json(STATUS)?["data_keys"];
    ensure!(keys["current"] == 1 && keys["unreadable"] == 0, "{keys}");
    Ok(())
}

#[test]
fn a_first_seal_key_encrypts_plain_secrets() -> Result<()> {
    let mut nodes = start([Launch::managed().with_keyless_store()])?;
    let home = Scratch::new("seal-key")?;
    let key = account(&nodes[0], "shop")?;
    Shell::operator(&nodes[0]).fails(ROTATE, 5, "has no auth.seal_key")?;
    let file = home.path().join("key");
    std::fs::write(&file, format!("\u{feff}{NEW}\r\n"))?;
    roll(&mut nodes, &[(KEY, &format!("file:{}", file.display()))])?;
    prints(&nodes[0], STATUS, "Some secrets are not encrypted")?;
    let status = Shell::operator(&nodes[0]).json(ROTATE)?;
    ensure!(
        status["access_keys"] == json!({ "current": 1, "previous": 0, "plain": 0, "unreadable": 0 }),
        "{status}"
    );
    roll(&mut nodes, &[(KEY, NEW)])?;
    send(&nodes[0], &key, "after")
}
