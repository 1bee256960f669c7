//! The audit log: its notes, their order, and the rule that selects the notes to drop.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};

use serde::{Deserialize, Serialize};
use types::{TenantId, WallTime};

/// Maximum number of notes of operators, and separately of clients. [`excess_notes`] selects the notes to drop.
pub const NOTES_MAX: usize = 1_000;
/// Maximum length of a note's actor, and of its target.
const NAME_BYTES_MAX: usize = 512;
/// Maximum length of a note's detail.
const DETAIL_BYTES_MAX: usize = 2_048;
/// Maximum number of accounts whose latest dropped note is remembered separately.
const GAPS_MAX: usize = 2 * NOTES_MAX;

/// The action of the audit note that a whole restore leaves. The note's target is the id of the backup.
pub const RESTORE_PAUSE_ACTION: &str = "restore.pause";
/// The action of the audit note that ends the pauses of a restore. The note's target is an account, or
/// [`ALL_ACCOUNTS_TARGET`].
pub const RESTORE_RESUME_ACTION: &str = "restore.resume";
/// The target of an audit note that concerns every account.
pub const ALL_ACCOUNTS_TARGET: &str = "all accounts";
/// The suffix of the stored action of a rejected call. Code that looks for an action therefore finds only real changes.
pub const REJECTED_SUFFIX: &str = ".rejected";

/// An entry of the audit log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Note {
    /// Time of the log entry that carried an operator's note, or the time of a client's call.
    pub at: WallTime,
    /// The name of the actor who performed the action.
    pub actor: Box<str>,
    /// The name of the action, such as `key.create`.
    pub action: Box<str>,
    /// The object of the action.
    pub target: Box<str>,
    /// Additional details; never a secret or a message body.
    pub detail: Box<str>,
}

impl Note {
    /// Creates a note whose texts are single lines of bounded length.
    pub fn new(at: WallTime, actor: &str, action: &str, target: &str, detail: &str) -> Self {
        Self {
            at,
            actor: note_text(actor, NAME_BYTES_MAX).into(),
            action: action.into(),
            target: note_text(target, NAME_BYTES_MAX).into(),
            detail: note_text(detail, DETAIL_BYTES_MAX).into(),
        }
    }

    /// Returns the account that the note is about, or `None` if the note is about the deployment.
    pub fn account(&self) -> Option<TenantId> {
        let named = if &*self.action == "key.revoke" {
            &self.detail
        } else {
            &self.target
        };
        TenantId::from_digits(named.split('/').next()?)
    }

    /// Returns the group whose notes are dropped in the order of their age. A restore's pause and resumes share a
    /// group, because a pause that outlived its resume would apply again.
    fn group(&self) -> Option<TenantId> {
        if *self.action == *RESTORE_RESUME_ACTION {
            None
        } else {
            self.account()
        }
    }
}

/// Returns `text` without control characters. A text longer than `bytes_max` is cut there, and ends with `...`.
pub fn note_text(text: &str, bytes_max: usize) -> String {
    let kept = &text[..text.floor_char_boundary(bytes_max)];
    let mut line = kept.replace(char::is_control, " ");
    if kept.len() < text.len() {
        line.push_str("...");
    }
    line
}

/// Returns the positions of the notes to drop, so that [`NOTES_MAX`] remain. `notes` lists the oldest note first.
///
/// Each account is a group, and so is the deployment. The fullest group loses its oldest note. Of equally full groups,
/// the group with the oldest note loses it.
pub fn excess_notes<'a>(notes: impl ExactSizeIterator<Item = &'a Note>) -> BTreeSet<usize> {
    let excess = notes.len().saturating_sub(NOTES_MAX);
    let mut dropped = BTreeSet::new();
    if excess == 0 {
        return dropped;
    }

    let mut groups: BTreeMap<Option<TenantId>, VecDeque<Reverse<usize>>> = BTreeMap::new();
    for (position, note) in notes.enumerate() {
        groups
            .entry(note.group())
            .or_default()
            .push_back(Reverse(position));
    }

    let mut fullest: BinaryHeap<_> = groups.into_values().map(|group| (group.len(), group)).collect();
    while dropped.len() < excess
        && let Some((_, mut group)) = fullest.pop()
    {
        dropped.extend(group.pop_front().map(|Reverse(position)| position));
        fullest.push((group.len(), group));
    }
    dropped
}

/// Notes about calls on the data port, which one node has collected.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientNotes {
    /// The notes, oldest first.
    pub notes: Vec<Note>,
    /// The accounts of the notes that the node had to drop.
    pub incomplete: BTreeSet<TenantId>,
}

/// A note with its position in the audit log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NumberedNote<'a> {
    /// The position, which is higher for later notes. From feature level 27 on, a note keeps its number.
    pub number: u64,
    /// Whether the note is about a call on the data port.
    pub is_client: bool,
    /// The note.
    pub note: &'a Note,
}

/// The order of all notes, and the record of dropped notes. Empty below feature level 27.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NoteIndex {
    last_number: u64,
    /// The number of each note of an operator.
    numbers: VecDeque<u64>,
    /// The time of the latest dropped note of each account, or of the deployment.
    gaps: BTreeMap<Option<TenantId>, WallTime>,
    /// The time until which notes of any account may have been dropped.
    common_gap: Option<WallTime>,
}

/// The notes of clients with their numbers, oldest first.
pub(crate) type StoredClientNotes = VecDeque<(u64, Note)>;

impl NoteIndex {
    pub(crate) const fn is_used(&self) -> bool {
        self.last_number > 0
    }

    /// Numbers the notes from before feature level 27.
    pub(crate) fn begin(&mut self, notes: &VecDeque<Note>) {
        if !self.is_used() {
            self.common_gap = unnumbered_gap(notes);
            self.last_number = notes.len() as u64;
            self.numbers = (1..=self.last_number).collect();
        }
    }

    /// Returns the number of the operator's note at `position`.
    pub(crate) fn number(&self, position: usize) -> u64 {
        self.numbers.get(position).copied().unwrap_or(position as u64 + 1)
    }

    /// Adds an operator's note to `notes`.
    pub(crate) fn add(&mut self, notes: &mut VecDeque<Note>, note: Note) {
        self.begin(notes);
        self.last_number += 1;
        self.numbers.push_back(self.last_number);
        notes.push_back(note);

        for position in excess_notes(notes.iter()).into_iter().rev() {
            self.numbers.remove(position);
            if let Some(dropped) = notes.remove(position) {
                self.record_gap(dropped.account(), dropped.at);
            }
        }
    }

    /// Adds notes of clients to `stored`. Call [`Self::begin`] first.
    pub(crate) fn add_clients(&mut self, stored: &mut StoredClientNotes, added: &ClientNotes, now: WallTime) {
        for note in &added.notes {
            // A node with a wrong clock must not date a note in the future.
            let at = note.at.min(now);
            self.last_number += 1;
            stored.push_back((self.last_number, Note { at, ..note.clone() }));
        }
        for account in &added.incomplete {
            self.record_gap(Some(*account), now);
        }

        let excess = excess_notes(stored.iter().map(|(_, note)| note));
        for position in excess.into_iter().rev() {
            if let Some((_, dropped)) = stored.remove(position) {
                self.record_gap(dropped.account(), dropped.at);
            }
        }
    }

    /// Returns the time until which notes of the selected accounts may be missing. `notes` are the operators' notes.
    pub(crate) fn dropped_until(
        &self,
        notes: &VecDeque<Note>,
        selects: impl Fn(Option<TenantId>) -> bool,
    ) -> Option<WallTime> {
        if !self.is_used() {
            return unnumbered_gap(notes);
        }

        let selected = self.gaps.iter().filter(|(account, _)| selects(**account));
        selected.map(|(_, at)| *at).max().max(self.common_gap)
    }

    fn record_gap(&mut self, account: Option<TenantId>, at: WallTime) {
        if self.gaps.len() >= GAPS_MAX && !self.gaps.contains_key(&account) {
            self.common_gap = self.common_gap.max(Some(at));
            return;
        }

        let gap = self.gaps.entry(account).or_insert(at);
        *gap = (*gap).max(at);
    }
}

/// Returns the time until which notes may be missing below feature level 27, where the oldest note is dropped first.
fn unnumbered_gap(notes: &VecDeque<Note>) -> Option<WallTime> {
    let oldest = notes.front()?;
    (notes.len() >= NOTES_MAX).then_some(oldest.at)
}
