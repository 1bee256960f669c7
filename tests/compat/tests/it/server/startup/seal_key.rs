//! A production server encrypts what it stores, or does not create a store, and reports encryption only if it encrypts.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use harness::cluster::{LIMIT, Trio, own_addresses};
use harness::{
    ACCESS_KEY_ID, Launch, Redis, SEAL_KEY, SECRET_ACCESS_KEY, Scratch, Server, Shell, Signer, Sqs,
    eventually, holdfast, run_to_end,
};
use serde_json::{Value, json};

use crate::fixtures::stored_text::count;

const BODY: &str = "a body that must not be readable";
const QUEUE: &str = "orders-of-the-shop";
const NEEDS_KEY: &str = "a new store needs a seal key";

fn client(server: &Server) -> Sqs {
    server
        .sqs()
        .signing(Signer::new(ACCESS_KEY_ID, SECRET_ACCESS_KEY))
}

fn send(server: &Server, body: &str) -> Result<()> {
    let message = json!({ "QueueUrl": QUEUE, "MessageBody": body });
    eventually(|| client(server).call("SendMessage", message.clone())).map(drop)
}

fn reported_encryption(server: &Server, queue: &str) -> Result<Value> {
    let input = json!({ "QueueUrl": queue, "AttributeNames": ["SqsManagedSseEnabled"] });
    Ok(client(server).call("GetQueueAttributes", input)?["Attributes"]["SqsManagedSseEnabled"].take())
}

fn restart_with(server: &mut Server, launch: Launch) -> Result<()> {
    server.stop()?;
    server.set_launch(launch);
    server.restart()
}

#[test]
fn a_server_with_a_seal_key_encrypts_bodies_without_being_told() -> Result<()> {
    let server = Server::start(Launch::with_keys())?;
    client(&server).create_queue(QUEUE, json!({ "SqsManagedSseEnabled": "true" }))?;
    send(&server, BODY)?;

    ensure!(reported_encryption(&server, QUEUE)? == "true");
    ensure!(count(&server.data_dir(), QUEUE)? > 0);
    ensure!(count(&server.data_dir(), BODY)? == 0);
    ensure!(client(&server).receive(QUEUE, 30)?[0]["Body"] == BODY);
    Ok(())
}

#[test]
fn a_new_store_is_not_created_until_the_printed_command_has_made_a_seal_key() -> Result<()> {
    let home = Scratch::new("seal-key")?;
    let mut serve = Launch::managed().without_seal_key().command(home.path())?;
    let rejected = run_to_end(&mut serve, LIMIT)?;
    let error = String::from_utf8(rejected.stderr)?;
    ensure!(!rejected.status.success() && error.contains(NEEDS_KEY), "{error}");
    ensure!(!home.path().join("data").exists());

    let validated = run_to_end(
        holdfast()?.args(["config", "validate"]).current_dir(home.path()),
        LIMIT,
    )?;
    ensure!(String::from_utf8(validated.stderr)?.contains(NEEDS_KEY));

    let fix = error
        .lines()
        .find(|line| line.contains("export"))
        .context("no command")?;
    let mut shell = Command::new("sh");
    shell
        .arg("-c")
        .arg(format!("{fix}; printf %s \"$HOLDFAST_SEAL_KEY\""));
    let key = String::from_utf8(run_to_end(shell.current_dir(home.path()), LIMIT)?.stdout)?;
    let server = Server::start(Launch::managed().variable("HOLDFAST_SEAL_KEY", &key))?;
    eventually(|| {
        let status = Shell::operator(&server).done("seal status")?;
        ensure!(status.contains("bodies are encrypted since"), "{status}");
        Ok(())
    })
}

#[test]
fn a_new_cluster_is_not_formed_without_a_seal_key() -> Result<()> {
    let [address, ..] = own_addresses();
    let launch = Launch::managed()
        .without_seal_key()
        .variable("HOLDFAST_CLUSTER_LISTEN", &address)
        .variable("HOLDFAST_CLUSTER_SEEDS", &address)
        .variable("HOLDFAST_CLUSTER_SECRET", "a cluster secret that is long enough");
    let mut node = Server::start_unready(launch)?;
    ensure!(!node.wait_for_exit()?.success());
    ensure!(node.logged(NEEDS_KEY), "{}", node.log_tail());

    node.set_variable("HOLDFAST_SEAL_KEY", SEAL_KEY);
    node.restart()
}

#[test]
fn an_instance_without_a_seal_key_creates_no_log_but_joins_an_existing_one() -> Result<()> {
    let redis = Redis::start(&[])?;
    let over_redis = Launch::managed().variable("HOLDFAST_REDIS_URL", &redis.url());
    let mut keyless = Server::start_unready(over_redis.clone().without_seal_key())?;
    keyless.wait_until_it_listens()?;
    eventually(|| {
        let ready = keyless.get("/ready")?;
        ensure!(
            ready.status == 503 && ready.text().contains(NEEDS_KEY),
            "{}",
            ready.text()
        );
        Ok(())
    })?;

    let _creator = Server::start(
        over_redis
            .without_seal_key()
            .variable("SHARED_SQS_LEADER_ELECTION", "false"),
    )?;
    keyless.wait_until_ready()
}

#[test]
fn a_cluster_without_a_seal_key_takes_new_nodes_and_encrypts_once_every_node_has_a_key() -> Result<()> {
    let mut trio = Trio::form_from(&Launch::with_keys().with_keyless_store(), |_, launch| launch)?;
    trio.nodes
        .push(trio.join(Launch::with_keys().without_seal_key())?);
    eventually(|| client(&trio.nodes[0]).create_queue(QUEUE, json!({})))?;

    // A majority has the key before the last restart, and the last node must keep serving all the same.
    for number in 0..trio.nodes.len() {
        for node in &trio.nodes {
            send(node, "plain").with_context(|| trio.logs())?;
        }
        let node = &mut trio.nodes[number];
        node.stop()?;
        node.set_variable("HOLDFAST_SEAL_KEY", SEAL_KEY);
        node.restart()?;
    }

    for node in &trio.nodes {
        eventually(|| client(node).create_queue("encrypted", json!({ "SqsManagedSseEnabled": "true" })))?;
        send(node, BODY)?;
    }
    for node in &trio.nodes {
        ensure!(count(&node.data_dir(), BODY)? == 0);
    }
    Ok(())
}

#[test]
fn a_server_that_does_not_encrypt_reports_that_and_rejects_only_new_requests_for_encryption() -> Result<()> {
    let managed = json!({ "SqsManagedSseEnabled": "true" });
    let kms = json!({ "KmsMasterKeyId": "alias/orders" });
    let external = Launch::with_keys().variable("HOLDFAST_ENCRYPTION", "external");
    let mut server = Server::start(external)?;
    client(&server).create_queue("managed", managed.clone())?;
    client(&server).create_queue("kms", kms.clone())?;
    ensure!(reported_encryption(&server, "managed")? == "true");

    for launch in [
        Launch::with_keys().without_seal_key(),
        Launch::with_keys().unencrypted(),
    ] {
        restart_with(&mut server, launch)?;
        let mut sqs = client(&server);
        sqs.create_queue("plain", json!({}))?;
        ensure!(reported_encryption(&server, "managed")? == "false");
        sqs.create_queue("managed", json!({ "SqsManagedSseEnabled": "false" }))?;

        for (queue, attributes) in [("managed", &managed), ("kms", &kms)] {
            sqs.create_queue(queue, attributes.clone())?;
            sqs.call(
                "SetQueueAttributes",
                json!({ "QueueUrl": queue, "Attributes": attributes }),
            )?;

            let created = sqs.refused(
                "CreateQueue",
                json!({ "QueueName": "new", "Attributes": attributes }),
            )?;
            ensure!(created.message.contains("does not encrypt"), "{created:?}");
            let changed = sqs.refused(
                "SetQueueAttributes",
                json!({ "QueueUrl": "plain", "Attributes": attributes }),
            )?;
            ensure!(changed.message.contains("does not encrypt"), "{changed:?}");
        }
    }
    Ok(())
}
