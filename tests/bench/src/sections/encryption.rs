//! What encryption of bodies costs when it is on, and when it is off.

use std::{env, fs};

use anyhow::Result;
use harness::{Launch, Server};

use crate::Bench;
use crate::bar::Bar;
use crate::load::Scenario;
use crate::report::{Report, median};
use crate::server::measured;

/// Names the binary of the previous release.
const PREVIOUS: &str = "PREVIOUS_HOLDFAST";

pub(super) fn run(bench: &Bench, report: &mut Report) -> Result<()> {
    let off = bench.signed();
    let on = off.clone().variable("HOLDFAST_ENCRYPTION", "seal");
    let (figure, ratio) = compare(bench, [&on, &off])?;
    report.bar(
        "full cycle at 4 KiB, encrypted against not",
        figure,
        ratio,
        &Bar::minimum(0.92, "x"),
    );
    let name = "the same with encryption off, against the previous release";
    let bar = Bar::minimum(0.99, "x");
    let Some(previous) = env::var_os(PREVIOUS) else {
        report.missing(name, &format!("{PREVIOUS} is not set"), &bar);
        return Ok(());
    };
    let previous = measured(Launch::with_keys().unencrypted(), &fs::canonicalize(previous)?);
    let (figure, ratio) = compare(bench, [&off, &previous])?;
    report.bar(name, figure, ratio, &bar);
    Ok(())
}

/// Returns the figures of two servers as text, and the rate of the first over that of the second.
fn compare(bench: &Bench, launches: [&Launch; 2]) -> Result<(String, f64)> {
    let scenario = Scenario::Cycle {
        seconds: bench.effort.seconds,
    };
    let mut rates = [Vec::new(), Vec::new()];
    let mut costs = [Vec::new(), Vec::new()];
    for run in 0..bench.effort.runs {
        // Each goes first in turn: the disk may still be busy with the run before.
        for side in if run % 2 == 0 { [0, 1] } else { [1, 0] } {
            let figures = bench
                .load
                .run(&Server::start(launches[side].clone())?, scenario)?;
            rates[side].push(figures.messages_per_second);
            costs[side]
                .push(figures.server_cpu_us * figures.requests_per_second / figures.messages_per_second);
        }
    }
    let ratio = median(
        rates[0]
            .iter()
            .zip(&rates[1])
            .map(|(one, other)| one / other)
            .collect(),
    );
    let [rate, base_rate] = rates.map(median);
    let [cost, base_cost] = costs.map(median);
    let figure = format!(
        "{rate:.0} against {base_rate:.0} messages/s, median of the pairs {ratio:.3}; {cost:.1} against {base_cost:.1} us of server CPU each"
    );
    Ok((figure, ratio))
}
