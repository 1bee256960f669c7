//! A job that this worker has claimed.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use serde::Deserialize;
use serde_json::value::RawValue;

use crate::lease::Lease;
use crate::result::ResultRef;

/// A job with its decoded payload. It has the methods of [`Claimed`] too.
pub struct Job<T> {
    pub payload: T,
    pub(crate) claimed: Arc<Claimed>,
}

/// One delivery of a job.
pub struct Claimed {
    pub(crate) claim: Claim,
    pub(crate) lease: Lease,
}

/// A job as the server delivers it. A plain message lacks most fields.
#[derive(Default, Deserialize)]
pub(crate) struct Claim {
    pub(crate) id: String,
    pub(crate) queue: String,
    pub(crate) kind: Option<String>,
    pub(crate) payload_version: Option<u32>,
    pub(crate) attempt: u32,
    #[serde(default)]
    pub(crate) crashes: u8,
    pub(crate) result: Option<ResultRef>,
    pub(crate) checkpoint: Option<String>,
    pub(crate) payload: Option<Box<RawValue>>,
    pub(crate) body: Option<String>,
    pub(crate) lease: String,
}

impl Claimed {
    pub(crate) fn new(claim: Claim, lease: Lease) -> Arc<Self> {
        Arc::new(Self { claim, lease })
    }

    /// Returns the job id, or the message id of a plain message.
    pub fn id(&self) -> &str {
        &self.claim.id
    }

    /// Returns the name of the queue.
    pub fn queue(&self) -> &str {
        &self.claim.queue
    }

    /// Returns the kind, if the sender gave one.
    pub fn kind(&self) -> Option<&str> {
        self.claim.kind.as_deref()
    }

    /// Returns the version of the payload.
    pub fn payload_version(&self) -> u32 {
        self.claim.payload_version.unwrap_or(1)
    }

    /// Returns the number of this attempt, starting at 1.
    pub const fn attempt(&self) -> u32 {
        self.claim.attempt
    }

    /// Returns the last checkpoint of an earlier attempt.
    pub fn checkpoint(&self) -> Option<&str> {
        self.claim.checkpoint.as_deref()
    }

    /// Returns the result key that an earlier attempt reserved on the server.
    pub fn reserved(&self) -> Option<&str> {
        self.claim.result.as_ref().map(|result| result.key.as_str())
    }

    pub(crate) fn text(&self) -> &str {
        let json = self.claim.payload.as_deref().map(RawValue::get);
        json.or(self.claim.body.as_deref()).unwrap_or("null")
    }
}

impl<T> Deref for Job<T> {
    type Target = Claimed;

    fn deref(&self) -> &Claimed {
        &self.claimed
    }
}

impl<T> fmt::Debug for Job<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.claimed.fmt(f)
    }
}

impl fmt::Debug for Claimed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Job({}/{}, attempt {})",
            self.queue(),
            self.id(),
            self.attempt()
        )
    }
}
