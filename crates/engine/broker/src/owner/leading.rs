//! Handles changes of leadership: this process gains or loses the journal's permission to propose entries.

use std::collections::BTreeSet;
use std::mem::discriminant;
use std::time::Duration;

use journal::ClockReading;
use queue_core::Command;
use types::{Term, Timestamp};

use crate::deliveries::TopicTally;
use crate::owner::state::{ClockSample, Owner, Turn, elsewhere, queues_with_policy};
use crate::owner::state_clock::StateClock;
use crate::owner::ticker::Ticker;
use crate::owner::view_cache::ViewCache;
use crate::protocol::{Input, Reply, Request};
use crate::scheduler::Scheduler;
use crate::store::RecoveredPartition;

impl<R> Owner<R> {
    /// Starts leading, or resumes after a period in which leadership was uncertain.
    pub fn lead(&mut self) {
        if !std::mem::replace(&mut self.leads, true) {
            self.quiet_until = Duration::ZERO;
        }
    }

    /// Pauses or resumes the processing of requests.
    pub(crate) fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
    }

    /// Stops acting as the leader while another process may be the leader: new requests are rejected, but parked
    /// receives keep waiting.
    pub fn suspend(&mut self) {
        self.leads = false;
    }

    /// Ends the term, and redirects all waiting requests with their remaining wait time. Batches in flight are kept
    /// until their outcome is known.
    pub fn end_term(&mut self, now: ClockSample, turn: &mut Turn<R>) {
        self.leads = false;
        self.monotonic = now.monotonic;
        self.ticker = Ticker::default();
        self.topic_tally = TopicTally::new(now.wall);

        self.deliveries.end_term(now.monotonic, &mut turn.replies);
        self.end_job_waits(Duration::MAX, turn);
        let reads = self.reads.drain(..).map(|(_, reply, _)| (reply, NOT_LEADER));
        turn.replies.extend(reads);
        self.refuse(turn);
    }

    /// Records the term in which this process may propose.
    pub(crate) fn begin_term(&mut self, term: Term) {
        self.clock.begin_term(term);
    }

    /// Follows the state clock of the leader of `term`, which currently reads `at`. The clock never goes back behind
    /// the applied entries.
    pub fn follow_clock(&mut self, term: Term, at: Timestamp) {
        if !self.leads {
            self.clock
                .follow(term, at, self.partition.clock(), self.monotonic);
        }
    }

    /// Records that the last applied entry has just arrived from the leader of `term`.
    ///
    /// Until that leader's clock is known, the local clock follows the leader's entries. The leader's clock may be
    /// behind, and its leases must not end early.
    pub fn record_leader_entry(&mut self, term: Term) {
        self.clock
            .follow_entry(term, self.partition.clock(), self.monotonic);
    }

    /// Resumes the state clock from a reading that was saved before the process started.
    pub fn recall_clock(&mut self, kept: &ClockReading, now: ClockSample) {
        self.clock.recall(kept, now.monotonic);
    }

    /// Returns the clock that this owner uses as the leader, or would use on becoming the leader.
    pub(crate) fn serving_clock(&self) -> StateClock {
        self.clock.serving()
    }

    /// Returns a reading of the state clock, to be saved for the next start.
    pub fn clock_reading(&self, now: ClockSample) -> ClockReading {
        let at = self.serving_clock().now(now.monotonic);
        let monotonic = Some(now.monotonic);
        ClockReading { at, monotonic }
    }

    /// Replaces the state with a state from another node. All waiting requests are ended, and all batches in flight are
    /// abandoned.
    pub fn replace(&mut self, recovered: RecoveredPartition, now: ClockSample, turn: &mut Turn<R>) {
        self.abandon_all(&Reply::Unknown, turn);
        self.end_term(now, turn);

        let gone = std::mem::take(&mut self.with_policy).into_values();
        turn.policies.extend(gone.map(|key| (key, None)));
        let topics = self.partition.topics().chain(recovered.partition.topics());
        turn.topics.extend(topics.map(|topic| topic.key.clone()));

        self.partition = recovered.partition;
        self.contents = recovered.contents;
        self.index = recovered.index;
        self.last_wall = recovered.last_wall;
        self.replays_old_rules = recovered.replays_old_rules;
        self.stepped = now;
        self.with_policy = queues_with_policy(&self.partition);
        self.clock.replace(self.partition.clock(), now.monotonic);

        self.capacity.forget_accounts();
        self.scheduler = Scheduler::default();
        self.shown = ViewCache::default();
        self.cleanup_from = Timestamp::ZERO;
        self.quiet_until = Duration::ZERO;

        let policies = self
            .policies()
            .map(|(key, text)| (key.clone(), Some(text.into())));
        turn.policies.extend(policies);
        turn.has_new_seal_keys = true;
        turn.has_new_operations = true;
    }

    /// Returns whether a command of the same variant is proposed and not applied yet.
    pub(crate) fn is_proposing(&self, command: &Command) -> bool {
        let kind = discriminant(command);
        self.batches
            .unapplied()
            .any(|proposed| discriminant(proposed) == kind)
    }

    /// Removes the pending commands that undo receives (give-backs and withholds), and returns them as requests for the
    /// leader.
    pub(crate) fn take_releases(&mut self) -> impl Iterator<Item = Request> + use<R> {
        self.deliveries.take_releases().into_iter().map(Request::Release)
    }

    /// Drains the scheduler while this owner is not the leader. Requests that need the leader get `NotLeader`, commands
    /// that undo a receive are kept for later, and the remaining requests are served locally.
    pub(super) fn refuse(&mut self, turn: &mut Turn<R>) {
        while let Some(Input { request, reply }) = self.scheduler.pop(&BTreeSet::new()) {
            let answer = if let Request::Release(command) = request {
                self.deliveries.release(command);
                Reply::Done
            } else if matches!(request, Request::EndPolls) {
                self.deliveries.end_polls(&mut turn.replies);
                self.end_job_waits(Duration::MAX, turn);
                Reply::Done
            } else if let Request::FollowClock { term, at } = request {
                self.follow_clock(term, at);
                Reply::Done
            } else if let Request::LocalRead(read) = request {
                if self.is_elsewhere(read.account()) {
                    elsewhere()
                } else {
                    self.read_local(read)
                }
            } else {
                NOT_LEADER
            };
            turn.replies.extend(reply.map(|reply| (reply, answer)));
        }
    }
}

/// The redirect for a request that had not started waiting yet.
const NOT_LEADER: Reply = Reply::NotLeader { wait_left: None };
