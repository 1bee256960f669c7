//! Commands that report the health of a server.

pub mod check;
pub mod doctor;
pub(crate) mod findings;
pub mod health;
pub mod status;
pub mod top;
