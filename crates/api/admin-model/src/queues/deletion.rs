//! The data that the deletion of a queue would destroy, and the deliveries that it would break.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::open_enum::OpenEnum;

/// The consequences of deleting a queue, apart from the loss of its messages
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
#[schemars(rename = "QueueDeletion")]
pub struct Deletion {
    /// The queues that would lose their dead-letter queue, and retry failing messages until those expire
    pub dead_letter_sources: NameList,
    /// The first 100 subscriptions that could no longer deliver to the queue
    pub subscriptions: Vec<QueueSubscription>,
    /// Number of such subscriptions
    pub subscriptions_total: usize,
    /// The schedules that would be deleted
    pub schedules: NameList,
    /// The queued, running, waiting and quarantined jobs that would be lost
    pub unfinished_jobs: u64,
}

/// The first names of a list, and the length of the whole list
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct NameList {
    /// At most 100, in alphabetical order
    pub names: Vec<String>,
    pub total: usize,
}

/// A subscription that delivers to a queue
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct QueueSubscription {
    pub topic: String,
    pub role: OpenEnum<SubscriptionRole>,
}

/// The purpose that a queue has for a subscription
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum SubscriptionRole {
    Subscriber,
    Group,
    Webhook,
    DeadLetters,
}

impl Deletion {
    /// The states of jobs that have not ended.
    pub const UNFINISHED_STATES: [&'static str; 4] = ["queued", "running", "waiting", "quarantined"];
}

impl NameList {
    /// Maximum number of entries in each list of a queue's document.
    pub const LISTED_MAX: usize = 100;

    /// Creates the list from all names, in any order.
    pub fn new(mut names: Vec<String>) -> Self {
        let total = names.len();
        names.sort_unstable();
        names.truncate(Self::LISTED_MAX);
        Self { names, total }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_that_is_cut_keeps_its_total() {
        let list = NameList::new(
            (0..=NameList::LISTED_MAX)
                .map(|number| number.to_string())
                .collect(),
        );
        assert_eq!(list.names.len(), NameList::LISTED_MAX);
        assert_eq!(list.total, NameList::LISTED_MAX + 1);
    }
}
