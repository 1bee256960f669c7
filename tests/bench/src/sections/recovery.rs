//! How long a server takes to come back after a crash.

use anyhow::Result;
use harness::Server;

use crate::Bench;
use crate::backlog;
use crate::bar::Bar;
use crate::report::{Report, grouped, median};
use crate::server::Readings;

const BODY_BYTES: usize = 1_024;

/// Kills a server that holds messages of 1 KiB and starts it again.
pub(super) fn run(bench: &Bench, report: &mut Report) -> Result<()> {
    for &(messages, limit_seconds) in bench.effort.recovered {
        let mut server = Server::start(bench.dev())?;
        let queue = backlog::fill(&server, "recovery", messages, BODY_BYTES)?;
        let disk_bytes = server.data_bytes()?;
        let mut seconds = Vec::new();
        for _ in 0..bench.effort.runs {
            server.kill()?;
            server.restart()?;
            seconds.push(server.started_in().as_secs_f64());
            // The next one has something to find that no snapshot has.
            backlog::add(&server, &queue, 10, BODY_BYTES)?;
        }
        let (first, median) = (seconds[0], median(seconds));
        report.bar(
            &format!(
                "recovery after kill -9, {} waiting of 1 KiB, files in the page cache (spawn to /ready 200, --dev)",
                grouped(messages)
            ),
            format!(
                "{median:.2} s, the first {first:.2} s; {:.2} GB on disk",
                disk_bytes as f64 / 1e9
            ),
            median,
            &Bar::bound(limit_seconds, "s"),
        );
    }
    Ok(())
}
