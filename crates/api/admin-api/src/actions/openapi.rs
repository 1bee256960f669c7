//! Adds the id and the condition of actions to the OpenAPI description.

use serde_json::{Map, Value, json};

use super::catalog::{Action, Api};
use super::terms::{CONDITION_BYTES_MAX, CONDITION_HEADER, ID_BYTES_MAX, ID_HEADER};

/// Adds both headers to the operations that are actions, and the field `current` to the error document.
pub(crate) fn describe_actions(description: &mut Value) {
    let paths = description["paths"]
        .as_object_mut()
        .into_iter()
        .flat_map(Map::values_mut);
    for operation in paths.filter_map(Value::as_object_mut).flat_map(Map::values_mut) {
        describe_operation(operation);
    }

    let components = &mut description["components"];
    components["parameters"] = json!({
        "ActionId": {
            "name": ID_HEADER,
            "in": "header",
            "description": "The id of the action. A repeat returns the first response, or 409 `already_done` or `outcome_unknown`",
            "schema": { "type": "string", "minLength": 1, "maxLength": ID_BYTES_MAX },
        },
        "ActionCondition": {
            "name": CONDITION_HEADER,
            "in": "header",
            "description": "A percent-encoded JSON object with fields of the document that x-holdfast-subject names. \
                If a field differs, the response is 412 `changed`",
            "schema": { "type": "string", "maxLength": CONDITION_BYTES_MAX },
        },
    });
    components["schemas"]["AdminError"]["properties"]["current"] = json!({
        "description": "With the code `changed`: the present values of the fields that differ from the condition.",
        "type": "object",
        "additionalProperties": true,
    });
}

fn describe_operation(operation: &mut Value) {
    let id = operation["operationId"].as_str().unwrap_or_default();
    let (is_action, subject) = match id {
        "callSqs" => (true, Some(subjects_by_action(Api::Sqs))),
        "callSns" => (true, Some(subjects_by_action(Api::Sns))),
        _ => {
            let mut actions = Api::Admin.actions().iter().chain(Api::Rest.actions());
            let action = actions.find(|action| action.route.eq_ignore_ascii_case(id));
            (action.is_some(), action.and_then(subject_of))
        }
    };

    if is_action && let Some(parameters) = operation["parameters"].as_array_mut() {
        parameters.push(json!({ "$ref": "#/components/parameters/ActionId" }));
        if subject.is_some() {
            parameters.push(json!({ "$ref": "#/components/parameters/ActionCondition" }));
        }
    }
    if let Some(subject) = subject {
        operation["x-holdfast-subject"] = subject;
    }
}

fn subjects_by_action(api: Api) -> Value {
    let actions = api.actions().iter();
    let subjects = actions.filter_map(|action| Some((action.route.to_owned(), subject_of(action)?)));
    Value::Object(subjects.collect())
}

fn subject_of(action: &Action) -> Option<Value> {
    let subject = action.subject.ok()?;
    let path = subject.template();

    Some(Value::String(match subject.row() {
        Some(row) => format!("the {} among the {} of GET {path}", subject.name(), row.list),
        None => format!("GET {path}"),
    }))
}
