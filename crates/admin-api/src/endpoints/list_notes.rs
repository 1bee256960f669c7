//! `GET /api/v1/audit`.

use queue_core::Note;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::endpoint::{AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing};

pub(crate) struct ListNotes;

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NotesQuery {
    /// Maximum number of notes; all by default
    max: Option<usize>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct AuditLog {
    notes: Vec<AuditNote>,
}

#[derive(Debug, Serialize, JsonSchema)]
struct AuditNote {
    at: String,
    /// Who did it, and how they authenticated
    actor: Box<str>,
    action: Box<str>,
    target: Box<str>,
    detail: Box<str>,
}

impl Endpoint for ListNotes {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/audit";
    const SUMMARY: &'static str = "Shows the audit log of operator actions, newest first";
    type Path = Nothing;
    type Query = NotesQuery;
    type Body = Nothing;
    type Reply = AuditLog;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<AuditLog, AdminAnswer> {
        let notes = api.look_up(|said| Some(said.notes).filter(|notes| !notes.is_empty()))?;
        let notes = notes.unwrap_or_default();
        let noted = notes.iter().rev().map(|note: &Note| AuditNote {
            at: note.at.to_rfc3339(),
            actor: note.actor.clone(),
            action: note.action.clone(),
            target: note.target.clone(),
            detail: note.detail.clone(),
        });
        Ok(AuditLog {
            notes: noted.take(call.query.max.unwrap_or(usize::MAX)).collect(),
        })
    }
}
