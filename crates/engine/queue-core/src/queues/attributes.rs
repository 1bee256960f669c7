//! Queue attributes: their names on the wire, their values, and changes to them.
//!
//! Each change is one variant with its value, so a stored command lists exactly the attributes that the client passed.
//! A new attribute is a new variant at the end of the enum. The API crate parses the text form.

use std::fmt;

use serde::{Deserialize, Serialize};
use types::QueueKey;

/// The dead-letter settings for messages that are received too often.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RedrivePolicy {
    /// The dead-letter queue. The queue is looked up by name when needed, so it may not exist.
    pub dead_letter_queue: QueueKey,
    /// Number of times that a message may be received before moving to the dead-letter queue.
    pub max_receive_count: u32,
}

/// The scope within which a deduplication id must be unique.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeduplicationScope {
    /// In the whole queue.
    Queue,
    /// Within each message group.
    MessageGroup,
}

/// The unit to which the throughput quota of a FIFO queue applies. The value is only stored and returned, because
/// Holdfast has no such quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum FifoThroughputLimit {
    /// The whole queue.
    PerQueue,
    /// Each message group.
    PerMessageGroupId,
}

/// One attribute that a client passed, with its value. `None` removes the attribute.
///
/// Stored in commands: variants are only ever added, at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AttributeChange {
    /// Seconds for which a received message stays invisible.
    VisibilityTimeout(u32),
    /// Seconds for which a sent message stays invisible.
    DelaySeconds(u32),
    /// Seconds for which a message is kept.
    MessageRetentionPeriod(u32),
    /// Maximum message size in bytes.
    MaximumMessageSize(u32),
    /// Seconds that a receive waits for messages by default.
    ReceiveMessageWaitTimeSeconds(u32),
    /// The access policy, as JSON text.
    Policy(Option<Box<str>>),
    /// The dead-letter queue and the maximum receive count.
    RedrivePolicy(Option<RedrivePolicy>),
    /// The queues that may use this queue as their dead-letter queue, as JSON text.
    RedriveAllowPolicy(Option<Box<str>>),
    /// The KMS key. Only stored and returned.
    KmsMasterKeyId(Option<Box<str>>),
    /// Seconds for which a KMS data key is reused. Only stored and returned.
    KmsDataKeyReusePeriodSeconds(u32),
    /// Whether SQS-managed encryption is enabled. Only stored and returned.
    SqsManagedSseEnabled(bool),
    /// Whether the hash of a body is its deduplication id.
    ContentBasedDeduplication(bool),
    /// The scope within which a deduplication id must be unique.
    DeduplicationScope(DeduplicationScope),
    /// The unit to which the throughput quota applies.
    FifoThroughputLimit(FifoThroughputLimit),
    /// A compare-and-swap of the access policy. Rejected if the current policy differs from `from`, so that neither of
    /// two concurrent changes is lost.
    PolicyFrom {
        /// The policy that the caller read.
        from: Option<Box<str>>,
        /// The new policy.
        to: Option<Box<str>>,
    },
}

impl AttributeChange {
    /// Returns the total length of the change's text values.
    pub(crate) fn text_bytes(&self) -> usize {
        let length = |text: &Option<Box<str>>| text.as_ref().map_or(0, |text| text.len());
        if let Self::Policy(text) | Self::RedriveAllowPolicy(text) | Self::KmsMasterKeyId(text) = self {
            length(text)
        } else if let Self::PolicyFrom { from, to } = self {
            length(from) + length(to)
        } else {
            0
        }
    }
}

/// The name of an attribute, as in SQS.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum AttributeName {
    VisibilityTimeout,
    DelaySeconds,
    MessageRetentionPeriod,
    MaximumMessageSize,
    ReceiveMessageWaitTimeSeconds,
    Policy,
    RedrivePolicy,
    RedriveAllowPolicy,
    KmsMasterKeyId,
    KmsDataKeyReusePeriodSeconds,
    SqsManagedSseEnabled,
    ContentBasedDeduplication,
    DeduplicationScope,
    FifoThroughputLimit,
}

impl AttributeName {
    /// Returns the name on the wire.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::VisibilityTimeout => "VisibilityTimeout",
            Self::DelaySeconds => "DelaySeconds",
            Self::MessageRetentionPeriod => "MessageRetentionPeriod",
            Self::MaximumMessageSize => "MaximumMessageSize",
            Self::ReceiveMessageWaitTimeSeconds => "ReceiveMessageWaitTimeSeconds",
            Self::Policy => "Policy",
            Self::RedrivePolicy => "RedrivePolicy",
            Self::RedriveAllowPolicy => "RedriveAllowPolicy",
            Self::KmsMasterKeyId => "KmsMasterKeyId",
            Self::KmsDataKeyReusePeriodSeconds => "KmsDataKeyReusePeriodSeconds",
            Self::SqsManagedSseEnabled => "SqsManagedSseEnabled",
            Self::ContentBasedDeduplication => "ContentBasedDeduplication",
            Self::DeduplicationScope => "DeduplicationScope",
            Self::FifoThroughputLimit => "FifoThroughputLimit",
        }
    }
}

impl fmt::Display for AttributeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The attributes that only FIFO queues have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FifoAttributes {
    /// Whether the hash of a body is its deduplication id.
    pub content_based_deduplication: bool,
    /// The deduplication scope that is reported to clients, which may differ from `effective_scope`.
    pub deduplication_scope: DeduplicationScope,
    /// The deduplication scope in effect. Below feature level 11, the scope set at creation stays in effect despite
    /// later changes.
    pub effective_scope: DeduplicationScope,
    /// The unit to which the throughput quota applies.
    pub throughput_limit: FifoThroughputLimit,
}

/// All attributes of a queue that a client can set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueAttributes {
    /// Seconds for which a received message stays invisible.
    pub visibility_timeout_seconds: u32,
    /// Seconds for which a sent message stays invisible.
    pub delay_seconds: u32,
    /// Seconds for which a message is kept.
    pub message_retention_seconds: u32,
    /// Maximum message size in bytes.
    pub maximum_message_bytes: u32,
    /// Seconds that a receive waits for messages by default.
    pub receive_wait_seconds: u32,
    /// The access policy, as JSON text.
    pub policy: Option<Box<str>>,
    /// The dead-letter queue and the maximum receive count.
    pub redrive_policy: Option<RedrivePolicy>,
    /// The queues that may use this queue as their dead-letter queue, as JSON text.
    pub redrive_allow_policy: Option<Box<str>>,
    /// The KMS key.
    pub kms_master_key_id: Option<Box<str>>,
    /// Seconds for which a KMS data key is reused.
    pub kms_reuse_seconds: u32,
    /// Whether SQS-managed encryption is enabled.
    pub sqs_managed_sse: bool,
    /// The FIFO attributes; `None` on a standard queue.
    pub fifo: Option<FifoAttributes>,
}

impl QueueAttributes {
    /// The default value of `KmsDataKeyReusePeriodSeconds`.
    pub const KMS_REUSE_SECONDS_DEFAULT: u32 = 300;

    /// Returns the default attributes of a new queue.
    pub fn defaults(is_fifo: bool) -> Self {
        Self {
            visibility_timeout_seconds: 30,
            delay_seconds: 0,
            message_retention_seconds: types::limits::RETENTION_SECONDS_DEFAULT,
            maximum_message_bytes: 1_048_576,
            receive_wait_seconds: 0,
            policy: None,
            redrive_policy: None,
            redrive_allow_policy: None,
            kms_master_key_id: None,
            kms_reuse_seconds: Self::KMS_REUSE_SECONDS_DEFAULT,
            sqs_managed_sse: true,
            fifo: is_fifo.then_some(FifoAttributes {
                content_based_deduplication: false,
                deduplication_scope: DeduplicationScope::Queue,
                effective_scope: DeduplicationScope::Queue,
                throughput_limit: FifoThroughputLimit::PerQueue,
            }),
        }
    }

    /// Applies one change. A FIFO-only change has no effect on a standard queue; the API rejects such a change earlier.
    pub fn change(&mut self, change: &AttributeChange) {
        match change {
            AttributeChange::VisibilityTimeout(seconds) => self.visibility_timeout_seconds = *seconds,
            AttributeChange::DelaySeconds(seconds) => self.delay_seconds = *seconds,
            AttributeChange::MessageRetentionPeriod(seconds) => self.message_retention_seconds = *seconds,
            AttributeChange::MaximumMessageSize(bytes) => self.maximum_message_bytes = *bytes,
            AttributeChange::ReceiveMessageWaitTimeSeconds(seconds) => self.receive_wait_seconds = *seconds,
            AttributeChange::Policy(text) | AttributeChange::PolicyFrom { to: text, .. } => {
                self.policy = text.clone();
            }
            AttributeChange::RedrivePolicy(policy) => self.redrive_policy = policy.clone(),
            AttributeChange::RedriveAllowPolicy(text) => self.redrive_allow_policy = text.clone(),
            AttributeChange::KmsMasterKeyId(id) => {
                self.kms_master_key_id = id.clone();
                // Match the behaviour observed on AWS: setting a KMS key turns SQS-managed encryption off, and removing
                // the key does not turn it back on.
                if id.is_some() {
                    self.sqs_managed_sse = false;
                }
            }
            AttributeChange::KmsDataKeyReusePeriodSeconds(seconds) => self.kms_reuse_seconds = *seconds,
            AttributeChange::SqsManagedSseEnabled(on) => self.sqs_managed_sse = *on,
            AttributeChange::ContentBasedDeduplication(on) => {
                self.change_fifo(|fifo| fifo.content_based_deduplication = *on);
            }
            AttributeChange::DeduplicationScope(scope) => {
                self.change_fifo(|fifo| fifo.deduplication_scope = *scope);
            }
            AttributeChange::FifoThroughputLimit(limit) => {
                self.change_fifo(|fifo| fifo.throughput_limit = *limit);
            }
        }
    }

    /// Returns whether `source` may use this queue as its dead-letter queue. A substring search suffices, because the
    /// API has validated and normalised the policy: a permission keyword and, if only some queues are allowed, their
    /// ARNs.
    pub fn admits(&self, source: &QueueKey) -> bool {
        let Some(text) = &self.redrive_allow_policy else {
            return true;
        };
        let arn_end = format!(":{}:{}\"", source.tenant, source.name);
        text.contains("\"allowAll\"") || text.contains(&arn_end)
    }

    /// Puts the configured deduplication scope into effect.
    pub(crate) fn enforce_scope(&mut self) {
        self.change_fifo(|fifo| fifo.effective_scope = fifo.deduplication_scope);
    }

    fn change_fifo(&mut self, change: impl FnOnce(&mut FifoAttributes)) {
        if let Some(fifo) = &mut self.fifo {
            change(fifo);
        }
    }

    /// Returns whether `change` is a `PolicyFrom` that is based on an outdated policy.
    pub(crate) fn is_stale_change(&self, change: &AttributeChange) -> bool {
        matches!(change, AttributeChange::PolicyFrom { from, .. } if *from != self.policy)
    }

    /// Returns the first attribute in `passed` whose value differs from the queue's current value.
    pub(crate) fn differing(&self, passed: &[AttributeChange]) -> Option<AttributeName> {
        passed
            .iter()
            .find(|change| !self.has(change))
            .map(AttributeChange::name)
    }

    fn has(&self, change: &AttributeChange) -> bool {
        let fifo = self.fifo.as_ref();
        match change {
            AttributeChange::VisibilityTimeout(seconds) => self.visibility_timeout_seconds == *seconds,
            AttributeChange::DelaySeconds(seconds) => self.delay_seconds == *seconds,
            AttributeChange::MessageRetentionPeriod(seconds) => self.message_retention_seconds == *seconds,
            AttributeChange::MaximumMessageSize(bytes) => self.maximum_message_bytes == *bytes,
            AttributeChange::ReceiveMessageWaitTimeSeconds(seconds) => self.receive_wait_seconds == *seconds,
            AttributeChange::Policy(text) | AttributeChange::PolicyFrom { to: text, .. } => {
                self.policy == *text
            }
            AttributeChange::RedrivePolicy(policy) => self.redrive_policy == *policy,
            AttributeChange::RedriveAllowPolicy(text) => self.redrive_allow_policy == *text,
            AttributeChange::KmsMasterKeyId(id) => self.kms_master_key_id == *id,
            AttributeChange::KmsDataKeyReusePeriodSeconds(seconds) => self.kms_reuse_seconds == *seconds,
            AttributeChange::SqsManagedSseEnabled(on) => self.sqs_managed_sse == *on,
            AttributeChange::ContentBasedDeduplication(on) => {
                fifo.is_some_and(|fifo| fifo.content_based_deduplication == *on)
            }
            AttributeChange::DeduplicationScope(scope) => {
                fifo.is_some_and(|fifo| fifo.deduplication_scope == *scope)
            }
            AttributeChange::FifoThroughputLimit(limit) => {
                fifo.is_some_and(|fifo| fifo.throughput_limit == *limit)
            }
        }
    }
}

impl AttributeChange {
    /// Returns the name of the attribute that changes.
    pub const fn name(&self) -> AttributeName {
        match self {
            Self::VisibilityTimeout(_) => AttributeName::VisibilityTimeout,
            Self::DelaySeconds(_) => AttributeName::DelaySeconds,
            Self::MessageRetentionPeriod(_) => AttributeName::MessageRetentionPeriod,
            Self::MaximumMessageSize(_) => AttributeName::MaximumMessageSize,
            Self::ReceiveMessageWaitTimeSeconds(_) => AttributeName::ReceiveMessageWaitTimeSeconds,
            Self::Policy(_) | Self::PolicyFrom { .. } => AttributeName::Policy,
            Self::RedrivePolicy(_) => AttributeName::RedrivePolicy,
            Self::RedriveAllowPolicy(_) => AttributeName::RedriveAllowPolicy,
            Self::KmsMasterKeyId(_) => AttributeName::KmsMasterKeyId,
            Self::KmsDataKeyReusePeriodSeconds(_) => AttributeName::KmsDataKeyReusePeriodSeconds,
            Self::SqsManagedSseEnabled(_) => AttributeName::SqsManagedSseEnabled,
            Self::ContentBasedDeduplication(_) => AttributeName::ContentBasedDeduplication,
            Self::DeduplicationScope(_) => AttributeName::DeduplicationScope,
            Self::FifoThroughputLimit(_) => AttributeName::FifoThroughputLimit,
        }
    }
}
