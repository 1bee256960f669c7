//! Seeded successes against a model: a follow-up exists exactly if the parent's success was accepted, and
//! each slot has the content that an owner would store according to the effects.

use std::collections::BTreeMap;
use std::sync::Arc;

use job_core::{EventRefusal, State};
use queue_core::{Command, Context, Effect, FollowUpError, Handle, QueueError, WorkerReport};
use types::{LogIndex, Slot, Timestamp, WallTime};

use super::{HOME, follow_up, refusal_in, succeed, used_slots};
use crate::job_queue::{JobQueue, entry};
use crate::jobs::seeds;
use crate::runner::through_bytes;
use queue_model::rng::Rng;

const IDS: usize = 40;
/// Index of a queue name that does not exist in the account.
const MISSING: usize = 3;

struct KnownJob {
    digest: u8,
    has_succeeded: bool,
    output: Option<String>,
    /// The lease of the job's last delivery, until the lease is released.
    lease: Option<Handle>,
}

struct Run {
    rng: Rng,
    queue: JobQueue,
    jobs: BTreeMap<usize, KnownJob>,
    /// Every lease since the last purge.
    leases: Vec<(usize, Handle)>,
    /// The contents that successes have stored.
    contents: BTreeMap<Slot, Arc<[u8]>>,
    /// Numbers of successes that were accepted, rejected because of a follow-up, and late or repeated.
    seen: [u64; 3],
}

#[test]
fn successes_follow_the_model() {
    let mut seen = [0; 3];

    for seed in seeds(60) {
        let mut run = Run {
            rng: Rng::new(seed),
            queue: JobQueue::new(false, false),
            jobs: BTreeMap::new(),
            leases: Vec::new(),
            contents: BTreeMap::new(),
            seen,
        };

        for _ in 0..80 {
            run.step();
            run.compare(seed);
        }
        seen = run.seen;
    }

    assert!(seen.iter().all(|count| *count > 0), "{seen:?}");
}

impl Run {
    fn step(&mut self) {
        match self.rng.below(40) {
            0 => {
                self.queue.purge(self.queue.home);
                self.queue.restart();
                self.queue.node.tick(1);
                self.jobs.clear();
                self.leases.clear();
            }
            1 => {
                let before = Timestamp::NEVER;
                self.queue.node.apply(&Command::ForgetJobs { before });
                self.jobs.retain(|_, job| !job.has_succeeded);
                self.leases.retain(|(id, _)| self.jobs.contains_key(id));
            }
            2..4 => self.queue.restart(),
            4..10 => {
                let id = self.rng.index(IDS);
                if !self.jobs.contains_key(&id) {
                    self.queue.submit(entry(id, |_| {}));
                    self.add(id, 0);
                }
            }
            10..20 => {
                for (id, handle) in self.queue.claim(2) {
                    self.jobs.get_mut(&id).unwrap().lease = Some(handle);
                    self.leases.push((id, handle));
                }
            }
            _ if self.leases.is_empty() => {}
            20..23 => self.snooze(),
            _ => self.succeed(),
        }
    }

    fn add(&mut self, id: usize, digest: u8) {
        self.jobs.entry(id).or_insert(KnownJob {
            digest,
            has_succeeded: false,
            output: None,
            lease: None,
        });
    }

    fn pick_lease(&mut self) -> (usize, Handle) {
        let back = self.rng.index(self.leases.len().min(5));
        self.leases[self.leases.len() - 1 - back]
    }

    fn snooze(&mut self) {
        let lease = self.pick_lease();
        let job = self.jobs.get_mut(&lease.0).unwrap();
        if !job.has_succeeded && job.lease.take_if(|held| *held == lease.1).is_some() {
            self.queue.work(lease, WorkerReport::snooze(0)).unwrap();
        }
    }

    fn succeed(&mut self) {
        let (id, handle) = self.pick_lease();
        let rng = &mut self.rng;
        let output = rng.percent(70).then(|| rng.next().to_string());

        let mut draw = || {
            (
                rng.weighted(&[(30, HOME), (1, MISSING)]),
                rng.index(IDS),
                u8::from(rng.percent(8)),
            )
        };
        let mut asked = vec![draw(), draw(), draw()];
        asked.truncate(self.rng.index(4));

        let follow_ups = asked.iter().map(|&(queue, id, digest)| {
            let mut entry = entry(id, |spec| spec.digest = [digest; 8]);
            entry.content = format!("payload of {id}").into_bytes().into();
            follow_up(queue, entry)
        });
        let command = succeed((id, handle), output.as_deref(), follow_ups.collect());

        let job = &self.jobs[&id];
        let refusal = self.refusal(&asked).filter(|_| !job.has_succeeded);
        let late = (job.lease != Some(handle)).then_some(EventRefusal::LeaseLost);
        let counts = refusal.is_none() && late.is_none() && !job.has_succeeded;
        self.seen[if counts {
            0
        } else {
            2 - usize::from(refusal.is_some())
        }] += 1;

        let known_before: Vec<_> = self.jobs.keys().copied().collect();
        assert_eq!(self.apply(&command), refusal.map_or(Ok(late), Err));
        if !counts {
            return;
        }

        let job = self.jobs.get_mut(&id).unwrap();
        job.has_succeeded = true;
        job.output = output;

        for (_, id, digest) in asked.into_iter().filter(|(_, id, _)| !known_before.contains(id)) {
            self.add(id, digest);
            let (_, slot) = self
                .queue
                .node
                .partition
                .job(self.queue.home, &id.to_string())
                .unwrap();
            assert_eq!(
                *self.contents[&slot.unwrap()],
                *format!("payload of {id}").as_bytes()
            );
        }
    }

    /// Returns the error with which these follow-ups are rejected, if any.
    fn refusal(&self, asked: &[(usize, usize, u8)]) -> Option<QueueError> {
        let mut digests: BTreeMap<_, _> = self.jobs.iter().map(|(id, job)| (*id, job.digest)).collect();
        (0..).zip(asked).find_map(|(position, &(queue, id, digest))| {
            let reason = if queue == MISSING {
                FollowUpError::NoSuchQueue
            } else if *digests.entry(id).or_insert(digest) != digest {
                FollowUpError::Conflict
            } else {
                return None;
            };
            Some(QueueError::FollowUp { position, reason })
        })
    }

    /// Applies a success as decoded from an entry, and stores the success's contents.
    fn apply(&mut self, command: &Command) -> Result<Option<EventRefusal>, QueueError> {
        let context = Context {
            at: Timestamp::ZERO,
            wall: WallTime::from_millis(0),
            index: LogIndex(1),
            ordinal: 0,
        };
        let stored = through_bytes(context, command).unwrap();
        let Command::Succeed { success, .. } = &stored else {
            panic!("{stored:?}")
        };

        let applied = self.queue.node.apply(&stored);
        for effect in applied.effects {
            if let Effect::Stored { slot, ordinal } = effect {
                let content = success.contents().nth(ordinal as usize).unwrap();
                let payload = self.queue.node.partition.payload(slot).unwrap();
                assert_eq!(
                    (payload.id.ordinal, payload.content_bytes as usize),
                    (ordinal, content.len())
                );
                self.contents.insert(slot, content.clone());
            }
        }

        applied.outcome.map(refusal_in)
    }

    fn compare(&self, seed: u64) {
        let partition = &self.queue.node.partition;
        partition.check_invariants();

        for id in 0..IDS {
            let found = self.queue.job(id).map(|job| {
                let output = job.extras().output.map(|output| &*self.contents[&output.slot]);
                (job.state == State::Succeeded, output)
            });
            let expected = self.jobs.get(&id);
            let expected = expected.map(|job| (job.has_succeeded, job.output.as_deref().map(str::as_bytes)));
            assert_eq!(found, expected, "seed {seed}, job {id}");
        }

        let has_slot = |job: &&KnownJob| !job.has_succeeded || job.output.is_some();
        assert_eq!(
            used_slots(partition),
            self.jobs.values().filter(has_slot).count(),
            "seed {seed}"
        );
    }
}
