//! The steps, signals, messages and timers that a job has recorded, in the order in which the handler receives them.

use std::collections::{BTreeMap, BTreeSet};

use crate::client::own_calls::is_own_call;
use crate::client::part::{Part, PartType};

/// The sort key of a recorded part (step, signal or timer): the server's sequence number, then the order in which the
/// parts were read. A part that was stored without a sequence number has the number 0.
pub(crate) type Order = (u32, usize);

#[derive(Default)]
pub(crate) struct History {
    parts: BTreeMap<(PartType, String), (Order, Part)>,
    /// The steps of earlier runs that the handler has not called yet.
    uncalled_steps: BTreeSet<Order>,
    /// The names of the waits that have taken a message or timed out. Each is removed once it is known to be called.
    ended_waits: BTreeMap<Order, String>,
    /// The name of the last step from earlier runs that was not abandoned, and is not a client call.
    pub(crate) last_step: Option<String>,
    /// Sequence number up to which no part is missing from this history.
    complete_until: u32,
    /// Sequence numbers of the known parts above `complete_until`, that is, after a gap.
    beyond: BTreeSet<u32>,
    /// Number of steps that only record the outcome of a `gather`. These do not count against the job's limit on parts.
    gathers: usize,
    /// Whether a cancel has interrupted a call.
    pub(crate) has_cancellation: bool,
}

impl History {
    /// Loads the parts that the job had when it was claimed.
    pub(crate) fn load(&mut self, parts: Vec<Part>) {
        self.learn(parts);
        let steps = self.parts.values().filter(|(_, part)| part.is(PartType::Step));
        self.uncalled_steps = steps.clone().map(|(order, _)| *order).collect();

        let last = steps
            .filter(|(_, step)| !step.is_abandoned() && !is_own_call(&step.name))
            .max_by_key(|(order, _)| *order);
        self.last_step = last.map(|(_, step)| step.name.clone());

        // Mark the history complete up to the last step. Only a worker records steps, so every earlier part already
        // existed when this worker began to read the paginated list.
        self.complete(self.uncalled_steps.last().map_or(0, |order| order.0));
    }

    /// Adds parts, and returns whether any new part is a wait that timed out.
    pub(crate) fn learn(&mut self, mut parts: Vec<Part>) -> bool {
        let mut has_timeout = false;
        parts.sort_by(|a, b| (a.sequence, &a.ended).cmp(&(b.sequence, &b.ended)));

        for part in parts {
            let types = [
                PartType::Step,
                PartType::Signal,
                PartType::Message,
                PartType::Timer,
            ];
            let Some(part_type) = types.into_iter().find(|part_type| part.is(*part_type)) else {
                continue;
            };

            let key = (part_type, part.name.clone());
            if self.parts.contains_key(&key) {
                continue;
            }

            has_timeout |= part.has_timed_out();
            self.has_cancellation |= part.is_cancellation();
            self.gathers += usize::from(is_gather(&part));
            self.beyond.extend(part.sequence);
            let order = (part.sequence.unwrap_or(0), self.parts.len() + 1);
            if part.has_timed_out() || part_type == PartType::Message {
                self.ended_waits.insert(order, part.name.clone());
            }
            self.parts.insert(key, (order, part));
        }

        self.complete(self.complete_until);
        has_timeout
    }

    /// Records that every part up to this sequence number has been read.
    pub(crate) fn complete(&mut self, sequence: u32) {
        self.complete_until = self.complete_until.max(sequence);
        while let Some(&next) = self.beyond.first()
            && next <= self.complete_until + 1
        {
            self.complete_until = self.complete_until.max(next);
            self.beyond.pop_first();
        }
    }

    pub(crate) const fn complete_until(&self) -> u32 {
        self.complete_until
    }

    /// Returns the highest sequence number among the known parts.
    pub(crate) fn latest(&self) -> u32 {
        self.beyond.last().copied().unwrap_or(self.complete_until)
    }

    /// Returns a sort key that follows all known parts, for an outcome that is not recorded.
    pub(crate) fn end(&self) -> Order {
        (self.latest(), self.parts.len())
    }

    /// Returns the number of recorded parts that count against the job's limit on parts.
    pub(crate) fn count(&self) -> usize {
        self.parts.len() - self.gathers
    }

    pub(crate) fn get(&self, part_type: PartType, name: &str) -> Option<(Order, &Part)> {
        let (order, part) = self.parts.get(&(part_type, name.to_owned()))?;
        Some((*order, part))
    }

    pub(crate) fn parts(&self) -> impl Iterator<Item = &Part> {
        self.parts.values().map(|(_, part)| part)
    }

    /// Returns the parts up to the sequence number `until`, in order.
    pub(crate) fn into_parts(self, until: u32) -> Vec<Part> {
        let until = until.min(self.complete_until);
        let mut parts: Vec<_> = self
            .parts
            .into_values()
            .filter(|(order, _)| order.0 <= until)
            .collect();
        parts.sort_by_key(|(order, _)| *order);
        parts.into_iter().map(|(_, part)| part).collect()
    }

    /// Returns a recorded step, and notes that the handler has called it.
    pub(crate) fn take_step(&mut self, name: &str) -> Option<(Order, Part)> {
        let (order, step) = self.parts.get(&(PartType::Step, name.to_owned()))?;
        self.uncalled_steps.remove(order);
        Some((*order, step.clone()))
    }

    /// Returns whether a step or a wait that the handler has not called was recorded before `order`.
    pub(crate) fn has_uncalled_before(&mut self, order: Order, is_called: impl Fn(&str) -> bool) -> bool {
        while let Some(wait) = self.ended_waits.first_entry()
            && is_called(wait.get())
        {
            wait.remove();
        }

        let firsts = [self.uncalled_steps.first(), self.ended_waits.keys().next()];
        firsts.into_iter().flatten().any(|first| *first < order)
    }

    /// Stops expecting the handler to call the steps and waits before `order`, because a deploy may have removed or moved
    /// those calls.
    pub(crate) fn skip_before(&mut self, order: Order) {
        self.uncalled_steps = self.uncalled_steps.split_off(&order);
        self.ended_waits = self.ended_waits.split_off(&order);
    }

    /// Returns the steps and timers that began at this time or later.
    pub(crate) fn begun_since<'a>(&'a self, time: &'a str) -> impl Iterator<Item = &'a Part> {
        let parts = self.parts.values().map(|(_, part)| part);
        parts.filter(move |part| !part.is(PartType::Signal) && part.started.as_deref() >= Some(time))
    }
}

/// Guesses from a part's output whether the part records the outcome of a `gather`, since the server does not report
/// that. A wrong guess is harmless: the server then enforces the limit on parts instead of this library.
pub(crate) fn is_gather(part: &Part) -> bool {
    let output = part.output.as_deref().map_or("", |json| json.get());
    output.starts_with('{') && output.contains("\"digests\"")
}
