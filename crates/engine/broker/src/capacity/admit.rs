//! Admission checks that the owner runs before proposing a command: disk space, the account's quotas, and the account's
//! shares of the resources that all accounts use.

mod archives;
mod eviction;
pub(super) mod shortages;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use admission::{Meters, Resource, Shortage};
use queue_core::{Command, Footprint, JobGrowth, Partition, QueueError, Quota, TopicStep};
use types::{QueueId, QueueKey, TenantId};

use super::writers::{EVICTED_FOR, Writers};
use crate::capacity::allowance::Allowance;
use crate::capacity::disk_space::{Headroom, SMALL_ACCOUNT_BYTES};
use crate::capacity::footprint::{DiskSample, DiskUsage};
use crate::capacity::limits::HeldLimits;
use crate::capacity::memory::ProcessMemory;
use crate::capacity::shares::{Shares, State, Totals};
use crate::protocol::Reply;

/// Number of deduplication ids that an account over its disk share may hold and still receive with an attempt id. This
/// is enough for 2,048 such receives.
const FEW_IDS: u64 = 16_384;
/// Size from which a settings change is checked against the account's disk share, even if the change adds no data.
const LONG_CHANGE_BYTES: usize = 1_024;
/// Size up to which a job's success report, including output and follow-up jobs, fits into the disk space already
/// reserved for each unfinished job.
const SMALL_SUCCESS_BYTES: usize = 1_024;

/// The reason why a command is not admitted.
enum Refusal {
    /// The command exceeds a quota that an operator has set for the account.
    Quota(QueueError),
    Short(Resource, Shortage),
    /// The account may not add jobs. New jobs are rejected long before existing jobs are stopped from growing.
    NewJobs,
    /// A moving account does not fit into its destination partition.
    Arrival(Resource),
}

const NO_DISK: Refusal = Refusal::Short(Resource::Disk, Shortage::Own);
const TOO_MANY_QUEUES: QueueError = QueueError::QuotaExceeded(Quota::Queues);

/// Admission control for the data that the accounts of one partition want to store.
#[derive(Debug)]
pub(crate) struct Capacity {
    shares: Shares,
    disk: DiskUsage,
    memory: ProcessMemory,
    meters: Meters,
    /// The accounts that are short of capacity, each with the size of its last rejected addition.
    shortages: BTreeMap<TenantId, Footprint>,
    writers: Writers,
}

impl Capacity {
    /// Creates the admission control of one partition. `totals` and `meters` are shared by the whole process.
    pub(crate) fn new(limits: HeldLimits, totals: Arc<Totals>, meters: Meters) -> Self {
        Self {
            shares: Shares::new(limits, totals),
            disk: DiskUsage::new(Headroom::default(), false),
            memory: ProcessMemory::new(limits.process_memory_max),
            meters,
            shortages: BTreeMap::new(),
            writers: Writers::default(),
        }
    }

    pub(crate) fn limits(&self) -> &HeldLimits {
        self.shares.limits()
    }

    pub(crate) fn disk(&self) -> &DiskUsage {
        &self.disk
    }

    pub(crate) fn disk_mut(&mut self) -> &mut DiskUsage {
        &mut self.disk
    }

    /// Returns whether an account may have reached its share of deduplication ids. That is impossible while less than
    /// half of the limit is in use.
    pub(crate) fn ids_are_many(&self, partition: &Partition) -> bool {
        let all = partition.held_by_all().ids + self.shares.elsewhere(Resource::DeduplicationIds);
        all >= self.limits().ids_max / 2
    }

    /// Returns whether jobs use so much memory that the oldest finished jobs must be forgotten early.
    pub(crate) fn must_forget_jobs(&self, partition: &Partition) -> bool {
        let all = partition.ledger().memory_bytes() as u64 + self.shares.elsewhere(Resource::JobMemory);
        all > self.limits().jobs_memory_max
    }

    /// Publishes this partition's usage to the other partitions and to the meters.
    pub(crate) fn publish(&mut self, state: State<'_>, polls: u64) {
        self.shares.publish_counted(state, polls, &self.meters);
        self.disk.publish(state, &mut self.shares, &self.meters);
    }

    pub(crate) fn sample_disk(&mut self, state: State<'_>, sample: DiskSample<'_>, now: Duration) {
        self.disk.sample(state, &self.shares, sample, now);
        self.disk.publish(state, &mut self.shares, &self.meters);
    }

    /// Records the resident memory of this process, and the lowest free memory that a follower has `reported`. Returns
    /// the local free memory if it is low enough to report to the leader.
    pub(crate) fn sample_memory(
        &mut self,
        state: State<'_>,
        resident_bytes: u64,
        reported: u64,
        now: Duration,
    ) -> Option<u64> {
        self.writers.sample();

        let free = self.memory.sample(resident_bytes, reported, now, &self.meters);
        self.memory.warn_of_refusal(state.partition, resident_bytes, now);
        free
    }

    /// Resets the disk usage measured for each account. Called after the state has been replaced.
    pub(crate) fn forget_accounts(&mut self) {
        self.disk = DiskUsage::new(self.disk.headroom(), self.disk.is_full());
    }

    /// Rejects sends and publishes while the disk is full, even if the state machine would return a different error or
    /// result.
    pub(crate) fn admit_on_full_disk(
        &mut self,
        partition: &Partition,
        key: Option<&QueueKey>,
        command: &Command,
    ) -> Result<(), Reply> {
        if !self.disk.is_full() || !matches!(command, Command::Enqueue { .. } | Command::Publish(_)) {
            return Ok(());
        }
        if let Some(key) = key {
            self.shortages.insert(key.tenant, Footprint::default());
        }
        if let Some(tenant) = key
            .map(|key| key.tenant)
            .or_else(|| partition.account_of(command))
        {
            self.writers.record(partition, tenant, 0);
        }
        Err(self.refuse(NO_DISK))
    }

    /// Rejects a command that would take its account beyond a quota or a share.
    pub(crate) fn admit(&mut self, state: State<'_>, command: &Command) -> Result<(), Reply> {
        if state.partition.has_archives()
            && let Some(demand) = state.partition.replay_demand(command)
        {
            // This is not counted as a rejection: the replay only waits.
            return self
                .admits_replay(state, demand)
                .then_some(())
                .ok_or(Reply::NoRoom);
        }

        let verdict = self.check(state, command, Allowance::default());
        let verdict = verdict.or_else(|why| self.check_with_allowance(state, command, why));
        if is_short_of_space(&verdict)
            && let Some(tenant) = state.partition.account_of(command)
        {
            self.writers.record(state.partition, tenant, 0);
        }
        verdict.map_err(|why| self.refuse(why))
    }

    /// Rejects a worker's request that would make a queue's jobs use more memory or disk. The limits here are higher
    /// than those for new jobs, because only workers can empty the queue.
    pub(crate) fn admit_job_growth(&mut self, state: State<'_>, queue: QueueId) -> Result<(), Reply> {
        let verdict = self.check_job_growth(state, queue, Allowance::default());
        let verdict = verdict.or_else(|why| self.check_claim_with_allowance(state, queue, why));
        if is_short_of_space(&verdict)
            && let Some(tenant) = state.partition.account_of_queue(queue)
        {
            self.writers.record(state.partition, tenant, 0);
        }
        verdict.map_err(|why| self.refuse(why))
    }

    /// Returns whether the stack trace of a failed job may be stored. Traces are dropped well before any limit is
    /// reached, so that a mass failure does not cause submissions, claims or reports to be rejected.
    pub(crate) fn has_room_for_stack(&mut self, state: State<'_>, command: &Command) -> bool {
        let partition = state.partition;
        let Some(tenant) = partition.changes_jobs_of(command) else {
            return false;
        };

        let held = partition.held(tenant);
        let by_jobs = partition.held_by_jobs(tenant);
        let [jobs, memory] =
            [Resource::JobMemory, Resource::StateMemory].map(|of| self.shares.of(of, state, tenant));

        let is_short = jobs.is_exceeded_by(4 * jobs.own)
            || memory.is_exceeded_by(2 * memory.own)
            || partition
                .bytes_max(tenant)
                .is_some_and(|max| held.bytes.max(by_jobs) > max / 2)
            || self.memory.is_exceeded_by(2 * by_jobs)
            || self.disk.is_full()
            || self.disk.headroom().is_short_for_snapshot(by_jobs)
            || self.disk.exceeds_share(state, &self.shares, tenant);
        !is_short
    }

    /// Rejects a long poll that exceeds the account's share. `all` is the number of polls waiting in this partition,
    /// and `own` is the number waiting for the account.
    pub(crate) fn admit_poll(&self, all: u64, own: u64) -> Result<(), Reply> {
        let verdict = self.shares.of_polls(all, own).admit(1);
        verdict.map_err(|shortage| self.refuse(Refusal::Short(Resource::LongPolls, shortage)))
    }

    /// Returns the reply to a request that has waited too long for its commit.
    pub(crate) fn throttle_request(&self) -> Reply {
        self.refuse(Refusal::Short(Resource::InboxRequests, Shortage::Own))
    }

    /// Counts a rejection in the meters, and returns the reply for the client.
    fn refuse(&self, why: Refusal) -> Reply {
        use Resource::{Disk, JobMemory, ProcessMemory, QueueNames, Queues, SnapshotMemory, Webhooks};
        let (resource, reply) = match why {
            Refusal::Quota(error) => return Reply::Refused(error),
            Refusal::NewJobs => (JobMemory, Reply::NoRoom),
            Refusal::Arrival(short) => (short, Reply::NoRoom),
            Refusal::Short(Disk, _) => (Disk, Reply::NoRoom),
            Refusal::Short(short @ (Queues | QueueNames | Webhooks), _) => {
                (short, Reply::Refused(TOO_MANY_QUEUES))
            }
            // Forwarded replies have a single code for all kinds of memory.
            Refusal::Short(short @ (ProcessMemory | SnapshotMemory | JobMemory), _) => {
                (short, Reply::Throttled(Resource::StateMemory))
            }
            Refusal::Short(short, shortage) => (short, Reply::from_shortage(shortage, short)),
        };
        self.meters.count_refusal(resource);
        reply
    }

    fn check(&mut self, state: State<'_>, command: &Command, allowance: Allowance) -> Result<(), Refusal> {
        let partition = state.partition;
        if matches!(command, Command::Host(_)) {
            return self.check_arrival(state, command);
        }

        if let Command::Job { queue, call } = command
            && call.stores_more()
        {
            return self.check_checkpoint(state, *queue, allowance);
        }

        self.check_job_change(state, command, allowance)?;
        if let Command::Succeed { queue, success } = command {
            let output = success.output.as_ref().map_or(0, |output| output.len() as u64);
            self.check_results(state, command, *queue, output, allowance)?;
        } else if let Command::Workflow { queue, call } = command {
            // Treat a new signal or message like a job submission: reject it on a full disk, however small it is.
            if self.disk.is_full() && call.new_parts().is_empty() && partition.addition(command).is_some() {
                return Err(NO_DISK);
            }
            let bytes = partition.step_bytes(*queue, call);
            self.check_results(state, command, *queue, bytes, allowance)?;
        }

        if command.free_bytes() >= LONG_CHANGE_BYTES
            && let Some(tenant) = configurer(partition, command)
            && self.disk.exceeds_share(state, &self.shares, tenant)
        {
            return Err(NO_DISK);
        }

        let addition = partition.addition(command);
        // Replacing stored strings needs new memory even without net growth, because the allocator may be unable to
        // reuse the freed memory.
        if addition.is_none_or(|(_, added)| added.memory == 0)
            && rewrites(command)
            && let Some(tenant) = configurer(partition, command)
        {
            self.check_process(partition, tenant, 0)
                .inspect_err(|_| self.memory.record_refusal(tenant))?;
        }

        let Some((tenant, added)) = addition else {
            return Ok(());
        };
        self.writers.record(partition, tenant, added.memory);
        self.check_storage(state, command, tenant, allowance)?;

        if added.webhooks > 0 {
            // Check the queue quota for webhooks here, because `apply` checks it only for queues and topics.
            if partition
                .queues_max(tenant)
                .is_some_and(|max| partition.held(tenant).webhooks >= max)
            {
                return Err(Refusal::Quota(TOO_MANY_QUEUES));
            }
            self.check_share(Resource::Webhooks, state, tenant, 1)?;
        }
        if added.webhooks > 0 || creates(command) {
            self.check_share(Resource::Queues, state, tenant, 1)?;
            self.check_share(Resource::QueueNames, state, tenant, 1)?;
        }

        let checked = self.check_held(state, tenant, added, allowance);
        // Admit a send that only repeats earlier messages, even over the limits. This check comes last, because it
        // hashes each message.
        if let Command::Enqueue { queue, entries } = command
            && checked.is_err()
            && has_id(entries)
            && partition.are_repeated(*queue, entries)
        {
            return Ok(());
        }
        checked.inspect(|()| self.disk.count_written(tenant, command, added))
    }

    /// Rejects data for an account that is moving to this partition, if a send of the same size would be rejected.
    /// Quotas do not apply, because the account already holds the data.
    fn check_arrival(&mut self, state: State<'_>, command: &Command) -> Result<(), Refusal> {
        // Steps that transfer no data only complete or abort a move, so they must always be admitted.
        let Some((tenant, added)) = state.partition.addition(command) else {
            return Ok(());
        };

        if self.disk.is_full() || self.disk.exceeds_share(state, &self.shares, tenant) {
            return Err(NO_DISK);
        }
        self.check_memory(state, tenant, added.memory)
            .map_err(|why| match why {
                Refusal::Short(short, _) => Refusal::Arrival(short),
                other @ (Refusal::Quota(_) | Refusal::NewJobs | Refusal::Arrival(_)) => other,
            })?;

        self.disk.count_written(tenant, command, added);
        Ok(())
    }

    fn check_share(
        &self,
        of: Resource,
        state: State<'_>,
        tenant: TenantId,
        more: u64,
    ) -> Result<(), Refusal> {
        let verdict = self.shares.of(of, state, tenant).admit(more);
        verdict.map_err(|shortage| Refusal::Short(of, shortage))
    }

    /// Checks the account's byte quota, and its shares of deduplication ids and memory.
    fn check_held(
        &mut self,
        state: State<'_>,
        tenant: TenantId,
        added: Footprint,
        allowance: Allowance,
    ) -> Result<(), Refusal> {
        if allowance.bytes > 0 {
            check_twice_quota(state.partition, tenant, added.bytes, allowance)?;
        } else {
            let quota = state.partition.check_bytes(tenant, added.bytes);
            quota.map_err(Refusal::Quota)?;
        }

        if added.ids > 0 {
            self.check_share(Resource::DeduplicationIds, state, tenant, added.ids)?;
        }

        if added.memory == 0 {
            return Ok(());
        }
        let verdict = self.check_memory(state, tenant, added.memory);
        if verdict.is_err() && self.has_memory_beyond_share(state, tenant, added.memory, allowance.memory) {
            return Ok(());
        }
        verdict
    }

    fn has_memory_beyond_share(&self, state: State<'_>, tenant: TenantId, more: u64, allowed: u64) -> bool {
        let admits = |of| self.shares.of(of, state, tenant).admits_beyond(more, allowed);
        allowed > 0
            && admits(Resource::StateMemory)
            && admits(Resource::SnapshotMemory)
            && self
                .memory
                .admits_beyond_share(state.partition.held(tenant).memory + more, allowed)
    }

    fn check_memory(&mut self, state: State<'_>, tenant: TenantId, more: u64) -> Result<(), Refusal> {
        self.check_memory_share(Resource::StateMemory, state, tenant, more)
            .and_then(|()| self.check_process(state.partition, tenant, more))
            .and_then(|()| self.check_memory_share(Resource::SnapshotMemory, state, tenant, more))
            .inspect_err(|_| self.memory.record_refusal(tenant))
    }

    /// Checks a share of memory, without the data that is evicted for the account.
    fn check_memory_share(
        &mut self,
        of: Resource,
        state: State<'_>,
        tenant: TenantId,
        more: u64,
    ) -> Result<(), Refusal> {
        let verdict = self.check_share(of, state, tenant, more);
        if verdict.is_ok() {
            return verdict;
        }

        self.writers.record(state.partition, tenant, more);
        if self.fits_after_evictions(of, state, tenant, more) {
            Ok(())
        } else {
            verdict
        }
    }

    fn check_process(&mut self, partition: &Partition, tenant: TenantId, more: u64) -> Result<(), Refusal> {
        let wanted = partition.held(tenant).memory + more;
        let is_alone = || !self.shares.has_neighbours(partition, tenant);
        let live_jobs = || partition.live_jobs(tenant).0;
        if self.memory.admit(tenant, wanted, is_alone, live_jobs) {
            Ok(())
        } else {
            Err(Refusal::Short(Resource::ProcessMemory, Shortage::Own))
        }
    }

    /// Rejects a command that would use storage reserved for other accounts or for the next snapshot.
    fn check_storage(
        &mut self,
        state: State<'_>,
        command: &Command,
        tenant: TenantId,
        allowance: Allowance,
    ) -> Result<(), Refusal> {
        let exceeds_disk = self.disk.exceeds_share(state, &self.shares, tenant);
        let held = || state.partition.held(tenant);

        let adds_jobs = adds_jobs(command);
        let lacks_disk = if adds_jobs.is_some() {
            exceeds_disk
        } else if matches!(command, Command::Receive { .. }) {
            exceeds_disk && held().ids > FEW_IDS
        } else {
            (exceeds_disk && held().bytes > SMALL_ACCOUNT_BYTES)
                || self.disk.headroom().is_short_for_snapshot(held().memory)
        };
        if lacks_disk {
            return Err(NO_DISK);
        }

        let is_refused = adds_jobs == Some(true)
            && self.exceeds_job_share(state, tenant, allowance)
            && !matches!(command, Command::Enqueue { queue, entries } if state.partition.are_repeated(*queue, entries));
        if is_refused { Err(Refusal::NewJobs) } else { Ok(()) }
    }

    /// Returns whether the account's new jobs must be rejected: all jobs together use over twice their memory limit,
    /// and this account uses over half of its share.
    fn exceeds_job_share(&self, state: State<'_>, tenant: TenantId, allowance: Allowance) -> bool {
        let jobs = self.shares.of(Resource::JobMemory, state, tenant);
        let jobs = jobs.without(allowance.memory, allowance.of_others);
        jobs.all / 2 > self.limits().jobs_memory_max && jobs.is_exceeded_by(2 * jobs.own)
    }

    /// Rejects a job checkpoint or result that would take the last disk space from other accounts. The job can still
    /// finish without storing the data.
    fn check_checkpoint(
        &mut self,
        state: State<'_>,
        queue: QueueId,
        allowance: Allowance,
    ) -> Result<(), Refusal> {
        let partition = state.partition;
        let headroom = self.disk.headroom();
        if let Some(tenant) = partition.queue(queue).map(|queue| queue.key().tenant)
            && headroom.is_short_for_snapshot(partition.held_by_jobs(tenant))
            && self.shares.has_neighbours(partition, tenant)
        {
            return Err(NO_DISK);
        }
        self.check_job_growth(state, queue, allowance)
    }

    /// Checks a job's success report or a workflow step against the disk share and the byte quota. The limits here are
    /// higher than those for new jobs, because only workers can empty the queue. Follow-up and child jobs are also
    /// checked separately, like a submission.
    fn check_results(
        &mut self,
        state: State<'_>,
        command: &Command,
        queue: QueueId,
        output: u64,
        allowance: Allowance,
    ) -> Result<(), Refusal> {
        let partition = state.partition;
        let Some(tenant) = partition.queue(queue).map(|queue| queue.key().tenant) else {
            return Ok(());
        };

        if command.free_bytes() > SMALL_SUCCESS_BYTES
            && (self.disk.is_full() || self.disk.outgrows_share(state, &self.shares, tenant))
        {
            return Err(NO_DISK);
        }

        if output > 0 && partition.check_bytes(tenant, output).is_err() {
            self.shortages.insert(tenant, Footprint::from_contents(output));
            check_twice_quota(partition, tenant, output, allowance)?;
        }

        // Avoid counting twice: a command that adds data is counted later, when that data is admitted.
        if partition.addition(command).is_none() {
            self.disk
                .count_written(tenant, command, Footprint::from_contents(output));
        }
        Ok(())
    }

    fn check_job_growth(
        &mut self,
        state: State<'_>,
        queue: QueueId,
        allowance: Allowance,
    ) -> Result<(), Refusal> {
        let queue = state.partition.queue(queue).filter(|queue| queue.has_jobs());
        match queue.map(|queue| queue.key().tenant) {
            Some(tenant) if self.disk.outgrows_share(state, &self.shares, tenant) => Err(NO_DISK),
            Some(tenant) => self.check_job_memory(state, tenant, allowance),
            None => Ok(()),
        }
    }

    /// Rejects a command that grows existing jobs once the account's jobs use too much memory. Disk space is not
    /// checked, because space is already reserved for this growth.
    fn check_job_change(
        &self,
        state: State<'_>,
        command: &Command,
        allowance: Allowance,
    ) -> Result<(), Refusal> {
        let Some(tenant) = state.partition.changes_jobs_of(command) else {
            return Ok(());
        };

        self.check_job_memory(state, tenant, allowance)
            .or_else(|refusal| {
                let jobs = self.shares.of(Resource::JobMemory, state, tenant);
                match state.partition.job_growth(command) {
                    JobGrowth::None => Ok(()),
                    // Deleting the job's message offsets the growth, but does not reduce job memory. So allow the
                    // growth only up to about twice the account's share.
                    JobGrowth::Offset if !jobs.is_exceeded_by(jobs.own / 2) => Ok(()),
                    JobGrowth::Offset | JobGrowth::Net => Err(refusal),
                }
            })
    }

    /// Checks the memory that an account's jobs use against three limits: the account's share of job memory, twice its
    /// byte quota, and twice the remaining memory. An account with few jobs is exempt from the last limit.
    fn check_job_memory(
        &self,
        state: State<'_>,
        tenant: TenantId,
        allowance: Allowance,
    ) -> Result<(), Refusal> {
        let own = state.partition.held_by_jobs(tenant);
        let max = self.limits().memory_max;

        if state
            .partition
            .bytes_max(tenant)
            .is_some_and(|max| own.saturating_sub(allowance.bytes) / 2 > max)
        {
            return Err(Refusal::Quota(QueueError::QuotaExceeded(Quota::Bytes)));
        }

        let jobs = self.shares.of(Resource::JobMemory, state, tenant);
        let verdict = jobs.without(allowance.memory, allowance.of_others).admit(0);
        verdict.map_err(|shortage| Refusal::Short(Resource::JobMemory, shortage))?;

        // The checks below protect the memory that is actually free. They count jobs at half their size, and apply only
        // half of the allowance.
        let own = own.saturating_sub(allowance.memory / 2);
        let held = state.partition.held_by_all().memory + self.shares.elsewhere(Resource::StateMemory);
        if own > max.saturating_sub(held).saturating_mul(2).max(max / 256) {
            Err(Refusal::Short(Resource::StateMemory, Shortage::Own))
        } else if self.memory.is_exceeded_by(own.div_ceil(2)) {
            Err(Refusal::Short(Resource::ProcessMemory, Shortage::Own))
        } else {
            Ok(())
        }
    }
}

/// Returns whether a command was rejected for lack of a resource that an eviction frees.
fn is_short_of_space(verdict: &Result<(), Refusal>) -> bool {
    matches!(verdict, Err(Refusal::Short(resource, _)) if EVICTED_FOR.contains(resource))
}

/// Rejects an addition that would take an account beyond twice its byte quota plus its allowance (the usage that is
/// exempt from limits).
fn check_twice_quota(
    partition: &Partition,
    tenant: TenantId,
    more: u64,
    allowance: Allowance,
) -> Result<(), Refusal> {
    let wanted = (partition.held(tenant).bytes + more).saturating_sub(allowance.bytes);
    if partition.bytes_max(tenant).is_some_and(|max| wanted / 2 > max) {
        return Err(Refusal::Quota(QueueError::QuotaExceeded(Quota::Bytes)));
    }
    Ok(())
}

/// Returns whether the messages that a command adds may be jobs; `None` if it adds no messages.
fn adds_jobs(command: &Command) -> Option<bool> {
    if let Command::Enqueue { entries, .. } = command {
        Some(entries.iter().any(|entry| entry.job.is_some()))
    } else if let Command::Publish(publish) = command {
        Some(publish.messages.iter().any(|message| message.job.is_some()))
    } else if matches!(command, Command::Succeed { .. } | Command::Workflow { .. }) {
        Some(true)
    } else {
        matches!(command, Command::Topic(change) if matches!(change.step, TopicStep::Backfill { .. }))
            .then_some(true)
    }
}

/// Returns the account that a settings command applies to: a command that creates or configures a queue, or that
/// addresses a topic. Returns `None` for other commands.
fn configurer(partition: &Partition, command: &Command) -> Option<TenantId> {
    if let Command::SetQueueAttributes { queue, .. }
    | Command::TagQueue { queue, .. }
    | Command::Schedule { queue, .. }
    | Command::UntagQueue { queue, .. } = command
    {
        Some(partition.queue(*queue)?.key().tenant)
    } else if let Command::CreateQueue { key, .. } = command {
        Some(key.tenant)
    } else {
        command.topic().map(|key| key.tenant)
    }
}

/// Returns whether the command creates a queue or a topic.
fn creates(command: &Command) -> bool {
    let Command::Topic(change) = command else {
        return matches!(command, Command::CreateQueue { .. });
    };
    matches!(change.step, TopicStep::Create { .. })
}

/// Returns whether the command can replace many stored strings. The replacements need new memory even if they are
/// shorter.
fn rewrites(command: &Command) -> bool {
    let is_setting = matches!(
        command,
        Command::SetQueueAttributes { .. } | Command::Topic(_) | Command::Schedule { .. }
    ) && !creates(command);
    matches!(command, Command::TagQueue { .. }) || (is_setting && command.free_bytes() >= LONG_CHANGE_BYTES)
}

fn has_id(entries: &[queue_core::EnqueueEntry]) -> bool {
    entries
        .iter()
        .any(|entry| entry.deduplication.is_some() || entry.job.is_some())
}

#[cfg(test)]
mod tests {
    use queue_core::Context;
    use types::{LogIndex, Timestamp, WallTime};

    use super::*;
    use crate::store::Contents;

    #[test]
    fn meters_show_usage_and_count_a_rejection_for_the_exhausted_resource() {
        let limits = HeldLimits {
            queues_max: 6,
            ..HeldLimits::NONE
        };
        let meters = Meters::default();
        let contents = &Contents::default();
        let at = Timestamp::ZERO;
        let mut capacity = Capacity::new(limits, Arc::default(), meters.clone());
        let mut partition = Partition::default();
        let admitted = ["a", "b", "c", "d"].map(|name| {
            let create = Command::CreateQueue {
                key: QueueKey {
                    tenant: TenantId::DEV,
                    name: name.parse().unwrap(),
                },
                attributes: Vec::new(),
                tags: Vec::new(),
                deleted_name_wait_seconds: 0,
            };
            capacity.admit(
                State {
                    partition: &partition,
                    contents,
                    now: at,
                },
                &create,
            )?;
            let context = Context {
                at,
                wall: WallTime::default(),
                index: LogIndex(1),
                ordinal: 0,
            };
            partition
                .apply(context, &create)
                .outcome
                .map(drop)
                .map_err(Reply::Refused)
        });
        assert_eq!(
            admitted,
            [Ok(()), Ok(()), Ok(()), Err(Reply::Refused(TOO_MANY_QUEUES))]
        );
        capacity.publish(
            State {
                partition: &partition,
                contents,
                now: at,
            },
            0,
        );
        let [queues, names] = [Resource::Queues, Resource::QueueNames].map(|resource| meters.read(resource));
        assert_eq!((queues.used, queues.capacity, queues.refusals), (3, Some(6), 1));
        assert_eq!((names.used, names.capacity, names.refusals), (3, Some(2_000), 0));
        assert_eq!(
            meters.read(Resource::StateMemory).used,
            partition.held_by_all().memory
        );
    }

    #[test]
    fn an_account_leaves_long_polls_for_the_others() {
        let capacity = Capacity::new(HeldLimits::NONE, Arc::default(), Meters::default());
        let half = admission::LONG_POLLS_MAX / 2;
        assert_eq!(capacity.admit_poll(half - 1, half - 1), Ok(()));
        assert_eq!(
            capacity.admit_poll(half, half),
            Err(Reply::Throttled(Resource::LongPolls))
        );
        assert_eq!(capacity.admit_poll(half, 0), Ok(()));
    }
}
