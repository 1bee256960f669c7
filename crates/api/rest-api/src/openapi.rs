//! Generates the OpenAPI description of all calls from the routing table.

use schemars::SchemaGenerator;
use schemars::generate::SchemaSettings;
use serde_json::{Map, Value, json};
use wire::Family;

use crate::call::{Route, family_of};
use crate::shape::{Shape, input_fields};

/// OpenAPI description of the job calls, used in the OpenAPI documents of both ports.
#[derive(Debug)]
pub struct JobCalls {
    pub operations: Vec<JobOperation>,
    /// Schemas that the operations refer to under `#/components/schemas/`.
    pub schemas: Map<String, Value>,
}

/// OpenAPI operation for one job call. Error responses refer to `#/components/responses/Refusal`.
#[derive(Debug)]
pub struct JobOperation {
    pub method: &'static str,
    pub path: &'static str,
    pub operation: Value,
}

impl JobCalls {
    pub(crate) fn from_routes<'a>(routes: impl Iterator<Item = &'a Route>) -> Self {
        // Use named schemas: most calls return a job, which should be a single type in a generated client.
        let mut named = SchemaSettings::openapi3().for_serialize().into_generator();
        let operations: Vec<_> = routes
            .map(|route| JobOperation {
                method: route.method,
                path: route.path,
                operation: operation(route, Some(&mut named)),
            })
            .collect();
        let schemas = named.take_definitions(true);
        Self { operations, schemas }
    }
}

pub(crate) fn document(table: &[Route]) -> Value {
    let mut paths = json!({});
    let of_family = |family| table.iter().filter(move |route| family_of(route.path) == family);
    let jobs = JobCalls::from_routes(of_family(Family::Jobs));
    for call in jobs.operations {
        paths[call.path][call.method.to_lowercase()] = call.operation;
    }

    for route in of_family(Family::Topics) {
        paths[route.path][route.method.to_lowercase()] = operation(route, None);
    }

    let error = json!({ "$ref": "#/components/schemas/CallError" });
    let refusal = json!({ "type": "object", "properties": { "error": error }, "required": ["error"] });
    json!({
        "openapi": "3.0.3",
        "info": { "title": "Holdfast topics and jobs", "version": "1" },
        "paths": paths,
        "components": {
            "securitySchemes": {
                "accessKey": { "type": "http", "scheme": "basic" },
                "apiKey": { "type": "http", "scheme": "bearer" },
            },
            "schemas": jobs.schemas,
            "responses": {
                "Refusal": { "description": "Why the request failed", "content": { "application/json": { "schema": refusal } } },
            },
        },
        "security": [{ "accessKey": [] }, { "apiKey": [] }],
    })
}

fn operation(route: &Route, named: Option<&mut SchemaGenerator>) -> Value {
    let input = route.shape.map_or(Value::Null, Shape::input);
    let parameter = |location: &str, name: &str| {
        json!({
            "name": name,
            "in": location,
            "required": location == "path",
            "schema": { "type": "string" },
        })
    };

    let in_path = route
        .path
        .split('/')
        .filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
    let mut parameters: Vec<_> = in_path.map(|name| parameter("path", name)).collect();

    let fields = input_fields(&input, route.unlisted_fields);
    if route.has_query {
        parameters.extend(fields.iter().map(|field| {
            json!({ "name": field.name, "in": "query", "required": field.is_required, "schema": field.schema })
        }));
    }
    let headers = route.headers.iter().filter(|name| !name.ends_with('*'));
    parameters.extend(headers.map(|name| parameter("header", name)));

    let mut operation = json!({
        "operationId": route.name[..1].to_lowercase() + &route.name[1..],
        "summary": route.summary,
        "parameters": parameters,
        "responses": responses(route, named),
    });

    if route.takes_bytes {
        operation["requestBody"]["content"]["application/octet-stream"]["schema"] =
            json!({ "type": "string", "format": "binary" });
    } else if !route.has_query && !fields.is_empty() {
        operation["requestBody"]["content"]["application/json"]["schema"] = input.clone();
    }
    operation
}

fn responses(route: &Route, named: Option<&mut SchemaGenerator>) -> Value {
    let mut responses = json!({ "default": { "$ref": "#/components/responses/Refusal" } });
    let success = |media: Value| json!({ "description": "Success", "content": { route.answer_type: media } });
    let Some(shape) = route.shape else {
        responses["2XX"] = success(json!({}));
        return responses;
    };

    let answer = shape.answer(named);
    for status in shape.statuses {
        responses[status.to_string()] = match status {
            204 => json!({ "description": "There is no message" }),
            _ => success(json!({ "schema": answer })),
        };
    }
    responses
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::routes::routes_of;

    #[test]
    fn every_call_about_jobs_is_typed_with_all_that_it_takes() {
        for route in routes_of(Family::Jobs) {
            let input = route.shape.expect(route.name).input();
            let operation = operation(route, None);
            let body = &operation["requestBody"]["content"]["application/json"]["schema"];
            let parameters = operation["parameters"].as_array().unwrap();
            let in_query: Vec<_> = parameters.iter().filter(|one| one["in"] == "query").collect();
            let fields = input["properties"].as_object().cloned().unwrap_or_default();
            let is_listed = |name: &String| in_query.iter().any(|one| one["name"] == **name);
            let is_query = fields.len() == in_query.len() && fields.keys().all(is_listed);
            assert!(*body == input || is_query, "{}", route.name);
        }
    }
}
