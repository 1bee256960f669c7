//! Access that a later backup shows as withdrawn stays withdrawn when an earlier backup is restored.

use std::fs;

use anyhow::{Context, Result, ensure};
use harness::{Launch, Server, Shell, eventually, list};
use serde_json::{Value, json};

use crate::fixtures::backups::Operator;
use crate::fixtures::webhook_endpoint::Endpoint;

fn launch() -> Launch {
    Launch::managed().variable("HOLDFAST_TOPICS_WEBHOOK_ALLOW", "127.0.0.1")
}

/// A server whose account `shop` has a queue with a message, and a key that is never withdrawn.
struct Site {
    server: Server,
    operator: Operator,
    kept: String,
}

impl Site {
    fn start() -> Result<Self> {
        let server = Server::start(launch())?;
        let operator = Operator::of(&server)?;
        operator.run("tenant create shop --account 111122223333")?;
        operator.run("send orders --create --body kept --tenant shop")?;

        let kept = server.admin().create_key("shop", json!({}))?.id;
        Ok(Self {
            server,
            operator,
            kept,
        })
    }

    fn create_key(&self) -> Result<String> {
        Ok(self.server.admin().create_key("shop", json!({}))?.id)
    }

    fn restore(&self, backup: &str) -> Result<Server> {
        let mut server = Server::start_prepared(launch(), |new| {
            let line = format!("restore backups --backup {backup} --data-dir {}", new.display());
            self.operator.run(&line).map(drop)
        })?;
        server.wait_until_ready()?;
        Ok(server)
    }

    /// Replaces the server, as after a loss. The backups continue in the same directory.
    fn replace(&mut self, server: Server) {
        self.operator.shell.endpoint = server.sqs_url();
        self.server = server;
    }
}

/// Returns the key of account `shop` with this id, or `Null`.
fn key(server: &Server, id: &str) -> Result<Value> {
    let listed = server.admin().get("/tenants/shop/keys")?;
    let found = list(&listed["keys"])
        .iter()
        .find(|key| key["access_key_id"] == id);
    Ok(found.cloned().unwrap_or_default())
}

fn set_policy(server: &Server, queue: &str, accounts: &[&str]) -> Result<()> {
    let allow = |account: &&str| json!({ "Effect": "Allow", "Principal": { "AWS": account }, "Action": "sqs:SendMessage", "Resource": "*" });
    let policy = json!({ "Statement": accounts.iter().map(allow).collect::<Vec<_>>() });
    let input = json!({ "QueueUrl": queue, "Attributes": { "Policy": policy.to_string() } });
    server
        .admin()
        .post("/tenants/shop/sqs/SetQueueAttributes", input)
        .map(drop)
}

fn policy(server: &Server, queue: &str) -> Result<String> {
    let input = json!({ "QueueUrl": queue, "AttributeNames": ["Policy"] });
    Ok(server
        .admin()
        .post("/tenants/shop/sqs/GetQueueAttributes", input)?
        .to_string())
}

#[test]
fn revoked_and_rotated_keys_removed_operators_and_suspensions_outlast_a_restore() -> Result<()> {
    let site = Site::start()?;
    let operator = &site.operator;
    let revoked = site.create_key()?;
    let rotated = site.create_key()?;
    operator.run("tenant create bank --account 444455556666")?;
    let mut tokens = Vec::new();
    for name in ["kept", "removed", "demoted"] {
        let created = operator.run(&format!("operator create {name} --role admin"))?;
        tokens.push(created["token"].as_str().context("no token")?.to_owned());
    }
    let earlier = operator.back_up()?;

    for line in [
        format!("key revoke {revoked} --yes").as_str(),
        format!("key rotate {rotated}").as_str(),
        "operator remove removed --yes",
        "operator remove demoted --yes",
        "operator create demoted --role viewer --tenant shop",
        "tenant suspend bank --yes",
    ] {
        operator.run(line)?;
    }
    operator.back_up()?;

    let restored = site.restore(&earlier)?;
    ensure!(key(&restored, &site.kept)?.is_object());
    assert_eq!(key(&restored, &revoked)?, Value::Null);
    ensure!(key(&restored, &rotated)?["expires"].is_string());
    assert_eq!(restored.admin().get("/tenants/bank")?["suspended"], true);
    for (token, code) in tokens.iter().zip([0, 6, 6]) {
        Shell::of(&restored).token(token).exits("tenant list", code)?;
    }

    let other = Server::managed()?;
    let at = format!("--endpoint {}", other.control_url());
    let account = operator.run(&format!(
        "restore backups --backup {earlier} --account shop --with-keys {at}"
    ))?;
    assert_eq!(list(&account["activity"]["withdrawn"]).len(), 2);
    ensure!(key(&other, &site.kept)?.is_object());
    assert_eq!(key(&other, &revoked)?, Value::Null);
    Ok(())
}

#[test]
fn a_narrowed_policy_outlasts_a_restore_and_a_widened_one_does_not() -> Result<()> {
    const PARTNER: &str = "444455556666";
    const OTHER: &str = "777788889999";
    let site = Site::start()?;
    site.operator.run("queue create refunds --tenant shop")?;
    set_policy(&site.server, "orders", &[PARTNER, OTHER])?;
    set_policy(&site.server, "refunds", &[PARTNER])?;
    let earlier = site.operator.back_up()?;

    set_policy(&site.server, "orders", &[PARTNER])?;
    set_policy(&site.server, "refunds", &[PARTNER, OTHER])?;
    site.operator.back_up()?;

    let restored = site.restore(&earlier)?;
    for queue in ["orders", "refunds"] {
        let policy = policy(&restored, queue)?;
        ensure!(policy.contains(PARTNER), "{queue}: {policy}");
        ensure!(!policy.contains(OTHER), "{queue}: {policy}");
    }
    Ok(())
}

#[test]
fn a_withdrawal_outlasts_the_deletion_of_its_queue_or_topic() -> Result<()> {
    const PARTNER: &str = "444455556666";
    let site = Site::start()?;
    let operator = &site.operator;
    let allow = json!({ "Statement": [{ "Effect": "Allow", "Principal": { "AWS": PARTNER }, "Action": "sns:Publish", "Resource": "*" }] });
    operator.run("queue create refunds --tenant shop")?;
    operator.run(&format!(
        "topic create events --attribute Policy={allow} --tenant shop"
    ))?;
    set_policy(&site.server, "orders", &[PARTNER])?;
    set_policy(&site.server, "refunds", &[PARTNER])?;
    let earlier = operator.back_up()?;

    operator.run("queue set orders --attribute Policy= --tenant shop")?;
    operator.run("queue set refunds --attribute Policy= --tenant shop")?;
    let other = allow.to_string().replace(PARTNER, "777788889999");
    let topic = "arn:aws:sns:us-east-1:111122223333:events";
    let input = json!({ "TopicArn": topic, "AttributeName": "Policy", "AttributeValue": other });
    site.server
        .admin()
        .post("/tenants/shop/sns/SetTopicAttributes", input)?;
    let narrowed = operator.back_up()?;

    set_policy(&site.server, "refunds", &[PARTNER])?;
    operator.run("queue delete orders --yes --tenant shop")?;
    operator.run("topic delete events --yes --tenant shop")?;
    operator.back_up()?;

    let restored = site.restore(&earlier)?;
    ensure!(!policy(&restored, "orders")?.contains(PARTNER));
    ensure!(policy(&restored, "refunds")?.contains(PARTNER));

    let restore = format!("restore backups --backup {earlier}");
    let (printed, _) = operator.exits(0, &format!("{restore} --data-dir new --dry-run"))?;
    ensure!(printed.contains("the policy of topic events"), "{printed}");

    operator.run(&format!("{restore} --account shop --queue orders"))?;
    ensure!(!policy(&site.server, "orders")?.contains(PARTNER));

    // Only the damaged backup has the last policies of the deleted resources.
    fs::write(
        operator.home.path().join(format!("backups/{narrowed}.state")),
        "damaged",
    )?;
    operator.exits(8, &format!("{restore} --data-dir new")).map(drop)
}

#[test]
fn a_suspension_outlasts_the_deletion_of_its_account() -> Result<()> {
    let site = Site::start()?;
    site.operator.run("tenant create bank --account 444455556666")?;
    let earlier = site.operator.back_up()?;

    for line in ["tenant suspend bank --yes", "tenant delete bank --yes"] {
        site.operator.run(line)?;
        site.operator.back_up()?;
    }

    let restored = site.restore(&earlier)?;
    assert_eq!(restored.admin().get("/tenants/bank")?["suspended"], true);
    Ok(())
}

#[test]
fn a_removed_webhook_stays_paused_and_a_replaced_secret_stays_replaced() -> Result<()> {
    // Test case 2 of RFC 4231.
    const SECRET: &str = "Jefe";
    const BODY: &[u8] = b"what do ya want for nothing?";
    const SIGNATURE: &str = "sha256=5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843";

    let site = Site::start()?;
    let [kept, removed] = [Endpoint::new()?, Endpoint::new()?];
    let key = site.server.admin().create_key("shop", json!({}))?;
    let rest = site.server.rest().key(&key);
    for endpoint in [&kept, &removed] {
        eventually(|| rest.post("/webhook/events", json!({ "url": endpoint.url, "secret": "old" })))?;
    }
    let earlier = site.operator.back_up()?;

    rest.delete(&format!("/webhook/events?url={}", removed.url))?;
    rest.post("/webhook/events", json!({ "url": kept.url, "secret": SECRET }))?;
    site.operator.back_up()?;

    let dry_run = format!("restore backups --backup {earlier} --data-dir new --dry-run");
    let (printed, _) = site.operator.exits(0, &dry_run)?;
    let command = printed
        .lines()
        .find_map(|line| line.split_once("until you run: holdfast "));
    let (_, resume) = command.context("no command")?;

    let restored = site.restore(&earlier)?;
    let operator = Operator::of(&restored)?;
    assert_eq!(operator.run("restore --resume")?["webhooks"], 1);

    restored.rest().key(&key).send("POST /publish/events", BODY)?;
    let request = kept.next()?.answer("200 OK")?;
    assert_eq!(request.headers["x-tinymq-signature"], SIGNATURE);
    ensure!(removed.try_next()?.is_none());

    operator.run(resume)?;
    assert_eq!(removed.next()?.body, BODY);
    Ok(())
}

#[test]
fn a_backup_of_another_history_withdraws_only_what_was_revoked_there() -> Result<()> {
    let mut site = Site::start()?;
    let revoked = site.create_key()?;
    let oldest = site.operator.back_up()?;
    let newer_key = site.create_key()?;
    let chosen = site.operator.back_up()?;

    // A server from the oldest backup lacks the newer key, and an empty server lacks all keys.
    let rewound = site.restore(&oldest)?;
    site.replace(rewound);
    site.operator.run(&format!("key revoke {revoked} --yes"))?;
    site.operator.back_up()?;
    site.replace(Server::managed()?);
    site.operator.run("tenant create shop --account 111122223333")?;
    site.operator.back_up()?;

    let restored = site.restore(&chosen)?;
    ensure!(key(&restored, &site.kept)?.is_object());
    ensure!(key(&restored, &newer_key)?.is_object());
    assert_eq!(key(&restored, &revoked)?, Value::Null);
    Ok(())
}

#[test]
fn an_unreadable_later_backup_stops_the_restore_of_credentials() -> Result<()> {
    let site = Site::start()?;
    let operator = &site.operator;
    let earlier = operator.back_up()?;
    let later = operator.back_up()?;
    fs::write(
        operator.home.path().join(format!("backups/{later}.state")),
        "damaged",
    )?;

    let restore = format!("restore backups --backup {earlier} --data-dir");
    let (_, said) = operator.exits(8, &format!("{restore} new"))?;
    ensure!(said.contains(&later) && said.contains("--drop-damaged"), "{said}");
    ensure!(!operator.home.path().join("new").exists());

    let (_, said) = operator.exits(3, &format!("{restore} new --drop-damaged"))?;
    ensure!(said.contains(&later), "{said}");

    // An even later backup shows what has become of the key.
    operator.back_up()?;
    operator.exits(0, &format!("{restore} other")).map(drop)
}
