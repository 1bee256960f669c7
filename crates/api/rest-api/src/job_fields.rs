//! Job fields that several calls accept, and their validation.

use api_core::ApiError;
pub(crate) use job_core::options::{
    METADATA_ENTRIES_MAX, Metadata, RESERVED_PREFIX, check_max_attempts, check_timeout,
};
use job_core::{Progress, limits};
use rest_model::job::ProgressJson;

use crate::field::{self, Field};

/// Validates the number of seconds by which a worker postpones a job.
pub(crate) fn check_wait(field: Field, seconds: u32) -> Result<(), ApiError> {
    field.require(seconds <= limits::WAIT_SECONDS_MAX)?;
    Ok(())
}

/// Validates a worker's progress.
pub(crate) fn check_progress(ProgressJson { done, total, text }: ProgressJson) -> Result<Progress, ApiError> {
    field::PROGRESS.require(
        text.as_ref()
            .is_none_or(|text| text.len() <= limits::PROGRESS_TEXT_BYTES_MAX),
    )?;
    let text = text.map(|text| text.0.into());
    Ok(Progress { done, total, text })
}
