//! Renewals and undone receives that leave a changed visibility timeout alone.

use queue_core::{Command, Handle, LeaseChange, Outcome, QueueError};
use types::{LeaseToken, QueueId, Sequence, Slot};

use crate::job_queue::{JobQueue, entry};
use crate::node::{Node, counters};
use crate::runner::restored;

const LEASE_SECONDS: u32 = 30;
const CHANGED: Result<(), QueueError> = Err(QueueError::VisibilityNotChangeable);

/// Returns the commands that have golden files.
pub(crate) fn examples() -> [(&'static str, Command); 1] {
    let handle = Handle {
        queue: QueueId(7),
        slot: Slot(1),
        sequence: Sequence(2),
        token: LeaseToken(3),
    };
    [("change-leases", command(handle, LEASE_SECONDS))]
}

fn command(handle: Handle, seconds: u32) -> Command {
    let queue = handle.queue;
    let change = LeaseChange {
        lease_seconds: LEASE_SECONDS,
        entries: vec![(handle, seconds)],
    };
    Command::ChangeLeases { queue, change }
}

/// Returns a node with one received message, in a queue that dead-letters the message at its second receive.
fn received(is_fifo: bool) -> (Node, Handle) {
    let (mut node, queue, _) = Node::for_jobs(is_fifo, true);
    node.send(queue, 1, 0, None);

    let handle = node.receive(queue, LEASE_SECONDS)[0].handle;
    (node, handle)
}

fn only_result(node: &mut Node, command: &Command) -> Result<(), QueueError> {
    let outcome = node.apply(command).outcome;
    let Ok(Outcome::Entries(mut results)) = outcome else {
        panic!("{outcome:?}")
    };
    results.remove(0)
}

fn renew(node: &mut Node, handle: Handle) -> Result<(), QueueError> {
    only_result(node, &command(handle, LEASE_SECONDS))
}

fn undo(node: &mut Node, handle: Handle) -> Result<(), QueueError> {
    only_result(node, &command(handle, 0))
}

fn set_timeout(node: &mut Node, handle: Handle, seconds: u32) {
    let change = Command::ChangeVisibility {
        queue: handle.queue,
        entries: vec![(handle, seconds)],
    };
    assert_eq!(only_result(node, &change), Ok(()));
}

#[test]
fn renewals_keep_a_lease_for_more_than_twelve_hours() {
    for is_fifo in [false, true] {
        let (mut node, handle) = received(is_fifo);

        for _ in 0..13 * 3_600 / 20 {
            node.tick(20_000);
            assert_eq!(node.counters(handle.queue), counters(0, 0, 1));
            assert_eq!(renew(&mut node, handle), Ok(()));
        }

        node.tick(30_001);
        assert_eq!(node.counters(handle.queue), counters(1, 0, 0));
    }
}

#[test]
fn a_longer_or_shorter_timeout_is_neither_renewed_nor_undone() {
    for seconds in [5, LEASE_SECONDS, 900] {
        let (mut node, handle) = received(false);
        node.tick(1_000);
        set_timeout(&mut node, handle, seconds);
        node.partition = restored(&node.partition);

        assert_eq!(renew(&mut node, handle), CHANGED);
        assert_eq!(undo(&mut node, handle), CHANGED);

        node.tick(u64::from(seconds) * 1_000);
        assert_eq!(node.counters(handle.queue), counters(0, 0, 1));
        node.tick(1);
        assert_eq!(node.counters(handle.queue), counters(1, 0, 0));
    }
}

#[test]
fn a_released_message_is_not_hidden_again() {
    let (mut node, handle) = received(false);
    set_timeout(&mut node, handle, 0);
    node.tick(10_000);

    assert_eq!(renew(&mut node, handle), CHANGED);
    assert_eq!(node.counters(handle.queue), counters(1, 0, 0));
}

#[test]
fn an_expired_lease_is_regained_only_in_a_standard_queue() {
    for (is_fifo, expected) in [(false, Ok(())), (true, Err(QueueError::ReceiptExpired))] {
        let (mut node, handle) = received(is_fifo);
        node.tick(60_000);

        assert_eq!(renew(&mut node, handle), expected);
    }
}

#[test]
fn an_undone_receive_does_not_count_even_if_its_lease_has_expired() {
    for (is_fifo, millis) in [(false, 0), (false, 60_000), (true, 0), (true, 60_000)] {
        let (mut node, handle) = received(is_fifo);
        node.tick(millis);

        assert_eq!(undo(&mut node, handle), Ok(()));
        assert_eq!(node.receive(handle.queue, LEASE_SECONDS)[0].receive_count, 1);
    }
}

#[test]
fn an_older_handle_does_not_change_a_newer_lease() {
    let (mut node, older) = received(false);
    assert_eq!(undo(&mut node, older), Ok(()));
    node.receive(older.queue, LEASE_SECONDS);

    assert_eq!(renew(&mut node, older), Err(QueueError::ReceiptExpired));
    assert_eq!(undo(&mut node, older), Err(QueueError::ReceiptExpired));
}

#[test]
fn the_lease_of_a_job_is_renewed_but_never_shortened() {
    let mut queue = JobQueue::new(false, false);
    queue.submit(entry(0, |_| {}));
    let node = &mut queue.node;
    let handle = node.receive(queue.home, LEASE_SECONDS)[0].handle;

    for _ in 0..2 {
        node.tick(20_000);
        assert_eq!(renew(node, handle), Ok(()));
    }

    set_timeout(node, handle, 900);
    assert_eq!(renew(node, handle), CHANGED);
}
