//! A summary of each chunk of a ledger's rows, which lets listings across many queues skip most rows.
//!
//! An [`Outline`] is updated from one [`JobsSnapshot`] to the next, and reads only the chunks that have changed. The outline
//! is not part of the replicated state, and keeps no row alive.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::sync::{Arc, Weak};

use types::WallTime;

use crate::jobs_snapshot::{Detail, Groups, contains};
use crate::row::Head;
use crate::{Filter, Home, Job, JobsSnapshot, Quarantine, Row, State, Word};

type Chunk = Vec<Option<Arc<[u8]>>>;

/// Decides whether a job of a queue is listed.
type JobTest<'a> = dyn Fn(Home, &Job) -> bool + 'a;

/// A summary of each chunk of rows.
#[derive(Debug, Default)]
pub struct Outline {
    blocks: Vec<Block>,
}

#[derive(Debug)]
struct Block {
    /// Weak pointer to the summarised chunk, used to detect changes: a write moves the chunk to a new address.
    chunk: Weak<Chunk>,
    oldest: WallTime,
    newest: WallTime,
    /// A bitmask of the states of the chunk's jobs.
    states: u8,
    /// A bitmask of the queues of the chunk's jobs. Several queues can map to the same bit.
    queues: u64,
}

/// The sort key of a job among all jobs, with the newest last. The key is the same on every node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The job's creation time. With [`Selection::is_by_running_time`], the start of the job's attempt, subtracted from
    /// the largest time so that the longest running job sorts last.
    pub created: WallTime,
    /// The job's row number.
    pub row: usize,
}

/// Criteria for listing jobs across queues.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Selection {
    /// Only jobs in this state.
    pub state: Option<State>,
    /// Only jobs that match this filter.
    pub filter: Filter,
    /// Only jobs whose id contains this text, ignoring case.
    pub text: String,
    /// Only jobs that the schedule with this name has submitted.
    pub schedule: Option<Word>,
    /// Whether to list only jobs that have unread messages.
    pub has_unread: bool,
    /// Only jobs that sort before this position, meaning older jobs.
    pub before: Option<Position>,
    /// Whether to list only jobs that have not ended. Quarantined jobs count as unfinished.
    pub is_unfinished: bool,
    /// Whether to list the job whose attempt started first at the top, instead of the newest job.
    pub is_by_running_time: bool,
}

impl Selection {
    /// Returns whether a job meets the criteria that can only be checked in a decoded row.
    pub(crate) fn matches_extras(&self, job: &Job) -> bool {
        (self.schedule.is_none() || self.schedule == job.extras().schedule)
            && (!self.has_unread || job.unread_messages() > 0)
    }
}

/// A worker that holds running jobs of a queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BusyWorker {
    /// The worker's name, or `None` for all workers that sent no name.
    pub name: Option<String>,
    /// Number of jobs that the worker holds.
    pub jobs: u64,
    /// The id of the job that the worker has held longest.
    pub longest_job: String,
    /// Time at which the worker received `longest_job`.
    pub since: WallTime,
}

impl Outline {
    /// Returns the newest `max` jobs in these queues that match `selection`, newest first. `test` narrows the result
    /// further, at the cost of decoding each remaining job.
    pub fn newest(
        &mut self,
        snapshot: &JobsSnapshot,
        homes: &BTreeSet<Home>,
        selection: &Selection,
        test: Option<&JobTest<'_>>,
        max: usize,
    ) -> Vec<(Position, Home, Job)> {
        let Selection {
            state,
            filter,
            text,
            schedule,
            has_unread,
            before,
            is_unfinished,
            is_by_running_time,
        } = selection;
        let reads_extras = schedule.is_some() || *has_unread;

        let mut chunks = self.chunks(snapshot, homes, *state);
        chunks.retain(|(_, block, _)| before.is_none_or(|before| block.oldest <= before.created));
        chunks.sort_unstable_by_key(|(_, block, _)| Reverse(block.newest));

        let mut kept: BinaryHeap<Reverse<(Position, &[u8])>> = BinaryHeap::with_capacity(max + 1);
        for (number, block, chunk) in chunks {
            let oldest_kept = kept.peek().map(|Reverse((position, _))| position.created);
            // A block summarises only creation times, so no block can be skipped in the order of running times.
            let is_full = kept.len() == max && !*is_by_running_time;
            if is_full && oldest_kept.is_none_or(|oldest| block.newest < oldest) {
                break;
            }

            for (row, bytes) in (number * cow::CHUNK..).zip(chunk) {
                let Some(bytes) = bytes else { continue };
                let (head, rest) = Head::read(bytes);
                let is_wanted = state.is_none_or(|state| state == head.state)
                    && head.is_job()
                    && !(*is_unfinished && head.state.has_ended())
                    && contains(head.id, text.as_bytes())
                    && homes.contains(&head.home);
                let detail = is_wanted.then(|| Detail::read(rest));
                let Some(detail) =
                    detail.filter(|detail| detail.matches(filter) && filter.matches_group_of(bytes))
                else {
                    continue;
                };

                let created = if *is_by_running_time {
                    let started = detail.last_delivery().map_or(0, |event| event.at.as_millis());
                    WallTime::from_millis(u64::MAX - started)
                } else {
                    detail.created()
                };
                let position = Position { created, row };
                if before.is_none_or(|before| position < before)
                    && (!reads_extras || selection.matches_extras(&Row::read(bytes).job))
                    && test.is_none_or(|test| test(head.home, &Row::read(bytes).job))
                {
                    kept.push(Reverse((position, bytes)));
                    if kept.len() > max {
                        kept.pop();
                    }
                }
            }
        }

        let job = |Reverse((position, bytes))| {
            let Row { home, job, .. } = Row::read(bytes);
            (position, home, job)
        };
        kept.into_sorted_vec().into_iter().map(job).collect()
    }

    /// Returns the workers that hold the running jobs of a queue. The worker with the longest running job comes first.
    pub fn busy_workers(&mut self, snapshot: &JobsSnapshot, home: Home) -> Vec<BusyWorker> {
        // For each worker: the number of its jobs, and the start and id of its longest running job.
        let mut held = BTreeMap::new();
        let chunks = self.chunks(snapshot, &BTreeSet::from([home]), Some(State::Running));
        for bytes in chunks.into_iter().flat_map(|(.., chunk)| chunk).flatten() {
            let (head, rest) = Head::read(bytes);
            if head.state != State::Running || head.home != home || !head.is_job() {
                continue;
            }
            let Some(delivery) = Detail::read(rest).last_delivery() else {
                continue;
            };

            let job = (delivery.at, head.id);
            let (jobs, longest) = held.entry(delivery.word).or_insert((0_u64, job));
            *jobs += 1;
            *longest = job.min(*longest);
        }

        let mut workers = Vec::new();
        for (name, (jobs, (since, id))) in held {
            workers.push(BusyWorker {
                name: name.map(str::to_owned),
                jobs,
                longest_job: String::from_utf8_lossy(id).into_owned(),
                since,
            });
        }
        workers.sort_by_key(|worker| worker.since);
        workers
    }

    /// Groups the quarantined jobs of each queue in `homes`, omitting queues without such jobs.
    pub fn quarantines<'a>(
        &mut self,
        snapshot: &'a JobsSnapshot,
        homes: &BTreeSet<Home>,
    ) -> Vec<(Home, Quarantine<'a>)> {
        let mut found: BTreeMap<Home, Groups<'a>> = BTreeMap::new();
        let chunks = self.chunks(snapshot, homes, Some(State::Quarantined));
        for bytes in chunks.into_iter().flat_map(|(.., chunk)| chunk).flatten() {
            let (head, rest) = Head::read(bytes);
            if head.state == State::Quarantined && homes.contains(&head.home) {
                let groups = found.entry(head.home).or_default();
                groups.add(head.id, &Detail::read(rest));
            }
        }

        let found = found.into_iter();
        found.map(|(home, groups)| (home, groups.finish())).collect()
    }

    /// Updates the summaries of the chunks that have changed in `snapshot`. Every query calls this method
    /// first.
    pub fn follow(&mut self, snapshot: &JobsSnapshot) {
        let chunks = snapshot.rows.chunks();
        self.blocks.truncate(chunks.len());
        for (number, chunk) in chunks.iter().enumerate() {
            match self.blocks.get_mut(number) {
                Some(block) if block.chunk.as_ptr() == Arc::as_ptr(chunk) => {}
                Some(block) => *block = Block::from_chunk(chunk),
                None => self.blocks.push(Block::from_chunk(chunk)),
            }
        }
    }

    /// Returns the chunks that may hold jobs of these queues in this state, each with its index and summary.
    fn chunks<'a>(
        &mut self,
        snapshot: &'a JobsSnapshot,
        homes: &BTreeSet<Home>,
        state: Option<State>,
    ) -> Vec<(usize, &Block, &'a Chunk)> {
        self.follow(snapshot);

        let queues = homes.iter().fold(0, |bits, home| bits | queue_bit(*home));
        let states = state.map_or(u8::MAX, state_bit);

        let all = self.blocks.iter().zip(snapshot.rows.chunks()).enumerate();
        all.filter(|(_, (block, _))| block.queues & queues != 0 && block.states & states != 0)
            .map(|(number, (block, chunk))| (number, block, &**chunk))
            .collect()
    }
}

impl Block {
    fn from_chunk(chunk: &Arc<Chunk>) -> Self {
        let mut block = Self {
            chunk: Arc::downgrade(chunk),
            oldest: WallTime::from_millis(u64::MAX),
            newest: WallTime::default(),
            states: 0,
            queues: 0,
        };

        for bytes in chunk.iter().flatten() {
            let (head, rest) = Head::read(bytes);
            let created = Detail::read(rest).created();
            block.oldest = block.oldest.min(created);
            block.newest = block.newest.max(created);
            block.states |= state_bit(head.state);
            block.queues |= queue_bit(head.home);
        }

        block
    }
}

const fn state_bit(state: State) -> u8 {
    1 << state as u8
}

const fn queue_bit(home: Home) -> u64 {
    1 << (home.queue.0 % 64)
}
