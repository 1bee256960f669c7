//! Steps in which an operator moves or deletes chosen messages, mixed into the sequence of a seed.

use queue_core::{ChosenMessages, Command, Disposal, DisposalAction, Origins, Selection, TaskId};
use types::{QueueId, Sequence, Slot};

use crate::model::Model;
use crate::rng::Rng;
use crate::steps::{Clock, Op, QUEUES, Step, key, sequence};

/// Returns the sequence of a seed with such steps among the others.
pub fn sequence_with_disposals(seed: u64) -> Vec<Step> {
    let mut rng = Rng::new(!seed);
    let mut steps = Vec::new();
    if rng.percent(80) {
        let clock = Clock::Stay;
        let op = Op::RaiseLevel;
        steps.push(Step { clock, op });
    }
    for step in sequence(seed) {
        // Mostly where there are messages: in the queue that was just used, or in its dead-letter queue.
        let (queue, percent) = if let Op::Send { queue, .. } | Op::Receive { queue, .. } = step.op {
            (rng.pick(&[queue, queue, queue / 2 * 2]), 15)
        } else {
            (rng.index(QUEUES), 3)
        };
        steps.push(step);
        if rng.percent(percent) {
            let clock = Clock::Stay;
            let seed = rng.next();
            let op = Op::Dispose { queue, seed };
            steps.push(Step { clock, op });
        }
    }
    steps
}

/// Chooses from what an operator would see in a queue.
pub fn command(queue: QueueId, seed: u64, id: TaskId, model: &Model) -> Command {
    let mut rng = Rng::new(seed);
    let shown = model.queues.iter().find(|shown| shown.id == queue);
    let messages = shown.map_or(&[][..], |shown| &shown.messages);
    let known = |message: &crate::model::Message| Some((Sequence(message.sequence?), Slot(message.slot)));
    let chosen = if rng.percent(50) {
        let mut listed: Vec<_> = messages.iter().filter_map(known).collect();
        listed.retain(|_| rng.percent(40));
        // The second time it is gone.
        listed.extend(listed.first().copied().filter(|_| rng.percent(20)));
        if seed.is_multiple_of(3) {
            ChosenMessages::ListedInAnyState(listed)
        } else {
            ChosenMessages::Listed(listed)
        }
    } else {
        let leading: Vec<_> = messages.iter().map_while(known).collect();
        let last = leading.get(rng.index(2 * leading.len() + 1));
        let origins = match rng.below(6) {
            0 | 1 => Origins::Any,
            2 => Origins::Direct,
            3 | 4 => Origins::Among([key(1), key(3)].into()),
            _ => Origins::Among([key(rng.index(QUEUES))].into()),
        };
        let until = last.map_or(Sequence(u64::MAX), |(sequence, _)| *sequence);
        ChosenMessages::Matching {
            selection: Selection { until, origins },
            expected: rng.below(5),
            rate: rng.pick(&[None, None, Some(1), Some(3), Some(500)]),
        }
    };
    let own = (0..QUEUES).find(|n| shown.is_some_and(|shown| shown.key == key(*n)));
    let action = match (rng.below(8), own) {
        (0 | 1, _) => DisposalAction::Delete,
        (2 | 3, _) => DisposalAction::MoveBack,
        // Its neighbour is of the same account and type.
        (4..7, Some(own)) => DisposalAction::MoveTo(key(own ^ 1)),
        _ => DisposalAction::MoveTo(key(rng.index(QUEUES))),
    };
    let disposal = Box::new(Disposal {
        incarnation: if rng.percent(95) { queue } else { QueueId(1) },
        id,
        action,
        chosen,
    });
    Command::Dispose { queue, disposal }
}
