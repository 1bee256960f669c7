//! Statistics about a queue's activity, for operators. The totals are not part of the state, and no rule depends on
//! them.

use job_core::Streak;
use types::Timestamp;

/// Counters of a queue's activity since the state was loaded.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Totals {
    /// Messages added by clients.
    pub sent: u64,
    /// Sends that were dropped as duplicates of an earlier send.
    pub deduplicated: u64,
    /// Messages returned by receives.
    pub received: u64,
    /// Messages deleted by clients.
    pub deleted: u64,
    /// Messages that exceeded the retention period.
    pub expired: u64,
    /// Messages moved to the dead-letter queue.
    pub dead_lettered: u64,
    /// Messages that arrived as dead letters from a queue or a subscription.
    pub dead_letters_added: u64,
    /// Time at which the last dead letter arrived.
    pub last_dead_letter: Option<Timestamp>,
    /// Time of the last receive that returned a message.
    pub last_received: Option<Timestamp>,
    /// Time of the first delivery since consumers last made progress (a delete or a workflow suspension).
    pub undeleted_from: Option<Timestamp>,
    /// Times that a workflow began to wait, which is progress although no message is deleted.
    pub suspensions: u64,
    /// Times that a worker snoozed a job.
    pub snoozes: u64,
    /// Jobs that succeeded after they had been snoozed.
    pub snoozed_successes: u64,
    /// Jobs that succeeded.
    pub succeeded: u64,
    /// Attempts that failed or timed out, excluding attempts of jobs that were cancelled in the meantime.
    pub failed_attempts: u64,
    /// Job deliveries to a worker that had no handler for the job.
    pub unsupported_attempts: u64,
    /// Leases that expired. Counts both jobs (where expiry is treated as a worker crash) and plain messages.
    pub expired_leases: u64,
    /// Messages that a consumer released by setting the visibility timeout to 0.
    pub released: u64,
    /// Heartbeats, and other changes of a visibility timeout.
    pub renewals: u64,
    /// Time of the last renewal.
    pub last_renewal: Option<Timestamp>,
    /// The current run of failures: failed attempts, expired leases and releases since the last delete, purge or
    /// workflow suspension.
    pub streak: Option<Streak>,
}

impl Totals {
    pub(crate) fn count_received(&mut self, messages: u64, at: Timestamp) {
        if messages > 0 {
            self.received += messages;
            self.last_received = Some(at);
            self.undeleted_from.get_or_insert(at);
        }
    }

    pub(crate) fn count_deleted(&mut self) {
        self.deleted += 1;
        self.note_progress();
    }

    /// Records that a consumer has finished with a delivery, which ends the streak of failures.
    pub(crate) const fn note_progress(&mut self) {
        self.undeleted_from = None;
        self.streak = None;
    }

    pub(crate) fn count_failure(&mut self, at: Timestamp) {
        self.failed_attempts += 1;
        self.streak = Some(Streak::after(self.streak, at));
    }

    pub(crate) fn count_expired_lease(&mut self, at: Timestamp) {
        self.expired_leases += 1;
        self.streak = Some(Streak::after(self.streak, at));
    }

    pub(crate) fn count_release(&mut self, at: Timestamp) {
        self.released += 1;
        self.streak = Some(Streak::after(self.streak, at));
    }

    pub(crate) const fn count_renewal(&mut self, at: Timestamp) {
        self.renewals += 1;
        self.last_renewal = Some(at);
    }

    pub(crate) fn count_dead_letter(&mut self, at: Timestamp) {
        self.dead_letters_added += 1;
        self.last_dead_letter = Some(at);
    }
}
