//! Moving, exporting and importing messages.

pub(crate) mod gaps;
pub(crate) mod imports;
pub(crate) mod interruptions;
mod jobs;
