//! The audit log, which records the changes of operators, their rejected calls and their reads of message bodies.

use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use broker::{Broker, collect_changes, rejection_texts};
use http::StatusCode;
use queue_core::{Note, OperatorChange};
use serde_json::Value;
use tokio::time::timeout;
use types::{QueueKey, TenantId, WallTime};

use crate::access::directory::Directory;
use crate::protocol::answer::AdminAnswer;
use crate::protocol::caller::{Caller, Role};
use crate::protocol::refusals::refused;
use crate::state::server_state::{FromState, ServerState};

/// Maximum time that a call waits for a note that the call does not depend on.
const OPTIONAL_NOTE_TIMEOUT: Duration = Duration::from_secs(2);
/// Period in which repeated reads or sends by one actor on one target produce a single note.
const REPEAT_WINDOW_MILLIS: u64 = 60_000;

/// The content of an audit note, apart from the actor and the time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AuditNote<'a> {
    /// A code from [`admin_model::accounts::audit::ACTIONS`].
    pub(crate) action: &'static str,
    pub(crate) target: &'a str,
    pub(crate) detail: &'a str,
}

/// Service that applies operator changes and writes audit notes to the journal.
#[derive(Debug, Clone)]
pub(crate) struct AuditLog {
    broker: Broker,
    directory: Arc<Directory>,
}

impl FromState for AuditLog {
    fn from_state(state: &ServerState) -> Self {
        Self {
            broker: state.service(),
            directory: state.service(),
        }
    }
}

impl AuditLog {
    /// Commits a change, waits until the change is applied on this node, and writes an audit note.
    pub(crate) async fn change(
        &self,
        caller: &Caller,
        note: AuditNote<'_>,
        change: OperatorChange,
    ) -> Result<(), AdminAnswer> {
        self.change_setting(caller, note, change, true).await
    }

    /// Works like [`Self::change`], but writes the note only if the setting's new value `differs` from the old one.
    pub(crate) async fn change_setting(
        &self,
        caller: &Caller,
        note: AuditNote<'_>,
        change: OperatorChange,
        differs: bool,
    ) -> Result<(), AdminAnswer> {
        self.broker
            .operate(change.clone())
            .await
            .map_err(|error| refused(&error))?;
        self.directory.wait_until_applied(&change).await;

        if differs {
            self.note(caller, note).await?;
        }
        Ok(())
    }

    /// Writes an audit note for the caller.
    pub(crate) async fn note(&self, caller: &Caller, note: AuditNote<'_>) -> Result<(), AdminAnswer> {
        self.note_for(&caller.actor, note).await
    }

    /// Writes an audit note for work that outlives the request of `actor`.
    pub(crate) async fn note_for(&self, actor: &str, note: AuditNote<'_>) -> Result<(), AdminAnswer> {
        let note = logged_note(actor, note.action, note.target, note.detail);
        self.store(note).await
    }

    /// Writes an audit note about a change that can leave the server unable to store the note. A failure is only
    /// logged.
    pub(crate) async fn note_if_possible(&self, caller: &Caller, note: AuditNote<'_>) {
        let note = logged_note(&caller.actor, note.action, note.target, note.detail);
        self.store_if_possible(note).await;
    }

    /// Records that a destructive call was rejected. A failure is only logged.
    pub(crate) async fn note_rejection(
        &self,
        caller: &Caller,
        action: &str,
        target: &str,
        rejection: &AdminAnswer,
    ) {
        let (action, detail) = rejection_texts(action, &reason_of(rejection));
        let note = logged_note(&caller.actor, &action, target, &detail);

        // The caller chooses the target, and must not displace notes that the caller cannot see.
        if sees_notes_of(caller, note.account()) {
            self.store_if_possible(note).await;
        }
    }

    /// Runs a call to an API of the data port, and writes a note for each change that the call makes. Fails only if a
    /// note cannot be written.
    pub(crate) async fn record<F: Future>(&self, caller: &Caller, call: F) -> Result<F::Output, AdminAnswer> {
        let (output, changes) = collect_changes(Box::pin(call)).await;

        for change in &changes {
            let note = AuditNote {
                action: change.action,
                target: &change.target,
                detail: &change.detail,
            };
            self.note(caller, note).await?;
        }
        Ok(output)
    }

    async fn store(&self, note: Note) -> Result<(), AdminAnswer> {
        // Earlier calls of clients must precede this note in the log.
        self.broker.flush_client_notes().await;

        let stored = self.broker.operate(OperatorChange::Note(note)).await;
        stored.map_err(|error| refused(&error))
    }

    async fn store_if_possible(&self, note: Note) {
        let action = note.action.clone();
        if !matches!(timeout(OPTIONAL_NOTE_TIMEOUT, self.store(note)).await, Ok(Ok(()))) {
            tracing::warn!(%action, "an action may be missing in the audit log");
        }
    }

    /// Records that the caller read or searched `bodies` message bodies of a queue. Call this before returning any
    /// body.
    pub(crate) async fn note_reading(
        &self,
        caller: &Caller,
        action: &'static str,
        queue: &QueueKey,
        bodies: usize,
    ) -> Result<(), AdminAnswer> {
        self.note_bodies(caller, action, &queue.to_string(), bodies).await
    }

    /// Records that the caller read `bodies` message bodies. `target` is the queue or topic, formatted as in the audit
    /// log.
    pub(crate) async fn note_bodies(
        &self,
        caller: &Caller,
        action: &'static str,
        target: &str,
        bodies: usize,
    ) -> Result<(), AdminAnswer> {
        if bodies == 0 {
            return Ok(());
        }

        let detail = &format!("{bodies} message{}", if bodies == 1 { "" } else { "s" });
        let note = AuditNote {
            action,
            target,
            detail,
        };
        self.note_once_a_minute(caller, note).await
    }

    /// Records that a person sent or published a message. A failure is only logged, because an error would make the
    /// caller send again.
    pub(crate) async fn note_send(&self, caller: &Caller, target: &str) {
        let note = AuditNote {
            action: "messages.send",
            target,
            detail: "",
        };

        if caller.is_person
            && let Err(refused) = self.note_once_a_minute(caller, note).await
        {
            tracing::warn!(
                target: "admin_api::messages::readings",
                cause = refused.cause(),
                "a send is missing in the audit log"
            );
        }
    }

    /// Writes an audit note, unless the same actor, action and target were recorded within the last minute.
    pub(crate) async fn note_once_a_minute(
        &self,
        caller: &Caller,
        note: AuditNote<'_>,
    ) -> Result<(), AdminAnswer> {
        let actor = &*caller.actor;
        let key = [actor, note.action, note.target];
        let now = self.broker.wall_now().as_millis();
        let is_recent = |at: u64| now.abs_diff(at) < REPEAT_WINDOW_MILLIS;

        let notes = self.directory.records().notes;
        let mut recent = notes
            .iter()
            .rev()
            .take_while(|note| is_recent(note.at.as_millis()));
        // The stored log includes other nodes' notes, but may lag behind this node's own notes, which are checked
        // below.
        if recent.any(|note| [&*note.actor, &*note.action, &*note.target] == key) {
            return Ok(());
        }

        // The lock serializes concurrent calls, so that no call returns a body before the note is stored.
        let mut noted = self.directory.readings.lock().await;
        noted.retain(|_, at| is_recent(*at));
        if let Entry::Vacant(place) = noted.entry(key.map(str::to_owned)) {
            self.note(caller, note).await?;
            place.insert(now);
        }
        Ok(())
    }
}

/// Returns whether the caller may see the notes about an account, or with `None` about the deployment.
pub(crate) fn sees_notes_of(caller: &Caller, account: Option<TenantId>) -> bool {
    account.map_or(caller.role == Role::Admin, |account| caller.sees(account))
}

/// Logs an operator's action, and returns its note.
fn logged_note(actor: &str, action: &str, target: &str, detail: &str) -> Note {
    // Every log line already has a field `target`, so the note's target is logged as `subject`. The log target is
    // fixed, not this module's path, because users' log filters refer to it.
    tracing::info!(
        target: "admin_api::state::api",
        %actor, action, subject = target, detail, "operator action"
    );
    Note::new(WallTime::default(), actor, action, target, detail)
}

/// Returns the sentence of an error response. A sentence about invalid input can quote that input, so such an error is
/// named by its code.
fn reason_of(rejection: &AdminAnswer) -> String {
    let document: Value = serde_json::from_str(&rejection.body).unwrap_or_default();
    let field = if rejection.status == StatusCode::BAD_REQUEST {
        "code"
    } else {
        "message"
    };

    let reason = document["error"][field].as_str();
    reason.map_or_else(|| rejection.status.to_string(), str::to_owned)
}
