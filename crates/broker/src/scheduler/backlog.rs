//! What found no room in the last batch: a line for each account, and they take turns. So nobody waits until all that another
//! account has sent at once is written.
//!
//! A line is bounded in time too. An account that brings work faster than it can be applied gets refusals, not an ever longer wait.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use queue_core::Partition;
use types::TenantId;

use crate::protocol::request::{Input, Request};
use crate::scheduler::allowance::{COMMAND_WORK, Work};

/// An account gives so many bytes before it is the next one's turn; one request always goes.
const TURN_BYTES: u64 = 16 * 1024;
/// A request that brings work is refused once earlier requests of its account have taken so long to apply.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// Requests that wait and need room, and the bytes of their contents.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Waiting {
    pub(crate) requests: u64,
    pub(crate) bytes: u64,
}

impl Waiting {
    pub(crate) fn add(&mut self, request: &Request) {
        self.requests += u64::from(!request.makes_room());
        self.bytes += request.free_bytes() as u64;
    }

    fn remove(&mut self, request: &Request) {
        self.requests -= u64::from(!request.makes_room());
        self.bytes -= request.free_bytes() as u64;
    }

    pub(crate) fn plus(self, other: Self) -> Self {
        Self {
            requests: self.requests + other.requests,
            bytes: self.bytes + other.bytes,
        }
    }
}

/// Requests in the order in which they become commands.
#[derive(Debug)]
pub(crate) struct Backlog<R> {
    lines: BTreeMap<Option<TenantId>, Line<R>>,
    /// The accounts that have a line, the next one first.
    turns: VecDeque<Option<TenantId>>,
    /// What the first of them has given in its turn.
    given_bytes: u64,
}

#[derive(Debug)]
struct Line<R> {
    /// Each with what `applied` was when it came.
    inputs: VecDeque<(Duration, Input<R>)>,
    waiting: Waiting,
    /// The time that applying has taken for this line. Time spent waiting for the disk is not in it.
    applied: Duration,
}

impl<R> Default for Backlog<R> {
    fn default() -> Self {
        Self {
            lines: BTreeMap::new(),
            turns: VecDeque::new(),
            given_bytes: 0,
        }
    }
}

impl<R> Backlog<R> {
    pub(crate) fn is_empty(&self) -> bool {
        self.turns.is_empty()
    }

    /// Adds each request behind those of its account.
    pub(crate) fn add(&mut self, inputs: impl IntoIterator<Item = Input<R>>, partition: &Partition) {
        for input in inputs {
            self.push(input.request.payer(partition), input);
        }
    }

    pub(crate) fn push(&mut self, account: Option<TenantId>, input: Input<R>) {
        let turns = &mut self.turns;
        let line = self.lines.entry(account).or_insert_with(|| {
            turns.push_back(account);
            Line {
                inputs: VecDeque::new(),
                waiting: Waiting::default(),
                applied: Duration::ZERO,
            }
        });
        line.waiting.add(&input.request);
        line.inputs.push_back((line.applied, input));
    }

    /// Returns where the first account stands that is not held back.
    pub(crate) fn next_turn(&self, held_back: &BTreeSet<TenantId>) -> Option<usize> {
        let may_go = |account: &Option<TenantId>| account.is_none_or(|account| !held_back.contains(&account));
        self.turns.iter().position(may_go)
    }

    /// Takes the next request out. Accounts that are held back miss their turn.
    pub(crate) fn pop(&mut self, held_back: &BTreeSet<TenantId>) -> Option<Input<R>> {
        let missed = self.next_turn(held_back)?;
        if missed > 0 {
            self.turns.rotate_left(missed);
            self.given_bytes = 0;
        }
        let account = *self.turns.front()?;
        let line = self.lines.get_mut(&account)?;
        let (_, input) = line.inputs.pop_front()?;
        line.waiting.remove(&input.request);
        self.given_bytes += turn_bytes(account, &input.request);
        let is_over = line.inputs.is_empty();
        if is_over || self.given_bytes >= TURN_BYTES {
            self.given_bytes = 0;
            self.turns.pop_front();
            if is_over {
                self.lines.remove(&account);
            } else {
                self.turns.push_back(account);
            }
        }
        Some(input)
    }

    /// Hears how long this work took to apply. Each line counts its own part; all of it if the server is stopping, so that many
    /// lines take no longer than one.
    pub(crate) fn applied(&mut self, work: &Work, took: Duration, is_stopping: bool) {
        for (account, line) in &mut self.lines {
            line.applied += match account {
                None => Duration::ZERO,
                Some(_) if is_stopping => took,
                Some(account) => took.mul_f64(work.of(*account) as f64 / work.total() as f64),
            };
        }
    }

    /// Takes the requests out that bring work and have waited too long. Deletes, receives and reads stay.
    pub(crate) fn take_overdue(&mut self) -> Vec<Input<R>> {
        let is_long = |line: &Line<R>| {
            let first = line.inputs.front();
            first.is_some_and(|(came, _)| line.applied - *came > WAIT_MAX)
        };
        if !self.lines.values().any(is_long) {
            return Vec::new();
        }
        self.take_if(|waited, Input { request, .. }| {
            waited > WAIT_MAX && matches!(request, Request::Write(_)) && request.weight() > 0
        })
    }

    /// Takes requests out, by how long they have waited and what they are.
    pub(crate) fn take_if(&mut self, goes: impl Fn(Duration, &Input<R>) -> bool) -> Vec<Input<R>> {
        let mut taken = Vec::new();
        self.lines.retain(|_, line| {
            for (came, input) in std::mem::take(&mut line.inputs) {
                if goes(line.applied - came, &input) {
                    line.waiting.remove(&input.request);
                    taken.push(input);
                } else {
                    line.inputs.push_back((came, input));
                }
            }
            !line.inputs.is_empty()
        });
        self.turns.retain(|account| self.lines.contains_key(account));
        taken
    }

    /// Returns what each account has in it.
    pub(crate) fn waiting(&self) -> BTreeMap<Option<TenantId>, Waiting> {
        let lines = self.lines.iter();
        lines.map(|(account, line)| (*account, line.waiting)).collect()
    }
}

/// Returns how much of its line's turn a request takes.
fn turn_bytes(account: Option<TenantId>, request: &Request) -> u64 {
    // These are cheap, any account can cause thousands, and operators and readiness checks wait behind them. A release has no
    // account once its queue is deleted.
    let is_free = account.is_none() && matches!(request, Request::Read(_) | Request::Release(_));
    if is_free {
        0
    } else {
        (COMMAND_WORK + request.weight()) as u64
    }
}

/// Takes everything out, in its order.
impl<R> Iterator for Backlog<R> {
    type Item = Input<R>;

    fn next(&mut self) -> Option<Input<R>> {
        self.pop(&BTreeSet::new())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use queue_core::{Command, EnqueueEntry};
    use types::{MessageId, QueueId, QueueKey};

    use super::*;
    use crate::protocol::request::{Read, Write};

    /// A send of an account, with a number to know it by.
    fn send(account: u64, number: u64, bytes: usize) -> Input<u64> {
        let entry = EnqueueEntry {
            message_id: MessageId::default(),
            content: vec![0; bytes].into(),
            size_bytes: bytes as u32,
            delay_seconds: None,
            group: None,
            deduplication: None,
            job: None,
        };
        let key = QueueKey {
            tenant: format!("{account:012}").parse().unwrap(),
            name: "q".parse().unwrap(),
        };
        let command = Command::Enqueue {
            queue: QueueId::default(),
            entries: vec![entry],
        };
        Input {
            request: Request::Write(Write {
                key: Some(key),
                command,
            }),
            reply: Some(number),
        }
    }

    #[test]
    fn thousands_of_reads_of_the_last_entry_go_in_one_turn() {
        let mut backlog = Backlog::default();
        for _ in 0..5_000 {
            let request = Request::Read(Read::LastEntry);
            backlog.push(None, Input { request, reply: None });
        }
        backlog.push(Some(TenantId::DEV), send(0, 0, 0));
        assert_eq!(backlog.position(|input| input.reply.is_some()), Some(5_000));
    }

    proptest! {
        #[test]
        fn each_account_keeps_its_order_and_none_waits_for_all_of_another(
            sends in prop::collection::vec((1_u64..5, 0_usize..40_000), 1..60),
        ) {
            let mut backlog = Backlog::default();
            for (number, (account, bytes)) in sends.iter().enumerate() {
                let input = send(*account, number as u64, *bytes);
                backlog.push(input.request.tenant(), input);
            }
            let waiting = backlog.waiting().into_values().fold(Waiting::default(), Waiting::plus);
            prop_assert_eq!(waiting.requests, sends.len() as u64);
            prop_assert_eq!(waiting.bytes, sends.iter().map(|(_, bytes)| *bytes as u64).sum::<u64>());
            let order: Vec<_> = backlog.by_ref().filter_map(|input| input.reply).collect();
            prop_assert!(backlog.is_empty());
            prop_assert_eq!(order.len(), sends.len());
            for account in 1..5 {
                let own: Vec<_> = order.iter().filter(|number| sends[**number as usize].0 == account).collect();
                prop_assert!(own.is_sorted(), "{:?}", order);
                // Until its first one, each other account gives at most one turn and a request.
                let Some(first) = own.first() else { continue };
                let before = order.iter().take_while(|number| number != first);
                let mut given = BTreeMap::<u64, u64>::new();
                for number in before {
                    let (other, bytes) = sends[*number as usize];
                    *given.entry(other).or_default() += bytes as u64;
                }
                prop_assert!(given.values().all(|bytes| *bytes < TURN_BYTES + 40_000), "{:?}", given);
            }
        }
    }
}
