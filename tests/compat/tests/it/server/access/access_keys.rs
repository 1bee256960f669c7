//! The label and the last use of access keys, and the addresses that a new client is given.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::cluster::Trio;
use harness::{ACCOUNT, Launch, Redis, Scratch, Server, Shell, Signer, TOKEN, wait_for};
use serde_json::{Value, json};

const LIMIT: Duration = Duration::from_secs(60);

fn keys(server: &Server) -> Result<Vec<Value>> {
    let mut list = server.admin().get("/tenants/shop/keys")?;
    Ok(serde_json::from_value(list["keys"].take())?)
}

fn listed(server: &Server, id: &str) -> Result<Value> {
    keys(server)?
        .into_iter()
        .find(|key| key["access_key_id"] == id)
        .context("the key is not listed")
}

/// Uses one key at `user` and misuses another. `other` must learn of the first alone, and give a queue URL that works.
fn check_use_is_shared(user: &Server, other: &Server) -> Result<()> {
    user.admin().post("/tenants", json!({ "name": "shop" }))?;
    let unused = user.admin().create_key("shop", json!({}))?;
    let used = user.admin().create_key("shop", json!({}))?;
    let wrong = Signer::new(&unused.id, "wrong");
    ensure!(wrong.call(user.sqs_address(), "ListQueues", &json!({}))?.0 == 403);
    user.sqs()
        .signing(used.clone())
        .create_queue("orders", json!({}))?;
    wait_for("the use to reach the other node", LIMIT, || {
        Ok(listed(other, &used.id)
            .ok()
            .filter(|key| key["last_used"].is_string()))
    })?;
    for node in [user, other] {
        ensure!(listed(node, &unused.id)?["last_used"].is_null());
    }
    Shell::operator(other).done(&["key", "label", &used.id, "billing"])?;
    ensure!(listed(other, &used.id)?["label"] == "billing");

    let queue = other.admin().get("/queues/shop/orders")?;
    ensure!(queue["arn"] == queue["attributes"]["QueueArn"], "{queue}");
    let host = queue["url"]
        .as_str()
        .and_then(|url| url.split('/').nth(2))
        .context("no URL")?;
    let send = json!({ "QueueUrl": queue["url"], "MessageBody": "hello" });
    ensure!(used.call(host.parse()?, "SendMessage", &send)?.0 == 200);
    Ok(())
}

#[test]
fn a_follower_knows_that_a_key_was_used_at_another() -> Result<()> {
    let trio = Trio::form_from(&Launch::managed(), |_, launch| launch)?;
    let leader = trio.leader()?;
    check_use_is_shared(&trio.nodes[(leader + 1) % 3], &trio.nodes[(leader + 2) % 3])
}

#[test]
fn an_instance_over_redis_knows_that_a_key_was_used_at_another() -> Result<()> {
    let redis = Redis::start(&[])?;
    let launch = Launch::managed().variable("HOLDFAST_REDIS_URL", &redis.url());
    let owner = Server::start(launch.clone())?;
    owner.add_partitions(1)?;
    check_use_is_shared(&Server::start(launch)?, &owner)
}

#[test]
fn a_label_outlasts_rotation_a_restart_and_the_restore_of_its_account() -> Result<()> {
    let mut server = Server::managed()?;
    let shell = Shell::operator(&server);
    shell.done("tenant create shop")?;
    let made = shell.json(&["key", "create", "--tenant", "shop", "--label", "billing worker"])?;
    let field = |name: &str| made[name].as_str().context("no key");
    let key = Signer::new(field("access_key_id")?, field("secret_access_key")?);
    server
        .sqs()
        .signing(key.clone())
        .create_queue("orders", json!({}))?;
    let rotated = shell.done(&["key", "rotate", &key.id])?;
    for expected in [&*server.sqs_url(), "us-east-1", "billing worker"] {
        ensure!(rotated.contains(expected), "{rotated}");
    }
    server.stop()?;
    server.restart()?;
    let old = listed(&server, &key.id)?;
    let table = Shell::operator(&server).done("key list --tenant shop")?;
    ensure!(table.contains(old["last_used"].as_str().context("the use is forgotten")?));
    ensure!(table.matches("billing worker").count() == 2, "{table}");

    let backups = Scratch::new("backups")?;
    let to = backups.path().display().to_string();
    Shell::operator(&server).done(&[
        "backup",
        "create",
        "--unencrypted",
        &server.control_url(),
        "--to",
        &to,
    ])?;
    let target = Server::managed()?;
    Shell::operator(&target).done(&["restore", &to, "--account", "shop", "--with-keys"])?;
    ensure!(listed(&target, &key.id)?["label"] == "billing worker");
    Ok(())
}

#[test]
fn a_bad_label_changes_nothing_and_a_new_one_keeps_the_expiry() -> Result<()> {
    let server = Server::managed()?;
    let admin = server.admin();
    admin.post("/tenants", json!({ "name": "shop" }))?;
    let key = admin.create_key(
        "shop",
        json!({ "label": "я".repeat(100), "expires_in_seconds": 900 }),
    )?;
    let before = listed(&server, &key.id)?;
    for label in ["я".repeat(101), "a\u{1b}[2J".to_owned()] {
        let body = json!({ "label": label, "expires_in_seconds": 5 });
        for (method, path) in [
            ("POST", "/tenants/shop/keys"),
            ("PATCH", &*format!("/keys/{}", key.id)),
        ] {
            ensure!(admin.try_call(&format!("{method} {path}"), &body)?.0 == 400);
        }
    }
    Shell::operator(&server).done(&["key", "label", &key.id, "other", "--dry-run"])?;
    ensure!(keys(&server)?.len() == 1 && listed(&server, &key.id)?["label"] == before["label"]);
    Shell::operator(&server).done(&["key", "label", &key.id, ""])?;
    let after = listed(&server, &key.id)?;
    ensure!(
        after["label"].is_null() && after["expires"] == before["expires"],
        "{after}"
    );
    Ok(())
}

#[test]
fn a_restricted_account_is_not_deleted_while_its_key_is_configured() -> Result<()> {
    let mut server = Server::start(Launch::with_keys().variable("HOLDFAST_ADMIN_TOKEN", TOKEN))?;
    let shell = Shell::operator(&server);
    shell.done(&format!(
        "tenant create shop --account {} --max-queues 5",
        ACCOUNT
    ))?;
    shell.fails("tenant delete shop --yes", 5, "its quotas")?;

    shell.done("tenant suspend shop --yes")?;
    shell.fails("tenant delete shop --yes", 5, "its suspension")?;
    let (status, _) = Signer::configured().call(server.sqs_address(), "ListQueues", &json!({}))?;
    ensure!(status == 403);

    server.stop()?;
    std::fs::remove_file(server.data_dir().with_file_name("holdfast.toml"))?;
    server.set_launch(Launch::managed());
    server.restart()?;
    Shell::operator(&server)
        .done("tenant delete shop --yes")
        .map(drop)
}
