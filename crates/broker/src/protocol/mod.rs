//! What an owner is asked and what it answers: as values, and as bytes between nodes.

pub(crate) mod clock;
pub(crate) mod error;
pub(crate) mod forward;
pub(crate) mod forwarder;
pub(crate) mod random;
pub(crate) mod request;
