//! What changes for an owner when it begins or ceases to lead: when the journal lets this process propose, or another.

use std::mem::discriminant;
use std::time::Duration;

use journal::ClockReading;
use queue_core::Command;
use types::{Term, Timestamp};

use crate::deliveries::waiters::Waiter;
use crate::owner::batch::Batches;
use crate::owner::state::{Now, Owner, Turn};
use crate::owner::state_clock::{HeardClock, StateClock};
use crate::protocol::request::{Input, Reply, Request};
use crate::store::replay::Recovered;

impl<R> Owner<R> {
    /// Begins to lead, or goes on after a while in which this process was not sure of it.
    pub fn lead(&mut self) {
        if !std::mem::replace(&mut self.leads, true) {
            self.quiet_until = Duration::ZERO;
        }
    }

    /// Refuses whatever comes, while another process may lead. Receives that wait go on waiting.
    pub fn suspend(&mut self) {
        self.leads = false;
    }

    /// Ends the term: whoever waits is told how long it has still to wait elsewhere. Batches that are on their way
    /// stay until their outcome is known.
    pub fn end_term(&mut self, now: Now, turn: &mut Turn<R>) {
        self.leads = false;
        self.forget_answers();
        self.monotonic = now.monotonic;
        let woken = std::mem::take(&mut self.woken);
        let parked = std::iter::from_fn(|| self.waiters.pop());
        let sent_on = |waiter: Waiter<R>| {
            let wait_left = Some(waiter.deadline.saturating_sub(now.monotonic));
            (waiter.reply, Reply::NotLeader { wait_left })
        };
        turn.replies.extend(woken.into_iter().chain(parked).map(sent_on));
        let reads = self.reads.drain(..).map(|(_, reply, _)| (reply, NOT_LEADER));
        turn.replies.extend(reads);
        self.refuse(turn);
    }

    /// Follows the state clock of the node that leads in this term, which shows this now. What was applied stays in the past.
    pub fn follow_clock(&mut self, term: Term, at: Timestamp) {
        if !self.leads && term >= self.clock_term {
            let known = self.heard_clock.filter(|(of, _)| *of == term);
            let mut heard = known.map_or_else(|| HeardClock::new(at, self.monotonic), |(_, heard)| heard);
            heard.hear(at, self.monotonic);
            let now = heard.now(self.monotonic);
            self.clock.follow(now.max(self.partition.clock()), self.monotonic);
            self.heard_clock = Some((term, heard));
            self.clock_term = term;
            self.unheard = None;
        }
    }

    /// Hears that the entry that was applied last came just now from the leader of this term. If nobody knows that one's clock
    /// yet, it may be behind this one, and what it leased must not end early: then its entries count.
    pub fn hear_leader(&mut self, term: Term) {
        if term > self.clock_term {
            self.unheard = Some(StateClock::new(self.partition.clock(), self.monotonic));
        }
    }

    /// Goes on from a reading that was kept before the process began.
    pub fn recall_clock(&mut self, kept: &ClockReading, now: Now) {
        self.clock.recall(kept, now.monotonic);
    }

    /// Returns the clock that this owner serves by, or would if it began to lead.
    pub(crate) fn serving_clock(&self) -> StateClock {
        self.unheard.unwrap_or(self.clock)
    }

    /// Returns a reading of the state clock, to be kept for the next start.
    pub fn clock_reading(&self, now: Now) -> ClockReading {
        let at = self.serving_clock().now(now.monotonic);
        let monotonic = Some(now.monotonic);
        ClockReading { at, monotonic }
    }

    /// Lets the state clock go on while this owner serves by it. Otherwise it follows that of the leader.
    pub(crate) fn go_on(&mut self, monotonic: Duration) {
        match (std::mem::replace(&mut self.serves, self.leads), self.leads) {
            (true, true) => self.clock.run_on(monotonic),
            (false, true) => {
                self.clock = self.unheard.take().unwrap_or(self.clock);
                self.clock.resume(monotonic);
            }
            (_, false) => {}
        }
    }

    /// Goes on with another state, which came from another node. Nobody waits any more, and nothing is on its way.
    pub fn replace(&mut self, recovered: Recovered, now: Now, turn: &mut Turn<R>) {
        self.abandon_all(&Reply::Unknown, turn);
        self.end_term(now, turn);
        let gone = std::mem::take(&mut self.with_policy).into_values();
        turn.policies.extend(gone.map(|key| (key, None)));
        let mut fresh = Self::new(recovered, self.limits, now);
        fresh.leads = false;
        (fresh.clock, fresh.clock_term) = (self.clock, self.clock_term);
        fresh.heard_clock = self.heard_clock;
        fresh.clock.reach(fresh.partition.clock(), now.monotonic);
        fresh.batches = std::mem::replace(&mut self.batches, Batches::new(1));
        fresh.releases = std::mem::take(&mut self.releases);
        fresh.unanswered = std::mem::take(&mut self.unanswered);
        fresh.unconfirmed = self.unconfirmed.take();
        fresh.forwarded = self.forwarded.take();
        fresh.repeated = std::mem::take(&mut self.repeated);
        fresh.last_arrival = self.last_arrival;
        fresh.polls_ended = self.polls_ended;
        fresh.sends_refused = self.sends_refused;
        fresh.headroom = self.headroom;
        fresh.held = self.held;
        fresh.memory = std::mem::take(&mut self.memory);
        turn.topics.extend(
            self.partition
                .topics()
                .chain(fresh.partition.topics())
                .map(|topic| topic.key.clone()),
        );
        *self = fresh;
        let policies = self
            .policies()
            .map(|(key, text)| (key.clone(), Some(text.into())));
        turn.policies.extend(policies);
        turn.has_new_seal_keys = true;
        turn.has_new_operations = true;
    }

    /// Whether a command of this kind is on its way.
    pub(crate) fn is_proposing(&self, command: &Command) -> bool {
        let kind = discriminant(command);
        self.batches.has(|proposed| discriminant(proposed) == kind)
    }

    /// Returns the takes that are to be undone or hidden, for the one that leads.
    pub(crate) fn take_releases(&mut self) -> Vec<Request> {
        self.releases.drain(..).map(Request::Release).collect()
    }

    /// Refuses what waits to become a command. What undoes a take is kept.
    pub(crate) fn refuse(&mut self, turn: &mut Turn<R>) {
        for Input { request, reply } in std::mem::take(&mut self.backlog) {
            let answer = if let Request::Release(command) = request {
                self.releases.push(command);
                Reply::Done
            } else if matches!(request, Request::EndPolls) {
                self.end_polls(turn);
                Reply::Done
            } else if let Request::FollowClock { term, at } = request {
                self.follow_clock(term, at);
                Reply::Done
            } else if let Request::Look(look) = request {
                self.look(look)
            } else {
                NOT_LEADER
            };
            turn.replies.extend(reply.map(|reply| (reply, answer)));
        }
    }
}

/// The answer to whoever was not waiting yet.
const NOT_LEADER: Reply = Reply::NotLeader { wait_left: None };
