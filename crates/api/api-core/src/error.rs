//! The errors that all APIs share, and the single table of wire codes for both SQS protocols.
//!
//! The messages are wire data. Clients compare them, so they match AWS exactly, including its grammar.

mod job_refusal;

use admission::Resource;
use auth::AuthError;
use broker::BrokerError;
use job_core::State;
use queue_core::{AttributeName, QueueError, Quota, ScheduleError, TopicError};
use types::{PartitionId, Reason, WallTime, limits};
use wire::{InputError, QueryError};

pub use job_refusal::JobRefusal;

/// The reason that a request was rejected. `Display` produces the message that the client reads.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ApiError {
    /// A parameter has an invalid value. Holds the full message.
    #[error("{0}")]
    InvalidParameterValue(String),
    /// A replay would start before its topic's archive, which begins at this time.
    #[error("A replay must lie within the archive, which begins at {}.", .0.to_rfc3339_millis())]
    BeforeArchive(WallTime),
    /// A parameter is missing.
    #[error("The request must contain the parameter {0}.")]
    MissingParameter(String),
    /// A queue attribute is unknown or cannot be used here. Holds the full message.
    #[error("{0}")]
    InvalidAttributeName(String),
    /// A queue attribute has an invalid value. Holds the full message.
    #[error("{0}")]
    InvalidAttributeValue(String),
    /// The queue is missing or belongs to another tenant. The caller cannot distinguish the two cases.
    #[error("The specified queue does not exist.")]
    QueueDoesNotExist,
    /// The queue exists with another value of an attribute.
    #[error("A queue already exists with the same name and a different value for attribute {0}")]
    QueueNameExists(AttributeName),
    /// The queue exists with other tags.
    #[error("A queue already exists with the same name and a different value for tags ")]
    QueueTagsDiffer,
    /// A queue with this name was deleted less than a minute ago.
    #[error(
        "You must wait {wait} seconds after deleting a queue before you can create another with the same name.",
        wait = limits::DELETED_NAME_WAIT_SECONDS
    )]
    QueueDeletedRecently,
    /// The queue was purged less than a minute ago.
    #[error(
        "Only one PurgeQueue operation on {0} is allowed every {wait} seconds.",
        wait = limits::PURGE_WAIT_SECONDS
    )]
    PurgeQueueInProgress(String),
    /// The text is not a receipt handle of this queue. Holds the full message.
    #[error("{0}")]
    ReceiptHandleIsInvalid(String),
    /// A body with a character that SQS does not allow.
    #[error(
        "Invalid binary character '#x{character:X}' was found in the message body, the set of allowed characters is #x9 | \
         #xA | #xD | [#x20-#xD7FF] | [#xE000-#xFFFD] | [#x10000-#x10FFFF].",
        character = u32::from(*.0)
    )]
    InvalidMessageContents(char),
    /// A batch entry has no body. Holds the entry's position, counted from 1.
    #[error("No Value Found for SendMessageBatchRequestEntry.{0}.MessageBody.")]
    EmptyValue(usize),
    /// A batch has no entries. Holds the name of the entry list.
    #[error("There should be at least one {0} in the request.")]
    EmptyBatchRequest(&'static str),
    /// A batch with too many entries.
    #[error(
        "Maximum number of entries per request are {max}. You have sent {0}.",
        max = limits::BATCH_ENTRIES_MAX
    )]
    TooManyEntriesInBatchRequest(usize),
    /// Two entries of a batch have the same id.
    #[error("Id {0} repeated.")]
    BatchEntryIdsNotDistinct(String),
    /// A batch entry's id is empty, is too long, or contains invalid characters.
    #[error(
        "A batch entry id can only contain alphanumeric characters, hyphens and underscores. It can be at most {max} \
         letters long.",
        max = limits::BATCH_ENTRY_ID_BYTES_MAX
    )]
    InvalidBatchEntryId,
    /// The total size of a batch's messages exceeds the limit.
    #[error(
        "Batch requests cannot be longer than {max} bytes. You have sent {0} bytes.",
        max = limits::BATCH_BYTES_MAX
    )]
    BatchRequestTooLong(u64),
    /// Too many messages are in flight.
    #[error("Too many messages are in flight: delete some, or wait for their visibility timeout.")]
    OverLimit,
    /// A policy, or a number of queues, schedules, subscriptions or tags, exceeds its limit. Holds the full message.
    #[error("{0}")]
    PolicyOverLimit(String),
    /// The caller is not authorized. Holds the full message.
    #[error("{0}")]
    AccessDenied(String),
    /// A web page from another origin called a server that requires no credentials.
    #[error("A web page from elsewhere may not use a server that was started with --dev.")]
    CrossOrigin,
    /// The account would exceed a usage limit. Holds the full message.
    #[error("{0}")]
    Throttled(String),
    /// The account would store more than its quotas or its share of memory allow. Holds the full message.
    #[error("{0}")]
    AccountFull(String),
    /// An ARN names a missing resource or another account's queue. Holds the parameter's name.
    #[error("The resource that you specified for the {0} parameter doesn't exist.")]
    ResourceNotFound(&'static str),
    /// The move task does not exist, or has ended.
    #[error("Task does not exist.")]
    TaskDoesNotExist,
    /// The action does not exist, or is not valid for this endpoint.
    #[error("The action {0} is not valid for this endpoint.")]
    InvalidAction(String),
    /// A request that names no action.
    #[error("The request must contain an action: the parameter Action, or the header X-Amz-Target.")]
    MissingAction,
    /// A queue URL was opened without an action, or a JSON request does not name its action.
    #[error("The request names no operation.")]
    UnknownOperation,
    /// AWS JSON without the header that names the action.
    #[error("The request has no header X-Amz-Target.")]
    NoTarget,
    /// The body is not valid JSON for the action. Holds the full message.
    #[error("{0}")]
    Serialization(String),
    /// Parameters that cannot be read.
    #[error("The request cannot be read: {0}.")]
    MalformedQueryString(String),
    /// A method other than GET and POST.
    #[error("The method {0} is not allowed; use POST or GET.")]
    MethodNotAllowed(String),
    /// The request body exceeds the server's size limit.
    #[error("The body of the request is larger than this server accepts.")]
    RequestTooLarge,
    /// A part of the request exceeds the call's size limit. Holds the full message.
    #[error("{0}")]
    TooLarge(String),
    /// The body did not come in time or was cut off.
    #[error("The body of the request did not arrive.")]
    RequestTimeout,
    /// Authentication of the request failed.
    #[error(transparent)]
    Auth(#[from] AuthError),
    /// The server has more work than it can take.
    #[error("The server has more work than it can take at the moment. Try again.")]
    Overloaded,
    /// A server-wide resource, shared by all accounts, is used up.
    #[error("{} {}", Self::Overloaded, limit_of(*.0))]
    Exhausted(Resource),
    /// The cluster's feature level is too low for the request, because some node is not upgraded yet.
    #[error(
        "The feature level of the cluster is too low for this request. It rises when every node is upgraded."
    )]
    FeatureLevelTooLow,
    /// The tenant has reached its limit of concurrent requests.
    #[error(
        "Too many requests of this account are worked on at the moment. Try again when some are answered. {}",
        limit_of(Resource::Requests)
    )]
    TenantBusy,
    /// The account has used up its share of the server's capacity for event streams.
    #[error(
        "The account has its share of the receives that wait that the server has room for. Try again in a moment. {}",
        limit_of(Resource::Streams)
    )]
    TooManyStreams,
    /// There is no disk space for more messages, or no memory for new jobs. Both cases share one variant, because
    /// forwarded requests have one error code for both.
    #[error(
        "The server has no room for more messages at the moment. Receive and delete some, or try again later. {} For a new job, it can also be {}.",
        limit_of(Resource::Disk),
        Resource::JobMemory.noun()
    )]
    NoRoom,
    /// It is not known whether the request was carried out.
    #[error("It is not known whether the request was carried out. Try again.")]
    OutcomeUnknown,
    /// The server is about to stop.
    #[error("The server is stopping. Try again.")]
    Stopping,
    /// The server has just started and is reading its journal.
    #[error("The server is starting and reads its log. Try again.")]
    Recovering,
    /// The cluster has no leader.
    #[error("No node of the cluster leads at the moment. Try again.")]
    NoLeader,
    /// Another instance must serve the request. A client sees this error only if the request cannot be relayed.
    #[error("This request needs partition {0}, which this instance does not hold at the moment. Try again.")]
    NotHeld(PartitionId),
    /// No instance serves the partition.
    #[error("This request needs partition {0}, which is unavailable at the moment. Try again.")]
    Unavailable(PartitionId),
    /// The account is briefly paused, either for the last step of its move to another partition, or while its partition
    /// is being attached.
    #[error(
        "The account is being moved to another partition, or its partition is being attached. Try again."
    )]
    Moving,
    /// The server cannot decrypt its data keys with `auth.seal_key`.
    #[error("The server cannot decrypt its data keys. Its operator has to check auth.seal_key.")]
    Locked,
    /// The operation is not possible in the job's current state.
    #[error("{0}")]
    Job(JobRefusal, Option<State>),
    /// A topic, a group or a webhook is missing. Holds the full message.
    #[error("{0}")]
    NotFound(String),
    /// A topic call conflicts with the existing state. Holds the full message.
    #[error("{0}")]
    Conflict(String),
    /// The consumer's lease on the message has expired.
    #[error("The lease of this message has ended.")]
    LeaseOver,
    /// The path does not accept the request's method. Holds the accepted methods.
    #[error("This path accepts {0}.")]
    OtherMethod(String),
    /// The path matches no call.
    #[error("There is no such path.")]
    NoSuchPath,
    /// Wrapper that prefixes an error with the offending part of the request, such as `jobs[3]`.
    #[error("{0}: {1}")]
    Within(Box<str>, Box<Self>),
    /// Wrapper that replaces an error's message with a more specific message, such as the cause of an outage.
    #[error("{0}")]
    Explained(Box<str>, Box<Self>),
    /// An error with a [`Reason`] that distinguishes it from other errors with the same code.
    #[error("{1}")]
    Because(Reason, Box<Self>),
    /// A bug in the server.
    #[error("The server made a mistake; its log names this request.")]
    Internal,
}

const fn code_of_job(refusal: JobRefusal) -> Code {
    match refusal {
        JobRefusal::Conflict
        | JobRefusal::KeyTaken
        | JobRefusal::OtherHolder
        | JobRefusal::IdTaken
        | JobRefusal::OtherChild
        | JobRefusal::OtherSignal
        | JobRefusal::Undone
        | JobRefusal::OtherMessage => Code::JobConflict,
        JobRefusal::InboxFull => Code::InboxFull,
        JobRefusal::TooLate | JobRefusal::NotWanted | JobRefusal::Expired => Code::TooLate,
        JobRefusal::TooManyParts { .. } => Code::TooManyParts,
        JobRefusal::UndosDue => Code::UndosDue,
        JobRefusal::Ended | JobRefusal::Cancelling => Code::JobEnded,
        JobRefusal::LeaseLost => Code::LeaseLost,
        JobRefusal::NotQuarantined => Code::NotQuarantined,
        JobRefusal::Quarantined => Code::JobQuarantined,
        JobRefusal::ReplayRunning => Code::ReplayRunning,
        JobRefusal::Missing | JobRefusal::NoReplay => Code::ResourceNotFound,
    }
}

/// The request values that an error message quotes. The state machine's errors do not carry these values.
#[derive(Debug, Clone, Copy, Default)]
pub struct Subject<'a> {
    /// The queue's name.
    pub queue: &'a str,
    /// The text of the receipt handle.
    pub receipt_handle: &'a str,
    /// The id of the receive attempt.
    pub attempt_id: &'a str,
    /// The requested visibility timeout.
    pub visibility_seconds: u32,
}

const HANDLE_EXPIRED: &str = "The receipt handle has expired";
const NOT_CHANGEABLE: &str = "Message does not exist or is not available for visibility timeout change";
const TASK_RUNNING: &str = "There is already a task running. Only one active task is allowed for a source queue arn at a given time.";
const ANOTHER_JOB: &str =
    "The queue has another job with this id: its kind, payload version or payload differs.";

impl ApiError {
    /// Returns the error for an invalid parameter value.
    pub fn invalid_value(value: impl std::fmt::Display, parameter: &str, reason: &str) -> Self {
        Self::InvalidParameterValue(format!(
            "Value {value} for parameter {parameter} is invalid. Reason: {reason}"
        ))
    }

    /// Returns the error for an invalid value of a queue attribute.
    pub fn invalid_attribute(name: &str) -> Self {
        Self::InvalidAttributeValue(format!("Invalid value for the parameter {name}."))
    }

    /// Returns the error for a malformed receipt handle. The text is quoted only if it consists of base64 characters.
    pub fn malformed_handle(text: &str) -> Self {
        let could_be_one = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/' | b'=');
        Self::ReceiptHandleIsInvalid(if text.bytes().all(could_be_one) {
            format!("The input receipt handle \"{text}\" is not a valid receipt handle.")
        } else {
            "The input receipt handle is invalid.".to_owned()
        })
    }

    /// Prefixes the message with the part of the request that was rejected. The code stays the same.
    #[must_use]
    pub fn within(self, part: &str) -> Self {
        Self::Within(part.into(), Box::new(self))
    }

    /// Returns the underlying error, without the wrappers that add a request part, an explanation or a reason.
    pub fn innermost(&self) -> &Self {
        if let Self::Within(_, error) | Self::Explained(_, error) | Self::Because(_, error) = self {
            error.innermost()
        } else {
            self
        }
    }

    /// Returns the partition that the request needs and this instance does not hold, if the error is [`Self::NotHeld`].
    pub fn not_held(&self) -> Option<PartitionId> {
        if let Self::NotHeld(partition) = self.innermost() {
            Some(*partition)
        } else {
            None
        }
    }

    /// Returns the error for a missing parameter.
    pub fn missing(parameter: &str) -> Self {
        Self::MissingParameter(parameter.to_owned())
    }

    /// Converts a broker error into the error for the client.
    pub fn from_broker(error: BrokerError, subject: Subject<'_>) -> Self {
        match error {
            BrokerError::Queue(error) => Self::from_queue(error, subject),
            BrokerError::Overloaded => Self::Overloaded,
            BrokerError::NoRoom => Self::NoRoom,
            BrokerError::Throttled(pool) => Self::from_share(pool).because(Reason::Share),
            BrokerError::Unknown => Self::OutcomeUnknown,
            BrokerError::Stopping => Self::Stopping,
            BrokerError::Recovering => Self::Recovering,
            BrokerError::NoLeader => Self::NoLeader,
            BrokerError::NotHeld(partition) => Self::NotHeld(partition),
            BrokerError::Unavailable(partition) => Self::Unavailable(partition),
            BrokerError::Moving => Self::Moving,
            BrokerError::Locked => Self::Locked,
        }
    }

    /// Converts a state machine error into the error for the client.
    pub fn from_queue(error: QueueError, subject: Subject<'_>) -> Self {
        let handle = subject.receipt_handle;
        match error {
            QueueError::NoSuchQueue => Self::QueueDoesNotExist,
            QueueError::QueueDeletedRecently => Self::QueueDeletedRecently,
            QueueError::AttributeDiffers(name) => Self::QueueNameExists(name),
            QueueError::PurgeInProgress => Self::PurgeQueueInProgress(subject.queue.to_owned()),
            QueueError::MessageTooLong { max_bytes } => Self::message_too_long(max_bytes),
            QueueError::MissingDeduplicationId => Self::InvalidParameterValue(
                "The queue should either have ContentBasedDeduplication enabled or MessageDeduplicationId \
                 provided explicitly"
                    .to_owned(),
            ),
            QueueError::WrongQueueType => Self::InvalidParameterValue(
                "The request include parameter that is not valid for this queue type.".to_owned(),
            ),
            QueueError::ForeignReceipt => Self::ReceiptHandleIsInvalid(format!(
                "The receipt handle \"{handle}\" is not valid for this queue."
            )),
            QueueError::ReceiptExpired => {
                Self::invalid_value(handle, "ReceiptHandle", &format!("{HANDLE_EXPIRED}."))
            }
            QueueError::VisibilityNotChangeable => {
                Self::invalid_value(handle, "ReceiptHandle", &format!("{NOT_CHANGEABLE}."))
            }
            QueueError::VisibilityTooLong { max_seconds } => Self::invalid_value(
                subject.visibility_seconds,
                "VisibilityTimeout",
                &format!(
                    "Total VisibilityTimeout for the message is beyond the limit [{max_seconds} seconds]."
                ),
            ),
            QueueError::AttemptChanged => Self::invalid_value(
                subject.attempt_id,
                "ReceiveRequestAttemptId",
                "The receiveRequestAttemptId is not valid anymore since the receive call is not retryable.",
            ),
            QueueError::NotADeadLetterQueue => Self::InvalidParameterValue(
                "Source queue must be configured as a Dead Letter Queue.".to_owned(),
            ),
            QueueError::NoSuchDestination => Self::ResourceNotFound("DestinationArn"),
            QueueError::WrongDestinationType => Self::InvalidParameterValue(
                "The source queue and destination queue must be of the same queue type.".to_owned(),
            ),
            QueueError::TaskRunning => {
                Self::InvalidParameterValue(TASK_RUNNING.to_owned()).because(Reason::TaskRunning)
            }
            QueueError::NoSuchTask => Self::TaskDoesNotExist,
            // Every attempt to update a policy, or to assign the account to a partition, conflicted with a concurrent
            // change. The client can retry.
            QueueError::PolicyChanged | QueueError::Placement(_) => Self::Overloaded,
            QueueError::Elsewhere => Self::Moving,
            QueueError::LevelTooLow => Self::FeatureLevelTooLow,
            QueueError::OverLimit => Self::OverLimit,
            QueueError::Topic(error) => Self::from_topic(error),
            QueueError::Schedule(error) => Self::from_schedule(error),
            QueueError::QuotaExceeded(quota) => Self::from_quota(quota),
            QueueError::JobConflict => Self::InvalidParameterValue(ANOTHER_JOB.to_owned()),
            // No SQS action produces a command that fails with these errors.
            QueueError::NoSuchJob
            | QueueError::FollowUp { .. }
            | QueueError::NotReplayed(_)
            | QueueError::Skipped(_)
            | QueueError::TenantExists
            | QueueError::NoSuchTenant
            | QueueError::TenantHasQueues
            | QueueError::KeyExists
            | QueueError::NoSuchKey
            | QueueError::TooManyKeys => Self::Internal,
        }
    }

    /// Converts a state machine error for one batch entry. In a batch, AWS uses a different code for an expired receipt
    /// handle.
    pub fn from_batch_entry(error: QueueError, subject: Subject<'_>) -> Self {
        if error == QueueError::ReceiptExpired {
            Self::ReceiptHandleIsInvalid(HANDLE_EXPIRED.to_owned())
        } else if error == QueueError::VisibilityNotChangeable {
            Self::ReceiptHandleIsInvalid(NOT_CHANGEABLE.to_owned())
        } else {
            Self::from_queue(error, subject)
        }
    }

    fn from_schedule(error: ScheduleError) -> Self {
        match error {
            ScheduleError::Missing => Self::NotFound("The schedule does not exist.".to_owned()),
            ScheduleError::TooMany => Self::PolicyOverLimit(format!(
                "A queue can have {} schedules.",
                job_core::limits::SCHEDULES_MAX
            )),
            // Only the partition owner's internal commands fail with this error.
            ScheduleError::Changed => Self::Internal,
        }
    }

    fn from_topic(error: TopicError) -> Self {
        let mut text = format!("{error}.");
        if let Some(first) = text.get_mut(..1) {
            first.make_ascii_uppercase();
        }

        match error {
            TopicError::NoSuchTopic | TopicError::NoSuchSubscription => Self::NotFound(text),
            TopicError::Changed => Self::Overloaded,
            TopicError::TooManySubscriptions | TopicError::TooManyTags | TopicError::TooLarge => {
                Self::PolicyOverLimit(text)
            }
            TopicError::BeforeArchive(begins) => Self::BeforeArchive(begins),
            TopicError::NoArchive
            | TopicError::StartsInFuture
            | TopicError::EndsBeforeStart
            | TopicError::NotReceiving
            | TopicError::Paused(_)
            | TopicError::ReplayEnding
            | TopicError::ReplayRunning => Self::InvalidParameterValue(text),
        }
    }

    /// Returns the error for an account that has reached a quota.
    fn from_quota(quota: Quota) -> Self {
        if quota == Quota::Queues {
            return Self::PolicyOverLimit(format!(
                "The account has reached its limit of queues. {} It is a quota or a share; a share also counts queues deleted within the last minute.",
                limit_of(Resource::Queues)
            ));
        }

        let text = format!(
            "The account has reached its limit of {}. Delete some, and try again.",
            quota.noun()
        );
        if quota == Quota::InFlight {
            Self::Throttled(text)
        } else {
            Self::AccountFull(text)
        }
    }

    fn from_share(pool: Resource) -> Self {
        let noun = pool.noun();
        let remedy = pool.remedy();
        let text = format!("The account has its share of the {noun} that the server has room for. {remedy}");
        if pool == Resource::StateMemory {
            Self::AccountFull(text)
        } else {
            Self::Throttled(text)
        }
    }

    /// Returns whether a retry can only succeed once less data is stored, rather than after a short delay.
    pub fn is_storage_full(&self) -> bool {
        matches!(self.innermost(), Self::AccountFull(_) | Self::NoRoom)
    }

    /// Returns the error for an oversized message. Despite the wording, AWS allows a message of exactly `max_bytes`.
    pub fn message_too_long(max_bytes: u32) -> Self {
        Self::InvalidParameterValue(format!(
            "One or more parameters are invalid. Reason: Message must be shorter than {max_bytes} bytes."
        ))
    }

    /// Returns the error's row in the table of wire codes.
    pub fn code(&self) -> Code {
        match self {
            Self::InvalidParameterValue(_) | Self::BeforeArchive(_) => Code::InvalidParameterValue,
            Self::MissingParameter(_) => Code::MissingParameter,
            Self::InvalidAttributeName(_) => Code::InvalidAttributeName,
            Self::InvalidAttributeValue(_) => Code::InvalidAttributeValue,
            Self::QueueDoesNotExist => Code::QueueDoesNotExist,
            Self::QueueNameExists(_) | Self::QueueTagsDiffer => Code::QueueNameExists,
            Self::QueueDeletedRecently => Code::QueueDeletedRecently,
            Self::PurgeQueueInProgress(_) => Code::PurgeQueueInProgress,
            Self::ReceiptHandleIsInvalid(_) => Code::ReceiptHandleIsInvalid,
            Self::InvalidMessageContents(_) => Code::InvalidMessageContents,
            Self::EmptyValue(_) => Code::EmptyValue,
            Self::EmptyBatchRequest(_) => Code::EmptyBatchRequest,
            Self::TooManyEntriesInBatchRequest(_) => Code::TooManyEntriesInBatchRequest,
            Self::BatchEntryIdsNotDistinct(_) => Code::BatchEntryIdsNotDistinct,
            Self::InvalidBatchEntryId => Code::InvalidBatchEntryId,
            Self::BatchRequestTooLong(_) => Code::BatchRequestTooLong,
            Self::OverLimit => Code::OverLimit,
            Self::PolicyOverLimit(_) => Code::OverLimit,
            Self::AccessDenied(_) | Self::CrossOrigin => Code::AccessDenied,
            Self::Throttled(_) | Self::AccountFull(_) => Code::RequestThrottled,
            Self::ResourceNotFound(_) | Self::NotFound(_) | Self::TaskDoesNotExist => Code::ResourceNotFound,
            Self::Conflict(_) => Code::Conflict,
            Self::LeaseOver => Code::LeaseLost,
            Self::InvalidAction(_) => Code::InvalidAction,
            Self::MissingAction => Code::MissingAction,
            Self::UnknownOperation => Code::UnknownOperation,
            Self::NoTarget => Code::NoTarget,
            Self::Serialization(_) => Code::Serialization,
            Self::MalformedQueryString(_) => Code::MalformedQueryString,
            Self::MethodNotAllowed(_) | Self::OtherMethod(_) => Code::MethodNotAllowed,
            Self::RequestTooLarge | Self::TooLarge(_) => Code::RequestTooLarge,
            Self::RequestTimeout => Code::RequestTimeout,
            Self::Auth(error) => match error {
                AuthError::MissingAuthenticationToken => Code::MissingAuthenticationToken,
                AuthError::IncompleteSignature(_) => Code::IncompleteSignature,
                AuthError::InvalidClientTokenId | AuthError::InvalidSession(_) => Code::InvalidClientTokenId,
                AuthError::ExpiredKey(_) => Code::InvalidClientTokenId,
                AuthError::ExpiredToken => Code::ExpiredToken,
                AuthError::SignatureDoesNotMatch(_) => Code::SignatureDoesNotMatch,
                AuthError::RequestExpired(_) => Code::RequestExpired,
                AuthError::Suspended(_) => Code::AccessDenied,
                AuthError::Throttled(_) => Code::RequestThrottled,
            },
            Self::Overloaded
            | Self::Exhausted(_)
            | Self::FeatureLevelTooLow
            | Self::NoRoom
            | Self::OutcomeUnknown
            | Self::Stopping
            | Self::Recovering
            | Self::NotHeld(_)
            | Self::Unavailable(_)
            | Self::Moving
            | Self::Locked
            | Self::NoLeader => Code::ServiceUnavailable,
            Self::TenantBusy | Self::TooManyStreams => Code::RequestThrottled,
            Self::NoSuchPath => Code::NoSuchPath,
            Self::Job(refusal, _) => code_of_job(*refusal),
            Self::Within(_, error) | Self::Explained(_, error) | Self::Because(_, error) => error.code(),
            Self::Internal => Code::InternalFailure,
        }
    }
}

/// Returns the sentence that tells a client which resource is exhausted, using the noun from
/// `docs/reference/resources.md`.
fn limit_of(resource: Resource) -> String {
    format!("The limit applies to {}.", resource.noun())
}

impl From<QueueError> for ApiError {
    fn from(error: QueueError) -> Self {
        Self::from_queue(error, Subject::default())
    }
}

impl From<BrokerError> for ApiError {
    fn from(error: BrokerError) -> Self {
        Self::from_broker(error, Subject::default())
    }
}

impl From<serde_json::Error> for ApiError {
    fn from(error: serde_json::Error) -> Self {
        let text = error.to_string();
        let found = text.strip_prefix("invalid type: ").unwrap_or_default();
        let is_text_wanted = found.contains("expected a string");
        let is_nested = found.starts_with("map") || found.starts_with("sequence");

        Self::Serialization(match found {
            "" => format!("The request cannot be read: {text}."),
            _ if is_text_wanted && is_nested => {
                "Start of structure or map found where not expected".to_owned()
            }
            _ if is_text_wanted && found.starts_with("boolean") => {
                let value = if found.contains("true") {
                    "TRUE_VALUE"
                } else {
                    "FALSE_VALUE"
                };
                format!("{value} cannot be converted to String")
            }
            _ if is_text_wanted => "NUMBER_VALUE cannot be converted to String".to_owned(),
            _ => "Unexpected field type".to_owned(),
        })
    }
}

impl From<InputError> for ApiError {
    fn from(error: InputError) -> Self {
        match error {
            InputError::NotUtf8 | InputError::TooManyValues => Self::Serialization(error.to_string()),
            InputError::Json(error) => error.into(),
            InputError::Query(error) => error.into(),
        }
    }
}

impl From<QueryError> for ApiError {
    fn from(error: QueryError) -> Self {
        match error {
            QueryError::Missing(parameter) => Self::MissingParameter(parameter),
            QueryError::Invalid {
                parameter,
                value,
                expected,
            } => Self::invalid_value(value, &parameter, &format!("Must be {expected}.")),
            QueryError::NotUtf8
            | QueryError::TooManyParameters
            | QueryError::TooDense
            | QueryError::GivenTwice(_)
            | QueryError::Custom(_) => Self::MalformedQueryString(error.to_string()),
        }
    }
}

/// A row of the table of wire codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Code {
    AccessDenied,
    BatchEntryIdsNotDistinct,
    BatchRequestTooLong,
    Conflict,
    EmptyBatchRequest,
    EmptyValue,
    ExpiredToken,
    InboxFull,
    UndosDue,
    IncompleteSignature,
    InternalFailure,
    InvalidAction,
    InvalidAttributeName,
    InvalidAttributeValue,
    InvalidBatchEntryId,
    InvalidClientTokenId,
    InvalidMessageContents,
    InvalidParameterValue,
    JobConflict,
    JobEnded,
    JobQuarantined,
    LeaseLost,
    MalformedQueryString,
    MethodNotAllowed,
    MissingAction,
    MissingAuthenticationToken,
    MissingParameter,
    NoSuchPath,
    NoTarget,
    NotQuarantined,
    ReplayRunning,
    OverLimit,
    PurgeQueueInProgress,
    QueueDeletedRecently,
    QueueDoesNotExist,
    QueueNameExists,
    ReceiptHandleIsInvalid,
    RequestExpired,
    RequestThrottled,
    RequestTimeout,
    RequestTooLarge,
    ResourceNotFound,
    Serialization,
    ServiceUnavailable,
    SignatureDoesNotMatch,
    TooLate,
    TooManyEntriesInBatchRequest,
    TooManyParts,
    UnknownOperation,
}

/// The HTTP status and the codes of an error on the wire.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WireCode {
    /// The HTTP status.
    pub status: u16,
    /// The code used in the Query protocol, in batch entries, and in the header `x-amzn-query-error`.
    pub query: &'static str,
    /// The `__type` of AWS JSON.
    pub json_type: &'static str,
}

impl WireCode {
    /// Returns the party at fault: `Sender` or `Receiver`.
    pub const fn fault(&self) -> &'static str {
        if self.status < 500 { "Sender" } else { "Receiver" }
    }
}

/// The error code of a request that exceeds an account's limits.
pub const THROTTLED: &str = "RequestThrottled";

/// Builds the row for an error that the SQS service model defines.
macro_rules! modelled {
    ($status:literal, $name:literal) => {
        modelled!($status, $name, $name)
    };
    ($status:literal, $query:expr, $json:literal) => {
        WireCode {
            status: $status,
            query: $query,
            json_type: concat!("com.amazonaws.sqs#", $json),
        }
    };
}

/// Builds the row for an SQS model error whose Query code has the legacy prefix `AWS.SimpleQueueService.`.
macro_rules! legacy {
    ($status:literal, $name:literal) => {
        legacy!($status, $name, $name)
    };
    ($status:literal, $query:literal, $json:literal) => {
        modelled!($status, concat!("AWS.SimpleQueueService.", $query), $json)
    };
}

/// Builds the row for an error that is not specific to SQS.
macro_rules! generic {
    ($status:literal, $name:literal) => {
        generic!($status, $name, $name)
    };
    ($status:literal, $query:literal, $json:literal) => {
        WireCode {
            status: $status,
            query: $query,
            json_type: concat!("com.amazon.coral.service#", $json),
        }
    };
}

impl Code {
    /// Returns the status and the wire codes of the error. This table is their only definition.
    #[rustfmt::skip] // One line for each code.
    pub const fn wire(self) -> WireCode {
        match self {
            Self::AccessDenied => generic!(403, "AccessDenied", "AccessDeniedException"),
            Self::BatchEntryIdsNotDistinct => legacy!(400, "BatchEntryIdsNotDistinct"),
            Self::BatchRequestTooLong => legacy!(400, "BatchRequestTooLong"),
            Self::Conflict => generic!(409, "Conflict"),
            Self::EmptyBatchRequest => legacy!(400, "EmptyBatchRequest"),
            Self::EmptyValue => generic!(400, "EmptyValue"),
            Self::ExpiredToken => generic!(403, "ExpiredToken", "ExpiredTokenException"),
            Self::IncompleteSignature => generic!(400, "IncompleteSignature", "IncompleteSignatureException"),
            Self::InternalFailure => generic!(500, "InternalFailure"),
            Self::InvalidAction => generic!(400, "InvalidAction"),
            Self::InvalidAttributeName => modelled!(400, "InvalidAttributeName"),
            Self::InvalidAttributeValue => modelled!(400, "InvalidAttributeValue"),
            Self::InvalidBatchEntryId => legacy!(400, "InvalidBatchEntryId"),
            Self::InvalidClientTokenId => generic!(403, "InvalidClientTokenId", "UnrecognizedClientException"),
            Self::InvalidMessageContents => modelled!(400, "InvalidMessageContents"),
            Self::InvalidParameterValue => generic!(400, "InvalidParameterValue", "InvalidParameterValueException"),
            Self::InboxFull => generic!(409, "InboxFull"),
            Self::UndosDue => generic!(409, "UndosDue"),
            Self::JobConflict => generic!(409, "JobConflict"),
            Self::JobEnded => generic!(409, "JobEnded"),
            Self::JobQuarantined => generic!(409, "JobQuarantined"),
            Self::TooLate => generic!(409, "TooLate"),
            Self::TooManyParts => generic!(400, "TooManyParts"),
            Self::LeaseLost => generic!(409, "LeaseLost"),
            Self::MalformedQueryString => generic!(400, "MalformedQueryString"),
            Self::MethodNotAllowed => generic!(405, "MethodNotAllowed"),
            Self::MissingAction => generic!(400, "MissingAction"),
            Self::MissingAuthenticationToken => generic!(403, "MissingAuthenticationToken", "MissingAuthenticationTokenException"),
            Self::MissingParameter => generic!(400, "MissingParameter", "MissingRequiredParameterException"),
            Self::NoSuchPath => generic!(404, "NoSuchPath"),
            Self::NotQuarantined => generic!(409, "NotQuarantined"),
            Self::ReplayRunning => generic!(409, "ReplayRunning"),
            Self::NoTarget => generic!(400, "UnknownOperation", "UnknownOperationException"),
            Self::OverLimit => modelled!(403, "OverLimit"),
            Self::PurgeQueueInProgress => legacy!(403, "PurgeQueueInProgress"),
            Self::QueueDeletedRecently => legacy!(400, "QueueDeletedRecently"),
            Self::QueueDoesNotExist => legacy!(400, "NonExistentQueue", "QueueDoesNotExist"),
            Self::QueueNameExists => modelled!(400, "QueueAlreadyExists", "QueueNameExists"),
            Self::ReceiptHandleIsInvalid => modelled!(400, "ReceiptHandleIsInvalid"),
            Self::RequestExpired => generic!(403, "RequestExpired"),
            Self::RequestThrottled => modelled!(403, THROTTLED, "RequestThrottled"),
            Self::RequestTimeout => generic!(408, "RequestTimeout"),
            Self::RequestTooLarge => generic!(413, "RequestEntityTooLarge"),
            Self::ResourceNotFound => modelled!(404, "ResourceNotFoundException"),
            Self::Serialization => generic!(400, "MalformedInput", "SerializationException"),
            Self::ServiceUnavailable => generic!(503, "ServiceUnavailable", "ServiceUnavailableException"),
            Self::SignatureDoesNotMatch => generic!(403, "SignatureDoesNotMatch", "InvalidSignatureException"),
            Self::TooManyEntriesInBatchRequest => legacy!(400, "TooManyEntriesInBatchRequest"),
            Self::UnknownOperation => generic!(404, "UnknownOperationException"),
        }
    }
}

#[cfg(test)]
mod tests;
