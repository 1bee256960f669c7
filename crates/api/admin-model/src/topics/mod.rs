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
    BlockedBy, FilterScope, ListSubscriptions, QueueSuggestions, QueueSuggestionsQuery, Removal, Subscriber,
    SubscriberType, SubscriptionList, SubscriptionRow, SubscriptionsQuery, SuggestQueues,
};
pub use topic::{ListTopics, Topic, TopicList, TopicsQuery};
pub use webhook::{CreateWebhook, CreatedWebhook, NewWebhook, PendingSubscription, ResendConfirmation};

pub use crate::paths::TopicPath;
pub use crate::queues::SubscriptionState;
