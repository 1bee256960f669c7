//! The metrics of data losses and dropped messages. They are read from the state on each scrape, so they include losses from a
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
    /// Number of dropped messages that are kept.
    pub kept: u64,
}

pub(crate) static DECLARED: DeclaredMetric = DeclaredMetric {
    name: "holdfast_losses_total",
    kind: Kind::Counter,
    unit: "losses",
    meaning: "Messages, jobs, scheduled runs and schedules that went away unprocessed, by the causes in docs/reference/loss-rules.md, \
              including dropped messages that were kept. It survives a restart, and is the same on every node that holds the partition: aggregate nodes with max.",
    labels: &["cause", "partition"],
};

pub(crate) static KEPT: DeclaredMetric = DeclaredMetric {
    name: "holdfast_dropped_messages",
    kind: Kind::Gauge,
    unit: "messages",
    meaning: "Dropped messages that are kept and can be returned, by cause. It is the same on every node that holds the \
              partition: aggregate nodes with max.",
    labels: &["cause", "partition"],
};

/// Renders the loss metrics.
pub fn render_losses(losses: &[LossSample]) -> String {
    let mut page = Page::default();
    render(&mut page, &DECLARED, losses, |loss| loss.total);
    render(&mut page, &KEPT, losses, |loss| loss.kept);
    page.into_text()
}

fn render(page: &mut Page, metric: &DeclaredMetric, losses: &[LossSample], value: fn(&LossSample) -> u64) {
    page.head(metric);
    for loss in losses {
        let partition = loss.partition.to_string();
        let labels = [("cause", loss.cause), ("partition", &*partition)];
        page.sample(metric.name, "", &labels, value(loss));
    }
}
