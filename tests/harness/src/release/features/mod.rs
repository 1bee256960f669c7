//! Fixture data for feature levels 12 and above. Each module adds, reads and (after a restart) uses one feature's data.
//!
//! As in [`super::content`], calls may be added but never changed or removed.

pub(super) mod default_queues;
pub(super) mod deliveries;
pub(super) mod encrypted_texts;
pub(super) mod encryption;
pub(super) mod handles;
pub(super) mod histories;
pub(super) mod job_errors;
pub(super) mod job_options;
pub(super) mod operators;
pub(super) mod partitions;
pub(super) mod records;
pub(super) mod replays;
pub(super) mod restored_account;
pub(super) mod roles;
pub(super) mod rounds;
pub(super) mod sagas;
pub(super) mod schedules;
pub(super) mod upgraded;
pub(super) mod workflows;
