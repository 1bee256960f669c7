//! Instances with `--dev` that share several partitions, and a load that is spread over their accounts.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use harness::{Launch, Server};
use serde_json::{Value, json};

use crate::Bench;
use crate::backlog::body;
use crate::client::Client;

/// The queue that each account has.
pub(super) const QUEUE: &str = "orders";
const BATCH: u32 = 10;
const CONNECTIONS_PER_ACCOUNT: usize = 4;
const LIMIT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(50);

pub(super) struct Deployment {
    pub(super) instances: Vec<Server>,
    launch: Launch,
    /// They are numbered from 0, and spread evenly over the partitions.
    pub(super) accounts: usize,
}

impl Deployment {
    pub(super) fn start(
        launch: Launch,
        instances: usize,
        partitions: usize,
        accounts: usize,
    ) -> Result<Self> {
        let mut deployment = Self {
            instances: Vec::new(),
            launch,
            accounts,
        };
        deployment.add_instances(instances)?;
        until(|| {
            let missing = partitions - deployment.partitions()?.len();
            if missing > 0 {
                deployment.operate("POST", "/partitions", &json!({ "count": missing }))?;
            }
            Ok(())
        })?;
        deployment.settle()?;
        for account in 0..accounts {
            until(|| Client::connect_as(&deployment.instances[0], account)?.create_queue(QUEUE))?;
        }
        Ok(deployment)
    }

    pub(super) fn add_instances(&mut self, count: usize) -> Result<()> {
        for _ in 0..count {
            self.instances.push(Server::start(self.launch.clone())?);
        }
        self.settle()
    }

    /// Calls the admin API of the first instance, at a path below `/api/v1`.
    pub(super) fn operate(&self, method: &str, path: &str, input: &Value) -> Result<Value> {
        let (status, answer) = self.instances[0].operate(method, path, input)?;
        ensure!(status < 300, "{method} {path}: {status}: {answer}");
        Ok(answer)
    }

    pub(super) fn partitions(&self) -> Result<Vec<Value>> {
        let answer = self.operate("GET", "/partitions", &Value::Null)?;
        answer["partitions"].as_array().cloned().context("no partitions")
    }

    /// Returns the position of the instance that owns each partition.
    pub(super) fn owners(&self) -> Result<Vec<usize>> {
        let owner = |row: &Value| {
            let name = row["owner"].as_str().filter(|_| row["available"] == true);
            let mut pids = self.instances.iter().map(Server::pid);
            let position = pids.position(|pid| name.is_some_and(|name| name.ends_with(&format!("-{pid}"))));
            position.with_context(|| format!("no instance serves {row}"))
        };
        self.partitions()?.iter().map(owner).collect()
    }

    /// Returns the partition of each account, by its number.
    pub(super) fn homes(&self) -> Result<Vec<usize>> {
        let answer = self.operate("GET", "/partitions/accounts", &Value::Null)?;
        let home = |account: usize| {
            let (number, mut rows) = (format!("{account:012}"), answer["accounts"].as_array()?.iter());
            usize::try_from(rows.find(|row| row["account"] == number)?["partition"].as_u64()?).ok()
        };
        let homes: Option<_> = (0..self.accounts).map(home).collect();
        homes.with_context(|| format!("an account is missing in {answer}"))
    }

    /// Waits until the instances own equal numbers of partitions, and have held the same ones for two seconds.
    pub(super) fn settle(&self) -> Result<()> {
        let mut last = (Vec::new(), Instant::now());
        until(|| {
            let (owners, rows) = (self.owners()?, self.partitions()?);
            let seats = Vec::from_iter(
                rows.iter()
                    .map(|row| [row["owner"].clone(), row["standbys"].clone()]),
            );
            if seats != last.0 {
                last = (seats, Instant::now());
            }
            let fewest = owners.len() / self.instances.len();
            let owned = |instance| owners.iter().filter(|owner| **owner == instance).count();
            let is_equal =
                (0..self.instances.len()).all(|instance| (fewest..=fewest + 1).contains(&owned(instance)));
            let is_calm = owners.len() == 1 || last.1.elapsed() >= Duration::from_secs(2);
            ensure!(
                is_equal && is_calm,
                "the partitions keep changing hands: {rows:?}"
            );
            Ok(())
        })
    }

    /// Sends batches for all accounts, through all instances. Each connection goes on while `goes_on` says so of the number of
    /// batches that it has sent. Returns the number of messages.
    pub(super) fn send(&self, body_bytes: usize, goes_on: impl Fn(u32) -> bool + Sync) -> Result<u32> {
        let entry = |id: u32| json!({ "Id": id.to_string(), "MessageBody": body("", body_bytes) });
        let input = json!({ "QueueUrl": QUEUE, "Entries": Vec::from_iter((0..BATCH).map(entry)) });
        let send = |connection: usize| -> Result<u32> {
            let instance = &self.instances[connection % self.instances.len()];
            let mut client = Client::connect_as(instance, connection / CONNECTIONS_PER_ACCOUNT)?;
            let (request, mut batches) = (client.prepare("SendMessageBatch", &input)?, 0);
            while goes_on(batches) {
                client.repeat(&request)?;
                batches += 1;
            }
            Ok(batches * BATCH)
        };
        thread::scope(|scope| {
            let send = &send;
            let senders =
                Vec::from_iter((0..self.connections()).map(|number| scope.spawn(move || send(number))));
            let sent = senders
                .into_iter()
                .map(|sender| sender.join().expect("a sender does not panic"));
            sent.sum()
        })
    }

    /// Sends at least so many messages of 100 bytes, the same number for each account. Returns how many.
    pub(super) fn fill(&self, messages: u32) -> Result<u32> {
        let batches = messages.div_ceil(BATCH * u32::try_from(self.connections())?);
        self.send(100, |sent| sent < batches)
    }

    fn connections(&self) -> usize {
        self.accounts * CONNECTIONS_PER_ACCOUNT
    }
}

/// Returns the settings of instances over this Redis.
pub(super) fn over(bench: &Bench, url: &str) -> Launch {
    bench.dev().variable("HOLDFAST_REDIS_URL", url)
}

/// Repeats something until it succeeds. If it never does, returns its last error.
pub(super) fn until<T>(mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let began = Instant::now();
    loop {
        match attempt() {
            Err(_) if began.elapsed() < LIMIT => thread::sleep(POLL),
            ended => return ended,
        }
    }
}
