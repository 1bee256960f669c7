//! The implementation of a declared task, whose types the compiler checks against the declaration.

use std::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::client::task::{Declaration, Task};
use crate::replay::job::Job;
use crate::values::error::JobError;
use crate::values::last_failure::LastFailure;
use crate::worker::handler::Handler;
use crate::worker::ledger::{HttpLedger, Ledger};
use crate::worker::steps::Steps;

/// A task with its handler, for [`Worker::handle_task`](crate::Worker::handle_task).
///
/// The task's timeout, backoff and limit of attempts also apply to jobs that were submitted without them.
#[must_use = "a handler does nothing until a worker has it"]
pub struct TaskHandler<L = HttpLedger> {
    pub(crate) task: Declaration,
    pub(crate) handler: Handler<L>,
}

impl<T: DeserializeOwned + 'static, O: Serialize + 'static> Task<T, O> {
    /// Implements the task. The handler's return value becomes the job's output.
    pub fn handler<L: Ledger, H>(&self, handler: H) -> TaskHandler<L>
    where
        H: AsyncFn(Job<T>, Steps<L>) -> Result<O, JobError> + Send + Sync + 'static,
    {
        TaskHandler::new(&self.declaration, Handler::returning(handler))
    }

    /// Implements the task as a [workflow](crate::Worker::workflow).
    pub fn workflow<L: Ledger, H>(&self, handler: H) -> TaskHandler<L>
    where
        H: AsyncFn(Job<T>, Steps<L>) -> Result<O, JobError> + Send + Sync + 'static,
    {
        TaskHandler::new(&self.declaration, Handler::workflow(handler))
    }
}

impl<L: Ledger> TaskHandler<L> {
    fn new(task: &Declaration, mut handler: Handler<L>) -> Self {
        handler.timeout_seconds = task.template.timeout_seconds;
        handler.backoff = task.template.backoff;
        handler.max_attempts = task.template.max_attempts;
        Self {
            task: task.clone(),
            handler,
        }
    }

    /// Sets the task's failure hook, like [`Handler::on_failure`].
    pub fn on_failure<T, H>(mut self, hook: H) -> Self
    where
        T: DeserializeOwned + 'static,
        H: AsyncFn(Job<Result<T, String>>, LastFailure) -> Result<(), JobError> + Send + Sync + 'static,
    {
        self.handler = self.handler.on_failure(hook);
        self
    }
}

impl<L> fmt::Debug for TaskHandler<L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TaskHandler({})", self.task.kind)
    }
}
