//! State that a worker keeps from one delivery of a job to the next. It is only an optimization: another worker can run
//! the job without this state.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use crate::client::handle_scope::HandleSource;
use crate::client::part::{NewStep, Part};

const RESULT_BYTES_MAX: usize = 64 << 20;
const HISTORY_BYTES_MAX: usize = 64 << 20;
/// Estimated memory of a part, without its output.
const PART_BYTES: usize = 512;
const ENTRIES_MAX: usize = 1_000;

/// A worker's state across deliveries. Clones share the same contents.
#[derive(Clone, Default)]
pub(crate) struct Carryover {
    contents: Arc<Mutex<Contents>>,
    pub(crate) handles: HandleSource,
}

#[derive(Default)]
struct Contents {
    /// Step results for which the server had no free space, each with the step's key, oldest first.
    results: VecDeque<(String, NewStep)>,
    /// Extended limits on how long a job may be busy outside its steps, each with the job's key.
    busy_timeouts: VecDeque<(String, Duration)>,
    /// The recorded parts of suspended jobs, oldest first.
    histories: VecDeque<KeptHistory>,
}

struct KeptHistory {
    job: String,
    parts: Vec<Part>,
    bytes: usize,
}

impl Carryover {
    pub(crate) fn new(handles: HandleSource) -> Self {
        Self {
            contents: Arc::default(),
            handles,
        }
    }

    /// Keeps the parts of a suspended job, so that its next delivery reads only the newer ones.
    pub(crate) fn keep_history(&self, job: String, parts: Vec<Part>) {
        let size = |part: &Part| PART_BYTES + part.output.as_ref().map_or(0, |json| json.get().len());
        let bytes = parts.iter().map(size).sum();

        let histories = &mut self.contents().histories;
        histories.retain(|kept| kept.job != job);
        histories.push_back(KeptHistory { job, parts, bytes });
        while histories.len() > ENTRIES_MAX
            || histories.iter().map(|kept| kept.bytes).sum::<usize>() > HISTORY_BYTES_MAX
        {
            histories.pop_front();
        }
    }

    pub(crate) fn take_history(&self, job: &str) -> Option<Vec<Part>> {
        let histories = &mut self.contents().histories;
        let position = histories.iter().position(|kept| kept.job == job)?;
        histories.remove(position).map(|kept| kept.parts)
    }

    pub(crate) fn keep_result(&self, key: String, step: NewStep) {
        let results = &mut self.contents().results;
        results.push_back((key, step));
        let size = |(_, step): &(String, NewStep)| step.output.get().len();
        while results.len() > ENTRIES_MAX || results.iter().map(size).sum::<usize>() > RESULT_BYTES_MAX {
            results.pop_front();
        }
    }

    pub(crate) fn take_result(&self, key: &str) -> Option<NewStep> {
        let results = &mut self.contents().results;
        let position = results.iter().position(|(kept, _)| kept == key)?;
        results.remove(position).map(|(_, step)| step)
    }

    /// Returns how long a job may be busy outside its steps before it is suspended. Returns zero unless an earlier run
    /// needed an extension.
    pub(crate) fn busy_timeout(&self, job: &str) -> Duration {
        let contents = self.contents();
        let entry = contents.busy_timeouts.iter().find(|(key, _)| key == job);
        entry.map_or(Duration::ZERO, |(_, busy_timeout)| *busy_timeout)
    }

    pub(crate) fn set_busy_timeout(&self, job: String, busy_timeout: Option<Duration>) {
        let entries = &mut self.contents().busy_timeouts;
        entries.retain(|(key, _)| *key != job);
        if let Some(busy_timeout) = busy_timeout {
            entries.push_front((job, busy_timeout));
            entries.truncate(ENTRIES_MAX);
        }
    }

    fn contents(&self) -> MutexGuard<'_, Contents> {
        self.contents.lock().expect("no handler runs under this lock")
    }
}
