//! The parts of the sender that need no broker. Whole deliveries are tested in `tests/compat`.
#![allow(clippy::unwrap_used, reason = "a helper of a test is part of the test")]

mod account;
mod backoff;
mod concurrency;
mod connections;
mod delivery_policy;
mod guard;
mod receivers;
mod transport;
