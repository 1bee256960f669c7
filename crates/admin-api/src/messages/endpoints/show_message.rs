//! `GET /api/v1/queues/{tenant}/{queue}/messages/{sequence}`.

use queue_core::{PartitionSnapshot, PeekOptions};
use schemars::JsonSchema;
use serde::Deserialize;
use types::Sequence;

use crate::messages::message::{Detail, check_incarnation};
use crate::protocol::refusals::{not_found, refused};
use crate::routing::endpoint::{Access, AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing};
use crate::state::message_list::Message;

pub(crate) struct ShowMessage;

#[derive(Debug, Deserialize, JsonSchema)]
pub(crate) struct MessagePath {
    /// Account number (12 digits) or name
    tenant: String,
    /// Name of the queue
    queue: String,
    /// `sequence` of the message
    sequence: u64,
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct MessageQuery {
    /// Shows the whole body and all attributes, binary ones in base64; the audit log records it
    #[serde(default)]
    reveal: bool,
    /// Refuses the call if the queue is not this incarnation any more
    incarnation: Option<u64>,
    /// Ignored: a single message is always read afresh
    #[serde(rename = "max_age")]
    _max_age: Option<u32>,
}

impl Endpoint for ShowMessage {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/queues/{tenant}/{queue}/messages/{sequence}";
    const SUMMARY: &'static str = "Shows one message, without receiving it";
    const ACCESS: Access = Access::Viewer;
    type Path = MessagePath;
    type Query = MessageQuery;
    type Body = Nothing;
    type Reply = Message;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<Message, AdminAnswer> {
        let (path, query) = (call.path, call.query);
        if query.reveal {
            api.caller.require_bodies()?;
        }
        let key = api.key(&path.tenant, &path.queue).await?;
        let options = PeekOptions::after(Sequence(path.sequence.saturating_sub(1)), 1);
        let listed = api.broker.list_messages(key.clone(), options).await;
        let (queue, mut messages) = match listed.map_err(|error| refused(&error))? {
            Some(found) => found,
            None => {
                let scan = |state: &PartitionSnapshot, queue| state.messages(queue, options);
                let scanned = api.broker.scan_queue(&key, scan).await;
                scanned.map_err(|error| refused(&error))?
            }
        };
        check_incarnation(&key, queue, query.incarnation.unwrap_or(queue.0))?;
        messages.retain(|message| message.sequence.0 == path.sequence);
        let peeked = api.broker.read_messages(queue, messages, options.page).await;
        let Some(peeked) = peeked.map_err(|error| refused(&error))?.pop() else {
            let hint = "it may have been deleted or moved; list the messages of the queue".to_owned();
            return Err(not_found("message", &path.sequence.to_string(), Some(hint)));
        };
        if !query.reveal {
            return Ok(api.message(&key, &peeked, Detail::Hidden));
        }
        api.note_reading("messages.reveal", &key, 1).await?;
        Ok(api.message(&key, &peeked, Detail::Whole))
    }
}
