//! Every cause for which an accepted message or job can disappear unprocessed. A test compares the list with the table
//! in `docs/reference/loss-rules.md`.

use serde::{Deserialize, Serialize};

/// Generates the variants and their names from one list, so that [`LossCause::ALL`] cannot miss a variant.
macro_rules! causes {
    ($($cause:ident: $name:literal, $meaning:literal;)+) => {
        /// The cause of a loss. Variants are stored by index, so a new variant must come last, with a new feature
        /// level.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum LossCause {
            $(#[doc = $meaning] $cause,)+
        }

        impl LossCause {
            /// All causes, in their stored order.
            pub const ALL: &[Self] = &[$(Self::$cause,)+];

            /// Returns the name of the cause in metrics and findings.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$cause => $name,)+
                }
            }
        }
    };
}

causes! {
    Expired: "expired", "A message or dead letter reached the retention of its queue.";
    Purged: "purged", "The message's queue was purged.";
    QueueDeleted: "queue_deleted", "The message's queue was deleted, possibly as part of a consumer group.";
    Unsubscribed: "unsubscribed", "The webhook that the message was waiting for was removed, perhaps with its topic.";
    Deleted: "deleted", "An operator deleted the message.";
    JobCancelled: "job_cancelled", "A job was cancelled.";
    JobDiscarded: "job_discarded", "A job was discarded, or a client took its message out of quarantine.";
    DeliveryNoQueue: "delivery_no_queue", "The queue of a subscription did not exist.";
    DeliveryDenied: "delivery_denied", "The policy of a subscribed queue refused the topic.";
    DeliveryInvalid: "delivery_invalid", "A subscribed queue could not accept the message.";
    WebhookFailed: "webhook_failed", "A webhook without a dead-letter queue failed its last retry.";
    ContentLost: "content_lost", "A message was removed because its stored content was damaged or gone.";
    TickMissed: "tick_missed", "A schedule skipped a late tick.";
    TickOverlap: "tick_overlap", "A schedule skipped a tick because of an earlier job.";
    LogRepaired: "log_repaired", "A repair dropped entries. This cause and the next two count events, because the number of lost messages is unknown.";
    ClusterRecovered: "cluster_recovered", "A cluster was recovered from one node, which may have lacked entries.";
    RedisLossAccepted: "redis_loss_accepted", "A partition continued after Redis had lost entries.";
    Evicted: "evicted", "A copy left a default queue that was never read, while its topic had other subscribers.";
    ScheduleDeleted: "schedule_deleted", "A schedule was deleted with its queue. This cause counts schedules.";
    InboxUnread: "inbox_unread", "A job ended with unread messages in its inbox. This cause counts these messages.";
    DroppedExpired: "dropped_expired", "Nobody returned a dropped message in the time for which it was kept.";
    DroppedEvicted: "dropped_evicted", "A dropped message made way for live messages.";
}
