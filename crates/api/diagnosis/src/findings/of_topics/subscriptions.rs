//! Findings about subscriptions that cannot deliver, reported before any message is lost, and about the pauses of a
//! restore.

use admin_model::findings::FindingCode;
use queue_core::Obstacle;
use types::{QueueName, TenantId, TopicKey, WallTime};

use crate::findings::finding::{Finding, FindingLevel, FindingSubject, Numbers};

/// Returns the finding for a subscription that cannot deliver. `queue` is `None` if the queue's name must stay private.
pub fn of_subscription(
    topic: &TopicKey,
    queue: Option<&QueueName>,
    obstacle: Obstacle,
    now: WallTime,
) -> Finding {
    let (code, loss) = match obstacle {
        Obstacle::QueueMissing => (FindingCode::MissingQueue, "delivery_no_queue"),
        Obstacle::Denied => (FindingCode::SubscriptionBlocked, "delivery_denied"),
        Obstacle::QueueType | Obstacle::NeedsEnvelope => {
            (FindingCode::SubscriptionBlocked, "delivery_invalid")
        }
    };

    let subject = FindingSubject {
        account: Some(topic.tenant),
        topic: Some(topic.name.to_string()),
        queue: queue.map(ToString::to_string),
        ..FindingSubject::default()
    };
    let numbers = Numbers {
        loss: Some(loss.to_owned()),
        ..Numbers::default()
    };

    Finding::new((code, FindingLevel::Warning), subject, now, numbers)
}

/// Returns the finding for a topic whose envelopes may name a single node of several. The level is `held`, because the
/// address may just as well be that of a load balancer.
pub fn of_missing_public_url(topic: &TopicKey, now: WallTime) -> Finding {
    let subject = FindingSubject {
        account: Some(topic.tenant),
        topic: Some(topic.name.to_string()),
        ..FindingSubject::default()
    };

    let kind = (FindingCode::PublicUrlMissing, FindingLevel::Held);
    Finding::new(kind, subject, now, Numbers::default())
}

/// Returns the finding for an account in which a restore has paused `count` webhooks and schedules. `backup` is set if
/// the whole deployment was restored.
pub fn of_restore_pauses(account: TenantId, count: u64, backup: Option<&str>, now: WallTime) -> Finding {
    let subject = FindingSubject {
        account: Some(account),
        ..FindingSubject::default()
    };
    let numbers = Numbers {
        count: Some(count),
        backup: backup.map(str::to_owned),
        ..Numbers::default()
    };

    let kind = (FindingCode::RestorePaused, FindingLevel::Critical);
    Finding::new(kind, subject, now, numbers)
}
