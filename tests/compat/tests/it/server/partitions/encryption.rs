//! Bodies and free texts are encrypted at rest: on one node, in a cluster, over Redis, and in backups.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use harness::cluster::{LIMIT, Trio};
use harness::{Instances, Launch, Redis, Scratch, Server, Shell, eventually};
use serde_json::{Value, json};

use super::account::{Account, QUEUE};
use super::attaching::start_lost;
use super::backups::back_up;
use super::copies::check_drained;
use super::deployment::launch;
use super::free_texts::{self, MARKER, check_shown, marked, sns};
use super::loss::{FIRST, roll_back};
use super::repairs::{wait_until_done, wait_until_logged};
use crate::fixtures::stored_text::count;
use crate::fixtures::webhook_endpoint::Endpoint;

const SEAL_KEY: &str = "HOLDFAST_SEAL_KEY";
const PREVIOUS: &str = "HOLDFAST_SEAL_KEY_PREVIOUS";
const ENCRYPTION: &str = "HOLDFAST_ENCRYPTION";
const KEY: &str = "the seal key of these tests, which is long";
const OTHER_KEY: &str = "another seal key, which is just as long";

fn sealed(launch: Launch) -> Launch {
    launch.variable(SEAL_KEY, KEY).variable(ENCRYPTION, "seal")
}

fn check_unreadable(directory: &Path) -> Result<()> {
    // Names stay plain, which shows that the search reaches the data.
    ensure!(count(directory, QUEUE)? > 0, "{directory:?} has no data");
    ensure!(
        count(directory, MARKER)? == 0,
        "{directory:?} has a plain body or text"
    );
    Ok(())
}

fn check_marked(text: impl ToString, times: usize) -> Result<()> {
    let text = text.to_string();
    ensure!(text.matches(MARKER).count() >= times, "{text}");
    Ok(())
}

/// Stores the marker as a body, an attribute, a published message, the payload, the output and the follow-up of a job, and each free text.
fn furnish(account: &Account, node: &Server) -> Result<()> {
    free_texts::furnish(account, node)?;
    let attributes = json!({ "a": { "DataType": "String", "StringValue": MARKER } });
    let message = json!({ "QueueUrl": QUEUE, "MessageBody": MARKER, "MessageAttributes": attributes });
    account.call(node, "SendMessage", message)?;
    account.rest(node, "POST /publish/events?create=true", json!(MARKER))?;
    account.call(node, "CreateQueue", json!({ "QueueName": "exports" }))?;
    account.rest(node, "PUT /jobs/exports/a", json!({ "payload": MARKER }))?;
    let claimed = account.rest(node, "POST /claims/exports", json!({ "wait_seconds": 20 }))?;
    check_marked(&claimed, 1)?;
    let next = json!([{ "queue": "exports", "id": "b", "payload": MARKER }]);
    let success = json!({ "lease": claimed["jobs"][0]["lease"], "output": MARKER, "jobs": next });
    account
        .rest(node, "POST /jobs/exports/a/succeed", success)
        .map(drop)
}

fn check_furnished(account: &Account, node: &Server) -> Result<()> {
    free_texts::check_furnished(account, node)?;
    let get = |path: &str| account.rest(node, &format!("GET {path}"), Value::Null);
    let job = get("/jobs/exports/a?output=true")?;
    ensure!(
        job["output"] == MARKER && job["output_bytes"] == MARKER.len() + 2,
        "{job}"
    );
    check_marked(get("/jobs/exports/b?payload=true")?, 1)?;
    eventually(|| check_marked(get("/consume/events?peek=true")?, 1))?;
    let peek = [
        "peek",
        QUEUE,
        "--tenant",
        &account.name,
        "--reveal",
        "--text",
        MARKER,
    ];
    eventually(|| check_marked(Shell::operator(node).json(&peek)?, 2))?;
    check_drained(account, node, &[MARKER])
}

fn check_streamed(account: &Account, node: &Server) -> Result<()> {
    let mut socket = TcpStream::connect(node.sqs_address())?;
    socket.set_read_timeout(Some(LIMIT))?;
    let key = account.key.basic();
    socket.write_all(
        &node
            .connect()?
            .encode("GET", "/stream/events", &[("authorization", &key)], b""),
    )?;
    let lines = BufReader::new(socket).lines().map_while(Result::ok).take(30);
    let mut events = lines.filter(|line| line.starts_with("data:"));
    events.next().context("no greeting")?;
    account.rest(node, "POST /publish/events", json!(MARKER))?;
    check_marked(events.next().context("no event")?, 1)
}

fn restart_with(node: &mut Server, variables: &[(&str, &str)]) -> Result<()> {
    node.kill()?;
    variables
        .iter()
        .for_each(|(name, value)| node.set_variable(name, value));
    node.restart_unready()?;
    node.wait_until_it_listens()
}

/// Waits until the node has read its log and reports a wrong key. It misses the key before it has read the whole log.
fn wait_until_locked(node: &Server) -> Result<()> {
    eventually(|| {
        let ready = node.get("/ready")?;
        ensure!(
            ready.status == 503
                && ready.text().contains("wrong seal key")
                && ready.text().contains("seal_key"),
            "{}",
            ready.text()
        );
        Ok(())
    })
}

/// Starts one node from a backup. The restore itself has no key.
fn restored_node(backups: &str) -> Result<Server> {
    let mut node = Server::start_prepared(sealed(Launch::managed()), |new| {
        let restored = harness::holdfast()?
            .args(["restore", backups, "--data-dir"])
            .arg(new)
            .output()?;
        ensure!(restored.status.success(), "{restored:?}");
        Ok(())
    })?;
    node.wait_until_ready()?;
    Ok(node)
}

#[test]
fn no_file_of_a_node_or_its_backup_has_a_body_or_a_free_text() -> Result<()> {
    let mut node = Server::start(sealed(Launch::managed()))?;
    let backups = Scratch::new("backups")?;
    let account = Account::with_queue(&node, 0)?;
    let to = backups.path().display().to_string();
    furnish(&account, &node)?;
    check_streamed(&account, &node)?;
    back_up(&node.control_url(), &to)?;
    node.kill()?;
    for directory in [&node.data_dir(), backups.path()] {
        check_unreadable(directory)?;
        Shell::operator(&node).done(&["verify", "--deep", &directory.display().to_string()])?;
    }
    check_furnished(&account, &restored_node(&to)?)?;
    node.restart()?;
    check_furnished(&account, &node)?;

    let sent = account.call(
        &node,
        "SendMessage",
        json!({ "QueueUrl": QUEUE, "MessageBody": "x" }),
    )?;
    let search = format!("/find?text={}", sent["MessageId"].as_str().context("no id")?);
    let found = node.admin().get(&search)?;
    ensure!(found.to_string().contains(QUEUE), "{found}");

    // By now the schedule has ticked.
    back_up(&node.control_url(), &to)?;
    check_unreadable(backups.path())?;
    check_unreadable(&node.data_dir())
}

#[test]
fn a_webhook_gets_its_password_which_is_in_no_file_even_after_it_has_unsubscribed() -> Result<()> {
    let launch = sealed(Launch::managed()).variable("HOLDFAST_TOPICS_WEBHOOK_ALLOW", "127.0.0.1");
    let mut node = Server::start(launch)?;
    let backups = Scratch::new("backups")?;
    let account = Account::with_queue(&node, 0)?;
    let endpoint = Endpoint::new()?;
    let credentials = format!("user:{}", marked("password"));
    let url = endpoint.url.replace("://", &format!("://{credentials}@"));
    let next = || -> Result<Value> {
        let request = endpoint.next()?.answer("200 OK")?;
        let expected = format!("Basic {}", BASE64_STANDARD.encode(&credentials));
        ensure!(request.headers["authorization"] == expected);
        request.json()
    };
    let visit = |node: &Server, url: &Value| -> Result<()> {
        let (_, query) = url
            .as_str()
            .and_then(|url| url.split_once('?'))
            .context("no URL")?;
        let reply = node.rest().send(&format!("GET /?{query}"), b"")?;
        ensure!(reply.status == 200, "{}", reply.text());
        Ok(())
    };
    sns(&account, &node, "CreateTopic", json!({ "Name": "alerts" }))?;
    sns(
        &account,
        &node,
        "Subscribe",
        json!({ "Protocol": "http", "Endpoint": url }),
    )?;
    visit(&node, &next()?["SubscribeURL"])?;
    sns(&account, &node, "Publish", json!({ "Message": "1" }))?;
    visit(&node, &next()?["UnsubscribeURL"])?;
    let farewell = next()?;
    ensure!(farewell["Type"] == "UnsubscribeConfirmation", "{farewell}");
    back_up(&node.control_url(), &backups.path().display().to_string())?;
    visit(&node, &farewell["SubscribeURL"])?;
    sns(&account, &node, "Publish", json!({ "Message": "2" }))?;
    ensure!(next()?["Message"] == "2");

    // A webhook of the plain HTTP API is registered once, also across a new data key.
    let register = |node: &Server| account.rest(node, "POST /webhook/hooks", json!({ "url": url }));
    register(&node)?;
    restart_with(&mut node, &[(SEAL_KEY, OTHER_KEY), (PREVIOUS, KEY)])?;
    node.wait_until_ready()?;
    Shell::operator(&node).done("seal rotate")?;
    register(&node)?;
    let listed = account.rest(&node, "GET /api/queues/webhooks?queue=hooks", Value::Null)?;
    ensure!(listed == json!([url]), "{listed}");
    check_unreadable(&node.data_dir())?;
    check_unreadable(backups.path())
}

#[test]
fn free_texts_from_before_encryption_still_read_and_a_wrong_key_shows_no_encrypted_one() -> Result<()> {
    let plain = sealed(Launch::managed())
        .argument("--dev")
        .variable(ENCRYPTION, "off");
    let mut node = Server::start(plain)?;
    let [earlier, later] = Account::several(&node, 0)?;
    free_texts::furnish(&earlier, &node)?;
    ensure!(count(&node.data_dir(), &marked("stack"))? > 0);
    restart_with(&mut node, &[(ENCRYPTION, "seal")])?;
    node.wait_until_ready()?;
    free_texts::furnish(&later, &node)?;

    restart_with(&mut node, &[(SEAL_KEY, OTHER_KEY)])?;
    wait_until_locked(&node)?;
    let reveal = |path: &str| {
        node.admin()
            .try_call(&format!("GET {path}?reveal=true"), &Value::Null)
    };
    for path in ["/jobs/team1/cards/a", "/schedules/team1/nightly/s"] {
        let (status, refusal) = reveal(path)?;
        ensure!(
            status == 503 && refusal.to_string().contains("seal_key"),
            "{refusal}"
        );
    }
    let exported = node.admin().get("/definitions")?;
    check_shown(&exported, "payload address")?;
    let exported = exported.to_string();
    ensure!(
        exported.matches("this server cannot decrypt").count() == 2 && !exported.contains("(encrypted)"),
        "{exported}"
    );

    restart_with(&mut node, &[(SEAL_KEY, KEY), (ENCRYPTION, "off")])?;
    node.wait_until_ready()?;
    free_texts::check_furnished(&earlier, &node)?;
    free_texts::check_furnished(&later, &node)
}

#[test]
fn bodies_stay_readable_when_encryption_is_turned_on_and_off() -> Result<()> {
    let plain = sealed(Launch::managed())
        .argument("--dev")
        .variable(ENCRYPTION, "off");
    let mut node = Server::start(plain)?;
    let account = Account::with_queue(&node, 0)?;
    account.send(&node, &["plain before"])?;
    restart_with(&mut node, &[(ENCRYPTION, "seal")])?;
    account.send(&node, &[MARKER])?;
    wait_until_logged(&node, "bodies are encrypted from now on")?;
    restart_with(&mut node, &[(ENCRYPTION, "external")])?;
    wait_until_logged(&node, "bodies are no longer encrypted")?;
    account.send(&node, &["plain after"])?;
    check_unreadable(&node.data_dir())?;
    ensure!(count(&node.data_dir(), "plain before")? > 0 && count(&node.data_dir(), "plain after")? > 0);
    check_drained(&account, &node, &[MARKER, "plain after", "plain before"])
}

#[test]
fn a_wrong_or_missing_seal_key_loses_nothing() -> Result<()> {
    let mut node = Server::start(sealed(Launch::dev()))?;
    let mut sqs = node.sqs();
    sqs.create_queue("dead", json!({}))?;
    let asked = json!({ "QueueUrl": "dead", "AttributeNames": ["QueueArn"] });
    let dead = sqs.call("GetQueueAttributes", asked)?;
    let policy = json!({ "deadLetterTargetArn": dead["Attributes"]["QueueArn"], "maxReceiveCount": 1 });
    sqs.create_queue(QUEUE, json!({ "RedrivePolicy": policy.to_string() }))?;
    let send = json!({ "QueueUrl": QUEUE, "MessageBody": MARKER });
    sqs.call("SendMessage", send.clone())?;
    wait_until_logged(&node, "bodies are encrypted from now on")?;
    let receive = json!({ "QueueUrl": QUEUE, "VisibilityTimeout": 0 });
    for wrong in [sealed(Launch::dev()).variable(SEAL_KEY, OTHER_KEY), Launch::dev()] {
        node.set_launch(wrong);
        restart_with(&mut node, &[])?;
        wait_until_locked(&node)?;
        for (action, input) in [("ReceiveMessage", &receive), ("SendMessage", &send)] {
            let refusal = node.sqs().refused(action, input.clone())?;
            ensure!(
                refusal.status == 503 && refusal.message.contains("seal_key"),
                "{refusal:?}"
            );
        }
    }
    restart_with(&mut node, &[(SEAL_KEY, KEY)])?;
    node.wait_until_ready()?;
    ensure!(node.sqs().counters(QUEUE)? == [1, 0, 0]);
    check_marked(node.sqs().call("ReceiveMessage", receive)?, 1)
}

#[test]
fn a_cluster_encrypts_and_a_node_with_another_key_gives_up_leading() -> Result<()> {
    let mut trio = Trio::form_from(&sealed(Launch::managed()), |_, launch| launch)?;
    let leader = trio.leader()?;
    let follower = (leader + 1) % 3;
    let wrong = (leader + 2) % 3;
    let account = Account::with_queue(&trio.nodes[follower], 0)?;
    let large = Account::with_queue(&trio.nodes[leader], 1)?;
    let largest = MARKER.repeat(1 << 16);
    furnish(&account, &trio.nodes[follower])?;
    restart_with(&mut trio.nodes[wrong], &[(SEAL_KEY, OTHER_KEY)])?;
    wait_until_locked(&trio.nodes[wrong])?;

    // The follower misses an entry, so only the node with the wrong key can win the next election.
    trio.nodes[follower].kill()?;
    large.send(&trio.nodes[leader], &[&largest])?;
    trio.nodes[leader].kill()?;
    trio.nodes[follower].restart()?;
    wait_until_logged(&trio.nodes[wrong], "data keys: handing leadership")?;
    eventually(|| {
        ensure!(trio.leader()? == follower, "{}", trio.logs());
        Ok(())
    })?;
    trio.nodes[leader].restart()?;
    check_furnished(&account, &trio.nodes[leader])?;
    check_drained(&large, &trio.nodes[leader], &[&largest])?;
    trio.nodes
        .iter()
        .try_for_each(|node| check_unreadable(&node.data_dir()))
}

#[test]
fn bodies_in_redis_outlast_a_move_a_rotation_and_the_loss_of_partition_0() -> Result<()> {
    let redis = Redis::start(&["--appendonly", "yes"])?;
    let backups = Scratch::new("backups")?;
    let to = backups.path().display().to_string();
    let both = launch(&redis.url()).variable(PREVIOUS, OTHER_KEY);
    let mut instances = Instances::start(sealed(both), 2, 3)?;
    let [moved, other] = Account::several(&instances[0], 0)?;
    furnish(&moved, &instances[0])?;
    wait_until_done(&instances, instances.start_move(&moved.name, 2)?)?;
    eventually(|| Shell::operator(&instances[0]).done("seal rotate"))?;
    furnish(&other, &instances[1])?;
    back_up(&instances[0].control_url(), &to)?;
    check_unreadable(redis.directory())?;
    check_unreadable(backups.path())?;
    check_furnished(&moved, &restored_node(&to)?)?;

    instances.kill_all();
    roll_back(&redis, FIRST)?;
    instances.launch = sealed(launch(&redis.url()));
    start_lost(&mut instances)?;
    Shell::operator(&instances[0]).done("redis accept-loss --yes")?;
    instances.settle()?;
    let instance = &instances[0];
    let moved = Account::register(instance, 0)?;
    let other = Account::register(instance, 1)?;
    wait_until_done(&instances, instances.start_move(&other.name, 0)?)?;
    other.send(instance, &[MARKER])?;
    check_furnished(&moved, instance)?;
    check_furnished(&other, instance)?;
    check_unreadable(redis.directory())
}

#[test]
fn an_instance_with_another_key_gives_up_its_partitions() -> Result<()> {
    for partitions in [1, 2] {
        let redis = Redis::start(&[])?;
        let mut instances = Instances::start(sealed(launch(&redis.url())), 1, partitions)?;
        let [_, account] = Account::several(&instances[0], 0)?;
        account.send(&instances[0], &[MARKER])?;
        let mut wrong = instances.remove(0);
        wrong.stop()?;
        wrong.set_variable(SEAL_KEY, OTHER_KEY);
        wrong.restart_unready()?;
        wrong.wait_until_it_listens()?;
        wait_until_logged(&wrong, "cannot decrypt the data keys")?;
        wait_until_locked(&wrong)?;
        instances.add(1)?;
        (0..partitions).try_for_each(|partition| instances.owner(partition).map(drop))?;
        check_drained(&account, &instances[0], &[MARKER])?;
    }
    Ok(())
}

#[test]
fn an_account_is_restored_into_a_deployment_with_other_keys() -> Result<()> {
    let source = Server::start(sealed(Launch::managed()))?;
    let backups = Scratch::new("backups")?;
    let account = Account::with_queue(&source, 0)?;
    let to = backups.path().display().to_string();
    furnish(&account, &source)?;
    back_up(&source.control_url(), &to)?;
    let own = sealed(Launch::managed()).variable(SEAL_KEY, OTHER_KEY);
    let mut target = Server::start(own.clone())?;
    let resident = Account::with_queue(&target, 1)?;
    resident.send(&target, &[MARKER])?;
    let restore = ["restore", &to, "--account", "team0", "--with-keys"];
    Shell::operator(&target).fails(&restore, 5, "needs the seal key")?;

    restart_with(&mut target, &[(PREVIOUS, KEY)])?;
    target.wait_until_ready()?;
    Shell::operator(&target).done(&restore)?;
    Shell::operator(&target).done("seal rotate")?;
    target.set_launch(own);
    restart_with(&mut target, &[])?;
    target.wait_until_ready()?;
    check_furnished(&account, &target)?;
    check_drained(&resident, &target, &[MARKER])?;
    check_unreadable(&target.data_dir())
}
