//! The rule that a rejected request broke, in the form that a client can translate.

use std::ops::RangeInclusive;

use schemars::JsonSchema;
use serde::Serialize;

/// Maximum number of characters of a request's text that an error quotes.
const QUOTED_CHARACTERS_MAX: usize = 256;

/// A broken rule. The console has a sentence for each name, in `words/LANGUAGE/errors.js`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Rule {
    /// The stable name, which distinguishes the errors that share a code.
    pub(super) name: &'static str,
    /// The JSON pointer of the field at fault.
    pub(super) field: Option<String>,
    pub(super) values: RuleValues,
}

/// The values that the sentence of a broken rule needs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub(crate) struct RuleValues {
    /// The least value that the rule allows.
    #[serde(skip_serializing_if = "Option::is_none")]
    min: Option<u64>,
    /// The greatest value or length that the rule allows.
    #[serde(skip_serializing_if = "Option::is_none")]
    max: Option<u64>,
    /// The offending value.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    /// The fault within the value, in English, such as the wrong part of a filter policy.
    #[serde(skip_serializing_if = "Option::is_none")]
    detail: Option<String>,
}

impl Rule {
    pub(crate) fn new(name: &'static str) -> Self {
        Self {
            name,
            field: None,
            values: RuleValues::default(),
        }
    }

    /// Names the body field at fault by its JSON pointer.
    pub(crate) fn at(mut self, field: impl Into<String>) -> Self {
        self.field = Some(field.into());
        self
    }

    pub(crate) fn with_max(mut self, max: usize) -> Self {
        self.values.max = u64::try_from(max).ok();
        self
    }

    pub(crate) fn with_range(mut self, range: &RangeInclusive<u32>) -> Self {
        self.values.min = Some(u64::from(*range.start()));
        self.values.max = Some(u64::from(*range.end()));
        self
    }

    pub(crate) fn with_value(mut self, value: &str) -> Self {
        self.values.value = Some(shortened(value));
        self
    }

    pub(crate) fn with_detail(mut self, detail: &str) -> Self {
        self.values.detail = Some(shortened(detail.trim().trim_end_matches('.')));
        self
    }
}

fn shortened(text: &str) -> String {
    text.chars().take(QUOTED_CHARACTERS_MAX).collect()
}
