//! What nodes compare, to notice that one of them did not come to the same: a running hash of what was applied and of what
//! it came to, and the feature level that all of them understand.

use std::sync::atomic::{AtomicU32, Ordering};

use types::LogIndex;

use crate::codec::DecodeError;
use crate::{
    Applied, Delivery, Effect, Enqueued, OPERATOR_LEVEL, OperatorChange, OperatorRole, Outcome, Partition,
    QueueError,
};

/// The highest feature level of this version.
pub const LEVEL: u32 = 19;

/// The version that this process acts as.
static UNDERSTOOD: AtomicU32 = AtomicU32::new(LEVEL);

/// Returns the highest feature level that this program understands. A state of a higher one is refused, and so is the command that
/// raises the level beyond it.
pub fn level_max() -> u32 {
    UNDERSTOOD.load(Ordering::Relaxed)
}

/// Makes this process act as an earlier version, to test upgrades with. To be said before anything is read.
pub fn act_as_version_of(level: u32) {
    UNDERSTOOD.store(level.min(LEVEL), Ordering::Relaxed);
}

/// The feature level from which on leases and delays never end early, not even by a part of a millisecond.
pub(crate) const WHOLE_TIMES_LEVEL: u32 = 3;

/// The feature level from which on the receives of other nodes' clients have names in the log.
pub const NAMED_LEVEL: u32 = 4;

/// The feature level from which on a dead-letter queue gets messages only of queues that it admits, a changed scope of deduplication
/// counts, one message that is too long refuses all that are sent with it to a FIFO queue, an older handle of such a queue's
/// message has expired, and a handle of a deleted queue names no queue.
pub(crate) const CHANGED_RULES_LEVEL: u32 = 4;

/// The feature level from which on a tick forgets receives that cannot be repeated any more.
pub(crate) const ATTEMPTS_LEVEL: u32 = 4;

/// The feature level from which on a changed delay of a FIFO queue costs nothing for each message, background work has its share of an
/// entry and not of each command, a receive settles only so many timers before it finds nothing, and a receive whose answer was given back is forgotten with the id of its attempt.
pub(crate) const BOUNDED_LEVEL: u32 = 5;

/// The feature level from which on messages carry jobs.
pub const JOBS_LEVEL: u32 = 6;

/// The feature level from which on there are topics.
pub const TOPICS_LEVEL: u32 = 7;

/// The feature level from which on the timers of accounts take turns, and the commands of an entry together end only so many
/// timers.
pub(crate) const TURNS_LEVEL: u32 = 8;

/// The feature level from which on an entry ends fewer timers, and its receives together dead-letter only so many messages.
pub(crate) const SHORT_ENTRIES_LEVEL: u32 = 9;

/// The feature level from which on move tasks go on during a backlog of other accounts' timers.
pub(crate) const TASK_TURNS_LEVEL: u32 = 11;

/// The feature level from which on a queue's size limit does not apply to published messages, a publish names the queues whose
/// policies refuse it, and a topic counts its deleted subscriptions. Topics can also have a size limit of their own, and filters
/// can have wildcards.
pub const DELIVERY_LEVEL: u32 = 12;

/// The feature level from which on operators have personal tokens, and can move or delete chosen messages.
pub const CONSOLE_LEVEL: u32 = 13;

/// The feature level from which on jobs have timeouts, backoffs, unique keys, progress, outputs, follow-ups, schedules and limits,
/// and expire only while they are due and unclaimed.
pub const JOBS_2_LEVEL: u32 = 14;

/// The feature level from which on a deployment can have several partitions.
pub const PARTITIONS_LEVEL: u32 = 15;

/// The feature level from which on one account can be restored, and a partition that the placement table has lost can be attached.
pub const RECOVERY_LEVEL: u32 = 16;

/// The feature level from which on contents can be encrypted, secrets can be sealed anew, and backups are reported.
pub const KEYS_LEVEL: u32 = 17;

pub use job_core::WORKERS_LEVEL;

/// The feature level from which on the state records what was lost, and operators can act on many jobs or messages at once.
pub const DIAGNOSIS_LEVEL: u32 = 19;

/// The feature level from which on messages move to a dead-letter queue of the other type, and back. Only a server that stands in
/// for an emulator accepts such a policy.
pub(crate) const MIXED_TYPES_LEVEL: u32 = DIAGNOSIS_LEVEL;

impl OperatorChange {
    /// Returns the feature level that it needs.
    pub(crate) const fn level(&self) -> u32 {
        match self {
            Self::CreateTenant { .. }
            | Self::DeleteTenant { .. }
            | Self::SuspendTenant { .. }
            | Self::SetQuotas { .. }
            | Self::AddKey { .. }
            | Self::ExpireKey { .. }
            | Self::RemoveKey { .. }
            | Self::PauseQueue { .. }
            | Self::Note(_) => OPERATOR_LEVEL,
            Self::Seal(_)
            | Self::ReportBackup { .. }
            | Self::AddOperator {
                role: OperatorRole::Backup,
                ..
            } => KEYS_LEVEL,
            Self::AddOperator { .. } | Self::RemoveOperator { .. } => CONSOLE_LEVEL,
            Self::RestoreTenant { .. } => RECOVERY_LEVEL,
            Self::Bulk(..) => DIAGNOSIS_LEVEL,
            Self::RecordLoss(_) | Self::ForgetLosses(_) => DIAGNOSIS_LEVEL,
            Self::LabelKey { .. } | Self::ReportKeyUses(_) => DIAGNOSIS_LEVEL,
        }
    }
}

/// A hash over entries and outcomes, from one entry on. Two nodes that applied the same entries since the same one have
/// the same; it is compared only between such nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RunningHash {
    /// The entry that it begins with; 0 for the first of all.
    pub since: LogIndex,
    /// The hash.
    pub hash: u64,
}

impl RunningHash {
    /// Takes a number in.
    fn add(&mut self, number: u64) {
        // The multiplier of MurmurHash3, and a shift so that high bits reach the low ones.
        let mixed = (self.hash ^ number).wrapping_mul(0xff51_afd7_ed55_8ccd);
        self.hash = mixed ^ (mixed >> 32);
    }

    fn add_refusal(&mut self, refusal: &QueueError) {
        let (number, detail) = match refusal {
            QueueError::NoSuchQueue => (1, 0),
            QueueError::QueueDeletedRecently => (2, 0),
            QueueError::AttributeDiffers(_) => (3, 0),
            QueueError::PurgeInProgress => (4, 0),
            QueueError::MessageTooLong { max_bytes } => (5, *max_bytes),
            QueueError::MissingDeduplicationId => (6, 0),
            QueueError::WrongQueueType => (7, 0),
            QueueError::ForeignReceipt => (8, 0),
            QueueError::ReceiptExpired => (9, 0),
            QueueError::VisibilityNotChangeable => (10, 0),
            QueueError::VisibilityTooLong { max_seconds } => (11, *max_seconds),
            QueueError::AttemptChanged => (12, 0),
            QueueError::NotADeadLetterQueue => (13, 0),
            QueueError::NoSuchDestination => (14, 0),
            QueueError::WrongDestinationType => (15, 0),
            QueueError::TaskRunning => (16, 0),
            QueueError::NoSuchTask => (17, 0),
            QueueError::PolicyChanged => (18, 0),
            QueueError::OverLimit => (19, 0),
            QueueError::QuotaExceeded(_) => (20, 0),
            QueueError::TenantExists => (21, 0),
            QueueError::NoSuchTenant => (22, 0),
            QueueError::TenantHasQueues => (23, 0),
            QueueError::KeyExists => (24, 0),
            QueueError::NoSuchKey => (25, 0),
            QueueError::TooManyKeys => (26, 0),
            QueueError::LevelTooLow => (27, 0),
            QueueError::JobConflict => (28, 0),
            QueueError::NoSuchJob => (29, 0),
            QueueError::NotReplayed(refused) => (30, *refused as u32),
            QueueError::Schedule(error) => (34, *error as u32),
            QueueError::Topic(error) => (31, *error as u32),
            QueueError::Elsewhere => (35, 0),
            QueueError::Placement(error) => (36, *error as u32),
            QueueError::Skipped(why) => (32, *why as u32),
            QueueError::FollowUp { position, reason } => (33, position << 8 | *reason as u32),
        };
        self.add(number << 32 | u64::from(detail));
    }

    fn add_delivery(&mut self, delivery: &Delivery) {
        let handle = &delivery.handle;
        self.add(handle.sequence.0);
        self.add(u64::from(handle.slot.0) << 32 | u64::from(delivery.receive_count));
        self.add(handle.token.0);
        self.add(delivery.payload.index.0);
    }

    fn add_enqueued(&mut self, enqueued: &Enqueued) {
        self.add(enqueued.sequence.0);
        self.add(enqueued.slot.map_or(u64::MAX, |slot| u64::from(slot.0)));
    }

    /// Takes in what a command came to.
    pub(crate) fn add_applied(&mut self, applied: &Applied) {
        match &applied.outcome {
            Err(refusal) => self.add_refusal(refusal),
            Ok(Outcome::Done) => self.add(1),
            Ok(Outcome::Queue(queue)) => self.add(queue.0),
            Ok(Outcome::Moved(moved)) => self.add(*moved),
            Ok(Outcome::Schedule(answer)) => self.add(answer.schedule.revision),
            Ok(Outcome::Enqueued(results)) => {
                for result in results {
                    match result {
                        Ok(enqueued) => self.add_enqueued(enqueued),
                        Err(refusal) => self.add_refusal(refusal),
                    }
                }
            }
            Ok(Outcome::Received(deliveries)) => {
                self.add(deliveries.len() as u64);
                deliveries.iter().for_each(|delivery| self.add_delivery(delivery));
            }
            Ok(Outcome::Job(answer)) => {
                let job = answer.job.as_ref();
                self.add(job.map_or(0, |job| u64::from(job.attempt) + 1));
                self.add(job.map_or(0, |job| job.state as u64 + 1));
                self.add(answer.refused.map_or(0, |refused| refused as u64 + 1));
            }
            Ok(Outcome::Published(results)) => {
                for published in results {
                    self.add(published.sequence);
                    self.add(u64::from(published.delivered) << 32 | u64::from(published.dead_lettered));
                }
            }
            Ok(Outcome::Entries(results)) => {
                for result in results {
                    match result {
                        Ok(()) => self.add(0),
                        Err(refusal) => self.add_refusal(refusal),
                    }
                }
            }
        }
        for effect in &applied.effects {
            // What was freed says what background work was done, which no outcome tells.
            match effect {
                Effect::Freed { slot, .. } | Effect::Stored { slot, .. } | Effect::Shared { slot, .. } => {
                    self.add(u64::from(slot.0))
                }
                Effect::DeadLettered { from } => self.add(from.0),
                Effect::Job { event, .. } => self.add(*event as u64),
                Effect::Available(_) | Effect::QueueDeleted(_) => {}
            }
        }
    }
}

/// Returns the hash of a stored entry, to be told to [`Partition::begin_entry`].
pub fn entry_hash(bytes: &[u8]) -> u64 {
    xxhash_rust::xxh3::xxh3_64(bytes)
}

impl Partition {
    /// Begins an entry whose commands are applied next. What nodes compare includes the entries themselves.
    pub fn begin_entry(&mut self, entry_hash: u64) {
        self.running_hash.add(entry_hash);
    }

    /// Returns the hash of what was applied.
    pub fn running_hash(&self) -> RunningHash {
        self.running_hash
    }

    /// Returns the feature level that every node of the cluster understands; 0 before anybody has said so.
    pub fn level(&self) -> u32 {
        self.level
    }

    /// Raises the level; never lowers it. Nodes that ran different versions so far begin to compare here.
    pub(crate) fn raise_level(&mut self, level: u32, index: LogIndex) -> Outcome {
        if level > self.level {
            if self.level < TURNS_LEVEL && level >= TURNS_LEVEL {
                self.separate_timers();
            }
            let pauses_ages = self.level < JOBS_2_LEVEL && level >= JOBS_2_LEVEL;
            self.level = level;
            if pauses_ages {
                self.pause_ages();
            }
            self.accounts.raise_level(level, self.queues.values_mut());
            // The gate has added the base of content ids to the index.
            self.running_hash = RunningHash {
                since: LogIndex(index.0.saturating_sub(self.hosting.root.base)),
                hash: 0,
            };
        }
        Outcome::Done
    }
}

/// Refuses a level that this program does not understand.
pub(crate) fn check_level(level: u32) -> Result<u32, DecodeError> {
    if level > level_max() {
        return Err(DecodeError::Level {
            level,
            max: level_max(),
        });
    }
    Ok(level)
}
