//! Metrics, the log and traces. All metrics are declared in one table; start reading at `table.rs`.
//!
//! [`METRICS`] is the table. [`Metrics`] holds one handle per entry, created once and shared by all threads. Updating a
//! plain counter, gauge or histogram takes no lock and allocates nothing. [`Metrics::render`] writes the text that
//! Prometheus scrapes. The number of label values is bounded, whatever clients send. Per-queue series are rebuilt on
//! each scrape, up to a limit. This crate does not listen on any socket.
//!
//! Message bodies, attribute values and secrets must never go into a log field, because [`init_log`] cannot filter them
//! out.

#![forbid(unsafe_code)]

mod accounts;
mod archives;
mod declared_metric;
mod histogram;
mod log;
mod losses;
mod queues;
mod reference;
mod requests;
mod table;
mod topics;
mod traces;
mod value;
mod webhooks;

pub use accounts::{AccountRates, Accounts, LastAccount, RequestKind};
pub use archives::{ArchiveSample, render_archives};
pub use declared_metric::{DeclaredMetric, Kind};
pub use histogram::Histogram;
pub use log::{LogError, LogFormat, init_log};
pub use losses::{LossSample, render_losses};
pub use queues::{QUEUES_MAX, QueueSample, render_cloudwatch, render_queues};
pub use reference::render_reference;
pub use requests::{ActionLabel, OK, Requests};
pub use table::{METRICS, Metrics};
pub use topics::{TopicSample, render_topics};
pub use traces::{TracedRequest, Traces, TracesError};
pub use value::{Counter, Counters, Gauge, Info, Reading, RefusalReason, Refusals};
pub use webhooks::{FailingWebhook, FailingWebhooks};
