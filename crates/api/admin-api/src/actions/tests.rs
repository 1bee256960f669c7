//! Compares the declared actions with the tables of routes.

use std::collections::BTreeSet;

use admin_model::accounts::audit::ACTIONS;
use http::Method;
use serde_json::{Value, json};

use super::catalog::Api;
use super::fields::unknown_field;
use super::route::ActionRoute;
use super::subject::Subject;
use crate::table::{TABLE, description};

/// The endpoints that are not actions although their method is not `GET`.
const NOT_ACTIONS: [&str; 8] = [
    // These endpoints pass on the actions of SQS and SNS.
    "CallSns",
    "CallSqs",
    // This endpoint only reads.
    "MatchMessage",
    // These endpoints have no operator yet, and are harmless to repeat.
    "BeginSignIn",
    "CloseSession",
    "FinishSignIn",
    "JoinCluster",
    "OpenSession",
];

fn declared(api: Api) -> BTreeSet<&'static str> {
    api.actions().iter().map(|action| action.route).collect()
}

fn route(method: &Method, target: &str, body: &Value) -> ActionRoute {
    let mut route = ActionRoute::find(TABLE, method, &target.parse().unwrap()).unwrap();
    route.add_names_from(body);
    route
}

#[test]
fn every_endpoint_that_changes_something_is_declared() {
    let writes = TABLE.iter().filter(|entry| entry.method != Method::GET);
    let actions = writes
        .map(|entry| entry.name)
        .filter(|name| !NOT_ACTIONS.contains(name));
    assert_eq!(declared(Api::Admin), actions.collect::<BTreeSet<_>>());
}

#[test]
fn every_served_call_that_changes_something_is_declared() {
    let jobs = rest_api::job_calls().operations;
    let is_served = |path: &str| {
        jobs.iter().any(|call| call.path == path)
            || ["/api/groups", "/archive", "/replays"]
                .iter()
                .any(|part| path.contains(*part))
    };

    let writes = rest_api::call_routes().filter(|call| call.method != "GET" && is_served(call.path));
    assert_eq!(
        declared(Api::Rest),
        writes.map(|call| call.name).collect::<BTreeSet<_>>()
    );
}

#[test]
fn every_action_of_sqs_and_sns_that_changes_something_is_declared() {
    let is_write = |name: &&str| !name.starts_with("Get") && !name.starts_with("List");

    let sqs = sqs_api::ACTIONS.iter().copied();
    assert_eq!(declared(Api::Sqs), sqs.filter(is_write).collect::<BTreeSet<_>>());

    let sns = sns_api::ACTIONS
        .iter()
        .copied()
        .filter_map(|name| name.strip_prefix("sns:"));
    assert_eq!(declared(Api::Sns), sns.filter(is_write).collect::<BTreeSet<_>>());
}

#[test]
fn every_action_is_found_by_its_path_and_names_its_subject() {
    let endpoints = TABLE.iter().map(|entry| {
        (
            Api::Admin,
            entry.name,
            entry.method.clone(),
            entry.path.to_owned(),
        )
    });
    let calls = rest_api::call_routes().map(|call| {
        let path = format!("/api/v1/tenants/t{}", call.path);
        (Api::Rest, call.name, call.method.parse::<Method>().unwrap(), path)
    });

    for (api, name, method, template) in endpoints.chain(calls) {
        let Some(action) = api.action(name) else { continue };
        let target = format!("{}?topic=t", template.replace(['{', '}'], ""));
        let found = route(&method, &target, &json!({ "name": "r" }));
        assert_eq!(found.action.route, name);

        // The account of a key is looked up.
        if let Ok(subject) = action.subject
            && subject != Subject::Key
        {
            assert!(subject.path(&found.names).is_some(), "{name}");
        }
    }
}

#[test]
fn the_subject_of_an_sqs_or_sns_action_is_in_its_body() {
    let url = json!({ "QueueUrl": "http://localhost/200000000001/orders" });
    let purge = route(&Method::POST, "/api/v1/tenants/acme/sqs/PurgeQueue", &url);
    assert_eq!(purge.target(), "200000000001/orders");

    let arn = json!({ "SubscriptionArn": "arn:aws:sns:us-east-1:200000000001:events:secret" });
    let unsubscribe = route(&Method::POST, "/api/v1/tenants/acme/sns/Unsubscribe", &arn);
    assert_eq!(unsubscribe.target(), "200000000001/events");
}

#[test]
fn a_condition_can_name_only_the_fields_of_its_subject() {
    let description = description();
    let unknown = |subject, fields: Value| unknown_field(&description, subject, fields.as_object().unwrap());

    for (subject, fields) in [
        (
            Subject::Queue,
            json!({ "created": "", "tags": { "any": "" }, "limits": { "running": { "at_most": 1 } } }),
        ),
        (Subject::Message, json!({ "sequence": 1 })),
        (
            Subject::Job,
            json!({ "state": "", "epoch": 1, "waiting_for": { "for": "", "name": "" } }),
        ),
        (
            Subject::Limits,
            json!({ "concurrency": 1, "rate": { "jobs": 1 } }),
        ),
        (Subject::QuarantineReplay, json!({ "status": "" })),
        (Subject::Schedule, json!({ "paused": true })),
        (
            Subject::Topic,
            json!({ "subscriptions": [{ "number": 1, "waiting": 1 }] }),
        ),
        (Subject::Subscription, json!({ "arn": "" })),
        (
            Subject::Account,
            json!({ "suspended": true, "quotas": { "queues": 1 } }),
        ),
        (Subject::Key, json!({ "access_key_id": "" })),
        (Subject::Role, json!({ "name": "" })),
        (Subject::Operator, json!({ "name": "" })),
        (Subject::Operation, json!({ "id": "" })),
        (Subject::Move, json!({ "id": 1 })),
    ] {
        assert_eq!(unknown(subject, fields), None, "{subject:?}");
        assert_eq!(
            unknown(subject, json!({ "bogus": null })).as_deref(),
            Some("bogus"),
            "{subject:?}"
        );
    }

    let nested = unknown(Subject::Job, json!({ "waiting_for": { "nme": "" } }));
    assert_eq!(nested.as_deref(), Some("waiting_for.nme"));
}

#[test]
fn every_rejection_is_noted_under_a_listed_code() {
    let apis = [Api::Admin, Api::Rest, Api::Sqs, Api::Sns];
    let bodies = [
        json!({}),
        json!({ "action": "cancel" }),
        json!({ "action": "discard" }),
    ];

    for action in apis.into_iter().flat_map(Api::actions) {
        for name in bodies.iter().filter_map(|body| action.rejection_name(body)) {
            assert!(ACTIONS.contains(&name), "{name}");
        }
    }
}
