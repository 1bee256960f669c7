//! Leadership duties of the committer, which runs the commit turns: checking the term, initialising the state for a new
//! term, and comparing state hashes between nodes.

use std::sync::atomic::Ordering;

use journal::JournalError;
use queue_core::{Command, LockedQueues, OperatorChange, SAFE_DEFAULTS_LEVEL, SealChange, level_max};
use tracing::info;
use types::BASELINE;

use crate::partition::commit::Committer;
use crate::protocol::{Input, Request};

impl Committer {
    /// Writes the setup commands as an entry of their own, if this process is the leader of a state below the baseline.
    /// The owner leads only once that entry is applied, so no request or timer is ever proposed at an old level.
    pub(super) fn raise_to_baseline(&mut self) -> Result<(), JournalError> {
        if self.owner.has_baseline() || self.owner.batches() > 0 || !self.may_propose() {
            return Ok(());
        }

        self.check_history_request();
        let commands = self.missing_setup();
        let now = self.handle.now();
        if self.owner.step_alone(now, commands, &mut self.entry) && self.write(now)? {
            self.apply(now)?;
        }
        Ok(())
    }

    /// Returns whether the journal guarantees that no other process leads.
    fn may_propose(&self) -> bool {
        self.term.is_some() && self.journal.term() == self.term
    }

    /// Lets the owner lead only while no other process can. A new leader first initialises any missing state.
    pub(super) fn check_term(&mut self) {
        let term = self.journal.term();
        let is_paused = self.term.is_some() && term.is_none() && self.journal.will_resume();
        self.owner.set_paused(is_paused);

        if term.is_some() && term == self.term && self.owner.has_baseline() {
            self.owner.lead();
            self.check_level();
            self.check_history_request();
            if !self.is_initialised {
                self.initialise();
            }
        } else if !is_paused {
            self.owner.suspend();
        }

        self.handle.set_leads(self.owner.leads() && !is_paused);
        self.handle.is_paused.store(is_paused, Ordering::Release);
    }

    /// Puts the missing setup commands before the waiting requests, whose responses may need the seal key.
    fn initialise(&mut self) {
        let mut missing = self.missing_setup();
        self.is_initialised = missing.is_empty();

        missing.retain(|command| !self.owner.is_proposing(command));
        self.inputs.splice(
            0..0,
            missing.into_iter().map(|command| {
                let request = Request::Internal(command);
                Input { request, reply: None }
            }),
        );
    }

    /// Returns the setup commands that the state lacks: the key that signs receipt handles, the key that marks a data
    /// loss or restore, changed limits, a higher feature level, and a pause of retention while data keys cannot be
    /// decrypted.
    fn missing_setup(&mut self) -> Vec<Command> {
        let partition = self.owner.partition();
        let mut missing = Vec::new();

        let keys = partition.seal_keys();
        if keys.is_empty() {
            missing.push(Command::AddSealKey { key: self.new_key() });
        }
        self.next_history = self.next_history.filter(|key| !keys.contains(key));
        missing.extend(self.next_history.map(|key| Command::AddSealKey { key }));

        let in_flight_max = self.handle.options.in_flight_max;
        if partition.in_flight_max() != in_flight_max {
            missing.push(Command::SetLimits { in_flight_max });
        }
        let level = self.level();
        if partition.level() < level {
            missing.push(Command::RaiseLevel { level });
        }
        let seconds = self.handle.options.dropped_seconds;
        if partition.level() >= SAFE_DEFAULTS_LEVEL && partition.dropped_seconds() != seconds {
            missing.push(Command::Operate(Box::new(OperatorChange::KeepDropped {
                seconds,
            })));
        }

        // The keyring is normally updated at the end of a turn, so it may lack a key rotation that this turn has
        // applied.
        self.handle.learn_keys(partition);
        // Pause retention here instead of waiting for `Broker::pause_retention`, because the new leader's first timers
        // would already expire messages.
        if self.owner.keyring.is_locked()
            && partition.operations().retention_pauses.locked != LockedQueues::All
        {
            let pause = SealChange::PauseRetention(LockedQueues::All);
            missing.push(Command::Operate(Box::new(OperatorChange::Seal(pause))));
        }
        missing
    }

    fn new_key(&self) -> [u8; 32] {
        let mut key = [0; 32];
        self.handle.options.random.fill(&mut key);
        key
    }

    /// Generates the seal key that marks a new history after a data loss or restore, if a new history was requested.
    fn check_history_request(&mut self) {
        if self.handle.wants_history.load(Ordering::Acquire) {
            self.handle.wants_history.store(false, Ordering::Release);
            self.next_history = Some(self.new_key());
            self.is_initialised = false;
        }
    }

    /// Returns the highest feature level that every node supports. On a single node, that is this version's level.
    fn level(&self) -> u32 {
        // Before a cluster's first entry, no node has any state to stay compatible with. Nodes that have not reported a
        // level are therefore assumed to support this version, and may join only if they do. Later, a silent node is
        // assumed to support the baseline, so that any majority can serve old data.
        let is_first = self.owner.partition().seal_keys().is_empty();
        let unheard = if is_first { level_max() } else { BASELINE };
        let peers = self.handle.options.peers.as_deref();
        let lowest = peers.map_or(u32::MAX, |peers| peers.level(unheard));
        lowest.max(BASELINE).min(level_max())
    }

    /// Schedules a raise of the feature level if all nodes now support a higher level.
    fn check_level(&mut self) {
        if self.awaits_level() && self.level() > self.owner.partition().level() {
            self.is_initialised = false;
        }
    }

    /// Returns whether this node is the leader and supports a higher feature level than the cluster uses.
    pub(super) fn awaits_level(&self) -> bool {
        self.term.is_some() && self.owner.partition().level() < level_max()
    }

    /// Reports this node's state hashes and feature level to the other nodes, and starts hashing the states that are
    /// due for comparison.
    pub(super) fn report_to_peers(&mut self) {
        let level = self.owner.partition().level();
        let is_raised = std::mem::replace(&mut self.reported_level, level) != level;

        let checkpoints = std::mem::take(&mut self.output.checkpoints);
        if let Some(peers) = self.handle.options.peers.as_deref() {
            checkpoints
                .into_iter()
                .for_each(|checkpoint| peers.compare(checkpoint));
            if is_raised {
                info!(level, "the feature level of the cluster");
                peers.raised(level);
            }
        }

        for (index, state) in std::mem::take(&mut self.output.states) {
            if self.handle.options.peers.is_some() {
                self.maintenance.hash_state(index, state);
            }
        }
    }
}
