//! The representation of a queue in lists and events.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::outlook::QueueOutlook;
use super::subscription_state::SubscriptionState;
use crate::open_enum::OpenEnum;

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct Queue {
    #[serde(flatten)]
    pub stats: QueueStats,
    /// The partition of the queue's account, if there are several partitions
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partition: Option<u32>,
    /// Whether another queue or a subscription uses this queue as its dead-letter queue
    pub is_dead_letter_queue: bool,
    /// Whether the queue is protected from purge and delete
    pub protected: bool,
    /// The type of subscriber, if the queue belongs to a consumer group or a webhook
    pub subscriber: Option<OpenEnum<Subscriber>>,
    /// The state of the webhook's subscription, if the queue belongs to a webhook
    #[serde(skip_serializing_if = "Option::is_none")]
    pub webhook_state: Option<OpenEnum<SubscriptionState>>,
    /// Messages sent per second over the last 10 to 20 seconds; null in the first second after a start
    pub sent_per_second: Option<f64>,
    pub received_per_second: Option<f64>,
    pub deleted_per_second: Option<f64>,
    pub outlook: QueueOutlook,
    /// Seconds for which the oldest due message has waited; null if no message is due. Delayed and in-flight messages
    /// are not due, nor are waiting and quarantined jobs
    pub oldest_due_age_seconds: Option<f64>,
    /// The acceptable wait of a due message, from the tag `holdfast:max-wait-seconds`; absent if none is set
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_wait_seconds: Option<u64>,
    /// Absent if the queue has no jobs
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting_jobs: Option<WaitingJobs>,
    /// Attempts of jobs that failed or timed out, since this node started
    pub failed_attempts_total: u64,
    /// Leases that ended without a report or a delete, since this node started
    pub expired_leases_total: u64,
    /// The queue's own messages in its dead-letter queue, without those of other queues; null if there is no dead-letter queue
    pub dead_letters: Option<u64>,
    /// Long polls that are waiting on the queue; null on a node that is not the leader
    pub listeners: Option<u32>,
    /// Time at which a message was last received; null if this node knows of no receive
    pub last_received: Option<String>,
    /// Seconds since `last_received`
    pub last_received_seconds: Option<u64>,
    /// The caller that paused the queue; null if the queue is not paused, or the audit log does not go back that far
    pub paused_by: Option<String>,
    /// The history of visible messages; only included if `history` was requested
    #[serde(skip_serializing_if = "Option::is_none")]
    pub history: Option<QueueLine>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct QueueStats {
    pub account: String,
    /// The name of the account, if it is managed
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    pub name: String,
    #[serde(rename = "type")]
    pub kind: OpenEnum<QueueType>,
    pub state: OpenEnum<QueueState>,
    pub visible: u64,
    pub in_flight: u64,
    pub delayed: u64,
    /// Live messages that wait behind a replay into this FIFO queue, and are in no other count; absent if there are none
    #[serde(skip_serializing_if = "Option::is_none")]
    pub withheld: Option<u64>,
    pub bytes: u64,
    pub oldest_age_seconds: Option<f64>,
    pub sent_total: u64,
    pub received_total: u64,
    pub deleted_total: u64,
    pub dead_letter_queue: Option<String>,
    pub retention_seconds: u32,
    /// Background jobs by state; absent if the queue has none
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub jobs: BTreeMap<String, u64>,
}

impl QueueStats {
    /// Returns the number of the queue's quarantined jobs, wherever their messages are.
    pub fn quarantined(&self) -> u64 {
        self.jobs.get("quarantined").copied().unwrap_or(0)
    }

    /// Returns the number of delayed messages that are not quarantined jobs. Without a dead-letter queue, a quarantined
    /// job stays in its own queue, where SQS's counters include the job as delayed.
    pub fn delayed_without_quarantined(&self) -> u64 {
        if self.dead_letter_queue.is_some() {
            return self.delayed;
        }
        self.delayed.saturating_sub(self.quarantined())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum QueueType {
    Standard,
    Fifo,
}

/// The delivery state of a queue. A paused queue accepts messages, but does not deliver them
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum QueueState {
    Ok,
    Paused,
}

/// The type of subscriber for which a topic created a queue
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Subscriber {
    Group,
    Webhook,
}

/// Numbers of queued and waiting jobs, by wait reason
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct WaitingJobs {
    /// Jobs that wait for a worker, or are held back by a pause or a limit
    pub due: u64,
    /// Jobs that wait for their delay or their run_at
    pub scheduled: u64,
    /// Jobs that wait for their next attempt
    pub retrying: u64,
    /// Jobs that wait for a worker that supports their kind and payload version
    pub unsupported: u64,
    pub snoozed: u64,
    /// Workflows that wait for a time, a signal, their children, or capacity in the account
    pub sleeping: u64,
}

/// The history of a queue's visible messages, oldest point first; the last point is the present
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct QueueLine {
    pub step_seconds: u64,
    pub visible: Vec<Option<u64>>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct SampleTime {
    /// Time at which the statistics were sampled
    pub sampled: String,
    /// Seconds since `sampled`
    pub sample_age_seconds: f64,
}

impl SampleTime {
    /// Returns the older of two sample times, or `other` on a tie, so that a fold can start from the default value.
    pub fn or_older(self, other: Self) -> Self {
        if other.sample_age_seconds >= self.sample_age_seconds {
            other
        } else {
            self
        }
    }
}
