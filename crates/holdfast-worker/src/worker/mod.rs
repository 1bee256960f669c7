//! The worker, which claims jobs and runs an attempt for each. Start reading at `attempt.rs`.

pub(crate) mod attempt;
pub(crate) mod breaker;
pub(crate) mod cancel_checks;
pub(crate) mod claim_loop;
pub(crate) mod effect;
pub(crate) mod event;
pub(crate) mod handler;
pub(crate) mod health;
pub(crate) mod hook;
pub(crate) mod ledger;
pub(crate) mod notice;
pub(crate) mod pace;
pub(crate) mod queues;
pub(crate) mod running;
pub(crate) mod signal;
pub(crate) mod steps;
pub(crate) mod supervisor;
pub(crate) mod task_handler;
pub(crate) mod watchdog;
