//! The per-request state that every API keeps until it responds, and the API-independent parts of a response.

use auth::Principal;
use bytes::Bytes;
use http::StatusCode;
use types::{PartitionId, TenantId};
use wire::{Protocol, RequestId};

use crate::{Answer, ApiError, Code, EventStream, FollowUpWork, Reply};

/// The label of a request that names no known action.
pub const UNKNOWN_ACTION: &str = "unknown";
/// Seconds after which a client should retry a request that was rejected because of load.
const RETRY_AFTER_SECONDS: &str = "1";

/// The request data needed to build a response, at whatever stage the request succeeds or fails.
#[derive(Debug)]
pub struct Exchange {
    /// The protocol of the request, and therefore of the response.
    pub protocol: Protocol,
    /// The request id that appears in the response and in the log.
    pub request_id: RequestId,
    /// The metric label of the action, once it is known.
    pub action: &'static str,
    /// The caller's account, once known.
    pub tenant: Option<TenantId>,
    /// The authenticated caller, kept in case the request must be relayed to another instance. Boxed, so that a server
    /// with one partition reserves only a pointer for the field.
    pub(crate) caller: Option<Box<Principal>>,
    request_bytes: usize,
}

impl Exchange {
    /// Starts the exchange for a request with this body.
    #[inline]
    pub fn new(protocol: Protocol, body: &[u8]) -> Self {
        Self {
            protocol,
            request_id: RequestId::fresh(),
            action: UNKNOWN_ACTION,
            tenant: None,
            caller: None,
            request_bytes: body.len(),
        }
    }

    /// Returns a response with status 200.
    #[inline]
    pub fn answer(&self, content_type: &'static str, body: Bytes) -> Answer {
        Answer {
            status: StatusCode::OK,
            content_type,
            request_id: self.request_id,
            more_headers: Vec::new(),
            body,
            take: None,
            after_response: None,
            action: self.action,
            request_bytes: self.request_bytes,
            tenant: self.tenant,
            code: "ok",
        }
    }

    /// Returns the response for an action that succeeded.
    #[inline]
    pub fn success(&self, reply: Reply) -> Answer {
        tracing::debug!(
            request_id = self.request_id.as_str(),
            action = self.action,
            "request answered"
        );

        let content_type = match reply.after_response.as_deref() {
            Some(FollowUpWork::Stream(_)) => EventStream::CONTENT_TYPE,
            Some(FollowUpWork::Settle(_) | FollowUpWork::NotHeld(..) | FollowUpWork::Relayed(..)) | None => {
                self.protocol.content_type()
            }
        };
        Answer {
            status: reply.status,
            take: reply.take,
            after_response: reply.after_response,
            ..self.answer(content_type, reply.body)
        }
    }

    /// Returns the [`FollowUpWork`] that makes the server relay the request, if the request needs a partition that this
    /// instance does not hold.
    pub fn relay_to(&self, not_held: Option<PartitionId>) -> Option<Box<FollowUpWork>> {
        not_held.map(|partition| Box::new(FollowUpWork::NotHeld(partition, self.caller.as_deref().cloned())))
    }

    /// Logs an error, and returns the response with the status and body that the calling API chose.
    pub fn failure(
        &self,
        error: &ApiError,
        status: StatusCode,
        content_type: &'static str,
        body: Bytes,
    ) -> Answer {
        self.log_failure(error, status);

        let wire = error.code().wire();
        let answer = Answer {
            status,
            code: wire.query,
            after_response: self.relay_to(error.not_held()),
            ..self.answer(content_type, body).with_reason(error.reason())
        };

        if wire.status == StatusCode::SERVICE_UNAVAILABLE || error.code() == Code::RequestThrottled {
            answer.with_header("retry-after", RETRY_AFTER_SECONDS)
        } else if let ApiError::OtherMethod(methods) = error {
            answer.with_header("allow", methods)
        } else if wire.status == StatusCode::METHOD_NOT_ALLOWED {
            answer.with_header("allow", "GET, POST")
        } else {
            answer
        }
    }

    /// Logs server faults as warnings. Rejections due to load come by the thousand and are counted in metrics, so they
    /// are logged at debug level.
    fn log_failure(&self, error: &ApiError, status: StatusCode) {
        let request_id = self.request_id.as_str();
        let action = self.action;
        if status == StatusCode::SERVICE_UNAVAILABLE && *error.innermost() != ApiError::OutcomeUnknown {
            tracing::debug!(request_id, action, %error, "request refused");
        } else if status.is_server_error() {
            tracing::warn!(request_id, action, %error, "request failed");
        } else {
            // Log only the code, because the message repeats the client's input.
            tracing::debug!(
                request_id,
                action,
                code = error.code().wire().query,
                "request refused"
            );
        }
    }
}

/// Rejects a body that is longer than `bytes_max`, or that has over 2 MiB of non-ASCII or DEL bytes, which is twice as
/// much as any call can store.
///
/// The second limit bounds error messages. The JSON decoder quotes a misplaced string in full, and escaping makes such
/// bytes up to six times as long.
#[inline]
pub fn check_body_size(body: &[u8], bytes_max: usize) -> Result<(), ApiError> {
    const ESCAPED_BYTES_MAX: usize = 2 << 20;
    let escaped = || body.iter().filter(|byte| **byte >= 0x7f).count();
    if body.len() > bytes_max || (body.len() > ESCAPED_BYTES_MAX && escaped() > ESCAPED_BYTES_MAX) {
        return Err(ApiError::RequestTooLarge);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_is_too_large_if_an_error_could_not_quote_it() {
        let refused = |text: &str, count| check_body_size(text.repeat(count).as_bytes(), usize::MAX).is_err();
        assert!(!refused("\\u0009", 1 << 20) && !refused("é", 1 << 20));
        assert!(refused("\u{7f}", 3 << 20) && refused("\u{1f9ff}", 1 << 20));
    }
}
