//! The budget for background work that runs with each command, shared by the commands of a log entry.

use types::LogIndex;

use crate::legacy;

/// Limits on background work, so that no command takes long.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Budget {
    /// Maximum total number of state transitions: ended delays, ended leases, expired messages and move task steps.
    pub(crate) transitions: u32,
    /// Maximum number of move task steps within `transitions`. If timers use up all transitions, move tasks still get a
    /// few extra steps.
    pub(crate) moves: u32,
    pub(crate) reclaim_slots: u32,
    /// Limit on work that requests trigger: extra timers fired by receives and delay changes, and messages
    /// dead-lettered by receives.
    on_request: u32,
}

impl Budget {
    /// The budget that all commands of a log entry share. Below feature level 11, each command has this budget.
    pub(crate) const ENTRY: Self = Self {
        transitions: 1_000,
        moves: 128,
        reclaim_slots: 256,
        on_request: 8_192,
    };
    /// The minimum budget of every command, so that timers are processed at least as fast as commands create them.
    const COMMAND: Self = Self {
        transitions: 16,
        moves: 0,
        reclaim_slots: 16,
        on_request: 4,
    };
    /// The budget of a `Tick` command, which only does background work. Move task steps have a lower limit, because
    /// each step costs more and a client may request any number.
    const TICK: Self = Self {
        transitions: 8_192,
        moves: 1_024,
        reclaim_slots: 8_192,
        on_request: 0,
    };

    /// Returns this budget adjusted for a feature level. From feature level 11, fewer timers are processed, to bound
    /// latency: a job's timer costs 8 µs, and a request may wait behind several entries.
    fn at(self, level: u32) -> Self {
        const TIMERS_MAX: u32 = 2_048;
        if level < legacy::LEVEL_11 {
            return self;
        }
        Self {
            transitions: self.transitions.min(TIMERS_MAX),
            on_request: self.on_request.min(TIMERS_MAX),
            ..self
        }
    }

    /// Returns the field-wise maximum of two budgets.
    fn or(self, other: Self) -> Self {
        Self {
            transitions: self.transitions.max(other.transitions),
            moves: self.moves.max(other.moves),
            reclaim_slots: self.reclaim_slots.max(other.reclaim_slots),
            on_request: self.on_request.max(other.on_request),
        }
    }
}

/// The remaining background work budget of the current log entry. Not part of the state, because the state is only ever
/// captured between entries.
#[derive(Debug, Default)]
pub(crate) struct WorkLeft {
    entry: LogIndex,
    left: Budget,
}

impl WorkLeft {
    /// Returns the index of the log entry that contained the last command.
    pub(crate) const fn entry(&self) -> LogIndex {
        self.entry
    }

    /// Returns the budget of the next command, which is in `entry`. A new entry resets the shared budget.
    #[inline]
    pub(crate) fn begin(&mut self, entry: LogIndex, level: u32, is_tick: bool) -> Budget {
        if std::mem::replace(&mut self.entry, entry) != entry {
            self.left = Budget::ENTRY.at(level);
        }

        let is_shared = level >= legacy::LEVEL_11;
        let mut budget = match (is_tick, is_shared) {
            (true, _) => Budget::TICK.at(level),
            (false, true) => self.left.or(Budget::COMMAND),
            (false, false) => Budget::ENTRY,
        };

        if !is_shared {
            budget.moves = budget.transitions;
        }
        budget
    }

    /// Deducts the background work that ran with a command.
    #[inline]
    pub(crate) fn spend(&mut self, settled: u32, moves: u32, reclaimed: u32) {
        let left = &mut self.left;
        left.transitions = left.transitions.saturating_sub(settled + moves);
        left.moves = left.moves.saturating_sub(moves);
        left.reclaim_slots = left.reclaim_slots.saturating_sub(reclaimed);
    }

    /// Returns the remaining budget for work that a request triggers: extra timers fired and messages dead-lettered.
    pub(crate) fn on_request(&self) -> u32 {
        self.left.or(Budget::COMMAND).on_request
    }

    pub(crate) fn spend_on_request(&mut self, ended: u32) {
        self.left.on_request = self.left.on_request.saturating_sub(ended);
    }
}
