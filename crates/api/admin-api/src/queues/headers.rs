//! Lists the messages of a queue without their contents.

use broker::Broker;
use queue_core::{MessageView, Origins, PartitionSnapshot, PeekOptions};
use types::{QueueId, QueueKey};

use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::refused;

/// Returns a queue's id and a page of its messages without contents. Uses the queue's own message lists if possible,
/// and otherwise scans the partition.
pub(crate) async fn list_headers(
    broker: &Broker,
    key: &QueueKey,
    options: PeekOptions,
    origins: &Origins,
) -> Result<(QueueId, Vec<MessageView>), AdminAnswer> {
    if *origins == Origins::Any {
        let listed = broker.list_messages(key.clone(), options).await;
        if let Some(found) = listed.map_err(|error| refused(&error))? {
            return Ok(found);
        }
    }
    let scan = |state: &PartitionSnapshot, queue| state.messages_from(queue, options, origins);
    broker
        .scan_queue(key, scan)
        .await
        .map_err(|error| refused(&error))
}
