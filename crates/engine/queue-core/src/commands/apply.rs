//! The entry point of the state machine: [`Partition::apply`] runs the steps that all commands share, and dispatches
//! each command.

use super::dispatch;
use crate::partition::budget::Budget;
use crate::partition::state::{Context, Partition};
use crate::{Applied, Command, Outcome, QueueError, legacy};

impl Partition {
    /// Applies one committed command, and returns its outcome and effects.
    ///
    /// The result is deterministic: the same commands produce the same state on every node.
    pub fn apply(&mut self, context: Context, command: &Command) -> Applied {
        self.clock = self.clock.max(context.at);
        self.wall = context.wall;

        // Background work runs before the command, unless the command is a `GiveBack` (which undoes a failed delivery)
        // and the partition has jobs. Otherwise the lease could expire first, and quarantine a job that no worker saw.
        if self.jobs.is_empty() || !matches!(command, Command::GiveBack { .. }) {
            self.work(context, matches!(command, Command::Tick));
        }
        // Once accounts can move between partitions, reject commands for accounts that are not served here.
        let context = if self.hosting.is_used {
            self.pass_gate(context, command)
        } else {
            Ok(context)
        };
        let outcome = context.and_then(|context| {
            if self.may_have_spare_copies() || self.has_archives() {
                self.dispatch_and_evict(context, command)
            } else {
                dispatch::apply(self, context, command)
            }
        });

        // Nodes compare the running hash to detect diverging state.
        let applied = Applied {
            outcome,
            effects: self.end_change(),
        };
        self.running_hash.add_applied(&applied);
        applied
    }

    /// Runs a command, and then evicts spare copies if the command has taken its account beyond a quota.
    #[inline(never)] // A partition without unread default queues and internal queues never calls this.
    fn dispatch_and_evict(&mut self, context: Context, command: &Command) -> Result<Outcome, QueueError> {
        let Some(tenant) = self.account_of(command) else {
            return dispatch::apply(self, context, command);
        };

        // Of the internal queues, only that of dropped messages takes commands: an operator's move or deletion.
        let is_disposal = matches!(command, Command::Dispose { .. } | Command::CancelMoveTask { .. });
        let named = command.named_queue().and_then(|id| self.queue(id));
        if named.is_some_and(|queue| queue.is_internal() && !(queue.is_dropped() && is_disposal)) {
            return Err(QueueError::NoSuchQueue);
        }

        if self.has_archives() {
            // A replay evicts nothing, or it would overtake itself in an archive that fills the quota. Its copies have
            // their own limit.
            if matches!(command, Command::Topic(change) if change.step.is_replay()) {
                return dispatch::apply(self, context, command);
            }
        }

        let bytes_before = self.held(tenant).bytes;
        let outcome = dispatch::apply(self, context, command);
        self.evict_over_quota(tenant, self.held(tenant).bytes.saturating_sub(bytes_before));
        outcome
    }

    /// Does a bounded amount of background work before a command: fires due timers, advances move tasks, and frees the
    /// slots of purged or deleted queues. A tick also runs job timers and drops expired deduplication ids.
    fn work(&mut self, context: Context, is_tick: bool) {
        let budget = self.work_left.begin(context.index, self.level, is_tick);

        let settled = self.settle(budget.transitions);
        // From level 11 on, move tasks make progress even while timers use up the budget.
        let has_backlog = self.level >= legacy::LEVEL_11 && settled == budget.transitions;
        let steps = if has_backlog {
            Budget::ENTRY.moves
        } else {
            budget.transitions - settled
        };
        let moves = self.run_tasks(budget.moves.min(steps), has_backlog);

        let reclaimed = self.reclaim(budget.reclaim_slots);
        if is_tick {
            self.run_job_timers();
            self.forget_ids(budget.reclaim_slots);
            self.forget_topic_ids(budget.reclaim_slots);
        } else {
            self.work_left.spend(settled, moves, reclaimed);
        }
    }
}
