//! Finds the action that a request asks for, and the names of the action's subject.

use http::{Method, Uri};
use percent_encoding::percent_decode_str;
use serde_json::Value;
use types::QueueAddress;

use super::catalog::{Action, Api};
use super::subject::{Names, Subject, variable_of};
use crate::protocol::caller::Role;
use crate::routing::endpoint::Entry;
use crate::routing::rest_calls::least_role;

/// Maximum length of the target of a rejected action in the audit log, in characters.
const TARGET_CHARACTERS_MAX: usize = 300;

/// The route of a request for an action.
#[derive(Debug)]
pub(super) struct ActionRoute {
    api: Api,
    pub(super) action: &'static Action,
    /// The least role that the route admits.
    pub(super) role: Role,
    pub(super) is_dry_run: bool,
    pub(super) names: Names,
}

impl ActionRoute {
    /// Returns the route of a request, or `None` if the request is not an action.
    pub(super) fn find(table: &[Entry], method: &Method, uri: &Uri) -> Option<Self> {
        let Some(rest) = uri.path().strip_prefix("/api/v1/dry-run/") else {
            return Self::of_endpoint(table, method, uri.path()).or_else(|| Self::of_rest_call(method, uri));
        };

        let route = Self::of_endpoint(table, method, &format!("/api/v1/{rest}"))?;
        Some(Self {
            is_dry_run: true,
            ..route
        })
    }

    fn of_endpoint(table: &[Entry], method: &Method, path: &str) -> Option<Self> {
        let mut entries = table.iter().filter(|entry| entry.method == *method);
        let (entry, mut names) = entries.find_map(|entry| Some((entry, match_path(entry.path, path)?)))?;
        for name in names.values_mut() {
            *name = decoded(name);
        }

        let (api, route) = match entry.name {
            "CallSqs" => (Api::Sqs, names.get("action")?.as_str()),
            "CallSns" => (Api::Sns, names.get("action")?.as_str()),
            name => (Api::Admin, name),
        };
        let action = api.action(route)?;

        Some(Self {
            api,
            action,
            role: entry.least_role()?,
            is_dry_run: false,
            names,
        })
    }

    fn of_rest_call(method: &Method, uri: &Uri) -> Option<Self> {
        let (tenant, rest) = uri.path().strip_prefix("/api/v1/tenants/")?.split_once('/')?;
        // The path is decoded before it is split, as it is for the call itself.
        let path = format!("/{}", decoded(rest));

        let mut calls = rest_api::call_routes().filter(|call| call.method == method.as_str());
        let (call, mut names) = calls.find_map(|call| Some((call, match_path(call.path, &path)?)))?;
        names.insert("tenant", decoded(tenant));

        let mut query = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
        if let Some((_, topic)) = query.find(|(name, _)| name == "topic") {
            names.entry("topic").or_insert_with(|| topic.into_owned());
        }

        Some(Self {
            api: Api::Rest,
            action: Api::Rest.action(call.name)?,
            role: least_role(call.method),
            is_dry_run: false,
            names,
        })
    }

    /// Adds the names that the request has in its body instead of its path.
    pub(super) fn add_names_from(&mut self, body: &Value) {
        let first = |fields: &[&str]| fields.iter().find_map(|field| body[*field].as_str());

        match self.api {
            Api::Sqs => {
                if let Some(url) = first(&["QueueUrl"]) {
                    self.add_queue_url(url);
                } else if let Some(arn) = first(&["SourceArn"]) {
                    self.add_arn("queue", arn);
                }
            }
            Api::Sns => {
                let fields: &[&str] = if self.action.subject == Ok(Subject::Subscription) {
                    &["SubscriptionArn"]
                } else {
                    &["TopicArn", "TargetArn", "ResourceArn"]
                };
                if let Some(arn) = first(fields) {
                    self.add_arn("topic", arn);
                }
            }
            Api::Admin if self.action.subject == Ok(Subject::Role) => {
                if let Some(name) = first(&["name"]) {
                    self.names.entry("role").or_insert_with(|| name.to_owned());
                }
            }
            Api::Admin | Api::Rest => {}
        }
    }

    fn add_queue_url(&mut self, url: &str) {
        let name = url.trim_end_matches('/').rsplit('/').next().unwrap_or_default();
        self.names.insert("queue", name.to_owned());

        if let Some(tenant) = QueueAddress::from_url(url).and_then(|address| address.tenant()) {
            self.names.insert("tenant", tenant.to_string());
        }
    }

    fn add_arn(&mut self, variable: &'static str, arn: &str) {
        let mut fields = arn.split(':').skip(4);
        if let (Some(account), Some(name)) = (fields.next(), fields.next()) {
            self.names.insert("tenant", account.to_owned());
            self.names.insert(variable, name.to_owned());
            self.names.insert("arn", arn.to_owned());
        }
    }

    /// Returns the action's target as the audit log writes it. A subscription's ARN is left out, because the ARN is
    /// enough to unsubscribe.
    pub(super) fn target(&self) -> String {
        let variables: &[&str] = if self.action.subject == Ok(Subject::Key) {
            &["key"]
        } else {
            &["tenant", "queue", "topic", "role", "name", "id"]
        };

        let names = variables.iter().filter_map(|variable| self.names.get(*variable));
        let target = names.map(String::as_str).collect::<Vec<_>>().join("/");
        target.chars().take(TARGET_CHARACTERS_MAX).collect()
    }
}

/// Returns the variables of a path, or `None` if the path does not match the template.
fn match_path(template: &'static str, path: &str) -> Option<Names> {
    let pairs = || template.split('/').zip(path.split('/'));
    let is_match = pairs().all(|(own, given)| own == given || variable_of(own).is_some())
        && template.split('/').count() == path.split('/').count();
    if !is_match {
        return None;
    }

    let variables = pairs().filter_map(|(own, given)| Some((variable_of(own)?, given.to_owned())));
    Some(variables.collect())
}

fn decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}
