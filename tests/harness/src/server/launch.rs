//! Launch settings for `holdfast serve`: the program, arguments, environment variables and keys.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use anyhow::{Result, ensure};

use crate::scratch::profile_dir;
use crate::stream::Trust;
use crate::zones::Zone;

/// The account of the key in the config file of [`Launch::with_keys`].
pub const ACCOUNT: &str = "123456789012";
/// The access key id in the config file of [`Launch::with_keys`].
pub const ACCESS_KEY_ID: &str = "AKIAHOLDFASTCOMPAT01";
/// The secret access key in the config file of [`Launch::with_keys`].
pub const SECRET_ACCESS_KEY: &str = "compat/secret+of/the/tests+0123456789abcd";

/// The admin token of [`Launch::managed`].
pub const TOKEN: &str = "the token of operators";

/// The viewer token of every server, with which the harness reads metrics.
pub const VIEWER_TOKEN: &str = "the token of the monitoring";

/// The seal key of every server without `--dev`, unless the test sets another one or none.
pub const SEAL_KEY: &str = "the seal key of the test servers";

pub(crate) const TOKEN_VARIABLE: &str = "HOLDFAST_ADMIN_TOKEN";

/// The settings with which a server is started.
#[derive(Clone, Debug)]
pub struct Launch {
    program: Option<PathBuf>,
    pub(super) zone: Zone,
    pub(super) arguments: Vec<String>,
    pub(super) variables: Vec<(String, String)>,
    with_keys: bool,
    with_seal_key: bool,
    control_port: u16,
    pub(super) disk_mebibytes: Option<u32>,
    pub(super) is_in_memory: bool,
    pub(crate) is_timed: bool,
    wrapper: Vec<String>,
    pub(super) trust: Option<Trust>,
}

impl Launch {
    /// Returns settings for `--dev`: no keys, and a clock that tests can advance.
    pub fn dev() -> Self {
        Self::without_keys().argument("--dev")
    }

    /// Returns settings with the admin token [`TOKEN`]. Accounts and keys are then created through the admin API.
    pub fn managed() -> Self {
        Self::without_keys().variable(TOKEN_VARIABLE, TOKEN)
    }

    /// Returns settings with neither `--dev` nor keys.
    pub fn without_keys() -> Self {
        Self {
            with_keys: false,
            ..Self::with_keys()
        }
    }

    /// Returns settings with one key in a config file, so that every request must be signed.
    pub fn with_keys() -> Self {
        Self {
            program: None,
            zone: Zone::LOOPBACK,
            arguments: Vec::new(),
            variables: Vec::new(),
            with_keys: true,
            with_seal_key: true,
            control_port: 0,
            disk_mebibytes: None,
            is_in_memory: false,
            is_timed: false,
            wrapper: Vec::new(),
            trust: None,
        }
    }

    /// Leaves out the default [`SEAL_KEY`]. A server without `--dev` then needs an existing store.
    #[must_use]
    pub fn without_seal_key(mut self) -> Self {
        self.with_seal_key = false;
        self
    }

    /// Leaves out the default [`SEAL_KEY`], and lets the server create a store all the same, as TinyMQ's variables do.
    #[must_use]
    pub fn with_keyless_store(self) -> Self {
        self.without_seal_key().variable("TINYMQ_FSYNC", "true")
    }

    /// Stores message bodies unencrypted, so that a test can find them in the files.
    #[must_use]
    pub fn unencrypted(self) -> Self {
        self.variable("HOLDFAST_ENCRYPTION", "off")
    }

    /// Starts this program instead of the binary of this build. The program inherits the whole environment, also `HOLDFAST_*`.
    #[must_use]
    pub fn program(mut self, path: &Path) -> Self {
        self.program = Some(path.to_owned());
        self
    }

    /// Starts the server in a zone, bound to the zone's address. The server then needs an admin token or `server.open`.
    #[must_use]
    pub fn zone(mut self, zone: &Zone) -> Self {
        self.zone = zone.clone();
        self.variable("HOLDFAST_BIND", &zone.address().to_string())
    }

    /// Makes [`crate::Server::started_in`] precise, and raises the start and stop timeouts to the minutes that a deep
    /// backlog may need.
    #[must_use]
    pub fn timed(mut self) -> Self {
        self.is_timed = true;
        self
    }

    /// Puts the data directory in memory, to simulate an uncontended disk. Needs Linux.
    #[must_use]
    pub fn in_memory(mut self) -> Self {
        self.is_in_memory = true;
        self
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

    /// Mounts a separate file system of this size on the data directory.
    #[must_use]
    pub fn small_disk(mut self, mebibytes: u32) -> Self {
        self.disk_mebibytes = Some(mebibytes);
        self
    }

    /// Limits the number of files that the process may open.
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

    /// Makes the harness connect over HTTPS. The server's certificate must be configured separately.
    #[must_use]
    pub fn trust(mut self, trust: Trust) -> Self {
        self.trust = Some(trust);
        self
    }

    /// Returns the admin token, if one is set.
    pub(crate) fn token(&self) -> Option<&str> {
        self.value_of(TOKEN_VARIABLE)
    }

    /// Returns the value that a variable was last set to.
    pub(crate) fn value_of(&self, variable: &str) -> Option<&str> {
        let mut variables = self.variables.iter().rev();
        variables.find_map(|(name, value)| (name == variable).then_some(value.as_str()))
    }

    /// Returns whether the test has chosen a storage setup: a cluster, Redis or a small disk.
    pub(super) fn has_storage(&self) -> bool {
        let chooses = |name: &str| name.contains("CLUSTER") || name.contains("REDIS");
        self.disk_mebibytes.is_some() || self.variables.iter().any(|(name, _)| chooses(name))
    }

    /// Returns the command that starts the server with free ports and its data in `home`.
    pub fn command(&self, home: &Path) -> Result<Command> {
        let mut command = match &self.program {
            Some(program) => Command::new(program),
            None => holdfast()?,
        };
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
        command.env("HOLDFAST_VIEWER_TOKEN", VIEWER_TOKEN);
        if self.with_seal_key && !self.arguments.iter().any(|argument| argument == "--dev") {
            command.env("HOLDFAST_SEAL_KEY", SEAL_KEY);
        }
        // Most tests use a Redis that does not sync, because it is quicker and can be made to lose data.
        if self.value_of("HOLDFAST_REDIS_URL").is_some() {
            command.env("HOLDFAST_FSYNC", "off");
        }
        command.envs(self.variables.iter().map(|(name, value)| (name, value)));
        Ok(match self.wrapper.split_first() {
            Some((program, arguments)) => wrapped(&command, program, arguments),
            None => command,
        })
    }
}

/// Returns a command for this build's binary, without the user's own Holdfast settings.
///
/// `HOLDFAST_TEST_BINARY` selects another binary, to show that a test fails on an earlier version.
pub fn holdfast() -> Result<Command> {
    let program = env::var_os("HOLDFAST_TEST_BINARY").map_or(profile_dir()?.join("holdfast"), PathBuf::from);
    ensure!(
        program.is_file(),
        "{} is missing: run `cargo xtask test`",
        program.display()
    );

    let mut command = Command::new(program);
    // Use a directory without a contexts file, to hide the user's contexts.
    command.env("XDG_CONFIG_HOME", profile_dir()?.join("no-contexts"));
    for (variable, _) in env::vars_os() {
        // Inherited settings would change the behaviour under test.
        if variable.to_string_lossy().starts_with("HOLDFAST_") {
            command.env_remove(variable);
        }
    }
    Ok(command)
}

/// Returns a command that runs `command` through a wrapper program.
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

pub(super) fn data_dir(home: &Path) -> PathBuf {
    home.join("data")
}

fn config_file() -> String {
    format!(
        "[[key]]\naccount = \"{ACCOUNT}\"\naccess_key_id = \"{ACCESS_KEY_ID}\"\n\
         secret_access_key = \"{SECRET_ACCESS_KEY}\"\n"
    )
}
