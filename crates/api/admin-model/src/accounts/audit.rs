//! The audit log, which records the actor, target and time of each change.

#![allow(missing_docs, reason = "a comment would become a description in the schema")]

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::route::{Method, Nothing, Route};

/// Shows the audit log, newest first.
#[derive(Debug)]
pub struct ListNotes;

impl Route for ListNotes {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/audit";
    type Path = Nothing;
    type Query = NotesQuery;
    type Body = Nothing;
    type Reply = AuditLog;
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct NotesQuery {
    /// Maximum number of notes; all by default
    pub max: Option<usize>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct AuditLog {
    pub notes: Vec<AuditNote>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct AuditNote {
    pub at: String,
    /// The caller that performed the action, and the caller's authentication method
    pub actor: Box<str>,
    pub action: Box<str>,
    pub target: Box<str>,
    pub detail: Box<str>,
    /// The number of the account that the note is about
    pub account: Option<String>,
    /// The name of that account, if the account is managed
    pub tenant: Option<String>,
}
