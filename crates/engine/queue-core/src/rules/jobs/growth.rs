//! Classifies commands by whether they can make jobs use more memory.
//!
//! If an account's jobs use too much memory, such commands are rejected, but the account can still end its jobs.

use job_core::ErrorDetail;
use types::{QueueId, TenantId};

use crate::messages::header::Delivery;
use crate::{Command, DisposalAction, Handle, JobCall, JobChange, Partition, WorkerReport};

/// Maximum length of a result key that counts as `JobGrowth::Offset`. Up to this length, deleting the job's message
/// frees more memory than storing the result takes.
const SHORT_KEY_BYTES: usize = 200;

/// The effect of a command on the memory of jobs, ignoring the few bytes that each delivery may add.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JobGrowth {
    /// The command adds nothing.
    None,
    /// No net growth: a job ends and stores a little more data, but deleting its message frees more.
    Offset,
    /// The account uses more memory afterwards.
    Net,
}

impl JobGrowth {
    const fn net_if(grows: bool) -> Self {
        if grows { Self::Net } else { Self::None }
    }
}

impl Command {
    /// Returns whether the command reports a failure with a stack trace.
    pub fn has_stack(&self) -> bool {
        if let Self::Workflow { call, .. } = self {
            let mut details = call
                .report
                .retries
                .iter()
                .filter_map(|retry| retry.detail.as_ref());
            return details.any(|detail| detail.stack().is_some());
        }

        let Self::Job { call, .. } = self else {
            return false;
        };
        matches!(&call.step, JobChange::Work(_, WorkerReport::Fail { detail: Some(detail), .. }) if detail.stack().is_some())
    }

    /// Removes the stack trace from a failure report. Used when the account has no capacity for the trace.
    pub fn drop_stack(&mut self) {
        if let Self::Job { call, .. } = self
            && let JobChange::Work(_, WorkerReport::Fail { detail, .. }) = &mut call.step
        {
            *detail = detail.take().and_then(ErrorDetail::without_stack);
        } else if let Self::Workflow { call, .. } = self {
            for retry in &mut call.report.retries {
                retry.detail = retry.detail.take().and_then(ErrorDetail::without_stack);
            }
        }
    }
}

impl Partition {
    /// Returns the account whose existing jobs a command can change. Receives are excluded, because they have their own
    /// admission check.
    pub fn changes_jobs_of(&self, command: &Command) -> Option<TenantId> {
        let owner = |queue: &QueueId| Some(self.queue(*queue)?.key().tenant);
        if let Command::Job { queue, .. }
        | Command::Succeed { queue, .. }
        | Command::Workflow { queue, .. }
        | Command::ChangeVisibility { queue, .. }
        | Command::ChangeLeases { queue, .. }
        | Command::ReplayJobs { queue, .. }
        | Command::StartMoveTask { source: queue, .. } = command
        {
            owner(queue)
        } else if let Command::Dispose { queue, disposal } = command {
            // Deleting is never rejected, because an account needs it to get back below its limits.
            if disposal.action == DisposalAction::Delete {
                None
            } else {
                owner(queue)
            }
        } else if let Command::Enqueue { queue, entries } = command {
            entries
                .iter()
                .find(|entry| entry.job.is_some())
                .and_then(|_| owner(queue))
        } else if let Command::Publish(publish) = command {
            let has_jobs = publish.messages.iter().any(|message| message.job.is_some());
            has_jobs.then_some(publish.key.tenant)
        } else {
            None
        }
    }

    /// Returns the [`JobGrowth`] of a command for which [`Self::changes_jobs_of`] returns an account.
    pub fn job_growth(&self, command: &Command) -> JobGrowth {
        if let Command::Job { queue, call } = command {
            self.growth_by(*queue, call)
        } else if let Command::Succeed { queue, success } = command {
            // Ignore the output, because its slot uses less memory than the deleted message frees.
            let grows = !success.follow_ups.is_empty()
                || self.growth_by(*queue, &success.to_call()) == JobGrowth::Net;
            if grows { JobGrowth::Net } else { JobGrowth::Offset }
        } else if let Command::Workflow { queue, call } = command {
            JobGrowth::net_if(self.stores_parts(*queue, call))
        } else if let Command::ChangeVisibility { entries, .. } = command {
            self.growth_by_timeouts(entries)
        } else if let Command::ChangeLeases { change, .. } = command {
            self.growth_by_timeouts(&change.entries)
        } else {
            // The remaining commands (replays, moves and repeated submissions) can take jobs out of quarantine. This
            // counts as growth, because retention can quarantine the jobs again without any worker.
            JobGrowth::net_if(!matches!(command, Command::ReplayJobs { plan: None, .. }))
        }
    }

    fn growth_by_timeouts(&self, entries: &[(Handle, u32)]) -> JobGrowth {
        JobGrowth::net_if(
            entries
                .iter()
                .any(|(handle, seconds)| *seconds > 0 && self.has_lapsed(handle)),
        )
    }

    fn growth_by(&self, queue: QueueId, call: &JobCall) -> JobGrowth {
        let (handle, step) = match &call.step {
            JobChange::Work(handle, step) => (handle, step),
            JobChange::IfUnchanged { action, .. } => {
                let id = call.id.clone();
                let step = JobChange::from(*action);
                return self.growth_by(queue, &JobCall { id, step });
            }
            JobChange::IfAt { change, .. } => {
                let id = call.id.clone();
                let step = JobChange::from(change);
                return self.growth_by(queue, &JobCall { id, step });
            }
            JobChange::Replay
            | JobChange::ReplayAfresh
            | JobChange::Rewind { .. }
            | JobChange::ReplayIfWanted { .. }
            | JobChange::ReplayAcceptingPath { .. } => {
                return JobGrowth::Net;
            }
            JobChange::Discard { .. } => return JobGrowth::Offset,
            JobChange::Cancel { .. } | JobChange::Run | JobChange::Wake | JobChange::ForgetParts => {
                return JobGrowth::None;
            }
        };

        match step {
            WorkerReport::Heartbeat { .. } | WorkerReport::SetResult(_) => {
                JobGrowth::net_if(call.stores_more() || self.has_lapsed(handle))
            }
            WorkerReport::Fail { .. } => {
                JobGrowth::net_if(self.delivery_of_job(handle) == Some(Delivery::InFlight))
            }
            WorkerReport::Succeed(Some(result)) => {
                let is_new = self.job(queue, &call.id).is_some_and(|(job, _)| {
                    !job.has_ended() && job.result.is_none_or(|known| known.key != result.key)
                });
                if is_new && result.key.len() <= SHORT_KEY_BYTES {
                    JobGrowth::Offset
                } else {
                    JobGrowth::net_if(is_new)
                }
            }
            WorkerReport::Succeed(None) | WorkerReport::Snooze { .. } => JobGrowth::None,
        }
    }

    /// Returns whether the job's lease has expired, so that a renewal would have to regain the lease. Regaining a lease
    /// adds two events to the job without a new delivery.
    fn has_lapsed(&self, handle: &Handle) -> bool {
        self.delivery_of_job(handle) == Some(Delivery::Available)
    }

    fn delivery_of_job(&self, handle: &Handle) -> Option<Delivery> {
        let header = self.slab.header(self.resolve(handle)?);
        header.is_job.then_some(header.delivery)
    }
}
