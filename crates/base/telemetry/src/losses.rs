//! The metric that counts data losses. The count is read from the state on each scrape, so it includes losses from a
//! repair made while the server was stopped.

use crate::declared_metric::{DeclaredMetric, Kind, Page};

/// Losses of one partition for one cause.
#[derive(Debug, Clone, Copy)]
pub struct LossSample {
    /// The partition.
    pub partition: u32,
    /// The name of the cause.
    pub cause: &'static str,
    /// Number of losses.
    pub total: u64,
}

pub(crate) static DECLARED: DeclaredMetric = DeclaredMetric {
    name: "holdfast_losses_total",
    kind: Kind::Counter,
    unit: "losses",
    meaning: "Messages, jobs, scheduled runs and schedules that went away unprocessed, by the causes in docs/guarantees.md. It survives \
              a restart, and is the same on every node that holds the partition: aggregate nodes with max.",
    labels: &["cause", "partition"],
};

/// Renders the loss metrics.
pub fn render_losses(losses: &[LossSample]) -> String {
    let mut page = Page::default();
    page.head(&DECLARED);
    for loss in losses {
        let partition = loss.partition.to_string();
        let labels = [("cause", loss.cause), ("partition", &*partition)];
        page.sample(DECLARED.name, "", &labels, loss.total);
    }
    page.into_text()
}
