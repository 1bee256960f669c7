//! Finds one message by sequence number or message ID.

use std::time::{Duration, Instant};

use admin_model::english::counted;
use admin_model::messages::MessageFilter;
use broker::{Broker, PeekedMessage};
use queue_core::{Origins, PeekOptions};
use types::{MessageId, QueueId, QueueKey, Sequence};

use crate::messages::message::check_incarnation;
use crate::messages::scan::Scan;
use crate::messages::search::Search;
use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::{conflict, invalid, not_found, refused};
use crate::protocol::request_context::RequestContext;
use crate::protocol::rule::Rule;
use crate::queues::headers::list_headers;
use crate::state::resolver::Resolver;

/// Time limit for finding a message by ID. IDs have no index, because an index would slow down every send.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(20);

/// Finds a message by sequence number or ID. Also returns the queue's incarnation, an id that changes if the queue is
/// recreated.
pub(crate) async fn find_message(
    resolver: &Resolver,
    broker: &Broker,
    context: &RequestContext,
    key: &QueueKey,
    named: &str,
    incarnation: Option<u64>,
) -> Result<(QueueId, PeekedMessage), AdminAnswer> {
    let (queue, found) = match (named.parse(), named.to_ascii_lowercase().parse()) {
        (Ok(sequence), _) => message_at(broker, key, sequence).await?,
        (_, Ok(id)) => message_with_id(resolver, broker, context, key, id).await?,
        (Err(_), Err(_)) => {
            let cause = "it is neither a sequence number nor a full message ID";
            return Err(invalid(
                format!("{named:?} does not identify a message"),
                cause,
                "the list of messages shows both",
            )
            .with_rule(&Rule::new("message_id")));
        }
    };

    check_incarnation(key, queue, incarnation.unwrap_or(queue.0))?;
    let hint = "it may have been deleted or moved; list the messages of the queue";
    let found = found.ok_or_else(|| not_found("message", named, Some(hint.to_owned())))?;
    Ok((queue, found))
}

async fn message_at(
    broker: &Broker,
    key: &QueueKey,
    sequence: u64,
) -> Result<(QueueId, Option<PeekedMessage>), AdminAnswer> {
    let options = PeekOptions::after(Sequence(sequence.saturating_sub(1)), 1);
    let (queue, mut headers) = list_headers(broker, key, options, &Origins::Any).await?;
    headers.retain(|message| message.sequence.0 == sequence);
    let read = broker.read_messages(queue, headers, options.page).await;
    Ok((queue, read.map_err(|error| refused(&error))?.pop()))
}

async fn message_with_id(
    resolver: &Resolver,
    broker: &Broker,
    context: &RequestContext,
    key: &QueueKey,
    id: MessageId,
) -> Result<(QueueId, Option<PeekedMessage>), AdminAnswer> {
    let mut scan = Scan::open(resolver, broker, context, key, &MessageFilter::default()).await?;
    scan.search = Some(Search::new(&id.to_string(), false));

    let began = Instant::now();
    while began.elapsed() < SEARCH_TIME_MAX {
        let found = scan.batch(broker, true).await?.into_iter().next();
        if found.is_some() || scan.position().is_none() {
            return Ok((scan.queue, found));
        }
    }

    Err(conflict(
        "search_timed_out",
        format!("the search for message {id} timed out"),
        format!("it is not among the first {}", counted(scan.read, "message")),
        "search the list of messages for the ID, and use the sequence number",
    ))
}
