//! A job submission, and its stored form.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sha2::{Digest, Sha256};
use types::{MessageId, QueueKey, WallTime};

use crate::{Advance, Carryover, Extras, JobId, PartName, Word};

/// The message attribute that holds the id of a job.
pub const JOB_ID_ATTRIBUTE: &str = "Holdfast.JobId";
/// The message attribute that holds the kind of a job.
pub const JOB_KIND_ATTRIBUTE: &str = "Holdfast.JobKind";
/// The message attribute that holds the payload version of a job.
pub const PAYLOAD_VERSION_ATTRIBUTE: &str = "Holdfast.PayloadVersion";

/// A job as it is submitted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewJob {
    /// The job's id, kind and payload digest.
    pub spec: Spec,
    /// Name of the job's producer, if the submission has one.
    pub source: Option<Word>,
    /// Time at which the job was written to an outbox, if the job comes from an outbox.
    pub created: Option<WallTime>,
    /// Number of failed attempts after which the job is quarantined, or `None` to use the default.
    pub max_attempts: Option<u16>,
    /// The way in which the job was submitted.
    pub via: SubmissionSource,
    /// The submission's optional fields.
    pub extras: Extras,
}

impl NewJob {
    /// Returns the digest with which the job is stored.
    pub fn digest(&self) -> [u8; 8] {
        self.extras.value_digest.unwrap_or(self.spec.digest)
    }

    /// Returns whether the submission has the same kind, version and payload as a stored job. Both digests are
    /// compared, because jobs from below feature level 15 store the digest of the raw payload bytes.
    pub fn is_same_as(&self, stored: &Spec) -> bool {
        stored.digest == self.digest() || stored.digest == self.spec.digest
    }

    /// Returns the names of the signals that the job has read, if this submission restarts the job with a new payload
    /// (a continuation).
    pub fn read_signals(&self) -> Option<&[PartName]> {
        match self.extras.carryover.as_deref()? {
            Carryover::UnreadSignals { read } => Some(read),
            Carryover::Parts => None,
        }
    }
}

/// The way in which a job was submitted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SubmissionSource {
    /// As an SQS message with a job id among its attributes.
    Message,
    /// As a new payload for a job that exists.
    Replay,
    /// By a call of the jobs API.
    Call,
    /// By a tick (scheduled run) of the schedule named in `Extras::schedule`. The `Advance` moves the schedule past
    /// that tick, atomically with the submission.
    Tick(Advance),
}

/// The fields of a submission that define a job, independent of any attempt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spec {
    /// The job's id within its queue.
    pub id: JobId,
    /// The kind of work, or `None` for a message that has only a job id.
    pub kind: Option<Word>,
    /// The version of the payload's format.
    pub payload_version: u32,
    /// A hash of the kind, version and payload. A submission with the same id but another digest is not treated as a
    /// duplicate.
    pub digest: [u8; 8],
    /// The wall clock time before which the job does not start.
    pub run_at: Option<WallTime>,
}

impl Spec {
    /// Computes the digest that distinguishes different jobs with the same id.
    pub fn digest_of(kind: Option<&Word>, payload_version: u32, payload: &[u8]) -> [u8; 8] {
        let hash = Sha256::new()
            .chain_update(kind.map_or("", |kind| kind))
            .chain_update([0])
            .chain_update(payload_version.to_le_bytes())
            .chain_update(payload)
            .finalize();
        hash.first_chunk().copied().unwrap_or_default()
    }

    /// Returns the id of the message that carries the job. A duplicate submission gets the same message id.
    pub fn message_id(&self, queue: &QueueKey) -> MessageId {
        let hash = Sha256::new()
            .chain_update(queue.tenant.as_u64().to_le_bytes())
            .chain_update(queue.name.as_str())
            .chain_update([0])
            .chain_update(&*self.id)
            .finalize();
        MessageId::from_random(hash.first_chunk().copied().unwrap_or_default())
    }
}

/// The last stored field of a submission. The first variants match [`SubmissionSource`], so a submission without extras
/// keeps its original encoding.
#[derive(Serialize, Deserialize)]
enum StoredTail<E> {
    Message,
    Replay,
    Call,
    Extended(SubmissionSource, E),
}

impl Serialize for NewJob {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let tail = match self.via {
            via if !self.extras.is_empty() => StoredTail::Extended(via, &self.extras),
            via @ SubmissionSource::Tick(_) => StoredTail::Extended(via, &self.extras),
            SubmissionSource::Message => StoredTail::Message,
            SubmissionSource::Replay => StoredTail::Replay,
            SubmissionSource::Call => StoredTail::Call,
        };
        (&self.spec, &self.source, self.created, self.max_attempts, tail).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for NewJob {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (spec, source, created, max_attempts, tail): (_, _, _, _, StoredTail<Extras>) =
            Deserialize::deserialize(deserializer)?;
        let (via, extras) = match tail {
            StoredTail::Message => (SubmissionSource::Message, Extras::default()),
            StoredTail::Replay => (SubmissionSource::Replay, Extras::default()),
            StoredTail::Call => (SubmissionSource::Call, Extras::default()),
            StoredTail::Extended(via, extras) => (via, extras),
        };

        Ok(Self {
            spec,
            source,
            created,
            max_attempts,
            via,
            extras,
        })
    }
}
