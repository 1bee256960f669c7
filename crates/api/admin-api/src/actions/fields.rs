//! Finds a field in a condition that the subject's document can never have. Such a field would count as null, so a
//! misspelt condition could hold by accident.

use serde_json::{Map, Value};

use super::condition::upper_bound;
use super::subject::Subject;

/// The JSON schemas that a value may follow, without references and combinations.
struct Shapes<'a> {
    description: &'a Value,
    schemas: Vec<&'a Value>,
}

/// Returns the first of the `expected` fields that the subject lacks, according to the OpenAPI `description`.
pub(super) fn unknown_field(
    description: &Value,
    subject: Subject,
    expected: &Map<String, Value>,
) -> Option<String> {
    let response = &description["paths"][subject.template()]["get"]["responses"]["200"];
    let mut shapes = Shapes::new(description, [&response["content"]["application/json"]["schema"]]);
    if let Some(row) = subject.row() {
        shapes = shapes.field(row.list).items();
    }

    shapes.unknown_among(expected)
}

impl<'a> Shapes<'a> {
    fn new(description: &'a Value, schemas: impl IntoIterator<Item = &'a Value>) -> Self {
        let mut pending: Vec<_> = schemas.into_iter().collect();
        let mut schemas = Vec::new();

        while let Some(schema) = pending.pop() {
            let pointer = schema["$ref"]
                .as_str()
                .and_then(|reference| reference.strip_prefix('#'));
            pending.extend(pointer.and_then(|pointer| description.pointer(pointer)));
            for combination in ["allOf", "anyOf", "oneOf"] {
                pending.extend(schema[combination].as_array().into_iter().flatten());
            }

            if schema.is_object() || *schema == true {
                schemas.push(schema);
            }
        }
        Self { description, schemas }
    }

    fn field(&self, name: &str) -> Self {
        let schemas = self.schemas.iter().copied();
        let fields =
            schemas.flat_map(|schema| [&schema["properties"][name], &schema["additionalProperties"]]);
        Self::new(self.description, fields)
    }

    fn items(&self) -> Self {
        Self::new(
            self.description,
            self.schemas.iter().copied().map(|schema| &schema["items"]),
        )
    }

    /// Returns whether the value is free JSON, which may have any field.
    fn is_free(&self) -> bool {
        let is_free = |schema: &&Value| {
            schema["properties"].is_null()
                && schema["additionalProperties"].is_null()
                && schema["type"].as_str().is_none_or(|name| name == "object")
        };
        !self.schemas.is_empty() && self.schemas.iter().all(is_free)
    }

    fn unknown_among(&self, expected: &Map<String, Value>) -> Option<String> {
        expected.iter().find_map(|(name, value)| {
            let field = self.field(name);
            if field.schemas.is_empty() {
                return Some(name.clone());
            }
            field.unknown_within(value).map(|inner| format!("{name}.{inner}"))
        })
    }

    fn unknown_within(&self, expected: &Value) -> Option<String> {
        if self.is_free() || upper_bound(expected).is_some() {
            return None;
        }

        if let Some(items) = expected.as_array() {
            let shapes = self.items();
            return items.iter().find_map(|item| shapes.unknown_within(item));
        }
        self.unknown_among(expected.as_object()?)
    }
}
