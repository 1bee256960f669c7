//! Findings about the dropped messages that a partition keeps, and about the messages and jobs that it lost in the last
//! day: one finding for each cause and each account, queue or topic.

use std::collections::BTreeMap;

use admin_model::findings::FindingCode;
use queue_core::{LossCause, LossSite, RecentLoss, WEBHOOK_QUEUE_PREFIX};
use types::QueueKey;

use super::finding::{Finding, FindingLevel, FindingSubject, Numbers};
use super::of_topics::webhooks::reported_url;
use crate::samples::Sample;

/// Returns the findings about dropped messages that are kept. The findings have no start time of their own.
pub(super) fn of_kept(sample: &Sample) -> Vec<Finding> {
    // The webhooks of one topic have the same subject, so a finding has a URL only if all its messages share it.
    let mut counts = BTreeMap::<(FindingSubject, LossCause), (u64, Option<String>)>::new();
    for (site, cause, count) in sample.losses.kept() {
        let url = webhook_url(site, sample);
        let entry = counts.entry((subject(site, sample), cause));
        let (sum, shared_url) = entry.or_insert_with(|| (0, url.clone()));

        *sum += count;
        if *shared_url != url {
            *shared_url = None;
        }
    }

    let mut findings = Vec::new();
    for ((subject, cause), (count, url)) in counts {
        // The messages of a removed webhook have nowhere to return to.
        let has_source = subject.queue.is_some() || subject.topic.is_some();
        let level = if has_source {
            FindingLevel::Warning
        } else {
            FindingLevel::Held
        };

        let numbers = Numbers {
            loss: Some(cause.name().to_owned()),
            count: Some(count),
            kept: Some(true),
            url,
            ..Numbers::default()
        };
        findings.push(Finding::new(
            (FindingCode::MessagesDropped, level),
            subject,
            sample.wall,
            numbers,
        ));
    }
    findings
}

pub(super) fn of_losses(sample: &Sample) -> impl Iterator<Item = Finding> {
    sample
        .losses
        .recent(sample.at)
        .filter_map(|loss| finding(loss, sample))
}

fn finding(loss: RecentLoss<'_>, sample: &Sample) -> Option<Finding> {
    let (code, mut level) = kind(loss.cause)?;
    let subject = subject(loss.site, sample);

    // The kept messages of a removed webhook raise no alert, and neither does their end.
    let is_of_removed_webhook =
        loss.site.queue.is_some() && subject.queue.is_none() && subject.topic.is_none();
    if is_of_removed_webhook && matches!(loss.cause, LossCause::DroppedExpired | LossCause::DroppedEvicted) {
        level = FindingLevel::Held;
    }

    let schedules = if loss.cause == LossCause::ScheduleDeleted {
        sample.losses.deleted_schedules(loss.site, sample.at)
    } else {
        Vec::new()
    };
    let numbers = Numbers {
        loss: Some(loss.cause.name().to_owned()),
        count: (code != FindingCode::WritesLost).then_some(loss.count),
        kept: (code == FindingCode::MessagesDropped).then_some(false),
        url: webhook_url(loss.site, sample),
        schedules: schedules.into_iter().map(ToString::to_string).collect(),
        ..Numbers::default()
    };

    Some(Finding::new(
        (code, level),
        subject,
        sample.to_wall_time(loss.last),
        numbers,
    ))
}

/// Returns the code and level for a cause of loss, or `None` if the cause has no finding. A loss that a user requested
/// or configured has the level `held` (deliberate), so that no alert fires.
const fn kind(cause: LossCause) -> Option<(FindingCode, FindingLevel)> {
    use FindingLevel::{Held, Warning};
    Some(match cause {
        LossCause::Expired
        | LossCause::DeliveryNoQueue
        | LossCause::DeliveryDenied
        | LossCause::DeliveryInvalid
        | LossCause::WebhookFailed
        | LossCause::DroppedExpired
        | LossCause::DroppedEvicted => (FindingCode::MessagesDropped, Warning),
        LossCause::ContentLost => (FindingCode::ContentsLost, Warning),
        LossCause::Purged
        | LossCause::QueueDeleted
        | LossCause::Unsubscribed
        | LossCause::Deleted
        | LossCause::JobCancelled
        | LossCause::JobDiscarded
        | LossCause::InboxUnread => (FindingCode::MessagesRemoved, Held),
        LossCause::TickMissed | LossCause::TickOverlap | LossCause::ScheduleDeleted => {
            (FindingCode::RunsSkipped, Held)
        }
        LossCause::LogRepaired | LossCause::ClusterRecovered | LossCause::RedisLossAccepted => {
            (FindingCode::WritesLost, Held)
        }
        // Nobody reads the queue, and the topic's other subscribers have their own copies.
        LossCause::Evicted => return None,
    })
}

/// Returns the URL of the webhook in whose queue a loss happened, as long as the subscription exists.
fn webhook_url(site: &LossSite, sample: &Sample) -> Option<String> {
    let key = QueueKey {
        tenant: site.account?,
        name: site.queue.clone()?,
    };
    let (_, subscription) = sample.webhook(&key)?;
    Some(reported_url(&subscription.endpoint))
}

/// Returns the finding's subject for the account, queue or topic in which a loss happened.
///
/// The name of a webhook's queue is secret, so the subject names the topic instead, as long as the subscription exists.
fn subject(site: &LossSite, sample: &Sample) -> FindingSubject {
    let mut queue = site.queue.clone();
    let of_webhook = queue.take_if(|name| name.as_str().starts_with(WEBHOOK_QUEUE_PREFIX));
    let topic = site.topic.as_ref().or_else(|| {
        let (tenant, name) = site.account.zip(of_webhook)?;
        let (topic, _) = sample.topics(sample.queue(&QueueKey { tenant, name })?).next()?;
        Some(topic)
    });

    FindingSubject {
        account: site.account,
        queue: queue.as_ref().map(ToString::to_string),
        topic: topic.map(ToString::to_string),
        ..FindingSubject::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOSS_RULES: &str = include_str!("../../../../../docs/reference/loss-rules.md");

    #[test]
    fn the_loss_rules_list_every_cause_with_its_findings() {
        let table = LOSS_RULES
            .lines()
            .skip_while(|line| !line.starts_with("| cause |"));
        let mut listed = Vec::new();
        for row in table.skip(2).take_while(|line| line.starts_with('|')) {
            let cells: Vec<_> = row.split('|').map(|cell| cell.trim_matches([' ', '`'])).collect();
            for before in cells[3].split_terminator("`, `") {
                let code: FindingCode = serde_json::from_value(before.into()).unwrap();
                assert_eq!(code.name(), before);
            }
            listed.push([cells[1], cells[4], cells[5]]);
        }
        let known = LossCause::ALL.iter().map(|cause| match kind(*cause) {
            Some((code, level)) => [cause.name(), code.name(), level.name()],
            None => [cause.name(), "", ""],
        });
        assert_eq!(listed, known.collect::<Vec<_>>());
    }
}
