//! The [`Call`] trait, which every endpoint implements, and [`Route`], a call's entry in the routing table.

use std::borrow::Cow;

use api_core::{Access, ActionFuture, ApiError, Context, Reply};
use auth::Headers;
use percent_encoding::percent_decode_str;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_path_to_error::{Path as FieldPath, Segment};
use wire::{Family, rest_path};

use crate::field::field_at;
use crate::resources::Resources;
use crate::shape::Shape;

/// An endpoint of the API for jobs or topics.
pub(crate) trait Call {
    const METHOD: &'static str;
    /// Path template. The placeholders are `{queue}` or `{topic}`, `{id}` or `{name}`, and `{signal}` or `{channel}`.
    const PATH: &'static str;
    /// Description of the call for the reference and for OpenAPI.
    const SUMMARY: &'static str;
    /// Whether the input type of [`Call::SHAPE`] describes the query instead of the body.
    const HAS_QUERY: bool = false;
    /// Fields of the input type that the call has no use for, and that are not listed as its parameters.
    const UNLISTED_FIELDS: &'static [&'static str] = &[];
    /// Request headers that the call reads. A trailing `*` stands for any suffix.
    const HEADERS: &'static [&'static str] = &[];
    const ACCESS: Access;
    /// Maximum size of the request body. The default is small because the body stays in memory while the call waits,
    /// and thousands of calls may wait.
    const BODY_BYTES_MAX: usize = 16 * 1024;
    /// Whether the request body is raw bytes instead of JSON.
    const TAKES_BYTES: bool = false;
    const ANSWER_TYPE: &'static str = "application/json";
    /// Request and response types. OpenAPI and the reference take the fields and their doc comments from these types.
    const SHAPE: Option<Shape> = None;
    type Body<'a>: Deserialize<'a> + Send;

    fn read(body: &[u8]) -> Result<Self::Body<'_>, ApiError> {
        read(body)
    }

    fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: Self::Body<'a>,
    ) -> impl Future<Output = Result<Reply, ApiError>> + Send + 'a;
}

/// The inputs of a call besides the context and the body: path parameters, query string, headers and shared resources.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CallParams<'a> {
    /// Name of the queue or topic.
    pub(crate) queue: &'a str,
    /// Id of the job or message, or name of the schedule. Empty if the path has no such parameter.
    pub(crate) id: &'a str,
    /// Name of the signal or channel, which may be percent-encoded. Empty if the path has no such parameter.
    part: &'a str,
    /// Request headers. Empty for a call by an operator.
    pub(crate) headers: Headers<'a>,
    pub(crate) resources: &'a Resources,
    query: &'a str,
}

impl CallParams<'_> {
    /// Returns the name of the signal or channel. Many clients percent-encode the `@`, `+`, `:` and `=` of a name.
    pub(crate) fn part_name(&self) -> Cow<'_, str> {
        percent_decode_str(self.part).decode_utf8_lossy()
    }

    /// Parses the query string, ignoring parameters that have an empty value.
    pub(crate) fn options<T: DeserializeOwned>(&self) -> Result<T, ApiError> {
        let given = self
            .query
            .split('&')
            .filter(|pair| !matches!(pair.split_once('='), Some((_, ""))));
        CallParams {
            query: &given.collect::<Vec<_>>().join("&"),
            ..*self
        }
        .query()
    }

    /// Parses the query string, ignoring the `X-Amz-*` parameters of a presigned URL.
    pub(crate) fn query<T: DeserializeOwned>(&self) -> Result<T, ApiError> {
        let own: Vec<_> = self
            .query
            .split('&')
            .filter(|pair| !pair.starts_with("X-Amz-"))
            .collect();
        serde_urlencoded::from_str(&own.join("&")).map_err(|error| unreadable("query", &error))
    }
}

/// The query of a call that has no query parameters.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NoQuery {}

/// An entry in the routing table: the constants and the handler of a [`Call`].
#[derive(Debug)]
pub(crate) struct Route {
    pub(crate) name: &'static str,
    pub(crate) method: &'static str,
    pub(crate) path: &'static str,
    ending: &'static str,
    pub(crate) summary: &'static str,
    pub(crate) has_query: bool,
    pub(crate) unlisted_fields: &'static [&'static str],
    pub(crate) headers: &'static [&'static str],
    pub(crate) answer_type: &'static str,
    pub(crate) takes_bytes: bool,
    pub(crate) shape: Option<Shape>,
    pub(crate) access: Access,
    pub(crate) body_bytes_max: usize,
    pub(crate) run: for<'a> fn(&'a Context<'a>, CallParams<'a>, &'a [u8]) -> ActionFuture<'a>,
}

impl Route {
    pub(crate) const fn new<C: Call>(name: &'static str) -> Self {
        Self {
            name,
            method: C::METHOD,
            path: C::PATH,
            ending: ending(C::PATH),
            summary: C::SUMMARY,
            has_query: C::HAS_QUERY,
            unlisted_fields: C::UNLISTED_FIELDS,
            headers: C::HEADERS,
            answer_type: C::ANSWER_TYPE,
            takes_bytes: C::TAKES_BYTES,
            shape: C::SHAPE,
            access: C::ACCESS,
            body_bytes_max: C::BODY_BYTES_MAX,
            run: |context, path, body| {
                Box::pin(async move {
                    // A call that has query parameters rejects unknown names when it parses the query.
                    if !path.query.is_empty() && !C::HAS_QUERY {
                        path.query::<NoQuery>()?;
                    }
                    C::run(context, path, C::read(body)?).await
                })
            },
        }
    }

    /// Matches a path against this route's template. Returns the path parameters, or `None` if the path does not match.
    pub(crate) fn match_path<'a>(
        &self,
        path: &'a str,
        query: &'a str,
        resources: &'a Resources,
    ) -> Option<CallParams<'a>> {
        // Check the suffix first: most routes differ only there, and a request is tried against every route that
        // precedes the matching route.
        path.strip_suffix(self.ending)?;

        let mut params = CallParams {
            queue: "",
            id: "",
            part: "",
            headers: Headers::default(),
            resources,
            query,
        };

        let mut own = self.path;
        let mut given = path;
        while let Some((literal, variable)) = cut(own, b'{') {
            given = given.strip_prefix(literal)?;
            let name;
            (name, own) = cut(variable, b'}')?;
            let (value, rest) = given.split_at(cut(given, b'/').map_or(given.len(), |(part, _)| part.len()));

            match name {
                // The name of a topic can have slashes.
                "topic" => {
                    (params.queue, params.id) = if own.is_empty() {
                        (given, "")
                    } else {
                        let (before, last) = given.rsplit_once('/')?;
                        let (between, _) = own.rsplit_once('/')?;
                        (before.strip_suffix(between)?, last)
                    };
                    return Some(params);
                }
                "queue" => params.queue = value,
                "signal" | "channel" => params.part = value,
                _ => params.id = value,
            }
            given = rest;
        }

        (own == given).then_some(params)
    }
}

/// Splits a text at the first occurrence of an ASCII character. Faster than `split_once`, which was measured to spend
/// most of its time on setup for texts this short.
fn cut(text: &str, at: u8) -> Option<(&str, &str)> {
    let end = text.bytes().position(|byte| byte == at)?;
    Some((&text[..end], &text[end + 1..]))
}

/// Returns the literal suffix after the last placeholder of a path template.
const fn ending(path: &str) -> &str {
    let mut start = path.len();
    while start > 0 && path.as_bytes()[start - 1] != b'}' {
        start -= 1;
    }
    path.split_at(start).1
}

/// Returns whether a path belongs to the jobs API or the topics API. The default is jobs.
pub(crate) fn family_of(path: &str) -> Family {
    rest_path(path).map_or(Family::Jobs, |(family, _)| family)
}

/// Parses a request body as a JSON object. An empty body is treated as `{}`.
pub(crate) fn read<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, ApiError> {
    let body = if body.is_empty() { b"{}" } else { body };
    let text = std::str::from_utf8(body).map_err(|error| unreadable("body", &error))?;

    // serde would also accept an array, and read the elements as the struct's fields in order.
    if !text.trim_start().starts_with('{') {
        return Err(unreadable("body", &"expected a JSON object"));
    }
    serde_json::from_str(text).map_err(|error| unreadable_json(&error, failing_path::<T>(text)))
}

/// Parses an invalid body again to find the field that fails. Tracking the path would slow down valid requests.
#[cold]
fn failing_path<'a, T: Deserialize<'a>>(text: &'a str) -> Option<FieldPath> {
    let mut deserializer = serde_json::Deserializer::from_str(text);
    let error = serde_path_to_error::deserialize::<_, T>(&mut deserializer).err()?;
    Some(error.path().clone())
}

/// Converts a JSON error into an API error that names the offending field. For a wrong type, serde reports only the
/// line and column.
fn unreadable_json(error: &serde_json::Error, path: Option<FieldPath>) -> ApiError {
    let mut reason = error.to_string();
    if reason.starts_with("lone leading surrogate") || reason.starts_with("unexpected end of hex escape") {
        "it has half of a surrogate pair, which only a payload or an output can hold".clone_into(&mut reason);
    } else if !error.is_data() || !(reason.starts_with("invalid ") || reason.starts_with("unknown variant")) {
        return unreadable("body", &reason);
    }

    let keys = path.iter().flatten().filter_map(|segment| match segment {
        Segment::Map { key } => Some(key.as_str()),
        Segment::Seq { .. } | Segment::Enum { .. } | Segment::Unknown => None,
    });
    let path = keys.collect::<Vec<_>>().join(".");

    let refusal = unreadable("body", &format_args!("{path:.100}: {reason}"));
    match field_at(&path) {
        Some(field) => ApiError::Serialization(format!("{refusal} {}", field.refusal())),
        None => refusal,
    }
}

fn unreadable(part: &str, reason: &impl ToString) -> ApiError {
    // The reason may quote a value of any length.
    ApiError::Serialization(format!("The {part} is not valid: {:.400}.", reason.to_string()))
}
