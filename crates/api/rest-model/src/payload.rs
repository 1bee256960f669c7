//! A job's payload in a response.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::Serialize;
use serde_json::value::RawValue;

use crate::portable::is_portable;

/// The payload of a job.
#[derive(Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Payload<'a> {
    /// A payload that is valid JSON, within the nesting and number limits of `is_portable`.
    Payload(&'a RawValue),
    /// Any other text.
    Body(&'a str),
}

impl JsonSchema for Payload<'_> {
    fn schema_name() -> Cow<'static, str> {
        "Payload".into()
    }

    // Described as two optional fields, because few client generators can combine `oneOf` with other fields.
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": "object",
            "properties": {
                "payload": { "description": "The payload, if it is JSON" },
                "body": { "description": "The payload, if it is any other text", "type": "string" },
            },
        })
    }
}

impl<'a> From<&'a str> for Payload<'a> {
    fn from(text: &'a str) -> Self {
        match serde_json::from_str(text) {
            Ok(json) if is_portable(json) => Self::Payload(json),
            Ok(_) | Err(_) => Self::Body(text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Payload;

    #[test]
    fn json_that_breaks_parsers_is_shown_as_text() {
        for (count, is_json) in [(30, true), (5_000, false)] {
            for text in ["[".repeat(count) + &"]".repeat(count), "7".repeat(count)] {
                assert_eq!(matches!(Payload::from(&*text), Payload::Payload(_)), is_json);
            }
        }
    }
}
