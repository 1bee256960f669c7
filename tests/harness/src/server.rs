//! A `holdfast serve` process that a test can query, kill, stop and restart on the same data.

mod launch;

use std::collections::BTreeSet;
use std::env;
use std::fs::{self, File, OpenOptions};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};

pub(crate) use self::launch::TOKEN_VARIABLE;
use self::launch::data_dir;
pub use self::launch::{
    ACCESS_KEY_ID, ACCOUNT, Launch, SEAL_KEY, SECRET_ACCESS_KEY, TOKEN, VIEWER_TOKEN, holdfast,
};
use crate::api::{Admin, Rest, list};
use crate::balancer::Balancer;
use crate::cluster::LIMIT;
use crate::http::{Connection, Reply};
use crate::process::{POLL_INTERVAL, signal, wait_for_end};
use crate::redis::Redis;
use crate::scratch::Scratch;
use crate::small_disk::SmallDisk;
use crate::sqs::Sqs;
use crate::stream::Trust;
use crate::wait::{eventually, poll, wait_for};

/// Environment variable that makes [`Server::start`] start a Redis and three instances with four partitions, instead of
/// a single server.
///
/// The SQS address then belongs to a round-robin balancer. The test's first account is in partition 1, so one instance
/// is the owner, one forwards as the standby, and one only relays. The control port, the log and signals belong to the
/// first instance. The other two instances stop and restart with the first.
pub const OVER_REDIS: &str = "HOLDFAST_TEST_OVER_REDIS";
const PARTITIONS: usize = 4;

/// Startup timeout. The value is generous, because several servers may start at once on a small machine.
const START_LIMIT: Duration = Duration::from_secs(30);
const STOP_LIMIT: Duration = Duration::from_secs(20);
/// Startup and shutdown timeout under [`Launch::timed`], long enough to recover the largest backlog on a slow disk.
const TIMED_LIMIT: Duration = Duration::from_secs(300);
/// Polling interval under [`Launch::timed`], and so the resolution of the measured startup time.
const TIMED_INTERVAL: Duration = Duration::from_micros(500);

/// A server process, which is killed when this value is dropped.
#[derive(Debug)]
pub struct Server {
    pub(crate) launch: Launch,
    // Declared before `home`, so that the disk is unmounted before the directory is removed.
    _disk: Option<SmallDisk>,
    home: Scratch,
    child: Child,
    spawned_at: Instant,
    started_in: Duration,
    sqs: SocketAddr,
    control: SocketAddr,
    /// With [`OVER_REDIS`]: the balancer and the other instances.
    balanced: Option<(Balancer, Vec<Self>)>,
    redis: Option<Redis>,
}

impl Server {
    /// Starts a server on an empty data directory and waits until it can serve.
    pub fn start(mut launch: Launch) -> Result<Self> {
        let is_over_redis = env::var_os(OVER_REDIS).is_some() && !launch.has_storage();
        let redis = is_over_redis.then(|| Redis::start(&[])).transpose()?;
        if let Some(redis) = &redis {
            launch = launch.variable("HOLDFAST_REDIS_URL", &redis.url());
            if launch.token().is_none() && !launch.arguments.iter().any(|argument| argument == "--dev") {
                launch = launch.variable(TOKEN_VARIABLE, "the token that adds partitions");
            }
        }

        let mut server = Self::start_unready(launch)?;
        server.redis = redis;
        server.wait_until_ready().with_context(|| server.log_tail())?;
        Ok(server)
    }

    /// Starts a server on an empty data directory, without waiting for readiness.
    pub fn start_unready(launch: Launch) -> Result<Self> {
        Self::start_prepared(launch, |_| Ok(()))
    }

    /// Calls `prepare` with the path of the data directory, which does not exist yet. Then starts a server without
    /// waiting for readiness.
    pub fn start_prepared(launch: Launch, prepare: impl FnOnce(&Path) -> Result<()>) -> Result<Self> {
        let home = if launch.is_in_memory {
            Scratch::below(Path::new("/dev/shm"), "server")?
        } else {
            Scratch::new("server")?
        };
        prepare(&data_dir(home.path()))?;

        let mount = |mebibytes| SmallDisk::mount(&data_dir(home.path()), mebibytes);
        let disk = launch.disk_mebibytes.map(mount).transpose()?;

        let (child, spawned_at) = spawn(&launch, home.path())?;
        let unknown = SocketAddr::from(([127, 0, 0, 1], 0));
        Ok(Self {
            launch,
            _disk: disk,
            home,
            child,
            spawned_at,
            started_in: Duration::ZERO,
            sqs: unknown,
            control: unknown,
            balanced: None,
            redis: None,
        })
    }

    /// Starts a server with `--dev`.
    pub fn dev() -> Result<Self> {
        Self::start(Launch::dev())
    }

    /// Starts a server with [`Launch::managed`].
    pub fn managed() -> Result<Self> {
        Self::start(Launch::managed())
    }

    /// Returns the address of the data port, which serves SQS.
    pub fn sqs_address(&self) -> SocketAddr {
        self.sqs
    }

    /// Returns the address of the control port, which serves health, metrics and the clock.
    pub fn control_address(&self) -> SocketAddr {
        self.control
    }

    /// Returns the endpoint URL that an SDK is given.
    pub fn sqs_url(&self) -> String {
        format!("{}://{}", self.scheme(), self.sqs)
    }

    /// Returns the URL of the control port.
    pub fn control_url(&self) -> String {
        format!("{}://{}", self.scheme(), self.control)
    }

    fn scheme(&self) -> &'static str {
        if self.launch.trust.is_some() {
            "https"
        } else {
            "http"
        }
    }

    /// Returns the data directory.
    pub fn data_dir(&self) -> PathBuf {
        data_dir(self.home.path())
    }

    /// Returns a new client.
    pub fn sqs(&self) -> Sqs {
        Sqs::new(self.sqs).trusting(self.launch.trust.clone())
    }

    /// Opens a connection to the SQS port.
    pub fn connect(&self) -> Result<Connection> {
        self.open(self.sqs)
    }

    fn open(&self, address: SocketAddr) -> Result<Connection> {
        match &self.launch.trust {
            None => Connection::open(address),
            Some(trust) => Connection::open_tls(address, trust),
        }
    }

    /// Replaces the TLS settings for new clients and connections.
    pub fn set_trust(&mut self, trust: Trust) {
        self.launch.trust = Some(trust);
    }

    /// Sends a `GET` request to the control port. Only a request for metrics has a token: [`VIEWER_TOKEN`].
    pub fn get(&self, path: &str) -> Result<Reply> {
        if path.starts_with("/metrics") {
            return self.get_as(VIEWER_TOKEN, path);
        }
        self.open(self.control)?.request("GET", path, &[], b"")
    }

    /// Sends a `GET` request with an operator token to the control port.
    pub fn get_as(&self, token: &str, path: &str) -> Result<Reply> {
        let bearer = format!("Bearer {token}");
        self.open(self.control)?
            .request("GET", path, &[("authorization", &bearer)], b"")
    }

    /// Returns a client of the admin API, with the admin token that the server was started with, if any.
    pub fn admin(&self) -> Admin {
        let admin = Admin::at(self.control).trusting(self.launch.trust.clone());
        match self.launch.token() {
            Some(token) => admin.token(token),
            None => admin,
        }
    }

    /// Returns a client of the plain HTTP API, without credentials.
    pub fn rest(&self) -> Rest {
        Rest::at(self.sqs).trusting(self.launch.trust.clone())
    }

    /// Returns the value of a metric series, given as the name with labels, or `None` if the series does not exist.
    pub fn try_metric(&self, series: &str) -> Result<Option<u64>> {
        let page = self.get("/metrics")?.text();
        let value = page
            .lines()
            .find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
        Ok(value.map(str::parse).transpose()?)
    }

    /// Returns the value of a series that must exist.
    pub fn metric(&self, series: &str) -> Result<u64> {
        self.try_metric(series)?
            .with_context(|| format!("no series {series}"))
    }

    /// Waits until a series has reached a value.
    pub fn wait_for_metric(&self, series: &str, is_reached: impl Fn(u64) -> bool) -> Result<()> {
        let reached = wait_for(series, LIMIT, || {
            Ok(is_reached(self.metric(series)?).then_some(()))
        });
        reached.with_context(|| self.log_tail())
    }

    /// Adds partitions, and waits until they can be used.
    pub fn add_partitions(&self, count: usize) -> Result<()> {
        let mut refusal = Value::Null;
        // Instances that have just started need a moment to write the first entry, and to agree on the feature level.
        let added = wait_for("partitions to be added", START_LIMIT, || {
            let (status, answer) = self
                .admin()
                .try_call("POST /partitions", &json!({ "count": count }))?;
            let is_early = status == 409 || (status == 503 && answer["error"]["retryable"] == true);
            ensure!(status < 300 || is_early, "{status} {answer}");
            refusal = answer;
            Ok((status < 300).then_some(()))
        });
        added.with_context(|| format!("the last answer was {refusal}"))
    }

    /// Advances the server's clock, so that a test of timeouts need not wait.
    pub fn advance(&self, by: Duration) -> Result<()> {
        let path = format!("/_holdfast/clock/advance?by={}s", by.as_secs());
        let reply = self.open(self.control)?.request("POST", &path, &[], b"")?;
        ensure!(
            (200..300).contains(&reply.status),
            "{path} answered {}: {}",
            reply.status,
            reply.text()
        );
        Ok(())
    }

    /// Returns true while the process has not ended.
    pub fn is_running(&mut self) -> Result<bool> {
        Ok(self.child.try_wait()?.is_none())
    }

    /// Kills the process with SIGKILL.
    pub fn kill(&mut self) -> Result<()> {
        self.balanced = None;
        self.child.kill().context("cannot kill the server")?;
        self.child.wait().context("cannot wait for the killed server")?;
        Ok(())
    }

    /// Returns the id of the process.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns whether `name` is this process's instance name in Redis, which ends with the process id.
    pub fn is_named(&self, name: &str) -> bool {
        name.ends_with(&format!("-{}", self.pid()))
    }

    /// Returns the time from the last spawn until the process was seen to be ready.
    pub fn started_in(&self) -> Duration {
        self.started_in
    }

    /// Freezes the process with SIGSTOP, to simulate a suspended machine.
    pub fn suspend(&self) -> Result<()> {
        crate::process::suspend(&self.child)
    }

    /// Resumes a suspended process with SIGCONT.
    pub fn resume(&self) -> Result<()> {
        signal(&self.child, Signal::CONT)
    }

    /// Sends SIGHUP, which makes the server reload its files.
    pub fn hang_up(&self) -> Result<()> {
        signal(&self.child, Signal::HUP)
    }

    /// Returns everything that the process wrote.
    pub fn log(&self) -> Vec<u8> {
        fs::read(log_file(self.home.path())).unwrap_or_default()
    }

    /// Sends SIGTERM, as an init system does, without waiting for the exit.
    pub fn ask_to_stop(&self) -> Result<()> {
        signal(&self.child, Signal::TERM)
    }

    /// Waits until the process has ended by itself.
    pub fn wait_for_exit(&mut self) -> Result<ExitStatus> {
        let limit = if self.launch.is_timed {
            TIMED_LIMIT
        } else {
            STOP_LIMIT
        };
        let status = wait_for_end(&mut self.child, limit).with_context(|| self.log_tail());
        self.balanced = None;
        status
    }

    /// Sends SIGTERM, and waits for the process to exit.
    pub fn stop(&mut self) -> Result<ExitStatus> {
        self.ask_to_stop()?;
        self.wait_for_exit()
    }

    /// Restarts the server on the same data, and waits for readiness. The previous process must have exited.
    pub fn restart(&mut self) -> Result<()> {
        self.restart_unready()?;
        self.wait_until_ready().with_context(|| self.log_tail())
    }

    /// Restarts the server without waiting for readiness.
    pub fn restart_unready(&mut self) -> Result<()> {
        ensure!(self.child.try_wait()?.is_some(), "the server still runs");
        (self.child, self.spawned_at) = spawn(&self.launch, self.home.path())?;
        Ok(())
    }

    /// Replaces the program and its settings from the next start on.
    pub fn set_launch(&mut self, launch: Launch) {
        self.launch = launch;
    }

    /// Replaces the program from the next start on, and keeps its settings.
    pub fn set_program(&mut self, path: &Path) {
        self.launch = self.launch.clone().program(path);
    }

    /// Sets a variable of the environment from the next start on.
    pub fn set_variable(&mut self, name: &str, value: &str) {
        self.launch.variables.push((name.to_owned(), value.to_owned()));
    }

    /// Returns whether the server's log contains `text`.
    pub fn logged(&self, text: &str) -> bool {
        let log = fs::read(log_file(self.home.path())).unwrap_or_default();
        String::from_utf8_lossy(&log).contains(text)
    }

    /// Returns the last lines of the server's log, for failure messages.
    pub fn log_tail(&self) -> String {
        let log = fs::read(log_file(self.home.path())).unwrap_or_default();
        let text = String::from_utf8_lossy(&log).into_owned();
        let lines: Vec<&str> = text.lines().collect();
        let tail = lines.get(lines.len().saturating_sub(40)..).unwrap_or_default();
        format!("the server's last lines:\n{}", tail.join("\n"))
    }

    /// Waits until the process listens.
    pub fn wait_until_it_listens(&mut self) -> Result<()> {
        let endpoints = self.data_dir().join("endpoints.json");
        let (limit, interval) = self.start_polling();
        let child = &mut self.child;
        let text = poll("endpoints.json", limit, interval, || {
            if let Some(status) = child.try_wait()? {
                bail!("the server ended with {status} instead of serving");
            }
            Ok(fs::read(&endpoints).ok())
        })?;

        let value: Value = serde_json::from_slice(&text).context("endpoints.json is not JSON")?;
        self.sqs = address(&value, "sqs")?;
        self.control = address(&value, "control")?;
        Ok(())
    }

    /// Waits until the process has read its log, even if the process cannot become ready. Until then, calls fail with 503.
    pub fn wait_until_recovered(&mut self) -> Result<()> {
        self.wait_until_it_listens()?;

        eventually(|| {
            let ready = self.get("/ready")?.json()?;
            ensure!(ready["recovery"].is_null(), "{ready}");
            Ok(())
        })
    }

    /// Waits until the process can serve.
    pub fn wait_until_ready(&mut self) -> Result<()> {
        self.wait_until_it_listens()?;

        let (limit, interval) = self.start_polling();
        // A benchmarked server must stay idle until the load begins, so poll the control port instead of the data port.
        let address = if self.launch.is_timed {
            self.control
        } else {
            self.sqs
        };

        poll("/ready to answer 200", limit, interval, || {
            if let Some(status) = self.child.try_wait()? {
                bail!("the server ended with {status} before it was ready");
            }
            let ready = self
                .open(address)
                .and_then(|mut c| c.request("GET", "/ready", &[], b""));
            Ok(ready.ok().filter(|reply| reply.status == 200))
        })?;
        self.started_in = self.spawned_at.elapsed();

        if self.redis.is_some() {
            let others = vec![
                Self::start(self.launch.clone())?,
                Self::start(self.launch.clone())?,
            ];
            self.share_partitions()?;
            let balancer = Balancer::start(others.iter().map(Self::sqs_address).chain([self.sqs]).collect())?;
            self.sqs = balancer.address;
            self.balanced = Some((balancer, others));
        }
        Ok(())
    }

    /// Returns the timeout and the polling interval for startup.
    fn start_polling(&self) -> (Duration, Duration) {
        if self.launch.is_timed {
            (TIMED_LIMIT, TIMED_INTERVAL)
        } else {
            (START_LIMIT, POLL_INTERVAL)
        }
    }

    /// Adds the partitions for [`OVER_REDIS`] on the first start, and waits until three instances share the partitions.
    fn share_partitions(&self) -> Result<()> {
        let admin = self.admin().retrying();
        if eventually(|| admin.partitions())?.len() == 1 {
            self.add_partitions(PARTITIONS - 1)?;
            // Put a dummy account into partition 0. The placement is permanent, so the test's first account goes to the
            // emptier partition 1.
            for (action, field) in [("CreateQueue", "QueueName"), ("DeleteQueue", "QueueUrl")] {
                let path = format!("/tenants/999999999999/sqs/{action}");
                admin.post(&path, json!({ field: "first" }))?;
            }
        }
        eventually(|| {
            let rows = admin.partitions()?;
            let owners: BTreeSet<_> = rows.iter().filter_map(|row| row["owner"].as_str()).collect();
            let is_seated = |row: &Value| row["partition"] == 0 || list(&row["standbys"]).len() == 1;
            let is_shared = rows.iter().all(|row| row["available"] == true && is_seated(row));
            ensure!(is_shared && owners.len() == 3, "not shared by three: {rows:?}");
            Ok(())
        })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // The process may have exited already, and `drop` cannot report an error.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn spawn(launch: &Launch, home: &Path) -> Result<(Child, Instant)> {
    // The server also removes this file, but a restart must never read the previous run's addresses.
    match fs::remove_file(data_dir(home).join("endpoints.json")) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error.into()),
        Ok(()) | Err(_) => {}
    }

    let log: File = OpenOptions::new()
        .create(true)
        .append(true)
        .open(log_file(home))?;
    let mut command = launch.command(home)?;
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);

    let spawned_at = Instant::now();
    let child = launch
        .zone
        .within(|| command.spawn().context("cannot start holdfast"))?;
    Ok((child, spawned_at))
}

fn log_file(home: &Path) -> PathBuf {
    home.join("holdfast.log")
}

fn address(endpoints: &Value, name: &str) -> Result<SocketAddr> {
    let url = endpoints[name]
        .as_str()
        .with_context(|| format!("endpoints.json has no {name}"))?;
    let address = url
        .strip_prefix("http://")
        .or_else(|| url.strip_prefix("https://"))
        .with_context(|| format!("{url} is not an http URL"))?;
    address
        .trim_end_matches('/')
        .parse()
        .with_context(|| format!("{url} is not an address"))
}
