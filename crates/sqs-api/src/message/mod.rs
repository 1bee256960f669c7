//! Messages: what clients may put into one, its digests, its stored form, and how it is shown.

pub(crate) mod attributes;
pub(crate) mod characters;
mod digest;
pub(crate) mod draft;
pub(crate) mod group_id;
pub(crate) mod job;
mod received;

pub(crate) use attributes::{AttributeInput, attributes_md5};
pub(crate) use digest::{HexDigest, UuidText};
pub(crate) use draft::{Draft, Sent, sequence_text};
pub(crate) use group_id::check_id;
pub(crate) use job::{JOB_ID, JOB_KIND, PAYLOAD_VERSION};
pub(crate) use received::{Message, Wanted};
