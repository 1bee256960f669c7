//! Requests for the routes that `admin-model` and `rest-model` declare, and their typed responses.

use std::ops::Deref;

use admin_model::encoded_json::EncodedJson;
use admin_model::route::{self, Route};
use client::Method;
use client::jobs::encode;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::invocation::failure::{Failure, Kind};

/// The prefix of every route of the admin API.
pub(super) const PREFIX: &str = "/api/v1";

/// A route whose request the command line can serialize, and whose response it can deserialize.
pub(crate) trait ClientRoute:
    Route<Path: Serialize, Query: Serialize, Body: Serialize, Reply: DeserializeOwned>
{
}

impl<R> ClientRoute for R where
    R: Route<Path: Serialize, Query: Serialize, Body: Serialize, Reply: DeserializeOwned>
{
}

/// A route of the jobs API. The server applies the defaults of its query.
pub(crate) trait JobsRoute: ClientRoute<Query: Default> {}

impl<R> JobsRoute for R where R: ClientRoute<Query: Default> {}

/// An encoded request.
#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) method: Method,
    /// The path and query, without `/api/v1`.
    pub(crate) target: String,
}

impl Request {
    pub(crate) fn new<R: ClientRoute>(path: &R::Path, query: &R::Query, body: &R::Body) -> Self {
        let path = serde_json::to_value(path).expect("a path is a struct of texts and numbers");
        let query = serde_urlencoded::to_string(query).expect("a query is a struct of texts and numbers");
        let body = serde_json::to_value(body).expect("a body has only texts as keys");
        Self::from_parts(&R::METHOD, R::PATH, &path, &query, body)
    }

    /// Builds a request of the jobs API, without the parameters and fields that are not set.
    pub(crate) fn for_jobs<R: JobsRoute>(path: &R::Path, query: &R::Query, body: &R::Body) -> Self {
        let query = changed_parameters(&json!(query), &json!(R::Query::default()));
        Self::from_parts(
            &R::METHOD,
            R::PATH,
            &json!(path),
            &query,
            without_nulls(json!(body)),
        )
    }

    /// Builds the request. This function is not generic, so that it is compiled only once for all routes.
    fn from_parts(method: &route::Method, template: &str, path: &Value, query: &str, body: Value) -> Self {
        let mut target = template.strip_prefix(PREFIX).unwrap_or(template).to_owned();
        for (name, value) in path.as_object().into_iter().flatten() {
            let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            target = target.replace(&format!("{{{name}}}"), &encode(&value));
        }

        if !query.is_empty() {
            target = format!("{target}?{query}");
        }

        let method = match *method {
            route::Method::POST => Method::Post(body),
            route::Method::PUT => Method::Put(body),
            route::Method::PATCH => Method::Patch(body),
            route::Method::DELETE => Method::Delete,
            _ => Method::Get,
        };
        Self { method, target }
    }
}

/// Encodes the fields of `query` that differ from `defaults` as a query string.
fn changed_parameters(query: &Value, defaults: &Value) -> String {
    let mut pairs = Vec::new();
    for (name, value) in query.as_object().into_iter().flatten() {
        if *value != defaults[name] {
            let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            pairs.push(format!("{name}={}", encode(&text)));
        }
    }
    pairs.join("&")
}

/// Removes the null fields of a JSON object.
pub(crate) fn without_nulls(mut input: Value) -> Value {
    if let Some(fields) = input.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }
    input
}

/// A response, which derefs to its typed form.
#[derive(Debug)]
pub(crate) struct Answer<T> {
    pub(crate) reply: T,
    /// The server's raw response, for `--json`. It includes fields that this version does not know.
    pub(crate) document: Value,
}

impl<T: DeserializeOwned> Answer<T> {
    pub(crate) fn read(document: Value) -> Result<Self, Failure> {
        let reply = T::deserialize(&document).map_err(|error| unreadable(&error))?;
        Ok(Self { reply, document })
    }
}

impl<T: DeserializeOwned + Default> Answer<T> {
    /// Parses a response from any kind of server. A document of a different shape yields the default value.
    pub(crate) fn or_default(document: Value) -> Self {
        let reply = T::deserialize(&document).unwrap_or_default();
        Self { reply, document }
    }
}

impl<T> Answer<T> {
    /// Returns the raw rows of the list in the field `name`, so that several pages can be joined for output.
    pub(crate) fn raw_rows(&self, name: &str) -> Vec<Value> {
        self.document[name].as_array().cloned().unwrap_or_default()
    }
}

/// Decodes the rows of a list. Each row keeps its raw JSON.
pub(crate) fn read_rows<T: DeserializeOwned>(rows: Vec<Value>) -> Result<Vec<Answer<T>>, Failure> {
    rows.into_iter().map(Answer::read).collect()
}

/// Returns the raw JSON of each row.
pub(crate) fn documents<T>(rows: &[Answer<T>]) -> Vec<&Value> {
    rows.iter().map(|row| &row.document).collect()
}

impl<T> Deref for Answer<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.reply
    }
}

/// Decodes the rows of a list response. `EncodedJson` holds each row as unparsed JSON.
pub(crate) fn decode_rows<T: DeserializeOwned>(rows: &[EncodedJson<T>]) -> Result<Vec<T>, Failure> {
    let decode = |row: &EncodedJson<T>| row.decode().map_err(|error| unreadable(&error));
    rows.iter().map(decode).collect()
}

fn unreadable(error: &serde_json::Error) -> Failure {
    Failure::new(
        Kind::Failed,
        "unexpected response from the server",
        error.to_string(),
        "check that the endpoint is a Holdfast server, and use a command line of its version",
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_name_stays_one_part_of_the_path() {
        let path = json!({ "queue": "{tenant}/a b", "sequence": 7, "tenant": "shop" });
        let template = "/api/v1/queues/{tenant}/{queue}/messages/{sequence}";
        let request = Request::from_parts(&route::Method::GET, template, &path, "max=1", json!({}));
        assert_eq!(
            request.target,
            "/queues/shop/%7Btenant%7D%2Fa%20b/messages/7?max=1"
        );
    }
}
