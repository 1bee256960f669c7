//! Feature levels: the level that all nodes of a cluster support, and the level at which each rule takes effect.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use types::Timestamp;

use super::codec::DecodeError;

/// The highest feature level that this version of Holdfast implements.
pub const LEVEL: u32 = 27;

/// The highest feature level that this process supports. Upgrade tests lower the value.
static UNDERSTOOD: AtomicU32 = AtomicU32::new(LEVEL);

/// Returns the highest feature level that this process supports. A state with a higher level is rejected, and so is a
/// command that raises the level further.
pub fn level_max() -> u32 {
    UNDERSTOOD.load(Ordering::Relaxed)
}

/// Makes this process behave as an earlier version, for upgrade tests. Call this before reading any state.
pub fn act_as_version_of(level: u32) {
    UNDERSTOOD.store(level.min(LEVEL), Ordering::Relaxed);
}

/// The first feature level at which leases and delays never end early, not even by a fraction of a millisecond.
pub(crate) const WHOLE_TIMES_LEVEL: u32 = 3;

/// The first feature level at which a receive forwarded by another node is logged with an id, so that any node can
/// return its messages to the queue if the response is lost.
pub const NAMED_LEVEL: u32 = 4;

/// The first feature level with these rules:
///
/// - A dead-letter queue only gets messages from source queues that it allows.
/// - A changed deduplication scope takes effect.
/// - One oversized message fails the whole batch sent to a FIFO queue.
/// - An older receipt handle of a FIFO message is rejected as expired.
/// - A receipt handle of a deleted queue refers to no queue.
pub(crate) const CHANGED_RULES_LEVEL: u32 = 4;

/// The first feature level at which a tick removes expired receive attempt ids of FIFO queues.
pub(crate) const ATTEMPTS_LEVEL: u32 = 4;

/// The first feature level with these rules:
///
/// - Changing the delay of a FIFO queue takes no work per message.
/// - Background work has a budget per log entry instead of per command.
/// - A receive processes a limited number of timers before returning no messages.
/// - If the messages of a receive are returned to the queue, the receive attempt id is forgotten.
pub(crate) const BOUNDED_LEVEL: u32 = 5;

/// The first feature level at which messages carry jobs.
pub const JOBS_LEVEL: u32 = 6;

/// The first feature level with topics.
pub const TOPICS_LEVEL: u32 = 7;

/// The first feature level at which timers are processed round-robin across accounts, and all commands of a log entry
/// share one limit on processed timers.
pub(crate) const TURNS_LEVEL: u32 = 8;

/// The first feature level at which a log entry processes fewer timers (to keep entries fast), and all receives in an
/// entry share one limit on dead-lettered messages.
pub(crate) const SHORT_ENTRIES_LEVEL: u32 = 9;

/// The first feature level at which move tasks make progress while other accounts have a backlog of timers.
pub(crate) const TASK_TURNS_LEVEL: u32 = 11;

/// The first feature level with these rules:
///
/// - A queue's size limit does not apply to published messages.
/// - A publish lists the queues whose policies deny it.
/// - A topic counts its deleted subscriptions, and can have its own size limit.
/// - Filters can have wildcards.
pub const DELIVERY_LEVEL: u32 = 12;

/// The first feature level at which operators have personal tokens, and can move or delete selected messages.
pub const CONSOLE_LEVEL: u32 = 13;

/// The first feature level at which jobs have timeouts, backoffs, unique keys, progress, outputs, follow-ups, schedules
/// and limits, and expire only while they are due and unclaimed.
pub const JOBS_2_LEVEL: u32 = 14;

/// The first feature level at which a deployment can have several partitions.
pub const PARTITIONS_LEVEL: u32 = 15;

/// The first feature level at which a single account can be restored, and a partition that is missing from the
/// placement table can be attached.
pub const RECOVERY_LEVEL: u32 = 16;

/// The first feature level at which contents can be encrypted, secrets can be resealed, and backups are reported.
pub const KEYS_LEVEL: u32 = 17;

pub use job_core::{WORKERS_LEVEL, WORKFLOWS_2_LEVEL, WORKFLOWS_3_LEVEL, WORKFLOWS_LEVEL};

/// The first feature level at which the state records losses, and operators can run bulk actions on jobs or messages.
pub const DIAGNOSIS_LEVEL: u32 = 19;

/// The first feature level at which messages can move between a FIFO queue and a standard dead-letter queue, or the
/// reverse. Such a redrive policy is accepted only by a server that stands in for an SQS emulator.
pub(crate) const MIXED_TYPES_LEVEL: u32 = DIAGNOSIS_LEVEL;

/// The first feature level at which accounts have roles, and operators can sign in with an identity provider's claim.
pub const IDENTITY_LEVEL: u32 = 21;

/// The first feature level at which receipt handles consist of letters and digits.
pub const ALPHANUMERIC_HANDLES_LEVEL: u32 = 22;

/// The first feature level with these features:
///
/// - A single queue can be restored.
/// - The state records histories (a restore starts a new history), the seal key in use, and the creators of
///   credentials.
/// - User-supplied texts outside message contents are encrypted.
pub const RESTORES_LEVEL: u32 = 23;

/// The first feature level with these rules:
///
/// - A webhook's message that waits for a retry is delayed instead of in flight, and is dead-lettered when it expires.
/// - Copies in a default queue that was never read are evicted when their account needs the space.
/// - The queue of a consumer group records that its subscription had a filter.
/// - A consumer can renew or release a lease without overwriting a visibility timeout that somebody else has set.
/// - A move task passes over the messages that cannot return to a queue.
/// - Schedules that are deleted with their queue are recorded as losses.
pub const WEBHOOKS_LEVEL: u32 = 24;

/// The first feature level at which a topic can have an archive, and replay it to a subscription.
pub const ARCHIVE_LEVEL: u32 = 26;

/// The first feature level at which a deployment creates its first data key by default.
pub const SAFE_DEFAULTS_LEVEL: u32 = 27;

/// Rejects a feature level that this process does not support.
pub(crate) fn check_level(level: u32) -> Result<u32, DecodeError> {
    if level > level_max() {
        return Err(DecodeError::Level {
            level,
            max: level_max(),
        });
    }
    Ok(level)
}

/// Returns the end of a period of `seconds` that starts at `begun`.
///
/// The clock has whole milliseconds, so the real start may be almost 1 ms later. From [`WHOLE_TIMES_LEVEL`], 1 ms is
/// added so that the period never ends early.
pub(crate) fn ends_after(level: u32, begun: Timestamp, seconds: u32) -> Timestamp {
    let end = begun.plus_seconds(seconds);
    if level >= WHOLE_TIMES_LEVEL && seconds > 0 {
        end.plus(Duration::from_millis(1))
    } else {
        end
    }
}
