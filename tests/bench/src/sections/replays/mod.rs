//! Benchmarks of the cost of a topic's archive, and of the rate of a replay.

mod bounds;
mod rates;
mod scale;
mod topic;

pub(super) use self::bounds::{live_message, many_filters};
pub(super) use self::rates::{beside_nats, fast_consumer, publishes, rate};
pub(super) use self::scale::{another_account, memory, start};
