//! SNS errors and their wire codes. The messages match AWS where the AWS text is known, since clients compare messages.

use std::fmt::Display;

use api_core::{ApiError, OperatorRefusal};
use broker::BrokerError;
use queue_core::{QueueError, Quota, TopicError};
use types::{Reason, limits};
use wire::QueryError;

const INVALID: &str = "Invalid parameter: ";

/// Error returned for a rejected request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SnsError {
    pub(crate) status: u16,
    pub(crate) code: &'static str,
    pub(crate) message: String,
    pub(crate) reason: Option<Reason>,
    /// The original `ApiError`, if it was passed through without an SNS-specific code. Kept so that a 503 message can
    /// be extended with the outage's cause, and so that a request can be relayed to another instance.
    pub(crate) source: Option<Box<ApiError>>,
}

/// The codes that are specific to SNS and STS.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Code {
    AccessDenied,
    AuthorizationError,
    BatchEntryIdsNotDistinct,
    BatchRequestTooLong,
    EmptyBatchRequest,
    ExpiredToken,
    IdpCommunicationError,
    InternalError,
    InvalidBatchEntryId,
    InvalidIdentityToken,
    InvalidParameter,
    InvalidState,
    NotFound,
    ParameterValueInvalid,
    ResourceNotFound,
    SubscriptionLimitExceeded,
    TagLimitExceeded,
    Throttled,
    TooManyEntriesInBatchRequest,
    TopicLimitExceeded,
    ValidationError,
}

impl Code {
    /// Returns the HTTP status and the error code's name on the wire.
    pub(crate) const fn wire(self) -> (u16, &'static str) {
        match self {
            Self::AccessDenied => (403, "AccessDenied"),
            Self::AuthorizationError => (403, "AuthorizationError"),
            Self::BatchEntryIdsNotDistinct => (400, "BatchEntryIdsNotDistinct"),
            Self::BatchRequestTooLong => (400, "BatchRequestTooLong"),
            Self::EmptyBatchRequest => (400, "EmptyBatchRequest"),
            Self::ExpiredToken => (400, "ExpiredTokenException"),
            Self::IdpCommunicationError => (400, "IDPCommunicationError"),
            Self::InternalError => (500, "InternalError"),
            Self::InvalidBatchEntryId => (400, "InvalidBatchEntryId"),
            Self::InvalidIdentityToken => (400, "InvalidIdentityToken"),
            Self::InvalidParameter => (400, "InvalidParameter"),
            Self::InvalidState => (400, "InvalidState"),
            Self::NotFound => (404, "NotFound"),
            Self::ParameterValueInvalid => (400, "ParameterValueInvalid"),
            Self::ResourceNotFound => (404, "ResourceNotFound"),
            Self::SubscriptionLimitExceeded => (403, "SubscriptionLimitExceeded"),
            Self::TagLimitExceeded => (400, "TagLimitExceeded"),
            Self::Throttled => (429, "Throttled"),
            Self::TooManyEntriesInBatchRequest => (400, "TooManyEntriesInBatchRequest"),
            Self::TopicLimitExceeded => (403, "TopicLimitExceeded"),
            Self::ValidationError => (400, "ValidationError"),
        }
    }

    pub(crate) fn with(self, message: impl Into<String>) -> SnsError {
        let (status, code) = self.wire();
        SnsError {
            status,
            code,
            message: message.into(),
            reason: None,
            source: None,
        }
    }
}

/// Returns the error for a bad parameter.
pub(crate) fn invalid(what: impl Display) -> SnsError {
    Code::InvalidParameter.with(format!("{INVALID}{what}"))
}

/// Returns the error for a missing parameter.
pub(crate) fn missing(parameter: &str) -> SnsError {
    invalid(format!("{parameter} Reason: no value for required parameter"))
}

/// Returns the error for an attribute that cannot be set. AWS names the attribute only if the request passes its
/// attributes as a map (`is_in_map`), as CreateTopic does.
pub(crate) fn unknown_attribute(name: &str, is_in_map: bool) -> SnsError {
    if is_in_map {
        invalid(format!("Unknown attribute {name}"))
    } else {
        invalid("AttributeName")
    }
}

impl SnsError {
    /// Adds the reason that distinguishes this error from others with the same code.
    pub(crate) fn because(self, reason: Reason) -> Self {
        Self {
            reason: Some(reason),
            ..self
        }
    }

    pub(crate) fn is(&self, code: Code) -> bool {
        self.code == code.wire().1
    }

    /// Rewords an attribute's error for a request that passes its attributes as a map.
    pub(crate) fn in_attributes(self) -> Self {
        match self.message.strip_prefix(INVALID) {
            Some(reason) if !reason.starts_with("Policy Error: ") => {
                invalid(format!("Attributes Reason: {reason}"))
            }
            Some(_) | None => self,
        }
    }

    /// Converts `NotFound` to `ResourceNotFound`, which the tag actions return for a missing topic.
    pub(crate) fn into_resource_error(self) -> Self {
        if self.is(Code::NotFound) {
            Code::ResourceNotFound.with("Resource does not exist")
        } else {
            self
        }
    }
}

impl From<TopicError> for SnsError {
    fn from(error: TopicError) -> Self {
        match error {
            TopicError::NoSuchTopic => Code::NotFound.with("Topic does not exist"),
            TopicError::NoSuchSubscription => Code::NotFound.with("Subscription does not exist"),
            TopicError::Changed => {
                Code::Throttled.with("The topic is being changed by too many requests at once. Try again.")
            }
            TopicError::TooManySubscriptions => Code::SubscriptionLimitExceeded.with(format!(
                "A topic can have at most {} subscriptions.",
                limits::SUBSCRIPTIONS_MAX
            )),
            TopicError::TooManyTags => {
                Code::TagLimitExceeded.with("Could not complete request: tag quota of per resource exceeded")
            }
            TopicError::TooLarge => invalid(error),
            TopicError::NoArchive => invalid("ReplayPolicy: Topic ArchivePolicy attribute is missing"),
            TopicError::BeforeArchive(_)
            | TopicError::StartsInFuture
            | TopicError::EndsBeforeStart
            | TopicError::NotReceiving
            | TopicError::Paused(_)
            | TopicError::ReplayEnding => invalid(format!("ReplayPolicy: {error}")),
            TopicError::ReplayRunning => invalid(format!("ArchivePolicy: {error}")),
        }
    }
}

impl From<BrokerError> for SnsError {
    fn from(error: BrokerError) -> Self {
        if let BrokerError::Queue(QueueError::Topic(error)) = error {
            error.into()
        } else if error == QueueError::MissingDeduplicationId.into() {
            invalid(
                "The topic should either have ContentBasedDeduplication enabled or MessageDeduplicationId provided explicitly",
            )
        } else if error == QueueError::QuotaExceeded(Quota::Queues).into() {
            Code::TopicLimitExceeded.with("The account has reached its limit of queues and topics.")
        } else {
            ApiError::from(error).into()
        }
    }
}

/// Keeps the codes that are common to all AWS services, such as signature errors, and maps the others to SNS codes.
impl From<ApiError> for SnsError {
    fn from(error: ApiError) -> Self {
        let OperatorRefusal {
            status,
            code,
            message,
            reason,
        } = OperatorRefusal::from(&error);
        let converted = match code {
            "AccessDenied" => Code::AuthorizationError.with(message),
            "InternalFailure" => Code::InternalError.with(message),
            "InvalidParameterValue" | "InvalidMessageContents" | "MissingParameter" | "OverLimit" => {
                invalid(message.trim_end())
            }
            api_core::THROTTLED => Code::Throttled.with(message),
            _ => Self {
                status,
                code,
                message,
                reason,
                source: Some(Box::new(error)),
            },
        };
        Self { reason, ..converted }
    }
}

impl From<QueryError> for SnsError {
    fn from(error: QueryError) -> Self {
        ApiError::from(error).into()
    }
}
