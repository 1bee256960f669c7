//! A new message, as carried by a command.

use std::sync::Arc;

use job_core::{NewJob, SubmissionSource};
use serde::{Deserialize, Serialize};
use types::MessageId;

/// One message to add.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EnqueueEntry {
    /// The id that the message will have.
    pub message_id: MessageId,
    /// The message in its stored form ([`crate::Content`]), which is opaque to the state machine.
    pub content: Arc<[u8]>,
    /// Body and user attributes in bytes, as SQS counts them.
    pub size_bytes: u32,
    /// Seconds before the message can be received; `None` for the queue's default delay. FIFO queues always use the
    /// queue's delay.
    pub delay_seconds: Option<u32>,
    /// The message group; always present on a FIFO queue.
    pub group: Option<Box<str>>,
    /// The key by which a FIFO queue detects a repeated send; `None` on a standard queue.
    pub deduplication: Option<Deduplication>,
    /// The job that the message carries.
    pub job: Option<Box<NewJob>>,
}

impl EnqueueEntry {
    /// Returns whether the entry was submitted through the jobs API, where each entry succeeds or fails independently
    /// and the response contains the job.
    pub fn is_job_call(&self) -> bool {
        self.job
            .as_ref()
            .is_some_and(|job| job.via != SubmissionSource::Message)
    }
}

/// The key by which a FIFO queue detects a repeated send.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Deduplication {
    /// The deduplication id that the client supplied.
    Id(Box<str>),
    /// The SHA-256 of the body, if the client supplied no id. Used only if the queue has content-based deduplication.
    BodyHash([u8; 32]),
}
