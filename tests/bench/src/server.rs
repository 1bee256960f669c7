//! How a measured server is started, and what is read from it.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use harness::{Launch, Server};

use crate::metrics::{Page, Syncs};
use crate::process::{self, Cpu};

/// What a server logs when it finds the disk too slow for its reactor to wait for, or quick again.
const DRIVER_CHANGED: &str = "the driver of commits has changed";

/// Adds what every measured server has. Every answer is on the disk unless a later variable says otherwise.
pub(crate) fn measured(launch: Launch, program: &Path) -> Launch {
    launch
        .program(program)
        .timed()
        .variable("HOLDFAST_FSYNC", "always")
        // For [`DRIVER_CHANGED`].
        .variable("HOLDFAST_LOG", "info,broker::partition::driver=debug")
}

/// The readings that benchmarks take of a server.
pub(crate) trait Readings {
    fn resident_bytes(&self) -> Result<u64>;
    fn cpu(&self) -> Result<Cpu>;
    fn commit_cpu(&self) -> Result<Cpu>;
    /// Returns a page of the control port that must answer 200.
    fn page(&self, path: &str) -> Result<String>;
    fn metrics(&self) -> Result<Page>;
    /// Reads the journal's counters.
    fn syncs(&self) -> Result<Syncs>;
    /// Returns the bytes of all files in the data directory.
    fn data_bytes(&self) -> Result<u64>;
    /// Returns how often commits went from the reactor to the commit thread, which costs several times as much a
    /// request, or back.
    fn driver_changes(&self) -> usize;
}

impl Readings for Server {
    fn resident_bytes(&self) -> Result<u64> {
        process::resident_bytes(self.pid())
    }

    fn cpu(&self) -> Result<Cpu> {
        Cpu::read(self.pid(), "")
    }

    fn commit_cpu(&self) -> Result<Cpu> {
        Cpu::read(self.pid(), "commit")
    }

    fn page(&self, path: &str) -> Result<String> {
        let reply = self.get(path)?;
        ensure!(reply.status == 200, "{path} answered {}", reply.status);
        Ok(String::from_utf8(reply.body)?)
    }

    fn metrics(&self) -> Result<Page> {
        self.page("/metrics").map(Page::new)
    }

    fn syncs(&self) -> Result<Syncs> {
        self.metrics()?.syncs()
    }

    fn data_bytes(&self) -> Result<u64> {
        bytes_below(&self.data_dir())
    }

    fn driver_changes(&self) -> usize {
        String::from_utf8_lossy(&self.log())
            .matches(DRIVER_CHANGED)
            .count()
    }
}

fn bytes_below(folder: &Path) -> Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        bytes += match fs::metadata(&path) {
            Ok(metadata) if metadata.is_dir() => bytes_below(&path)?,
            Ok(metadata) => metadata.len(),
            // The server removes files while they are counted.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => 0,
            Err(error) => return Err(error.into()),
        };
    }
    Ok(bytes)
}
