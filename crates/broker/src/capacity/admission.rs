//! What the owner checks before it proposes a command: the feature level, disk space, and the account's quota and shares.

use queue_core::{Command, Held, JobGrowth, QueueError, Quota, TopicStep};
use types::{QueueId, TenantId};

use crate::capacity::room::SMALL_ACCOUNT_BYTES;
use crate::owner::state::Owner;
use crate::protocol::request::Reply;
use crate::protocol::share::{self, Pool};

/// How many times their memory the jobs of all accounts can take, if several accounts fill their shares.
const JOBS_CEILING: u64 = 6;
/// The deduplication ids of an account that still counts as small: 2,048 receives that can be repeated.
const FEW_IDS: u64 = 16_384;
/// From this length on, a change of settings takes disk space as a message does, even if it changes nothing.
const LONG_CHANGE_BYTES: usize = 1_024;
/// So many names of queues, also deleted ones, are always allowed, however low `broker.queues_max` is.
const NAMES_MIN: u64 = 2_000;

impl<R> Owner<R> {
    /// Returns the answer to a change that is not taken now, whatever the state says to it.
    pub(crate) fn gate(&self, command: &Command) -> Result<(), Reply> {
        if self.sends_refused && matches!(command, Command::Enqueue { .. } | Command::Publish(_)) {
            return Err(Reply::NoRoom);
        }
        if self.partition.level() < command.level() && self.level_ahead() < command.level() {
            return Err(Reply::Refused(QueueError::LevelTooLow));
        }
        Ok(())
    }

    /// Returns the feature level at which a command will be applied that is proposed now.
    fn level_ahead(&self) -> u32 {
        let proposed = self.batches.commands().chain(&self.batch);
        let raised = proposed.filter_map(|pending| {
            if let Command::RaiseLevel { level } = pending.command {
                Some(level)
            } else {
                None
            }
        });
        raised.fold(self.partition.level(), u32::max)
    }

    /// Refuses a command that would make its account hold more than its limit of bytes, or than its share of queues, memory or
    /// deduplication ids.
    pub(crate) fn admit(&self, command: &Command) -> Result<(), Reply> {
        if let Command::Job { queue, call } = command
            && call.stores_more()
        {
            return self.admit_checkpoint(*queue);
        }
        self.admit_job_change(command)?;
        if command.free_bytes() >= LONG_CHANGE_BYTES
            && self
                .configurer(command)
                .is_some_and(|tenant| self.has_its_disk(tenant))
        {
            return Err(Reply::NoRoom);
        }
        let addition = self.partition.addition(command);
        if addition.is_none_or(|(_, added)| added.memory == 0)
            && rewrites(command)
            && let Some(tenant) = self.configurer(command)
        {
            self.check_rewrite(tenant)
                .map_err(|shortage| Reply::of_shortage(shortage, Pool::Memory))?;
        }
        let Some((tenant, added)) = addition else {
            return Ok(());
        };
        if self.lacks_storage(command, tenant) {
            return Err(Reply::NoRoom);
        }
        if self.exceeds_queues(command, tenant, added.webhooks) {
            return Err(Reply::Refused(QueueError::QuotaExceeded(Quota::Queues)));
        }
        let bytes = self.partition.check_bytes(tenant, added.bytes);
        let admitted = bytes
            .map_err(Reply::Refused)
            .and_then(|()| self.admit_shares(tenant, added));
        // Looked at last, as it takes a hash for each message.
        if let Command::Enqueue { queue, entries } = command
            && admitted.is_err()
            && has_id(entries)
            && self.partition.are_repeated(*queue, entries)
        {
            return Ok(());
        }
        admitted.inspect(|()| self.count_written(tenant, command, added))
    }

    fn admit_shares(&self, tenant: TenantId, added: Held) -> Result<(), Reply> {
        if added.ids > 0 {
            let (all, own) = (self.partition.held_by_all(), self.partition.held(tenant));
            share::check(self.held.ids_max, all.ids, own.ids, added.ids)
                .map_err(|shortage| Reply::of_shortage(shortage, Pool::DeduplicationIds))?;
        }
        if added.memory > 0 {
            self.check_memory(tenant, added.memory)
                .map_err(|shortage| Reply::of_shortage(shortage, Pool::Memory))?;
        }
        Ok(())
    }

    /// Whether a command adds a queue, a topic or a webhook beyond the account's share. `apply` checks the quota for queues and topics.
    fn exceeds_queues(&self, command: &Command, tenant: TenantId, webhooks: u64) -> bool {
        let exceeds = |(all, own)| share::check(self.held.queues_max, all, own, 1).is_err();
        if webhooks > 0 {
            // A webhook outlives its queue, so an account could otherwise add any number by deleting their queues.
            let own = self.partition.held(tenant).webhooks;
            let has_its_quota = self.partition.queues_max(tenant).is_some_and(|max| own >= max);
            if has_its_quota || exceeds((self.partition.held_by_all().webhooks, own)) {
                return true;
            }
        }
        (webhooks > 0 || creates(command))
            && (exceeds(self.partition.queues_and_topics(tenant)) || self.has_its_names(tenant))
    }

    /// Whether an account has its share of names. The state keeps that of a deleted queue for a minute, and no delete can be refused,
    /// so those of existing queues count too.
    fn has_its_names(&self, tenant: TenantId) -> bool {
        let (all, own) = self.partition.queues_and_topics(tenant);
        let (all_deleted, own_deleted) = self
            .partition
            .deleted_queues(tenant, self.clock.now(self.monotonic));
        let max = self.held.queues_max.saturating_mul(2).max(NAMES_MIN);
        share::check(max, all + all_deleted, own + own_deleted, 1).is_err()
    }

    /// Whether a command that adds something would take storage that is kept for other accounts, or for the next snapshot.
    fn lacks_storage(&self, command: &Command, tenant: TenantId) -> bool {
        let has_its_disk = self.has_its_disk(tenant);
        if let Command::Enqueue { queue, entries } = command {
            let has_jobs = entries.iter().any(|entry| entry.job.is_some());
            return has_its_disk
                || (has_jobs && self.has_its_jobs(tenant) && !self.partition.are_repeated(*queue, entries));
        }
        if let Command::Publish(publish) = command {
            let has_jobs = publish.messages.iter().any(|message| message.job.is_some());
            return has_its_disk || (has_jobs && self.has_its_jobs(tenant));
        }
        if matches!(command, Command::Topic(change) if matches!(change.step, TopicStep::Backfill { .. })) {
            return has_its_disk || self.has_its_jobs(tenant);
        }
        let held = self.partition.held(tenant);
        if matches!(command, Command::Receive { .. }) {
            return has_its_disk && held.ids > FEW_IDS;
        }
        (has_its_disk && held.bytes > SMALL_ACCOUNT_BYTES) || self.exceeds_disk(held.memory)
    }

    /// Refuses a checkpoint or a result that would take the last disk space of other accounts. The job can still end.
    fn admit_checkpoint(&self, queue: QueueId) -> Result<(), Reply> {
        let tenant = self.partition.queue(queue).map(|queue| queue.key().tenant);
        let is_too_much =
            |tenant| self.exceeds_disk(self.partition.held_by_jobs(tenant)) && self.has_neighbours(tenant);
        if tenant.is_some_and(is_too_much) {
            return Err(Reply::NoRoom);
        }
        self.admit_growth(queue)
    }

    /// Returns the account of a command that creates or configures a queue, or is about a topic.
    fn configurer(&self, command: &Command) -> Option<TenantId> {
        if let Command::SetQueueAttributes { queue, .. }
        | Command::TagQueue { queue, .. }
        | Command::UntagQueue { queue, .. } = command
        {
            return Some(self.partition.queue(*queue)?.key().tenant);
        }
        if let Command::CreateQueue { key, .. } = command {
            Some(key.tenant)
        } else {
            command.topic().map(|key| key.tenant)
        }
    }

    /// Whether an account's part of the next snapshot is more than the disk still takes. Without that snapshot the log is never trimmed.
    fn exceeds_disk(&self, state_bytes: u64) -> bool {
        self.headroom.last_bytes().is_some()
            && state_bytes > self.headroom.left_for(state_bytes).max(SMALL_ACCOUNT_BYTES)
    }

    /// Whether new jobs of an account are refused: jobs take twice their memory, and this account has half of its share.
    fn has_its_jobs(&self, tenant: TenantId) -> bool {
        let is_full = self.partition.ledger().memory_bytes() as u64 / 2 > self.held.jobs_memory_max;
        is_full && self.partition.held_by_jobs(tenant) > self.jobs_share() / 2
    }

    /// Returns what the jobs of one account may take: as much as is left for the others. An account with few of them is not to blame.
    fn jobs_share(&self) -> u64 {
        let ceiling = self.held.jobs_memory_max.saturating_mul(JOBS_CEILING);
        let left = ceiling.saturating_sub(self.partition.ledger().memory_bytes() as u64);
        left.max(self.held.jobs_memory_max / 4)
    }

    /// Refuses what makes the jobs of a queue grow, once they are far beyond the limits at which new jobs are refused. Until then
    /// workers are never refused: only they can empty the queue.
    pub(crate) fn admit_growth(&self, queue: QueueId) -> Result<(), Reply> {
        let queue = self.partition.queue(queue).filter(|queue| queue.has_jobs());
        match queue.map(|queue| queue.key().tenant) {
            Some(tenant) if self.outgrows_its_disk(tenant) => Err(Reply::NoRoom),
            Some(tenant) => self.admit_job_memory(tenant),
            None => Ok(()),
        }
    }

    /// Refuses what makes single jobs grow once their account's jobs take too much memory. The disk keeps room for this growth.
    fn admit_job_change(&self, command: &Command) -> Result<(), Reply> {
        let Some(tenant) = self.partition.changes_jobs_of(command) else {
            return Ok(());
        };
        self.admit_job_memory(tenant)
            .or_else(|refusal| match self.partition.job_growth(command) {
                JobGrowth::None => Ok(()),
                // Messages do not count for the share of jobs, so the message that goes makes no room there.
                JobGrowth::Offset if self.partition.held_by_jobs(tenant) / 2 <= self.jobs_share() => Ok(()),
                JobGrowth::Offset | JobGrowth::Net => Err(refusal),
            })
    }

    fn admit_job_memory(&self, tenant: TenantId) -> Result<(), Reply> {
        if self
            .partition
            .bytes_max(tenant)
            .is_some_and(|max| self.partition.held_by_jobs(tenant) / 2 > max)
        {
            return Err(Reply::Refused(QueueError::QuotaExceeded(Quota::Bytes)));
        }
        match self.partition.held_by_jobs(tenant) > self.jobs_share().min(self.memory_for_jobs()) {
            true => Err(Reply::Throttled(Pool::Memory)),
            false => Ok(()),
        }
    }

    /// Whether another account has a queue, or could create one.
    pub(crate) fn has_neighbours(&self, tenant: TenantId) -> bool {
        self.partition.queue_count() as u64 > self.partition.usage(tenant).queues
            || self.held.configured.has_other_than(tenant)
            || self.partition.manages_other_than(tenant)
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
