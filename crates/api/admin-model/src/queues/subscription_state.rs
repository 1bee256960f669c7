//! The state of a subscription, which the documents of topics and of webhooks' queues share.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `blocked` has a queue that rejects every message; `failing` is a webhook whose last request failed; `pending` is not confirmed yet; `unsupported` has a protocol that gets no messages; `seal_key_missing` is a webhook whose secret cannot be decrypted; `paused` has a paused queue; `replay_paused` gets no new messages after the end of a replay; `suspended` belongs to a suspended account
// The states are declared from the least to the most severe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum SubscriptionState {
    Ok,
    Unsupported,
    Paused,
    Pending,
    ReplayPaused,
    Failing,
    Suspended,
    SealKeyMissing,
    Blocked,
    QueueMissing,
}
