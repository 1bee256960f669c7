//! Findings about queues and their messages.

use crate::english::{duration, grouped};
use crate::findings::entry::Age;
use crate::findings::list::{Finding, FindingLevel};
use crate::findings::numbers::Numbers;
use crate::findings::page::ConsolePage;
use crate::findings::phrases::{Sentence, amount, clause, drop_reason, loss, variant};
use crate::findings::remedy::{command, list_jobs, on_queue, on_topic, option, plain};

/// The reserved name of an account's queue of dropped messages.
const DROPPED_QUEUE: &str = "holdfast.dropped";

declare_findings! {
    /// The oldest due message has waited longer than the queue's [acceptable wait](#acceptable-wait).
    WaitExceeded: "wait_exceeded", rank 545, runbook "wait-exceeded" {
        sentence: |numbers| format!(
            "the oldest message has waited {}, over the acceptable {}; {} waiting{}",
            duration(numbers.behind_seconds?),
            duration(numbers.max_wait_seconds?),
            amount(numbers.visible, "message")?,
            holder(numbers)
        ),
        remedy: list_jobs_or_show_queue,
        alert: "HoldfastWaitExceeded",
    }

    /// Messages have been visible for 5 minutes, while none was received or in flight, no long poll waited,
    /// and no limit or FIFO order held them back. With messages in flight, it takes 15 minutes without a
    /// receive, a delete or a renewed lease. A [periodic consumer](#progress) has more time. Critical once
    /// the oldest has used half of the retention period.
    Unread: "unread", rank 550, runbook "age-rising" {
        sentence: |numbers| format!(
            "no consumers, {} waiting{}",
            amount(numbers.visible, "message")?,
            expiry(numbers)
        ),
        remedy: |finding| on_queue("queue show", finding),
        alert: "HoldfastAgeRising",
    }

    /// For 5 minutes, no message was deleted and no workflow began to wait. Meanwhile, deliveries failed or
    /// timed out over more than a minute, at least twice as often as there are messages in flight. Also
    /// reported for a poison message: the oldest message is not a job, is 5 minutes old and has been received
    /// 5 times, and messages still come back.
    Undeleted: "undeleted", rank 560, runbook "age-rising" {
        sentence: |_| "messages are being received but not deleted",
        remedy: |finding| on_queue("peek", finding),
        alert: "HoldfastAgeRising",
    }

    /// The backlog [clearly grows](#progress).
    Growing: "growing", rank 580, runbook "age-rising" {
        sentence: |numbers| growing(numbers)?,
        remedy: list_jobs_or_show_queue,
        alert: "HoldfastAgeRising",
    }

    /// [Work is not getting done](#progress): nothing finishes (`worker`, `jobs`), jobs keep snoozing
    /// (`count`), or consumers stay behind (`behind_seconds`).
    Stalled: "stalled", rank 570, runbook "work-stalled" {
        sentence: |_, finding| stalled(finding)?,
        remedy: list_jobs_or_show_queue,
        alert: "HoldfastWorkStalled",
    }

    /// An operator or a restore has paused the queue (`held`).
    Paused: "paused", rank 770, runbook "age-rising" {
        sentence: |numbers| format!("paused, {} waiting", amount(numbers.visible, "message")?),
        remedy: |finding| on_queue("queue resume", finding),
    }

    /// The oldest message has used three quarters of the retention period. Critical.
    Expiring: "expiring", rank 540, runbook "messages-expiring" {
        sentence: |numbers| format!(
            "the oldest message expires in {}",
            duration(numbers.first_expires_in_seconds?)
        ),
        remedy: |finding| on_queue("queue show", finding),
    }

    /// The server gave up on messages, because they expired or could not be delivered. With `kept`, they
    /// can be [returned](../guides/dead-letters.md#recover-dropped-messages), and the finding lasts until they
    /// are returned or deleted. Otherwise they were lost in the last day. `held` for a removed webhook or an
    /// ended job.
    MessagesDropped: "messages_dropped", rank 660, runbook "messages-dropped" {
        sentence: |_, finding| dropped(finding)?,
        remedy: return_dropped,
        page: page_of_dropped,
        age: Age::InSentence,
        alert: "HoldfastMessagesDropped",
    }

    /// A FIFO message group has waited 3 minutes behind a message that keeps failing, waits for a retry or is
    /// quarantined, or 15 minutes behind one whose lease is not renewed. Only the queue's 128 oldest messages
    /// are checked.
    GroupBlocked: "group_blocked", rank 530, runbook "group-blocked" {
        sentence: |_, finding| blocked_group(finding)?,
        remedy: remedy_for_head,
        age: Age::InSentence,
        alert: "HoldfastGroupBlocked",
    }

    /// The dead-letter queue of a queue or subscription does not exist. Or a queue is its own dead-letter
    /// queue, or the `RedriveAllowPolicy` of its dead-letter queue excludes it (`excluded`).
    DeadLetterQueueUnusable: "dead_letter_queue_unusable", rank 525, runbook "dead-letter-queue-unusable" {
        sentence: |_, finding| unusable_dead_letter_queue(finding)?,
        remedy: show_dead_letter_setting,
    }

    /// Dead letters arrived in the last 10 minutes, the queue is not empty, and none has used half of the
    /// retention period.
    NewDeadLetters: "new_dead_letters", rank 590, runbook "dead-letters" {
        sentence: |numbers| format!(
            "{}{} in the last 10 min{}{}",
            amount(numbers.count, "new dead letter")?,
            clause(" from ", numbers.source.as_ref()),
            clause(", ", numbers.visible.map(|all| grouped(all) + " waiting in total")),
            expiry(numbers)
        ),
        remedy: |finding| on_queue("peek", finding),
        alert: "HoldfastDeadLetters",
    }

    /// A dead-letter queue holds messages that can expire. Critical once the oldest has used half of the
    /// retention period.
    DeadLetters: "dead_letters", rank 600, runbook "dead-letters" {
        sentence: |numbers| format!("{}{}", amount(numbers.count, "dead letter")?, expiry(numbers)),
        remedy: |finding| on_queue("peek", finding),
    }

    /// Unprocessed messages or jobs were removed on request, or jobs ended with unread messages, in the last
    /// day (`held`).
    MessagesRemoved: "messages_removed", rank 790, runbook "messages-removed" {
        sentence: |_, finding| loss(finding)?,
        remedy: remedy_of_removal,
        page: page_of_removal,
        age: Age::InSentence,
    }
}

fn growing(numbers: &Numbers) -> Option<Sentence> {
    let waiting = format!(
        "{} waiting{}",
        amount(numbers.visible, "message")?,
        holder(numbers)
    );

    Some(match numbers.per_minute.map(grouped) {
        Some(rate) => format!("backlog growing by {rate}/min, {waiting}").into(),
        None => variant("falling", format!("backlog has begun to fall, {waiting}")),
    })
}

fn stalled(finding: &Finding) -> Option<Sentence> {
    let numbers = &finding.numbers;
    let age = duration(finding.age_seconds);
    let waiting = amount(numbers.visible, "message")?;
    let holder = holder(numbers);

    if let Some(lag) = numbers.behind_seconds.map(duration) {
        let advice = if holder.is_empty() {
            "; add consumers"
        } else {
            holder.as_str()
        };
        let text = format!("{lag} behind, {waiting} waiting{advice}");
        return Some(variant("behind", text));
    }
    if let Some(jobs) = amount(numbers.count, "job") {
        let verb = if numbers.count == Some(1) { "keeps" } else { "keep" };
        let text = format!("{jobs} {verb} snoozing; none has finished for {age}");
        return Some(variant("snoozing", text));
    }

    let problem = format!("nothing has finished for {age}, {waiting} waiting{holder}");
    Some((problem + "; if handlers hang, give them a timeout").into())
}

fn unusable_dead_letter_queue(finding: &Finding) -> Option<Sentence> {
    let Finding { subject, numbers, .. } = finding;
    let name = numbers.dead_letter_queue.as_ref()?;
    let effect = "so failing messages are never set aside";

    Some(if subject.topic.is_some() {
        let text = format!("the dead-letter queue {name} of a subscription does not exist");
        variant("subscription", text)
    } else if subject.queue.as_ref() == Some(name) {
        variant("itself", format!("it is its own dead-letter queue, {effect}"))
    } else if numbers.excluded == Some(true) {
        let text = format!("its dead-letter queue {name} does not allow it as a source, {effect}");
        variant("excluded", text)
    } else {
        format!("its dead-letter queue {name} does not exist, {effect}").into()
    })
}

fn show_dead_letter_setting(finding: &Finding) -> Option<String> {
    on_topic("sub list", finding).or_else(|| on_queue("queue show", finding))
}

/// Names the worker and the jobs that keep other work waiting, if they are known.
fn holder(numbers: &Numbers) -> String {
    if numbers.jobs.is_empty() {
        return String::new();
    }

    let jobs = numbers.jobs.join(", ");
    let group = clause(", which blocks group ", numbers.group.as_ref());
    match &numbers.worker {
        Some(worker) => format!("; worker {worker} holds {jobs}{group}"),
        None => format!("; a worker holds {jobs}{group}"),
    }
}

fn expiry(numbers: &Numbers) -> String {
    clause(
        "; the first expires in ",
        numbers.first_expires_in_seconds.map(duration),
    )
}

fn dropped(finding: &Finding) -> Option<Sentence> {
    let Finding { subject, numbers, .. } = finding;
    let reason = drop_reason(numbers)?;

    // A subject with a topic is shown by the topic's name.
    let subscriber = subject.topic.as_ref().and(subject.queue.as_ref());
    let messages = amount(numbers.count, "message")? + &clause(" for ", subscriber);

    Some(if numbers.kept != Some(true) {
        let age = duration(finding.age_seconds);
        variant(
            "lost",
            format!("{messages} dropped: {reason}; lost for good {age} ago"),
        )
    } else if finding.level == FindingLevel::Held {
        let advice = "kept with nowhere to return to, so a move needs --to QUEUE";
        variant("no_source", format!("{messages} dropped: {reason}; {advice}"))
    } else {
        format!("{messages} dropped: {reason}; kept, and can be returned").into()
    })
}

/// Returns the command that returns kept messages to their source, or that lists them if they have none.
fn return_dropped(finding: &Finding) -> Option<String> {
    let Finding { subject, numbers, .. } = finding;
    if numbers.kept != Some(true) {
        return on_topic("sub list", finding).or_else(|| on_queue("queue show", finding));
    }

    // The name of a webhook's queue is secret, so only the cause selects a webhook's messages.
    let from = subject.queue.as_deref().map(|queue| option("from", queue));
    let search = from.unwrap_or_default() + &option("cause", numbers.loss.as_deref()?);

    let verb = if finding.level == FindingLevel::Held {
        format!("peek {DROPPED_QUEUE}{search}")
    } else {
        format!("messages move {DROPPED_QUEUE}{search} --wait")
    };
    Some(command(&verb, &[], Some(subject.account_name()?)))
}

fn page_of_dropped(finding: &Finding) -> ConsolePage {
    match (finding.numbers.kept, finding.subject.account_name()) {
        (Some(true), Some(account)) => ConsolePage::new("queues", &[account, DROPPED_QUEUE])
            .with("source", finding.subject.queue.as_deref())
            .with("cause", finding.numbers.loss.as_deref()),
        _ => ConsolePage::from_subject(finding),
    }
}

fn blocked_group(finding: &Finding) -> Option<Sentence> {
    let numbers = &finding.numbers;
    let code = numbers.error_code.as_ref();
    let groups = numbers.blocked_groups.filter(|groups| *groups > 1);
    let among = groups.map(|groups| format!(" (one of {})", grouped(groups)));
    let problem = format!(
        "group{}{} blocked for {}, {} waiting",
        clause(" ", numbers.group.as_ref()),
        among.unwrap_or_default(),
        duration(finding.age_seconds),
        amount(numbers.count, "message")?
    );

    Some(if numbers.job_state.as_deref() == Some("quarantined") {
        let cause = format!("its first job is quarantined{}", clause(" after ", code));
        variant("quarantined", format!("{problem}; {cause}"))
    } else if let Some(times) = amount(numbers.failures, "time") {
        let cause = format!("its first message has failed {times}{}", clause(" with ", code));
        variant("failing", format!("{problem}; {cause}"))
    } else {
        problem.into()
    })
}

/// Returns the command that deletes the first message of a blocked group if that message keeps failing, and otherwise
/// the command that shows the message.
fn remedy_for_head(finding: &Finding) -> Option<String> {
    let Finding { subject, numbers, .. } = finding;
    if numbers.job_state.is_some() {
        return list_jobs(finding);
    }

    let names = [subject.queue.as_deref()?, &numbers.sequence?.to_string()];
    let verb = if numbers.failures.is_some_and(|failures| failures > 0) {
        "messages delete --in-flight"
    } else {
        "messages show"
    };
    Some(command(verb, &names, subject.account_name()))
}

fn list_jobs_or_show_queue(finding: &Finding) -> Option<String> {
    match finding.numbers.job_state {
        Some(_) => list_jobs(finding),
        None => on_queue("queue show", finding),
    }
}

fn is_about_inbox(finding: &Finding) -> bool {
    finding.numbers.loss.as_deref() == Some("inbox_unread")
}

/// Returns the command that shows who removed the messages. Nobody removed unread messages, so their command lists the
/// jobs that still have them.
fn remedy_of_removal(finding: &Finding) -> Option<String> {
    if is_about_inbox(finding) {
        on_queue("jobs list --unread", finding)
    } else {
        plain("audit")
    }
}

/// Returns the page of the jobs or the topic that held the messages, or else the activity page.
fn page_of_removal(finding: &Finding) -> ConsolePage {
    if is_about_inbox(finding) {
        return ConsolePage::list("jobs", finding).with("unread", Some("true"));
    }
    match finding.subject.topic {
        Some(_) => ConsolePage::from_subject(finding),
        None => ConsolePage::new("activity", &[]),
    }
}
