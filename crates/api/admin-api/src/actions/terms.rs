//! The two headers with which a caller limits an action.

use http::HeaderMap;
use percent_encoding::percent_decode_str;

use super::condition::Condition;
use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::invalid;

/// The header with the action's id.
pub(super) const ID_HEADER: &str = "Idempotency-Key";
/// The header with the action's condition.
pub(super) const CONDITION_HEADER: &str = "Holdfast-Expect";

/// Maximum length of an action's id.
pub(super) const ID_BYTES_MAX: usize = 128;
/// Maximum length of an encoded condition.
pub(super) const CONDITION_BYTES_MAX: usize = 16 << 10;

/// The id and the condition of a request.
#[derive(Debug)]
pub(super) struct Terms {
    pub(super) id: Option<String>,
    pub(super) condition: Option<Condition>,
}

impl Terms {
    pub(super) fn from_headers(headers: &HeaderMap) -> Result<Self, AdminAnswer> {
        let id = text_of(headers, ID_HEADER, ID_BYTES_MAX)?;
        let condition = text_of(headers, CONDITION_HEADER, CONDITION_BYTES_MAX)?;

        Ok(Self {
            id: id.map(str::to_owned),
            condition: condition.map(parse_condition).transpose()?,
        })
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.id.is_none() && self.condition.is_none()
    }
}

/// Builds the error for a header that breaks a rule, such as "must be a number, got x".
pub(super) fn bad_header(name: &str, rule: &str) -> AdminAnswer {
    invalid(
        format!("the header {name} {rule}"),
        "the action was not performed",
        "see /api/v1/openapi.json",
    )
}

fn text_of<'a>(headers: &'a HeaderMap, name: &str, bytes_max: usize) -> Result<Option<&'a str>, AdminAnswer> {
    let mut values = headers.get_all(name).iter();
    let Some(value) = values.next() else {
        return Ok(None);
    };

    if values.next().is_some() {
        return Err(bad_header(name, "may be sent only once, got several"));
    }
    if !(1..=bytes_max).contains(&value.len()) {
        let rule = format!("must have 1 to {bytes_max} characters, got {}", value.len());
        return Err(bad_header(name, &rule));
    }

    let text = value.to_str();
    text.map(Some)
        .map_err(|_| bad_header(name, "must be printable ASCII, got other bytes"))
}

fn parse_condition(text: &str) -> Result<Condition, AdminAnswer> {
    let json: Vec<u8> = percent_decode_str(text).collect();
    serde_json::from_slice(&json).map(Condition).map_err(|_| {
        let rule = format!("must be a percent-encoded JSON object, got {text:.100}");
        bad_header(CONDITION_HEADER, &rule)
    })
}
