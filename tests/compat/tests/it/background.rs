//! A process that runs beside a test, with its output in a file. Dropping it kills it.

use std::fs::{self, File};
use std::io::Write;
use std::process::{Child, Command, ExitStatus, Stdio};

use anyhow::{Context, Result, ensure};
use harness::cluster::LIMIT;
use harness::{Scratch, wait_for, wait_for_end};
use rustix::process::{Pid, Signal, kill_process};

pub(crate) struct Background {
    child: Child,
    home: Scratch,
}

impl Background {
    pub(crate) fn start(command: &mut Command) -> Result<Self> {
        let home = Scratch::new("background")?;
        let output = File::create(home.path().join("output"))?;
        let child = command
            .stdin(Stdio::piped())
            .stdout(output.try_clone()?)
            .stderr(output)
            .spawn()?;
        Ok(Self { child, home })
    }

    pub(crate) fn write_line(&mut self, line: &str) -> Result<()> {
        Ok(writeln!(
            self.child.stdin.as_mut().context("no input")?,
            "{line}"
        )?)
    }

    pub(crate) fn output(&self) -> Result<String> {
        Ok(fs::read_to_string(self.home.path().join("output"))?)
    }

    pub(crate) fn wait_for(&self, text: &str) -> Result<()> {
        let found = wait_for(text, LIMIT, || Ok(self.output()?.contains(text).then_some(())));
        found.context(self.output()?)
    }

    pub(crate) fn signal(&self, signal: Signal) -> Result<()> {
        Ok(kill_process(Pid::from_child(&self.child), signal)?)
    }

    pub(crate) fn wait_for_exit(&mut self) -> Result<ExitStatus> {
        wait_for_end(&mut self.child, LIMIT).context(self.output()?)
    }

    /// Waits for it to exit with success, and returns its output.
    pub(crate) fn finish(mut self) -> Result<String> {
        let status = self.wait_for_exit()?;
        ensure!(status.success(), "{status}: {}", self.output()?);
        self.output()
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        if let Err(error) = self.child.kill().and_then(|()| self.child.wait()) {
            eprintln!("cannot kill a background process: {error}");
        }
    }
}
