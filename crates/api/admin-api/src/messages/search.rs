//! Searches the messages of one queue for a text, for a limited time.

use std::time::{Duration, Instant};

use broker::{Broker, BrokerError, PEEK_BYTES_MAX, PeekedMessage};
use queue_core::content::{Attribute, AttributeValue, Content};
use queue_core::{LossCause, MessageState, MessageView, Page, SourceSubscription};
use types::{QueueId, Sequence};

use crate::messages::message::publication_of;
use crate::messages::readable::{Envelope, decode};
use crate::protocol::answer::AdminAnswer;
use crate::protocol::caller::Caller;
use crate::protocol::refusals::{invalid, nearest};
use crate::protocol::rule::Rule;
use crate::protocol::search_text::SearchText;

/// Maximum number of messages that one request searches.
pub(crate) const SEARCHED_MAX: usize = 10_000;
/// Time after which a request stops reading more messages.
const TIME_MAX: Duration = Duration::from_millis(200);
/// Number of messages read in one batch.
const BATCH: usize = 256;
/// Minimum length of a search text for the text to be matched against message IDs.
///
/// IDs are random, so a short text matches by chance: one ID in 256 starts with `42`. Deleting the matches would then
/// delete unrelated messages.
const INSIDE_ID_BYTES_MIN: usize = 8;

/// Search criteria for messages: a case-insensitive text, and optionally an exact attribute value.
#[derive(Debug, Clone)]
pub(crate) struct Search {
    text: SearchText,
    attribute: Option<(String, String)>,
    /// Whether bodies and attributes are searched in addition to IDs.
    pub(crate) in_bodies: bool,
}

impl Search {
    pub(crate) fn new(text: &str, in_bodies: bool) -> Self {
        Self {
            text: SearchText::new(text),
            attribute: None,
            in_bodies,
        }
    }

    /// Builds the search that a request specifies, or returns `None` if the request has no criteria. `attribute` has
    /// the form `NAME=VALUE`.
    pub(crate) fn from_request(
        caller: &Caller,
        text: Option<&str>,
        attribute: Option<&str>,
    ) -> Result<Option<Self>, AdminAnswer> {
        let mut search = Self::new(text.unwrap_or_default(), caller.reads_bodies);

        if let Some(attribute) = attribute {
            caller.require_bodies()?;
            let (name, value) = attribute
                .split_once('=')
                .filter(|(_, value)| !value.is_empty())
                .ok_or_else(|| {
                    invalid(
                        "invalid attribute filter",
                        format!("{attribute:?} has no value"),
                        "use NAME=VALUE",
                    )
                    .with_rule(&Rule::new("attribute_filter"))
                })?;
            search.attribute = Some((name.to_owned(), value.to_owned()));
        }

        Ok((search.attribute.is_some() || !search.text.as_str().is_empty()).then_some(search))
    }

    /// Searches `messages` in order until the page is full (`max` matches or [`PEEK_BYTES_MAX`]) or the time limit is
    /// reached.
    ///
    /// Returns the page, and the number of messages searched.
    pub(crate) async fn run(
        &self,
        broker: &Broker,
        queue: QueueId,
        messages: &[MessageView],
        max: usize,
    ) -> Result<(Vec<PeekedMessage>, usize), BrokerError> {
        let began = Instant::now();
        let mut page = Vec::new();
        let mut bytes = 0;
        let mut searched = 0;

        while searched < messages.len() && (searched == 0 || began.elapsed() < TIME_MAX) {
            let batch = messages[searched..].iter().take(BATCH).cloned().collect();
            for peeked in broker
                .read_messages(queue, batch, Page::After(Sequence(0)))
                .await?
            {
                searched += 1;
                if self.matches(&peeked) {
                    bytes += u64::from(peeked.message.content_bytes);
                    page.push(peeked);
                }
                if page.len() == max || bytes >= PEEK_BYTES_MAX {
                    return Ok((page, searched));
                }
            }
        }
        Ok((page, searched))
    }

    /// Returns whether a message matches, judging by the content as it was sent or published, and as it is shown.
    ///
    /// The SNS envelope of a subscription is not searched, because building it requires a signature.
    pub(crate) fn matches(&self, peeked: &PeekedMessage) -> bool {
        let PeekedMessage { message, content } = peeked;
        let Some(content) = content.as_deref().and_then(|bytes| Content::decode(bytes).ok()) else {
            return false;
        };

        if let Some((name, value)) = &self.attribute {
            let is_it =
                |one: &Attribute<'_>| one.name == name.as_str() && one.value == AttributeValue::Text(value);
            if !content.attributes.iter().any(is_it) {
                return false;
            }
        }

        let id = message.message_id.unwrap_or_else(|| {
            if message.via == SourceSubscription::DIRECT {
                content.message_id
            } else {
                message.via.message_id(content.message_id)
            }
        });

        let has_it = |text: &str| self.text.is_in(text);
        let is_in = |attribute: &Attribute<'_>| {
            has_it(attribute.name) || matches!(attribute.value, AttributeValue::Text(text) if has_it(text))
        };
        let is_in_content = || {
            self.matches_body(content.body)
                || content.attributes.iter().any(is_in)
                || publication_of(peeked)
                    .and_then(|publication| publication.subject)
                    .is_some_and(has_it)
        };
        self.text.as_str().is_empty()
            || self.matches_id(&id.to_string())
            || (self.in_bodies && is_in_content())
    }

    /// Returns whether the text is in a body, in the message of its SNS envelope, or in the decoded form of either.
    fn matches_body(&self, body: &str) -> bool {
        if self.text.is_in(body) {
            return true;
        }

        // The checks for a key spare most bodies the parsing of their JSON.
        let envelope = if body.contains("\"TopicArn\"") {
            Envelope::parse(body)
        } else {
            None
        };
        if envelope
            .as_ref()
            .is_some_and(|envelope| self.text.is_in(&envelope.message))
        {
            return true;
        }

        let inner = envelope
            .as_ref()
            .map_or(body, |envelope| envelope.message.as_str());
        let may_be_encoded = !inner.starts_with('{') || inner.contains("\"body_encoding\"");
        may_be_encoded && decode(inner).is_some_and(|decoded| self.text.is_in(&decoded))
    }

    fn matches_id(&self, id: &str) -> bool {
        let text = self.text.as_str().trim();
        text.len() >= INSIDE_ID_BYTES_MIN && id.contains(text)
    }
}

/// Parses the `state` parameter of a filter. Returns `None` if any state matches.
pub(crate) fn parse_state(named: Option<&str>) -> Result<Option<MessageState>, AdminAnswer> {
    match named {
        None | Some("any") => Ok(None),
        Some("visible") => Ok(Some(MessageState::Visible)),
        Some("delayed") => Ok(Some(MessageState::Delayed)),
        Some("in_flight" | "in-flight") => Ok(Some(MessageState::InFlight)),
        Some(other) => Err(invalid(
            format!("there is no state {other:?}"),
            "the states are any, visible, delayed and in_flight",
            "?state=visible",
        )),
    }
}

/// Parses the `cause` parameter of a filter. Returns `None` if any cause matches.
pub(crate) fn parse_cause(named: Option<&str>) -> Result<Option<LossCause>, AdminAnswer> {
    let Some(named) = named else {
        return Ok(None);
    };
    if let Some(cause) = LossCause::ALL.iter().find(|cause| cause.name() == named) {
        return Ok(Some(*cause));
    }

    let names = LossCause::ALL.iter().map(|cause| cause.name());
    Err(invalid(
        format!("there is no cause {named:?}"),
        "a cause is a name such as expired or webhook_failed",
        nearest(named, names).unwrap_or_else(|| "the list of sources shows the causes".to_owned()),
    ))
}

#[cfg(test)]
mod tests {
    use super::Search;

    #[test]
    fn the_published_and_the_decoded_text_match() {
        let search = Search::new(r#""order": 17"#, true);
        let envelope = r#"{"Type":"Notification","TopicArn":"arn","Message":"{\"order\":17}"}"#;
        assert!(search.matches_body(envelope));
        assert!(search.matches_body("eyJvcmRlciI6MTd9"));
        assert!(!search.matches_body("eyJvcmRlciI6MTh9"));
    }

    #[test]
    fn a_short_text_matches_no_id() {
        let id = "5fea7756-0ea4-451a-a703-a558b2404e27";
        let finds = |text| Search::new(text, true).matches_id(id);
        for text in [id, "5fea7756", "A558B2404E27", "b2404e27"] {
            assert!(finds(text), "{text}");
        }
        for text in ["5F", "5fea775", "404", "b2", "-", "2404e27", "b2404e28"] {
            assert!(!finds(text), "{text}");
        }
    }
}
