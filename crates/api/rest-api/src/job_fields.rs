//! Job fields that several calls accept or return, and their validation.

use std::borrow::Cow;

use api_core::ApiError;
pub(crate) use job_core::options::{
    METADATA_ENTRIES_MAX, Metadata, RESERVED_PREFIX, check_max_attempts, check_timeout,
};
use job_core::{Progress, UniqueUntil, limits};
use rest_model::job::ProgressJson;

use crate::field::{self, Field};

/// Returns `unique_until` for a response, which omits the default.
pub(crate) fn shown_unique_until(until: UniqueUntil) -> Option<Cow<'static, str>> {
    (until != UniqueUntil::Ended).then(|| until.name().into())
}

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
