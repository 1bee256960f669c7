//! The audit notes about exports. An export of several pages gets one note at its start, and one with its total.
//!
//! Each node counts the pages that it serves, so the notes add up to the total even if a client changes nodes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use admin_model::english::counted;
use tokio::time::interval;

use crate::messages::scan::Scan;
use crate::protocol::answer::AdminAnswer;
use crate::protocol::caller::Caller;
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::recent::RecentResults;
use crate::state::server_state::{FromState, ServerState};

const ACTION: &str = "messages.export";
/// Time without a further page after which an export is recorded as unfinished.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// Maximum number of exports whose pages are added up at once. Each page of a further export gets its own note.
const EXPORTS_MAX: usize = 1_000;

/// A service that records exports in the audit log.
#[derive(Debug, Clone)]
pub(crate) struct ExportNotes {
    audit: AuditLog,
    recent: Arc<RecentResults>,
}

impl FromState for ExportNotes {
    fn from_state(state: &ServerState) -> Self {
        Self {
            audit: state.service(),
            recent: state.service(),
        }
    }
}

impl ExportNotes {
    /// Records a page of `messages` that `scan` has read. Call this before returning the page.
    pub(crate) async fn note_page(
        &self,
        caller: &Caller,
        scan: &Scan,
        messages: usize,
    ) -> Result<(), AdminAnswer> {
        let target = scan.key.to_string();
        let export = format!("{} {target} {}", caller.actor, scan.until.0);
        let is_last = scan.position().is_none();

        let mut total = messages;
        let has_capacity = {
            let mut exports = self.recent.exports.lock();
            if let Some((count, last_page)) = exports.get_mut(&export) {
                *count += messages;
                *last_page = Instant::now();
                total = *count;
                if !is_last {
                    return Ok(());
                }
            }
            exports.remove(&export);
            exports.len() < EXPORTS_MAX
        };

        if total == 0 {
            return Ok(());
        }
        if is_last || !has_capacity {
            return self
                .note(&caller.actor, &target, &counted(total, "message"))
                .await;
        }

        self.note(
            &caller.actor,
            &target,
            "started; a later entry has the number of messages",
        )
        .await?;
        self.add_up(export.clone(), messages);
        tokio::spawn(
            self.clone()
                .note_if_abandoned(export, caller.actor.clone(), target),
        );
        Ok(())
    }

    /// Starts to add up an export. The same operator may have started an equal export in the meantime.
    fn add_up(&self, export: String, messages: usize) {
        let mut exports = self.recent.exports.lock();
        exports.entry(export).or_insert_with(|| (0, Instant::now())).0 += messages;
    }

    /// Waits until an export has ended, or records its count once the client has stopped requesting pages.
    async fn note_if_abandoned(self, export: String, actor: String, target: String) {
        let mut checks = interval(IDLE_MAX);
        let count = loop {
            checks.tick().await;

            let mut exports = self.recent.exports.lock();
            let Some(&(count, last_page)) = exports.get(&export) else {
                return;
            };
            if last_page.elapsed() >= IDLE_MAX {
                exports.remove(&export);
                break count;
            }
        };

        let detail = format!("{}, without the last page", counted(count, "message"));
        if let Err(error) = self.note(&actor, &target, &detail).await {
            tracing::warn!(
                cause = error.cause(),
                "the size of an export is missing in the audit log"
            );
        }
    }

    async fn note(&self, actor: &str, target: &str, detail: &str) -> Result<(), AdminAnswer> {
        let note = AuditNote {
            action: ACTION,
            target,
            detail,
        };
        self.audit.note_for(actor, note).await
    }
}
