//! The record that a console session was closed, which every node honours, also after a restart.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use queue_core::{Note, Operations, OperatorChange, SAFE_DEFAULTS_LEVEL, SessionId};
use ring::digest::SHA256;
use types::WallTime;

/// Action of the audit note that records a sign-out below [`SAFE_DEFAULTS_LEVEL`].
const SIGN_OUT: &str = "session.close";

/// The session that a caller's cookie belongs to.
#[derive(Debug, Clone)]
pub(crate) struct ConsoleSession {
    /// The name in the cookie, which is the session's default operator.
    operator: Box<str>,
    id: SessionId,
}

impl ConsoleSession {
    pub(crate) fn new(operator: &str, cookie: &str, expires: WallTime) -> Self {
        let hash = ring::digest::digest(&SHA256, cookie.as_bytes());
        let digest = std::array::from_fn(|at| hash.as_ref()[at]);
        Self {
            operator: operator.into(),
            id: SessionId { expires, digest },
        }
    }

    /// Returns the change that closes this session.
    ///
    /// While nodes of the previous release remain, an audit note is the only record that all nodes can store. Such notes
    /// need not last, because the key of all cookies changes when the feature level rises.
    pub(crate) fn closing(&self, feature_level: u32, actor: &str) -> OperatorChange {
        if feature_level >= SAFE_DEFAULTS_LEVEL {
            return OperatorChange::SignOut {
                operator: self.operator.clone(),
                session: self.id,
            };
        }

        OperatorChange::Note(Note {
            at: WallTime::default(),
            actor: actor.into(),
            action: SIGN_OUT.into(),
            target: self.operator.clone(),
            detail: self.digest_text().into(),
        })
    }

    pub(crate) fn is_closed(&self, records: &Operations) -> bool {
        let closes_this = |note: &Note| &*note.action == SIGN_OUT && *note.detail == *self.digest_text();
        records.sign_outs.contains(&self.operator, self.id) || records.notes.iter().any(closes_this)
    }

    fn digest_text(&self) -> String {
        URL_SAFE_NO_PAD.encode(self.id.digest)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn a_note_closes_a_session_while_nodes_of_the_previous_release_remain() {
        let session = |cookie| ConsoleSession::new("ana", cookie, WallTime::from_millis(77));
        let OperatorChange::Note(note) = session("one").closing(SAFE_DEFAULTS_LEVEL - 1, "ana") else {
            panic!("the previous release knows no other change");
        };

        let mut records = Operations::default();
        Arc::make_mut(&mut records.notes).push_back(note);
        assert!(session("one").is_closed(&records));
        assert!(!session("another").is_closed(&records));
    }
}
