//! Findings about topics, their subscriptions and their archives.

use crate::english::{counted, duration, grouped};
use crate::findings::entry::Age;
use crate::findings::list::Finding;
use crate::findings::numbers::{Numbers, WebhookCause};
use crate::findings::page::ConsolePage;
use crate::findings::phrases::clause;
use crate::findings::remedy::{command, on_queue, on_topic, option, plain};

declare_findings! {
    /// A subscription's queue does not exist
    MissingQueue {
        code: "missing_queue",
        rank: 450,
        runbook: "deliveries-dropped",
        condition: "A subscription's queue does not exist.",
        sentence: blocked_subscription,
        remedy: |finding| on_queue("queue create", finding).or_else(|| on_topic("sub list", finding)),
    }

    /// A subscription's queue rejects the topic's messages
    SubscriptionBlocked {
        code: "subscription_blocked",
        rank: 460,
        runbook: "deliveries-dropped",
        condition: "The policy or type of a subscription's queue rejects the topic.",
        sentence: blocked_subscription,
        remedy: |finding| on_topic("sub list", finding),
    }

    /// A topic dropped deliveries within the last day
    DeliveriesDropped {
        code: "deliveries_dropped",
        rank: 670,
        runbook: "deliveries-dropped",
        condition: "A topic dropped deliveries in the last day.",
        sentence: dropped_deliveries,
        alert: Some("HoldfastDeliveriesDropped"),
        remedy: |finding| on_topic("sub list", finding),
        age: Age::SinceLatest,
    }

    /// A restore has paused webhooks or schedules of the account, and nobody has resumed them
    RestorePaused {
        code: "restore_paused",
        rank: 470,
        runbook: "paused-by-a-restore",
        condition: "A [restore](restore-rules.md#pauses) has paused webhooks or schedules of an account, \
            and nobody has resumed them. Critical.",
        sentence: |Finding { numbers, .. }| {
            Some(format!(
                "a restore has paused {} of its webhooks and schedules; resume them unless this is a trial",
                grouped(numbers.count?)
            ))
        },
        remedy: |finding| Some(resume_restore(finding)),
    }

    /// A replay of the topic failed within the last day, or has paused its subscription
    ReplayStopped {
        code: "replay_stopped",
        rank: 480,
        runbook: "replay-stopped",
        condition: "A [replay](../guides/replay.md) failed in the last day, and no other has replaced it. \
            Or a replay's `EndingPoint` has paused its subscription (`held` while that replay runs).",
        sentence: stopped_replay,
        remedy: show_operation,
        page: ConsolePage::topic,
    }

    /// The topic's archive is shorter than its retention, because messages were evicted within the last day
    ArchiveTrimmed {
        code: "archive_trimmed",
        rank: 490,
        runbook: "archive-trimmed",
        condition: "A topic's archive evicted messages in the last day, and begins later than its \
            retention asks.",
        sentence: |finding| trimmed_archive(&finding.numbers),
        remedy: |_| plain("tenant list"),
        page: ConsolePage::topic,
    }

    /// Requests to a webhook of the topic fail
    WebhookFailing {
        code: "webhook_failing",
        rank: 640,
        runbook: "webhooks-failing",
        condition: "Three requests in a row to a webhook failed, or one was blocked. The last was within \
            15 minutes, or messages still wait.",
        sentence: |finding| failing_webhook(&finding.numbers),
        alert: Some("HoldfastWebhooksFailing"),
        remedy: |finding| on_topic("sub list", finding),
    }

    /// The URLs in a webhook's envelopes may name a single node, because server.public_url is not set
    PublicUrlMissing {
        code: "public_url_missing",
        rank: 740,
        runbook: "webhooks-failing",
        condition: "A cluster or a deployment over Redis has no `server.public_url`, and a topic sends \
            envelopes to a webhook (`held`).",
        sentence: |_| {
            let text = "its envelopes may name a single node; set server.public_url to an address that \
                outlasts any node";
            Some(text.into())
        },
    }
}

fn blocked_subscription(finding: &Finding) -> Option<String> {
    let to = clause(" to ", finding.subject.queue.as_ref());
    Some(format!("cannot deliver{to}: {}", obstacle(&finding.numbers)?))
}

fn dropped_deliveries(Finding { subject, numbers, .. }: &Finding) -> Option<String> {
    let to = clause(" to ", subject.queue.as_ref());
    Some(format!(
        "{}{to} dropped: {}",
        deliveries(numbers.count?),
        obstacle(numbers)?
    ))
}

fn deliveries(count: u64) -> String {
    let noun = if count == 1 { "delivery" } else { "deliveries" };
    format!("{} {noun}", grouped(count))
}

fn obstacle(numbers: &Numbers) -> Option<&str> {
    Some(match numbers.loss.as_deref()? {
        "delivery_denied" => "denied by its policy",
        "delivery_no_queue" => "the queue does not exist",
        "delivery_invalid" => "the queue does not accept this kind of message",
        "webhook_failed" => "the webhook failed every retry",
        other => other,
    })
}

fn stopped_replay(Finding { subject, numbers, .. }: &Finding) -> Option<String> {
    let subscriber = subject.queue.as_deref().unwrap_or("a webhook");
    Some(match &numbers.paused_since {
        Some(end) => format!(
            "{subscriber} gets no new messages after the EndingPoint of its replay; to resume it, replay from {end}"
        ),
        None => format!(
            "the replay to {subscriber} failed: {}",
            numbers.last_error.as_ref()?
        ),
    })
}

fn trimmed_archive(numbers: &Numbers) -> Option<String> {
    Some(format!(
        "the archive reaches back {} instead of {}, for lack of quota, memory or disk space",
        duration(numbers.archived_seconds?),
        duration(numbers.retention_seconds?)
    ))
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

fn show_operation(finding: &Finding) -> Option<String> {
    let id = finding.numbers.operation.as_deref()?;
    Some(command("ops show", &[id], None))
}
