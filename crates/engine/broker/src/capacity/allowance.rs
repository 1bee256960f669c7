//! Allowances let a command exceed its account's limits when the account could otherwise never get back below the
//! limits.
//!
//! A *family* is a parent job with its steps and children. The oldest family that waits for capacity may exceed the
//! limits in order to finish (see [`Precedence`]). Meanwhile, workers' claims and reports must be admitted too, or the
//! family's children would never run.

use job_core::{EventSource, Job, PartKey, PartType, Precedence};
use queue_core::{Command, Partition, WorkflowCall, WorkflowStep};
use types::TenantId;

use crate::capacity::limits::HeldLimits;

/// Maximum extra memory for the oldest waiting job family (a parent job with its steps and children): enough for 10,000
/// children at each depth, or for many jobs with 1,000 steps each.
const FAMILY_MEMORY_MAX: u64 = 64 << 20;
/// The extra memory for the oldest waiting job family is at most the process memory limit divided by this number, and
/// at most [`FAMILY_MEMORY_MAX`].
const PROCESS_PARTS: u64 = 16;
/// Content bytes by which the oldest waiting job family may exceed the quota: enough for all steps that one job can
/// record.
const FAMILY_CONTENT_BYTES: u64 = 64 << 20;

/// The part of an account's usage that does not count against its limits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Allowance {
    /// Extra bytes allowed beyond the hard limit for jobs, which is twice the account's byte quota.
    pub(super) bytes: u64,
    /// Bytes that are exempt from the account's memory shares.
    pub(super) memory: u64,
    /// Job memory that other accounts use through their own allowances, which must not shrink this account's share.
    pub(super) of_others: u64,
}

impl Allowance {
    /// Returns the allowance of a job, given the job's precedence among the jobs that wait for capacity.
    pub(super) fn for_job(
        partition: &Partition,
        limits: &HeldLimits,
        tenant: TenantId,
        precedence: Precedence,
    ) -> Self {
        let memory = family_memory(limits);
        let quota = partition.bytes_max(tenant).unwrap_or(0);
        let (bytes, memory) = match precedence {
            Precedence::Ordinary => (0, 0),
            Precedence::Next => (quota.min(FAMILY_CONTENT_BYTES / 2), memory / 2),
            Precedence::Oldest => (FAMILY_CONTENT_BYTES + memory, memory),
        };

        let is_other = |account: &TenantId| *account != tenant;
        let others = partition
            .by_account(partition.ledger().listed_queues())
            .into_keys();
        let overdraft = |account| {
            let max = limits.jobs_memory_max.saturating_mul(2);
            partition
                .held_by_jobs(account)
                .saturating_sub(max)
                .min(2 * family_memory(limits))
        };

        Self {
            bytes,
            memory,
            of_others: others.filter(is_other).map(overdraft).sum(),
        }
    }

    /// Returns the allowance for a worker's claims and reports.
    pub(super) fn for_workers(partition: &Partition, limits: &HeldLimits, tenant: TenantId) -> Self {
        let mut queues = partition
            .ledger()
            .listed_queues()
            .filter_map(|home| partition.queue(home.queue));
        if queues.any(|queue| queue.key().tenant == tenant) {
            Self::to_drain(partition, limits, tenant)
        } else {
            Self::for_job(partition, limits, tenant, Precedence::Ordinary)
        }
    }

    /// Returns the allowance of a command that changes the jobs of an account.
    pub(super) fn for_command(
        partition: &Partition,
        limits: &HeldLimits,
        tenant: TenantId,
        command: &Command,
    ) -> Self {
        let find = |queue, id: &str| {
            let row = partition.job_row(queue, id)?;
            Some((row, partition.ledger().read(row).job))
        };
        let for_job = |precedence| Self::for_job(partition, limits, tenant, precedence);

        if let Command::Workflow { queue, call } = command {
            match find(*queue, &call.id) {
                Some((_, job)) if ends_wait(&job, call) => Self::to_drain(partition, limits, tenant),
                Some((row, job)) if !call.new_parts().is_empty() => {
                    for_job(partition.precedence(tenant, row, &job))
                }
                // A call without parts only reports on steps, as the failure of a job does.
                Some(_) if matches!(call.step, WorkflowStep::Add(..)) => {
                    Self::for_workers(partition, limits, tenant)
                }
                Some(_) | None => for_job(Precedence::Ordinary),
            }
        } else if let Command::Succeed { queue, success } = command
            && find(*queue, &success.id).is_some_and(|(_, job)| job.workflow().is_some())
        {
            Self::to_drain(partition, limits, tenant)
        } else if matches!(command, Command::Enqueue { .. } | Command::Publish(_)) {
            for_job(Precedence::Ordinary)
        } else {
            Self::for_workers(partition, limits, tenant)
        }
    }

    /// Returns the allowance for work that helps a parent job and its children finish. This is twice the allowance of
    /// the oldest waiting family.
    fn to_drain(partition: &Partition, limits: &HeldLimits, tenant: TenantId) -> Self {
        let oldest = Self::for_job(partition, limits, tenant, Precedence::Oldest);
        Self {
            bytes: 2 * oldest.bytes,
            memory: 2 * oldest.memory,
            ..oldest
        }
    }
}

fn family_memory(limits: &HeldLimits) -> u64 {
    (limits.process_memory_max / PROCESS_PARTS).min(FAMILY_MEMORY_MAX)
}

/// Returns whether a workflow call can end the job's waiting. That is true of a wait call, which may time out at once,
/// and of a signal or message that the job is waiting for.
fn ends_wait(job: &Job, call: &WorkflowCall) -> bool {
    match &call.step {
        WorkflowStep::Add(..) => false,
        WorkflowStep::Wait(..) | WorkflowStep::WaitAny { .. } => true,
        WorkflowStep::Send { channel, .. } => job.receiver(&EventSource::Channel(channel.clone())).is_some(),
        WorkflowStep::Signal { name, .. } => {
            let is_selected = job.receiver(&EventSource::Signal(name.clone())).is_some();
            let kind = PartType::Signal;
            let name = name.clone();
            let key = Some(PartKey { kind, name });
            is_selected || job.waits().iter().any(|pending| pending.wait.signal_key() == key)
        }
    }
}
