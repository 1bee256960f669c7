//! Jobs in a transfer.
//!
//! A job's message has its id, kind, version, payload, group and metadata. The server keeps the options apart, so an
//! export adds them to the message, and the destination gets a submission instead of the message.

pub(super) mod record;
pub(super) mod submission;

/// The attribute that makes a message a background job.
pub(super) const JOB_ID: &str = "Holdfast.JobId";
