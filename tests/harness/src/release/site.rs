//! A directory with the servers that run in it: a single server, a cluster, or an instance with its Redis.
//!
//! Unlike [`crate::Server`], a site runs any version's binary, and records every call with the response.

use std::cell::RefCell;
use std::fs::{self, File};
use std::net::{SocketAddr, UdpSocket};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::call::{Call, Key, LAST_LEASE, Step};
use super::program::Program;
use super::settings::{CONFIG_FILE, SEAL_KEY, TOKEN_FILE};
use crate::process::signal;
use crate::{
    Connection, Port, Redis, Reply, Scratch, SeaweedFs, Signer, Sqs, run_to_end, wait_for, wait_for_end,
};

pub(super) const LIMIT: Duration = Duration::from_secs(60);
/// The admin token. Stored data depends on this token and on the cluster secret, so never change either value.
pub(super) const TOKEN: &str = "operator-token-of-the-release-fixtures";
const CLUSTER_SECRET: &str = "cluster secret of the release fixtures";
/// Fixed node addresses, because a cluster stores the addresses of its members. No other test uses these addresses.
pub(super) const NODE_ADDRESSES: [&str; 3] = ["127.251.0.1:9790", "127.251.0.2:9790", "127.251.0.3:9790"];
/// Fixed instance address, because Redis stores the last owner's address and the next instance connects there.
const INSTANCE_ADDRESS: &str = "127.251.0.4:9790";
/// The only host that webhooks may call.
pub(super) const WEBHOOK_HOST: &str = "127.251.0.1";
/// Log growth, in bytes, that triggers a snapshot.
pub(super) const SNAPSHOT_LOG_BYTES: usize = 768 << 10;

/// Returns whether this machine can bind the loopback addresses that fixtures store. By default, macOS has only
/// 127.0.0.1.
pub fn can_bind_stored_addresses() -> bool {
    let addresses = NODE_ADDRESSES.into_iter().chain([INSTANCE_ADDRESS]);
    addresses
        .filter_map(|address| address.split_once(':'))
        .all(|(host, _)| UdpSocket::bind((host, 0)).is_ok())
}

/// A scratch directory and the processes that run there. The processes are killed on drop.
#[derive(Debug)]
pub(super) struct Site {
    /// All calls so far.
    pub(super) steps: Vec<Step>,
    /// The S3 server that verbs use for `s3://` URLs.
    pub(super) s3: Option<SeaweedFs>,
    /// Whether a server counts as started once it reports that it lacks a seal key, although it is not ready.
    pub(super) may_lack_seal_key: bool,
    /// The lease that replaces [`LAST_LEASE`].
    last_lease: RefCell<Value>,
    program: Program,
    nodes: Vec<Node>,
    redis: Option<Redis>,
    address_lock: Option<UdpSocket>,
    closed_port: Option<Port>,
    home: Scratch,
}

#[derive(Debug)]
struct Node {
    process: Process,
    command: Command,
    endpoints: PathBuf,
    sqs: SocketAddr,
    control: SocketAddr,
}

/// A child process that is killed on drop.
#[derive(Debug)]
pub(super) struct Process(Child);

impl Process {
    /// Sends SIGTERM, and waits for a clean exit.
    pub(super) fn stop(mut self) -> Result<()> {
        signal(&self.0, Signal::TERM)?;
        let status = wait_for_end(&mut self.0, LIMIT)?;
        ensure!(status.success(), "a process stopped with {status}");
        Ok(())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Site {
    /// Creates a site with an empty directory.
    pub(super) fn new(program: &Program) -> Result<Self> {
        Ok(Self {
            steps: Vec::new(),
            s3: None,
            may_lack_seal_key: false,
            last_lease: RefCell::default(),
            program: program.clone(),
            nodes: Vec::new(),
            redis: None,
            address_lock: None,
            closed_port: None,
            home: Scratch::new("release")?,
        })
    }

    /// Returns the directory, in which all processes run.
    pub(super) fn home(&self) -> &Path {
        self.home.path()
    }

    /// Returns the number of servers that run.
    pub(super) fn node_count(&self) -> usize {
        self.nodes.len()
    }

    /// Returns the address of the first server's data port.
    pub(super) fn data_address(&self) -> SocketAddr {
        self.nodes[0].sqs
    }

    /// Returns an address that is reserved for this site and has no listener.
    pub(super) fn closed_address(&mut self) -> Result<SocketAddr> {
        let port = self.closed_port.take().map_or_else(Port::reserve, Ok)?;
        Ok(self.closed_port.insert(port).address())
    }

    /// Starts one more server on this data directory, and waits until all are ready.
    pub(super) fn serve(&mut self, data_dir: &str) -> Result<()> {
        self.start(data_dir, &[])?;
        self.wait_until_ready()
    }

    /// Starts three nodes on `node0` to `node2`.
    pub(super) fn serve_cluster(&mut self) -> Result<()> {
        self.serve_nodes(0..NODE_ADDRESSES.len())
    }

    /// Starts the cluster's nodes with these numbers, and waits until all running nodes are ready.
    pub(super) fn serve_nodes(&mut self, numbers: Range<usize>) -> Result<()> {
        self.lock(NODE_ADDRESSES[0])?;

        let seeds = NODE_ADDRESSES.join(",");
        for number in numbers {
            let variables = [
                ("HOLDFAST_CLUSTER_LISTEN", NODE_ADDRESSES[number]),
                ("HOLDFAST_CLUSTER_SEEDS", seeds.as_str()),
                ("HOLDFAST_CLUSTER_SECRET", CLUSTER_SECRET),
                // A busy machine must not cause an election in the middle of a transcript.
                ("HOLDFAST_CLUSTER_ELECTION_SILENCE", "2s-2.5s"),
            ];
            self.start(&format!("node{number}"), &variables)?;
        }
        self.wait_until_ready()
    }

    /// Starts an instance over this Redis.
    pub(super) fn serve_redis(&mut self, redis: Redis) -> Result<()> {
        self.start_instance(&redis.url())?;
        self.redis = Some(redis);
        self.wait_until_ready()
    }

    /// Starts an instance over the Redis at `url`, without waiting until the instance is ready.
    pub(super) fn start_instance(&mut self, url: &str) -> Result<()> {
        self.lock(INSTANCE_ADDRESS)?;

        let variables = [
            ("HOLDFAST_REDIS_URL", url),
            ("HOLDFAST_REDIS_READY", "owner"),
            ("HOLDFAST_FSYNC", "off"),
            ("HOLDFAST_CLUSTER_LISTEN", INSTANCE_ADDRESS),
        ];

        self.start("data", &variables)
    }

    /// Waits until an instance has loaded all partitions. An instance reports ready once it has the first partition,
    /// but lists are incomplete until then.
    fn wait_for_partitions(&self) -> Result<()> {
        wait_for("all partitions", LIMIT, || {
            let step = self.ask(Call::get(0, "/api/v1/queues"))?;
            Ok((step.is_success() && step.answer["missing_partitions"][0].is_null()).then_some(()))
        })
    }

    /// Waits until no other test uses `address`, and locks the address by binding its UDP port.
    fn lock(&mut self, address: &str) -> Result<()> {
        if self.address_lock.is_some() {
            return Ok(());
        }

        let bind = || Ok(UdpSocket::bind(address).ok());
        self.address_lock = Some(wait_for(&format!("{address} to be free"), LIMIT, bind)?);
        Ok(())
    }

    fn start(&mut self, data_dir: &str, variables: &[(&str, &str)]) -> Result<()> {
        let mut command = self.command();
        command.args([
            "serve",
            "--port",
            "0",
            "--control-port",
            "0",
            "--data-dir",
            data_dir,
        ]);
        command.envs(variables.iter().copied()).envs([
            ("HOLDFAST_ADMIN_TOKEN", TOKEN),
            ("HOLDFAST_SEGMENT_BYTES", "2MiB"),
            (
                "HOLDFAST_SNAPSHOT_LOG_BYTES",
                SNAPSHOT_LOG_BYTES.to_string().as_str(),
            ),
            ("HOLDFAST_TOPICS_WEBHOOK_ALLOW", WEBHOOK_HOST),
        ]);

        if self.home().join(CONFIG_FILE).exists() {
            command.args(["--config", CONFIG_FILE]);
        } else {
            command.env("HOLDFAST_SEAL_KEY", SEAL_KEY);
        }
        self.launch(command, self.home().join(data_dir).join("endpoints.json"))
    }

    /// Stops all servers cleanly, and starts them again with the configuration file as it is now.
    pub(super) fn restart(&mut self) -> Result<()> {
        let mut stopped = Vec::new();
        for node in self.nodes.drain(..) {
            node.process.stop()?;
            stopped.push((node.command, node.endpoints));
        }
        for (command, endpoints) in stopped {
            self.launch(command, endpoints)?;
        }
        self.wait_until_ready()
    }

    fn launch(&mut self, mut command: Command, endpoints: PathBuf) -> Result<()> {
        // A leftover file would contain the ports of the previous run.
        if endpoints.exists() {
            fs::remove_file(&endpoints)?;
        }

        let mut process = self.spawn(&mut command)?;
        let text = wait_for("endpoints.json", LIMIT, || match process.0.try_wait()? {
            Some(status) => bail!("the server ended with {status}"),
            None => Ok(fs::read(&endpoints).ok()),
        });

        let urls: Value = serde_json::from_slice(&text.with_context(|| self.log())?)?;
        let address = |port: &str| {
            let url = urls[port].as_str().unwrap_or_default();
            url.trim_start_matches("http://").parse::<SocketAddr>()
        };

        self.nodes.push(Node {
            process,
            command,
            endpoints,
            sqs: address("sqs")?,
            control: address("control")?,
        });
        Ok(())
    }

    fn spawn(&self, command: &mut Command) -> Result<Process> {
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.home().join("log"))?;
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        Ok(Process(command.spawn().context("cannot start holdfast")?))
    }

    fn wait_until_ready(&mut self) -> Result<()> {
        let may_lack_seal_key = self.may_lack_seal_key;
        let has_started = |reply: &Reply| {
            reply.status == 200 || (may_lack_seal_key && reply.text().contains("missing_seal_keys"))
        };

        let ready = self.nodes.iter_mut().try_for_each(|node| {
            wait_for("/ready to answer 200", LIMIT, || {
                if let Some(status) = node.process.0.try_wait()? {
                    bail!("the server ended with {status}");
                }
                let reply =
                    Connection::open(node.sqs).and_then(|mut to| to.request("GET", "/ready", &[], b""));
                Ok(reply.ok().filter(has_started).map(drop))
            })
        });
        ready.with_context(|| self.log())?;

        if self.redis.is_some() && !may_lack_seal_key {
            self.wait_for_partitions()?;
        }
        self.wait_until_caught_up()
    }

    /// Waits until all nodes have applied the same entries, so that all nodes return the same responses.
    pub(super) fn wait_until_caught_up(&self) -> Result<()> {
        wait_for("all nodes to apply the same entries", LIMIT, || {
            let applied =
                (0..self.nodes.len()).map(|node| self.metric(node, "holdfast_cluster_applied_index"));
            let applied = applied.collect::<Result<Vec<_>>>()?;
            Ok(applied.iter().all(|index| *index == applied[0]).then_some(()))
        })
    }

    /// Returns the value of a metric without labels; 0 if it is absent.
    pub(super) fn metric(&self, node: usize, name: &str) -> Result<u64> {
        self.sum_of_series(node, name, "")
    }

    /// Adds up the series of a metric whose labels contain a text.
    fn sum_of_series(&self, node: usize, name: &str, labels: &str) -> Result<u64> {
        let bearer = format!("Bearer {TOKEN}");
        let page = Connection::open(self.nodes[node].control)?
            .request("GET", "/metrics", &[("authorization", &bearer)], b"")?
            .text();
        page.lines()
            .filter_map(|line| line.strip_prefix(name)?.rsplit_once(' '))
            .filter(|(found, _)| (found.is_empty() || found.starts_with('{')) && found.contains(labels))
            .map(|(_, value)| Ok(value.parse::<u64>()?))
            .sum()
    }

    /// Kills all servers, and returns the Redis that they used.
    pub(super) fn kill(&mut self) -> Option<Redis> {
        self.nodes.clear();
        self.address_lock = None;
        self.redis.take()
    }

    /// Stops all servers cleanly.
    pub(super) fn stop(&mut self) -> Result<()> {
        self.nodes.drain(..).try_for_each(|node| node.process.stop())
    }

    /// Returns the combined log of the servers.
    pub(super) fn log(&self) -> String {
        let log = fs::read_to_string(self.home().join("log")).unwrap_or_default();
        format!("the log of the servers:\n{log}")
    }

    fn command(&self) -> Command {
        let mut command = self.program.command();
        command
            .current_dir(self.home())
            .env("TMPDIR", self.home())
            .env("XDG_CONFIG_HOME", self.home().join("config"));
        command
    }

    /// Builds the command for a verb. The command targets the first server, unless `line` names a context.
    fn verb_command(&self, key: Option<&Key>, line: &str) -> Command {
        let mut command = self.command();
        let mut line = line.to_owned();
        if let Some(node) = self.nodes.first() {
            line = line.replace("$CONTROL", &format!("http://{}", node.control));
            if !line.contains("context ") {
                command.env("HOLDFAST_ENDPOINT", format!("http://{}", node.sqs));
                command.env("HOLDFAST_ADMIN_TOKEN", TOKEN);
            }
        }

        if line.contains("s3://")
            && let Some(s3) = &self.s3
        {
            s3.configure(&mut command);
        }

        command.args(line.split_whitespace());
        if let Some(key) = key {
            command.env("HOLDFAST_ACCESS_KEY_ID", &key.access_key_id);
            command.env("HOLDFAST_SECRET_ACCESS_KEY", &key.secret_access_key);
        }
        command
    }

    /// Starts a verb that runs until it is stopped.
    pub(super) fn spawn_verb(&self, key: &Key, line: &str) -> Result<Process> {
        self.spawn(&mut self.verb_command(Some(key), line))
    }

    /// Makes a call without recording it in `steps`.
    pub(super) fn ask(&self, call: Call) -> Result<Step> {
        let (status, mut text) = self.exchange(&call).with_context(|| call.to_string())?;
        for node in &self.nodes {
            for (address, name) in [(node.sqs, "localhost:4100"), (node.control, "localhost:4101")] {
                text = text.replace(&address.to_string(), name);
            }
        }
        let text = text.replace(&*self.home().to_string_lossy(), ".");

        let documents = serde_json::Deserializer::from_str(&text).into_iter();
        let answer: Value = match documents.collect::<Result<Vec<Value>, _>>() {
            Ok(mut documents) if documents.len() <= 1 => documents.pop().unwrap_or_default(),
            Ok(documents) => documents.into(),
            Err(_) => text.as_str().into(),
        };

        if let Some(lease) = answer.pointer("/jobs/0/lease") {
            self.last_lease.replace(lease.clone());
        }
        Ok(Step { call, status, answer })
    }

    /// Makes a call, and returns the status and the raw response text.
    pub(super) fn exchange(&self, call: &Call) -> Result<(i32, String)> {
        let node = |number: usize| self.nodes.get(number).context("the server does not run");
        match call {
            Call::Control {
                node: number,
                method,
                path,
                body,
            } => request(
                node(*number)?.control,
                &format!("Bearer {TOKEN}"),
                method,
                path,
                body,
            ),
            Call::Personal { token, path } => request(
                node(0)?.control,
                &format!("Bearer {token}"),
                "GET",
                path,
                &Value::Null,
            ),
            Call::Rest {
                key,
                method,
                path,
                body,
            } => {
                let basic = STANDARD.encode(format!("{}:{}", key.access_key_id, key.secret_access_key));
                let mut body = body.clone();
                if body["lease"] == LAST_LEASE {
                    body["lease"] = self.last_lease.borrow().clone();
                }
                request(node(0)?.sqs, &format!("Basic {basic}"), method, path, &body)
            }
            Call::Sqs { key, action, input } => {
                let signer = Signer::new(&key.access_key_id, &key.secret_access_key);
                Ok(
                    match Sqs::new(node(0)?.sqs).signing(signer).try_call(action, input)? {
                        Ok(output) => (200, output.to_string()),
                        Err(refusal) => (refusal.status.into(), json!({ "Code": refusal.code }).to_string()),
                    },
                )
            }
            Call::Verb { key, line } => run(&mut self.verb_command(key.as_ref(), line)),
            Call::Role { arn, line } => run(self
                .verb_command(None, line)
                .env_remove("HOLDFAST_ADMIN_TOKEN")
                .env("HOLDFAST_ROLE_ARN", arn)
                .env("HOLDFAST_WEB_IDENTITY_TOKEN_FILE", TOKEN_FILE)),
            Call::Metric { name, labels } => Ok((200, self.sum_of_series(0, name, labels)?.to_string())),
        }
    }

    /// Makes and records a call that may fail.
    pub(super) fn attempt(&mut self, call: Call) -> Result<Step> {
        let step = self.ask(call)?;
        self.steps.push(step.clone());
        Ok(step)
    }

    /// Makes and records a call that must succeed, and returns the response.
    pub(super) fn call(&mut self, call: Call) -> Result<Value> {
        let step = self.attempt(call)?;
        ensure!(
            step.is_success(),
            "{} failed with {}: {}",
            step.call,
            step.status,
            step.answer
        );
        Ok(step.answer)
    }

    /// Reads from the control port of the first server.
    pub(super) fn get(&mut self, path: &str) -> Result<Value> {
        self.call(Call::get(0, path))
    }

    /// Sends a request such as `POST /api/v1/tenants` to the control port of the first server.
    pub(super) fn control(&mut self, request: &str, body: Value) -> Result<Value> {
        self.call(Call::control(request, body))
    }

    /// Sends a request such as `PUT /jobs/exports/1` to the first server's data port.
    pub(super) fn rest(&mut self, key: &Key, request: &str, body: Value) -> Result<Value> {
        self.call(Call::rest(key, request, body))
    }

    /// Calls an SQS action on a queue.
    pub(super) fn sqs(&mut self, key: &Key, action: &str, queue: &str, input: Value) -> Result<Value> {
        self.call(Call::sqs(key, action, queue, input))
    }

    /// Runs a verb.
    pub(super) fn verb(&mut self, key: Option<&Key>, line: &str) -> Result<Value> {
        self.call(Call::verb(key, line))
    }
}

/// Runs a verb, and returns the exit code and the output.
fn run(command: &mut Command) -> Result<(i32, String)> {
    let output = run_to_end(command, LIMIT)?;
    let has_failed = output.stdout.is_empty() && !output.status.success();
    let text = if has_failed { output.stderr } else { output.stdout };
    Ok((
        output.status.code().context("it was killed")?,
        String::from_utf8(text)?,
    ))
}

fn request(
    to: SocketAddr,
    authorization: &str,
    method: &str,
    path: &str,
    body: &Value,
) -> Result<(i32, String)> {
    let body = if body.is_null() {
        String::new()
    } else {
        body.to_string()
    };
    let headers = [
        ("authorization", authorization),
        ("content-type", "application/json"),
    ];
    let reply = Connection::open(to)?.request(method, path, &headers, body.as_bytes())?;
    Ok((reply.status.into(), reply.text()))
}
