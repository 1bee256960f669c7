//! Fetches the schedules of a queue, and names them in the output of the commands that delete queues.

use rest_model::routes::{ListSchedules, QueuePath};
use rest_model::schedule::SchedulesQuery;
use serde_json::Value;

use crate::connection::session::Session;
use crate::display::output::{counted, name_list};
use crate::invocation::failure::Failure;

/// Maximum number of schedules that a sentence names. A JSON document names all.
const NAMED_MAX: usize = 10;

/// The names of a queue's schedules.
#[derive(Debug, Default)]
pub(crate) struct QueueSchedules {
    names: Vec<String>,
}

impl QueueSchedules {
    /// Fetches the names. Errors are ignored, because other SQS servers have no schedules, and a key that may delete a
    /// queue need not be allowed to list its schedules.
    pub(crate) fn fetch(session: &mut Session, given: &str) -> Self {
        if session.access.endpoint.aws_region().is_some() {
            return Self::default();
        }

        let queue = session.own_queue(given);
        let schedules = queue
            .and_then(|queue| fetch_for_queue(session, &queue))
            .unwrap_or_default();
        let names = schedules.iter().filter_map(|schedule| schedule["name"].as_str());
        Self {
            names: names.map(str::to_owned).collect(),
        }
    }

    /// Returns a clause such as ` and 2 schedules (nightly, sync)`, which is empty if the queue has no schedules.
    pub(crate) fn clause(&self) -> String {
        let total = self.names.len();
        if total == 0 {
            return String::new();
        }

        let named = name_list(&self.names[..total.min(NAMED_MAX)], total as u64);
        format!(" and {} ({named})", counted(total, "schedule"))
    }

    /// Returns `document` with the field `schedules`, if the queue has schedules.
    pub(crate) fn add_to(&self, mut document: Value) -> Value {
        if !self.names.is_empty() {
            document["schedules"] = self.names.clone().into();
        }
        document
    }
}

/// Fetches all schedules of one queue, following the pagination.
pub(crate) fn fetch_for_queue(session: &mut Session, queue: &str) -> Result<Vec<Value>, Failure> {
    let mut schedules = Vec::new();
    let mut query = SchedulesQuery::default();
    loop {
        let page = session.rest_fetch::<ListSchedules>(&QueuePath::new(queue), &query)?;
        schedules.extend(page.raw_rows("schedules"));

        query.after = page.reply.next.map(String::from);
        if query.after.is_none() {
            return Ok(schedules);
        }
    }
}
