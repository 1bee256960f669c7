//! Topics, their subscriptions, and the delivery results of published messages.

mod archive;
mod deliveries;
mod matches;
mod subscription;
mod topic;
mod webhook;

pub use archive::{SubscriptionReplay, TopicArchive};
pub use deliveries::{
    DeliveryCause, DeliveryFailure, DeliveryTotals, DeliveryVerdict, ListPublishes, MatchResult, PublishList,
    PublishRecord, PublishResult, PublishTotals,
};
pub use matches::{Match, MatchMessage, Matches, TestAttribute, TestMessage};
pub use subscription::{
    BlockedBy, FilterScope, ListSubscriptions, QueueSuggestions, QueueSuggestionsQuery, Subscriber,
    SubscriberType, SubscriptionList, SubscriptionRow, SubscriptionState, SubscriptionsQuery, SuggestQueues,
};
pub use topic::{ListTopics, Topic, TopicList, TopicsQuery};
pub use webhook::{CreateWebhook, CreatedWebhook, NewWebhook};

pub use crate::paths::TopicPath;
