//! A pending row, and the job that it describes.

use client::jobs::Submission;
use serde::Deserialize;
use serde_json::Value;

/// No queue accepts more, so larger payloads are not even read.
pub(crate) const PAYLOAD_BYTES_MAX: usize = 1 << 20;

/// A pending row. It has no `Debug`, because it holds the payload.
#[derive(Default, Deserialize)]
pub(crate) struct Row {
    pub(crate) id: i64,
    pub(crate) queue: String,
    pub(crate) job_id: String,
    pub(crate) kind: String,
    /// SQLite lets a writer put anything here.
    pub(crate) payload_version: Value,
    /// `None` if it is too large.
    pub(crate) payload: Option<String>,
    pub(crate) order_key: Option<String>,
    pub(crate) run_at: Option<String>,
    pub(crate) created_at: String,
}

impl Row {
    /// Returns the job to submit, or the code and message of a refusal.
    pub(crate) fn submission(&self, source: &str) -> Result<Submission, (&'static str, &'static str)> {
        let body = match self.payload.as_deref() {
            None => return Err(("too_large", "The payload is larger than 1 MiB.")),
            Some("") => return Err(("invalid", "The payload is empty or not UTF-8.")),
            Some(payload) => payload.to_owned(),
        };
        let version = u32::deserialize(&self.payload_version);
        let version = version.map_err(|_| ("invalid", "payload_version must be a positive integer."))?;
        // A FIFO queue needs a group. A row without an order key depends on no other row.
        let group = || self.order_key.as_ref().unwrap_or(&self.job_id).clone();
        Ok(Submission {
            id: self.job_id.clone(),
            kind: Some(self.kind.clone()),
            body,
            payload_version: Some(version),
            run_at: self.run_at.clone(),
            group: self.queue.ends_with(".fifo").then(group),
            source: Some(source.to_owned()),
            created: Some(self.created_at.clone()),
            ..Submission::default()
        })
    }

    /// Whether the two rows must be published in order.
    pub(crate) fn shares_order_with(&self, other: &Self) -> bool {
        self.order_key.is_some() && self.order_key == other.order_key && self.queue == other.queue
    }
}
