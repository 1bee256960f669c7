//! An HTTP server other than Holdfast, such as `hello`, which prints its URL when it listens.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};

use crate::load::{Figures, Load, Scenario};

/// A running server, killed when dropped.
#[derive(Debug)]
pub(crate) struct HttpPeer {
    child: Child,
    url: String,
}

impl HttpPeer {
    pub(crate) fn start(command: &mut Command) -> Result<Self> {
        let child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn();
        let mut peer = Self {
            child: child.with_context(|| format!("cannot start {command:?}"))?,
            url: String::new(),
        };
        let stdout = peer.child.stdout.take().context("no stdout")?;
        BufReader::new(stdout).read_line(&mut peer.url)?;
        peer.url.truncate(peer.url.trim_end().len());
        ensure!(
            peer.url.starts_with("http://"),
            "{command:?} printed {:?}",
            peer.url
        );
        Ok(peer)
    }

    pub(crate) fn run(&self, load: &Load, scenario: Scenario) -> Result<Figures> {
        load.run_at(&self.url, self.child.id(), scenario)
    }
}

impl Drop for HttpPeer {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
