//! Describes the changes of queues, their limits and their schedules.

use std::time::Duration;

use auth::PROTECTION_SID;
use job_core::{Extras, JOB_KIND_ATTRIBUTE, Rule};
use queue_core::{
    AttributeChange, Command, JobLimits, JobTemplate, OperatorChange, QueueAttributes, QueueError, Rate,
    ScheduleChange, ScheduleDefinition, ScheduleStep, Texts,
};
use tokio::time::timeout;
use types::{FreeText, QueueKey};

use super::change::{AuditedChange, Differences, Values, counted, is_server_tag, start_detail};
use crate::handle::broker::Broker;
use crate::protocol::{BrokerError, QueueDescription, Write};

/// Maximum time that a write waits for the values that it replaces. After it, the note has only the new values.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// The state of a queue just before a destructive write, as far as the state could be read.
#[derive(Debug, Clone, Copy)]
pub(super) struct Inspected<'a> {
    pub(super) queue: Option<&'a QueueDescription>,
    pub(super) messages: Option<u64>,
    /// The names of the queue's schedules.
    pub(super) schedules: Option<&'a str>,
}

/// Returns whether [`describe`] may return a change for a command.
#[inline]
#[allow(
    clippy::wildcard_enum_match_arm,
    reason = "most commands are about messages, or come from the server"
)]
pub(super) fn is_described(command: &Command) -> bool {
    match command {
        Command::CreateQueue { .. }
        | Command::DeleteQueue { .. }
        | Command::SetQueueAttributes { .. }
        | Command::PurgeQueue { .. }
        | Command::StartMoveTask { .. }
        | Command::CancelMoveTask { .. }
        | Command::LimitJobs { .. }
        | Command::Schedule { .. } => true,
        Command::TagQueue { tags, .. } => !tags.iter().all(|(name, _)| is_server_tag(name)),
        Command::UntagQueue { keys, .. } => !keys.iter().all(|name| is_server_tag(name)),
        Command::Operate(change) => matches!(**change, OperatorChange::PauseQueue { .. }),
        _ => false,
    }
}

/// Returns the change that a write is about to make, or `None` if the write changes nothing.
#[allow(clippy::wildcard_enum_match_arm, reason = "`is_described` lists the commands")]
pub(super) async fn describe(broker: &Broker, write: &Write, before: Inspected<'_>) -> Option<AuditedChange> {
    if let Command::Operate(change) = &write.command
        && let OperatorChange::PauseQueue { key, is_paused } = &**change
    {
        let action = if *is_paused { "queue.pause" } else { "queue.resume" };
        let was_paused = read(broker.is_paused(key)).await.ok();
        return (was_paused != Some(*is_paused)).then(|| AuditedChange::new(action, key, String::new()));
    }

    let key = write.key.as_ref()?;
    match &write.command {
        Command::CreateQueue { attributes, tags, .. } => creation(broker, key, attributes, tags).await,
        Command::DeleteQueue { .. } => Some(removal("queue.delete", key, before)),
        Command::PurgeQueue { .. } => Some(removal("queue.purge", key, before)),
        Command::SetQueueAttributes { attributes, .. } => setting(key, before.queue, attributes),
        Command::TagQueue { tags, .. } => {
            let (old, mut new) = tags_of(broker, key).await;
            new.extend(tags.iter().cloned());
            tagging(key, &old, &new)
        }
        Command::UntagQueue { keys, .. } => {
            let (old, mut new) = tags_of(broker, key).await;
            new.retain(|name, _| !keys.contains(name));
            tagging(key, &old, &new)
        }
        Command::StartMoveTask {
            task, destination, ..
        } => {
            let to = destination
                .as_ref()
                .map_or("their source queues", |queue| queue.name.as_str());
            let detail = start_detail(&format!("to move messages to {to}"), task);
            Some(AuditedChange::new("move.start", key, detail))
        }
        Command::CancelMoveTask { task, .. } => {
            Some(AuditedChange::new("move.cancel", key, format!("task {task}")))
        }
        Command::LimitJobs { limits, .. } => limiting(broker, key, limits).await,
        Command::Schedule { change, .. } => scheduling(broker, key, change).await,
        _ => None,
    }
}

/// Runs a read with a timeout.
async fn read<T>(reading: impl Future<Output = Result<T, BrokerError>>) -> Result<T, BrokerError> {
    let read = timeout(READ_TIMEOUT, reading).await;
    read.unwrap_or(Err(BrokerError::Unknown))
}

async fn creation(
    broker: &Broker,
    key: &QueueKey,
    attributes: &[AttributeChange],
    tags: &[(Box<str>, Box<str>)],
) -> Option<AuditedChange> {
    let is_new = read(broker.find_queue(key.clone())).await.err()? == QueueError::NoSuchQueue.into();

    let defaults = QueueAttributes::defaults(key.name.is_fifo());
    let new = changed(&defaults, attributes);
    let mut differences = Differences::default();
    for ((name, default), (_, value)) in values(&defaults).iter().zip(&values(&new)) {
        // The server, not the caller, decides whether a new queue is encrypted.
        if value != default && *name != "SqsManagedSseEnabled" {
            differences.compare(name, None, value.as_deref());
        }
    }
    differences.compare_tags(&Texts::new(), &tags.iter().cloned().collect());

    if !is_new {
        differences.push("the queue may have existed".to_owned());
    }
    Some(AuditedChange::new("queue.create", key, differences.text()))
}

fn removal(action: &'static str, key: &QueueKey, before: Inspected<'_>) -> AuditedChange {
    let mut detail = match before.messages {
        Some(messages) => format!("{} deleted", counted(messages, "message")),
        None => "an unknown number of messages deleted".to_owned(),
    };
    detail.extend(
        before
            .schedules
            .map(|names| format!(", with the schedules {names}")),
    );
    AuditedChange::new(action, key, detail)
}

fn setting(
    key: &QueueKey,
    queue: Option<&QueueDescription>,
    attributes: &[AttributeChange],
) -> Option<AuditedChange> {
    let Some(queue) = queue else {
        let names: Vec<_> = attributes.iter().map(|change| change.name().as_str()).collect();
        return Some(AuditedChange::new("queue.set", key, names.join(", ")));
    };

    let old = &queue.attributes;
    let new = changed(old, attributes);
    let action = match (is_protected(old), is_protected(&new)) {
        (false, true) => "queue.protect",
        (true, false) => "queue.unprotect",
        (false, false) | (true, true) => "queue.set",
    };

    let mut differences = Differences::default();
    differences.compare_all(&values(old), &values(&new));
    (new != *old).then(|| AuditedChange::new(action, key, differences.text()))
}

fn changed(old: &QueueAttributes, changes: &[AttributeChange]) -> QueueAttributes {
    let mut new = old.clone();
    for change in changes {
        new.change(change);
    }
    new
}

fn is_protected(attributes: &QueueAttributes) -> bool {
    let label = format!("\"{PROTECTION_SID}\"");
    attributes
        .policy
        .as_ref()
        .is_some_and(|policy| policy.contains(&label))
}

/// Returns a queue's attributes under their SQS names.
fn values(attributes: &QueueAttributes) -> Values<14> {
    let number = |number: u32| Some(number.to_string());
    let text = |text: &Option<Box<str>>| text.as_deref().map(str::to_owned);
    let fifo = attributes.fifo.as_ref();
    let redrive = attributes.redrive_policy.as_ref().map(|policy| {
        let receives = counted(policy.max_receive_count.into(), "receive");
        format!("{} after {receives}", policy.dead_letter_queue.name)
    });

    [
        ("VisibilityTimeout", number(attributes.visibility_timeout_seconds)),
        ("DelaySeconds", number(attributes.delay_seconds)),
        (
            "MessageRetentionPeriod",
            number(attributes.message_retention_seconds),
        ),
        ("MaximumMessageSize", number(attributes.maximum_message_bytes)),
        (
            "ReceiveMessageWaitTimeSeconds",
            number(attributes.receive_wait_seconds),
        ),
        ("RedrivePolicy", redrive),
        ("KmsMasterKeyId", text(&attributes.kms_master_key_id)),
        (
            "KmsDataKeyReusePeriodSeconds",
            number(attributes.kms_reuse_seconds),
        ),
        (
            "SqsManagedSseEnabled",
            Some(attributes.sqs_managed_sse.to_string()),
        ),
        (
            "ContentBasedDeduplication",
            fifo.map(|fifo| fifo.content_based_deduplication.to_string()),
        ),
        (
            "DeduplicationScope",
            fifo.map(|fifo| format!("{:?}", fifo.deduplication_scope)),
        ),
        (
            "FifoThroughputLimit",
            fifo.map(|fifo| format!("{:?}", fifo.throughput_limit)),
        ),
        ("RedriveAllowPolicy", text(&attributes.redrive_allow_policy)),
        ("Policy", text(&attributes.policy)),
    ]
}

/// Returns two copies of a queue's tags: one to keep, and one to change.
async fn tags_of(broker: &Broker, key: &QueueKey) -> (Texts, Texts) {
    let queue = read(broker.describe_queue(key.clone())).await;
    let tags: Texts = queue.into_iter().flat_map(|queue| queue.tags).collect();
    (tags.clone(), tags)
}

fn tagging(key: &QueueKey, old: &Texts, new: &Texts) -> Option<AuditedChange> {
    let mut differences = Differences::default();
    differences.compare_tags(old, new);
    differences.change("queue.tag", key)
}

async fn limiting(broker: &Broker, key: &QueueKey, new: &JobLimits) -> Option<AuditedChange> {
    let old = read(broker.limits(key.clone()))
        .await
        .ok()
        .map(|status| status.limits);
    if old == Some(*new) {
        return None;
    }

    let action = if *new == JobLimits::default() {
        "limits.remove"
    } else {
        "limits.set"
    };
    let mut differences = Differences::default();
    differences.compare_all(&limit_values(&old.unwrap_or_default()), &limit_values(new));
    Some(AuditedChange::new(action, key, differences.text()))
}

fn limit_values(limits: &JobLimits) -> Values<5> {
    let number = |number: Option<u32>| number.map(|number| number.to_string());
    let rate = |rate: Option<Rate>| rate.map(|rate| format!("{} per {} s", rate.jobs, rate.per_seconds));

    [
        ("concurrency", number(limits.concurrency)),
        ("concurrency_per_group", number(limits.concurrency_per_group)),
        ("rate", rate(limits.rate)),
        ("rate_per_group", rate(limits.rate_per_group)),
        ("quarantine_seconds", number(limits.quarantine_seconds)),
    ]
}

async fn scheduling(broker: &Broker, key: &QueueKey, change: &ScheduleChange) -> Option<AuditedChange> {
    let old = read(broker.schedule(key.clone(), change.name.clone())).await.ok();
    let was_paused = old.as_ref().map(|old| old.is_paused);
    let old = old.as_ref().map(|old| &*old.definition);

    let (action, detail) = match &change.step {
        ScheduleStep::Put(new) if old != Some(&**new) => {
            ("schedule.set", schedule_changes(old, Some(&**new)))
        }
        ScheduleStep::Pause if was_paused != Some(true) => ("schedule.pause", String::new()),
        ScheduleStep::Resume if was_paused != Some(false) => ("schedule.resume", String::new()),
        ScheduleStep::Delete => ("schedule.delete", schedule_changes(old, None)),
        ScheduleStep::Put(_) | ScheduleStep::Pause | ScheduleStep::Resume | ScheduleStep::Advance(_) => {
            return None;
        }
    };
    Some(AuditedChange::new(
        action,
        &format!("{key}/{}", change.name),
        detail,
    ))
}

/// Describes the differences between two definitions of a schedule for the audit log. `None` is a missing schedule.
/// The job's payload, metadata and most options are not quoted.
pub fn schedule_changes(old: Option<&ScheduleDefinition>, new: Option<&ScheduleDefinition>) -> String {
    let mut differences = Differences::default();
    differences.compare_all(&schedule_values(old), &schedule_values(new));

    if let (Some(old), Some(new)) = (old, new) {
        let (old, new) = (&old.job, &new.job);
        let unquoted = |extras: &Extras| {
            let mut others = extras.clone();
            others.timeout_seconds = None;
            others
        };
        let has_new_options = old.group != new.group
            || unquoted(&old.job.extras) != unquoted(&new.job.extras)
            || old.job.spec.payload_version != new.job.spec.payload_version;

        for (name, has_changed) in [
            ("payload", old.body != new.body),
            ("metadata", !metadata(old).eq(metadata(new))),
            ("job options", has_new_options),
        ] {
            if has_changed {
                differences.push(format!("{name} changed"));
            }
        }
    }
    differences.text()
}

/// Returns the attributes of a schedule's job, without the attribute that holds the job's kind.
fn metadata(job: &JobTemplate) -> impl Iterator<Item = &(FreeText, FreeText)> {
    job.attributes
        .iter()
        .filter(|(name, _)| &**name != JOB_KIND_ATTRIBUTE)
}

fn schedule_values(definition: Option<&ScheduleDefinition>) -> Values<9> {
    let (cron, every) = match definition.map(|one| &one.timing.rule) {
        Some(Rule::Cron(expression)) => (Some(expression.to_string()), None),
        Some(Rule::Every(seconds)) => (None, Some(seconds.to_string())),
        None => (None, None),
    };
    let kind = definition.and_then(|one| one.job.job.spec.kind.as_ref());
    let paused = definition.and_then(|one| one.paused);
    let max_attempts = definition.and_then(|one| one.job.job.max_attempts);
    let timeout_seconds = definition.and_then(|one| one.job.job.extras.timeout_seconds);

    [
        ("cron", cron),
        ("every_seconds", every),
        ("timezone", definition.map(|one| one.timing.timezone.to_string())),
        ("kind", kind.map(ToString::to_string)),
        ("max_attempts", max_attempts.map(|count| count.to_string())),
        (
            "timeout_seconds",
            timeout_seconds.map(|seconds| seconds.to_string()),
        ),
        (
            "missed",
            definition.map(|one| format!("{:?}", one.missed).to_lowercase()),
        ),
        (
            "overlap",
            definition.map(|one| format!("{:?}", one.overlap).to_lowercase()),
        ),
        ("paused", paused.map(|is_paused| is_paused.to_string())),
    ]
}
