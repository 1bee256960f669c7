//! Ownership of a log: following, taking over and leading.

pub(crate) mod admission;
pub(crate) mod admission_state;
pub(crate) mod repair_state;
pub(crate) mod session;
pub(crate) mod takeover;
