//! The export and import of definitions.
//!
//! The document's type is a parameter, because the server validates every field, while the command line passes on the
//! user's file unparsed.

use std::marker::PhantomData;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::encoded_json::EncodedJson;
use crate::route::{Method, Nothing, Route};

/// The schema identifier of a definitions document.
pub const SCHEMA: &str = "holdfast.definitions/v1";

/// Exports accounts, roles, queues, topics and schedules with their settings.
#[derive(Debug)]
pub struct ExportDefinitions<Document>(PhantomData<Document>);

impl<Document: 'static> Route for ExportDefinitions<Document> {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/definitions";
    type Path = Nothing;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = Document;
}

/// Imports definitions: creates missing objects, and updates objects whose settings differ.
#[derive(Debug)]
pub struct ImportDefinitions<Document>(PhantomData<Document>);

impl<Document: 'static> Route for ImportDefinitions<Document> {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/definitions";
    type Path = Nothing;
    type Query = ImportQuery;
    type Body = Document;
    type Reply = Differences;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ImportQuery {
    /// Only shows the differences
    #[serde(default)]
    pub dry_run: bool,
    /// Allows changes that delete messages or end sessions. Without it, an import with such a change gets 409 and changes nothing.
    /// Also allows settings that the server rejects elsewhere because they have no effect or mislead
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub confirm: bool,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Differences {
    pub dry_run: bool,
    pub differences: Vec<EncodedJson<Difference>>,
    /// Warnings about imported definitions that the SQS API would reject, and about changes that delete messages or end
    /// sessions
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The warnings about changes that need `confirm`, because they end sessions, shorten the retention of a queue or
    /// archive that has messages, or add a setting that has no effect or misleads
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub destructive: Vec<String>,
    /// In a dry run: the errors that a real import would report. Account quotas are not checked
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refusals: Vec<String>,
}

/// A difference between the imported document and the server
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Difference {
    pub action: String,
    /// The account, ACCOUNT/ROLE, ACCOUNT/QUEUE, ACCOUNT/TOPIC or ACCOUNT/QUEUE/SCHEDULE
    pub target: String,
    /// New values by name
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[schemars(!default)]
    pub changes: Map<String, Value>,
}
