//! Calls the actions listed in `operations.rs` on any server. Inputs and results are JSON values, whichever protocol
//! the service uses.

use std::io;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use client::jobs::encode;
use client::{CallError, Client, Credentials, Element, Endpoint, TokenSource};
use serde_json::Value;
use tokio::runtime::{Builder, Runtime};

use super::operations::{ASSUME_ROLE, Operation, Protocol, Service};
use super::shape::Shape;
use crate::connection::refusal::kind_of;
use crate::invocation::failure::Kind;

/// Initial delay between two attempts. The delay doubles up to the maximum below.
const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// A client for one service at one endpoint.
pub(crate) struct Api {
    pub(crate) endpoint: Arc<Endpoint>,
    service: &'static Service,
    client: Client,
    runtime: Runtime,
    /// Time for which a call is retried while the server is unreachable or throttling.
    retry_timeout: Duration,
}

impl Api {
    pub(crate) fn new(
        service: &'static Service,
        endpoint: Endpoint,
        credentials: Credentials,
        session_token: Option<TokenSource>,
        retry_timeout: Duration,
    ) -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let endpoint = Arc::new(endpoint);

        let client = {
            let _in_runtime = runtime.enter();
            Client::new(Arc::clone(&endpoint), credentials).with_token_source(session_token)
        };

        Ok(Self {
            endpoint,
            service,
            client,
            runtime,
            retry_timeout,
        })
    }

    /// Calls an action, and returns its result.
    pub(crate) fn call(&mut self, action: &str, input: &Value) -> Result<Value, CallError> {
        let operation = self.operation(action);
        let result = Shape::Structure(operation.output);

        match self.service.protocol {
            Protocol::Json(prefix) => {
                let answer = self.post(action, Some(&format!("{prefix}.{action}")), input.to_string())?;
                let answer = if answer.is_empty() {
                    Bytes::from("{}")
                } else {
                    answer
                };

                let document = serde_json::from_slice(&answer);
                Ok(from_json(
                    document.map_err(|error| CallError::Unreadable(error.to_string()))?,
                    result,
                ))
            }

            Protocol::Query(version) => {
                let mut form = format!("Action={action}&Version={version}");
                add_to_form(&mut form, "", input, Shape::Structure(operation.input));

                let root = Element::parse(&self.post(action, None, form)?);
                let root = root.filter(|root| root.name == format!("{action}Response"));
                let root =
                    root.ok_or_else(|| CallError::Unreadable(format!("it is not the XML of {action}")))?;
                Ok(from_xml(
                    root.child(&format!("{action}Result")).unwrap_or(&root),
                    result,
                ))
            }
        }
    }

    /// Calls a paginated action repeatedly, and returns the items of all pages.
    pub(crate) fn list(&mut self, action: &str, mut input: Value) -> Result<Vec<Value>, CallError> {
        let list = self.operation(action).paged_list().expect("the action has pages");
        let mut items = Vec::new();

        loop {
            let page = self.call(action, &input)?;
            items.extend(page[list].as_array().into_iter().flatten().cloned());
            match next_token(&page, &input)? {
                Some(token) => input["NextToken"] = token.into(),
                None => return Ok(items),
            }
        }
    }

    fn operation(&self, action: &str) -> &'static Operation {
        let found = self
            .service
            .operations
            .iter()
            .find(|operation| operation.name == action);
        found.expect("the action is in the table")
    }

    fn post(&mut self, action: &str, target: Option<&str>, body: String) -> Result<Bytes, CallError> {
        let body = Bytes::from(body);
        let began = Instant::now();
        let mut backoff = BACKOFF_MIN;

        loop {
            let call = async {
                if action == ASSUME_ROLE {
                    self.client.query_unsigned(body.clone()).await
                } else {
                    self.client
                        .call_as_sdk(self.service.name, target, body.clone())
                        .await
                }
            };
            match self.runtime.block_on(call) {
                Err(error) if is_temporary(&error) && began.elapsed() < self.retry_timeout => {
                    thread::sleep(backoff)
                }
                done => return done,
            }
            backoff = (backoff * 2).min(BACKOFF_MAX);
        }
    }
}

/// Returns the token for the next page, or `None` on the last page. `page` is the response to `input`. A repeated token
/// is an error, because paging would never end.
pub(super) fn next_token(page: &Value, input: &Value) -> Result<Option<String>, CallError> {
    match page["NextToken"].as_str().filter(|token| !token.is_empty()) {
        Some(token) if input["NextToken"] == token => Err(CallError::Unreadable(
            "it names itself as the next page".to_owned(),
        )),
        token => Ok(token.map(str::to_owned)),
    }
}

fn is_temporary(error: &CallError) -> bool {
    match error {
        // A request that got no response may have been executed, so it is retried only if connecting failed.
        CallError::NoAnswer { code, .. } => *code == "connect",
        CallError::Refused { status, code, .. } => *status != 501 && kind_of(code) == Kind::Unavailable,
        CallError::Unreadable(_) => false,
    }
}

fn add_to_form(form: &mut String, path: &str, value: &Value, shape: Shape) {
    match shape {
        Shape::Structure(members) => {
            for member in members.iter().filter(|member| !value[member.name].is_null()) {
                let path = format!("{path}.{}", member.name);
                add_to_form(
                    form,
                    path.trim_start_matches('.'),
                    &value[member.name],
                    member.shape,
                );
            }
        }

        Shape::List(_) if value.as_array().is_some_and(Vec::is_empty) => form.extend(["&", path, "="]),
        Shape::List(inner) => {
            for (number, item) in (1..).zip(value.as_array().into_iter().flatten()) {
                add_to_form(form, &format!("{path}.member.{number}"), item, *inner);
            }
        }

        Shape::Map(inner) => {
            let [key_name, value_name] = if path.ends_with("MessageAttributes") {
                ["Name", "Value"]
            } else {
                ["key", "value"]
            };
            for (number, (key, item)) in (1..).zip(value.as_object().into_iter().flatten()) {
                form.push_str(&format!("&{path}.entry.{number}.{key_name}={}", encode(key)));
                add_to_form(form, &format!("{path}.entry.{number}.{value_name}"), item, *inner);
            }
        }

        Shape::Text | Shape::Integer | Shape::Boolean | Shape::Blob => {
            let text = value.as_str().map_or_else(|| value.to_string(), encode);
            form.extend(["&", path, "=", &text]);
        }
    }
}

fn from_xml(element: &Element, shape: Shape) -> Value {
    let children = element.children.iter();
    match shape {
        Shape::Text | Shape::Blob => element.text.as_str().into(),
        Shape::Integer => element.text.trim().parse::<i64>().ok().into(),
        Shape::Boolean => (element.text.trim() == "true").into(),
        Shape::List(inner) => children.map(|item| from_xml(item, *inner)).collect(),
        Shape::Map(inner) => children
            .filter_map(|entry| {
                Some((
                    entry.child("key")?.text.clone(),
                    from_xml(entry.child("value")?, *inner),
                ))
            })
            .collect(),
        Shape::Structure(members) => members
            .iter()
            .filter_map(|member| Some((member.name, from_xml(element.child(member.name)?, member.shape))))
            .collect(),
    }
}

/// Keeps only the fields that `operations.rs` declares, as an SDK does.
fn from_json(value: Value, shape: Shape) -> Value {
    match (shape, value) {
        (Shape::List(inner), Value::Array(items)) => {
            items.into_iter().map(|item| from_json(item, *inner)).collect()
        }
        (Shape::Map(inner), Value::Object(entries)) => entries
            .into_iter()
            .map(|(key, item)| (key, from_json(item, *inner)))
            .collect(),
        (Shape::Structure(members), Value::Object(mut fields)) => members
            .iter()
            .filter_map(|member| {
                let field = fields.remove(member.name).filter(|field| !field.is_null())?;
                Some((member.name, from_json(field, member.shape)))
            })
            .collect(),
        (_, value) => value,
    }
}
