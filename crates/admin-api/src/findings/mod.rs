//! Findings: what needs attention, on any node and in any queue. Clients make the sentences from a code and its numbers.
//!
//! `code.rs` has the table, and the files `of_*.rs` have the rules. `checkup` gathers what they judge.

pub(crate) mod certificate_status;
mod code;
mod finding;
mod meters;
mod nodes;
mod of_nodes;
mod of_queues;
mod of_redis;
pub(crate) mod seal_report;
mod vitals;
mod watch;

pub(crate) use code::FindingCode;
pub(crate) use finding::{Finding, FirstSeen, SentFinding, WebhookCause, lines};
pub(crate) use meters::Reading;
pub(crate) use nodes::{Node, NodeRole};
pub(crate) use of_nodes::{of_nodes, of_overdue_backup, of_partition, of_single_voter, of_traffic};
pub(crate) use of_queues::QueueFindings;
pub(crate) use of_redis::{of_instances, of_orphans, of_shards};
pub(crate) use vitals::{FailingTopic, Vitals, account};
pub use vitals::{Host, NodeStatus};
pub(crate) use watch::Survey;
pub use watch::Watch;
