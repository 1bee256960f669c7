//! Calls about one job: reading its state, waiting for its result, cancelling or replaying the job, and sending it
//! signals and messages.

use std::collections::BTreeMap;
use std::time::Duration;

use ::client::jobs::encode;
use http::{Method, StatusCode};
use job_core::PartName;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout};
use types::limits::WAIT_SECONDS;

use crate::client::handle_scope::{self, HandleSource};
use crate::client::own_calls::OwnCalls;
use crate::client::part::{Part, Selection};
use crate::client::transport::{RETRY_LIMIT, Transport};
use crate::values::backoff::Backoff;
use crate::values::error::{Error, whole_seconds};
use crate::values::job_info::JobInfo;
use crate::values::new_job::random_id;
use crate::values::recorded::{self, decode};

/// Extra time, beyond the caller's time limit, allowed for the server's response. Even a very short wait then returns
/// the job's state.
const RESPONSE_GRACE: Duration = Duration::from_secs(5);

/// A handle to a job on the server. Calls are retried for 30 seconds while the server is unavailable.
///
/// A step or a job may return a handle. Its JSON is `{"queue", "id"}`, and only a worker or [`Self::result`] can decode
/// that into a handle again.
#[derive(Debug, Clone)]
pub struct JobHandle {
    pub(crate) transport: Transport,
    pub(crate) queue: String,
    pub(crate) id: String,
    pub(crate) is_new: bool,
}

/// The JSON form of a [`JobHandle`].
#[derive(Serialize, Deserialize)]
struct Address {
    queue: String,
    id: String,
}

#[derive(Serialize)]
struct NewMessage<'a> {
    output: &'a RawValue,
    id: &'a str,
}

/// The server's response to a message. Requiring a field rejects other responses with status 200, such as a proxy's.
#[derive(Deserialize)]
struct AcceptedMessage {
    #[serde(rename = "channel")]
    _channel: String,
}

/// The reason that [`JobHandle::result`] returned no output.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ResultError {
    /// The job is quarantined, cancelled or discarded.
    #[error("job {}/{} is {}{}", .0.queue, .0.id, .0.state, code_of(.0))]
    Failed(Box<JobInfo>),
    /// The time limit has passed. The job itself continues.
    #[error("job {}/{} is still {}", .0.queue, .0.id, .0.state)]
    TimedOut(Box<JobInfo>),
    /// The job succeeded, but its output has another type.
    #[error("cannot decode the job's output")]
    Output(#[source] serde_json::Error),
    /// The call to the server failed.
    #[error(transparent)]
    Call(#[from] Error),
}

impl JobHandle {
    /// Returns the job's id. It differs from the submitted id if another job held the unique key.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns the name of the queue.
    pub fn queue(&self) -> &str {
        &self.queue
    }

    /// Returns whether the submission created the job. False if the server already had the job, possibly from an
    /// earlier try of the same call.
    pub const fn is_new(&self) -> bool {
        self.is_new
    }

    /// Returns the current state of the job.
    pub async fn get(&self) -> Result<JobInfo, Error> {
        self.transport
            .request(Method::GET, &self.path(""), &Value::Null)
            .await
    }

    /// Waits until the job [is settled](JobInfo::is_settled) or `limit` has passed, and returns the job's state at that
    /// time.
    pub async fn wait(&self, limit: Duration) -> Result<JobInfo, Error> {
        self.poll(limit, "").await
    }

    /// Waits until the job has succeeded, and returns its output. A missing output is decoded from JSON `null`, for
    /// example to `()` or `None`.
    ///
    /// The key needs permission to read payloads.
    pub async fn result<T: DeserializeOwned>(&self, limit: Duration) -> Result<T, ResultError> {
        let job = self.poll(limit, "output=true&").await?;
        if job.state == "succeeded" {
            let output = job.output.as_deref().map_or("null", RawValue::get);
            let (output, _) = HandleSource::new(self.transport.clone()).enter(|| decode(output));
            return output.map_err(ResultError::Output);
        }

        Err(if job.is_settled() {
            ResultError::Failed(Box::new(job))
        } else {
            ResultError::TimedOut(Box::new(job))
        })
    }

    /// Cancels the job. A running job ends when its handler has stopped, and a workflow when its
    /// [undos](crate::StepBuilder::undo) have run. With `force`, any job ends at once, and the undos are skipped.
    pub async fn cancel(&self, force: bool) -> Result<JobInfo, Error> {
        let body = json!({ "force": force });
        let Some(calls) = OwnCalls::current() else {
            return self.post("/cancel", body).await;
        };

        let path = self.path("/cancel");
        let call = self.transport.request(Method::POST, &path, &body);
        let recorded = calls
            .recorder
            .record(&calls.name_of_cancel(), Box::pin(call))
            .await?;

        match serde_json::from_str(&recorded.to_string()) {
            Ok(job) => Ok(job),
            // Another library has recorded the call, without the job.
            Err(_) => self.get().await,
        }
    }

    /// Returns a quarantined job to its queue, and resets the attempt count. A workflow keeps its recorded parts
    /// (steps, children, signals and timers).
    pub async fn replay(&self) -> Result<JobInfo, Error> {
        self.post("/replay", json!({})).await
    }

    /// Replays like [`Self::replay`], and accepts the new path of a workflow that has stopped as `diverged`.
    pub async fn replay_accepting_path(&self) -> Result<JobInfo, Error> {
        self.post("/replay", json!({ "accept_path": true })).await
    }

    /// Replays like [`Self::replay`], but discards a workflow's recorded parts and cancels its unfinished children, so
    /// that every step runs again.
    pub async fn replay_fresh(&self) -> Result<JobInfo, Error> {
        self.post("/replay", json!({ "fresh": true })).await
    }

    /// Sends up to 1 MiB of JSON to the [wait](crate::Workflow::signal) with this name, which may begin later.
    ///
    /// Returns false if the job already had this signal, possibly from an earlier try of this call. The server rejects
    /// a different value as `job_conflict`, a signal after the wait's timeout as `too_late`, and a signal for an ended
    /// job as `job_ended`.
    pub async fn signal(&self, name: &str, value: &impl Serialize) -> Result<bool, Error> {
        if let Err(rule) = name.parse::<PartName>() {
            return Err(Error::Setup(format!("the name of a signal {rule}")));
        }

        let value = recorded::encode(value)
            .map_err(|error| Error::Setup(format!("the value of the signal {name} is not JSON: {error}")))?;

        let path = self.path(&format!("/signals/{}", encode(name)));
        let body = BTreeMap::from([("output", value)]);
        let call = async {
            let (status, Part { .. }) = self
                .transport
                .call(Method::PUT, &path, &body, RETRY_LIMIT)
                .await?;
            Ok(Value::from(status == StatusCode::CREATED))
        };

        let is_new = match OwnCalls::current() {
            Some(calls) => {
                calls
                    .recorder
                    .record(&calls.name("signal", name), Box::pin(call))
                    .await?
            }
            None => call.await?,
        };
        Ok(is_new != false)
    }

    /// Adds a message of up to 1 MiB of JSON to the job's inbox. Each [receive](crate::Workflow::receive) on `channel`
    /// takes one message, in the order of arrival.
    ///
    /// The server rejects a message for an ended job as `job_ended`, and one beyond 1,000 unread messages as
    /// `inbox_full`.
    pub async fn send(&self, channel: &str, value: &impl Serialize) -> Result<(), Error> {
        self.send_message(channel, encode_message(channel, value)?, None)
            .await
            .map(drop)
    }

    /// Sends like [`Self::send`], with an id of 1 to 128 printable ASCII characters that makes a repeat harmless.
    ///
    /// Returns false if the job already had this message, possibly from an earlier try of this call. The server rejects
    /// a known id with a different value as `job_conflict`. A job remembers at least its last 256 ids.
    pub async fn send_with_id(&self, channel: &str, value: &impl Serialize, id: &str) -> Result<bool, Error> {
        self.send_message(channel, encode_message(channel, value)?, Some(id))
            .await
    }

    async fn send_message(
        &self,
        channel: &str,
        value: Box<RawValue>,
        id: Option<&str>,
    ) -> Result<bool, Error> {
        let step = OwnCalls::current().map(|calls| (calls.name("send", channel), calls));
        let id = match (id, &step) {
            (Some(id), _) => id.to_owned(),
            (None, Some((name, calls))) => calls.recorder.key_of(name),
            (None, None) => random_id(),
        };

        let path = self.path(&format!("/inbox/{}", encode(channel)));
        let body = NewMessage {
            output: &value,
            id: &id,
        };
        let call = async {
            let (status, AcceptedMessage { .. }) = self
                .transport
                .call(Method::POST, &path, &body, RETRY_LIMIT)
                .await?;
            Ok(Value::from(status == StatusCode::CREATED))
        };

        let is_new = match &step {
            Some((name, calls)) => calls.recorder.record(name, Box::pin(call)).await?,
            None => call.await?,
        };
        Ok(is_new != false)
    }

    /// Returns all steps, children, signals and timers of the job, ordered by type and then by name as text.
    pub async fn parts(&self) -> Result<Vec<Part>, Error> {
        Selection::default()
            .read(&self.transport, &self.path(""), false)
            .await
    }

    /// Returns the same list as [`Self::parts`], with [outputs](Part::output). The key needs permission to receive from
    /// the queues of the job and its children.
    pub async fn parts_with_outputs(&self) -> Result<Vec<Part>, Error> {
        Selection::default()
            .read(&self.transport, &self.path(""), true)
            .await
    }

    /// Makes a job due now if it is delayed or waiting for a retry. A workflow's pending wait ends as timed out.
    pub async fn run(&self) -> Result<JobInfo, Error> {
        self.post("/run", json!({})).await
    }

    async fn post(&self, verb: &str, body: Value) -> Result<JobInfo, Error> {
        self.transport
            .request(Method::POST, &self.path(verb), &body)
            .await
    }

    /// Polls the server until the job is settled or `limit` has passed. Polling continues through server outages.
    async fn poll(&self, limit: Duration, query: &str) -> Result<JobInfo, Error> {
        let began = Instant::now();
        let mut backoff = Backoff::default();
        let left = || limit.saturating_sub(began.elapsed());

        loop {
            // The server long-polls in whole seconds, so round down. The last fraction of a second is covered by
            // polling with short pauses.
            let seconds = whole_seconds(left().saturating_sub(Duration::from_millis(999)));
            let seconds = seconds.min(*WAIT_SECONDS.end());
            let path = self.path(&format!("?{query}wait={seconds}"));

            let call = self
                .transport
                .call::<JobInfo>(Method::GET, &path, &Value::Null, Duration::ZERO);
            let answer = timeout(left().saturating_add(RESPONSE_GRACE), call).await;
            let silent = |_| Error::Unavailable("the server did not answer in time".to_owned());
            let answer = answer.map_err(silent)?.map(|(_, job)| job);

            let goes_on = answer
                .as_ref()
                .map_or_else(Error::is_retryable, |job| !job.is_settled());
            if !goes_on || left().is_zero() {
                return answer;
            }
            if answer.is_err() || seconds == 0 {
                let _cut_short = timeout(left(), backoff.wait()).await;
            }
        }
    }

    fn path(&self, rest: &str) -> String {
        format!("/jobs/{}/{}{rest}", encode(&self.queue), encode(&self.id))
    }
}

impl Serialize for JobHandle {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        handle_scope::note_encoded(&self.transport, &self.queue, &self.id);
        let address = Address {
            queue: self.queue.clone(),
            id: self.id.clone(),
        };
        address.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for JobHandle {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Address { queue, id } = Address::deserialize(deserializer)?;
        let transport = handle_scope::current_transport().ok_or_else(|| {
            D::Error::custom("a handle needs a client here; decode its queue and id, and call `Client::job`")
        })?;

        Ok(Self {
            transport,
            queue,
            id,
            is_new: false,
        })
    }
}

fn encode_message(channel: &str, value: &impl Serialize) -> Result<Box<RawValue>, Error> {
    if let Err(rule) = channel.parse::<PartName>() {
        return Err(Error::Setup(format!("the name of a channel {rule}")));
    }
    recorded::encode(value)
        .map_err(|error| Error::Setup(format!("the message for {channel} is not JSON: {error}")))
}

fn code_of(job: &JobInfo) -> String {
    let code = job.error.as_ref().map(|error| format!(" ({})", error.code));
    code.unwrap_or_default()
}
