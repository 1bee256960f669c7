//! The binary encoding of requests and replies between a forwarding node and the leader. The format is specified in
//! `docs/internals/formats/forward.md`.
//!
//! ```text
//! request  kind u8 | version u8 | fields by kind
//! reply    kind u8 | version u8 | fields by kind
//! ```
//!
//! Node-local requests, such as adding seal keys, setting limits and ending polls, are never decoded. Any input decodes
//! to a value or an error, using memory proportional to the input's length.

mod fence;
mod fields;
mod refusal;
mod reply;
mod request;

pub(crate) use fence::{decode_outdated, encode_outdated, split_fence};
pub use reply::{ANSWER_BYTES_MAX, decode_reply, encode_reply};
pub(crate) use reply::{EMPTY_BYTES_MAX, delivery_bytes_max, has_code};
pub(crate) use request::encode_fenced;
pub use request::{decode_request, encode_request};
