//! The options that a continuation takes over from its job with `keep_options`.

use job_core::{Job, JobId};
use queue_core::Content;
use rest_model::submission::Submission;
use types::QueueKey;

use super::{ApiError, Context, JobRefusal, refused};
use crate::job_fields::{METADATA_ENTRIES_MAX, Metadata};
use crate::view::metadata_of;

/// A job, with the metadata from its message. Its group is inherited like that of any follow-up.
pub(super) struct KeptOptions {
    pub(super) job: Box<Job>,
    metadata: Option<Metadata>,
}

impl KeptOptions {
    /// Reads the options of a job. The options cannot change before the success is applied, unless the worker loses its
    /// lease, and the success is then rejected.
    pub(super) async fn read(context: &Context<'_>, key: &QueueKey, id: &JobId) -> Result<Self, ApiError> {
        let stored = context.broker.job_content(key.clone(), id.clone()).await?;
        let answer = context
            .broker
            .job(key.clone(), id.clone())
            .await
            .map_err(refused)?;
        let job = answer.job.ok_or(ApiError::Job(JobRefusal::Missing, None))?;

        // Only a job that has ended has no message. Otherwise the message is damaged, and its options would be lost.
        if stored.is_none() && !job.has_ended() {
            return Err(ApiError::Internal);
        }
        let content = stored.as_ref().map(|stored| Content::decode(&stored.bytes));
        let content = content.transpose().map_err(|_| ApiError::Internal)?;

        let metadata = content.as_ref().map(|content| {
            let entries = metadata_of(content).into_iter().take(METADATA_ENTRIES_MAX);
            entries
                .map(|(name, text)| (name.to_owned(), text.to_owned()))
                .collect()
        });
        Ok(Self { job, metadata })
    }

    /// Fills in the fields of the continuation's message that the worker has not named.
    pub(super) fn fill_message(&self, continuation: &mut Submission<'_>) {
        let spec = &self.job.spec;
        if continuation.kind.is_none() {
            continuation.kind = spec.kind.as_ref().map(|kind| kind.to_string().into());
        }
        continuation.payload_version.get_or_insert(spec.payload_version);

        if continuation.metadata.is_none() {
            continuation.metadata.clone_from(&self.metadata);
        }
    }
}
