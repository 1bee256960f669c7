//! The rules that differ between a workflow and an ordinary handler that uses steps.

#[derive(Debug, Clone, Copy)]
pub(crate) struct Rules {
    /// Whether final step errors are recorded, and retryable step errors stop the run. If false, the handler gets every
    /// error and no error is recorded.
    pub(crate) records_failures: bool,
    /// Whether the job can wait for the first of several pending waits. If false, the job has one wait at a time.
    pub(crate) waits_for_sets: bool,
    /// Whether a run that returns must have reached the steps and waits that earlier runs reached.
    pub(crate) checks_divergence: bool,
    /// Whether a step result that would not survive a JSON round trip is rejected.
    pub(crate) checks_results: bool,
    /// Whether children and follow-ups get idempotency keys derived from the job's key, children return their outputs
    /// to the parent, and a follow-up with the job's own id restarts the job with a new payload.
    pub(crate) derives_jobs: bool,
    /// Whether the timeout restarts with each step, and a stopping worker returns the job between two steps.
    pub(crate) ends_between_steps: bool,
    /// Whether a cancel, and the crash or timeout of a step, reach the handler as errors. An option of a workflow.
    pub(crate) cleans_up: bool,
    /// Whether a run stops before it leaves the recorded path. An option of a workflow.
    pub(crate) is_strict: bool,
}

impl Rules {
    pub(crate) const TASK: Self = Self::all(false);
    pub(crate) const WORKFLOW: Self = Self::all(true);

    const fn all(applies: bool) -> Self {
        Self {
            records_failures: applies,
            waits_for_sets: applies,
            checks_divergence: applies,
            checks_results: applies,
            derives_jobs: applies,
            ends_between_steps: applies,
            cleans_up: false,
            is_strict: false,
        }
    }
}
