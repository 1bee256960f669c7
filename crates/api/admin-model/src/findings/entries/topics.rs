//! Findings about topics, their subscriptions and their archives.

use crate::english::{counted, duration, grouped};
use crate::findings::list::Finding;
use crate::findings::numbers::{Numbers, WebhookCause};
use crate::findings::page::ConsolePage;
use crate::findings::phrases::{Sentence, clause, drop_reason, variant};
use crate::findings::remedy::{command, on_queue, on_topic, option, plain};

declare_findings! {
    /// A subscription's queue does not exist.
    MissingQueue: "missing_queue", rank 450, runbook "deliveries-dropped" {
        sentence: |_, finding| blocked_subscription(finding)?,
        remedy: |finding| on_queue("queue create", finding).or_else(|| on_topic("sub list", finding)),
        check: "topics",
    }

    /// The policy or type of a subscription's queue rejects the topic.
    SubscriptionBlocked: "subscription_blocked", rank 460, runbook "deliveries-dropped" {
        sentence: |_, finding| blocked_subscription(finding)?,
        remedy: |finding| on_topic("sub list", finding),
        check: "topics",
    }

    /// A [restore](restore-rules.md#pauses) has paused webhooks or schedules of an account, and nobody has
    /// resumed them. Critical.
    RestorePaused: "restore_paused", rank 470, runbook "paused-by-a-restore" {
        sentence: |numbers| format!(
            "a restore has paused {} of its webhooks and schedules; resume them unless this is a trial",
            grouped(numbers.count?)
        ),
        remedy: |finding| Some(resume_restore(finding)),
    }

    /// A [replay](../guides/replay.md) failed in the last day, and no other has replaced it. Or a replay's
    /// `EndingPoint` has paused its subscription (`held` while that replay runs).
    ReplayStopped: "replay_stopped", rank 480, runbook "replay-stopped" {
        sentence: |_, finding| stopped_replay(finding)?,
        remedy: |finding| Some(command("ops show", &[finding.numbers.operation.as_deref()?], None)),
        page: ConsolePage::topic,
    }

    /// A topic's archive evicted messages in the last day, and begins later than its retention asks.
    ArchiveTrimmed: "archive_trimmed", rank 490, runbook "archive-trimmed" {
        sentence: |numbers| format!(
            "the archive reaches back {} instead of {}, for lack of quota, memory or disk space",
            duration(numbers.archived_seconds?),
            duration(numbers.retention_seconds?)
        ),
        remedy: |_| plain("tenant list"),
        page: ConsolePage::topic,
    }

    /// Three requests in a row to a webhook failed, or one was blocked. The last was within 15 minutes, or
    /// messages still wait.
    WebhookFailing: "webhook_failing", rank 640, runbook "webhooks-failing" {
        sentence: |numbers| failing_webhook(numbers)?,
        remedy: |finding| on_topic("sub list", finding),
        alert: "HoldfastWebhooksFailing",
        check: "webhooks",
    }

    /// A cluster or a deployment over Redis has no `server.public_url`, and a topic sends envelopes to a
    /// webhook (`held`).
    PublicUrlMissing: "public_url_missing", rank 740, runbook "webhooks-failing" {
        sentence: |_| "its envelopes may name a single node; set server.public_url to an address that \
            outlasts any node",
        check: "webhooks",
    }
}

fn blocked_subscription(finding: &Finding) -> Option<String> {
    let subscriber = finding.subject.queue.as_ref().or(finding.numbers.url.as_ref());
    let to = clause(" to ", subscriber);
    Some(format!("cannot deliver{to}: {}", drop_reason(&finding.numbers)?))
}

fn stopped_replay(Finding { subject, numbers, .. }: &Finding) -> Option<Sentence> {
    let subscriber = subject.queue.as_deref().unwrap_or("a webhook");
    if let Some(end) = &numbers.paused_since {
        let problem = format!("{subscriber} gets no new messages after the EndingPoint of its replay");
        return Some(variant(
            "paused",
            format!("{problem}; to resume it, replay from {end}"),
        ));
    }

    let reason = numbers.last_error.as_ref()?;
    Some(format!("the replay to {subscriber} failed: {reason}").into())
}

fn failing_webhook(numbers: &Numbers) -> Option<String> {
    let requests = counted(numbers.count?, "webhook request");
    let url = clause(" to ", numbers.url.as_ref());
    let reason = numbers.last_error.as_deref().unwrap_or(webhook(numbers.cause?));
    let waiting = numbers
        .waiting
        .map(|messages| format!("{} waiting", counted(messages, "message")));

    Some(format!(
        "{requests}{url} failed: {reason}{}",
        clause("; ", waiting)
    ))
}

const fn webhook(cause: WebhookCause) -> &'static str {
    match cause {
        WebhookCause::Rejected => "the endpoint returns an error",
        WebhookCause::Timeout => "the endpoint times out",
        WebhookCause::Blocked => "the address is not public; see topics.webhook_allow",
        WebhookCause::Failed => "the endpoint is unreachable",
    }
}

/// Returns the command that resumes a restore. The command names an account only if that account alone was restored.
fn resume_restore(finding: &Finding) -> String {
    let is_of_one_account = finding.numbers.backup.is_none() && finding.total <= 1;
    let only = match finding.subject.account.as_deref() {
        Some(account) if is_of_one_account => option("account", account),
        Some(_) | None => String::new(),
    };
    command(&format!("restore --resume{only}"), &[], None)
}
