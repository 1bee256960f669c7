//! What the owner checks before it proposes a command: disk space, and the account's quotas and shares.

use std::sync::Arc;
use std::time::Duration;

use admission::{Meters, Resource};
use queue_core::{Command, Held, JobGrowth, Partition, QueueError, Quota, TopicStep};
use types::{QueueId, TenantId, Timestamp};

use crate::capacity::footprint::{DiskSample, DiskUsage};
use crate::capacity::limits::HeldLimits;
use crate::capacity::memory::ProcessMemory;
use crate::capacity::room::{Headroom, SMALL_ACCOUNT_BYTES};
use crate::capacity::shares::{Share, Shares, State, Totals};
use crate::protocol::Reply;

/// The deduplication ids of an account that still counts as small: 2,048 receives that can be repeated.
const FEW_IDS: u64 = 16_384;
/// From this length on, a change of settings takes disk space as a message does, even if it changes nothing.
const LONG_CHANGE_BYTES: usize = 1_024;

/// The resource that is short, or none for a quota, and what the client is told.
struct Refusal(Option<Resource>, Reply);

const NO_DISK: Refusal = Refusal(Some(Resource::Disk), Reply::NoRoom);
const TOO_MANY_QUEUES: Reply = Reply::Refused(QueueError::QuotaExceeded(Quota::Queues));

/// Admits what the accounts of one partition want to store.
#[derive(Debug)]
pub(crate) struct Capacity {
    shares: Shares,
    disk: DiskUsage,
    memory: ProcessMemory,
    meters: Meters,
}

impl Capacity {
    /// `totals` and `meters` are those of the process.
    pub(crate) fn new(limits: HeldLimits, totals: Arc<Totals>, meters: Meters) -> Self {
        Self {
            shares: Shares::new(limits, totals),
            disk: DiskUsage::new(Headroom::default(), false),
            memory: ProcessMemory::new(limits.process_memory_max),
            meters,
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

    /// Whether an account may be at its share of deduplication ids. None is while less than half of them are held.
    pub(crate) fn ids_are_many(&self, partition: &Partition) -> bool {
        let all = partition.held_by_all().ids + self.shares.elsewhere(Resource::DeduplicationIds);
        all >= self.limits().ids_max / 2
    }

    /// Whether jobs take so much memory that those which ended long ago are forgotten early.
    pub(crate) fn must_forget_jobs(&self, partition: &Partition) -> bool {
        let all = partition.ledger().memory_bytes() as u64 + self.shares.elsewhere(Resource::JobMemory);
        all > self.limits().jobs_memory_max
    }

    /// Lets the other partitions and the meters see what this one holds.
    pub(crate) fn publish(&mut self, state: State<'_>, polls: u64, now: Timestamp) {
        self.shares
            .publish_counted(state.partition, polls, now, &self.meters);
        self.disk.publish(state, &mut self.shares, &self.meters);
    }

    pub(crate) fn sample_disk(&mut self, state: State<'_>, sample: DiskSample<'_>, now: Duration) {
        self.disk.sample(state, &self.shares, sample, now);
        self.disk.publish(state, &mut self.shares, &self.meters);
    }

    /// Records what this process takes, and the least that a follower has reported free. Returns what is free here, if a leader needs
    /// to know.
    pub(crate) fn sample_memory(
        &mut self,
        state: State<'_>,
        resident_bytes: u64,
        reported: u64,
        now: Duration,
    ) -> Option<u64> {
        let free = self.memory.sample(resident_bytes, reported, now, &self.meters);
        self.memory.warn_of_refusal(state.partition, resident_bytes, now);
        free
    }

    /// Forgets what was measured of each account's part of the disk: the state has been replaced.
    pub(crate) fn forget_accounts(&mut self) {
        self.disk = DiskUsage::new(self.disk.headroom(), self.disk.is_full());
    }

    /// Refuses new messages while the disk is full, whatever the state would say to them.
    pub(crate) fn admit_on_full_disk(&self, command: &Command) -> Result<(), Reply> {
        match self.disk.is_full() && matches!(command, Command::Enqueue { .. } | Command::Publish(_)) {
            true => Err(self.count(NO_DISK)),
            false => Ok(()),
        }
    }

    /// Refuses a command that would make its account hold more than a quota or a share allows.
    pub(crate) fn admit(&mut self, state: State<'_>, command: &Command, now: Timestamp) -> Result<(), Reply> {
        self.check(state, command, now)
            .map_err(|refusal| self.count(refusal))
    }

    /// Refuses what makes the jobs of a queue grow, once they are far beyond the limits at which new jobs are refused. Until then
    /// workers are never refused: only they can empty the queue.
    pub(crate) fn admit_job_growth(&mut self, state: State<'_>, queue: QueueId) -> Result<(), Reply> {
        self.check_job_growth(state, queue)
            .map_err(|refusal| self.count(refusal))
    }

    /// Refuses a long poll while so many wait in this partition, and so many for its account.
    pub(crate) fn admit_poll(&self, all: u64, own: u64) -> Result<(), Reply> {
        take(self.shares.polls(all, own), 1).map_err(|refusal| self.count(refusal))
    }

    /// Returns the answer to a request that has waited too long for its commit.
    pub(crate) fn throttle_request(&self) -> Reply {
        self.count(Refusal(
            Some(Resource::InboxRequests),
            Reply::Throttled(Resource::InboxRequests),
        ))
    }

    fn count(&self, Refusal(resource, reply): Refusal) -> Reply {
        if let Some(resource) = resource {
            self.meters.count_refusal(resource);
        }
        reply
    }

    fn check(&mut self, state: State<'_>, command: &Command, now: Timestamp) -> Result<(), Refusal> {
        let partition = state.partition;
        if let Command::Job { queue, call } = command
            && call.stores_more()
        {
            return self.check_checkpoint(state, *queue);
        }
        self.check_job_change(partition, command)?;
        if command.free_bytes() >= LONG_CHANGE_BYTES
            && let Some(tenant) = configurer(partition, command)
            && self.disk.exceeds_share(state, &self.shares, tenant)
        {
            return Err(NO_DISK);
        }
        let addition = partition.addition(command);
        // What a rewrite frees may stay unusable.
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
        self.check_storage(state, command, tenant)?;
        if added.webhooks > 0 || creates(command) {
            self.check_queues(partition, tenant, added.webhooks > 0, now)?;
        }
        let checked = self.check_held(partition, tenant, added);
        // Checked last, as it takes a hash for each message.
        if let Command::Enqueue { queue, entries } = command
            && checked.is_err()
            && has_id(entries)
            && partition.are_repeated(*queue, entries)
        {
            return Ok(());
        }
        checked.inspect(|()| self.disk.count_written(tenant, command, added))
    }

    /// Checks the quota of bytes, and the shares of ids and memory.
    fn check_held(&mut self, partition: &Partition, tenant: TenantId, added: Held) -> Result<(), Refusal> {
        let quota = partition.check_bytes(tenant, added.bytes);
        quota.map_err(|error| Refusal(None, Reply::Refused(error)))?;
        if added.ids > 0 {
            take(self.shares.ids(partition, tenant), added.ids)?;
        }
        if added.memory > 0 {
            self.check_memory(partition, tenant, added.memory)
                .inspect_err(|_| self.memory.record_refusal(tenant))?;
        }
        Ok(())
    }

    fn check_memory(&mut self, partition: &Partition, tenant: TenantId, more: u64) -> Result<(), Refusal> {
        take(self.shares.memory(partition, tenant), more)?;
        self.check_process(partition, tenant, more)?;
        take(self.shares.snapshot(partition, tenant), more)
            .map_err(|_| out_of_memory(Resource::SnapshotMemory))
    }

    fn check_process(&mut self, partition: &Partition, tenant: TenantId, more: u64) -> Result<(), Refusal> {
        let wanted = partition.held(tenant).memory + more;
        let is_alone = || !self.shares.has_neighbours(partition, tenant);
        match self
            .memory
            .admit(tenant, wanted, is_alone, || partition.live_jobs(tenant).0)
        {
            true => Ok(()),
            false => Err(out_of_memory(Resource::ProcessMemory)),
        }
    }

    /// Checks the shares for one more queue, topic or webhook. `apply` checks the quota for queues and topics.
    fn check_queues(
        &self,
        partition: &Partition,
        tenant: TenantId,
        is_webhook: bool,
        now: Timestamp,
    ) -> Result<(), Refusal> {
        let webhooks = is_webhook.then(|| self.shares.webhooks(partition, tenant));
        if webhooks
            .zip(partition.queues_max(tenant))
            .is_some_and(|(webhooks, max)| webhooks.own >= max)
        {
            return Err(Refusal(None, TOO_MANY_QUEUES));
        }
        let shares = [
            self.shares.queues(partition, tenant),
            self.shares.names(partition, tenant, now),
        ];
        let is_full = |share: &Share| share.rule.admit(share.all, share.own, 1).is_err();
        let full = webhooks.into_iter().chain(shares).find(is_full);
        full.map_or(Ok(()), |share| {
            Err(Refusal(Some(share.resource), TOO_MANY_QUEUES))
        })
    }

    /// Refuses a command that adds something if it would take storage that is kept for other accounts, or for the next snapshot.
    fn check_storage(
        &mut self,
        state: State<'_>,
        command: &Command,
        tenant: TenantId,
    ) -> Result<(), Refusal> {
        let partition = state.partition;
        let exceeds_disk = self.disk.exceeds_share(state, &self.shares, tenant);
        let exceeds_jobs = || self.exceeds_job_share(partition, tenant);
        let (lacks_disk, lacks_jobs) = if let Command::Enqueue { queue, entries } = command {
            let has_jobs = entries.iter().any(|entry| entry.job.is_some());
            (
                exceeds_disk,
                has_jobs && exceeds_jobs() && !partition.are_repeated(*queue, entries),
            )
        } else if let Command::Publish(publish) = command {
            let has_jobs = publish.messages.iter().any(|message| message.job.is_some());
            (exceeds_disk, has_jobs && exceeds_jobs())
        } else if matches!(command, Command::Topic(change) if matches!(change.step, TopicStep::Backfill { .. }))
        {
            (exceeds_disk, exceeds_jobs())
        } else if matches!(command, Command::Receive { .. }) {
            (exceeds_disk && partition.held(tenant).ids > FEW_IDS, false)
        } else {
            let held = partition.held(tenant);
            let lacks_snapshot = self.disk.headroom().is_short_for_snapshot(held.memory);
            (
                (exceeds_disk && held.bytes > SMALL_ACCOUNT_BYTES) || lacks_snapshot,
                false,
            )
        };
        match (lacks_disk, lacks_jobs) {
            (true, _) => Err(NO_DISK),
            (false, true) => Err(Refusal(Some(Resource::JobMemory), Reply::NoRoom)),
            (false, false) => Ok(()),
        }
    }

    /// Whether new jobs of an account are refused: jobs take twice their memory, and this account has half of its share.
    fn exceeds_job_share(&self, partition: &Partition, tenant: TenantId) -> bool {
        let jobs = self.shares.jobs(partition, tenant);
        jobs.all / 2 > self.limits().jobs_memory_max && jobs.is_exceeded_by(2 * jobs.own)
    }

    /// Refuses a checkpoint or a result that would take the last disk space of other accounts. The job can still end.
    fn check_checkpoint(&mut self, state: State<'_>, queue: QueueId) -> Result<(), Refusal> {
        let partition = state.partition;
        if let Some(tenant) = partition.queue(queue).map(|queue| queue.key().tenant)
            && self
                .disk
                .headroom()
                .is_short_for_snapshot(partition.held_by_jobs(tenant))
            && self.shares.has_neighbours(partition, tenant)
        {
            return Err(NO_DISK);
        }
        self.check_job_growth(state, queue)
    }

    fn check_job_growth(&mut self, state: State<'_>, queue: QueueId) -> Result<(), Refusal> {
        let queue = state.partition.queue(queue).filter(|queue| queue.has_jobs());
        match queue.map(|queue| queue.key().tenant) {
            Some(tenant) if self.disk.outgrows_share(state, &self.shares, tenant) => Err(NO_DISK),
            Some(tenant) => self.check_job_memory(state.partition, tenant),
            None => Ok(()),
        }
    }

    /// Refuses what makes single jobs grow once their account's jobs take too much memory. The disk keeps space for this growth.
    fn check_job_change(&self, partition: &Partition, command: &Command) -> Result<(), Refusal> {
        let Some(tenant) = partition.changes_jobs_of(command) else {
            return Ok(());
        };
        self.check_job_memory(partition, tenant).or_else(|refusal| {
            let jobs = self.shares.jobs(partition, tenant);
            match partition.job_growth(command) {
                JobGrowth::None => Ok(()),
                // Messages do not count for the share of jobs, so the message that goes frees nothing there.
                JobGrowth::Offset if !jobs.is_exceeded_by(jobs.own / 2) => Ok(()),
                JobGrowth::Offset | JobGrowth::Net => Err(refusal),
            }
        })
    }

    /// Jobs may grow to their share, to twice the quota, and to twice the memory that is left. An account with few is not to blame.
    fn check_job_memory(&self, partition: &Partition, tenant: TenantId) -> Result<(), Refusal> {
        let (jobs, max) = (self.shares.jobs(partition, tenant), self.limits().memory_max);
        let held = partition.held_by_all().memory + self.shares.elsewhere(Resource::StateMemory);
        if partition.bytes_max(tenant).is_some_and(|max| jobs.own / 2 > max) {
            Err(Refusal(
                None,
                Reply::Refused(QueueError::QuotaExceeded(Quota::Bytes)),
            ))
        } else if jobs.is_exceeded_by(jobs.own) {
            Err(out_of_memory(Resource::JobMemory))
        } else if jobs.own > max.saturating_sub(held).saturating_mul(2).max(max / 256) {
            Err(out_of_memory(Resource::StateMemory))
        } else if self.memory.is_exceeded_by(jobs.own.div_ceil(2)) {
            Err(out_of_memory(Resource::ProcessMemory))
        } else {
            Ok(())
        }
    }
}

/// Decides whether an account may take `more`.
fn take(share: Share, more: u64) -> Result<(), Refusal> {
    let verdict = share.rule.admit(share.all, share.own, more);
    verdict.map_err(|shortage| Refusal(Some(share.resource), Reply::of_shortage(shortage, share.resource)))
}

fn out_of_memory(resource: Resource) -> Refusal {
    Refusal(Some(resource), Reply::Throttled(Resource::StateMemory))
}

/// Returns the account of a command that creates or configures a queue, or is about a topic.
fn configurer(partition: &Partition, command: &Command) -> Option<TenantId> {
    if let Command::SetQueueAttributes { queue, .. }
    | Command::TagQueue { queue, .. }
    | Command::UntagQueue { queue, .. } = command
    {
        Some(partition.queue(*queue)?.key().tenant)
    } else if let Command::CreateQueue { key, .. } = command {
        Some(key.tenant)
    } else {
        command.topic().map(|key| key.tenant)
    }
}

/// Whether a command that adds something adds a queue or a topic.
fn creates(command: &Command) -> bool {
    let Command::Topic(change) = command else {
        return matches!(command, Command::CreateQueue { .. });
    };
    matches!(change.step, TopicStep::Create { .. })
}

/// Whether a command can replace many texts with new ones. They take new memory even if they are shorter.
fn rewrites(command: &Command) -> bool {
    let is_setting =
        matches!(command, Command::SetQueueAttributes { .. } | Command::Topic(_)) && !creates(command);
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
    use types::{LogIndex, QueueKey, WallTime};

    use super::*;
    use crate::store::Contents;

    #[test]
    fn the_meters_show_what_is_used_and_count_a_refusal_for_the_resource_that_is_short() {
        let limits = HeldLimits {
            queues_max: 6,
            ..HeldLimits::NONE
        };
        let (meters, contents, at) = (Meters::default(), &Contents::default(), Timestamp::ZERO);
        let (mut capacity, mut partition) = (
            Capacity::new(limits, Arc::default(), meters.clone()),
            Partition::default(),
        );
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
                },
                &create,
                at,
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
        assert_eq!(admitted, [Ok(()), Ok(()), Ok(()), Err(TOO_MANY_QUEUES)]);
        capacity.publish(
            State {
                partition: &partition,
                contents,
            },
            0,
            at,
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
