//! A response that is held in memory, so that it can be inspected and sent more than once.

use std::sync::Arc;

use axum::body::{Body, Bytes, to_bytes};
use axum::response::Response;
use broker::BrokerError;
use http::{HeaderMap, StatusCode};

use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::refused;

/// A complete response. Clones share the headers and the body.
#[derive(Clone)]
pub(super) struct Reply {
    pub(super) status: StatusCode,
    headers: Arc<HeaderMap>,
    pub(super) body: Bytes,
}

impl Reply {
    /// Reads a response to its end. A body that breaks off becomes the error for an unknown outcome.
    pub(super) async fn read(response: Response) -> Self {
        let (head, body) = response.into_parts();
        // The body is this server's own JSON document, whose size the route limits.
        let (status, body) = match to_bytes(body, usize::MAX).await {
            Ok(body) => (head.status, body),
            Err(_) => {
                let unknown = refused(&BrokerError::Unknown);
                (unknown.status, Bytes::from(unknown.body))
            }
        };

        let mut headers = head.headers;
        headers.remove(http::header::CONTENT_LENGTH);
        Self {
            status,
            headers: Arc::new(headers),
            body,
        }
    }

    pub(super) fn to_answer(&self) -> AdminAnswer {
        AdminAnswer {
            status: self.status,
            body: String::from_utf8_lossy(&self.body).into_owned(),
            header: None,
        }
    }

    pub(super) fn into_response(self) -> Response {
        let mut response = Response::new(Body::from(self.body));
        *response.status_mut() = self.status;
        *response.headers_mut() = Arc::unwrap_or_clone(self.headers);
        response
    }
}
