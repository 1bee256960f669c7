//! One seeded run: each step is applied to the partition and to the model, and both must agree.

use std::fmt::Debug;

use job_core::{
    Checkpoint, ErrorDetail, EventRefusal, FailureClass, Progress, ResultRef, State, SubmissionSource,
    UniqueUntil, Word,
};
use queue_core::{Command, Delivery, Handle, JobChange, Outcome, QueueError, WorkerReport};
use types::QueueId;

use super::known::{HANDLER_BACKOFF, KnownJob, Queue};
use super::mutant::{Bug, Subject};
use super::submission;
use crate::job_calls::{command, fail};
use crate::runner::restored;
use queue_model::rng::Rng;

const STEPS: usize = 150;

type CheckResult = Result<(), String>;
type Step = fn(&mut Run) -> CheckResult;

const WEIGHTS: [(u32, Step); 12] = [
    (14, Run::submit),
    (20, Run::receive),
    (14, Run::work),
    (2, Run::delete),
    (6, Run::change_visibility),
    (6, Run::give_back),
    (5, Run::operate),
    (4, Run::receive_dead),
    (1, Run::redrive),
    (1, Run::purge),
    (16, Run::wait),
    (2, Run::restart),
];

struct Run {
    rng: Rng,
    subject: Subject,
    queue: Queue,
    ids: u8,
    claim_percent: u64,
    known: Vec<KnownJob>,
    /// Every delivery so far, with the job's id.
    handles: Vec<(u8, Handle)>,
    log: Vec<(u64, Command)>,
}

/// Plays a seed. An error reports where the partition and the model differ, and the preceding steps.
pub(super) fn play(seed: u64, bug: Option<Bug>) -> CheckResult {
    let mut rng = Rng::new(seed);
    let is_fifo = rng.percent(35);
    let has_dead_letters = rng.percent(60);
    // Each seed has different weights, so that some seeds reach states that need several similar steps in a
    // row.
    let weights = WEIGHTS.map(|(weight, step)| (weight * rng.pick(&[1, 4, 8]), step));

    let mut run = Run {
        subject: Subject::new(is_fifo, has_dead_letters, bug),
        queue: Queue {
            is_fifo,
            has_dead_letters,
            has_timeouts: seed.is_multiple_of(2),
            has_keys: seed.is_multiple_of(3),
            unique_until: [rng.pick(&UniqueUntil::ALL), rng.pick(&UniqueUntil::ALL)],
            max_attempts: if has_dead_letters { 1 } else { 10 },
            ..Queue::default()
        },
        ids: rng.pick(&[2, 4, 8]),
        claim_percent: rng.pick(&[0, 50, 100]),
        known: Vec::new(),
        handles: Vec::new(),
        log: Vec::new(),
        rng,
    };

    let played = (0..STEPS).try_for_each(|_| {
        run.rng.weighted(&weights)(&mut run)?;
        run.check()
    });

    played.map_err(|error| {
        let log = run.log.iter().map(|(at, command)| format!("{at} {command:?}"));
        format!("{error}\n{:?}\n{}", run.queue, log.collect::<Vec<_>>().join("\n"))
    })
}

fn same<T: PartialEq + Debug>(what: impl Debug, found: T, expected: T) -> CheckResult {
    if found == expected {
        Ok(())
    } else {
        Err(format!("found {found:?}, expected {expected:?}: {what:?}"))
    }
}

fn find(known: &mut [KnownJob], id: u8) -> Option<&mut KnownJob> {
    known.iter_mut().find(|job| job.id == Some(id))
}

impl Run {
    /// Applies a command. Due timers come first, except before a GiveBack.
    fn apply(&mut self, command: Command) -> Result<Outcome, QueueError> {
        let now = self.subject.node.at;
        self.queue.now = now;

        if !matches!(command, Command::GiveBack { .. }) {
            self.known.sort_by_key(|job| (job.hidden_until, job.place));
            let is_due = |job: &&mut KnownJob| job.hidden_until.is_some_and(|until| until <= now);
            self.known
                .iter_mut()
                .filter(is_due)
                .for_each(|job| job.end_wait(&mut self.queue));
        }

        self.known.sort_by_key(|job| job.place);
        self.log.push((now, command.clone()));
        self.subject.apply(command)
    }

    fn accept(&mut self, command: Command) -> CheckResult {
        same("refusal", self.apply(command).err(), None)
    }

    fn draw_id(&mut self) -> u8 {
        self.rng.below(self.ids.into()) as u8
    }

    /// Draws a delivery, most often one of the latest.
    fn draw_handle(&mut self) -> Option<(u8, Handle)> {
        let span = self.rng.pick(&[1, 3, 10]);
        self.handles.iter().rev().nth(self.rng.index(span)).copied()
    }

    fn submit(&mut self) -> CheckResult {
        let id = self.draw_id();
        let payload = u8::from(self.rng.percent(12));
        let via = self.rng.weighted(&[
            (3, SubmissionSource::Message),
            (2, SubmissionSource::Call),
            (1, SubmissionSource::Replay),
        ]);
        self.submit_as(id, payload, via)
    }

    fn submit_as(&mut self, id: u8, payload: u8, via: SubmissionSource) -> CheckResult {
        let mut entry = submission(id, payload);
        let new = entry.job.as_mut().unwrap();
        new.via = via;
        new.extras = self.queue.extras(id);
        new.max_attempts = Queue::own_max_attempts(id);
        entry.group = self.queue.is_fifo.then(|| "group".into());

        let queue = self.subject.home;
        let entries = vec![entry];
        let slot = self
            .apply(Command::Enqueue { queue, entries })
            .and_then(|outcome| {
                let Outcome::Enqueued(mut results) = outcome else {
                    panic!("{outcome:?}")
                };
                Ok(results.remove(0)?.slot)
            });

        let rival = self.rival(id);
        let is_key_taken = rival.is_some();
        let job = find(&mut self.known, id);
        let is_added = match (&job, via) {
            (None, SubmissionSource::Replay) => Err(QueueError::NoSuchJob),
            (None, _) => Ok(!is_key_taken),
            (Some(job), SubmissionSource::Replay) => match job.state {
                State::Quarantined | State::Cancelled | State::Discarded if is_key_taken => {
                    Err(QueueError::JobConflict)
                }
                State::Quarantined | State::Cancelled | State::Discarded => Ok(true),
                State::Succeeded => Err(QueueError::NotReplayed(EventRefusal::Ended)),
                State::Queued | State::Running | State::Waiting => {
                    Err(QueueError::NotReplayed(EventRefusal::NotQuarantined))
                }
            },
            (Some(job), _) if job.payload != payload => Err(QueueError::JobConflict),
            (Some(job), SubmissionSource::Message) if job.is_being_moved && is_key_taken => {
                Err(QueueError::JobConflict)
            }
            (Some(job), _) => {
                Ok(via == SubmissionSource::Message && job.code == Some("deleted") && !is_key_taken)
            }
        };

        same(
            "whether a message is added",
            slot.clone().map(|slot| slot.is_some()),
            is_added,
        )?;

        let Ok(slot) = slot else { return Ok(()) };
        let content = slot.map(|slot| self.subject.node.partition.payload(slot).unwrap().id);
        match (job, content) {
            (None, Some(content)) => {
                self.known
                    .push(KnownJob::new(&mut self.queue, Some(id), payload, content))
            }
            (Some(job), Some(content)) => job.replay_with(&mut self.queue, payload, content),
            (Some(job), None) if via == SubmissionSource::Message && job.is_being_moved => {
                job.replay(&mut self.queue)
            }
            (Some(_), None) => {}
            (None, None) => {
                let holder = &mut self.known[rival.unwrap()];
                holder.blocked += u64::from(holder.state == State::Quarantined);
            }
        }

        Ok(())
    }

    /// Returns the index in `known` of another job that holds the unique key that job `id` needs.
    fn rival(&self, id: u8) -> Option<usize> {
        let key_of = |id| self.queue.extras(id).unique_key;
        let own = self.known.iter().find(|job| job.id == Some(id));
        let key = key_of(id).filter(|_| own.is_none_or(|job| job.needs_key(&self.queue)))?;
        self.known.iter().position(|job| {
            job.id != Some(id) && job.id.and_then(key_of).as_ref() == Some(&key) && job.holds_key(&self.queue)
        })
    }

    fn take(&mut self, queue: QueueId, max: u32, seconds: u32, is_claim: bool) -> Vec<Delivery> {
        let receive = Command::Receive {
            queue,
            max,
            visibility_timeout_seconds: Some(seconds),
            is_long_poll: false,
            attempt: None,
            name: 0,
            worker: is_claim.then(|| Word::known("worker").into()),
        };

        match self.apply(receive) {
            Ok(Outcome::Received(taken)) => taken,
            other => panic!("{other:?}"),
        }
    }

    fn receive(&mut self) -> CheckResult {
        let max = 1 + self.rng.below_u32(3);
        let is_claim = self.rng.percent(self.claim_percent);
        // A plain message is deleted at once, which requires an unexpired lease.
        let needs_lease = is_claim || self.known.iter().any(|job| job.id.is_none());
        let seconds = self.rng.below_u32(4).max(needs_lease.into());

        let taken = self.take(self.subject.home, max, seconds, is_claim);
        let next = self.next_in_line(max as usize, is_claim);
        let expected: Vec<_> = next.iter().map(|at| self.known[*at].content).collect();
        same(
            "deliveries",
            taken.iter().map(|taken| taken.payload).collect(),
            expected,
        )?;

        let mut handles = Vec::new();
        for (at, Delivery { handle, claim, .. }) in next.into_iter().zip(taken) {
            let job = &mut self.known[at];
            job.deliver(&self.queue, handle, seconds, is_claim);
            let told = claim.and_then(|claim| claim.job).map(|job| job.attempt);
            same(
                "the attempt in a claim",
                told,
                (is_claim && job.id.is_some()).then_some(job.attempt),
            )?;
            match job.id {
                Some(id) => self.handles.push((id, handle)),
                None => handles.push(handle),
            }
        }

        let Some(&Handle { queue, .. }) = handles.first() else {
            return Ok(());
        };

        self.known
            .retain(|job| job.id.is_some() || job.state != State::Running);
        self.accept(Command::Delete { queue, handles })
    }

    /// Returns the indexes in `known` of the jobs that a receive returns.
    fn next_in_line(&mut self, max: usize, is_claim: bool) -> Vec<usize> {
        let queue = &mut self.queue;
        let mut next = Vec::new();

        for (at, job) in self.known.iter_mut().enumerate() {
            // A lease of 0 seconds ends when the next receive reaches the job.
            if !job.is_hidden() {
                job.lapse(queue);
            }
            if !job.is_at_home(queue) || (job.is_hidden() && !queue.is_fifo) {
                continue;
            }

            let is_alone = is_claim && job.crashes >= 2;
            if job.is_hidden() || (is_alone && !next.is_empty()) {
                break;
            }

            next.push(at);
            if is_alone || (is_claim && queue.is_fifo) || next.len() == max {
                break;
            }
        }

        next
    }

    fn work(&mut self) -> CheckResult {
        let Some((id, handle)) = self.draw_handle() else {
            return Ok(());
        };

        let seconds = self.rng.below_u32(3);
        let has_backoff = self.queue.extras(id).backoff.is_some();
        let limit = self.rng.pick(&[None, Some(1), Some(2), Some(5)]);
        let mut step = match self.rng.below(12) {
            0 => WorkerReport::Succeed(None),
            1 => WorkerReport::SetResult(ResultRef {
                key: "key".into(),
                saved: None,
            }),
            2 => fail(FailureClass::Unsupported, Some(seconds)),
            3 | 4 => fail(FailureClass::Permanent, Some(seconds)),
            5 if self.queue.has_timeouts => {
                let mut step = fail(FailureClass::Transient, None);
                if let WorkerReport::Fail { backoff, .. } = &mut step {
                    *backoff = Some(HANDLER_BACKOFF);
                }
                step
            }
            5..8 => fail(FailureClass::Transient, Some(seconds)),
            8 | 9 => WorkerReport::snooze(seconds),
            _ => WorkerReport::Heartbeat {
                seconds: Some(1 + seconds),
                checkpoint: self
                    .rng
                    .pick(&[None, Some("a"), Some("b")])
                    .map(|text| Checkpoint(text.into())),
                progress: self.rng.percent(30).then(|| Progress {
                    done: Some(seconds.into()),
                    ..Progress::default()
                }),
                timeout_seconds: self.rng.pick(&[None, Some(1), Some(3)]).filter(|_| has_backoff),
                max_attempts: limit,
                steps: None,
            },
        };

        if let WorkerReport::Fail {
            detail, max_attempts, ..
        } = &mut step
        {
            *detail = ErrorDetail::new(None, self.rng.pick(&[None, Some("at main")]));
            *max_attempts = limit;
        }

        self.call(id, &JobChange::Work(handle, step))
    }

    fn operate(&mut self) -> CheckResult {
        let id = self.draw_id();
        let code = Word::known("obsolete");
        let step = match self.rng.below(13) {
            0 => JobChange::Discard { code },
            10.. => JobChange::Run,
            drawn @ 1..4 => JobChange::Cancel {
                is_forced: drawn == 1,
            },
            _ => JobChange::Replay,
        };
        self.call(id, &step)
    }

    fn call(&mut self, id: u8, step: &JobChange) -> CheckResult {
        let found = self
            .apply(command(self.subject.home, id, step.clone()))
            .map(|outcome| {
                let Outcome::Job(answer) = outcome else {
                    panic!("{outcome:?}")
                };
                (answer.refused, answer.job.map(|job| job.state))
            });

        let is_quarantined = find(&mut self.known, id).is_some_and(|job| job.state == State::Quarantined);
        if *step == JobChange::Replay && is_quarantined && self.rival(id).is_some() {
            return same("answer", found, Err(QueueError::JobConflict));
        }

        let expected =
            find(&mut self.known, id).map(|job| (job.call(&mut self.queue, step).err(), Some(job.state)));
        same("answer", found, expected.ok_or(QueueError::NoSuchJob))
    }

    /// Applies an SQS command with a random handle, and the model's rule for that command.
    fn with_handle(
        &mut self,
        command: impl FnOnce(QueueId, Handle) -> Command,
        rule: impl FnOnce(&mut KnownJob, &mut Queue, Handle),
    ) -> CheckResult {
        let Some((id, handle)) = self.draw_handle() else {
            return Ok(());
        };
        self.accept(command(handle.queue, handle))?;
        if let Some(job) = find(&mut self.known, id) {
            rule(job, &mut self.queue, handle);
        }
        Ok(())
    }

    fn delete(&mut self) -> CheckResult {
        let command = |queue, handle| Command::Delete {
            queue,
            handles: vec![handle],
        };
        self.with_handle(command, |job, queue, handle| job.delete(queue, handle))
    }

    fn change_visibility(&mut self) -> CheckResult {
        let seconds = self.rng.below_u32(3);
        let command = |queue, handle| Command::ChangeVisibility {
            queue,
            entries: vec![(handle, seconds)],
        };
        self.with_handle(command, |job, queue, handle| {
            job.change_visibility(queue, handle, seconds)
        })
    }

    fn give_back(&mut self) -> CheckResult {
        let command = |queue, handle| Command::GiveBack {
            queue,
            handles: vec![handle],
        };
        self.with_handle(command, |job, _, handle| job.give_back(handle))
    }

    /// Receives from the dead-letter queue, and deletes or releases the message.
    fn receive_dead(&mut self) -> CheckResult {
        let queue = self.subject.dead;
        let taken = self.take(queue, 1, 1, false).pop();
        let job = self.known.iter_mut().find(|job| job.is_dead(&self.queue));
        same(
            "dead letter",
            taken.as_ref().map(|taken| taken.payload),
            job.as_ref().map(|job| job.content),
        )?;

        let Some((job, Delivery { handle, .. })) = job.zip(taken) else {
            return Ok(());
        };

        if self.rng.percent(50) {
            if let Some(id) = job.id.filter(|_| self.rng.percent(50)) {
                job.is_being_moved = true;
                let payload = job.payload;
                self.submit_as(id, payload, SubmissionSource::Message)?;
                // A rejected job is still in flight in the dead-letter queue, and is released.
                if !std::mem::take(&mut find(&mut self.known, id).unwrap().is_being_moved) {
                    return Ok(());
                }
            }

            let entries = vec![(handle, 0)];
            return self.accept(Command::ChangeVisibility { queue, entries });
        }

        job.leave(State::Discarded, Some("deleted"));
        let handles = vec![handle];
        self.accept(Command::Delete { queue, handles })
    }

    fn redrive(&mut self) -> CheckResult {
        self.accept(Command::Tick)?;
        if self.subject.node.counters(self.subject.dead).total() > 0 {
            self.subject.node.start(self.subject.dead, None, None);
        }

        for at in 0..self.known.len() {
            let rival = self.known[at].id.and_then(|id| self.rival(id));
            let job = &mut self.known[at];
            match (job.is_dead(&self.queue), rival) {
                (true, None) => job.replay(&mut self.queue),
                (true, Some(_)) => job.quarantine(&mut self.queue, job.code.unwrap()),
                (false, _) => {}
            }
        }

        self.accept(Command::Tick)
    }

    fn purge(&mut self) -> CheckResult {
        let queue = self.rng.pick(&[self.subject.home, self.subject.dead]);
        self.accept(Command::PurgeQueue {
            queue,
            purge_wait_seconds: 0,
        })?;

        if queue == self.subject.home {
            self.known.retain(|job| job.is_dead(&self.queue));
            self.known.iter_mut().for_each(|job| job.id = None);
        } else {
            let dead = self.known.iter_mut().filter(|job| job.is_dead(&self.queue));
            dead.for_each(|job| job.leave(State::Discarded, Some("purged")));
        }

        Ok(())
    }

    /// Moves the clock, often to just before or onto a deadline. Without a tick, the next command meets the due timers.
    fn wait(&mut self) -> CheckResult {
        let millis = [
            (6, 1),
            (10, 1_000),
            (10, 1_001),
            (10, 3_001),
            (2, 30_001),
            (1, 900_001),
        ];

        self.subject.node.at += self.rng.weighted(&millis);
        if self.rng.percent(50) {
            self.accept(Command::Tick)
        } else {
            Ok(())
        }
    }

    fn restart(&mut self) -> CheckResult {
        let partition = &mut self.subject.node.partition;
        let before = partition.state_hash();
        *partition = restored(partition);
        same("the hash after a restart", partition.state_hash(), before)
    }

    fn check(&self) -> CheckResult {
        let Subject { node, home, dead, .. } = &self.subject;
        node.partition.check_invariants();

        for id in 0..self.ids {
            let known = self.known.iter().find(|job| job.id == Some(id));
            let found = self.subject.job(id);
            let found = found.as_ref().map(|job| {
                let has_code = matches!(job.state, State::Quarantined | State::Discarded);
                let code = job.error.as_ref().filter(|_| has_code).map(|error| &*error.code);
                let live = (!job.has_ended()).then_some((job.crashes, job.is_cancel_requested));
                let done = job.extras().progress.as_ref().and_then(|progress| progress.done);
                let has_stack = job.extras().error_detail.is_some();
                (job.state, job.epoch, job.attempt, code, live, done, has_stack)
            });

            let expected = known.map(|job| {
                let live = (!job.has_ended()).then_some((job.crashes, job.is_cancel_requested));
                (
                    job.state,
                    job.epoch,
                    job.attempt,
                    job.code,
                    live,
                    job.done,
                    job.has_stack,
                )
            });

            same((id, known), found, expected)?;
        }

        let summary = node.partition.job_summary(*home, node.partition.clock()).unwrap();
        let holders = self
            .known
            .iter()
            .filter(|job| job.id.is_some() && job.state == State::Quarantined);
        // The jobs of a purged dead-letter queue leave the ledger's counts only when their slots are reclaimed.
        if summary.counts[State::Quarantined as usize] == holders.clone().count() as u64 {
            same(
                "blocked submissions",
                node.partition.ledger().blocked_submissions(summary.home),
                holders.map(|job| job.blocked).sum(),
            )?;
        }

        let count = |is_there: fn(&KnownJob, &Queue) -> bool| {
            self.known.iter().filter(|job| is_there(job, &self.queue)).count() as u64
        };
        same(
            "messages",
            node.counters(*home).total(),
            count(KnownJob::is_at_home),
        )?;
        same(
            "dead letters",
            node.counters(*dead).total(),
            count(KnownJob::is_dead),
        )
    }
}
