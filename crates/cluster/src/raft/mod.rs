//! The part that openraft sees: types, log, state machine, network.

pub(crate) mod codec;
pub(crate) mod eraser;
pub(crate) mod incoming;
pub(crate) mod log_store;
pub(crate) mod machine;
pub(crate) mod network;
mod notices;
pub(crate) mod outgoing;
mod reading;
pub(crate) mod sync;
mod sync_codec;
pub(crate) mod types;
