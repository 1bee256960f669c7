//! Inspecting, moving and deleting the messages of a queue without receiving them.

mod disposal;
mod message;
mod peek;
mod release;
mod resend;
mod search;
mod sources;

pub use disposal::{
    DeleteMessages, DisposalResult, MessageSelection, MoveMessages, SkipReason, SkippedMessage,
};
pub use message::{DeliveryState, Message, MessageAttribute, MessageContent, MessagePath, PublishedMessage};
pub use peek::{MessageList, MessageQuery, MessagesQuery, PeekMessages, ShowMessage};
pub use release::{MessageRelease, ReleaseMessage, ReleasedMessage};
pub use resend::{Resend, ResendMessage, ResendResult};
pub use search::{
    COUNTED_VALUES_MAX, CountMessages, ExportMessages, ExportPage, MessageCount, MessageFilter, WithheldRange,
};
pub use sources::{ListSources, Publishers, Source, SourceList, SourcesQuery, SubscriberBacklog};
