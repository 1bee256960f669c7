//! The changes that the state machine itself makes to queues: it creates internal ones, and removes any.

use types::{QueueId, QueueKey};

use crate::queues::queue::{Queue, Record, Role, Settings};
use crate::{AttributeChange, Effect, Partition};

impl Partition {
    /// Creates a queue that no client can reach.
    pub(crate) fn create_internal_queue(
        &mut self,
        key: &QueueKey,
        role: Role,
        retention_seconds: u32,
    ) -> QueueId {
        let retention = AttributeChange::MessageRetentionPeriod(retention_seconds);
        let settings = Settings::new(key, &[retention], &[], self.wall);
        let id = self.catalog.take_id();

        let mut queue = Queue::new(Record {
            role,
            ..Record::new(id, settings)
        });
        queue.in_flight_max = self.in_flight_max();
        self.accounts.add_queue(&mut queue);
        self.queues.insert(id, queue);
        id
    }

    /// Sets the retention period of a queue, without the limits that apply to clients.
    pub(crate) fn set_retention(&mut self, id: QueueId, seconds: u32) {
        let queue = self.queues.get_mut(&id).expect("the caller found the queue");
        queue.set_retention(seconds);
        self.schedule_expiry(id);
    }

    /// Removes a queue that exists, with its jobs, schedules and tasks.
    pub(crate) fn remove_queue(&mut self, id: QueueId) {
        self.unlist_source(id);
        self.forget_jobs_of(id);
        self.recount_jobs(id);
        self.schedules.remove_queue(id);
        self.forget_pauses(id);

        let mut queue = self.queues.remove(&id).expect("the caller found the queue");
        let counters = self.accounts.clear(&mut queue);
        self.accounts.remove_queue(&queue);
        self.garbage.add(counters.total());
        self.hidden -= usize::try_from(counters.delayed + counters.in_flight).unwrap_or(usize::MAX);
        self.tasks.remove_source(id);
        if !queue.is_internal() || queue.is_dropped() {
            self.catalog.remove(queue.key());
        }
        self.effects.push(Effect::QueueDeleted(id));
    }
}
