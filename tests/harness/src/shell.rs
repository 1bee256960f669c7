//! The command line of the binary, run against one server.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::cluster::LIMIT;
use crate::process::{Background, run_to_end};
use crate::server::{Server, TOKEN_VARIABLE, holdfast};
use crate::signer::Signer;

/// The arguments of a command: either a line that is split at whitespace, or a list for arguments that contain
/// whitespace.
pub trait Arguments {
    /// Returns each argument.
    fn words(&self) -> Vec<&str>;
}

impl Arguments for str {
    fn words(&self) -> Vec<&str> {
        self.split_whitespace().collect()
    }
}

impl Arguments for String {
    fn words(&self) -> Vec<&str> {
        self.as_str().words()
    }
}

impl Arguments for [&str] {
    fn words(&self) -> Vec<&str> {
        self.to_vec()
    }
}

impl<const N: usize> Arguments for [&str; N] {
    fn words(&self) -> Vec<&str> {
        self.to_vec()
    }
}

impl Arguments for Vec<&str> {
    fn words(&self) -> Vec<&str> {
        self.clone()
    }
}

impl<T: Arguments + ?Sized> Arguments for &T {
    fn words(&self) -> Vec<&str> {
        (**self).words()
    }
}

/// A runner for `holdfast` commands, with environment variables that point at one server.
#[derive(Clone, Debug)]
pub struct Shell {
    /// The value of `HOLDFAST_ENDPOINT`.
    pub endpoint: String,
    /// Extra environment variables. If a name repeats, the last value wins.
    pub variables: Vec<(&'static str, String)>,
}

impl Shell {
    /// Returns a shell without credentials.
    pub fn of(server: &Server) -> Self {
        Self::at(&server.sqs_url())
    }

    /// Returns a shell without credentials for any URL, such as that of a proxy.
    pub fn at(endpoint: &str) -> Self {
        Self {
            endpoint: endpoint.to_owned(),
            variables: Vec::new(),
        }
    }

    /// Returns a shell with the admin token that the server was started with, if any.
    pub fn operator(server: &Server) -> Self {
        match server.launch.token() {
            Some(token) => Self::of(server).token(token),
            None => Self::of(server),
        }
    }

    /// Sets a variable.
    #[must_use]
    pub fn variable(mut self, name: &'static str, value: &str) -> Self {
        self.variables.push((name, value.to_owned()));
        self
    }

    /// Sets the token of an operator.
    #[must_use]
    pub fn token(self, token: &str) -> Self {
        self.variable(TOKEN_VARIABLE, token)
    }

    /// Sets an access key.
    #[must_use]
    pub fn key(self, key: &Signer) -> Self {
        self.variable("HOLDFAST_ACCESS_KEY_ID", &key.id)
            .variable("HOLDFAST_SECRET_ACCESS_KEY", &key.secret)
    }

    /// Empties `PATH`, so that `doctor` does not start the AWS CLI, which is slow.
    #[must_use]
    pub fn without_path(self) -> Self {
        self.variable("PATH", "")
    }

    /// Returns `holdfast` with these arguments, ready to start.
    pub fn command(&self, arguments: &(impl Arguments + ?Sized)) -> Result<Command> {
        let mut command = holdfast()?;
        for name in ["AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_SQS", "TINYMQ_URL"] {
            command.env_remove(name);
        }
        command
            .env("HOLDFAST_ENDPOINT", &self.endpoint)
            .args(arguments.words());
        // Clearing huge pages takes a third of the CPU time of a short command.
        command.env("MIMALLOC_ALLOW_THP", "0");
        // The tests' Redis servers do not sync, so a restore into them must accept that.
        if arguments.words().contains(&"--redis") {
            command.env("HOLDFAST_FSYNC", "off");
        }
        command.envs(self.variables.iter().map(|(name, value)| (name, value)));
        Ok(command)
    }

    /// Starts a command in the background.
    pub fn start(&self, arguments: &(impl Arguments + ?Sized)) -> Result<Background> {
        Background::start(&mut self.command(arguments)?)
    }

    /// Runs a command, and returns the output and the exit code.
    pub fn run(&self, arguments: &(impl Arguments + ?Sized)) -> Result<(String, i32)> {
        let output = run_to_end(&mut self.command(arguments)?, LIMIT)?;
        let text = String::from_utf8([output.stdout, output.stderr].concat())?;
        Ok((text, output.status.code().context("no exit code")?))
    }

    /// Runs a command that must exit with the code `expected`, and returns the output.
    pub fn exits(&self, arguments: &(impl Arguments + ?Sized), expected: i32) -> Result<String> {
        let (text, code) = self.run(arguments)?;
        ensure!(code == expected, "{:?}: {code}: {text}", arguments.words());
        Ok(text)
    }

    /// Runs a command that must succeed, and returns the output.
    pub fn done(&self, arguments: &(impl Arguments + ?Sized)) -> Result<String> {
        self.exits(arguments, 0)
    }

    /// Runs a command with `--json` that must succeed, and returns its document.
    pub fn json(&self, arguments: &(impl Arguments + ?Sized)) -> Result<Value> {
        self.document(arguments.words(), 0)
    }

    /// Runs a command that must exit with `expected` and print `says`, a cause and a hint. Also checks the error's
    /// `--json` form.
    pub fn fails(&self, arguments: &(impl Arguments + ?Sized), expected: i32, says: &str) -> Result<()> {
        let text = self.exits(arguments, expected)?;
        for part in [says, "cause:", "try:"] {
            ensure!(
                text.contains(part),
                "{:?}: no `{part}` in {text}",
                arguments.words()
            );
        }

        let document = self.document(arguments.words(), expected)?;
        for field in ["code", "message", "cause", "hint"] {
            ensure!(document["error"][field].is_string(), "{document}");
        }
        Ok(())
    }

    fn document(&self, mut words: Vec<&str>, code: i32) -> Result<Value> {
        words.push("--json");
        let text = self.exits(&words, code)?;
        serde_json::from_str(&text).with_context(|| text.clone())
    }
}
