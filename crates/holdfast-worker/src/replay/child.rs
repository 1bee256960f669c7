//! Child jobs for `Workflow::gather`, which adds children and waits for all of them. This module describes and
//! validates the children, and builds the error for a failed child.

use std::collections::BTreeSet;

use job_core::{JobId, PartName};

use crate::client::part::{NewChild, Part, Wait};
use crate::client::trace;
use crate::values::error::JobError;
use crate::values::new_job::{CALL_BYTES_MAX, NewJob};

/// Maximum number of failed children listed in a `child_failed` error. The list is short because error messages are cut
/// to 256 bytes.
const NAMED_FAILURES_MAX: usize = 3;

/// A child job to pass to [`Workflow::gather`](crate::Workflow::gather). Converting a [`NewJob`] creates a child in the
/// parent's queue, or in the queue of the [task](crate::Task::new_job) that has made the job.
#[derive(Debug, Clone)]
pub struct Child {
    queue: Option<String>,
    job: NewJob,
}

/// The error for a child job that failed (was quarantined, cancelled or discarded) while its parent waited in
/// `Workflow::gather`. Replaying the child later does not change this error.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the child {name} failed: {code}")]
#[non_exhaustive]
pub struct ChildError {
    /// The child's name: the name passed to `Workflow::gather`, a dot and the child's index, such as `resize.3`.
    pub name: String,
    /// The child's error code, or the child's state if there is no error.
    pub code: String,
    /// The child's queue, unless the queue has since been purged or deleted.
    pub queue: Option<String>,
    /// The child's id, unless the queue has since been purged or deleted.
    pub id: Option<String>,
}

/// A validated `Workflow::gather` call: the encoded child jobs to add, and the wait for those children to end.
pub(crate) struct CheckedGather {
    pub(crate) wait: Wait,
    pub(crate) children: Vec<NewChild>,
    pub(crate) allows_failures: bool,
    /// Whether the open children are also cancelled at the timeout, and when the handler ends.
    pub(crate) cancels_children: bool,
}

/// A child that had failed when its gather ended, with its state and error code if the gather's record has them.
pub(crate) struct FailedChild<'a> {
    pub(crate) place: usize,
    pub(crate) state: Option<&'a str>,
    pub(crate) code: Option<&'a str>,
}

impl Child {
    /// Creates a child that runs in `queue` instead of the parent's queue.
    pub fn in_queue(queue: &str, job: NewJob) -> Self {
        Self {
            queue: Some(queue.to_owned()),
            job,
        }
    }

    fn encode(mut self, name: String, parent_queue: &str, key: String) -> Result<NewChild, JobError> {
        check_name(&name)?;
        if self.job.unique_key.is_some() {
            let message = format!("the child {name} has a unique key, which a child cannot have");
            return Err(JobError::permanent("invalid", message));
        }

        let bytes = self.job.body.len();
        if bytes > CALL_BYTES_MAX {
            let message =
                format!("the payload of the child {name} has {bytes} bytes, and the limit is 1 MiB");
            return Err(JobError::permanent("too_large", message));
        }

        trace::inject_current(&mut self.job);
        let invalid = |error| JobError::permanent("invalid", format!("the child {name}: {error}"));
        let mut job = self.job.encode_dependent().map_err(invalid)?;
        job["queue"] = self.queue.as_deref().unwrap_or(parent_queue).into();
        job["returns"] = true.into();
        if self.job.has_random_id() {
            job["key"] = key.into();
        }

        Ok(NewChild {
            name,
            job,
            random_id: self.job.has_random_id(),
        })
    }
}

impl From<NewJob> for Child {
    fn from(job: NewJob) -> Self {
        let queue = job.origin.as_ref().map(|task| task.queue.clone());
        Self { queue, job }
    }
}

impl ChildError {
    pub(crate) fn from_part(child: &Part) -> Self {
        Self {
            name: child.name.clone(),
            code: code_of(child).to_owned(),
            queue: child.queue.clone(),
            id: child.id.clone(),
        }
    }
}

impl CheckedGather {
    /// Validates all children up front, so that no child is added if any is invalid. `key_of` derives a child's
    /// idempotency key from its name.
    pub(crate) fn new(
        wait: Wait,
        children: Vec<Child>,
        allows_failures: bool,
        parent_queue: &str,
        key_of: impl Fn(&str) -> String,
    ) -> Result<Self, JobError> {
        let name = &wait.name;
        let mut ids = BTreeSet::new();
        for (index, Child { queue, job }) in children.iter().enumerate() {
            if let Err(rule) = job.id.parse::<JobId>() {
                let message = format!("the id of the child {name}.{index} {rule}");
                return Err(JobError::permanent("invalid", message));
            }
            if !ids.insert((queue.as_deref().unwrap_or(parent_queue), &job.id)) {
                let message = format!(
                    "the child {name}.{index} has the id of an earlier one; a clone of a job keeps its id"
                );
                return Err(JobError::permanent("job_conflict", message));
            }
        }

        let encode = |(index, child): (_, Child)| {
            let name = format!("{name}.{index}");
            child.encode(name.clone(), parent_queue, key_of(&name))
        };
        let children = children.into_iter().enumerate().map(encode);
        Ok(Self {
            children: children.collect::<Result<_, _>>()?,
            wait,
            allows_failures,
            cancels_children: false,
        })
    }

    /// Fails if this `Workflow::gather` call lists a different number of children than it did in an earlier run
    /// (`before`).
    pub(crate) fn check_count(&self, before: usize) -> Result<(), JobError> {
        let name = &self.wait.name;
        let now = self.children.len();
        if before == now {
            return Ok(());
        }
        let message = format!("{name} had {before} children and now has {now}; make the list in a step");
        Err(JobError::permanent("job_conflict", message))
    }
}

pub(crate) fn code_of(child: &Part) -> &str {
    child.error.as_ref().map_or(&child.state, |error| &error.code)
}

pub(crate) fn child_failed(children: &[Part]) -> JobError {
    let failed: Vec<_> = children.iter().filter(|child| child.has_failed()).collect();
    let named = failed.iter().take(NAMED_FAILURES_MAX);
    let named: Vec<_> = named
        .map(|child| format!("{} ({})", child.name, code_of(child)))
        .collect();

    let more = if failed.len() > named.len() { ", ..." } else { "" };
    let message = format!(
        "{} of {} children failed: {}{more}; replay them, then this job",
        failed.len(),
        children.len(),
        named.join(", ")
    );
    JobError::permanent("child_failed", message)
}

pub(crate) fn reject_lost(part: &Part) -> Result<(), JobError> {
    if part.state != "lost" {
        return Ok(());
    }
    let message = format!(
        "the {} {} or its output is lost; a fresh replay runs the job from the start",
        part.part_type, part.name
    );
    Err(JobError::permanent("part_lost", message))
}

pub(crate) fn check_name(name: &str) -> Result<(), JobError> {
    name.parse::<PartName>().map(drop).map_err(|rule| {
        // Put the violated rule before the name, so that truncating a long message does not cut off the rule.
        JobError::permanent("invalid", format!("the name of a part {rule}: {name:?}"))
    })
}
