//! The name of a job on the command line.

use std::fmt;

use rest_model::routes::{Job, JobPath, Part};

use crate::display::output::or_dash;
use crate::display::terminal::blank;

/// The queue and id of a job, written as `QUEUE/ID`.
#[derive(Debug, Clone)]
pub(super) struct JobName {
    pub(super) queue: String,
    pub(super) id: String,
}

/// A document that describes one job.
pub(super) trait HasName {
    /// Returns the queue and id of the job.
    fn name(&self) -> JobName;
}

impl HasName for Job {
    fn name(&self) -> JobName {
        JobName::new(&self.queue, &self.id)
    }
}

impl JobName {
    pub(super) fn new(queue: &str, id: &str) -> Self {
        Self {
            queue: queue.to_owned(),
            id: id.to_owned(),
        }
    }

    /// Returns the name of the child job that a part refers to.
    pub(super) fn from_child(part: &Part) -> Self {
        Self::new(&or_dash(part.queue.as_ref()), &or_dash(part.id.as_ref()))
    }

    /// Returns the path parameters of the job in the jobs API.
    pub(super) fn path(&self) -> JobPath {
        JobPath {
            queue: self.queue.clone(),
            id: self.id.clone(),
        }
    }
}

impl fmt::Display for JobName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", blank(&self.queue), blank(&self.id))
    }
}
