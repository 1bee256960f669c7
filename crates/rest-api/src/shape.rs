//! The types that a call reads and answers with, as OpenAPI schemas.

use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde_json::Value;

/// What a call takes and returns.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Shape {
    /// Returns the schema of its query or its body.
    pub(super) input: fn() -> Value,
    pub(super) answer: fn() -> Value,
    /// The statuses with which it succeeds.
    pub(super) statuses: &'static [u16],
}

impl Shape {
    pub(super) const fn of<Input: JsonSchema, Answer: JsonSchema>(statuses: &'static [u16]) -> Option<Self> {
        Some(Self {
            input: || schema::<Input>(SchemaSettings::openapi3()),
            answer: || schema::<Answer>(SchemaSettings::openapi3().for_serialize()),
            statuses,
        })
    }
}

fn schema<T: JsonSchema>(mut settings: SchemaSettings) -> Value {
    (settings.inline_subschemas, settings.meta_schema) = (true, None);
    let mut schema = settings.into_generator().into_root_schema_for::<T>();
    // The name of a Rust type means nothing to a client.
    schema.remove("title");
    schema.into()
}
