//! The steps, signals, messages and timers that a job has recorded, in the order in which the handler receives them.

use std::collections::{BTreeMap, BTreeSet};

use crate::client::part::{Part, PartType};

/// The sort key of a recorded part (step, signal or timer): the server's sequence number, then the order in which the
/// parts were read. A part that was stored without a sequence number has the number 0.
pub(crate) type Order = (u32, usize);

/// The types of the parts that have a place in the order. Children have none.
pub(crate) const ORDERED_TYPES: [PartType; 4] = [
    PartType::Step,
    PartType::Signal,
    PartType::Message,
    PartType::Timer,
];

#[derive(Default)]
pub(crate) struct History {
    parts: BTreeMap<(PartType, String), (Order, Part)>,
    /// Sequence number up to which no part is missing from this history.
    pub(crate) complete_until: u32,
    /// Sequence numbers of the known parts above `complete_until`, that is, after a gap.
    beyond: BTreeSet<u32>,
    /// Number of parts that count against the job's limit. The outcome of a `gather` does not.
    pub(crate) counted: usize,
}

impl History {
    /// Loads the parts that the job had when it was claimed.
    pub(crate) fn load(&mut self, parts: Vec<Part>) {
        // The history is complete up to the last step. Only a worker records steps, so every earlier part already
        // existed when this worker began to read the paginated list.
        let steps = parts.iter().filter(|part| part.is(PartType::Step));
        self.complete_until = steps.filter_map(|step| step.sequence).max().unwrap_or(0);
        self.learn(parts);
    }

    /// Adds parts, and returns whether any new part is a wait that timed out.
    pub(crate) fn learn(&mut self, mut parts: Vec<Part>) -> bool {
        let mut has_timeout = false;
        parts.sort_by(|a, b| (a.sequence, &a.ended).cmp(&(b.sequence, &b.ended)));

        for part in parts {
            let Some(part_type) = ORDERED_TYPES.into_iter().find(|part_type| part.is(*part_type)) else {
                continue;
            };

            let order = (part.sequence.unwrap_or(0), self.parts.len() + 1);
            self.parts
                .entry((part_type, part.name.clone()))
                .or_insert_with(|| {
                    has_timeout |= part.has_timed_out();
                    self.counted += usize::from(!is_gather(&part));
                    self.beyond.extend(part.sequence);
                    (order, part)
                });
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

    /// Returns the highest sequence number among the known parts.
    pub(crate) fn latest(&self) -> u32 {
        self.beyond.last().copied().unwrap_or(self.complete_until)
    }

    pub(crate) fn get(&self, part_type: PartType, name: &str) -> Option<&(Order, Part)> {
        self.parts.get(&(part_type, name.to_owned()))
    }

    pub(crate) fn step(&self, name: &str) -> Option<&(Order, Part)> {
        self.get(PartType::Step, name)
    }

    pub(crate) fn parts(&self) -> impl Iterator<Item = &Part> {
        self.parts.values().map(|(_, part)| part)
    }

    /// Returns the parts up to the sequence number `until`, in order.
    pub(crate) fn into_parts(self, until: u32) -> Vec<Part> {
        let until = until.min(self.complete_until);
        let parts: BTreeMap<_, _> = self
            .parts
            .into_values()
            .filter(|(order, _)| order.0 <= until)
            .collect();
        parts.into_values().collect()
    }
}

/// Guesses from a part's output whether the part records the outcome of a `gather`, since the server does not report
/// that. A wrong guess is harmless: the server then enforces the limit on parts instead of this library.
pub(crate) fn is_gather(part: &Part) -> bool {
    let output = part.output.as_deref().map_or("", |json| json.get());
    output.starts_with('{') && output.contains("\"digests\"")
}
