//! The details of a finding, from which the finding's message and its translations are built.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::credential::ExpiringCredential;

// Each finding code sets only a few of these fields.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Numbers {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub visible: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub in_flight: Option<u64>,
    /// Seconds until the oldest message reaches the end of the retention period
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_expires_in_seconds: Option<u64>,
    /// Increase in visible messages per minute; absent while their number falls
    #[serde(skip_serializing_if = "Option::is_none")]
    pub per_minute: Option<u64>,
    /// Number of messages, jobs, requests, keys or other items that the finding is about; for `throttled`, per second
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// The queue that the dead letters came from, if there is only one such queue
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The dead-letter queue that cannot be used
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dead_letter_queue: Option<String>,
    /// Number of blocked groups in the queue; absent if they were not counted
    #[serde(skip_serializing_if = "Option::is_none")]
    pub blocked_groups: Option<u64>,
    /// True if the dead-letter queue exists, but its RedriveAllowPolicy excludes the queue
    #[serde(skip_serializing_if = "Option::is_none")]
    pub excluded: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub free_bytes: Option<u64>,
    /// Seconds until the disk is full at the current rate, or until the certificate or credential expires
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seconds_left: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sync_millis: Option<f64>,
    /// Usage of a limit, or bytes of memory
    #[serde(skip_serializing_if = "Option::is_none")]
    pub used: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<FindingLimit>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<WebhookCause>,
    /// The URL of the webhook. Credentials and the query are masked; for a viewer, so is the path
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The status or error of the last failed request to the webhook, or the reason that a replay failed, in English
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,
    /// Number of messages that wait for the webhook
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting: Option<u64>,
    /// A shared resource, as in docs/reference/resources.md
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resource: Option<String>,
    /// The option that raises the resource's capacity, or that names the certificate
    #[serde(skip_serializing_if = "Option::is_none")]
    pub option: Option<String>,
    /// The option that raises the limit of one account or address
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_option: Option<String>,
    /// Number of requests that the resource rejected within the last minute
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refusals: Option<u64>,
    /// The file in which the node saved the dropped entries
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// Seconds by which a clock is ahead; negative if the clock is behind
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ahead_seconds: Option<i64>,
    /// The numbers in the Redis hash tags of the orphaned logs
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tags: Option<Vec<u32>>,
    /// Seconds since the last backup was reported; absent if no backup was reported
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup_age_seconds: Option<u64>,
    /// The id of the backup from which the whole deployment was restored
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// The cause for which messages were or will be dropped or lost, as in docs/reference/loss-rules.md
    #[serde(skip_serializing_if = "Option::is_none")]
    pub loss: Option<String>,
    /// Whether the dropped messages are kept in the queue `holdfast.dropped`; otherwise they are lost
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kept: Option<bool>,
    /// The names of up to 10 schedules that were deleted with the queue; `count` includes the others. A name repeats if
    /// its schedule was deleted more than once
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub schedules: Vec<String>,
    /// The blocked message group
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// The sequence number of the message that blocks the group
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sequence: Option<u64>,
    /// Number of failed deliveries of the blocking message
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failures: Option<u64>,
    /// The kind of the jobs
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// The code of the jobs' last error
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_code: Option<String>,
    /// Seconds for which the oldest due message has waited, if that is too long
    #[serde(skip_serializing_if = "Option::is_none")]
    pub behind_seconds: Option<u64>,
    /// The acceptable wait that is set on the queue, in seconds
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_wait_seconds: Option<u64>,
    /// The worker that runs the oldest running job of the queue, or of `group`
    #[serde(skip_serializing_if = "Option::is_none")]
    pub worker: Option<String>,
    /// The ids of up to 3 jobs that this worker runs
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub jobs: Vec<String>,
    /// The state of the jobs. With the queue, `kind` and `error_code`, the state selects these jobs in the job list
    #[serde(skip_serializing_if = "Option::is_none")]
    pub job_state: Option<String>,
    /// Duration for which finished jobs are remembered
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remembered_seconds: Option<u64>,
    /// Seconds for which the archive should keep a message
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention_seconds: Option<u64>,
    /// Seconds that the archive reaches back
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archived_seconds: Option<u64>,
    /// The id of the replay, as in the list of operations
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operation: Option<String>,
    /// The `EndingPoint` since which the subscription receives no new messages
    #[serde(skip_serializing_if = "Option::is_none")]
    pub paused_since: Option<String>,
    /// The name of an issuer of tokens
    #[serde(skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
    /// Number of roles that use the issuer, and so cannot be assumed on the node
    #[serde(skip_serializing_if = "Option::is_none")]
    pub roles: Option<u64>,
    /// Number of operators that use the issuer, and so cannot sign in on the node
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operators: Option<u64>,
    /// The reason that the responding node has no link to this node
    #[serde(skip_serializing_if = "Option::is_none")]
    pub link_fault: Option<LinkFault>,
    /// The round-trip time from the node to a majority of the cluster
    #[serde(skip_serializing_if = "Option::is_none")]
    pub round_trip_millis: Option<f64>,
    /// The address of the other node in a conflict
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credential: Option<Box<ExpiringCredential>>,
    /// The ids of the missing seal keys, where the ids are known
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub seal_keys: BTreeSet<String>,
}

/// Formats seal key ids as a noun phrase for use in a message, such as "the seal keys A and B".
pub fn seal_keys_text(ids: &BTreeSet<String>) -> String {
    let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
    match ids[..] {
        [] => "a seal key of unknown id".to_owned(),
        [id] => format!("the seal key {id}"),
        _ => format!("the seal keys {}", ids.join(" and ")),
    }
}

/// The reason that a node has no link to a member of the cluster
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum LinkFault {
    NameUnresolved,
    EmptyNode,
    OtherNode,
    OtherCluster,
    Refused,
    #[serde(other)]
    NoAnswer,
}

impl LinkFault {
    /// Describes the fault in a clause that can follow the member's address.
    pub const fn words(self) -> &'static str {
        match self {
            Self::NameUnresolved => "the name does not resolve",
            Self::EmptyNode => "an empty node answers there",
            Self::OtherNode => "another node answers there",
            Self::OtherCluster => "a node of another cluster answers there",
            Self::Refused => "the node there refuses the link",
            Self::NoAnswer => "nothing answers there",
        }
    }
}

/// A quota of an account
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FindingLimit {
    Queues,
    Messages,
    Bytes,
    InFlight,
    #[serde(other)]
    Other,
}

/// The reason that the last request to a webhook failed
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum WebhookCause {
    Rejected,
    Timeout,
    Blocked,
    #[serde(other)]
    Failed,
}
