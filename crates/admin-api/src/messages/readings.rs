//! Notes of what people do again and again with messages: at most one a minute for each actor, action and queue.

use std::collections::hash_map::Entry;

use types::QueueKey;

use crate::protocol::answer::AdminAnswer;
use crate::state::api::{AdminApi, Said};

/// How long one note stands for repetitions.
const EVERY_MILLIS: u64 = 60_000;

impl AdminApi {
    /// Notes that the caller has read so many bodies of a queue, or has searched them. Whoever shows bodies calls it first.
    pub(crate) async fn note_reading(
        &self,
        action: &'static str,
        queue: &QueueKey,
        bodies: usize,
    ) -> Result<(), AdminAnswer> {
        self.note_bodies(action, &queue.to_string(), bodies).await
    }

    /// Does the same for a queue that is written as in the audit log.
    pub(crate) async fn note_bodies(
        &self,
        action: &'static str,
        target: &str,
        bodies: usize,
    ) -> Result<(), AdminAnswer> {
        if bodies == 0 {
            return Ok(());
        }
        let detail = &format!("{bodies} message{}", if bodies == 1 { "" } else { "s" });
        self.note_once_a_minute(Said {
            action,
            target,
            detail,
        })
        .await
    }

    /// Notes that a person has sent or published. A failure is not the caller's, who would send again.
    pub(crate) async fn note_send(&self, target: &str) {
        let said = Said {
            action: "messages.send",
            target,
            detail: "",
        };
        if self.caller.is_person
            && let Err(refused) = self.note_once_a_minute(said).await
        {
            tracing::warn!(cause = refused.cause(), "a send is missing in the audit log");
        }
    }

    /// Notes what the caller did, unless the same action on the same target was noted within the last minute.
    pub(crate) async fn note_once_a_minute(&self, said: Said<'_>) -> Result<(), AdminAnswer> {
        let actor = &*self.caller.actor;
        let key = [actor, said.action, said.target];
        let now = self.broker.wall_now().as_millis();
        let is_recent = |at: u64| now.abs_diff(at) < EVERY_MILLIS;
        let notes = self.directory.said().notes;
        let mut recent = notes
            .iter()
            .rev()
            .take_while(|note| is_recent(note.at.as_millis()));
        // The log also has what other nodes have noted, but lags behind what this one has.
        if recent.any(|note| [&*note.actor, &*note.action, &*note.target] == key) {
            return Ok(());
        }
        // Calls that overlap take turns, so that none shows a body before the note is stored.
        let mut noted = self.directory.readings.lock().await;
        noted.retain(|_, at| is_recent(*at));
        if let Entry::Vacant(place) = noted.entry(key.map(str::to_owned)) {
            self.note(actor, said).await?;
            place.insert(now);
        }
        Ok(())
    }
}
