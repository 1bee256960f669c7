//! Request and response types of the job API, shared by several programs. The API is documented in
//! `docs/reference/jobs.md`.

use http::{Method, StatusCode};
use serde::Deserialize;

use crate::client::Client;
use crate::error::CallError;
pub use crate::percent::encode;
use crate::sentence::reason_of;

/// Maximum number of jobs in one batch.
pub const BATCH_JOBS_MAX: usize = 100;

/// The server's error for a rejected call, or for one rejected job of a batch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, thiserror::Error)]
#[error("{code}: {message}")]
pub struct Refusal {
    pub code: String,
    pub message: String,
    pub cause: String,
    pub hint: String,
    /// Whether the same call may succeed later.
    pub retryable: bool,
    /// The state of the job, if the job exists.
    pub state: Option<String>,
}

impl Refusal {
    /// Reads an error response, which may also come from a proxy or another kind of server.
    pub fn of(status: StatusCode, body: &[u8]) -> Self {
        match Self::parse(body) {
            Some(refusal) => refusal,
            None => Self {
                code: format!("http_{}", status.as_u16()),
                message: format!("the server answered {status}"),
                cause: "the answer does not come from the job API".to_owned(),
                hint: "check that the endpoint is the data port of a Holdfast server".to_owned(),
                retryable: status.is_server_error() || matches!(status.as_u16(), 408 | 429),
                state: None,
            },
        }
    }

    /// Reads an error response of the job API. Returns `None` for anything else.
    pub fn parse(body: &[u8]) -> Option<Self> {
        #[derive(Deserialize)]
        struct Body {
            error: Refusal,
        }
        Some(serde_json::from_slice::<Body>(body).ok()?.error)
    }
}

/// The outcome for one job of a batch.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct SubmitOutcome {
    /// HTTP status for this job: 201 if new, 200 if a duplicate, and otherwise the status of the error.
    pub status: u16,
    pub job: Option<AcceptedJob>,
    pub error: Option<Refusal>,
}

/// The job returned for a submission: the submitted job, or the job that already holds the same unique key.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct AcceptedJob {
    pub id: String,
    pub state: String,
    /// The state that follows the job's failure hook, if only that hook is left to run.
    pub next_state: Option<String>,
}

impl AcceptedJob {
    /// Returns whether the server returned a different, quarantined job in place of the submitted job. The quarantined
    /// job holds the unique key, and does not run without intervention.
    pub fn blocks(&self, submitted_id: &str) -> bool {
        self.id != submitted_id && self.state == "quarantined"
    }
}

/// Submits up to [`BATCH_JOBS_MAX`] jobs, each a JSON object, and returns one outcome per job, in order.
///
/// If the whole call is rejected, the error is [`CallError::Refused`].
pub async fn submit_batch(
    client: &mut Client,
    queue: &str,
    jobs: &[serde_json::Value],
) -> Result<Vec<SubmitOutcome>, CallError> {
    #[derive(Deserialize)]
    struct Answer {
        results: Vec<SubmitOutcome>,
    }

    let path = format!("/jobs/{}", encode(queue));
    let body = serde_json::json!({ "jobs": jobs }).to_string();
    let response = client.rest_response(Method::POST, &path, body.into()).await?;

    let status = response.status();
    let body = response.body();
    if !status.is_success() {
        let Refusal { code, message, .. } = Refusal::of(status, body);
        let status = status.as_u16();
        return Err(CallError::Refused {
            status,
            reason: reason_of(Some(response.headers()), &code, &message),
            code,
            message,
        });
    }

    match serde_json::from_slice::<Answer>(body) {
        Ok(answer) if answer.results.len() == jobs.len() => Ok(answer.results),
        Ok(_) | Err(_) => Err(CallError::Unreadable(
            "expected one result for each job".to_owned(),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_change_the_path() {
        assert_eq!(encode("a.fifo/b?c ä"), "a.fifo%2Fb%3Fc%20%C3%A4");
    }

    #[test]
    fn an_error_page_of_a_proxy_is_classified_by_its_status() {
        assert!(Refusal::of(StatusCode::BAD_GATEWAY, b"<html>").retryable);
        assert!(!Refusal::of(StatusCode::NOT_FOUND, b"<html>").retryable);
    }
}
