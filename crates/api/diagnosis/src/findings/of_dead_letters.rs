//! Findings about dead-letter queues that cannot take messages.

use admin_model::findings::FindingCode;
use types::{QueueName, TopicKey, WallTime};

use super::finding::{Finding, FindingLevel, FindingSubject, Numbers};
use crate::samples::{Sample, SampledQueue};

const KIND: (FindingCode, FindingLevel) = (FindingCode::DeadLetterQueueUnusable, FindingLevel::Warning);

/// Returns the finding for a queue whose dead-letter queue is missing, is the queue itself, or excludes the queue.
pub fn of_redrive_policy(queue: &SampledQueue, sample: &Sample) -> Option<Finding> {
    let key = queue.view.key();
    let target = &queue.view.attributes().redrive_policy.as_ref()?.dead_letter_queue;

    let other = if target == key { None } else { sample.queue(target) };
    if other.is_some_and(|other| other.view.attributes().admits(key)) {
        return None;
    }

    let numbers = Numbers {
        dead_letter_queue: Some(target.name.to_string()),
        excluded: other.is_some().then_some(true),
        ..Numbers::default()
    };
    Some(Finding::new(
        KIND,
        FindingSubject::from_queue(key),
        sample.wall,
        numbers,
    ))
}

/// Returns the finding for a topic with a subscription whose dead-letter queue `missing` does not exist.
pub fn of_subscription_dead_letters(topic: &TopicKey, missing: &QueueName, now: WallTime) -> Finding {
    let subject = FindingSubject {
        account: Some(topic.tenant),
        topic: Some(topic.name.to_string()),
        ..FindingSubject::default()
    };
    let numbers = Numbers {
        dead_letter_queue: Some(missing.to_string()),
        ..Numbers::default()
    };

    Finding::new(KIND, subject, now, numbers)
}
