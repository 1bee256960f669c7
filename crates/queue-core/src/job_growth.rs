//! Which commands can make jobs larger. An account whose jobs take too much memory is refused these, and can still end its jobs.

use types::QueueId;

use crate::header::Delivery;
use crate::{Command, Handle, JobCall, JobStep, Partition, WorkStep};

/// A result whose key is no longer than this takes less memory than the message that its success deletes.
const SHORT_KEY_BYTES: usize = 200;

impl Command {
    /// Returns the queue whose jobs it works on. Receives and new jobs are admitted by other rules.
    pub const fn queue_of_jobs(&self) -> Option<QueueId> {
        if let Self::Job { queue, .. }
        | Self::ChangeVisibility { queue, .. }
        | Self::ReplayJobs { queue, .. } = self
        {
            Some(*queue)
        } else {
            None
        }
    }
}

impl Partition {
    /// Whether such a command can make a job larger by more than the few bytes that each delivery is allowed.
    pub fn grows_jobs(&self, command: &Command) -> bool {
        if let Command::Job { queue, call } = command {
            self.grows_job(*queue, call)
        } else if let Command::ChangeVisibility { entries, .. } = command {
            entries
                .iter()
                .any(|(handle, seconds)| *seconds > 0 && self.has_lapsed(handle))
        } else {
            matches!(command, Command::ReplayJobs { plan: Some(_), .. })
        }
    }

    fn grows_job(&self, queue: QueueId, call: &JobCall) -> bool {
        let (handle, step) = match &call.step {
            JobStep::Work(handle, step) => (handle, step),
            JobStep::Replay => return true,
            JobStep::Cancel { .. } | JobStep::Discard { .. } => return false,
        };
        match step {
            WorkStep::Heartbeat { .. } | WorkStep::SetResult(_) => {
                call.stores_more() || self.has_lapsed(handle)
            }
            WorkStep::Fail { .. } => self.delivery_of_job(handle) == Some(Delivery::InFlight),
            WorkStep::Succeed(Some(result)) if result.key.len() > SHORT_KEY_BYTES => {
                self.job(queue, &call.id).is_some_and(|(job, _)| {
                    !job.has_ended() && job.result.is_none_or(|known| known.key != result.key)
                })
            }
            WorkStep::Succeed(_) | WorkStep::Snooze { .. } => false,
        }
    }

    /// Whether a worker would take its job back after the lease ended. That adds two events each time, without a new delivery.
    fn has_lapsed(&self, handle: &Handle) -> bool {
        self.delivery_of_job(handle) == Some(Delivery::Available)
    }

    fn delivery_of_job(&self, handle: &Handle) -> Option<Delivery> {
        let header = self.slab.header(self.resolve(handle)?);
        header.is_job.then_some(header.delivery)
    }
}
