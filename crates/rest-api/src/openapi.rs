//! The description of all calls in OpenAPI, made from their table.

use serde_json::{Map, Value, json};

use crate::call::Route;

pub(crate) fn document(table: &[Route]) -> Value {
    let mut paths = json!({});
    for route in table {
        paths[route.path][route.method.to_lowercase()] = operation(route);
    }
    let text = json!({ "type": "string" });
    let error = json!({ "code": text, "message": text, "cause": text, "hint": text, "retryable": { "type": "boolean" } });
    let refusal =
        json!({ "type": "object", "properties": { "error": { "type": "object", "properties": error } } });
    json!({
        "openapi": "3.0.3",
        "info": { "title": "Holdfast topics and jobs", "version": "1" },
        "paths": paths,
        "components": {
            "securitySchemes": {
                "accessKey": { "type": "http", "scheme": "basic" },
                "apiKey": { "type": "http", "scheme": "bearer" },
            },
            "responses": {
                "Refusal": { "description": "Why the request failed", "content": { "application/json": { "schema": refusal } } },
            },
        },
        "security": [{ "accessKey": [] }, { "apiKey": [] }],
    })
}

fn operation(route: &Route) -> Value {
    let input = route.shape.map_or(Value::Null, |shape| (shape.input)());
    let is_required = |name: &str| {
        input["required"]
            .as_array()
            .is_some_and(|all| all.contains(&name.into()))
    };
    let parameter = |place: &str, name: &str| {
        let schema = input["properties"].get(name).filter(|_| place == "query");
        json!({
            "name": name,
            "in": place,
            "required": place == "path" || is_required(name),
            "schema": schema.unwrap_or(&json!({ "type": "string" })),
        })
    };
    let in_path = route
        .path
        .split('/')
        .filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
    let mut parameters = Vec::from_iter(in_path.map(|name| parameter("path", name)));
    let mut fields = Map::new();
    for name in names(route.takes) {
        if name.starts_with(char::is_uppercase) {
            parameters.extend((!name.ends_with('*')).then(|| parameter("header", name)));
        } else if route.takes.starts_with("`?") {
            parameters.push(parameter("query", name));
        } else {
            fields.insert(name.to_owned(), json!({}));
        }
    }
    let mut operation = json!({
        "operationId": route.name[..1].to_lowercase() + &route.name[1..],
        "summary": route.summary,
        "description": route.takes,
        "parameters": parameters,
        "responses": responses(route),
    });
    if route.takes_bytes {
        operation["requestBody"]["content"]["application/octet-stream"]["schema"] =
            json!({ "type": "string", "format": "binary" });
    } else if !fields.is_empty() {
        operation["requestBody"]["content"]["application/json"]["schema"] = match input.is_null() {
            true => json!({ "type": "object", "properties": fields }),
            false => input,
        };
    }
    operation
}

fn responses(route: &Route) -> Value {
    let mut responses = json!({ "default": { "$ref": "#/components/responses/Refusal" } });
    let success = |media: Value| json!({ "description": "Success", "content": { route.answer_type: media } });
    let Some(shape) = route.shape else {
        responses["2XX"] = success(json!({}));
        return responses;
    };
    for status in shape.statuses {
        responses[status.to_string()] = match status {
            204 => json!({ "description": "There is no message" }),
            _ => success(json!({ "schema": (shape.answer)() })),
        };
    }
    responses
}

/// Returns the names in [`Call::TAKES`].
fn names(takes: &str) -> impl Iterator<Item = &str> {
    let outside_parentheses = takes.split(['(', ')']).step_by(2);
    let quoted = outside_parentheses.flat_map(|text| text.split('`').skip(1).step_by(2));
    quoted.filter_map(|name| name.trim_start_matches('?').split('=').next())
}
