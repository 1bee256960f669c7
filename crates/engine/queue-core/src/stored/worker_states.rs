//! The stored form of the [`WorkerState`] of each queue that has one.

use std::collections::BTreeMap;
use std::sync::Arc;

use types::QueueId;

use crate::Queue;
use crate::base::codec::DecodeError;
use crate::queues::queue::Record;
use crate::queues::worker_state::WorkerState;

/// The worker states of a snapshot that is being written, by queue.
pub(crate) type SharedStates<'a> = BTreeMap<QueueId, &'a WorkerState>;
/// The worker states of a snapshot that was read, by queue.
pub(crate) type WorkerStates = BTreeMap<QueueId, WorkerState>;

pub(crate) fn stored<'a>(records: impl Iterator<Item = &'a Record>) -> SharedStates<'a> {
    records
        .filter_map(|record| Some((record.id, record.worker_state.as_deref()?)))
        .collect()
}

/// Sets the worker states of queues that were just loaded.
pub(crate) fn restore(
    queues: &mut BTreeMap<QueueId, Queue>,
    states: WorkerStates,
) -> Result<(), DecodeError> {
    for (id, state) in states {
        let queue = queues
            .get_mut(&id)
            .ok_or(DecodeError::Invalid("worker state of a queue"))?;
        queue.record.worker_state = Some(Arc::new(state));
    }
    Ok(())
}
