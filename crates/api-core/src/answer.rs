//! The answer to one request, for a server to write.

use broker::{BrokerError, Take};
use bytes::Bytes;
use http::StatusCode;
use types::TenantId;
use wire::RequestId;

use crate::sequel::Sequel;

/// The answer to one request.
#[derive(Debug)]
pub struct Answer {
    /// The status.
    pub status: StatusCode,
    pub(crate) content_type: &'static str,
    pub(crate) request_id: RequestId,
    /// Headers that not every answer has, their names in lower case.
    pub(crate) more_headers: Vec<(&'static str, String)>,
    /// What the client gets.
    pub body: Bytes,
    /// The messages in the answer. Dropped before the answer is delivered, it gives them back.
    pub take: Option<Take>,
    /// What is left to do once it is written.
    pub sequel: Option<Box<Sequel>>,
    /// The action's name, or `unknown`: a bounded label.
    pub action: &'static str,
    /// How long the body of the request was.
    pub request_bytes: usize,
    /// The account that asks, if it is known.
    pub tenant: Option<TenantId>,
    /// `ok`, or the wire code of the error: a bounded label.
    pub code: &'static str,
}

impl Answer {
    /// Calls [`Take::wait_for_client`] for all its messages.
    pub fn wait_for_client(&mut self) {
        self.take.iter_mut().for_each(Take::wait_for_client);
        if let Some(Sequel::Settle(consumed)) = self.sequel.as_deref_mut() {
            consumed.takes.iter_mut().for_each(Take::wait_for_client);
        }
    }

    /// Adds a header, whose name is in lower case.
    #[must_use]
    pub fn with_header(mut self, name: &'static str, value: &str) -> Self {
        self.more_headers.push((name, value.to_owned()));
        self
    }

    /// Returns the id that the client can name when it asks about the request.
    pub fn request_id(&self) -> &str {
        self.request_id.as_str()
    }

    /// Returns the headers, without those that are the server's: length, date and connection.
    pub fn headers(&self) -> impl Iterator<Item = (&'static str, &str)> {
        [
            ("content-type", self.content_type),
            ("x-amzn-requestid", self.request_id.as_str()),
        ]
        .into_iter()
        .chain(
            self.more_headers
                .iter()
                .map(|(name, value)| (*name, value.as_str())),
        )
    }
}

/// The answer of an action that succeeded.
#[derive(Debug)]
pub struct Reply {
    pub body: Bytes,
    pub take: Option<Take>,
    pub sequel: Option<Box<Sequel>>,
    pub status: StatusCode,
}

impl Reply {
    /// Attaches the messages that go back if the answer cannot be delivered.
    pub fn with_take(self, mut take: Option<Take>) -> Result<Self, BrokerError> {
        if let Some(take) = &mut take {
            take.written(self.body.len() as u64)?;
        }
        Ok(Self { take, ..self })
    }
}
