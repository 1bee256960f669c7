//! Describes the messages that a move has left in a dead-letter queue, and how to deliver them.

use std::fmt;

use admin_model::messages::{ListSources, Source, SourcesQuery};
use serde::Serialize;

use crate::connection::operator::Operator;
use crate::connection::session::{Session, account_of, name_of};
use crate::display::output::counted;
use crate::invocation::failure::{Failure, Kind};
use crate::queues::subscribers::WEBHOOK_QUEUE_PREFIX;
use crate::transfer::admin_queue::AdminQueue;

/// The remaining messages of one source queue or subscriber.
#[derive(Debug, Serialize)]
pub(crate) struct Leftover {
    /// The queue that the messages belong to; `None` if they were sent directly, or their subscription was deleted.
    queue: Option<String>,
    /// Whether `queue` exists.
    pub(super) exists: bool,
    messages: u64,
}

impl Leftover {
    /// Returns the name of the messages' queue if creating that queue lets them return. A webhook's queue cannot be
    /// created again.
    fn missing_queue(&self) -> Option<&str> {
        let queue = self.queue.as_deref()?;
        (!self.exists && !queue.starts_with(WEBHOOK_QUEUE_PREFIX)).then_some(queue)
    }
}

impl fmt::Display for Leftover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let messages = counted(self.messages, "message");
        match self.queue.as_deref() {
            None => write!(f, "{messages} without a source queue or a subscription"),
            Some(queue) if self.exists => write!(f, "{messages} for {queue}"),
            Some(queue) if queue.starts_with(WEBHOOK_QUEUE_PREFIX) => {
                write!(f, "{messages} for the deleted webhook {queue}")
            }
            Some(queue) => write!(f, "{messages} for the missing queue {queue}"),
        }
    }
}

/// Counts the messages in the queue at `url` by source. Returns `None` if the admin API cannot be used, for example
/// without an operator token.
pub(crate) fn count(session: &Session, url: &str) -> Option<Vec<Leftover>> {
    if session.access.endpoint.aws_region().is_some() {
        return None;
    }

    let operator = Operator::find(&session.target, None).ok()?;
    let queue = AdminQueue::new(operator, account_of(url), name_of(url));
    let list = queue.fetch::<ListSources>(&queue.path, &SourcesQuery::default());
    Some(list.ok()?.reply.sources.into_iter().flat_map(split).collect())
}

/// Splits the messages of one source by the queue that they belong to.
fn split(source: Source) -> Vec<Leftover> {
    let mut leftovers = Vec::new();
    let mut rest = source.messages;
    for subscriber in source.subscribers {
        rest = rest.saturating_sub(subscriber.messages);
        leftovers.push(Leftover {
            queue: Some(subscriber.queue),
            exists: subscriber.exists,
            messages: subscriber.messages,
        });
    }

    if rest > 0 {
        leftovers.push(Leftover {
            queue: source.source,
            exists: source.exists,
            messages: rest,
        });
    }
    leftovers
}

/// Lists leftovers in one line.
pub(crate) fn describe(leftovers: &[Leftover]) -> String {
    let parts: Vec<_> = leftovers.iter().map(ToString::to_string).collect();
    parts.join(", ")
}

/// Returns the next step that delivers messages which are left in the queue `dead`.
pub(crate) fn remedy(leftovers: &[Leftover], dead: &str) -> String {
    if let Some(queue) = leftovers.iter().find_map(Leftover::missing_queue) {
        format!(
            "create the missing queue: holdfast queue create {queue}; then: holdfast redrive start {dead}"
        )
    } else if leftovers.iter().any(|leftover| leftover.exists) {
        format!("return them to their own queues: holdfast redrive start {dead}")
    } else {
        choose_destination(dead)
    }
}

/// Returns the failure of a move to one subscriber that has left the messages of the subscribers `others` in `dead`.
pub(crate) fn of_other_subscribers(dead: &str, count: Option<u64>, others: &str) -> Failure {
    let messages = count.map_or_else(|| "any messages".to_owned(), |count| counted(count, "message"));
    Failure::new(
        Kind::Partial,
        format!("{dead} still has messages"),
        format!("left: {messages} for the other subscribers: {others}"),
        format!("return them to their own queues: holdfast redrive start {dead}"),
    )
}

/// Returns the remedy for messages that have no queue to return to.
pub(super) fn choose_destination(dead: &str) -> String {
    format!("move the rest to a queue of your choice: holdfast redrive start {dead} --to QUEUE")
}
