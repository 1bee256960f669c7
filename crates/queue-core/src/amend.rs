//! Changes to the state of a backup, before a log continues it.

use crate::{Command, Context, Partition, QueueError, commands};

impl Partition {
    /// Applies a command that changes settings, outside any entry. Unlike [`Partition::apply`] it does no background work, so every
    /// message stays where it is, and it also reaches an account that was moving.
    pub fn amend(&mut self, command: &Command) -> Result<(), QueueError> {
        let context = Context {
            at: self.clock,
            wall: self.wall,
            index: self.entry,
            ordinal: 0,
        };
        let outcome = commands::apply(self, context, command);
        self.effects.clear();
        outcome.map(drop)
    }
}
