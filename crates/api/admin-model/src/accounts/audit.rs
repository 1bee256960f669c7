//! The audit log, which records the actor, target and time of each change.

#![allow(missing_docs, reason = "a comment would become a description in the schema")]

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::route::{Method, Nothing, Route};

/// The codes of the actions in the audit log.
pub const ACTIONS: &[&str] = &[
    "archive.delete",
    "archive.set",
    "backup.take",
    "cluster.add",
    "cluster.remove",
    "cluster.token",
    "cluster.transfer",
    "definitions.import",
    "group.create",
    "group.delete",
    "job.cancel",
    "job.claim",
    "job.discard",
    "job.replay",
    "job.reveal",
    "job.run",
    "job.send",
    "job.signal",
    "jobs.cancel",
    "jobs.discard",
    "jobs.replay",
    "jobs.reveal",
    "jobs.run",
    "jobs.search",
    "key.create",
    "key.expire",
    "key.label",
    "key.revoke",
    "limits.remove",
    "limits.set",
    "messages.delete",
    "messages.export",
    "messages.move",
    "messages.release",
    "messages.resend",
    "messages.reveal",
    "messages.search",
    "messages.send",
    "move.cancel",
    "move.start",
    "operation.cancel",
    "operation.end",
    "operator.create",
    "operator.remove",
    "partition.add",
    "partition.keep-copy",
    "partition.move",
    "quarantine.replay",
    "quarantine.stop_replay",
    "queue.create",
    "queue.delete",
    "queue.pause",
    "queue.protect",
    "queue.purge",
    "queue.resume",
    "queue.set",
    "queue.tag",
    "queue.unprotect",
    "redis.accept-loss",
    "replay.cancel",
    "replay.start",
    "restore.pause",
    "restore.resume",
    "role.change",
    "role.create",
    "role.delete",
    "role.replace",
    "schedule.delete",
    "schedule.pause",
    "schedule.resume",
    "schedule.reveal",
    "schedule.run",
    "schedule.set",
    "seal.rotate",
    "session.close",
    "subscription.create",
    "subscription.delete",
    "subscription.resend",
    "subscription.set",
    "tenant.create",
    "tenant.delete",
    "tenant.restore",
    "tenant.restore-begin",
    "tenant.restore-cancel",
    "tenant.restore-record",
    "tenant.resume",
    "tenant.set_quotas",
    "tenant.suspend",
    "topic.create",
    "topic.delete",
    "topic.set",
    "topic.tag",
    "webhook.create",
];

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
    /// The `next` of the previous page
    pub after: Option<u64>,
    /// Only the notes about this account, by number or name
    pub tenant: Option<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct AuditLog {
    pub notes: Vec<AuditNote>,
    /// The `after` of the next page, if there are older notes
    pub next: Option<u64>,
    /// The number of notes on all pages
    pub total: u64,
    /// The time until which notes may be missing, if the log has dropped any
    pub dropped_until: Option<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct AuditNote {
    pub at: String,
    /// The caller that performed the action, and the caller's authentication method
    pub actor: Box<str>,
    /// Whether the call came through the data port, in which case the actor is an access key
    pub by_client: bool,
    /// The code of the action. Notes of other releases can have other codes.
    #[schemars(extend("examples" = ACTIONS))]
    pub action: Box<str>,
    /// Whether the call was rejected, and so changed nothing
    pub rejected: bool,
    pub target: Box<str>,
    /// The changed values and the outcome, in English
    pub detail: Box<str>,
    /// The number of the account that the note is about
    pub account: Option<String>,
    /// The name of that account, if the account is managed
    pub tenant: Option<String>,
}
