//! Three instances over a real Redis, and the faults of that setup.

mod deployment;
mod phases;

pub(crate) use deployment::Deployment;
pub(crate) use phases::{required, run};
