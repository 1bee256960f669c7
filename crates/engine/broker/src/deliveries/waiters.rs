//! The registry of receives that wait for a message. This is a plain data structure that never blocks.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use admission::Usage;
use queue_core::Claimant;
use types::{QueueId, TenantId};

use crate::protocol::{Reply, WaiterId};

/// A parked receive.
#[derive(Debug)]
pub(crate) struct Waiter<R> {
    pub(crate) id: WaiterId,
    /// The id under which the forwarding node knows this receive.
    pub(crate) sent_as: WaiterId,
    /// The receive's position in arrival order. A woken receive that finds no message keeps this position.
    pub(crate) arrival: u64,
    /// The id of the queue. A later queue with the same name has a different id. For a claim from several queues, this
    /// is the queue that the claim was woken for or is trying.
    pub(crate) queue: QueueId,
    /// The candidate queues, if this is a worker's claim on several queues. `None` for any other receive.
    pub(crate) choice: Option<Box<Choice>>,
    /// The account of the queue.
    pub(crate) tenant: TenantId,
    pub(crate) max: u32,
    pub(crate) visibility_timeout_seconds: Option<u32>,
    pub(crate) attempt: Option<[u8; 16]>,
    pub(crate) worker: Option<Claimant>,
    /// Monotonic time at which the receive ends with an empty response.
    pub(crate) deadline: Duration,
    pub(crate) reply: R,
}

/// The candidate queues of a worker that claims jobs from several queues at once. The claim is parked on each of these
/// queues.
#[derive(Debug)]
pub(crate) struct Choice {
    /// The queues, most urgent first.
    pub(crate) queues: Vec<QueueId>,
    /// Whether the claim has already tried a queue and found nothing.
    pub(crate) has_tried: bool,
}

impl<R> Waiter<R> {
    /// Returns all queues of this receive, most urgent first.
    pub(crate) fn queues(&self) -> &[QueueId] {
        match &self.choice {
            Some(choice) => &choice.queues,
            None => std::slice::from_ref(&self.queue),
        }
    }

    /// Sets the `rank` of each job in the reply: the index of the job's queue in the worker's list of queues.
    pub(crate) fn rank(&self, reply: &mut Reply) {
        if let (Some(choice), Reply::Received(taken)) = (&self.choice, reply) {
            let rank = choice.queues.iter().take_while(|id| **id != self.queue).count();
            for claim in taken.iter_mut().filter_map(|taken| taken.delivery.claim.as_mut()) {
                claim.rank = u8::try_from(rank).unwrap_or(u8::MAX);
            }
        }
    }
}

#[derive(Debug)]
pub(crate) struct Waiters<R> {
    /// The parked receives by id. The values are boxed, because up to half of the hash table is empty.
    parked: HashMap<WaiterId, Box<Waiter<R>>>,
    /// The waiters of each queue in arrival order, so that the longest waiting comes first.
    lines: BTreeMap<QueueId, BTreeMap<u64, WaiterId>>,
    deadlines: BTreeSet<(Duration, WaiterId)>,
    by_tenant: Usage<TenantId>,
}

impl<R> Default for Waiters<R> {
    fn default() -> Self {
        Self {
            parked: HashMap::new(),
            lines: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            by_tenant: Usage::default(),
        }
    }
}

impl<R> Waiters<R> {
    pub(crate) fn len(&self) -> usize {
        self.parked.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.parked.is_empty()
    }

    /// Returns how many receives wait for a queue.
    pub(crate) fn of_queue(&self, queue: QueueId) -> u32 {
        let waiting = self.lines.get(&queue).map_or(0, BTreeMap::len);
        u32::try_from(waiting).unwrap_or(u32::MAX)
    }

    /// Returns how many receives wait for the queues of an account.
    pub(crate) fn of_account(&self, tenant: TenantId) -> u64 {
        self.by_tenant.of(tenant)
    }

    /// Parks a receive in the waiting list of each of its queues, in arrival order.
    pub(crate) fn park(&mut self, waiter: Waiter<R>) {
        for queue in waiter.queues() {
            let line = self.lines.entry(*queue).or_default();
            line.insert(waiter.arrival, waiter.id);
        }
        self.deadlines.insert((waiter.deadline, waiter.id));
        self.by_tenant.add(waiter.tenant, 1);
        self.parked.insert(waiter.id, Box::new(waiter));
    }

    /// Removes and returns the receive that has waited longest for a queue.
    pub(crate) fn wake(&mut self, queue: QueueId) -> Option<Waiter<R>> {
        let (_, id) = self.lines.get(&queue)?.first_key_value()?;
        let mut waiter = self.cancel(*id)?;
        waiter.queue = queue;
        Some(waiter)
    }

    /// Removes and returns a receive by its id, for example because the client has disconnected.
    pub(crate) fn cancel(&mut self, id: WaiterId) -> Option<Waiter<R>> {
        let waiter = *self.parked.remove(&id)?;
        self.deadlines.remove(&(waiter.deadline, id));
        self.by_tenant.subtract(waiter.tenant, 1);
        for queue in waiter.queues() {
            if let Some(line) = self.lines.get_mut(queue) {
                line.remove(&waiter.arrival);
                if line.is_empty() {
                    self.lines.remove(queue);
                }
            }
        }
        Some(waiter)
    }

    /// Removes and returns the next receive whose deadline has passed.
    pub(crate) fn expire(&mut self, now: Duration) -> Option<Waiter<R>> {
        let (deadline, id) = *self.deadlines.first()?;
        if deadline <= now { self.cancel(id) } else { None }
    }

    /// Removes and returns all receives that wait for queues of an account.
    pub(crate) fn take_of_account(&mut self, tenant: TenantId) -> Vec<Waiter<R>> {
        let ids = self.deadlines.iter().map(|(_, id)| *id);
        let own: Vec<_> = ids.filter(|id| self.parked[id].tenant == tenant).collect();
        own.into_iter().filter_map(|id| self.cancel(id)).collect()
    }

    /// Removes and returns any one receive.
    pub(crate) fn pop(&mut self) -> Option<Waiter<R>> {
        let (_, id) = *self.deadlines.first()?;
        self.cancel(id)
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn waiter(id: u64, queue: u64, seconds: u64) -> Waiter<u64> {
        Waiter {
            id: WaiterId(id),
            sent_as: WaiterId::NONE,
            arrival: id,
            queue: QueueId(queue),
            choice: None,
            tenant: TenantId::DEV,
            max: 1,
            visibility_timeout_seconds: None,
            attempt: None,
            worker: None,
            deadline: Duration::from_secs(seconds),
            reply: id,
        }
    }

    fn woken(waiters: &mut Waiters<u64>, queue: u64) -> Option<u64> {
        waiters.wake(QueueId(queue)).map(|waiter| waiter.reply)
    }

    #[test]
    fn the_oldest_waiter_of_a_queue_wakes_first() {
        let mut waiters = Waiters::default();
        [waiter(1, 7, 9), waiter(2, 8, 9), waiter(3, 7, 9)]
            .into_iter()
            .for_each(|w| waiters.park(w));
        assert_eq!(woken(&mut waiters, 7), Some(1));
        assert_eq!(woken(&mut waiters, 7), Some(3));
        // Woken for nothing: both come back, in whatever order, and stand as they stood.
        waiters.park(waiter(4, 7, 9));
        waiters.park(waiter(1, 7, 9));
        waiters.park(waiter(3, 7, 9));
        assert_eq!(woken(&mut waiters, 7), Some(1));
        assert_eq!(woken(&mut waiters, 7), Some(3));
        assert_eq!(woken(&mut waiters, 7), Some(4));
        assert_eq!(woken(&mut waiters, 7), None);
        assert_eq!((waiters.len(), woken(&mut waiters, 8)), (1, Some(2)));
    }

    #[test]
    fn a_cancelled_or_expired_waiter_is_never_woken() {
        let mut waiters = Waiters::default();
        [waiter(1, 7, 3), waiter(2, 7, 2), waiter(3, 7, 5)]
            .into_iter()
            .for_each(|w| waiters.park(w));
        assert!(waiters.cancel(WaiterId(1)).is_some());
        assert!(waiters.cancel(WaiterId(1)).is_none());
        assert_eq!(waiters.next_deadline(), Some(Duration::from_secs(2)));
        assert_eq!(waiters.expire(Duration::from_secs(1)).map(|w| w.reply), None);
        assert_eq!(waiters.expire(Duration::from_secs(2)).map(|w| w.reply), Some(2));
        assert_eq!(woken(&mut waiters, 7), Some(3));
        assert!(waiters.is_empty() && waiters.lines.is_empty() && waiters.deadlines.is_empty());
        assert_eq!(waiters.by_tenant.keys().count(), 0);
    }

    #[test]
    fn waiters_are_counted_by_account() {
        let mut waiters = Waiters::default();
        (1..=3).for_each(|id| waiters.park(waiter(id, id, 9)));
        waiters.cancel(WaiterId(1));
        let accounts = [TenantId::DEV, "000000000001".parse().unwrap()];
        assert_eq!(accounts.map(|account| waiters.of_account(account)), [2, 0]);
    }
}
