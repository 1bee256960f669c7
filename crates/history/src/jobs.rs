//! Which calls about jobs a run makes. Time and random numbers are arguments.
//!
//! A harness only carries the calls to its servers, so simulated and real nodes get the same workload. The rules are in `check/jobs.rs`.

use std::collections::{BTreeSet, VecDeque};

use crate::Recorder;
pub use crate::job_call::{JobCall, JobOperation, JobReply, JobState, JobView, Work};

/// The queues that take jobs, each with whether [`DEAD_LETTER_QUEUE`] is its quarantine.
pub const QUEUES: [(&str, bool); 3] = [("jobs", true), ("jobs-held", false), ("jobs.fifo", false)];
/// No client receives from it.
pub const DEAD_LETTER_QUEUE: &str = "jobs-dead";
/// The length of every lease, so that a heartbeat never shortens one.
pub const LEASE_SECONDS: u32 = 2;
/// Failed attempts after which a job is quarantined.
pub const MAX_ATTEMPTS: u16 = 2;
const LEASE_MICROS: u64 = LEASE_SECONDS as u64 * 1_000_000;
/// Submissions in a row that share a message group.
const GROUP_SPAN: u64 = 6;
/// How many of its latest jobs a client submits again or reads.
const RECENT: u64 = 20;
/// Between two rounds of a drain.
const ROUND_MICROS: u64 = 500_000;

/// A client that makes one call at a time.
pub trait Workload {
    /// Returns how many microseconds to pause, and the call to make then; `None` when it has finished.
    fn next(&mut self, now_micros: u64) -> Option<(u64, JobCall)>;
    /// Takes the reply to that call.
    fn hear(&mut self, now_micros: u64, call: JobCall, reply: &JobReply);
}

/// Submits, works on and replays jobs. As a worker it also fails, dies, and stalls past its lease.
#[derive(Debug)]
pub struct Worker<R> {
    process: u32,
    think_micros: u64,
    below: R,
    submitted: u64,
    /// Calls to make, each with its earliest time.
    planned: Vec<(u64, JobCall)>,
}

impl<R: FnMut(u64) -> u64> Worker<R> {
    /// It pauses up to `think_micros` before a call. `below` draws a number below its argument.
    pub const fn new(process: u32, think_micros: u64, below: R) -> Self {
        Self {
            process,
            think_micros,
            below,
            submitted: 0,
            planned: Vec::new(),
        }
    }

    fn below(&mut self, bound: u32) -> u32 {
        (self.below)(bound.into()) as u32
    }

    fn draw(&mut self) -> JobCall {
        let drawn = self.below(100);
        let is_new = drawn < 35;
        self.submitted += u64::from(is_new);
        let back = if is_new { 0 } else { (self.below)(RECENT) };
        let number = self.submitted.saturating_sub(back);
        let (queue, id) = (
            number as usize % QUEUES.len(),
            format!("{}.{number}", self.process),
        );
        let any_queue = (self.below)(QUEUES.len() as u64) as usize;
        match drawn {
            ..45 => {
                let is_fifo = QUEUES[queue].0.ends_with(".fifo");
                let group = is_fifo.then(|| format!("{}.{}", self.process, number / GROUP_SPAN));
                JobCall::Submit { queue, id, group }
            }
            45..50 => JobCall::Show { queue, id },
            50..55 => JobCall::ReplayAll {
                queue: any_queue,
                rate: 1 + self.below(20),
                canary: self.below(2),
            },
            _ => JobCall::Claim {
                queue: any_queue,
                max: 1 + self.below(4),
                wait_seconds: u32::from(drawn >= 95),
            },
        }
    }

    /// Decides what a worker does next with a job that it has.
    fn plan_work(&mut self, now: u64, queue: usize, id: &str, lease: &str) {
        let work = match self.below(100) {
            ..40 => Work::Succeed,
            40..55 => Work::Heartbeat,
            55..70 => Work::Retry(self.below(2)),
            70..88 => Work::Fail,
            // It dies.
            _ => return,
        };
        let after = match self.below(100) {
            ..65 => 0,
            65..80 => (self.below)(LEASE_MICROS),
            _ => LEASE_MICROS + (self.below)(LEASE_MICROS),
        };
        let (id, lease) = (id.to_owned(), lease.to_owned());
        self.planned.push((
            now + after,
            JobCall::Work {
                queue,
                id,
                lease,
                work,
            },
        ));
    }
}

impl<R: FnMut(u64) -> u64> Workload for Worker<R> {
    fn next(&mut self, now: u64) -> Option<(u64, JobCall)> {
        let call = match self.planned.iter().position(|(due, _)| *due <= now) {
            Some(place) => self.planned.remove(place).1,
            None => self.draw(),
        };
        Some(((self.below)(self.think_micros + 1), call))
    }

    fn hear(&mut self, now: u64, call: JobCall, reply: &JobReply) {
        let (queue, _) = call.target();
        for (job, lease) in reply.claimed() {
            self.plan_work(now, queue, &job.id, lease);
        }
        if let JobCall::Work {
            id,
            lease,
            work: Work::Heartbeat,
            ..
        } = &call
            && reply.is_accepted() == Some(true)
        {
            self.plan_work(now, queue, id, lease);
        }
        // The others are left to bulk replays.
        if let Some(job) = reply.job().filter(|job| job.state == JobState::Quarantined)
            && self.below(2) == 0
        {
            let (due, id) = (now + (self.below)(LEASE_MICROS), job.id.clone());
            self.planned.push((due, JobCall::Replay { queue, id }));
        }
        let repeats_percent = if *reply == JobReply::Unknown { 70 } else { 5 };
        if self.below(100) < repeats_percent {
            self.planned.push((now, call));
        }
    }
}

/// Ends a run: replays and completes jobs until it has read that each has ended. It never finishes if a job is stuck.
#[derive(Debug)]
pub struct Drain {
    open: BTreeSet<(usize, String)>,
    round: VecDeque<JobCall>,
}

impl Drain {
    /// Drains the jobs that were submitted so far, also without an answer: in quarantine, such a job holds up its group.
    pub fn new(recorder: &Recorder) -> Self {
        let operations = recorder.job_operations();
        let named = operations.iter().filter_map(|operation| {
            let (queue, id) = operation.call.target();
            Some((queue, id?.to_owned()))
        });
        Self {
            open: named.collect(),
            round: VecDeque::new(),
        }
    }
}

impl Workload for Drain {
    fn next(&mut self, _: u64) -> Option<(u64, JobCall)> {
        if let Some(call) = self.round.pop_front() {
            return Some((0, call));
        }
        self.open.first()?;
        let claims = (0..QUEUES.len()).map(|queue| JobCall::Claim {
            queue,
            max: 10,
            wait_seconds: 0,
        });
        let shows = self
            .open
            .iter()
            .cloned()
            .map(|(queue, id)| JobCall::Show { queue, id });
        self.round = claims.chain(shows).collect();
        Some((ROUND_MICROS, self.round.pop_front()?))
    }

    fn hear(&mut self, _: u64, call: JobCall, reply: &JobReply) {
        let (queue, _) = call.target();
        if let JobCall::Show { id, .. } = call {
            let state = reply.job().map(|job| job.state);
            if state == Some(JobState::Quarantined) {
                self.round.push_front(JobCall::Replay { queue, id });
            } else if *reply == JobReply::NotFound || state.is_some_and(|state| state != JobState::Active) {
                self.open.remove(&(queue, id));
            }
        } else if !reply.claimed().is_empty() {
            self.round.push_front(call);
        }
        for (job, lease) in reply.claimed().iter().rev() {
            let (id, lease, work) = (job.id.clone(), lease.clone(), Work::Succeed);
            self.round.push_front(JobCall::Work {
                queue,
                id,
                lease,
                work,
            });
        }
    }
}
