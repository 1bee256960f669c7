//! Handling of a job's workflow parts (steps, children, signals and timers) when the job restarts itself with a new
//! payload.

use std::collections::BTreeSet;

use super::Ledger;
use crate::families::PartSearch;
use crate::limits::CHILDREN_MAX;
use crate::name::PartName;
use crate::row::Mark;
use crate::workflow::{Order, PartKey, PartType};
use crate::{Job, PartState, RowId, State, legacy};

impl Ledger {
    /// Completes [`Job::continue_as`]. `before` is the job before the continuation, and `read` names the signals that
    /// the handler has consumed.
    ///
    /// Unread signals move to the new round (the run after the continuation), and open children keep running. The
    /// previous round's other parts no longer have a parent, and are freed incrementally.
    pub fn begin_round(&mut self, id: RowId, before: &Job, read: &[PartName], level: u32) {
        let row = self.read(id);

        // A bulk replay waits for its jobs to end, but a job that continues may never end, so a continuation counts as
        // a success.
        if self.replay(row.home).map(|replay| Mark::Replayed(replay.number)) == Some(row.mark) {
            self.change_replay(row.home, |replay| replay.settle(State::Succeeded));
        }

        self.reschedule(id);
        self.carry_open_children(id, before, level);
        self.carry_signals(id, before, &read.iter().collect::<BTreeSet<_>>());
        self.changed_queues.push(row.home);
    }

    /// Takes the open children out of the previous round, where they would be cancelled as orphans.
    ///
    /// From feature level 26 on, up to [`CHILDREN_MAX`] children stay linked to the job, so that a cancel reaches them.
    /// The others become ordinary jobs.
    fn carry_open_children(&mut self, id: RowId, before: &Job, level: u32) {
        let mut children = self.parts_of_type(before, PartType::Child);
        children.extend(self.parts_of_type(before, PartType::EarlierChild));
        children.retain(|child| self.state(*child).is_open());

        for (number, child) in (0..).zip(children) {
            let is_linked = level >= legacy::LEVEL_26 && number < CHILDREN_MAX;
            let part = is_linked.then(|| {
                let kind = PartType::EarlierChild;
                let name = number.to_string().parse().expect("digits are a name");
                (self.ensure_family(id), PartKey { kind, name })
            });

            self.rewrite(child, |job| job.change_workflow(|workflow| workflow.part = part));
            self.changed_queues.push(self.home(child));
        }
    }

    /// Moves the unread signals to the new round, where they get the first sequence numbers in order of arrival.
    fn carry_signals(&mut self, id: RowId, before: &Job, read: &BTreeSet<&PartName>) {
        let signals = self.parts_of_type(before, PartType::Signal).into_iter();
        let mut unread: Vec<_> = signals
            .filter_map(|signal| {
                let record = self.read(signal).job;
                let (_, key) = record.part().filter(|(_, key)| !read.contains(&key.name))?;
                let arrival = (record.order().map(|order| order.sequence), record.created());
                let is_unread = record.part_state() != PartState::TimedOut && !record.has_won_select();
                is_unread.then(|| (arrival, key.clone(), signal))
            })
            .collect();
        unread.sort_unstable();

        for (_, key, signal) in unread {
            let family = self.ensure_family(id);
            let sequence = self.take_sequences(id, 1).start;
            self.rewrite(signal, |job| {
                job.change_workflow(|workflow| {
                    workflow.part = Some((family, key));
                    workflow.order = Some(Order::new(sequence));
                });
            });
        }
    }

    pub(super) fn parts_of_type(&self, parent: &Job, kind: PartType) -> Vec<RowId> {
        let search = PartSearch {
            only: Some((kind, "".into())),
            ..PartSearch::default()
        };
        self.parts(parent, &search).collect()
    }
}
