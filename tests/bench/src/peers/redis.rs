//! A Redis: the store of instances, and what a user might take instead for a durable list.

use std::fmt;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};
use xtask::clients;
use xtask::tools::capture;

/// Values of `appendfsync`.
pub(crate) const ALWAYS: &str = "always";
pub(crate) const EVERY_SECOND: &str = "everysec";

/// Requests per connection that show how many fill a run.
const PROBE_REQUESTS: u32 = 100;

/// A Redis with an append-only file. It is displayed as its durability.
#[derive(Debug)]
pub(crate) struct Redis {
    server: harness::Redis,
    program: PathBuf,
    appendfsync: &'static str,
}

impl Redis {
    /// Installs Redis if need be and starts one on a free port.
    pub(crate) fn start(appendfsync: &'static str) -> Result<Self> {
        let program = clients::redis()?;
        let server = harness::Redis::start_program(&program, &persistence(appendfsync))?;
        Ok(Self {
            server,
            program,
            appendfsync,
        })
    }

    pub(crate) fn url(&self) -> String {
        self.server.url()
    }

    /// Returns `used_memory`, which is what counts against `maxmemory`.
    pub(crate) fn used_bytes(&self) -> Result<f64> {
        Ok(self.server.info("used_memory")?.parse()?)
    }

    /// Pushes 100 bytes at a time for about `seconds` and returns how many a second.
    pub(crate) fn pushes_per_second(&self, connections: u32, seconds: u32) -> Result<f64> {
        let probe = self.push(connections, PROBE_REQUESTS * connections)?;
        let requests = (probe * f64::from(seconds)).max(1.0) as u32;
        self.push(connections, requests)
    }

    fn push(&self, connections: u32, requests: u32) -> Result<f64> {
        let mut command = Command::new(self.program.with_file_name("redis-benchmark"));
        command
            .args(["-h", "127.0.0.1", "-p", &self.server.port().to_string(), "--csv"])
            .args(["-c", &connections.to_string(), "-n", &requests.to_string()])
            .args(["-d", "100", "-t", "lpush"]);
        let printed = capture(&mut command)?;
        rate(&printed).with_context(|| format!("redis-benchmark printed {printed:?}"))
    }
}

impl fmt::Display for Redis {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "appendfsync {}, no replica", self.appendfsync)
    }
}

/// Finds the rate in what `redis-benchmark --csv` prints.
fn rate(printed: &str) -> Option<f64> {
    let line = printed
        .lines()
        .find_map(|line| line.strip_prefix("\"LPUSH\",\""))?;
    line.split('"').next()?.parse().ok()
}

/// Returns the arguments for an append-only file that is never rewritten. The harness turns snapshots off.
pub(crate) fn persistence(appendfsync: &str) -> [&str; 6] {
    [
        "--appendonly",
        "yes",
        "--appendfsync",
        appendfsync,
        "--auto-aof-rewrite-percentage",
        "0",
    ]
}

#[cfg(test)]
mod tests {
    use super::rate;

    #[test]
    fn the_rate_is_found_in_the_table() {
        let printed = "\"test\",\"rps\",\"avg_latency_ms\"\n\"LPUSH\",\"31897.93\",\"0.4\"\n";
        assert_eq!(rate(printed), Some(31_897.93));
        assert_eq!(rate("Could not connect"), None);
    }
}
