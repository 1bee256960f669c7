//! The state of a job's inbox: its counters, the ids of recent messages, and the waits that may receive a message on
//! arrival.

use super::Job;
use crate::limits::SEND_IDS_MAX;
use crate::workflow::Inbox;
use crate::{EventSource, PartName, SendId, Wait};

impl Job {
    fn inbox(&self) -> Option<&Inbox> {
        self.workflow()?.inbox.as_deref()
    }

    /// Applies `change` to the inbox. An inbox that ends up without any state is not stored.
    pub(crate) fn change_inbox<T>(&mut self, change: impl FnOnce(&mut Inbox) -> T) -> T {
        self.change_workflow(|workflow| {
            let result = change(workflow.inbox.get_or_insert_default());
            workflow.inbox.take_if(|inbox| **inbox == Inbox::default());
            result
        })
    }

    /// Returns the number of messages that no wait has received. An ended job keeps the count.
    pub fn unread_messages(&self) -> u32 {
        self.inbox().map_or(0, |inbox| inbox.unread)
    }

    /// Returns the number of messages that the inbox has accepted.
    pub(crate) fn accepted_messages(&self) -> u64 {
        self.inbox().map_or(0, |inbox| inbox.accepted)
    }

    /// Returns the number of received messages that replays have dropped with the job's parts.
    pub fn dropped_messages(&self) -> u32 {
        self.inbox().map_or(0, |inbox| inbox.dropped)
    }

    /// Returns the digest of the message that was sent with this id, if the job still remembers the id.
    pub fn sent_digest(&self, id: SendId) -> Option<[u8; 8]> {
        let mut ids = self.inbox()?.ids.iter();
        ids.find(|(known, _)| *known == id).map(|(_, digest)| *digest)
    }

    /// Counts a new unread message, remembers its id, and returns the message's number.
    pub(crate) fn accept_message(&mut self, id: Option<SendId>, digest: [u8; 8]) -> u64 {
        self.change_inbox(|inbox| {
            if let Some(id) = id {
                if inbox.ids.len() >= SEND_IDS_MAX {
                    inbox.ids.remove(0);
                }
                inbox.ids.push((id, digest));
            }

            inbox.unread += 1;
            inbox.accepted += 1;
            inbox.accepted
        })
    }

    /// Returns the names of the waits that may receive a message on its arrival.
    pub fn receivers(&self) -> &[PartName] {
        self.inbox().map_or(&[], |inbox| &inbox.receivers)
    }

    /// Returns the pending wait that takes the next event from `source` on its arrival.
    pub fn receiver(&self, source: &EventSource) -> Option<&Wait> {
        let waits = self.waits().iter().map(|pending| &pending.wait);
        let of_source: Vec<_> = waits.filter(|wait| wait.takes_event_from(source)).collect();

        let mut receivers = self.receivers().iter();
        receivers.find_map(|name| of_source.iter().copied().find(|wait| wait.name == *name))
    }

    /// Sets the waits that may receive a message on its arrival.
    pub fn set_receivers(&mut self, receivers: Vec<PartName>) {
        if self.receivers() != receivers {
            self.change_inbox(|inbox| inbox.receivers = receivers);
        }
    }

    /// Keeps new messages unread until the next wait call, because the handler has to see another outcome first.
    pub fn clear_receivers(&mut self) {
        self.set_receivers(Vec::new());
    }

    /// Counts the received messages as dropped, because the job drops its parts.
    pub(super) fn drop_read_messages(&mut self) {
        if self.inbox().is_some() {
            self.change_inbox(|inbox| {
                inbox.dropped = inbox.dropped.saturating_add(std::mem::take(&mut inbox.read));
                inbox.receivers.clear();
            });
        }
    }
}
