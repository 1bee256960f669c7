//! Shorthand constructors for requests.

use std::time::Duration;

use broker::{ReadRequest, Receive, Request, WaiterId};
use queue_core::{AttributeChange, Command, Deduplication, EnqueueEntry, Handle, RedrivePolicy};
use types::{MessageId, QueueKey, TenantId};

pub(crate) fn key(name: &str) -> QueueKey {
    QueueKey {
        tenant: TenantId::DEV,
        name: name.parse().unwrap(),
    }
}

pub(crate) fn create(name: &str, attributes: &[AttributeChange]) -> Request {
    Request::create_queue(key(name), attributes.to_vec(), Vec::new())
}

/// Returns a request that creates a queue whose messages move to `dead_letter_queue` after one receive.
pub(crate) fn create_source(name: &str, dead_letter_queue: &str) -> Request {
    let policy = RedrivePolicy {
        dead_letter_queue: key(dead_letter_queue),
        max_receive_count: 1,
    };
    create(name, &[AttributeChange::RedrivePolicy(Some(policy))])
}

/// Returns a message with `text` as its content.
pub(crate) fn entry(text: &str) -> EnqueueEntry {
    let mut id = [0; 16];
    text.bytes().zip(&mut id).for_each(|(from, to)| *to = from);
    EnqueueEntry {
        message_id: MessageId::from_random(id),
        content: text.as_bytes().into(),
        size_bytes: u32::try_from(text.len()).unwrap(),
        delay_seconds: None,
        group: None,
        deduplication: None,
        job: None,
    }
}

pub(crate) fn fifo_entry(group: &str, text: &str) -> EnqueueEntry {
    EnqueueEntry {
        group: Some(group.into()),
        deduplication: Some(Deduplication::Id(text.into())),
        ..entry(text)
    }
}

pub(crate) fn send(name: &str, texts: &[&str]) -> Request {
    Request::write(key(name), |queue| Command::Enqueue {
        queue,
        entries: texts.iter().map(|text| entry(text)).collect(),
    })
}

pub(crate) fn send_delayed(name: &str, text: &str, delay_seconds: u32) -> Request {
    Request::write(key(name), |queue| Command::Enqueue {
        queue,
        entries: vec![EnqueueEntry {
            delay_seconds: Some(delay_seconds),
            ..entry(text)
        }],
    })
}

pub(crate) fn send_fifo(name: &str, group: &str, texts: &[&str]) -> Request {
    Request::write(key(name), |queue| Command::Enqueue {
        queue,
        entries: texts.iter().map(|text| fifo_entry(group, text)).collect(),
    })
}

/// Returns a receive of one message with the queue's visibility timeout. `waiter` is the receive's [`WaiterId`].
pub(crate) fn receive(waiter: u64, name: &str, wait_seconds: u32) -> Receive {
    Receive {
        waiter: WaiterId(waiter),
        sent_as: WaiterId::NONE,
        key: key(name),
        others: Box::default(),
        max: 1,
        visibility_timeout_seconds: None,
        wait: Some(Duration::from_secs(wait_seconds.into())),
        attempt: None,
        worker: None,
    }
}

pub(crate) fn delete(name: &str, handles: &[Handle]) -> Request {
    Request::write(key(name), |queue| Command::Delete {
        queue,
        handles: handles.to_vec(),
    })
}

pub(crate) fn change_visibility(name: &str, handle: Handle, seconds: u32) -> Request {
    Request::write(key(name), |queue| Command::ChangeVisibility {
        queue,
        entries: vec![(handle, seconds)],
    })
}

pub(crate) fn describe(name: &str) -> Request {
    Request::Read(ReadRequest::DescribeQueue { key: key(name) })
}
