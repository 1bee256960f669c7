//! Queries for the resource usage of accounts, used to decide whether to admit a command before proposing it.

use job_core::limits::OUTPUT_SLOT_BYTES;
use types::{QueueId, TenantId, Timestamp};

use crate::accounts::usage::Usage;
use crate::queues::footprint::{Footprint, JOB_BYTES, MESSAGE_BYTES};
use crate::{Partition, QueueError};

impl Partition {
    /// Returns the [`Usage`] of an account.
    pub fn usage(&self, tenant: TenantId) -> Usage {
        self.accounts.usage(tenant)
    }

    /// Returns whether an account has a queue, a topic or dropped messages in this partition, even if the account is not
    /// served here.
    pub fn has_account(&self, tenant: TenantId) -> bool {
        self.usage(tenant).queues + self.accounts.topics(tenant) + self.accounts.dropped(tenant) > 0
    }

    /// Returns the number of queues and topics, as `(all accounts, this account)`.
    pub fn queues_and_topics(&self, tenant: TenantId) -> (u64, u64) {
        let all = self.queue_count() + self.topics.by_key.len();
        (
            all as u64,
            self.usage(tenant).queues + self.accounts.topics(tenant),
        )
    }

    /// Returns the number of queues deleted in the minute before `now`, as `(all accounts, this account)`.
    pub fn deleted_queues(&self, tenant: TenantId, now: Timestamp) -> (u64, u64) {
        self.catalog.deleted_names().recent(tenant, now)
    }

    /// Returns the [`Footprint`] of an account.
    pub fn held(&self, tenant: TenantId) -> Footprint {
        self.accounts.held(tenant)
    }

    /// Returns the accounts that may have a non-zero footprint.
    pub fn holders(&self) -> impl Iterator<Item = TenantId> {
        self.accounts.holders()
    }

    /// Returns the total footprint of all accounts, including data uploaded for unfinished moves or restores, and
    /// purged or deleted data that is not yet reclaimed.
    pub fn held_by_all(&self) -> Footprint {
        let unfreed = self.garbage.slots() * MESSAGE_BYTES + self.jobs.stale() * JOB_BYTES;
        let mut held = self.accounts.held_by_all();
        held += Footprint::from_memory(unfreed);
        held += Footprint::from_staged(self.hosting.staged_slots, self.hosting.piece_bytes);
        held
    }

    /// Returns the byte quota of an account, if it has one.
    pub fn bytes_max(&self, tenant: TenantId) -> Option<u64> {
        self.accounts.bytes_max(tenant)
    }

    /// Returns whether operators manage any account other than `tenant`. Always true outside the first partition,
    /// because other partitions do not have the list of accounts and can be assigned an account at any time.
    pub fn manages_other_than(&self, tenant: TenantId) -> bool {
        self.is_founded() || self.operations.tenants.keys().any(|managed| *managed != tenant)
    }

    /// Returns the quota of an account for queues and topics, if it has one.
    pub fn queues_max(&self, tenant: TenantId) -> Option<u64> {
        self.accounts.queues_max(tenant)
    }

    /// Returns the bytes that the jobs of an account use.
    pub fn held_by_jobs(&self, tenant: TenantId) -> u64 {
        self.accounts.held_by_jobs(tenant)
    }

    /// Returns the number of jobs of an account that have not ended.
    pub fn open_jobs(&self, tenant: TenantId) -> u64 {
        self.accounts.open_jobs(tenant)
    }

    /// Returns the number of jobs of all accounts that have not ended.
    pub const fn open_jobs_of_all(&self) -> u64 {
        self.accounts.open_jobs_of_all()
    }

    /// Returns the number of jobs that have neither ended nor been quarantined, as `(all accounts, this account)`.
    pub fn live_jobs(&self, tenant: TenantId) -> (u64, u64) {
        self.accounts.live_jobs(tenant)
    }

    /// Returns the bytes of memory that the jobs of a queue use.
    pub(crate) fn job_bytes(&self, id: QueueId) -> u64 {
        let home = self.home(id);
        let outputs = self.jobs.outputs_of(home).0 * OUTPUT_SLOT_BYTES as u64;
        self.jobs.row_count(home) * JOB_BYTES + self.jobs.row_bytes(home) + outputs
    }

    /// Updates the account's usage after the jobs of a queue have changed.
    pub(crate) fn recount_jobs(&mut self, id: QueueId) {
        let now = self.queue(id).map_or(0, |_| self.job_bytes(id));
        let Some(queue) = self.queues.get_mut(&id) else {
            return;
        };
        self.accounts.recount_jobs(queue, now, &self.jobs);
        if queue.limits().quarantine_seconds.is_some() {
            self.time_quarantine(id);
        }
    }

    /// Returns an error if `added` more bytes would exceed the account's byte quota. Spare copies do not count.
    pub fn check_bytes(&self, tenant: TenantId, added: u64) -> Result<(), QueueError> {
        let verdict = self.accounts.check_bytes(tenant, added, 0);
        verdict.or_else(|_| self.accounts.check_bytes(tenant, added, self.spare_bytes(tenant)))
    }
}
