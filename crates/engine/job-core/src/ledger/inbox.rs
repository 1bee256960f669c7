//! The messages in the inboxes of jobs.
//!
//! An unread message is a record whose name consists of a hash of its channel and the message's number, so the oldest
//! message of a channel is the first part with that prefix. A wait receives the message by renaming the record.

use std::collections::BTreeSet;

use sha2::{Digest, Sha256};
use types::WallTime;

use super::Ledger;
use super::parts::family_of;
use crate::name::PartName;
use crate::workflow::{Family, Order, PartKey, PartType, PendingWait};
use crate::{EventSource, Job, PartSearch, Record, Row, RowId, SendId};

impl Ledger {
    /// Adds an unread message to the inbox of a job, and returns the message's row.
    pub fn add_message(
        &mut self,
        parent: RowId,
        channel: &PartName,
        (id, digest): (Option<SendId>, [u8; 8]),
        now: WallTime,
    ) -> RowId {
        let family = self.ensure_family(parent);
        let mut number = 0;
        self.rewrite(parent, |job| number = job.accept_message(id, digest));

        let name = format!("{}{number:016x}", prefix_of(channel));
        let key = PartKey {
            kind: PartType::Unread,
            name: name.parse().expect("hexadecimal digits are a name"),
        };
        self.add_record(
            self.home(parent),
            (family, key),
            Record::Value(digest),
            [now; 2],
            None,
        )
    }

    /// Stores the name of an unread message's channel, so that the message can be listed with it.
    pub fn record_channel(&mut self, message: RowId, channel: &PartName) {
        let source = EventSource::Channel(channel.clone());
        self.rewrite(message, |record| {
            record.change_workflow(|workflow| workflow.selected = Some(source));
        });
    }

    /// Returns the number and the row of a channel's oldest unread message.
    pub(super) fn oldest_message(&self, parent: &Job, channel: &PartName) -> Option<(u64, RowId)> {
        if parent.unread_messages() == 0 {
            return None;
        }

        let prefix = prefix_of(channel);
        let search = PartSearch {
            only: Some((PartType::Unread, prefix.as_str().into())),
            ..PartSearch::default()
        };
        let row = self.parts(parent, &search).next()?;

        let record = self.read(row).job;
        let digits = record.workflow()?.key()?.name.strip_prefix(&prefix)?;
        Some((u64::from_str_radix(digits, 16).ok()?, row))
    }

    /// Turns an unread message into the record of the wait that receives it.
    pub(super) fn read_message(
        &mut self,
        parent: RowId,
        message: RowId,
        part: (Family, PartKey),
        order: Order,
    ) {
        self.rewrite(message, |record| {
            record.change_workflow(|workflow| {
                workflow.part = Some(part);
                workflow.order = Some(order);
                workflow.selected = None;
            });
        });

        self.rewrite(parent, |job| {
            job.change_inbox(|inbox| {
                inbox.unread = inbox.unread.saturating_sub(1);
                inbox.read += 1;
            });
        });
    }

    /// Returns the total length of a job's unread messages.
    pub fn unread_bytes(&self, parent: &Job) -> u64 {
        family_of(parent).map_or(0, |family| self.families.unread_bytes(family))
    }

    /// Forgets the ids of the received messages that a job has dropped with a family, so that they can be sent again.
    pub(super) fn forget_read_messages(&mut self, parent: RowId, family: Family) {
        let search = PartSearch {
            only: Some((PartType::Message, Box::default())),
            ..PartSearch::default()
        };
        let messages = self.families.list(family, &search);
        let digests: BTreeSet<_> = messages.map(|row| self.read(row).job.spec.digest).collect();

        self.rewrite(parent, |job| {
            job.change_inbox(|inbox| inbox.ids.retain(|(_, digest)| !digests.contains(digest)));
        });
    }

    /// Moves the unread messages from a family that a job has just left, by a continuation or by dropping its parts, to
    /// the job's new family.
    pub(super) fn carry_messages(&mut self, parent: RowId, from: Family) {
        let search = PartSearch {
            only: Some((PartType::Unread, Box::default())),
            ..PartSearch::default()
        };
        let messages: Vec<_> = self.families.list(from, &search).collect();
        if messages.is_empty() {
            return;
        }

        let family = self.ensure_family(parent);
        for message in messages {
            self.rewrite(message, |record| {
                record.change_workflow(|workflow| {
                    workflow.part = workflow.part.take().map(|(_, key)| (family, key))
                });
            });
        }
    }

    /// Panics if an unfinished job miscounts its unread messages, or is suspended although an event waits for it.
    pub(super) fn check_inbox(&self, Row { home, job, .. }: &Row) {
        if job.has_ended() || !self.tallies.contains_key(home) {
            return;
        }

        let unread = self.parts_of_type(job, PartType::Unread).len();
        assert_eq!(
            unread,
            job.unread_messages() as usize,
            "the unread messages of {job:?}"
        );

        let has_message = |pending: &PendingWait| self.next_event(job, &pending.wait).is_some();
        let may_receive = job.awaited().is_some() && !job.is_stopping_work();
        assert!(
            !may_receive || !job.waits().iter().any(has_message),
            "{job:?} waits for an event that has arrived"
        );
    }
}

/// Returns the text with which the names of a channel's unread messages begin. The channel's name is hashed, because it
/// can be as long as the whole name of a part.
fn prefix_of(channel: &PartName) -> String {
    let hash = Sha256::digest(&**channel)
        .first_chunk()
        .copied()
        .unwrap_or_default();
    format!("{:032x}", u128::from_be_bytes(hash))
}
