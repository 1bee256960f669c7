//! The errors of the job calls, with their messages.

/// The reason that an operation on a job was rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum JobRefusal {
    /// A different job already has this id.
    #[error("A different job with this id already exists.")]
    Conflict,
    /// The job cannot be replayed while another job holds its unique key.
    #[error("Another job holds the unique key of this job.")]
    KeyTaken,
    /// The child's id already belongs to an unrelated job.
    #[error("A job with the id of this child already exists.")]
    IdTaken,
    /// The parent already has a different child with this name.
    #[error("The job already has a different child with this name.")]
    OtherChild,
    /// A signal with this name was already sent with a different value.
    #[error("This signal was already sent with a different value.")]
    OtherSignal,
    /// A message with this id was already sent with a different value.
    #[error("A message with this id was already sent with a different value.")]
    OtherMessage,
    /// The job's inbox cannot take another message.
    #[error(
        "The inbox of the job is full: a job can have 1000 unread messages, and 64 MiB of steps, signals and messages."
    )]
    InboxFull,
    /// The wait for a signal has timed out.
    #[error("The wait for this signal has timed out.")]
    TooLate,
    /// The job is a child whose parent has ended, or has continued without the child.
    #[error("The parent of this job no longer wants it.")]
    NotWanted,
    /// A replay would drop the parts of a job whose undos are due.
    #[error(
        "The job or a child has undos that are due, which this replay would drop. Cancel the job first, or keep its steps."
    )]
    UndosDue,
    /// A replay would keep steps that were undone.
    #[error("Steps of this job were undone, so it can only start over. Replay it with fresh.")]
    Undone,
    /// The job takes no further signals or messages, because it is undoing its steps.
    #[error("The job was cancelled, and is undoing its steps.")]
    Cancelling,
    /// The job would exceed a workflow limit.
    #[error("A job can have at most {most} {what}.")]
    TooManyParts {
        /// The limit.
        most: u32,
        /// The plural noun for the items that are limited.
        what: &'static str,
    },
    /// The job has ended.
    #[error("The job has ended.")]
    Ended,
    /// Another worker holds the job's lease, or has held the lease in the meantime.
    #[error("This worker no longer holds the lease of the job.")]
    LeaseLost,
    /// The job is not in quarantine.
    #[error("The job is not in quarantine.")]
    NotQuarantined,
    /// The job is in quarantine, and only a replay can release the job.
    #[error("The job is in quarantine.")]
    Quarantined,
    /// A job of another kind holds the unique key, or one that cannot be replaced.
    #[error("Another job holds this unique key, and cannot stand in for this one.")]
    OtherHolder,
    /// A replay would start no attempt.
    #[error("The lifetime of the job is over.")]
    Expired,
    /// The job does not exist.
    #[error("The queue has no job with this id.")]
    Missing,
    /// A bulk replay is running already.
    #[error("A replay of this queue's quarantine is already running.")]
    ReplayRunning,
    /// No bulk replay was started.
    #[error("No replay of this queue's quarantine has been started.")]
    NoReplay,
}

impl From<job_core::options::InvalidOption> for super::ApiError {
    fn from(invalid: job_core::options::InvalidOption) -> Self {
        Self::InvalidParameterValue(invalid.sentence)
    }
}
