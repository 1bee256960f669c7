//! Reports that an attempt of a job has failed.

use job_core::{ErrorDetail, Failure, FailureClass, PartName, Word};
use queue_core::WorkerReport;
use rest_model::backoff::BackoffJson;
use rest_model::lossy_text::LossyText;
use schemars::JsonSchema;
use serde::Deserialize;
use wire::Text;

use super::{
    Access, ApiError, Call, CallParams, Context, Reply, Shape, WORKER, WorkedView, parse_field, work,
};
use crate::field;
use crate::job_fields::{check_max_attempts, check_wait};

/// The call that reports a failed attempt.
pub(crate) struct FailJob;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body<'a> {
    #[serde(borrow)]
    lease: Text<'a>,
    class: Class,
    /// Its first 64 characters are kept, with `_` for any but letters, digits, `.` and `-`
    code: Option<LossyText>,
    /// Its first 256 bytes are kept
    message: Option<LossyText>,
    /// The name of the error's type; its first 128 bytes are kept
    error_type: Option<LossyText>,
    /// The stack trace; its first 4096 bytes are kept
    stack: Option<LossyText>,
    /// The name of the step that the error came from
    #[serde(borrow)]
    failed_step: Option<Text<'a>>,
    /// The wait before the next attempt, up to 7 days, instead of any backoff
    retry_after_seconds: Option<u32>,
    /// The handler's backoff; the job's own backoff takes precedence
    backoff: Option<BackoffJson>,
    /// The handler's limit, from 1 to 1000; the job's own limit takes precedence
    max_attempts: Option<u16>,
}

#[derive(Debug, Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum Class {
    Transient,
    Permanent,
    Unsupported,
}

impl Call for FailJob {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/jobs/{queue}/{id}/fail";
    const SUMMARY: &'static str = "Ends the attempt. A `transient` failure is tried again later, a `permanent` one puts the job into \
         quarantine, and `unsupported` leaves it to workers that know its kind and version.";
    const ACCESS: Access = WORKER;
    const BODY_BYTES_MAX: usize = usize::MAX;
    const SHAPE: Option<Shape> = Shape::new::<Body<'_>, WorkedView<'_>>(&[200]);
    type Body<'a> = Body<'a>;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: Body<'a>,
    ) -> Result<Reply, ApiError> {
        let (lease, report) = body.into_report()?;
        work(context, path, &lease, report).await
    }
}

impl<'a> Body<'a> {
    /// Validates the body, and returns the lease and the worker's report.
    pub(super) fn into_report(self) -> Result<(Text<'a>, WorkerReport), ApiError> {
        check_wait(field::RETRY_AFTER, self.retry_after_seconds.unwrap_or(0))?;
        let (class, name) = match self.class {
            Class::Transient => (FailureClass::Transient, "transient"),
            Class::Permanent => (FailureClass::Permanent, "permanent"),
            Class::Unsupported => (FailureClass::Unsupported, "unsupported"),
        };
        let code = self
            .code
            .as_deref()
            .and_then(Word::lossy)
            .unwrap_or_else(|| Word::known(name));
        check_max_attempts(self.max_attempts)?;

        let mut detail = ErrorDetail::new(self.error_type.as_deref(), self.stack.as_deref());
        if let Some(name) = self.failed_step.as_deref() {
            let name: PartName = parse_field("failed_step", name)?;
            detail = Some(ErrorDetail::in_step(detail, name));
        }

        let report = WorkerReport::Fail {
            failure: Failure::new(class, code, self.message.as_deref().unwrap_or_default()),
            retry_after_seconds: self.retry_after_seconds,
            backoff: self.backoff.map(BackoffJson::check).transpose()?,
            detail,
            max_attempts: self.max_attempts,
        };
        Ok((self.lease, report))
    }
}
