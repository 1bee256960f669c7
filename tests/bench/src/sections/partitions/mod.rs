//! Several partitions over Redis: what divides among shards and instances, and how long a take-over or a move stops an account.
//!
//! Two cores cannot show a rate that grows with the instances. So the sections measure what each instance has to do and to hold, and
//! they make the shards the bottleneck by a fixed bandwidth.

mod deployment;
mod division;
mod pauses;
mod shards;

pub(super) use division::{commit_threads, previous_version, state, storage};
pub(super) use pauses::{move_account, take_over};
