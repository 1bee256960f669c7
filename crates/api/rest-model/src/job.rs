//! A job, and the requests that list, cancel and discard jobs.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::LazyLock;

use job_core::{Failure, Progress, ResultRef, State};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use wire::Text;

use crate::lossy_text::LossyText;
use crate::submission::StoredOptions;
use crate::summary::SummaryJson;
use crate::time::Time;
use crate::workflow::WorkflowJson;

/// A job and its current state.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
#[schemars(rename = "Job")]
pub struct JobView<'a> {
    pub id: Cow<'a, str>,
    pub queue: Cow<'a, str>,
    pub kind: Option<Cow<'a, str>>,
    pub payload_version: u32,
    #[schemars(schema_with = "states")]
    pub state: Cow<'static, str>,
    /// Present while only the job's failure hook is left to run: the state that follows the hook
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_state: Option<Cow<'static, str>>,
    pub attempt: u32,
    pub max_attempts: u16,
    /// Number of times the job was replayed
    pub epoch: u32,
    pub created: Option<Time>,
    pub run_at: Option<Time>,
    /// The time after which no attempt starts
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<Cow<'a, str>>,
    pub result: Option<ResultView<'a>>,
    pub error: Option<ErrorView<'a>>,
    /// The code of the last error, also if `error.code` is `max_attempts`
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_code: Option<Cow<'a, str>>,
    /// Leases that expired in a row
    pub crashes: u8,
    /// Number of repeated submissions
    pub repetitions: u32,
    /// Number of calls from workers that no longer held the lease
    pub late_calls: u32,
    #[serde(flatten)]
    pub options: StoredOptions<'a>,
    /// Submissions that ran nothing, because this job holds their unique key in quarantine
    #[serde(skip_serializing_if = "Option::is_none")]
    pub blocked_submissions: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "crate::known_fields::deserialize")]
    pub progress: Option<ProgressJson>,
    /// The length of its output, if it has one
    #[serde(skip_serializing_if = "Option::is_none")]
    pub output_bytes: Option<u32>,
    /// The name of the schedule that submitted it
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedule: Option<Cow<'a, str>>,
    /// The time of the tick that submitted it, or of the call that ran the schedule
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scheduled_at: Option<Time>,
    /// Replaces the job's queue and id in idempotency keys; present if the submitting job set a key
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// Present if the parent needs the job's output
    #[serde(skip_serializing_if = "Option::is_none")]
    pub returns: Option<bool>,
    /// Number of times the job has continued with a follow-up of its own id
    #[serde(skip_serializing_if = "Option::is_none")]
    pub continuations: Option<u32>,
    #[serde(flatten)]
    pub workflow: Option<WorkflowJson>,
    #[serde(flatten)]
    pub summary: Option<SummaryJson>,
}

impl JobView<'_> {
    /// Returns the workflow fields, which are all absent if the job is neither a parent nor a child.
    pub fn workflow(&self) -> &WorkflowJson {
        static ABSENT: LazyLock<WorkflowJson> = LazyLock::new(WorkflowJson::default);
        self.workflow.as_ref().unwrap_or(&*ABSENT)
    }

    /// Returns the summary, whose fields are all absent unless the job was listed or shown.
    pub fn summary(&self) -> &SummaryJson {
        static ABSENT: LazyLock<SummaryJson> = LazyLock::new(SummaryJson::default);
        self.summary.as_ref().unwrap_or(&*ABSENT)
    }
}

/// Returns the schema of a job's state.
pub fn states(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "enum": State::ALL.map(State::name) })
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
#[schemars(inline)]
pub struct ResultView<'a> {
    pub key: Cow<'a, str>,
    #[schemars(extend("enum" = ["reserved", "saved"]))]
    pub state: Cow<'static, str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sha256: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<u64>,
}

impl<'a> ResultView<'a> {
    /// Creates the view of the result of a job in this state.
    pub fn new(result: &'a ResultRef, state: State) -> Self {
        Self {
            key: (&*result.key).into(),
            state: if result.saved.is_some() || state == State::Succeeded {
                "saved".into()
            } else {
                "reserved".into()
            },
            sha256: result.saved.map(|(hash, _)| hex::encode(hash)),
            size: result.saved.map(|(_, size)| size),
        }
    }
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
#[schemars(inline)]
pub struct ErrorView<'a> {
    #[schemars(extend("enum" = ["transient", "permanent", "unsupported"]))]
    pub class: Cow<'static, str>,
    pub code: Cow<'a, str>,
    /// Null for an operator who may not read bodies
    pub message: Option<Cow<'a, str>>,
    /// The name of the error's type; only with `payload=true`
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_type: Option<Cow<'a, str>>,
    /// The stack trace; only with `payload=true`
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stack: Option<Cow<'a, str>>,
}

impl<'a> From<&'a Failure> for ErrorView<'a> {
    fn from(failure: &'a Failure) -> Self {
        Self {
            class: failure.class.name().into(),
            code: (&*failure.code).into(),
            message: Some(failure.message().into()),
            error_type: None,
            stack: None,
        }
    }
}

/// A worker's progress. Each report replaces the previous report.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "an object")]
#[schemars(inline)]
pub struct ProgressJson {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub done: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub total: Option<u64>,
    /// Up to 256 bytes
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<LossyText>,
}

impl From<Progress> for ProgressJson {
    fn from(Progress { done, total, text }: Progress) -> Self {
        let text = text.map(|text| LossyText((*text).into()));
        Self { done, total, text }
    }
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct JobsQuery {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "states")]
    pub state: Option<String>,
    pub kind: Option<String>,
    pub code: Option<String>,
    pub group: Option<String>,
    pub payload_version: Option<u32>,
    /// Only ids that begin with this
    #[serde(default)]
    pub prefix: String,
    /// The `next` of the page before
    #[serde(default)]
    pub after: String,
    /// Up to 100; with 0, the response has only the counts
    pub max: Option<usize>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct JobPage<'a> {
    pub jobs: Vec<JobView<'a>>,
    /// The jobs of the whole queue, by state
    pub counts: BTreeMap<Cow<'static, str>, u64>,
    /// The queued jobs whose delay has not ended
    pub scheduled: u64,
    /// The other queued jobs
    pub due: u64,
    pub paused: bool,
    /// `after` of the next page, if there is one
    pub next: Option<Cow<'a, str>>,
    pub remembers_since: Time,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CancelInput {
    /// Ends the job without waiting for its worker or its cleanup
    #[serde(default)]
    pub force: bool,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DiscardInput<'a> {
    #[serde(borrow)]
    pub code: Option<Text<'a>>,
}
