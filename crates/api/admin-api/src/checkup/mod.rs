//! Collects the data from which findings (diagnosed problems) are computed: the vitals (health data) of all nodes and a
//! sample of the queues. The rules are in `diagnosis::findings`. Start reading at `rounds.rs`.

mod ask_nodes;
mod backups;
mod blocked_group_counts;
mod data_disk;
mod dead_letter_queues;
mod export;
mod locked_queues;
mod measure;
pub(crate) mod measure_cluster;
mod queue_checkup;
mod restore_pauses;
mod rounds;
mod seal_keys;
mod second_copies;
mod subscription_states;
mod subscriptions;
mod survey;

pub(crate) use ask_nodes::NodePoll;
pub(crate) use backups::BackupMonitor;
pub(crate) use locked_queues::keep_locked_queues;
pub(crate) use measure::VitalsMeter;
pub(crate) use queue_checkup::QueueCheckup;
pub(crate) use rounds::{keep_watch, renew_findings};
pub(crate) use seal_keys::SealKeyCheck;
pub(crate) use subscription_states::{FAILURES_AGE_SECONDS, SubscriptionCheck, SubscriptionStates};
pub(crate) use survey::Surveyor;
