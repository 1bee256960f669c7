//! Responses of the admin API: JSON documents, and errors that have the same form on both ports.

use axum::response::{IntoResponse, Response};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Value, json};

use crate::protocol::role::Role;
use crate::protocol::rule::{Rule, RuleValues};

/// Content type of JSON responses.
pub const JSON: &str = "application/json";

/// A JSON response of the admin API, on either port.
#[derive(Debug)]
pub struct AdminAnswer {
    /// The HTTP status.
    pub status: StatusCode,
    /// The JSON body.
    pub body: String,
    /// An extra header that the status calls for, such as `allow` or `retry-after`.
    pub header: Option<(&'static str, &'static str)>,
}

/// The description of a failed request, for programs and people.
pub type AdminError = admin_model::error::AdminError<&'static str>;

/// An error response.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Refusal")]
pub(crate) struct Refusal<'a> {
    error: ErrorDocument<'a>,
}

/// Why a request failed, for programs and people.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "AdminError")]
struct ErrorDocument<'a> {
    #[serde(flatten)]
    error: &'a AdminError,
    #[serde(flatten)]
    missing: MissingRights,
    /// The field of the request's body that is wrong, as a JSON pointer such as /queues/0/name.
    #[serde(skip_serializing_if = "Option::is_none")]
    field: Option<&'a str>,
    /// A stable name of the rule that the request broke, such as `filter_policy`. It is more specific than `code`.
    #[serde(skip_serializing_if = "Option::is_none")]
    rule: Option<&'a str>,
    /// The limits of the rule, and the offending value.
    #[serde(skip_serializing_if = "Option::is_none")]
    values: Option<&'a RuleValues>,
}

impl<'a> ErrorDocument<'a> {
    fn new(error: &'a AdminError) -> Self {
        Self {
            error,
            missing: MissingRights::default(),
            field: None,
            rule: None,
            values: None,
        }
    }
}

/// What a caller lacks.
#[derive(Debug, Default, Serialize, JsonSchema)]
#[schemars(rename = "Missing")]
pub(crate) struct MissingRights {
    /// If the caller's rights are too few: the least role that may do this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) role: Option<Role>,
    /// True if the caller lacks the right to read bodies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reads_bodies: Option<bool>,
    /// True if nobody can sign in, because the server has no token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) no_token: Option<bool>,
}

impl AdminAnswer {
    /// Creates a 200 response with `value` as its JSON body.
    pub fn ok<T: Serialize>(value: &T) -> Self {
        Self {
            status: StatusCode::OK,
            body: encode(value),
            header: None,
        }
    }

    /// Creates an error response.
    #[must_use]
    pub fn refused(status: StatusCode, error: &AdminError) -> Self {
        Self::lacking(status, error, MissingRights::default())
    }

    /// Creates an error response that also names the permission that the caller lacks.
    pub(crate) fn lacking(status: StatusCode, error: &AdminError, missing: MissingRights) -> Self {
        Self::explained(
            status,
            ErrorDocument {
                missing,
                ..ErrorDocument::new(error)
            },
        )
    }

    /// Creates a 400 response that names the invalid field of the request body.
    pub(crate) fn wrong_field(error: &AdminError, field: &str) -> Self {
        Self::explained(
            StatusCode::BAD_REQUEST,
            ErrorDocument {
                field: Some(field),
                ..ErrorDocument::new(error)
            },
        )
    }

    /// Creates an error response that names the broken rule.
    pub(crate) fn breaking(status: StatusCode, error: &AdminError, rule: &Rule) -> Self {
        Self::explained(
            status,
            ErrorDocument {
                field: rule.field.as_deref(),
                rule: Some(rule.name),
                values: Some(&rule.values),
                ..ErrorDocument::new(error)
            },
        )
    }

    /// Adds the broken rule, and the rule's field if it has one, to an error response.
    #[must_use]
    pub(crate) fn with_rule(self, rule: &Rule) -> Self {
        let answer = self
            .with_error_entry("rule", json!(rule.name))
            .with_error_entry("values", json!(rule.values));

        match &rule.field {
            Some(field) => answer.at(field),
            None => answer,
        }
    }

    /// Names the body field at fault in an error response, by its JSON pointer.
    #[must_use]
    pub(crate) fn at(self, field: &str) -> Self {
        self.with_error_entry("field", json!(field))
    }

    fn with_error_entry(mut self, name: &str, value: Value) -> Self {
        let mut document: Value = serde_json::from_str(&self.body).unwrap_or_default();
        if let Some(error) = document.get_mut("error").and_then(Value::as_object_mut) {
            error.insert(name.to_owned(), value);
            self.body = document.to_string();
        }
        self
    }

    fn explained(status: StatusCode, error: ErrorDocument<'_>) -> Self {
        Self {
            status,
            body: encode(&Refusal { error }),
            header: None,
        }
    }

    /// Returns the `cause` field of an error response, or the whole body if there is no such field.
    pub(crate) fn cause(&self) -> String {
        let refusal: Value = serde_json::from_str(&self.body).unwrap_or_default();
        refusal["error"]["cause"]
            .as_str()
            .unwrap_or(&self.body)
            .to_owned()
    }

    /// Sets the response's extra header, replacing any earlier one.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: &'static str) -> Self {
        self.header = Some((name, value));
        self
    }

    /// Creates a 405 response for a path that accepts only the methods in `allowed`.
    #[must_use]
    pub fn method_not_allowed(allowed: &'static str) -> Self {
        let error = AdminError {
            code: "method_not_allowed",
            message: "the method is not allowed here".to_owned(),
            cause: format!("this path accepts only {allowed}"),
            hint: format!("use {allowed}"),
            retryable: false,
        };
        Self::refused(StatusCode::METHOD_NOT_ALLOWED, &error).with("allow", allowed)
    }
}

/// Serializes a value as JSON.
pub fn encode<T: Serialize>(value: &T) -> String {
    serde_json::to_string(value).expect("plain values always encode")
}

/// Returns the value of the `Authorization` header.
pub fn authorization(headers: &HeaderMap) -> Option<&str> {
    headers.get(header::AUTHORIZATION)?.to_str().ok()
}

/// Converts an [`AdminAnswer`] into an HTTP response for the control port.
pub fn answer(answer: AdminAnswer) -> Response {
    let mut response = json((answer.status, answer.body));
    if let Some((name, value)) = answer.header {
        let name = HeaderName::from_static(name);
        response
            .headers_mut()
            .insert(name, HeaderValue::from_static(value));
    }
    response
}

/// Builds an HTTP response from a body that is already serialized as JSON.
pub fn json((status, body): (StatusCode, String)) -> Response {
    (status, [(header::CONTENT_TYPE, JSON)], body).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_keeps_its_code_and_gains_a_rule_and_a_field() {
        let rule = Rule::new("label").with_max(3).at("/label");
        let answer = AdminAnswer::method_not_allowed("GET").with_rule(&rule);

        let document: Value = serde_json::from_str(&answer.body).unwrap();
        assert_eq!(document["error"]["code"], "method_not_allowed");
        assert_eq!(document["error"]["rule"], "label");
        assert_eq!(document["error"]["values"]["max"], 3);
        assert_eq!(document["error"]["field"], "/label");
    }
}
