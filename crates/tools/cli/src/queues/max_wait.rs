//! Sets and reads a queue's acceptable wait, which is stored as a tag.

use client::Action;
use serde_json::{Value, json};
use types::max_wait::{self, SECONDS, TAG};

use crate::connection::session::{Session, name_of};
use crate::display::time::{exact, seconds};
use crate::invocation::failure::Failure;

/// The value of `--max-wait`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MaxWait {
    Seconds(u32),
    Unset,
}

impl MaxWait {
    /// Parses a time, or `none`.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        if text == "none" {
            return Ok(Self::Unset);
        }

        match u32::try_from(seconds(text)?) {
            Ok(seconds) if SECONDS.contains(&seconds) => Ok(Self::Seconds(seconds)),
            Ok(_) | Err(_) => Err(format!(
                "must be from {} to {}, or none",
                exact(u64::from(*SECONDS.start())),
                exact(u64::from(*SECONDS.end()))
            )),
        }
    }

    /// Returns the number of seconds, or `None` if the setting is to be removed.
    pub(super) const fn as_seconds(self) -> Option<u32> {
        match self {
            Self::Seconds(seconds) => Some(seconds),
            Self::Unset => None,
        }
    }

    /// Fails with a conflict if the existing queue called `name` has another setting.
    pub(super) fn require_same(self, session: &mut Session, name: &str) -> Result<(), Failure> {
        let what = format!("cannot create queue {name}");
        let input = json!({ "QueueUrl": session.queue_url(name)? });
        let present = read(&session.call(&what, Action::ListQueueTags, &input)?);
        if present == self.as_seconds() {
            return Ok(());
        }

        let shown = |wait: Option<u32>| wait.map_or_else(|| "none".to_owned(), |wait| exact(wait.into()));
        let cause = format!(
            "the queue already exists, and its acceptable wait is {}, not {}",
            shown(present),
            shown(self.as_seconds())
        );
        Err(session.refusal(&what, "QueueNameExists", cause, &json!({ "QueueName": name })))
    }

    /// Stores or removes the setting of the queue at `url`.
    pub(super) fn store(self, session: &mut Session, url: &str) -> Result<(), Failure> {
        let (action, input) = match self {
            Self::Seconds(seconds) => (
                Action::TagQueue,
                json!({ "QueueUrl": url, "Tags": { TAG: seconds.to_string() } }),
            ),
            Self::Unset => (Action::UntagQueue, json!({ "QueueUrl": url, "TagKeys": [TAG] })),
        };

        let what = format!("cannot set the acceptable wait of queue {}", name_of(url));
        session.call(&what, action, &input).map(drop)
    }
}

/// Returns the acceptable wait in seconds of the queue at `url`, or `None` if the queue has none or the caller may not
/// read the queue's tags.
pub(super) fn fetch(session: &mut Session, url: &str) -> Option<u32> {
    let output = session
        .call("", Action::ListQueueTags, &json!({ "QueueUrl": url }))
        .ok()?;
    read(&output)
}

/// Returns the acceptable wait in seconds from the output of ListQueueTags.
fn read(output: &Value) -> Option<u32> {
    max_wait::parse(output["Tags"][TAG].as_str()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_is_a_time_within_the_range_or_none() {
        assert_eq!(MaxWait::parse("5m"), Ok(MaxWait::Seconds(300)));
        assert_eq!(MaxWait::parse("none"), Ok(MaxWait::Unset));
        for text in ["0", "15d", "soon"] {
            assert!(MaxWait::parse(text).is_err(), "{text}");
        }
    }
}
