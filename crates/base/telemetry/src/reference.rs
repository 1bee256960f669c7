//! The metrics reference page, generated from the table.

use crate::table::METRICS;
use crate::{archives, losses, queues, topics};

const INTRODUCTION: &str = "\
# Metrics

<!-- Made from the table in `crates/base/telemetry/src/table.rs`. To change it: UPDATE_REFERENCE=1 cargo xtask test --only 'package(telemetry)' -->

`GET /metrics` on the control port answers in the text format of Prometheus. Without `--dev`, it needs
[a token](../operations/monitoring.md#setting-up-prometheus-and-grafana). Counters start at 0 with the process.
Labels have few values, whatever clients send: an action that is not known is `unknown`, and a pair of action and code
that has not come yet has no sample. Up to 2,000 queues and 2,000 topics have series of their own; `/metrics?queues=N` asks for another
number. Of accounts, 200 of those that ask most have series of requests of their own; the rest share those of `other`.
`GET /metrics/cloudwatch` has the names under which YACE exports those of CloudWatch.
[Shared resources](resources.md) lists the values of the label `resource`, with their units.

| metric | kind | unit | labels | meaning |
|---|---|---|---|---|
";

/// Returns the reference page, in Markdown.
pub fn render_reference() -> String {
    let metrics = METRICS.iter().copied().chain(queues::declared());
    let metrics = metrics.chain([&losses::DECLARED, &losses::KEPT]);
    let metrics = metrics.chain(&topics::DECLARED);
    let rows = metrics.chain(&archives::DECLARED).map(|metric| {
        let labels: Vec<String> = metric.labels.iter().map(|label| format!("`{label}`")).collect();
        format!(
            "| `{}` | {} | {} | {} | {} |\n",
            metric.name,
            metric.kind,
            metric.unit,
            labels.join(", "),
            metric.meaning
        )
    });
    INTRODUCTION.to_owned() + &rows.collect::<String>()
}
