//! The rules that produce findings: problems on a node or in a queue that need attention.
//!
//! A finding has a code and numbers, from which clients build a message. `admin_model::findings` has the table of
//! codes, and the files `of_*.rs` have the rules. The module `checkup` of `admin-api` collects the inputs.

pub mod certificate_status;
mod cluster_vitals;
mod finding;
mod meters;
mod nodes;
mod of_credentials;
mod of_dead_letters;
mod of_encryption;
mod of_issuers;
mod of_jobs;
mod of_losses;
mod of_nodes;
mod of_queues;
mod of_redis;
mod of_settings;
mod of_symptoms;
mod of_topics;
pub mod seal_report;
mod vitals;
mod watch;

pub use cluster_vitals::{ClusterVitals, Trouble};
pub use finding::{Finding, FindingLevel, OnsetTimes, SentFinding, WebhookCause, lines, page_of};
pub use meters::{Reading, Symptoms};
pub use nodes::id_text;
pub use nodes::{Node, NodeRole};
pub use of_credentials::{REPLACED_BY, of_credentials};
pub use of_dead_letters::{of_redrive_policy, of_subscription_dead_letters};
pub use of_encryption::of_encryption;
pub use of_issuers::of_issuers;
pub use of_nodes::{of_missing_voter, of_nodes, of_overdue_backup, of_partition, of_traffic};
pub use of_queues::QueueFindings;
pub use of_redis::{of_instances, of_orphans, of_shards};
pub use of_settings::{of_settings, of_suspended};
pub use of_symptoms::{of_symptoms, of_unreadable_queues};
pub use of_topics::archives::of_archive;
pub use of_topics::subscriptions::{of_missing_public_url, of_restore_pauses, of_subscription};
pub use of_topics::webhooks::reported_url;
pub use vitals::{FailingWebhook, IssuerReport, LockedTopic, Vitals, account};
pub use vitals::{Host, NodeStatus};
pub use watch::Survey;
pub use watch::Watch;
