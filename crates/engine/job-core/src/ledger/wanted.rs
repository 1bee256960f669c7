//! The check whether a parent still needs a quarantined child.
//!
//! A bulk replay skips children that are no longer needed. The parent may have compensated for the failure already, so
//! a replayed child could, for example, ship an order that was refunded.

use super::Ledger;
use crate::limits::DEPTH_MAX;
use crate::workflow::{PartKey, PartType, PendingWait, Wait, WaitFor};
use crate::{Job, PartSearch, PartState, RowId, State};

/// Number of a parent's newest workflow records to search for a step that ran after a child's failure.
const NEWEST_RECORDS: u32 = 4;

impl Ledger {
    /// Returns whether a quarantined job is worth replaying: the job is not a child, or its parent would still use the
    /// outcome. If the parent is quarantined too, the same must hold for the parent.
    pub fn is_wanted(&self, row: RowId) -> bool {
        let mut job = self.read(row).job;
        // The replay of a cancelled child continues its undos, for which its parent may be waiting.
        if job.is_undoing_cancel() {
            return true;
        }

        for _ in 0..=DEPTH_MAX {
            if job.workflow().is_none_or(|workflow| workflow.parent.is_none()) {
                break;
            }
            match self.parent_of(&job).filter(|parent| self.wants(parent, &job)) {
                None => return false,
                Some(parent) if parent.state == State::Quarantined => job = parent,
                Some(_) => break,
            }
        }
        true
    }

    /// Returns a child's parent, or `None` if the parent is forgotten, has lost its queue, or has dropped its parts.
    fn parent_of(&self, child: &Job) -> Option<Job> {
        let (family, _) = child.workflow()?.part.as_ref()?;
        let row = self.families.parent(*family)?;
        self.live_home(row).map(|_| self.read(row).job)
    }

    fn wants(&self, parent: &Job, child: &Job) -> bool {
        if parent.has_ended() || parent.is_cancel_requested || parent.is_stopping_work() {
            return false;
        }

        let Some(name) = child.gather() else {
            return true;
        };

        let recorded = |kind| {
            let name = name.clone();
            let record = self.read(self.part(parent, &PartKey { kind, name })?).job;
            // An earlier, unrelated step may have the same name as the gather (group of children), unless the client
            // library forbids that. So accept a plain step only if it is no older than the child.
            let is_gather = record.order().is_some_and(|order| order.is_gather);
            (kind == PartType::Timer || is_gather || record.changed() >= child.created()).then_some(record)
        };

        if recorded(PartType::Timer).is_some() {
            return false;
        }
        if let Some(outcome) = recorded(PartType::Step) {
            return is_cleared_by_replay(parent, &outcome);
        }

        let gather = Wait {
            target: WaitFor::Gather,
            name,
            seconds: 0,
        };
        !(self.is_wait_over(parent, &gather) && self.may_have_gone_on(parent, child))
    }

    /// Returns whether a parent may have handled a child's failure without recording it, like a `task` that catches
    /// `child_failed`. That is assumed if the parent is running now, or has recorded a step or begun another wait since
    /// the failure.
    fn may_have_gone_on(&self, parent: &Job, child: &Job) -> bool {
        let failed = child.changed();
        let is_later = |pending: &PendingWait| !pending.wait.is_for_children() && pending.since >= failed;
        let waits_for_other = parent.awaited().is_some_and(is_later) && parent.awaited_room().is_none();

        let last = parent.workflow().map_or(0, |workflow| workflow.run.last_sequence);
        let newest = PartSearch {
            only: Some((PartType::Step, Box::default())),
            after: None,
            since: Some(last.saturating_sub(NEWEST_RECORDS)),
        };
        let mut steps = self.parts(parent, &newest).map(|row| self.read(row).job);

        parent.state == State::Running
            || waits_for_other
            || steps.any(|step| step.changed() > failed && step.order().is_some_and(|order| !order.is_gather))
    }
}

/// Returns whether replaying the parent would clear `outcome`, the recorded failure of a gather (a wait for a group of
/// children). The parent must be quarantined, because otherwise its handler may be acting on the failure now.
fn is_cleared_by_replay(parent: &Job, outcome: &Job) -> bool {
    parent.state == State::Quarantined
        && !parent.was_cut_off()
        && outcome.part_state() == PartState::Failed
        && outcome
            .order()
            .is_some_and(|order| order.sequence > parent.acted_on())
}
