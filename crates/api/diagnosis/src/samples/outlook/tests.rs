//! Outlooks and rates of a made-up queue.

use std::collections::VecDeque;

use proptest::prelude::*;
use queue_core::Streak;

use super::OutlookLevel::{Critical, Good, Held, Warning};
use super::OutlookState::{
    Draining, Growing, Idle, KeepsUp, NewDeadLetters, Paused, Quiet, Undeleted, Unread,
};
use super::*;
use crate::samples::track::Step;

struct Queue {
    reading: Reading,
    /// When each message was sent, the oldest first.
    messages: VecDeque<Timestamp>,
    sampled: Reading,
    track: Track,
    progress: Progress,
    step: Step,
    outlook: Option<Outlook>,
    /// Since when a job has been there that is not due.
    sleeper_from: Option<Timestamp>,
}

impl Queue {
    fn new() -> Self {
        let now = Timestamp::from_millis(1_000_000);
        let reading = Reading {
            retention_seconds: 14_400,
            visibility_timeout_seconds: 30,
            ..Reading::default()
        };
        Self {
            reading,
            messages: VecDeque::new(),
            sampled: reading,
            track: Track::new(now),
            progress: Progress::default(),
            step: Step::first(now),
            outlook: None,
            sleeper_from: None,
        }
    }

    fn send(&mut self, messages: u64) -> &mut Self {
        self.messages.extend((0..messages).map(|_| self.step.now));
        self.reading.totals.sent += messages;
        self
    }

    fn dead_letter(&mut self, messages: u64) -> &mut Self {
        self.reading.totals.dead_letters_added += messages;
        self.reading.totals.last_dead_letter = Some(self.step.now);
        self.send(messages)
    }

    /// Receives a message whose lease ends before the next sample.
    fn receive(&mut self) -> &mut Self {
        let totals = &mut self.reading.totals;
        totals.received += 1;
        totals.last_received = Some(self.step.now);
        totals.undeleted_from.get_or_insert(self.step.now);
        self
    }

    /// Counts the end of that lease.
    fn lapse(&mut self) -> &mut Self {
        let totals = &mut self.reading.totals;
        let now = self.step.now;
        let streak = totals.streak.get_or_insert(Streak {
            count: 0,
            first: now,
            last: now,
        });
        streak.count += 1;
        streak.last = now;
        self
    }

    fn consume(&mut self, messages: u64) -> &mut Self {
        for _ in 0..messages {
            self.receive().messages.pop_front();
            self.reading.totals.deleted += 1;
            self.reading.totals.undeleted_from = None;
            self.reading.totals.streak = None;
        }
        self
    }

    fn restart(&mut self) -> &mut Self {
        self.track = Track::new(self.step.now);
        self.progress = Progress::default();
        self.step = Step::first(self.step.now);
        self.outlook = None;
        self
    }

    /// Takes a sample after so many seconds.
    fn after(&mut self, seconds: u32) -> (OutlookState, Option<OutlookLevel>, Option<u64>) {
        self.step = self.step.next(self.step.now.plus_seconds(seconds));
        self.reading.stock.counters.visible = self.messages.len() as u64;
        let due_from = self.messages.front().copied();
        self.reading.stock.oldest_from = self.sleeper_from.or(due_from);
        self.reading.oldest_due = self.step.now.since(due_from.unwrap_or(self.step.now));
        let was_unread = self.outlook.is_some_and(|outlook| outlook.state == Unread);
        let track = self
            .track
            .next(&self.sampled, &self.reading, was_unread, &self.step);
        self.progress = self
            .progress
            .next(&self.sampled, &self.reading, [&self.track, &track], &self.step);
        self.track = track;
        let outlook = Outlook::new(
            &self.reading,
            &self.track,
            &self.progress,
            &[],
            self.outlook,
            self.step.now,
        );
        self.sampled = self.reading;
        self.outlook = Some(outlook);
        (outlook.state, outlook.level, outlook.number)
    }
}

#[test]
fn messages_are_unread_after_five_minutes_and_critical_at_half_their_retention() {
    let mut queue = Queue::new();
    assert_eq!(queue.after(3_599).0, KeepsUp);
    assert_eq!(queue.after(1).0, Idle);
    let sent = queue.step.now;
    assert_eq!(
        queue.send(1).after(299).0,
        KeepsUp,
        "the silence before the message does not count"
    );
    assert_eq!(queue.after(1), (Unread, Some(Warning), None));
    assert_eq!(queue.after(6_899).1, Some(Warning));
    assert_eq!(queue.after(1), (Unread, Some(Critical), None));
    assert_eq!(queue.outlook.unwrap().since, sent);
    assert_eq!(queue.receive().after(10).0, KeepsUp);
}

#[test]
fn a_sleeping_job_makes_new_messages_look_neither_late_nor_about_to_expire() {
    let mut queue = Queue::new();
    queue.sleeper_from = Some(queue.step.now);
    queue.after(20_000);
    for _ in 0..40 {
        queue.send(1).consume(1).after(10);
    }
    assert_eq!(queue.send(3).after(10).0, KeepsUp);
    assert_eq!(queue.after(300), (Unread, Some(Warning), None));
}

#[test]
fn a_restart_or_a_pause_starts_the_five_minutes_again() {
    let mut queue = Queue::new();
    assert_eq!(queue.send(1).after(600).0, Unread);
    assert_eq!(queue.restart().after(299).0, KeepsUp);
    assert_eq!(queue.after(1).0, Unread);
    queue.reading.is_paused = true;
    assert_eq!(queue.after(600), (Paused, Some(Held), None));
    queue.reading.is_paused = false;
    assert_eq!(queue.after(299).0, KeepsUp);
    assert_eq!(queue.after(1).0, Unread);
}

#[test]
fn messages_that_expire_within_five_minutes_can_be_unread_too() {
    let mut queue = Queue::new();
    queue.reading.retention_seconds = 60;
    for _ in 0..8 {
        queue.messages.clear();
        queue.send(1).after(40);
    }
    assert_eq!(queue.after(0), (Unread, Some(Critical), None));
}

#[test]
fn leases_that_keep_expiring_without_a_delete_are_told_after_five_minutes() {
    let mut queue = Queue::new();
    queue.send(2);
    for _ in 1..5 {
        assert_eq!(queue.receive().lapse().after(60).0, KeepsUp);
    }
    assert_eq!(
        queue.receive().lapse().after(60),
        (Undeleted, Some(Warning), None)
    );
    assert_ne!(queue.consume(1).after(1).0, Undeleted);
}

#[test]
fn time_in_which_all_messages_are_delayed_is_not_undeleted() {
    let mut queue = Queue::new();
    queue.receive().reading.stock.counters.delayed = 1;
    queue.after(10);
    queue.after(600);
    assert_eq!(queue.send(1).receive().after(10).0, KeepsUp);
}

#[test]
fn a_backlog_grows_for_five_minutes_and_then_drains() {
    let mut queue = Queue::new();
    for _ in 0..5 {
        assert_eq!(queue.send(100).consume(28).after(60).0, KeepsUp);
    }
    assert_eq!(
        queue.send(100).consume(28).after(60),
        (Growing, Some(Warning), Some(72))
    );
    assert_eq!(queue.consume(32).after(60).0, Growing);
    for _ in 0..2 {
        assert_eq!(queue.consume(32).after(60), (Growing, Some(Warning), None));
    }
    for _ in 0..6 {
        let (state, level, _) = queue.consume(32).after(60);
        assert_eq!(state, Draining);
        assert_eq!(level, Some(Warning), "a short fall is no recovery");
    }
    assert_eq!(queue.consume(32).after(60), (Draining, Some(Good), Some(210)));
    assert_eq!(
        queue.consume(80).after(60).0,
        KeepsUp,
        "it takes less than a minute"
    );
}

#[test]
fn a_backlog_stops_draining_when_its_consumers_stop() {
    let mut queue = Queue::new();
    queue.send(1_000).after(10);
    assert_eq!(queue.consume(50).after(60).0, Draining);
    assert_eq!(queue.send(2).consume(1).after(60).0, Draining, "one slow minute");
    assert_eq!(queue.after(60).0, KeepsUp);
}

#[test]
fn dead_letters_are_new_for_ten_minutes_while_they_are_there() {
    let mut queue = Queue::new();
    queue.reading.is_dead_letter_queue = true;
    assert_eq!(queue.after(10), (Quiet, None, None));
    assert_eq!(
        queue.dead_letter(3).after(300),
        (NewDeadLetters, Some(Warning), Some(3))
    );
    assert_eq!(queue.dead_letter(2).after(299).2, Some(5));
    assert_eq!(queue.after(1).2, Some(2));
    assert_eq!(queue.consume(4).after(1).2, Some(1));
    assert_eq!(queue.restart().after(1).0, Quiet);
    assert_eq!(queue.dead_letter(1).consume(2).after(1).0, Quiet);
}

#[test]
fn totals_that_start_again_give_no_rate_and_no_dead_letters() {
    let mut queue = Queue::new();
    assert_eq!(queue.track.rates(&queue.step), None);
    queue.dead_letter(50).after(700);
    queue.reading.totals = queue_core::Totals::default();
    queue.after(10);
    assert_eq!(queue.track.rates(&queue.step).unwrap().sent, 0.0);
    assert_eq!(queue.track.new_dead_letters(), None);
}

proptest! {
    #[test]
    fn a_queue_that_keeps_up_has_its_rate_and_no_warning_however_often_it_is_sampled(
        per_second in 1..5u64,
        backlog in 0..20u64,
        steps in prop::collection::vec(1..=12u32, 1..200),
    ) {
        let mut queue = Queue::new();
        queue.messages.extend((0..backlog).map(|_| Timestamp::from_millis(1_000_000)));
        for seconds in steps {
            let messages = per_second * u64::from(seconds);
            prop_assert_eq!(queue.send(messages).consume(messages).after(seconds).0, KeepsUp);
            let rates = queue.track.rates(&queue.step).unwrap();
            prop_assert_eq!([rates.sent, rates.received, rates.deleted], [per_second as f64; 3]);
        }
    }
}
