//! OpenAPI schemas of a call's request and response types.

use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::Value;

type Describe = fn(&mut SchemaGenerator) -> Schema;

/// The request type, response type and success statuses of a call.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Shape {
    input: Describe,
    answer: Describe,
    /// HTTP statuses that the call returns on success.
    pub(super) statuses: &'static [u16],
}

impl Shape {
    pub(super) const fn new<Input: JsonSchema, Answer: JsonSchema>(statuses: &'static [u16]) -> Option<Self> {
        Some(Self {
            input: SchemaGenerator::subschema_for::<Input>,
            answer: SchemaGenerator::subschema_for::<Answer>,
            statuses,
        })
    }

    /// Returns the schema of the call's query or body.
    pub(super) fn input(self) -> Value {
        schema(self.input, &mut inline(SchemaSettings::openapi3()))
    }

    /// Returns the schema of the response. If `named` is set, that generator collects the type definitions and the
    /// schema refers to the definitions. Otherwise the types are inlined.
    pub(super) fn answer(self, named: Option<&mut SchemaGenerator>) -> Value {
        let mut own = inline(SchemaSettings::openapi3().for_serialize());
        schema(self.answer, named.unwrap_or(&mut own))
    }
}

/// A field of a request's body or query.
pub(crate) struct InputField<'a> {
    pub(crate) name: &'a str,
    pub(crate) is_required: bool,
    pub(crate) schema: &'a Value,
}

/// Returns the fields in the schema of an object, except the `unlisted` ones. Required fields come first.
pub(crate) fn input_fields<'a>(object: &'a Value, unlisted: &[&str]) -> Vec<InputField<'a>> {
    let required = object["required"].as_array();
    let properties = object["properties"].as_object().into_iter().flatten();

    let mut fields: Vec<_> = properties
        .filter(|(name, _)| !unlisted.contains(&name.as_str()))
        .map(|(name, schema)| InputField {
            name,
            is_required: required
                .into_iter()
                .flatten()
                .any(|other| other.as_str() == Some(name.as_str())),
            schema,
        })
        .collect();
    fields.sort_by_key(|field| !field.is_required);
    fields
}

fn inline(mut settings: SchemaSettings) -> SchemaGenerator {
    settings.inline_subschemas = true;
    settings.into_generator()
}

fn schema(describe: Describe, generator: &mut SchemaGenerator) -> Value {
    let mut schema = describe(generator);
    for transform in generator.transforms_mut() {
        transform.transform(&mut schema);
    }
    schema.into()
}
