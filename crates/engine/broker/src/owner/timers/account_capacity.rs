//! Handles accounts that are short of capacity: forgets the workflow parts (such as steps and signals) of their
//! finished jobs, and wakes the jobs that wait for capacity, oldest first.
//!
//! The owner checks again after new entries, and once a second for the changes that no entry reveals: free disk space
//! and process memory.

use std::time::Duration;

use job_core::limits::FORGOTTEN_PARTS_MAX;
use job_core::{ForgetPhase, Home, JobId, Precedence};
use queue_core::{Command, EntryEncoder, JobCall, JobChange, RoomWaiter};
use types::{QueueId, TenantId};

use crate::capacity::{Need, WaitConditions};
use crate::owner::batch::{BATCH_BYTES, Origin};
use crate::owner::state::Owner;
use crate::scheduler::{COMMAND_WORK, Work};

/// Interval between two capacity checks while entries are being applied.
const BUSY_INTERVAL: Duration = Duration::from_millis(50);
/// Interval between two capacity checks while no entry is applied.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of waiting jobs per account that one check considers.
const WAITERS_MAX: usize = 64;
/// Maximum number of finished workflows per account that one check forgets. The number starts at one, and doubles while
/// the account is still short.
const FINISHED_MAX: usize = 256;

impl<R> Owner<R> {
    /// Returns the monotonic time of the next capacity check. Returns `None` while no account is short of capacity and
    /// no job waits for capacity.
    pub(super) fn next_capacity_check(&self) -> Option<Duration> {
        let is_needed = self.partition.ledger().has_room_waiters() || self.capacity.has_shortages();
        if !is_needed || self.deliveries.polls_ended() {
            return None;
        }

        let due = self
            .capacity_waits
            .last_check
            .map_or(Duration::ZERO, |(at, index)| {
                at + if index == self.index {
                    IDLE_INTERVAL
                } else {
                    BUSY_INTERVAL
                }
            });
        Some(due.max(self.quiet_until))
    }

    /// If a check is due, proposes commands that free capacity, and wakes the jobs for which there is capacity now.
    pub(in crate::owner) fn push_capacity_commands(
        &mut self,
        work: &mut Work,
        encoder: &mut EntryEncoder<'_>,
    ) {
        let now = self.monotonic;
        if self.next_capacity_check().is_none_or(|due| due > now) {
            return;
        }

        self.capacity_waits.last_check = Some((now, self.index));
        if self.batches.unapplied().any(is_about_room) {
            return;
        }

        self.capacity_waits.forget_old(now);
        let mut calls = Vec::new();
        for (tenant, homes) in self.partition.by_account(self.partition.ledger().listed_queues()) {
            if self.partition.serves(tenant) && calls.len() < FINISHED_MAX {
                let woken = self.choose_waiters(tenant, &homes).into_iter();
                calls.extend(woken.map(|waiter| (tenant, waiter.queue, waiter.id, JobChange::Wake)));
            }
        }

        let finished = self.choose_finished().into_iter();
        calls.extend(finished.map(|(tenant, queue, id)| (tenant, queue, id, JobChange::ForgetParts)));

        for (tenant, queue, id, step) in calls {
            if encoder.len() < BATCH_BYTES {
                let call = Box::new(JobCall { id, step });
                self.push(Command::Job { queue, call }, Origin::Nobody, encoder);
                work.add(Some(tenant), COMMAND_WORK);
            }
        }
    }

    /// Returns the account's waiting jobs that should be woken to try again.
    fn choose_waiters(&mut self, tenant: TenantId, homes: &[Home]) -> Vec<RoomWaiter> {
        let now = self.monotonic;
        let many = self.partition.children_worth_waking(tenant);
        let mut reserved = self.capacity_waits.reserved(self.partition.ledger(), tenant, now);
        let mut chosen = Vec::new();
        for waiter in self.partition.room_waiters(homes, WAITERS_MAX) {
            let terms = WaitConditions {
                parts: waiter.parts,
                precedence: waiter.precedence,
                has_open_children: waiter.open_children > 0,
                bytes_max: self.partition.bytes_max(tenant),
            };
            let Some(is_bulk_wait_over) = self.capacity_waits.record_wait((tenant, waiter.row), terms, now)
            else {
                continue;
            };

            let goes_first = waiter.precedence != Precedence::Ordinary;
            let takes_any = is_bulk_wait_over || (goes_first && !terms.has_open_children);
            let (need, reserve) = match waiter.bytes {
                Some(bytes) => (Need::result(bytes), Need::result(bytes)),
                None => (
                    Need::children(if takes_any { 1 } else { many }),
                    // Reserve twice as much, because a woken parent adds as many children as fit.
                    Need::children(2 * many),
                ),
            };
            let need = if goes_first { need } else { need + reserved };

            let (capacity, state) = self.capacity_mut();
            if capacity.has_room_for_waiter(state, tenant, &waiter, need) {
                reserved = reserved + reserve;
                self.capacity_waits.reserve((tenant, waiter.row), reserve);
                chosen.push(waiter);
            }
        }
        chosen
    }

    /// Selects finished workflows whose stored parts are to be forgotten, to free capacity.
    fn choose_finished(&mut self) -> Vec<(TenantId, QueueId, JobId)> {
        let taken_before = std::mem::take(&mut self.capacity_waits.taken);
        if !self.capacity.has_shortages() {
            return Vec::new();
        }

        let finished = self.partition.ledger().queues_with_finished_workflows();
        let finished = self.partition.by_account(finished);
        let mut chosen = Vec::new();
        let mut parts = 0;
        for tenant in self.capacity.short_accounts() {
            let homes = if self.partition.serves(tenant) {
                finished.get(&tenant)
            } else {
                None
            };
            let (capacity, state) = self.capacity_mut();
            let is_short = capacity.is_still_short(state, tenant, homes.is_some());

            let max = taken_before
                .get(&tenant)
                .map_or(1, |taken| (2 * taken).min(FINISHED_MAX));
            let ledger = self.partition.ledger();
            let before = chosen.len();
            let mut has_begun = false;
            for row in homes.map_or_else(Vec::new, |homes| ledger.finished_workflows(homes, max)) {
                let row = ledger.read(row);
                let is_begun = row.job.extras().forgetting == Some(ForgetPhase::Begun);
                has_begun |= is_begun;
                if (is_short || is_begun) && parts < FORGOTTEN_PARTS_MAX {
                    parts += 1 + ledger.part_totals(&row.job).count() as usize;
                    chosen.push((tenant, row.home.queue, row.job.spec.id));
                }
            }

            if chosen.len() > before {
                self.capacity_waits.taken.insert(tenant, chosen.len() - before);
            }
            if !is_short && !has_begun {
                self.capacity.end_shortage(tenant);
            }
        }
        chosen
    }
}

fn is_about_room(command: &Command) -> bool {
    matches!(command, Command::Job { call, .. } if matches!(call.step, JobChange::Wake | JobChange::ForgetParts))
}
