//! A running `holdfast serve`: started, asked, killed, stopped and started again on the same data.

use std::collections::BTreeSet;
use std::env;
use std::fs::{self, File, OpenOptions};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::balancer::Balancer;
use crate::http::{Connection, Reply};
use crate::process::{signal, wait_for, wait_for_end};
use crate::redis::Redis;
use crate::scratch::{Scratch, profile_dir};
use crate::small_disk::SmallDisk;
use crate::sqs::Sqs;
use crate::stream::Trust;

/// The account of the key in the config file of [`Launch::with_keys`].
pub const ACCOUNT: &str = "123456789012";
/// The access key id in that file.
pub const ACCESS_KEY_ID: &str = "AKIAHOLDFASTCOMPAT01";
/// The secret in that file.
pub const SECRET_ACCESS_KEY: &str = "compat/secret+of/the/tests+0123456789abcd";

/// If this variable is set, [`Server::start`] starts a Redis and three instances with four partitions in the place of a single server.
///
/// The SQS address is then that of a round-robin balancer. The test's first account lives in partition 1, so one instance owns it,
/// one forwards as its standby, and one relays. The control port, the log and signals belong to the first instance. The other two end
/// and restart with it.
pub const OVER_REDIS: &str = "HOLDFAST_TEST_OVER_REDIS";
const PARTITIONS: usize = 4;
const TOKEN_VARIABLE: &str = "HOLDFAST_ADMIN_TOKEN";

/// Generous, because several servers may start at once on a small machine.
const START_LIMIT: Duration = Duration::from_secs(30);
const STOP_LIMIT: Duration = Duration::from_secs(20);

/// How a server is started.
#[derive(Clone, Debug)]
pub struct Launch {
    arguments: Vec<String>,
    variables: Vec<(String, String)>,
    with_keys: bool,
    control_port: u16,
    disk_mebibytes: Option<u32>,
    wrapper: Vec<String>,
    trust: Option<Trust>,
}

impl Launch {
    /// Returns a start with `--dev`: no keys, and a clock that tests can turn.
    pub fn dev() -> Self {
        Self::without_keys().argument("--dev")
    }

    /// Returns a start with neither `--dev` nor keys.
    pub fn without_keys() -> Self {
        Self {
            with_keys: false,
            ..Self::with_keys()
        }
    }

    /// Returns a start with one key in a config file, so that every request must be signed.
    pub fn with_keys() -> Self {
        Self {
            arguments: Vec::new(),
            variables: Vec::new(),
            with_keys: true,
            control_port: 0,
            disk_mebibytes: None,
            wrapper: Vec::new(),
            trust: None,
        }
    }

    /// Adds a command-line argument.
    #[must_use]
    pub fn argument(mut self, argument: impl Into<String>) -> Self {
        self.arguments.push(argument.into());
        self
    }

    /// Sets a variable of the environment.
    #[must_use]
    pub fn variable(mut self, name: &str, value: &str) -> Self {
        self.variables.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Fixes the control port, so that it stays the same after a restart.
    #[must_use]
    pub fn control_port(mut self, number: u16) -> Self {
        self.control_port = number;
        self
    }

    /// Gives the data directory a file system of its own, of this size.
    #[must_use]
    pub fn small_disk(mut self, mebibytes: u32) -> Self {
        self.disk_mebibytes = Some(mebibytes);
        self
    }

    /// Lets the process open no more files than this.
    #[must_use]
    pub fn open_files_max(self, files: u32) -> Self {
        self.through(&["sh", "-c", &format!("ulimit -n {files} && exec \"$0\" \"$@\"")])
    }

    /// Starts the server through a program that prepares the process, and then executes its remaining arguments.
    #[must_use]
    pub fn through(mut self, wrapper: &[&str]) -> Self {
        self.wrapper = wrapper.iter().map(|word| (*word).to_owned()).collect();
        self
    }

    /// Has the harness speak HTTPS to the server, which must be given its certificate.
    #[must_use]
    pub fn trust(mut self, trust: Trust) -> Self {
        self.trust = Some(trust);
        self
    }

    /// Returns the operators' token, if one is set.
    fn token(&self) -> Option<&str> {
        let mut variables = self.variables.iter().rev();
        variables.find_map(|(name, value)| (name == TOKEN_VARIABLE).then_some(value.as_str()))
    }

    /// Whether the test has chosen where messages are stored.
    fn has_storage(&self) -> bool {
        let chooses = |name: &str| name.contains("CLUSTER") || name.contains("REDIS");
        self.disk_mebibytes.is_some() || self.variables.iter().any(|(name, _)| chooses(name))
    }

    /// Returns the command that starts the binary of this build with free ports and its data in `home`.
    pub fn command(&self, home: &Path) -> Result<Command> {
        let mut command = holdfast()?;
        command
            .args(["serve", "--port", "0", "--control-port"])
            .args([&self.control_port.to_string(), "--data-dir"])
            .arg(data_dir(home));
        if self.with_keys {
            let path = home.join("holdfast.toml");
            fs::write(&path, config_file())?;
            command.arg("--config").arg(path);
        }
        command.args(&self.arguments).current_dir(home);
        command.envs(self.variables.iter().map(|(name, value)| (name, value)));
        Ok(match self.wrapper.split_first() {
            Some((program, arguments)) => wrapped(&command, program, arguments),
            None => command,
        })
    }
}

/// A process that serves; it is killed when this value is dropped.
#[derive(Debug)]
pub struct Server {
    launch: Launch,
    // Before the directory that it is mounted in.
    _disk: Option<SmallDisk>,
    home: Scratch,
    child: Child,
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

    /// Starts a server on an empty data directory.
    pub fn start_unready(launch: Launch) -> Result<Self> {
        Self::start_prepared(launch, |_| Ok(()))
    }

    /// Starts a server on a data directory that is prepared first; it is not made before.
    pub fn start_prepared(launch: Launch, prepare: impl FnOnce(&Path) -> Result<()>) -> Result<Self> {
        let home = Scratch::new("server")?;
        prepare(&data_dir(home.path()))?;
        let mount = |mebibytes| SmallDisk::mount(&data_dir(home.path()), mebibytes);
        let disk = launch.disk_mebibytes.map(mount).transpose()?;
        let child = spawn(&launch, home.path())?;
        let unknown = SocketAddr::from(([127, 0, 0, 1], 0));
        Ok(Self {
            launch,
            _disk: disk,
            home,
            child,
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

    /// Returns the address that speaks SQS.
    pub fn sqs_address(&self) -> SocketAddr {
        self.sqs
    }

    /// Returns the address of health, metrics and the clock.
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

    /// Trusts somebody else from now on.
    pub fn set_trust(&mut self, trust: Trust) {
        self.launch.trust = Some(trust);
    }

    /// Asks the control port.
    pub fn get(&self, path: &str) -> Result<Reply> {
        self.open(self.control)?.request("GET", path, &[], b"")
    }

    /// Calls the admin API, at a path below `/api/v1`. The operators' token is the one that the server was started with, if any.
    pub fn operate(&self, method: &str, path: &str, input: &Value) -> Result<(u16, Value)> {
        let token = self.launch.token().map(|token| format!("Bearer {token}"));
        let mut headers = vec![("content-type", "application/json")];
        headers.extend(token.as_deref().map(|token| ("authorization", token)));
        let body = if input.is_null() {
            String::new()
        } else {
            input.to_string()
        };
        let path = format!("/api/v1{path}");
        let reply = self
            .open(self.control)?
            .request(method, &path, &headers, body.as_bytes())?;
        let document = serde_json::from_slice(&reply.body).with_context(|| reply.text())?;
        Ok((reply.status, document))
    }

    /// Adds partitions, and waits until they can be used.
    pub fn add_partitions(&self, count: usize) -> Result<()> {
        let mut refusal = Value::Null;
        // Instances that have just started need a moment to agree on the feature level.
        let added = wait_for("partitions to be added", START_LIMIT, || {
            let (status, answer) = self.operate("POST", "/partitions", &json!({ "count": count }))?;
            ensure!(status < 300 || status == 409, "{status} {answer}");
            refusal = answer;
            Ok((status < 300).then_some(()))
        });
        added.with_context(|| format!("the last answer was {refusal}"))
    }

    /// Turns the server's clock forward, so that a test of time does not wait.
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

    /// Ends the process at once, as `kill -9` does.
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

    /// Makes the process stand still, as a machine that is suspended does.
    pub fn suspend(&self) -> Result<()> {
        crate::process::suspend(&self.child)
    }

    /// Lets it go on.
    pub fn resume(&self) -> Result<()> {
        signal(&self.child, Signal::CONT)
    }

    /// Sends the signal by which a process is told to read its files again.
    pub fn hang_up(&self) -> Result<()> {
        signal(&self.child, Signal::HUP)
    }

    /// Returns everything that the process wrote.
    pub fn log(&self) -> Vec<u8> {
        fs::read(log_file(self.home.path())).unwrap_or_default()
    }

    /// Asks the process to stop, as an init system does, and does not wait.
    pub fn ask_to_stop(&self) -> Result<()> {
        signal(&self.child, Signal::TERM)
    }

    /// Waits until the process has ended by itself.
    pub fn wait_for_exit(&mut self) -> Result<ExitStatus> {
        let status = wait_for_end(&mut self.child, STOP_LIMIT).with_context(|| self.log_tail());
        self.balanced = None;
        status
    }

    /// Asks the process to stop and waits for it.
    pub fn stop(&mut self) -> Result<ExitStatus> {
        self.ask_to_stop()?;
        self.wait_for_exit()
    }

    /// Starts the process again on the same data; it must have ended before.
    pub fn restart(&mut self) -> Result<()> {
        self.restart_unready()?;
        self.wait_until_ready().with_context(|| self.log_tail())
    }

    /// Starts the process again and does not wait until it can serve.
    pub fn restart_unready(&mut self) -> Result<()> {
        ensure!(self.child.try_wait()?.is_some(), "the server still runs");
        self.child = spawn(&self.launch, self.home.path())?;
        Ok(())
    }

    /// Sets a variable of the environment from the next start on.
    pub fn set_variable(&mut self, name: &str, value: &str) {
        self.launch.variables.push((name.to_owned(), value.to_owned()));
    }

    /// Returns whether the process wrote this to its log.
    pub fn logged(&self, text: &str) -> bool {
        let log = fs::read(log_file(self.home.path())).unwrap_or_default();
        String::from_utf8_lossy(&log).contains(text)
    }

    /// Returns the last lines of what the process wrote, for the text of a failure.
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
        let child = &mut self.child;
        let text = wait_for("endpoints.json", START_LIMIT, || {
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

    /// Waits until the process can serve.
    pub fn wait_until_ready(&mut self) -> Result<()> {
        self.wait_until_it_listens()?;
        wait_for("/ready to answer 200", START_LIMIT, || {
            if let Some(status) = self.child.try_wait()? {
                bail!("the server ended with {status} before it was ready");
            }
            let ready = self
                .connect()
                .and_then(|mut c| c.request("GET", "/ready", &[], b""));
            Ok(ready.ok().filter(|reply| reply.status == 200))
        })?;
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

    /// Adds the partitions of [`OVER_REDIS`] unless an earlier start has, and waits until three instances share them.
    fn share_partitions(&self) -> Result<()> {
        let rows = || {
            let (_, answer) = self.operate("GET", "/partitions", &Value::Null)?;
            anyhow::Ok(answer["partitions"].as_array().cloned().unwrap_or_default())
        };
        let known = wait_for("the list of partitions", START_LIMIT, || {
            Ok(Some(rows()?.len()).filter(|count| *count > 0))
        })?;
        if known == 1 {
            self.add_partitions(PARTITIONS - 1)?;
            // An account keeps its place, so the next one finds partition 1 emptier than partition 0.
            for (action, field) in [("CreateQueue", "QueueName"), ("DeleteQueue", "QueueUrl")] {
                let path = format!("/tenants/999999999999/sqs/{action}");
                wait_for(&path, START_LIMIT, || {
                    let (status, answer) = self.operate("POST", &path, &json!({ field: "first" }))?;
                    ensure!(matches!(status, 200 | 503), "{path}: {answer}");
                    Ok((status == 200).then_some(()))
                })?;
            }
        }
        wait_for("three instances to share the partitions", START_LIMIT, || {
            let rows = rows()?;
            let owners = BTreeSet::from_iter(rows.iter().filter_map(|row| row["owner"].as_str()));
            let is_seated =
                |row: &Value| row["partition"] == 0 || row["standbys"].as_array().map(Vec::len) == Some(1);
            let is_shared = rows.iter().all(|row| row["available"] == true && is_seated(row));
            Ok((is_shared && owners.len() == 3).then_some(()))
        })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // It may have ended already; there is nobody to tell when it cannot be killed.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn spawn(launch: &Launch, home: &Path) -> Result<Child> {
    // Removed here as well as by the server: a restart must not read the addresses of the run before.
    match fs::remove_file(data_dir(home).join("endpoints.json")) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error.into()),
        Ok(()) | Err(_) => {}
    }
    let log: File = OpenOptions::new()
        .create(true)
        .append(true)
        .open(log_file(home))?;
    launch
        .command(home)?
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .spawn()
        .context("cannot start holdfast")
}

/// Returns a command of the binary of this build, without settings of whoever runs the tests.
pub fn holdfast() -> Result<Command> {
    let program = profile_dir()?.join("holdfast");
    ensure!(
        program.is_file(),
        "{} is missing: run `cargo xtask test`",
        program.display()
    );
    let mut command = Command::new(program);
    // Nobody has contexts there.
    command.env("XDG_CONFIG_HOME", profile_dir()?.join("no-contexts"));
    for (variable, _) in env::vars_os() {
        // They would change what is tested.
        if variable.to_string_lossy().starts_with("HOLDFAST_") {
            command.env_remove(variable);
        }
    }
    Ok(command)
}

/// Returns a command that runs another one through a program.
fn wrapped(command: &Command, program: &str, arguments: &[String]) -> Command {
    let mut wrapped = Command::new(program);
    wrapped
        .args(arguments)
        .arg(command.get_program())
        .args(command.get_args());
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => wrapped.env(name, value),
            None => wrapped.env_remove(name),
        };
    }
    if let Some(folder) = command.get_current_dir() {
        wrapped.current_dir(folder);
    }
    wrapped
}

fn data_dir(home: &Path) -> PathBuf {
    home.join("data")
}

fn log_file(home: &Path) -> PathBuf {
    home.join("holdfast.log")
}

fn config_file() -> String {
    format!(
        "[[key]]\naccount = \"{ACCOUNT}\"\naccess_key_id = \"{ACCESS_KEY_ID}\"\n\
         secret_access_key = \"{SECRET_ACCESS_KEY}\"\n"
    )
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
