//! The live messages that wait behind a replay into a FIFO queue. They belong to the queue, but SQS's counters leave
//! them out.

use client::Action;
use serde_json::json;

use crate::connection::session::{Session, name_of};
use crate::invocation::failure::{Failure, Kind};

const ATTRIBUTE: &str = "Holdfast.WithheldMessages";

impl Session {
    /// Returns the number of withheld messages of the queue at `url`.
    pub(crate) fn withheld_messages(&mut self, url: &str) -> Result<u64, Failure> {
        let name = name_of(url);
        if !name.ends_with(".fifo") || self.access.endpoint.aws_region().is_some() {
            return Ok(0);
        }

        let what = format!("cannot read the attributes of queue {name}");
        let input = json!({ "QueueUrl": url, "AttributeNames": [ATTRIBUTE] });
        match self.call(&what, Action::GetQueueAttributes, &input) {
            Ok(output) => {
                let count = output["Attributes"][ATTRIBUTE].as_str();
                Ok(count.and_then(|count| count.parse().ok()).unwrap_or(0))
            }
            Err(failure) if failure.kind == Kind::Unavailable => Err(failure),
            // Other SQS servers reject the attribute.
            Err(_) => Ok(0),
        }
    }
}
