//! What found no room in the last batch: a line for each account, and they take turns. So nobody waits until all that another
//! account has sent at once is written.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use types::TenantId;

use crate::allowance::COMMAND_WORK;
use crate::request::{Input, Request};

/// An account gives so many bytes before it is the next one's turn; one request always goes.
const TURN_BYTES: u64 = 16 * 1024;

/// Requests that wait, and the bytes of their contents.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Waiting {
    pub(crate) requests: u64,
    pub(crate) bytes: u64,
}

impl Waiting {
    pub(crate) fn add(&mut self, request: &Request) {
        self.requests += 1;
        self.bytes += request.free_bytes() as u64;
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
    inputs: VecDeque<Input<R>>,
    waiting: Waiting,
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

    /// Adds a request behind those of its account.
    pub(crate) fn push(&mut self, input: Input<R>) {
        let account = input.request.tenant();
        let turns = &mut self.turns;
        let line = self.lines.entry(account).or_insert_with(|| {
            turns.push_back(account);
            Line {
                inputs: VecDeque::new(),
                waiting: Waiting::default(),
            }
        });
        line.waiting.add(&input.request);
        line.inputs.push_back(input);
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
        let input = line.inputs.pop_front()?;
        let bytes = input.request.free_bytes() as u64;
        line.waiting.requests -= 1;
        line.waiting.bytes -= bytes;
        self.given_bytes += (COMMAND_WORK + input.request.weight()) as u64;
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

    /// Takes those out that do not stay.
    pub(crate) fn retain(&mut self, stays: impl Fn(&Input<R>) -> bool) {
        let all = std::mem::take(self);
        for input in all.filter(|input| stays(input)) {
            self.push(input);
        }
    }

    /// Returns what each account has in it.
    pub(crate) fn waiting(&self) -> BTreeMap<Option<TenantId>, Waiting> {
        let lines = self.lines.iter();
        lines.map(|(account, line)| (*account, line.waiting)).collect()
    }
}

/// Takes everything out, in its order.
impl<R> Iterator for Backlog<R> {
    type Item = Input<R>;

    fn next(&mut self) -> Option<Input<R>> {
        self.pop(&BTreeSet::new())
    }
}

impl<R> Extend<Input<R>> for Backlog<R> {
    fn extend<T: IntoIterator<Item = Input<R>>>(&mut self, inputs: T) {
        inputs.into_iter().for_each(|input| self.push(input));
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use queue_core::{Command, EnqueueEntry};
    use types::{MessageId, QueueId, QueueKey};

    use super::*;
    use crate::request::Write;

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

    proptest! {
        #[test]
        fn each_account_keeps_its_order_and_none_waits_for_all_of_another(
            sends in prop::collection::vec((1_u64..5, 0_usize..40_000), 1..60),
        ) {
            let mut backlog = Backlog::default();
            for (number, (account, bytes)) in sends.iter().enumerate() {
                backlog.push(send(*account, number as u64, *bytes));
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
