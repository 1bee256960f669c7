//! Findings about queues and their messages.

use crate::english::{duration, grouped};
use crate::findings::entry::Age;
use crate::findings::list::Finding;
use crate::findings::numbers::Numbers;
use crate::findings::page::ConsolePage;
use crate::findings::phrases::{amount, clause, loss};
use crate::findings::remedy::{command, list_jobs, on_queue, plain};

declare_findings! {
    /// Messages are waiting, and there are no consumers
    Unread {
        code: "unread",
        rank: 550,
        runbook: "age-rising",
        condition: "Messages have been visible for 5 minutes, while none was received or in flight, no \
            long poll waited, and no limit or FIFO order held them back. With messages in flight, it takes \
            15 minutes without a receive, a delete or a renewed lease. A [periodic consumer](#progress) \
            has more time. Critical once the oldest has used half of the retention period.",
        sentence: |Finding { numbers, .. }| {
            Some(format!("no consumers, {} waiting{}", amount(numbers.visible, "message")?, expiry(numbers)))
        },
        alert: Some("HoldfastAgeRising"),
        remedy: |finding| on_queue("queue show", finding),
    }

    /// Messages are received, but not deleted
    Undeleted {
        code: "undeleted",
        rank: 560,
        runbook: "age-rising",
        condition: "For 5 minutes, no message was deleted and no workflow began to wait. Meanwhile, \
            deliveries failed or timed out over more than a minute, at least twice as often as there are \
            messages in flight. Also reported for a poison message: the oldest message is not a job, is 5 \
            minutes old and has been received 5 times, and messages still come back.",
        sentence: |_| Some("messages are being received but not deleted".into()),
        alert: Some("HoldfastAgeRising"),
        remedy: |finding| on_queue("peek", finding),
    }

    /// Consumers fall behind
    Growing {
        code: "growing",
        rank: 580,
        runbook: "age-rising",
        condition: "The backlog [clearly grows](#progress).",
        sentence: |Finding { numbers, .. }| {
            Some(format!(
                "backlog growing by {}/min, {} waiting",
                grouped(numbers.per_minute?),
                amount(numbers.visible, "message")?
            ))
        },
        alert: Some("HoldfastAgeRising"),
        remedy: |finding| on_queue("queue show", finding),
    }

    /// Work does not get done: nothing finishes, jobs keep snoozing, or consumers stay behind
    Stalled {
        code: "stalled",
        rank: 570,
        runbook: "work-stalled",
        condition: "[Work is not getting done](#progress): nothing finishes (`worker`, `jobs`), jobs keep \
            snoozing (`count`), or consumers stay behind (`behind_seconds`).",
        sentence: stalled,
        alert: Some("HoldfastWorkStalled"),
        remedy: list_jobs_or_show_queue,
    }

    /// Delivery is paused
    Paused {
        code: "paused",
        rank: 770,
        runbook: "age-rising",
        condition: "An operator or a restore has paused the queue (`held`).",
        sentence: |Finding { numbers, .. }| {
            Some(format!("paused, {} waiting", amount(numbers.visible, "message")?))
        },
        remedy: |finding| on_queue("queue resume", finding),
    }

    /// The oldest message has used three quarters of the retention period
    Expiring {
        code: "expiring",
        rank: 540,
        runbook: "messages-expiring",
        condition: "The oldest message has used three quarters of the retention period. Critical.",
        sentence: |Finding { numbers, .. }| {
            Some(format!("the oldest message expires in {}", duration(numbers.first_expires_in_seconds?)))
        },
        remedy: |finding| on_queue("queue show", finding),
    }

    /// Messages expired within the last day
    MessagesExpired {
        code: "messages_expired",
        rank: 660,
        runbook: "messages-expiring",
        condition: "Messages expired in the last day.",
        sentence: loss,
        alert: Some("HoldfastMessagesExpired"),
        remedy: |finding| on_queue("queue show", finding),
        age: Age::InSentence,
    }

    /// A FIFO message group waits behind a message that keeps failing, or whose consumer is silent
    GroupBlocked {
        code: "group_blocked",
        rank: 530,
        runbook: "group-blocked",
        condition: "A FIFO message group has waited 3 minutes behind a message that keeps failing, waits \
            for a retry or is quarantined, or 15 minutes behind one whose lease is not renewed. Only the \
            queue's 128 oldest messages are checked.",
        sentence: |Finding { numbers, age_seconds, .. }| {
            Some(format!(
                "group{} blocked for {}, {} waiting{}",
                clause(" ", numbers.group.as_ref()),
                duration(*age_seconds),
                amount(numbers.count, "message")?,
                blocking_head(numbers)
            ))
        },
        alert: Some("HoldfastGroupBlocked"),
        remedy: show_head,
        age: Age::InSentence,
    }

    /// Dead letters arrived within 10 minutes
    NewDeadLetters {
        code: "new_dead_letters",
        rank: 590,
        runbook: "dead-letters",
        condition: "Dead letters arrived in the last 10 minutes, the queue is not empty, and none has used \
            half of the retention period.",
        sentence: new_dead_letters,
        alert: Some("HoldfastDeadLetters"),
        remedy: |finding| on_queue("peek", finding),
    }

    /// A dead-letter queue holds messages, which will expire
    DeadLetters {
        code: "dead_letters",
        rank: 600,
        runbook: "dead-letters",
        condition: "A dead-letter queue holds messages that can expire. Critical once the oldest has used \
            half of the retention period.",
        sentence: |Finding { numbers, .. }| {
            Some(format!("{}{}", amount(numbers.count, "dead letter")?, expiry(numbers)))
        },
        remedy: |finding| on_queue("peek", finding),
    }

    /// Unprocessed messages or jobs were removed on request within the last day
    MessagesRemoved {
        code: "messages_removed",
        rank: 790,
        runbook: "messages-removed",
        condition: "Unprocessed messages or jobs were removed on request, or jobs ended with unread \
            messages, in the last day (`held`).",
        sentence: loss,
        remedy: |_| plain("audit"),
        page: page_of_removal,
        age: Age::InSentence,
    }
}

fn stalled(finding: &Finding) -> Option<String> {
    let numbers = &finding.numbers;
    let age = duration(finding.age_seconds);
    let waiting = amount(numbers.visible, "message")?;

    if let Some(seconds) = numbers.behind_seconds {
        return Some(format!(
            "{} behind, {waiting} waiting; add consumers",
            duration(seconds)
        ));
    }
    if let Some(count) = numbers.count {
        let jobs = if count == 1 { "job keeps" } else { "jobs keep" };
        return Some(format!(
            "{} {jobs} snoozing; none has finished for {age}",
            grouped(count)
        ));
    }

    let worker = numbers
        .worker
        .as_ref()
        .map_or("a worker".to_owned(), |name| format!("worker {name}"));
    let holder = match &numbers.jobs[..] {
        [] => String::new(),
        jobs => format!("; {worker} holds {}", jobs.join(", ")),
    };
    Some(format!(
        "nothing has finished for {age}, {waiting} waiting{holder}; if handlers hang, give them a timeout"
    ))
}

fn new_dead_letters(Finding { numbers, .. }: &Finding) -> Option<String> {
    let letters = amount(numbers.count, "new dead letter")?;
    let source = clause(" from ", numbers.source.as_ref());
    let total = clause(
        ", ",
        numbers.visible.map(|all| grouped(all) + " waiting in total"),
    );
    Some(format!(
        "{letters}{source} in the last 10 min{total}{}",
        expiry(numbers)
    ))
}

fn expiry(numbers: &Numbers) -> String {
    clause(
        "; the first expires in ",
        numbers.first_expires_in_seconds.map(duration),
    )
}

fn blocking_head(numbers: &Numbers) -> String {
    let code = numbers.error_code.as_ref();
    if numbers.job_state.as_deref() == Some("quarantined") {
        return format!("; its first job is quarantined{}", clause(" after ", code));
    }
    match amount(numbers.failures, "time") {
        Some(times) => format!("; its first message has failed {times}{}", clause(" with ", code)),
        None => String::new(),
    }
}

/// Returns the command that shows the first message of a blocked group.
fn show_head(finding: &Finding) -> Option<String> {
    let Finding { subject, numbers, .. } = finding;
    if numbers.job_state.is_some() {
        return list_jobs(finding);
    }

    let names = [subject.queue.as_deref()?, &numbers.sequence?.to_string()];
    Some(command("messages show", &names, subject.account_name()))
}

fn list_jobs_or_show_queue(finding: &Finding) -> Option<String> {
    match finding.numbers.job_state {
        Some(_) => list_jobs(finding),
        None => on_queue("queue show", finding),
    }
}

/// Returns the page of the topic whose subscription held the messages, or else the activity page.
fn page_of_removal(finding: &Finding) -> ConsolePage {
    match finding.subject.topic {
        Some(_) => ConsolePage::from_subject(finding),
        None => ConsolePage::new("activity", &[]),
    }
}
