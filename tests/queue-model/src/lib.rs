//! The reference model of the delivery rules, shared by the tests of `queue-core` and the crash tests of `simulator`.
//!
//! [`steps::sequence`] generates symbolic steps from a seed, and [`play::Play`] turns each step into a command. [`model::Model`] checks
//! the outcome of the command, and [`shrink::shrink`] reduces a failing sequence. Start reading at `model.rs`.

#![forbid(unsafe_code)]
#![allow(
    clippy::too_many_lines,
    clippy::unwrap_used,
    reason = "the model is part of the tests"
)]
#![allow(
    clippy::new_without_default,
    clippy::should_implement_trait,
    reason = "only tests use this interface"
)]

pub mod disposing;
pub mod model;
pub mod play;
pub mod rng;
pub mod shrink;
pub mod steps;
