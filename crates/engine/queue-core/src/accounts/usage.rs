//! The usage of each account. The counters are updated incrementally, and rebuilt on load.

use std::collections::{BTreeMap, BTreeSet};

use job_core::{Home, Ledger, State};
use types::{QueueId, TenantId, Timestamp};

use super::tenant::Quotas;
use crate::error::Quota;
use crate::messages::header::{Delivery, Header};
use crate::queues::attributes::QueueAttributes;
use crate::queues::footprint::{
    ATTEMPT_IDS, FIFO_BYTES, FIFO_MESSAGE_BYTES, Footprint, GROUPED_MESSAGE_BYTES, MESSAGE_BYTES,
    POLICY_COPIES, QUEUE_BYTES, TAG_BYTES,
};
use crate::queues::limiter::LIMITER_BYTES;
use crate::queues::queue::{Counters, Queue, Settings};
use crate::{QueueError, Tenants, UNREAD_TAG, legacy};

/// The current usage of an account.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Usage {
    /// Number of queues.
    pub queues: u64,
    /// Number of messages in all of the account's queues. Archived and dropped messages are not counted.
    pub messages: u64,
    /// Total size of the contents of the messages, including archived and dropped ones, in bytes.
    pub bytes: u64,
    /// Messages in flight.
    pub in_flight: u64,
}

#[derive(Debug, Default)]
struct Account {
    usage: Usage,
    held: Footprint,
    quotas: Quotas,
    /// Memory that the account's jobs use, in bytes. Also included in `held`.
    job_bytes: u64,
    open_jobs: u64,
    live_jobs: u64,
    topics: u64,
    /// Number of messages in the archives of the account's topics.
    archived: u64,
    /// Number of the account's dropped messages.
    dropped: u64,
}

impl Account {
    /// Returns the counter that includes the messages of `queue`.
    #[inline]
    fn messages_in(&mut self, queue: &Queue) -> &mut u64 {
        if queue.is_archive() {
            &mut self.archived
        } else if queue.is_dropped() {
            &mut self.dropped
        } else {
            &mut self.usage.messages
        }
    }
}

/// The usage of all accounts that have a queue, a topic or a quota.
#[derive(Debug, Default)]
pub(crate) struct Accounts {
    by_tenant: BTreeMap<TenantId, Account>,
    /// The combined footprint (memory, disk and id usage) of all accounts.
    held: Footprint,
    /// Expiry index of the queues that hold deduplication ids or receive attempt ids, ordered by the earliest time at
    /// which a tick can free such an id.
    ids_over: BTreeSet<(Timestamp, QueueId)>,
    /// Whether ticks remove expired receive attempt ids, which is the case from feature level 11.
    forgets_attempts: bool,
    /// The queues whose messages may be spare copies: archives, dropped messages, and the queues that have the tag [`UNREAD_TAG`].
    unread: BTreeSet<(TenantId, QueueId)>,
    open_jobs: u64,
    live_jobs: u64,
}

impl Accounts {
    /// Rebuilds the accounts from their quotas and queues. The caller adds the messages afterwards.
    pub(crate) fn restore<'a>(
        tenants: &Tenants,
        level: u32,
        queues: impl Iterator<Item = &'a mut Queue>,
    ) -> Self {
        let mut accounts = Self {
            forgets_attempts: level >= legacy::LEVEL_11,
            ..Self::default()
        };

        for (tenant, managed) in tenants {
            accounts.set_quotas(*tenant, managed.quotas);
        }
        queues.for_each(|queue| accounts.add_queue(queue));
        accounts
    }

    pub(crate) fn usage(&self, tenant: TenantId) -> Usage {
        self.by_tenant
            .get(&tenant)
            .map(|account| account.usage)
            .unwrap_or_default()
    }

    pub(crate) fn set_quotas(&mut self, tenant: TenantId, quotas: Quotas) {
        self.account_mut(tenant).quotas = quotas;
        self.forget_if_idle(tenant);
    }

    /// Returns an error if adding `added` to the account's usage would exceed `quota`. For `Quota::Bytes`, only message
    /// contents are counted; `check_bytes` checks the whole footprint.
    pub(crate) fn check(&self, tenant: TenantId, quota: Quota, added: u64) -> Result<(), QueueError> {
        match self.room(tenant, quota) {
            Some(room) if room < added => Err(QueueError::QuotaExceeded(quota)),
            Some(_) | None => Ok(()),
        }
    }

    /// Works like [`Self::check`], but as if the account used `spare` less. The usage may be above the quota.
    pub(crate) fn check_without(
        &self,
        tenant: TenantId,
        quota: Quota,
        added: u64,
        spare: u64,
    ) -> Result<(), QueueError> {
        match self.limit_and_usage(tenant, quota) {
            Some((max, used)) if used + added > max.saturating_add(spare) => {
                Err(QueueError::QuotaExceeded(quota))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Returns the unused part of an account's quota; `None` if there is no limit. For `Quota::Bytes`, only message
    /// contents are counted.
    pub(crate) fn room(&self, tenant: TenantId, quota: Quota) -> Option<u64> {
        let (max, used) = self.limit_and_usage(tenant, quota)?;
        Some(max.saturating_sub(used))
    }

    fn limit_and_usage(&self, tenant: TenantId, quota: Quota) -> Option<(u64, u64)> {
        let Account {
            usage,
            quotas,
            topics,
            ..
        } = self.by_tenant.get(&tenant)?;
        let (max, used) = match quota {
            Quota::Queues => (quotas.queues_max, usage.queues + topics),
            Quota::Messages => (quotas.messages_max, usage.messages),
            Quota::Bytes => (quotas.bytes_max, usage.bytes),
            Quota::InFlight => (quotas.in_flight_max, usage.in_flight),
        };
        Some((max?, used))
    }

    /// Returns whether an account holds more messages or bytes than its quotas allow.
    pub(crate) fn is_over_quota(&self, tenant: TenantId) -> bool {
        self.check_without(tenant, Quota::Messages, 0, 0).is_err() || self.is_over_byte_quota(tenant)
    }

    pub(crate) fn is_over_byte_quota(&self, tenant: TenantId) -> bool {
        self.check_bytes(tenant, 0, 0).is_err()
    }

    pub(crate) fn has_unread_queues(&self) -> bool {
        !self.unread.is_empty()
    }

    /// Returns the queues whose messages may be spare copies, of one account or of all accounts.
    pub(crate) fn unread_queues(&self, tenant: Option<TenantId>) -> impl Iterator<Item = QueueId> {
        let queues = match tenant {
            Some(tenant) => self
                .unread
                .range((tenant, QueueId(0))..=(tenant, QueueId(u64::MAX))),
            None => self.unread.range(..),
        };
        queues.map(|(_, id)| *id)
    }

    pub(crate) fn archived(&self, tenant: TenantId) -> u64 {
        self.by_tenant.get(&tenant).map_or(0, |account| account.archived)
    }

    pub(crate) fn dropped(&self, tenant: TenantId) -> u64 {
        self.by_tenant.get(&tenant).map_or(0, |account| account.dropped)
    }

    pub(crate) fn topics(&self, tenant: TenantId) -> u64 {
        self.by_tenant.get(&tenant).map_or(0, |account| account.topics)
    }

    /// Updates the counters after a topic's footprint changed from `before` to `now`. `None` means that the topic does
    /// not exist.
    pub(crate) fn recount_topic(
        &mut self,
        tenant: TenantId,
        before: Option<Footprint>,
        now: Option<Footprint>,
    ) {
        let account = self.by_tenant.entry(tenant).or_default();
        account.topics = account.topics + u64::from(now.is_some()) - u64::from(before.is_some());

        for held in [&mut account.held, &mut self.held] {
            *held += now.unwrap_or_default();
            *held -= before.unwrap_or_default();
        }

        self.forget_if_idle(tenant);
    }

    /// Adds a queue to the counters. The caller adds the queue's messages afterwards.
    pub(crate) fn add_queue(&mut self, queue: &mut Queue) {
        self.account_mut(queue.key().tenant).usage.queues += u64::from(!queue.is_internal());
        self.recount_own(queue);
        self.recount_ids(queue);
    }

    /// Removes a queue from the counters. The caller must have removed the queue's messages first.
    pub(crate) fn remove_queue(&mut self, queue: &Queue) {
        let tenant = queue.key().tenant;
        let account = self.account_mut(tenant);
        account.usage.queues -= u64::from(!queue.is_internal());
        account.held -= queue.held;
        self.held -= queue.held;
        self.ids_over.remove(&(queue.ids_over_at, queue.id()));
        self.unread.remove(&(tenant, queue.id()));
        self.forget_if_idle(tenant);
    }

    /// Updates the footprint of a queue after its attributes, tags or jobs have changed.
    pub(crate) fn recount_own(&mut self, queue: &mut Queue) {
        let is_unread = queue.tags().any(|(key, _)| key == UNREAD_TAG);
        queue.is_unread = is_unread;
        if is_unread || queue.is_expendable() {
            self.unread.insert((queue.key().tenant, queue.id()));
        } else {
            self.unread.remove(&(queue.key().tenant, queue.id()));
        }

        let now = queue.own_bytes();
        let before = std::mem::replace(&mut queue.own_bytes, now);
        self.replace(queue, Footprint::from_memory(before), Footprint::from_memory(now));
    }

    /// Replaces `before` with `now` in the footprints of the queue, of its account, and of all accounts.
    fn replace(&mut self, queue: &mut Queue, before: Footprint, now: Footprint) {
        let account = self.by_tenant.entry(queue.key().tenant).or_default();
        for held in [&mut queue.held, &mut account.held, &mut self.held] {
            *held += now;
            *held -= before;
        }
    }

    /// Updates the footprint and the expiry index after a queue's deduplication or receive attempt ids may have
    /// changed.
    pub(crate) fn recount_ids(&mut self, queue: &mut Queue) {
        let over_at = self.ids_over_at(queue);
        let before = std::mem::replace(&mut queue.ids_over_at, over_at);
        if over_at != before {
            self.ids_over.remove(&(before, queue.id()));
            if over_at != Timestamp::NEVER {
                self.ids_over.insert((over_at, queue.id()));
            }
        }

        let now = queue.ids();
        let before = queue.held.ids;
        if now != before {
            self.replace(queue, Footprint::from_ids(before), Footprint::from_ids(now));
        }
    }

    /// Handles a feature level increase. From feature level 11, receive attempts are also tracked in the expiry index
    /// `ids_over`.
    pub(crate) fn raise_level<'a>(&mut self, level: u32, queues: impl Iterator<Item = &'a mut Queue>) {
        if !self.forgets_attempts && level >= legacy::LEVEL_11 {
            self.forgets_attempts = true;
            queues.for_each(|queue| self.recount_ids(queue));
        }
    }

    /// Returns the earliest time at which a deduplication id or receive attempt id expires and a tick can free it.
    pub(crate) fn next_ids_over(&self) -> Option<Timestamp> {
        self.ids_over.first().map(|(over_at, _)| *over_at)
    }

    /// Returns the queues that have expired deduplication ids or receive attempt ids at `at`, ordered by queue id.
    pub(crate) fn queues_with_ids_over(&self, at: Timestamp) -> BTreeSet<QueueId> {
        let over = self.ids_over.iter().take_while(|(over_at, _)| *over_at <= at);
        over.map(|(_, queue)| *queue).collect()
    }

    fn ids_over_at(&self, queue: &Queue) -> Timestamp {
        let attempts = if self.forgets_attempts {
            queue.attempts.over_at()
        } else {
            Timestamp::NEVER
        };
        queue.deduplication.over_at().min(attempts)
    }

    /// Adds a message to the counters of its queue and account.
    pub(crate) fn add(&mut self, queue: &mut Queue, header: &Header, has_group: bool) {
        *queue.counters.counter_mut(header.delivery) += 1;
        queue.bytes += u64::from(header.content_bytes);

        let held = held_by(queue, header, has_group);
        queue.held += held;
        self.held += held;

        let account = self.account_mut(queue.key().tenant);
        account.held += held;
        *account.messages_in(queue) += 1;
        account.usage.bytes += u64::from(header.content_bytes);
        account.usage.in_flight += u64::from(header.delivery == Delivery::InFlight);
    }

    /// Removes a message from the counters of its queue and account.
    pub(crate) fn remove(&mut self, queue: &mut Queue, header: &Header, has_group: bool) {
        *queue.counters.counter_mut(header.delivery) -= 1;
        queue.bytes -= u64::from(header.content_bytes);

        let held = held_by(queue, header, has_group);
        queue.held -= held;
        self.held -= held;

        let account = self.account_mut(queue.key().tenant);
        account.held -= held;
        *account.messages_in(queue) -= 1;
        account.usage.bytes -= u64::from(header.content_bytes);
        account.usage.in_flight -= u64::from(header.delivery == Delivery::InFlight);
    }

    /// Updates the counters when a message's delivery state changes.
    pub(crate) fn change(&mut self, queue: &mut Queue, from: Delivery, to: Delivery) {
        *queue.counters.counter_mut(from) -= 1;
        *queue.counters.counter_mut(to) += 1;
        if from != to && (from == Delivery::InFlight || to == Delivery::InFlight) {
            let usage = &mut self.account_mut(queue.key().tenant).usage;
            usage.in_flight += u64::from(to == Delivery::InFlight);
            usage.in_flight -= u64::from(from == Delivery::InFlight);
        }
    }

    /// Removes all messages of a queue from the counters. Returns the queue's previous counters.
    pub(crate) fn clear(&mut self, queue: &mut Queue) -> Counters {
        let counters = std::mem::take(&mut queue.counters);
        let bytes = std::mem::take(&mut queue.bytes);

        let mut left = Footprint::from_ids(queue.held.ids);
        left += Footprint::from_memory(queue.own_bytes);
        left += Footprint::from_contents(queue.output_bytes);
        let before = queue.held;
        self.replace(queue, before, left);

        let account = self.account_mut(queue.key().tenant);
        *account.messages_in(queue) -= counters.total();
        account.usage.bytes -= bytes;
        account.usage.in_flight -= counters.in_flight;
        counters
    }

    pub(crate) fn held(&self, tenant: TenantId) -> Footprint {
        let account = self.by_tenant.get(&tenant);
        account.map(|account| account.held).unwrap_or_default()
    }

    pub(crate) fn holders(&self) -> impl Iterator<Item = TenantId> {
        self.by_tenant.keys().copied()
    }

    pub(crate) fn bytes_max(&self, tenant: TenantId) -> Option<u64> {
        self.by_tenant.get(&tenant)?.quotas.bytes_max
    }

    pub(crate) fn messages_max(&self, tenant: TenantId) -> Option<u64> {
        self.by_tenant.get(&tenant)?.quotas.messages_max
    }

    pub(crate) fn queues_max(&self, tenant: TenantId) -> Option<u64> {
        self.by_tenant.get(&tenant)?.quotas.queues_max
    }

    pub(crate) fn held_by_jobs(&self, tenant: TenantId) -> u64 {
        self.by_tenant.get(&tenant).map_or(0, |account| account.job_bytes)
    }

    pub(crate) fn open_jobs(&self, tenant: TenantId) -> u64 {
        self.by_tenant.get(&tenant).map_or(0, |account| account.open_jobs)
    }

    pub(crate) const fn open_jobs_of_all(&self) -> u64 {
        self.open_jobs
    }

    pub(crate) fn live_jobs(&self, tenant: TenantId) -> (u64, u64) {
        let account = self.by_tenant.get(&tenant);
        (self.live_jobs, account.map_or(0, |account| account.live_jobs))
    }

    /// Returns an error if the account's footprint, with `added` more and `spare` fewer bytes, exceeds the byte quota.
    pub(crate) fn check_bytes(&self, tenant: TenantId, added: u64, spare: u64) -> Result<(), QueueError> {
        let account = self.by_tenant.get(&tenant);
        let max = account.and_then(|account| Some((account.quotas.bytes_max?, account.held.bytes)));
        match max {
            Some((max, held)) if held + added > max.saturating_add(spare) => {
                Err(QueueError::QuotaExceeded(Quota::Bytes))
            }
            Some(_) | None => Ok(()),
        }
    }

    pub(crate) const fn held_by_all(&self) -> Footprint {
        self.held
    }

    /// Updates the job counters and the footprint of a queue whose jobs use `now` bytes of memory.
    pub(crate) fn recount_jobs(&mut self, queue: &mut Queue, now: u64, jobs: &Ledger) {
        let before = std::mem::replace(&mut queue.job_bytes, now);
        let home = Home {
            queue: queue.id(),
            generation: queue.record.generation,
        };

        let counts = jobs.counts(home);
        let (_, outputs) = jobs.outputs_of(home);
        let outputs_before = std::mem::replace(&mut queue.output_bytes, outputs);
        if outputs != outputs_before {
            self.replace(
                queue,
                Footprint::from_contents(outputs_before),
                Footprint::from_contents(outputs),
            );
        }

        let open: u64 = counts[..=State::Quarantined as usize].iter().sum();
        queue.own_bytes = queue.own_bytes + now - before;
        self.replace(queue, Footprint::from_memory(before), Footprint::from_memory(now));

        let account = self.account_mut(queue.key().tenant);
        account.job_bytes = account.job_bytes + now - before;
        let open_before = std::mem::replace(&mut queue.open_jobs, open);
        account.open_jobs = account.open_jobs + open - open_before;

        let live = open - counts[State::Quarantined as usize];
        let live_before = std::mem::replace(&mut queue.live_jobs, live);
        account.live_jobs = account.live_jobs + live - live_before;

        self.open_jobs = self.open_jobs + open - open_before;
        self.live_jobs = self.live_jobs + live - live_before;
    }

    fn account_mut(&mut self, tenant: TenantId) -> &mut Account {
        self.by_tenant.entry(tenant).or_default()
    }

    fn forget_if_idle(&mut self, tenant: TenantId) {
        let idle = |account: &Account| {
            // An account that is being removed may still have internal queues, which only its footprint shows.
            account.usage.queues + account.topics + account.held.bytes == 0
                && account.quotas == Quotas::default()
        };
        if self.by_tenant.get(&tenant).is_some_and(idle) {
            self.by_tenant.remove(&tenant);
        }
    }

    /// Panics if the counters of an account or a queue differ from a recount. `queues` pairs each queue with the
    /// footprint of its messages.
    pub(crate) fn check_invariants<'a>(
        &self,
        queues: impl Iterator<Item = (&'a Queue, Footprint)>,
        topics: impl Iterator<Item = (TenantId, Footprint)>,
    ) {
        let (mut counted, mut together): (BTreeMap<TenantId, (Usage, Footprint)>, Footprint) =
            Default::default();
        let mut with_ids = 0;
        let mut unread = BTreeSet::new();

        for (queue, messages) in queues {
            assert_eq!(
                queue.ids_over_at,
                self.ids_over_at(queue),
                "ids of {}",
                queue.key()
            );
            if queue.ids_over_at != Timestamp::NEVER {
                with_ids += 1;
                assert!(self.ids_over.contains(&(queue.ids_over_at, queue.id())));
            }

            assert_eq!(queue.is_unread, queue.tags().any(|(key, _)| key == UNREAD_TAG));
            unread
                .extend((queue.is_unread || queue.is_expendable()).then(|| (queue.key().tenant, queue.id())));

            let mut held = messages;
            held += Footprint::from_memory(queue.own_bytes());
            held += Footprint::from_ids(queue.ids());
            held += Footprint::from_contents(queue.output_bytes);
            assert_eq!(queue.held, held, "what {} holds", queue.key());

            let (usage, all) = counted.entry(queue.key().tenant).or_default();
            usage.queues += u64::from(!queue.is_internal());
            usage.messages += if queue.is_expendable() {
                0
            } else {
                queue.counters.total()
            };
            usage.bytes += queue.bytes;
            usage.in_flight += queue.counters.in_flight;
            *all += held;
            together += held;
        }

        for (tenant, held) in topics {
            counted.entry(tenant).or_default().1 += held;
            together += held;
        }

        let used = self
            .by_tenant
            .iter()
            .filter(|(_, account)| account.usage.queues + account.topics + account.held.bytes > 0);
        let used: BTreeMap<_, _> = used
            .map(|(tenant, account)| (*tenant, (account.usage, account.held)))
            .collect();

        assert_eq!(used, counted, "what accounts use");
        assert_eq!(self.held, together, "what all accounts hold");
        assert_eq!(self.ids_over.len(), with_ids, "queues with ids");
        assert_eq!(self.unread, unread, "unread queues");
    }
}

/// Returns the footprint of a message in a queue.
pub(crate) fn held_by(queue: &Queue, header: &Header, has_group: bool) -> Footprint {
    Footprint::from_message(queue, has_group, header.content_bytes.into())
}

impl Footprint {
    /// Returns the footprint of a message in `queue` whose content has `content_bytes` bytes.
    pub(crate) fn from_message(queue: &Queue, has_group: bool, content_bytes: u64) -> Self {
        let memory = match (has_group, queue.is_fifo() || queue.is_internal()) {
            (false, _) => MESSAGE_BYTES,
            (true, true) => FIFO_MESSAGE_BYTES,
            (true, false) => GROUPED_MESSAGE_BYTES,
        };
        Self {
            bytes: memory + content_bytes,
            ..Self::from_memory(memory)
        }
    }
}

impl Settings {
    /// Returns the memory accounted to an empty queue with these attributes and tags, in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        let QueueAttributes {
            policy,
            redrive_allow_policy,
            kms_master_key_id,
            fifo,
            ..
        } = &self.attributes;

        let length = |text: &Option<Box<str>>| text.as_ref().map_or(0, |text| text.len() as u64);
        let tags = self.tags.iter();
        let tags = tags.map(|(key, value)| (key.len() + value.len()) as u64 + TAG_BYTES);

        QUEUE_BYTES
            + fifo.as_ref().map_or(0, |_| FIFO_BYTES)
            + POLICY_COPIES * length(policy)
            + length(redrive_allow_policy)
            + length(kms_master_key_id)
            + tags.sum::<u64>()
    }
}

impl Queue {
    fn own_bytes(&self) -> u64 {
        let limiter = u64::from(self.record.limiter.is_some()) * LIMITER_BYTES;
        let of_workers = self.record.worker_state.as_ref().map_or(0, |state| state.bytes());
        self.record.settings.bytes() + self.job_bytes + self.schedule_bytes + limiter + of_workers
    }

    /// Returns the number of deduplication ids that the queue holds. Each receive attempt is weighted as
    /// [`ATTEMPT_IDS`] ids.
    fn ids(&self) -> u64 {
        self.deduplication.len() as u64 + ATTEMPT_IDS * self.attempts.len() as u64
    }
}

#[cfg(test)]
mod tests {
    use job_core::limits::OUTPUT_SLOT_BYTES;

    use super::*;
    use crate::queues::footprint::{ID_BYTES, JOB_BYTES};
    use crate::topics::topic::{SUBSCRIPTION_BYTES, TEXT_COPIES, TOPIC_BYTES};

    #[test]
    fn the_manual_states_the_sizes_that_count_for_an_account() {
        let page = include_str!("../../../../../docs/reference/access-rules.md");
        for row in [
            format!(
                "| a topic | {} KiB, {} KiB for each subscription, and {TEXT_COPIES} times",
                TOPIC_BYTES >> 10,
                SUBSCRIPTION_BYTES >> 10
            ),
            format!(
                "| a queue | {} KiB, a FIFO queue {} KiB |",
                QUEUE_BYTES >> 10,
                (QUEUE_BYTES + FIFO_BYTES) >> 10
            ),
            format!("| the limits of a queue | {LIMITER_BYTES} bytes |"),
            format!("| a tag | its length and {TAG_BYTES} bytes |"),
            format!(
                "| a background job, until 14 days after its end | its id, timeline, error and result as they are stored, and {JOB_BYTES} bytes |"
            ),
            format!(
                "and {MESSAGE_BYTES} bytes; in a FIFO queue {FIFO_MESSAGE_BYTES}, with a message group in a standard queue \
                 {GROUPED_MESSAGE_BYTES} |"
            ),
            format!("| the output of a job, for as long | its length and {OUTPUT_SLOT_BYTES} bytes |"),
            format!("| a deduplication id, for five minutes | {ID_BYTES} bytes |"),
            format!("while it can be repeated | {} bytes |", ATTEMPT_IDS * ID_BYTES),
        ] {
            assert!(page.contains(&row), "{row}");
        }
        assert_eq!(POLICY_COPIES, 4, "\"four times its length\"");
    }
}
