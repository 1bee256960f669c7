//! The named limits and defaults for jobs, schedules and workflows.

use std::ops::RangeInclusive;

/// Number of failed attempts after which a job is quarantined, unless the job or its queue sets another limit.
pub const MAX_ATTEMPTS_DEFAULT: u16 = 10;
/// Valid range of a job's `max_attempts`.
pub const MAX_ATTEMPTS: RangeInclusive<u16> = 1..=1_000;
/// Number of consecutive worker crashes after which a job is quarantined.
pub const CRASHES_MAX: u8 = 3;
/// Number of consecutive crashes after which a job is claimed alone, so that another crash does not affect other jobs.
pub const CRASHES_ALONE: u8 = 2;
/// Number of consecutive times that workers must report a job as unsupported before the job is quarantined.
pub const UNSUPPORTED_MAX: u8 = 10;
/// Minimum time for which workers must keep reporting a job as unsupported before the job is quarantined.
pub const UNSUPPORTED_GRACE_SECONDS: u32 = 24 * 3_600;
/// Delay after a worker reports a job as unsupported, below feature level 21. From that level on, the delay grows like
/// the default backoff.
pub const UNSUPPORTED_SECONDS: u32 = 30;
/// Maximum number of attempts, including crashes, since a job was last replayed or made workflow progress. Below
/// feature level 21, snoozed and unsupported deliveries count too.
pub const DELIVERIES_MAX: u32 = 1_000;
/// Default delay after the first failed attempt. Each further delay is twice as long.
pub const BACKOFF_SECONDS: u32 = 5;
/// Maximum delay of the default backoff.
pub const BACKOFF_SECONDS_MAX: u32 = 15 * 60;
/// Maximum factor between two consecutive backoff delays.
pub const BACKOFF_FACTOR_MAX: u32 = 100;
/// Maximum delay that a backoff, a failure or a snooze may request.
pub const WAIT_SECONDS_MAX: u32 = 7 * 24 * 3_600;
/// Maximum time by which a job can be scheduled ahead.
pub const DELAY_SECONDS_MAX: u32 = 400 * 24 * 3_600;
/// Valid range of the timeout of an attempt.
pub const TIMEOUT_SECONDS: RangeInclusive<u32> = 1..=30 * 24 * 3_600;
/// Longest unique key.
pub const UNIQUE_KEY_BYTES_MAX: usize = 256;
/// Longest text of a progress report.
pub const PROGRESS_TEXT_BYTES_MAX: usize = 256;
/// Maximum number of schedules per queue.
pub const SCHEDULES_MAX: u32 = 10_000;
/// Maximum size of a schedule's payload and metadata, which are kept in memory.
pub const SCHEDULE_JOB_BYTES_MAX: usize = 16 << 10;
/// Longest cron expression.
pub const CRON_BYTES_MAX: usize = 256;
/// Valid range of a schedule's interval.
pub const EVERY_SECONDS: RangeInclusive<u32> = 1..=400 * 24 * 3_600;
/// Length of the timestamp suffix, such as `-20261231T060000Z`, that is appended to a schedule's name to form a job id.
pub const TICK_SUFFIX_BYTES: usize = 17;
/// Maximum delay after which a tick (scheduled run) still runs, for a schedule that skips missed ticks.
pub const TICK_LATE_SECONDS_MAX: u32 = 60;
/// Maximum number of missed ticks that a schedule catches up on. The newest ticks are run.
pub const CATCH_UP_TICKS_MAX: usize = 1_000;
/// Longest outage whose missed ticks a schedule still runs. After a longer gap only the newest tick runs, because a
/// wrong clock is more likely than such an outage.
pub const CATCH_UP_SECONDS_MAX: u32 = 100 * 24 * 3_600;
/// Size of a wall clock step above which a schedule treats the step as a clock jump, which may be reversed later.
pub const CLOCK_JUMP_SECONDS: u32 = 10 * 60;
/// Maximum number of already processed time spans that a schedule stores. Each clock jump can add a span.
pub const SPANS_MAX: usize = 8;
/// Number of a job's earliest events that are always kept.
pub const FIRST_EVENTS: usize = 8;
/// Maximum number of events that a job keeps: the first [`FIRST_EVENTS`], and then the newest.
pub const EVENTS_MAX: usize = 64;
/// Maximum length of a failure message. A longer message is truncated.
pub const ERROR_BYTES_MAX: usize = 256;
/// Maximum number of earlier failures that an unfinished job keeps in addition to its last failure. The newest are
/// kept.
pub const EARLIER_ERRORS_MAX: usize = 9;
/// Maximum total length of the codes and messages of a job's earlier failures.
pub const EARLIER_ERRORS_BYTES_MAX: usize = 1_024;
/// Maximum length of an error's type name. A longer name is truncated.
pub const ERROR_TYPE_BYTES_MAX: usize = 128;
/// Maximum length of a stack trace. A longer trace is truncated.
pub const STACK_BYTES_MAX: usize = 4_096;
/// Longest output of a job, result of a step or value of a signal.
pub const OUTPUT_BYTES_MAX: usize = 1 << 20;
/// Maximum total length of a job's step results and signal values. Each delivery reads all of these values.
pub const VALUE_BYTES_MAX: u64 = 64 << 20;
/// Memory used per output, for the output's slot and the location of its content.
pub const OUTPUT_SLOT_BYTES: usize = 96;
/// Maximum number of follow-up jobs that one successful job can submit.
pub const FOLLOW_UPS_MAX: usize = 100;
/// Time for which an ended job is kept, capacity permitting. Duplicate submissions are detected during this time.
pub const REMEMBERED_SECONDS: u32 = 14 * 24 * 3_600;
/// Maximum number of jobs that one claim can request.
pub const CLAIM_JOBS_MAX: u32 = 100;
/// Size budget for a claim's response: once ten jobs are claimed, more are added only while their total content is
/// within this size.
pub const CLAIM_BYTES: u64 = 4 << 20;
/// Maximum number of queues in one claim.
pub const CLAIM_QUEUES_MAX: usize = 16;
/// Valid range for both a queue's concurrency limit and a rate limit's number of jobs per window.
pub const LIMITED_JOBS: RangeInclusive<u32> = 1..=1_000_000;
/// Valid range of the window length of a rate limit.
pub const RATE_SECONDS: RangeInclusive<u32> = 1..=24 * 3_600;
/// Maximum number of quarantined jobs that bulk replays inspect in one command.
pub const REPLAY_STEPS_MAX: u32 = 256;
/// Maximum number of groups in the summary of a quarantine.
pub const GROUPS_MAX: usize = 1_000;
/// Maximum number of entries in each of a queue's failure tables: failing kinds, error codes, unsupported kinds, and
/// quarantine codes.
pub const CAUSES_MAX: usize = 32;
/// Partition-wide budget of failure table entries. Above this total, each table grows only to [`CAUSES_MIN`] entries.
pub const LEDGER_CAUSES_MAX: usize = 4_096;
/// Number of entries that each failure table can always have, regardless of the entries of other queues.
pub const CAUSES_MIN: usize = 2;
/// Maximum number of steps and children that one call can add.
pub const PARTS_PER_CALL_MAX: usize = 100;
/// Maximum number of children per job.
pub const CHILDREN_MAX: u32 = 10_000;
/// Maximum total number of steps, signals, timers and pending waits per job. The outcomes of gathers (waits for groups
/// of children) do not count.
pub const OTHER_PARTS_MAX: u32 = 1_000;
/// Maximum number of signals per job. From feature level 23 on, a signal that the job is waiting for is accepted beyond
/// this limit.
pub const SIGNALS_MAX: u32 = 100;
/// Maximum number of ancestors of a child job.
pub const DEPTH_MAX: u8 = 8;
/// Maximum number of workflow parts in one page of a listing.
pub const PARTS_PER_PAGE_MAX: usize = 1_000;
/// Maximum number of workflow cleanup steps per command, such as cancelling a child or freeing a part after the parent
/// is cancelled or gone.
pub const CHORES_MAX: u32 = 256;
/// Maximum number of a succeeded job's workflow parts that one command evicts to free capacity.
pub const FORGOTTEN_PARTS_MAX: usize = 1_000;
/// Maximum number of unfinished steps for which a job stores attempts, a checkpoint or an announcement.
pub const STEP_STATES_MAX: usize = 1_000;
/// Maximum total length of the checkpoints of a job's unfinished steps, which are kept in memory.
pub const STEP_CHECKPOINT_BYTES_MAX: usize = 256 << 10;
/// Size of a job's unfinished steps above which a claim returns the job alone, which bounds the size of the response.
pub const SHARED_CLAIM_STEP_BYTES_MAX: usize = 4 << 10;
/// Maximum number of pending waits that a claim names.
pub const CLAIMED_WAITS_MAX: usize = 16;
/// Maximum number of running steps that one heartbeat announces. Further steps are ignored.
pub const RUNNING_STEPS_MAX: usize = 100;
/// Maximum number of channels and signals that one select names.
pub const SELECTED_SOURCES_MAX: usize = 100;
/// Maximum number of unread messages in a job's inbox.
pub const UNREAD_MESSAGES_MAX: u32 = 1_000;
/// Number of message ids that a job's inbox remembers. The newest are kept.
pub const SEND_IDS_MAX: usize = 256;
/// Maximum number of path changes that a job stores. Further changes are ignored.
pub const PATH_CHANGES_MAX: usize = 16;
/// Number of cancellations of children that a job remembers, for a restore of the children's queue. The newest are kept.
pub const CANCELLED_GROUPS_MAX: usize = 64;

/// The range of a job's `expires_seconds`, and of a queue's `quarantine_seconds`.
pub const LIFETIME_SECONDS: RangeInclusive<u32> = 1..=400 * 24 * 3_600;
/// Timeout of a failure hook. The job's own timeout was chosen for other work.
pub const HOOK_TIMEOUT_SECONDS: u32 = 300;
/// Maximum number of kinds for which a claim declares failure hooks one by one.
pub const HOOK_KINDS_MAX: usize = 256;
/// Maximum time for which a failing job is hidden after a receiver without its hook has passed over it.
pub const HOOK_PASS_SECONDS_MAX: u32 = 30;
