//! The stored form of a message as the client sent it: body, attributes, ids and digests.
//!
//! The bytes are opaque to the state machine. The API that accepts the message writes them once, and every API that
//! returns the message reads them. `docs/internals/formats/content.md` has the byte layout.

use std::iter::repeat_n;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use types::{MessageId, WallTime};

use crate::EncryptedHead;

/// The decoded fields of a stored message, borrowed from its bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Content<'a> {
    /// The id that the message was sent with. A move task assigns a new id, which is in the
    /// [`Delivery`](crate::Delivery).
    pub message_id: MessageId,
    /// MD5 of the body, computed once when the message was accepted.
    pub body_md5: [u8; 16],
    /// The sender, as shown in the `SenderId` attribute.
    pub sender: &'a str,
    /// The message group.
    pub group: Option<&'a str>,
    /// The deduplication id, either supplied by the client or computed.
    pub deduplication_id: Option<&'a str>,
    /// The AWSTraceHeader system attribute.
    pub trace_header: Option<&'a str>,
    /// The user attributes in the order of the request.
    pub attributes: Vec<Attribute<'a>>,
    /// The body.
    pub body: &'a str,
}

/// One user attribute of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Attribute<'a> {
    /// The name of the attribute.
    pub name: &'a str,
    /// The full data type, including any custom label.
    pub data_type: &'a str,
    /// The value of the attribute.
    pub value: AttributeValue<'a>,
}

/// The value of a user attribute.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AttributeValue<'a> {
    /// The value of a `String` or `Number` attribute.
    Text(&'a str),
    /// The value of a `Binary` attribute.
    Binary(&'a [u8]),
}

/// The error for bytes that are not a stored message of a known version.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("not the stored form of a message: {0}")]
pub struct ContentError(&'static str);

const VERSION: u8 = 1;
/// The version byte of a published message: a [`Publication`], followed by a version 1 content.
const VERSION_PUBLISHED: u8 = 2;
const HAS_GROUP: u8 = 1;
const HAS_DEDUPLICATION: u8 = 2;
const HAS_TRACE: u8 = 4;
const TEXT: u8 = 1;
const BINARY: u8 = 2;
/// Minimum length of a body that [`Content::encode_shared`] copies only once. A shorter body stays in the processor's
/// cache, where a second copy costs no more than zeroing the allocation.
const COPIED_ONCE_BYTES_MIN: usize = 16 * 1024;

impl<'a> Content<'a> {
    /// Returns the stored form. No text can overflow its length field, because the API's limits (256 bytes for names, 1
    /// MiB in total) are far lower.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = self.encode_head(self.body.len());
        bytes.extend_from_slice(self.body.as_bytes());
        bytes
    }

    /// Returns the stored form like [`Content::encode`], in the shared allocation that a command holds.
    pub fn encode_shared(&self) -> Arc<[u8]> {
        if self.body.len() < COPIED_ONCE_BYTES_MIN {
            return self.encode().into();
        }

        // An `Arc` cannot take over the allocation of a `Vec`, so fill the `Arc` in place.
        let head = self.encode_head(0);
        let mut shared: Arc<[u8]> = repeat_n(0, head.len() + self.body.len()).collect();
        let (start, rest) = Arc::make_mut(&mut shared).split_at_mut(head.len());
        start.copy_from_slice(&head);
        rest.copy_from_slice(self.body.as_bytes());
        shared
    }

    /// Returns the stored form up to the body, with capacity for `spare_bytes` more.
    fn encode_head(&self, spare_bytes: usize) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(64 + self.sender.len() + spare_bytes + self.attributes.len() * 64);
        let flag = |present: bool, bit: u8| if present { bit } else { 0 };

        bytes.push(VERSION);
        bytes.push(
            flag(self.group.is_some(), HAS_GROUP)
                | flag(self.deduplication_id.is_some(), HAS_DEDUPLICATION)
                | flag(self.trace_header.is_some(), HAS_TRACE),
        );
        bytes.extend_from_slice(self.message_id.as_bytes());
        bytes.extend_from_slice(&self.body_md5);

        put(&mut bytes, self.sender.as_bytes());
        for text in [self.group, self.deduplication_id, self.trace_header]
            .into_iter()
            .flatten()
        {
            put(&mut bytes, text.as_bytes());
        }

        put_length(&mut bytes, self.attributes.len());
        for attribute in &self.attributes {
            put(&mut bytes, attribute.name.as_bytes());
            put(&mut bytes, attribute.data_type.as_bytes());
            match attribute.value {
                AttributeValue::Text(text) => {
                    bytes.push(TEXT);
                    put(&mut bytes, text.as_bytes());
                }
                AttributeValue::Binary(value) => {
                    bytes.push(BINARY);
                    put(&mut bytes, value);
                }
            }
        }

        bytes
    }

    /// Reads only the message id. `head` may be just the beginning of the stored form.
    pub fn id_in(head: &[u8]) -> Option<MessageId> {
        if let Some(encrypted) = EncryptedHead::from_stored(head) {
            return Some(encrypted.message_id);
        }
        let (_, rest) = split(head).ok()?;
        let (_flags, rest) = rest.strip_prefix(&[VERSION])?.split_first()?;
        rest.first_chunk().copied().map(MessageId::from_bytes)
    }

    /// Decodes the stored form.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, ContentError> {
        let (_, mut rest) = split(bytes)?;
        let [version, flags] = array(&mut rest)?;
        if version != VERSION {
            return Err(ContentError("unknown version"));
        }

        let message_id = MessageId::from_bytes(array(&mut rest)?);
        let body_md5 = array(&mut rest)?;
        let sender = text(&mut rest)?;

        let mut optional = |bit: u8| {
            if flags & bit == 0 {
                Ok(None)
            } else {
                text(&mut rest).map(Some)
            }
        };
        let group = optional(HAS_GROUP)?;
        let deduplication_id = optional(HAS_DEDUPLICATION)?;
        let trace_header = optional(HAS_TRACE)?;

        let count = length(&mut rest)?;
        let mut attributes = Vec::with_capacity(count.min(16));
        for _ in 0..count {
            let name = text(&mut rest)?;
            let data_type = text(&mut rest)?;
            let value = match array::<1>(&mut rest)? {
                [TEXT] => AttributeValue::Text(text(&mut rest)?),
                [BINARY] => AttributeValue::Binary(block(&mut rest)?),
                _ => return Err(ContentError("unknown kind of attribute value")),
            };
            attributes.push(Attribute {
                name,
                data_type,
                value,
            });
        }

        let body = simdutf8::basic::from_utf8(rest).map_err(|_| ContentError("the body is not UTF-8"))?;
        Ok(Self {
            message_id,
            body_md5,
            sender,
            group,
            deduplication_id,
            trace_header,
            attributes,
            body,
        })
    }
}

/// The extra fields of a message published to a topic: everything needed to build its SNS envelope, even after the
/// topic is deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Publication<'a> {
    /// The ARN of the topic.
    pub topic_arn: &'a str,
    /// The topic's random seed, from which subscription ids are derived.
    pub seed: [u8; 16],
    /// Time at which the message was published.
    pub time: WallTime,
    /// The subject of the message.
    pub subject: Option<&'a str>,
    /// The SNS signature version: 1 for SHA-1, 2 for SHA-256.
    pub signature_version: u8,
    /// The signature; empty if the message is unsigned.
    pub signature: &'a [u8],
    /// The id of the certificate for the signature.
    pub certificate: &'a str,
}

impl<'a> Publication<'a> {
    /// Returns the stored form of a published message.
    pub fn encode(&self, content: &Content<'_>) -> Vec<u8> {
        let mut bytes = vec![VERSION_PUBLISHED];
        put(
            &mut bytes,
            &postcard::to_vec(self).expect("plain values always encode"),
        );
        bytes.append(&mut content.encode());
        bytes
    }

    /// Reads the topic fields of a stored message. Returns `None` if the message was sent directly to a queue.
    pub fn decode(bytes: &'a [u8]) -> Result<Option<Self>, ContentError> {
        let publication = split(bytes)?.0.map(postcard::from_bytes);
        publication.transpose().map_err(|_| ContentError("publication"))
    }
}

/// Splits a stored message into the encoded publication, if any, and the content.
fn split(bytes: &[u8]) -> Result<(Option<&[u8]>, &[u8]), ContentError> {
    match bytes.strip_prefix(&[VERSION_PUBLISHED]) {
        Some(mut rest) => Ok((Some(block(&mut rest)?), rest)),
        None => Ok((None, bytes)),
    }
}

fn put_length(bytes: &mut Vec<u8>, length: usize) {
    let length = u32::try_from(length).expect("a request is bounded far below 4 GiB");
    bytes.extend_from_slice(&length.to_le_bytes());
}

fn put(bytes: &mut Vec<u8>, block: &[u8]) {
    put_length(bytes, block.len());
    bytes.extend_from_slice(block);
}

fn array<const N: usize>(rest: &mut &[u8]) -> Result<[u8; N], ContentError> {
    let (head, tail) = rest.split_first_chunk::<N>().ok_or(ContentError("cut short"))?;
    *rest = tail;
    Ok(*head)
}

fn length(rest: &mut &[u8]) -> Result<usize, ContentError> {
    usize::try_from(u32::from_le_bytes(array(rest)?)).map_err(|_| ContentError("length"))
}

fn block<'a>(rest: &mut &'a [u8]) -> Result<&'a [u8], ContentError> {
    let length = length(rest)?;
    let (head, tail) = rest.split_at_checked(length).ok_or(ContentError("cut short"))?;
    *rest = tail;
    Ok(head)
}

fn text<'a>(rest: &mut &'a [u8]) -> Result<&'a str, ContentError> {
    std::str::from_utf8(block(rest)?).map_err(|_| ContentError("a text is not UTF-8"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn example() -> Content<'static> {
        Content {
            message_id: MessageId::from_random([7; 16]),
            body_md5: [9; 16],
            sender: "000000000000",
            group: Some("g"),
            deduplication_id: None,
            trace_header: Some("Root=1"),
            attributes: vec![
                Attribute {
                    name: "color",
                    data_type: "String",
                    value: AttributeValue::Text("red"),
                },
                Attribute {
                    name: "raw",
                    data_type: "Binary.x",
                    value: AttributeValue::Binary(&[0, 255]),
                },
            ],
            body: "hello",
        }
    }

    #[test]
    fn content_round_trips() {
        let bytes = example().encode();
        assert_eq!(Content::decode(&bytes).unwrap(), example());
    }

    #[test]
    fn the_shared_form_has_the_same_bytes() {
        for length in [1, COPIED_ONCE_BYTES_MIN] {
            let body = "x".repeat(length);
            let content = Content {
                body: &body,
                ..example()
            };
            assert_eq!(content.encode_shared().to_vec(), content.encode());
        }
    }

    #[test]
    fn truncation_anywhere_before_the_body_is_an_error() {
        let bytes = example().encode();
        for length in 0..bytes.len() - example().body.len() {
            assert!(Content::decode(&bytes[..length]).is_err(), "cut at {length}");
        }
    }
}
