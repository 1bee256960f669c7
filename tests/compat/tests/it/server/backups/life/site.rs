//! A deployment that is backed up into one directory, and everything that can happen to it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use harness::cluster::{LIMIT, own_addresses};
use harness::{Launch, Redis, Server, Shell, eventually, list, run_to_end, wait_for};
use serde_json::{Value, json};

use crate::fixtures::backups::Operator;

/// Each has the queue `orders`.
pub(super) const ACCOUNTS: [&str; 2] = ["shop", "bank"];
const SEAL_KEY: &str = "HOLDFAST_SEAL_KEY";

/// The bodies in the queue of each account.
pub(super) type Contents = BTreeMap<&'static str, BTreeSet<String>>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Backend {
    /// Not encrypted, so that a body can be found in its files.
    Node,
    /// Of one voter.
    Cluster,
    Redis,
}

/// How a command has ended.
#[derive(Debug)]
pub(super) struct CommandOutcome {
    pub(super) code: i32,
    pub(super) printed: String,
    pub(super) said: String,
}

impl CommandOutcome {
    /// Whether standard error has this id as a whole word: one id can be the beginning of another.
    pub(super) fn names(&self, id: &str) -> bool {
        let is_separator = |letter: char| !letter.is_ascii_alphanumeric() && letter != '-';
        self.said.split(is_separator).any(|word| word == id)
    }
}

pub(super) struct Site {
    pub(super) backend: Backend,
    pub(super) server: Server,
    pub(super) redis: Option<Redis>,
    pub(super) operator: Operator,
    /// The number of the seal key in use.
    pub(super) key: u32,
    last_key: u32,
    sent: u32,
    address: String,
}

impl Site {
    pub(super) fn start(backend: Backend) -> Result<Self> {
        let redis = (backend == Backend::Redis)
            .then(|| Redis::start(&[]))
            .transpose()?;
        let server = Server::start(launch(backend, redis.as_ref(), 0))?;
        let [address, ..] = own_addresses();
        let mut site = Self {
            backend,
            operator: Operator::of(&server)?,
            server,
            redis,
            key: 0,
            last_key: 0,
            sent: 0,
            address,
        };
        site.furnish()?;
        Ok(site)
    }

    /// Creates the accounts and queues of an empty server, as definitions or applications would.
    fn furnish(&mut self) -> Result<()> {
        for (number, name) in (200_000_000_001_u64..).zip(ACCOUNTS) {
            let account = json!({ "name": name, "account": number.to_string() });
            self.server.admin().retrying().post("/tenants", account)?;
            self.sqs(name, "CreateQueue", json!({ "QueueName": "orders" }))?;
        }
        if self.backend == Backend::Cluster {
            self.server.stop()?;
            cluster_verb("init", &self.server.data_dir(), &self.address)?;
            self.server.restart()?;
        }
        Ok(())
    }

    /// Runs a command with a seal key.
    pub(super) fn run_with_key(&self, key: u32, line: &str) -> Result<CommandOutcome> {
        let shell = Shell::operator(&self.server).without_path();
        let mut command = shell.variable(SEAL_KEY, &seal_key(key)).command(line)?;
        let output = run_to_end(command.current_dir(self.operator.home.path()), 4 * LIMIT)?;
        Ok(CommandOutcome {
            code: output.status.code().context("no exit code")?,
            printed: String::from_utf8(output.stdout)?,
            said: String::from_utf8(output.stderr)?,
        })
    }

    pub(super) fn run(&self, line: &str) -> Result<CommandOutcome> {
        self.run_with_key(self.key, line)
    }

    /// Runs a command that must succeed, and returns its document.
    pub(super) fn json(&self, line: &str) -> Result<Value> {
        let ending = self.run(&format!("{line} --json"))?;
        ensure!(ending.code == 0, "{line}: {ending:?}");
        Ok(serde_json::from_str(&ending.printed)?)
    }

    /// Runs a restore or a repair, and returns its document. The exit code must be 3 exactly if `has_dropped` is true of the
    /// document's field `dropped`.
    fn recover(&self, line: &str, has_dropped: fn(&Value) -> bool) -> Result<Value> {
        let ending = self.run(&format!("{line} --json"))?;
        let document: Value =
            serde_json::from_str(&ending.printed).with_context(|| format!("{line}: {ending:?}"))?;

        let code = if has_dropped(&document["dropped"]) { 3 } else { 0 };
        ensure!(ending.code == code, "{line}: {ending:?}");
        Ok(document)
    }

    /// Takes a backup, and returns its id.
    pub(super) fn back_up(&self) -> Result<String> {
        self.create("")
    }

    /// Takes a backup for which all earlier ones are too old.
    pub(super) fn back_up_and_prune(&self) -> Result<String> {
        let second = || Ok::<_, anyhow::Error>(SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs());
        let last = second()?;
        wait_for("the next second", LIMIT, || Ok((second()? > last).then_some(())))?;
        self.create(" --keep 0s")
    }

    fn create(&self, options: &str) -> Result<String> {
        let created = self.json(&format!("backup create --unencrypted --to backups{options}"))?;
        Ok(created["backup"]["id"].as_str().context("no id")?.to_owned())
    }

    pub(super) fn has_backup(&self, id: &str) -> bool {
        self.operator
            .home
            .path()
            .join(format!("backups/{id}.manifest"))
            .exists()
    }

    pub(super) fn sqs(&self, account: &str, action: &str, input: Value) -> Result<Value> {
        let admin = self.server.admin().retrying();
        admin.post(&format!("/tenants/{account}/sqs/{action}"), input)
    }

    /// Sends messages that differ from all earlier ones, each in an entry of its own.
    pub(super) fn send(&mut self, account: &str, count: u64) -> Result<()> {
        for _ in 0..count {
            self.sent += 1;
            let input = json!({ "QueueUrl": "orders", "MessageBody": self.last_body() });
            self.sqs(account, "SendMessage", input)?;
        }
        Ok(())
    }

    fn last_body(&self) -> String {
        format!("<message {}>", self.sent)
    }

    /// Receives and deletes up to ten messages.
    pub(super) fn consume(&self, account: &str) -> Result<()> {
        let input = json!({ "QueueUrl": "orders", "MaxNumberOfMessages": 10 });
        for message in list(&self.sqs(account, "ReceiveMessage", input)?["Messages"]) {
            let input = json!({ "QueueUrl": "orders", "ReceiptHandle": message["ReceiptHandle"] });
            self.sqs(account, "DeleteMessage", input)?;
        }
        Ok(())
    }

    pub(super) fn purge(&self, account: &str) -> Result<()> {
        self.sqs(account, "PurgeQueue", json!({ "QueueUrl": "orders" }))
            .map(drop)
    }

    pub(super) fn contents(&self) -> Result<Contents> {
        let of_account = |account| {
            let path = format!("/queues/{account}/orders/messages?reveal=true&max=100");
            let page = eventually(|| self.server.admin().get(&path))?;
            let messages = list(&page["messages"]);
            ensure!(messages.len() < 100, "the queue is longer than a page");
            let body = |message: &Value| Ok(message["body"].as_str().context("no body")?.to_owned());
            Ok((account, messages.iter().map(body).collect::<Result<_>>()?))
        };
        ACCOUNTS.into_iter().map(of_account).collect()
    }

    /// Changes the seal key, and gives up the old one.
    pub(super) fn rotate(&mut self) -> Result<()> {
        let previous = seal_key(self.key);
        self.last_key += 1;
        self.key = self.last_key;
        let launch = launch(self.backend, self.redis.as_ref(), self.key);
        self.relaunch(launch.clone().variable("HOLDFAST_SEAL_KEY_PREVIOUS", &previous))?;
        eventually(|| self.json("seal rotate"))?;
        self.relaunch(launch)
    }

    pub(super) fn relaunch(&mut self, launch: Launch) -> Result<()> {
        self.server.stop()?;
        self.server.set_launch(launch);
        self.server.restart()
    }

    /// Replaces the deployment by one that is restored with these options and has this seal key. Returns the command's document.
    pub(super) fn restore(&mut self, options: &str, key: u32) -> Result<Value> {
        let redis = (self.backend == Backend::Redis)
            .then(|| Redis::start(&[]))
            .transpose()?;
        self.server.kill()?;
        self.key = key;
        let mut restored = Value::Null;
        let server = Server::start_prepared(launch(self.backend, redis.as_ref(), key), |new| {
            let target = match &redis {
                Some(redis) => format!("--redis {}", redis.url()),
                None => format!("--data-dir {}", new.display()),
            };
            restored = self.recover(&format!("restore backups {target} {options}"), |dropped| {
                dropped[0].is_object()
            })?;
            if self.backend == Backend::Cluster {
                cluster_verb("init", new, &self.address)?;
            }
            Ok(())
        })?;
        self.server = server;
        self.redis = redis;
        self.server
            .wait_until_ready()
            .with_context(|| self.server.log_tail())?;
        Ok(restored)
    }

    /// Loses all data, and goes on empty.
    pub(super) fn lose_everything(&mut self) -> Result<()> {
        self.server.stop()?;
        match &self.redis {
            Some(redis) => {
                redis.run("FLUSHALL")?;
                self.server.restart_unready()?;
                self.accept_loss()?;
            }
            None => {
                fs::remove_dir_all(self.server.data_dir())?;
                self.server.restart()?;
            }
        }
        self.furnish()
    }

    /// Marks what [`Site::lose_recent`] will leave of a Redis.
    pub(super) fn save_redis(&self) -> Result<()> {
        self.redis.as_ref().map_or(Ok(()), |redis| redis.run("SAVE"))
    }

    /// Goes through the backend's way of dropping some data: a repair of the message that was sent last, a recovery, or a Redis that
    /// starts from its last save.
    pub(super) fn lose_recent(&mut self) -> Result<()> {
        self.server.stop()?;
        let directory = self.server.data_dir();
        match self.backend {
            Backend::Node => {
                damage_text(&directory, self.last_body().as_bytes())?;
                let repaired = self.recover(&format!("repair {} --yes", directory.display()), |dropped| {
                    dropped["entries"].is_object() || dropped["contents"][0].is_object()
                })?;
                ensure!(repaired["is_done"] == true, "{repaired}");
            }
            Backend::Cluster => cluster_verb("recover --yes", &directory, &self.address)?,
            Backend::Redis => {
                self.redis.as_mut().context("no Redis")?.restart()?;
                self.server.restart_unready()?;
                return self.accept_loss().map(drop);
            }
        }
        self.server.restart()
    }

    /// Waits until the instance reports a loss, and accepts it.
    pub(super) fn accept_loss(&mut self) -> Result<Value> {
        self.server.wait_until_it_listens()?;
        eventually(|| {
            let ready = self.server.get("/ready")?.text();
            ensure!(ready.contains("log lost"), "{ready}");
            Ok(())
        })?;
        let accepted = self.json("redis accept-loss --yes")?;
        self.server.wait_until_ready()?;
        Ok(accepted)
    }
}

/// Has no `--dev`, which would accept a loss by itself.
pub(super) fn launch(backend: Backend, redis: Option<&Redis>, key: u32) -> Launch {
    let mut launch = Launch::managed()
        .variable("HOLDFAST_LIMITS", "relaxed")
        .variable("HOLDFAST_SEGMENT_BYTES", "1MiB")
        .variable(SEAL_KEY, &seal_key(key));
    if backend == Backend::Node {
        launch = launch.unencrypted();
    }
    if let Some(redis) = redis {
        launch = launch.variable("HOLDFAST_REDIS_URL", &redis.url());
        launch = launch
            .variable("HOLDFAST_LEADER_TTL", "1s")
            .variable("HOLDFAST_LEADER_INTERVAL", "300ms");
    }
    launch
}

fn seal_key(number: u32) -> String {
    format!("{number:02}f1c9a7e0b3d5f8261a4c7e90d2b5f8316a9c4e70b2d5f8a3c6e9104b7d2f5a")
}

fn cluster_verb(verb: &str, directory: &Path, address: &str) -> Result<()> {
    let line = format!(
        "cluster {verb} --data-dir {} --advertise {address} --listen {address}",
        directory.display()
    );
    Shell::at("").without_path().done(&line).map(drop)
}

/// Flips a bit of a text in the segments that have it.
fn damage_text(directory: &Path, text: &[u8]) -> Result<()> {
    let mut is_found = false;
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if journal::is_segment(&entry.file_name().to_string_lossy()) {
            let mut bytes = fs::read(entry.path())?;
            if let Some(at) = bytes.windows(text.len()).rposition(|window| window == text) {
                bytes[at] ^= 1;
                fs::write(entry.path(), bytes)?;
                is_found = true;
            }
        }
    }
    ensure!(is_found, "no segment has the text");
    Ok(())
}
