//! The main promises, checked on the real binary: crashes, a job, a topic, a cluster, and the data of earlier releases.
//!
//! These tests are in the first tier, so they use no SDK and no installed tool. The few that need Redis are assigned to the suite
//! `server` in `xtask/src/test/tier.rs`.
#![allow(clippy::too_many_lines, reason = "a test lists its steps or cases in full")]

mod about;
mod cluster;
mod crash;
mod damage;
#[cfg(test)]
mod durability;
mod fan_out;
mod jobs;
mod lifecycle;
mod releases;
