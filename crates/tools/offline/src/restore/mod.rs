//! `holdfast restore`: restores a whole deployment, an account or a queue from a backup.

pub(crate) mod account;
mod later_backups;
mod notices;
mod pauses;
mod policies;
mod queues;
mod redis;
mod verb;
mod webhooks;
mod withdrawals;

pub use verb::{command, run};
