//! The client calls that a workflow's handler makes outside its steps: submissions, messages, signals and cancels. Each
//! is recorded as a step, so that a later delivery does not repeat it. This module names those steps.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};

use job_core::PartName;
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::values::error::Error;

pub(crate) const SUBMIT: &str = "submit:";

tokio::task_local! {
    /// The calls of the workflow whose handler is being polled. Tasks that the handler spawns do not see them.
    static CURRENT: Arc<OwnCalls>;
}

/// A call to the server, with its result as the JSON to record.
pub(crate) type CallFuture<'a> = Pin<Box<dyn Future<Output = Result<Value, Error>> + Send + 'a>>;

/// The running workflow that records the calls.
pub(crate) trait Recorder: Send + Sync {
    /// Returns whether a call that is made now is recorded. Inside a step, for example, it is not.
    fn is_recording(&self) -> bool;

    fn key_of(&self, step: &str) -> String;

    /// Runs `call` as the step `name`, unless that step is recorded.
    fn record<'a>(&'a self, name: &'a str, call: CallFuture<'a>) -> CallFuture<'a>;
}

/// The client calls of one run of a handler.
pub(crate) struct OwnCalls {
    pub(crate) recorder: Arc<dyn Recorder>,
    /// Number of calls so far, by the start of their steps' names.
    counts: Mutex<BTreeMap<String, u32>>,
    /// The id that has replaced each random id, so that submitting the same value again adds no job.
    stable_ids: Mutex<BTreeMap<String, String>>,
}

impl OwnCalls {
    /// Runs `handler`, and passes its client calls to `recorder`.
    pub(crate) async fn scope<T>(recorder: Arc<dyn Recorder>, handler: impl Future<Output = T>) -> T {
        let calls = Self {
            recorder,
            counts: Mutex::default(),
            stable_ids: Mutex::default(),
        };
        CURRENT.scope(Arc::new(calls), handler).await
    }

    /// Returns the current run's calls, if a call that is made now is to be recorded.
    pub(crate) fn current() -> Option<Arc<Self>> {
        let calls = CURRENT.try_with(Arc::clone).ok()?;
        calls.recorder.is_recording().then_some(calls)
    }

    /// Returns the step name `VERB:SUBJECT:N` for the next such call. A subject that does not fit a name is hashed.
    pub(crate) fn name(&self, verb: &str, subject: &str) -> String {
        let number = self.count(&format!("{verb}:{subject}"));
        let name = format!("{verb}:{subject}:{number}");
        if name.parse::<PartName>().is_ok() {
            name
        } else {
            format!("{verb}:{}:{number}", short_hash(subject))
        }
    }

    pub(crate) fn name_of_cancel(&self) -> String {
        format!("cancel:{}", self.count("cancel"))
    }

    /// Returns the step name for the submission of a job whose id the caller has chosen.
    pub(crate) fn name_of_chosen_id(&self, queue: &str, id: &str) -> String {
        let name = format!("{SUBMIT}{}", short_hash(&format!("{queue}/{id}")));
        match self.count(&name) {
            0 => name,
            repeats => format!("{name}:{repeats}"),
        }
    }

    /// Returns the id that replaces `random_id` in this run: `candidate`, unless the job was submitted before.
    pub(crate) fn stable_id(&self, random_id: &str, candidate: String) -> String {
        let mut ids = lock(&self.stable_ids);
        ids.entry(random_id.to_owned()).or_insert(candidate).clone()
    }

    fn count(&self, prefix: &str) -> u32 {
        let mut counts = lock(&self.counts);
        let count = counts.entry(prefix.to_owned()).or_default();
        *count += 1;
        *count - 1
    }
}

fn short_hash(text: &str) -> String {
    let hash = Sha256::digest(text);
    hex::encode(&hash[..8])
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no handler runs under this lock")
}
