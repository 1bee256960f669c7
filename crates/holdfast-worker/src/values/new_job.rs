//! A job to submit, with every field that the server takes.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use ::client::FiniteValue;
use serde::Serialize;
use serde_json::{Value, json};

use crate::values::backoff::random;
use crate::values::error::{Error, whole_seconds};
use crate::values::retry::Backoff;

/// Maximum total size of the jobs in one call.
pub(crate) const CALL_BYTES_MAX: usize = 1 << 20;

/// A job to submit. The id is assigned at creation, so submitting the same value again adds no duplicate.
#[derive(Clone, PartialEq, Serialize)]
#[non_exhaustive]
#[must_use = "a job does nothing until it is submitted"]
pub struct NewJob {
    pub id: String,
    pub kind: Option<String>,
    /// The payload, JSON or any other text.
    pub body: String,
    pub payload_version: Option<u32>,
    pub max_attempts: Option<u16>,
    pub run_at: Option<String>,
    pub delay_seconds: Option<u32>,
    pub group: Option<String>,
    pub timeout_seconds: Option<u32>,
    pub backoff: Option<Backoff>,
    pub unique_key: Option<String>,
    pub unique_until: Option<UniqueUntil>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub replace: bool,
    pub expires_seconds: Option<u32>,
    pub metadata: BTreeMap<String, String>,
    /// The random id generated at creation, if any. The field `id` is public, so `id` may have changed since.
    #[serde(skip)]
    random_id: Option<String>,
    /// Whether a follow-up or child without a group stays without one.
    #[serde(skip)]
    declines_group: bool,
    #[serde(skip)]
    pub(crate) origin: Option<TaskOrigin>,
}

/// The properties of the task that has made a job.
#[derive(Clone, PartialEq)]
pub(crate) struct TaskOrigin {
    pub(crate) queue: String,
    /// Whether a worker in this process has a failure hook for the task.
    pub(crate) has_hook: bool,
}

/// The period for which a job holds its unique key.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum UniqueUntil {
    /// Until the job succeeds, or is cancelled or discarded. A quarantined job still holds the key.
    Ended,
    /// Until the job's first delivery, so that a submission during the run adds a new job.
    Started,
    /// Until the job ends or is quarantined.
    #[default]
    Failed,
}

impl NewJob {
    /// Creates a job with a JSON payload and a random id. Fails if the payload has a NaN or an infinity.
    pub fn new(kind: &str, payload: &impl Serialize) -> serde_json::Result<Self> {
        let mut body = serde_json::to_string(&FiniteValue(payload))?;
        // JSON allows two characters that the body of a message does not.
        if !types::message_text::are_allowed(&body) {
            body = body.replace('\u{fffe}', r"\ufffe").replace('\u{ffff}', r"\uffff");
        }

        Ok(Self::from_body(kind, body))
    }

    pub(crate) fn from_body(kind: &str, body: String) -> Self {
        let id = random_id();
        Self {
            id: id.clone(),
            kind: Some(kind.to_owned()),
            body,
            payload_version: None,
            max_attempts: None,
            run_at: None,
            delay_seconds: None,
            group: None,
            timeout_seconds: None,
            backoff: None,
            unique_key: None,
            unique_until: None,
            replace: false,
            expires_seconds: None,
            metadata: BTreeMap::new(),
            random_id: Some(id),
            declines_group: false,
            origin: None,
        }
    }

    /// Replaces the random id. Derive the id from the work, so that the same work gets the same id.
    pub fn id(mut self, id: impl Into<String>) -> Self {
        self.id = id.into();
        self.random_id = None;
        self
    }

    /// Sets the version of the payload's format. The default is 1.
    pub const fn payload_version(mut self, version: u32) -> Self {
        self.payload_version = Some(version);
        self
    }

    /// Sets the number of failed attempts after which the job is quarantined.
    pub const fn max_attempts(mut self, attempts: u16) -> Self {
        self.max_attempts = Some(attempts);
        self
    }

    /// Sets the earliest start, in RFC 3339.
    pub fn run_at(mut self, time: impl Into<String>) -> Self {
        self.run_at = Some(time.into());
        self
    }

    /// Sets the time until the earliest start, up to 400 days.
    pub fn delay(mut self, delay: Duration) -> Self {
        self.delay_seconds = Some(whole_seconds(delay));
        self
    }

    /// Sets the group. A FIFO queue orders the jobs of a group, and `concurrency_per_group` limits them. By
    /// default, a follow-up or a child has the group of the job that adds it.
    pub fn group(mut self, group: impl Into<String>) -> Self {
        self.group = Some(group.into());
        self
    }

    /// Removes the group, and keeps a follow-up or a child from inheriting one.
    pub fn without_group(mut self) -> Self {
        self.group = None;
        self.declines_group = true;
        self
    }

    /// Sets the job's lifetime, up to 400 days from when the job is first due. No attempt starts later, and the job is
    /// then discarded as `expired`.
    pub fn expires(mut self, lifetime: Duration) -> Self {
        self.expires_seconds = Some(whole_seconds(lifetime));
        self
    }

    /// Sets the timeout of each attempt, up to 30 days. Overrides the handler's timeout.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout_seconds = Some(whole_seconds(timeout));
        self
    }

    /// Sets the delays between attempts. Overrides the handler's backoff.
    pub const fn backoff(mut self, backoff: Backoff) -> Self {
        self.backoff = Some(backoff);
        self
    }

    /// Sets a unique key. If an unfinished job in the queue holds the key, the submission returns that job instead of
    /// adding this job.
    pub fn unique_key(mut self, key: impl Into<String>) -> Self {
        self.unique_key = Some(key.into());
        self
    }

    /// Sets how long the job holds its unique key. The default is [`UniqueUntil::Failed`].
    pub const fn unique_until(mut self, until: UniqueUntil) -> Self {
        self.unique_until = Some(until);
        self
    }

    /// Gives the queued job that holds the unique key this job's payload, start time and options. Needs a unique key
    /// and [`UniqueUntil::Started`]. A follow-up, a child or a schedule cannot replace a job.
    pub const fn replace(mut self) -> Self {
        self.replace = true;
        self
    }

    /// Adds a metadata entry that the handler can read. A job can have up to 7 entries.
    pub fn metadata(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.metadata.insert(name.into(), value.into());
        self
    }

    /// Keeps the job's id and payload, and takes everything else from `template`.
    pub(crate) fn with_options_of(self, template: &Self) -> Self {
        Self {
            id: self.id,
            body: self.body,
            random_id: self.random_id,
            ..template.clone()
        }
    }

    pub(crate) fn has_random_id(&self) -> bool {
        self.random_id.as_ref() == Some(&self.id)
    }

    /// Encodes the job for a request. Unset fields are left out.
    pub(crate) fn encode(&self) -> Result<Value, Error> {
        if let Some(backoff) = &self.backoff {
            backoff.check().map_err(|text| Error::Setup(text.to_owned()))?;
        }
        let mut job = json!(self);
        if self.metadata.is_empty() {
            job["metadata"] = Value::Null;
        }
        Ok(without_nulls(job))
    }

    /// Encodes the job for a submission. A job can expire before any worker has declared its hook, so the submission
    /// declares the hook.
    pub(crate) fn encode_submission(&self) -> Result<Value, Error> {
        let mut job = self.encode()?;
        if self.expires_seconds.is_some() && self.origin.as_ref().is_some_and(|task| task.has_hook) {
            job["on_failure"] = true.into();
        }
        Ok(job)
    }

    /// Encodes a follow-up or a child, for which a null group differs from an absent group.
    pub(crate) fn encode_dependent(&self) -> Result<Value, Error> {
        self.reject_replace("a follow-up or a child")?;

        let mut job = self.encode_submission()?;
        if self.declines_group && self.group.is_none() {
            job["group"] = Value::Null;
        }
        Ok(job)
    }

    pub(crate) fn reject_replace(&self, place: &str) -> Result<(), Error> {
        if self.replace {
            return Err(Error::Setup(format!(
                "{place} cannot replace a job; remove `replace`, or submit the job directly"
            )));
        }
        Ok(())
    }
}

impl fmt::Debug for NewJob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "NewJob({}, {} bytes)", self.id, self.body.len())
    }
}

/// Returns 32 hexadecimal digits.
pub(crate) fn random_id() -> String {
    let half = || getrandom::u64().unwrap_or_else(|_| random());
    format!("{:016x}{:016x}", half(), half())
}

/// Removes the members of an object that are null.
pub(crate) fn without_nulls(mut object: Value) -> Value {
    if let Some(members) = object.as_object_mut() {
        members.retain(|_, value| !value.is_null());
    }
    object
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_fields_that_are_set_are_sent() {
        let job = NewJob::new("export", &1).unwrap().id("a");
        let expected = json!({ "id": "a", "kind": "export", "body": "1" });
        assert_eq!(job.encode().unwrap(), expected);
    }

    #[test]
    fn only_a_follow_up_or_child_that_opts_out_has_a_null_group() {
        let job = NewJob::new("export", &1).unwrap();
        assert_eq!(job.encode_dependent().unwrap().get("group"), None);

        let job = job.group("acme").without_group();
        assert_eq!(job.encode_dependent().unwrap().get("group"), Some(&Value::Null));
        assert_eq!(job.encode_submission().unwrap().get("group"), None);
        assert_eq!(job.group("acme").encode_dependent().unwrap()["group"], "acme");
    }

    #[test]
    fn a_follow_up_or_child_cannot_replace_a_job() {
        let job = NewJob::new("export", &1).unwrap().replace();
        assert!(
            job.encode_dependent()
                .unwrap_err()
                .to_string()
                .contains("replace")
        );
    }

    #[test]
    fn debug_output_hides_payload_and_metadata() {
        let job = NewJob::new("export", &"hunter2").unwrap();
        assert!(!format!("{:?}", job.metadata("a", "hunter2")).contains("hunter2"));
    }
}
