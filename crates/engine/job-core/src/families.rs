//! The index of workflow families. A family is a parent job with its parts (steps, children, signals and timers). The
//! index is derived from the rows alone, and is rebuilt on load.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use types::WallTime;

use crate::row::Mark;
use crate::workflow::{Family, PartKey, PartTotals, PartType, Wait, WaitFor};
use crate::{PartState, Row, RowId, SAFE_DEFAULTS_LEVEL, State};

/// Bytes that a workflow part takes in the index, in addition to two copies of the part's name.
const PART_BYTES: usize = 224;
/// Memory that a family takes in the index.
const FAMILY_BYTES: usize = 192;

/// The sort key of a workflow part in the index: family, type and name. The name is a plain string, because a range
/// query's bound need not be a valid name.
type PartIndexKey = (Family, PartType, Box<str>);

/// Index of all families (parent jobs with their workflow parts) in a ledger.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Families {
    entries: BTreeMap<Family, Entry>,
    /// The row and sequence number of each part. The sequence number is 0 if the part has none.
    parts: BTreeMap<PartIndexKey, (RowId, u32)>,
    /// Children that are queued, running or waiting.
    open: BTreeSet<(Family, Box<str>)>,
    /// Open (queued, running or waiting) children whose cancellation has not been requested.
    cancellable: BTreeSet<(Family, RowId)>,
    /// Quarantined children that have not been cancelled.
    quarantined: BTreeSet<(Family, RowId)>,
    /// Pairs of a family and the family of a cancelled child whose own children are still winding down.
    winding_down: BTreeSet<(Family, Family)>,
    /// Families with pending background work (a [`Chore`]).
    with_chores: BTreeSet<Family>,
    /// Families whose wait for children may have ended since the last check. Empty between commands.
    waits_to_check: Vec<Family>,
    /// Parents that are suspended on a set of waits, ordered by the earliest deadline in the set.
    alarms: BTreeSet<(WallTime, RowId)>,
}

#[derive(Debug, Default, PartialEq, Eq)]
struct Entry {
    /// The parent job, or `None` once the parent is evicted from the ledger or has dropped its parts.
    parent: Option<Head>,
    totals: PartTotals,
    /// Number of steps that record the outcome of a gather (a wait for a group of children).
    gathers: u32,
    /// Total length of the family's step results, signal values and received messages.
    value_bytes: u64,
    /// Number of unread messages. `unread_bytes` is their total length.
    unread: u32,
    unread_bytes: u64,
    /// Number of children from before a continuation, all of which are open.
    earlier_children: u32,
    /// Number of cancelled children that are quarantined with their undos unfinished.
    stuck_children: u32,
    /// The family with which this family is paired in [`Families::winding_down`].
    winds_down_in: Option<Family>,
}

impl Entry {
    fn has_parts(&self) -> bool {
        self.totals.count() > 0 || self.unread > 0 || self.earlier_children > 0
    }

    fn has_open_children(&self) -> bool {
        has_open(&self.totals) || self.earlier_children > 0
    }
}

/// The state that the index keeps for a parent.
#[derive(Debug, PartialEq, Eq)]
struct Head {
    row: RowId,
    is_cancelling: bool,
    is_discarded: bool,
    /// The family in which the parent is itself a child, if the parent has ended as cancelled.
    cancelled_in: Option<Family>,
    /// Whether the parent is due for eviction, and is kept only because some children are still queued, running or
    /// waiting.
    is_held: bool,
    /// The waits for children on which the parent is suspended.
    awaited: Vec<Wait>,
}

/// The next background cleanup step for a family (a parent job with its workflow parts).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Chore {
    /// Cancel this child, which has not ended.
    Cancel(RowId),
    /// Finish the cancellation of this parent, which has no open child left to cancel.
    EndCancelling(RowId),
    /// Detach or free this workflow part, which no longer has a parent.
    Release(RowId),
    /// Evict this parent, which was kept only for its open children and has none left.
    Forget(RowId),
}

/// Criteria for listing a job's workflow parts (steps, children, signals and timers).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PartSearch {
    /// Only parts of the given type whose names begin with the given prefix.
    pub only: Option<(PartType, Box<str>)>,
    /// Only parts that sort after this key.
    pub after: Option<PartKey>,
    /// Only parts whose sequence number is greater than this value.
    pub since: Option<u32>,
}

impl Families {
    /// Returns the estimated number of bytes that a row takes in the index.
    pub(crate) fn bytes_of(row: &Row) -> usize {
        row.job.workflow().map_or(0, |workflow| {
            let part = workflow.key().map_or(0, |key| PART_BYTES + 2 * key.name.len());
            part + workflow.family.map_or(0, |_| FAMILY_BYTES)
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Adds a row to the index if `is_there` is true, and removes the row otherwise.
    pub(crate) fn note(&mut self, id: RowId, row: &Row, is_there: bool) {
        let Some(workflow) = row.job.workflow() else {
            return;
        };

        if let Some(family) = workflow.family {
            let waits = row.job.awaited().map_or(&[][..], |_| row.job.waits());
            let waits = waits.iter().map(|pending| &pending.wait);
            if let Some(date) = row.job.wakes_at() {
                set(&mut self.alarms, (date, id), is_there);
            }

            self.entries.entry(family).or_default().parent = is_there.then(|| Head {
                row: id,
                is_cancelling: workflow.is_cancelling,
                is_discarded: row.job.state == State::Discarded,
                cancelled_in: workflow
                    .part
                    .as_ref()
                    .filter(|(_, key)| key.kind == PartType::Child && row.job.state == State::Cancelled)
                    .map(|(above, _)| *above),
                is_held: row.mark == Mark::Held && workflow.part.is_none(),
                awaited: waits.filter(|wait| wait.is_for_children()).cloned().collect(),
            });
            self.review(family);
        }

        if let Some((family, key)) = &workflow.part {
            self.note_part(id, row, (*family, key), is_there);
            self.review(*family);
        }
    }

    fn note_part(&mut self, id: RowId, row: &Row, (family, key): (Family, &PartKey), is_there: bool) {
        let entry = self.entries.entry(family).or_default();
        let totals = &mut entry.totals;
        let state = row.job.state;
        let order = row.job.order();
        let count = |count: &mut u32| *count = if is_there { *count + 1 } else { *count - 1 };

        match key.kind {
            PartType::Child if row.job.part_state() == PartState::Lost => {
                count(&mut totals.children[State::Discarded as usize]);
            }
            PartType::Child => count(&mut totals.children[state as usize]),
            PartType::Step | PartType::Signal | PartType::Timer | PartType::Message => {
                count(&mut totals.others)
            }
            PartType::Unread => count(&mut entry.unread),
            PartType::EarlierChild => count(&mut entry.earlier_children),
        }
        if key.kind == PartType::Signal && state == State::Succeeded {
            count(&mut totals.signals);
        }
        if order.is_some_and(|order| order.is_gather) {
            count(&mut entry.gathers);
        }
        if state == State::Quarantined && row.job.is_cancelling() {
            count(&mut entry.stuck_children);
        } else if state == State::Quarantined {
            set(&mut self.quarantined, (family, id), is_there);
        }

        if let Some(output) = row.job.extras().output.filter(|_| key.kind != PartType::Child) {
            let total = if key.kind == PartType::Unread {
                &mut entry.unread_bytes
            } else {
                &mut entry.value_bytes
            };
            let bytes = u64::from(output.text_bytes());
            *total = if is_there { *total + bytes } else { *total - bytes };
        }

        let sequence = order.map_or(0, |order| order.sequence);
        if is_there {
            self.parts.insert(index_key(family, key), (id, sequence));
        } else {
            self.parts.remove(&index_key(family, key));
        };

        if state.is_open() {
            if key.kind == PartType::Child {
                set(&mut self.open, (family, Box::from(&*key.name)), is_there);
            }
            if !row.job.is_cancel_requested && !row.job.is_cancelling() {
                set(&mut self.cancellable, (family, id), is_there);
            }
        }
    }

    /// Updates a family's pending work after a change, and removes the family once it has neither a parent nor parts.
    fn review(&mut self, family: Family) {
        self.review_winding_down(family);

        let entry = &self.entries[&family];
        let parent = &entry.parent;
        let has_chore = match parent {
            Some(parent) => parent.is_cancelling || (parent.is_held && !entry.has_open_children()),
            None => entry.has_parts(),
        };

        let awaits = parent.as_ref().is_some_and(|parent| !parent.awaited.is_empty());
        if awaits && self.waits_to_check.last() != Some(&family) {
            self.waits_to_check.push(family);
        }

        if parent.is_none() && !has_chore {
            self.entries.remove(&family);
        }
        set(&mut self.with_chores, family, has_chore);
    }

    /// Updates whether a cancelled child's family holds back the wait of the family above for its cancelled children.
    fn review_winding_down(&mut self, family: Family) {
        let entry = &self.entries[&family];
        let before = entry.winds_down_in;
        let after = entry.parent.as_ref().and_then(|parent| {
            let above = parent.cancelled_in?;
            (parent.is_cancelling || self.is_winding_down(family)).then_some(above)
        });
        if before == after {
            return;
        }

        self.entries.entry(family).or_default().winds_down_in = after;
        for (above, is_in) in [(before, false), (after, true)] {
            let Some(above) = above else { continue };
            set(&mut self.winding_down, (above, family), is_in);
            if self.entries.contains_key(&above) {
                self.review(above);
            }
        }
    }

    /// Returns whether a child of the family, or a cancelled job below one, is open or has unfinished undos.
    fn is_winding_down(&self, family: Family) -> bool {
        let entry = self.entries.get(&family);
        let mut below = self
            .winding_down
            .range((family, Family(0))..=(family, Family(u64::MAX)));
        entry.is_some_and(|entry| has_open(&entry.totals) || entry.stuck_children > 0)
            || below.next().is_some()
    }

    pub(crate) fn parent(&self, family: Family) -> Option<RowId> {
        Some(self.entries.get(&family)?.parent.as_ref()?.row)
    }

    pub(crate) fn totals(&self, family: Family) -> PartTotals {
        let entry = self.entries.get(&family);
        entry.map(|entry| entry.totals).unwrap_or_default()
    }

    /// Returns how many steps, signals and timers count against a family's part limit. Steps that record the outcome of
    /// a gather (a wait for a group of children) are exempt.
    pub(crate) fn counted_records(&self, family: Family) -> u32 {
        let entry = self.entries.get(&family);
        entry.map_or(0, |entry| entry.totals.others.saturating_sub(entry.gathers))
    }

    pub(crate) fn value_bytes(&self, family: Family) -> u64 {
        self.entries.get(&family).map_or(0, |entry| entry.value_bytes)
    }

    pub(crate) fn unread_bytes(&self, family: Family) -> u64 {
        self.entries.get(&family).map_or(0, |entry| entry.unread_bytes)
    }

    /// Returns the open children whose cancellation has not been requested.
    pub(crate) fn cancellable(&self, family: Family) -> impl Iterator<Item = RowId> {
        rows_of(&self.cancellable, family)
    }

    /// Returns the quarantined children that have not been cancelled.
    pub(crate) fn quarantined(&self, family: Family) -> impl Iterator<Item = RowId> {
        rows_of(&self.quarantined, family)
    }

    pub(crate) fn part(&self, family: Family, key: &PartKey) -> Option<RowId> {
        self.parts.get(&index_key(family, key)).map(|(row, _)| *row)
    }

    /// Returns the parts that match `search`, including the parts that clients never see.
    pub(crate) fn list(&self, family: Family, search: &PartSearch) -> impl Iterator<Item = RowId> {
        let internal = [PartType::Unread, PartType::EarlierChild];
        self.list_of(family, search, PartType::ALL.into_iter().chain(internal))
    }

    /// Returns the parts of `types` that match `search`, ordered by type and name. Decodes no row, and scans only the
    /// requested type and prefix.
    pub(crate) fn list_of(
        &self,
        family: Family,
        search: &PartSearch,
        types: impl Iterator<Item = PartType>,
    ) -> impl Iterator<Item = RowId> {
        let prefix = search.only.as_ref().map_or("", |(_, prefix)| prefix);
        let is_wanted = move |kind: &PartType| {
            let is_named = search.only.as_ref().is_none_or(|(wanted, _)| kind == wanted);
            is_named && (search.since.is_none() || *kind != PartType::Child)
        };

        let of_type = move |kind| {
            let first = (family, kind, Box::from(prefix));
            let from = match search.after.as_ref().map(|key| index_key(family, key)) {
                Some(after) if after >= first => Bound::Excluded(after),
                Some(_) | None => Bound::Included(first),
            };
            let parts = self.parts.range((from, Bound::Unbounded));
            parts.take_while(move |((of, found, name), _)| {
                (*of, *found) == (family, kind) && name.starts_with(prefix)
            })
        };

        let parts = types.filter(is_wanted).flat_map(of_type);
        parts
            .filter(move |(_, (_, sequence))| search.since.is_none_or(|since| *sequence > since))
            .map(|(_, (row, _))| *row)
    }

    /// Returns the part that ended a wait: the timeout record if there is one, and otherwise the signal or message.
    pub(crate) fn ending_part(&self, family: Family, wait: &Wait) -> Option<RowId> {
        let mut keys = wait
            .timeout_key()
            .into_iter()
            .chain(wait.signal_key())
            .chain(wait.message_key());
        keys.find_map(|key| self.part(family, &key))
    }

    /// Returns whether the awaited event has happened or the wait has already timed out.
    pub(crate) fn is_over(&self, family: Family, wait: &Wait) -> bool {
        self.ending_part(family, wait).is_some() || self.have_children_ended(family, wait)
    }

    fn have_children_ended(&self, family: Family, wait: &Wait) -> bool {
        match wait.target {
            WaitFor::Children => !self.has_open_of(family, &wait.name),
            WaitFor::Gather => !self.has_open_numbered(family, &wait.name),
            WaitFor::CancelledChildren => !self.is_winding_down(family),
            WaitFor::Time
            | WaitFor::Signal
            | WaitFor::SignalOf(_)
            | WaitFor::Room(_)
            | WaitFor::Retry
            | WaitFor::Message(_)
            | WaitFor::Select(_) => false,
        }
    }

    /// Returns whether any child named `<name>.<digits>` is queued, running or waiting. Needs one extra lookup for each
    /// other group of children whose name also starts with `<name>.<digits>`.
    fn has_open_numbered(&self, family: Family, name: &str) -> bool {
        let prefix = format!("{name}.");
        let mut from = format!("{prefix}0");

        while let Some((of, found)) = self.open.range((family, from.into_boxed_str())..).next()
            && let Some(rest) = found.strip_prefix(&prefix).filter(|_| *of == family)
        {
            let Some(digits) = rest.find(|letter: char| !letter.is_ascii_digit()) else {
                return true;
            };
            if digits == 0 {
                return false;
            }

            // Skip past this name. Of the characters allowed in a name, `+`, `-` and `.` sort before the digits, the
            // others sort after the digits, and all sort before `~`.
            let next = if rest.as_bytes()[digits] < b'0' { '0' } else { '~' };
            from = format!("{prefix}{}{next}", &rest[..digits]);
        }
        false
    }

    /// Returns whether any child whose name starts with `<name>.` is queued, running or waiting. If no child has that
    /// prefix, all children count. Needs at most two range lookups, regardless of the number of children.
    fn has_open_of(&self, family: Family, name: &str) -> bool {
        let prefix = Box::<str>::from(format!("{name}."));
        let first_open = self.open.range((family, prefix.clone())..).next();
        if first_open.is_some_and(|(of, name)| *of == family && name.starts_with(&*prefix)) {
            return true;
        }

        // If no child has the prefix, the wait covers all children.
        let search = PartSearch {
            only: Some((PartType::Child, prefix)),
            ..PartSearch::default()
        };
        has_open(&self.totals(family)) && self.list(family, &search).next().is_none()
    }

    /// Returns whether a job that is due for eviction must be kept, because its parent is still in the ledger or
    /// because the job has open children.
    pub(crate) fn needs(&self, row: &Row) -> bool {
        row.job.workflow().is_some_and(|workflow| {
            let part = workflow.part.as_ref();
            part.is_some_and(|(family, _)| self.parent(*family).is_some())
                || workflow
                    .family
                    .and_then(|own| self.entries.get(&own))
                    .is_some_and(Entry::has_open_children)
        })
    }

    pub(crate) fn has_chores(&self) -> bool {
        !self.with_chores.is_empty()
    }

    pub(crate) fn next_chore(&self, level: u32) -> Option<Chore> {
        let family = *self.with_chores.first()?;
        let parent = &self.entries[&family].parent;

        // Below level 27, the cancel of a parent leaves its quarantined children.
        let is_cancel =
            level >= SAFE_DEFAULTS_LEVEL && parent.as_ref().is_some_and(|parent| !parent.is_discarded);
        let quarantined = || self.quarantined(family).next().filter(|_| is_cancel);
        let child = self.cancellable(family).next().or_else(quarantined);

        match (parent, child) {
            (Some(parent), _) if !parent.is_cancelling => Some(Chore::Forget(parent.row)),
            (_, Some(child)) => Some(Chore::Cancel(child)),
            (Some(parent), None) => Some(Chore::EndCancelling(parent.row)),
            (None, None) => self
                .list(family, &PartSearch::default())
                .next()
                .map(Chore::Release),
        }
    }

    pub(crate) fn has_unchecked_waits(&self) -> bool {
        !self.waits_to_check.is_empty()
    }

    /// Returns the next parent whose wait for children is over.
    pub(crate) fn pop_due(&mut self) -> Option<RowId> {
        while let Some(family) = self.waits_to_check.pop() {
            let parent = self.entries.get(&family).and_then(|entry| entry.parent.as_ref());
            if let Some(parent) = parent
                && parent
                    .awaited
                    .iter()
                    .any(|wait| self.have_children_ended(family, wait))
            {
                return Some(parent.row);
            }
        }
        None
    }

    /// Returns the earliest deadline of any suspended parent, with that parent's row.
    pub(crate) fn first_alarm(&self) -> Option<(WallTime, RowId)> {
        self.alarms.first().copied()
    }

    /// Clears the pending wait checks after the index is rebuilt. No check is needed, because a parent whose wait was
    /// over had already been woken before its row was stored.
    pub(crate) fn settle(&mut self) {
        self.waits_to_check = Vec::new();
    }

    /// Returns whether the index has exactly `parents` parents and `parts` parts. A match shows that no two rows claim
    /// to be the same parent or part.
    pub(crate) fn has_each_once(&self, parents: usize, parts: usize) -> bool {
        let heads = self.entries.values().filter(|entry| entry.parent.is_some());
        heads.count() == parents && self.parts.len() == parts
    }
}

fn index_key(family: Family, key: &PartKey) -> PartIndexKey {
    (family, key.kind, Box::from(&*key.name))
}

fn rows_of(children: &BTreeSet<(Family, RowId)>, family: Family) -> impl Iterator<Item = RowId> {
    let children = children.range((family, RowId(0))..=(family, RowId(u32::MAX)));
    children.map(|(_, row)| *row)
}

fn has_open(totals: &PartTotals) -> bool {
    let mut counts = State::ALL.into_iter().zip(totals.children);
    counts.any(|(state, count)| state.is_open() && count > 0)
}

fn set<T: Ord>(members: &mut BTreeSet<T>, member: T, is_in: bool) {
    if is_in {
        members.insert(member);
    } else {
        members.remove(&member);
    };
}
