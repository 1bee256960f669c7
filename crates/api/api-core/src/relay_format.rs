//! The format in which one instance relays a data port request to another instance and gets the response. See
//! `docs/internals/formats/relay.md`.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use admission::Client;
use auth::{Header, Headers, Principal, UNKNOWN_ADDRESS};
use bytes::Bytes;
use http::StatusCode;
use parking_lot::Mutex;
use types::TenantId;
use wire::{RelayContext, Request, RequestId};

use crate::after_response::AnswerHold;
use crate::answer::Answer;

const VERSION: u8 = 1;
/// Tag bytes that identify the `RelayReply` variants with fields.
const ANSWER: u8 = 1;
const PART: u8 = 2;
/// Name of the last header of a call whose client has the [`UNKNOWN_ADDRESS`]. The value is the address for logs and
/// limits.
const PEER_HEADER: &str = "x-holdfast-peer";
/// Buffer capacity that usually fits a call or a response without its body.
const HEAD_BYTES: usize = 1_024;
/// Maximum number of interned labels. One Holdfast version has a few hundred: its actions, codes, content types and
/// header names.
const LABELS_MAX: usize = 4_096;

/// The kind of request that a relaying instance sends to the holder (the instance that holds the partition). Each
/// request carries a ticket, the number of the call that it refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RelayVerb {
    /// Serve this [`RelayedCall`].
    Call = 1,
    /// Report whether the call is a long poll.
    IsWaiting = 2,
    /// Send the next part of the response body, or the next events.
    More = 3,
    /// The client has received the response.
    Delivered = 4,
    /// The response will not reach the client.
    Undelivered = 5,
}

/// A client's relayed request, as decoded by the partition's holder.
#[derive(Debug)]
pub struct RelayedCall<'a> {
    /// Whether the holder may relay the request once more. Set if the sender is cut off from the first partition, and
    /// so does not know which instance holds which partition.
    pub may_relay: bool,
    /// The request body.
    pub body: &'a [u8],
    relayed: RelayContext,
    headers: Vec<Header<'a>>,
    /// The rest of the request, without `relayed` and `headers`.
    head: Request<'a>,
}

/// A reply from the partition's holder.
#[derive(Debug)]
pub enum RelayReply {
    /// The response for the client, with the first part of its body.
    Answer {
        /// The response, without its received messages (`take`) and follow-up work, which stay on the instance that
        /// served the call.
        answer: Box<Answer>,
        /// The kind of state (messages or an event stream) that the holder keeps until the response is delivered.
        kept: AnswerHold,
        /// The length of the whole body.
        body_bytes: usize,
    },
    /// The next part of a response body, or the next events of a stream.
    Part(Bytes),
    /// A reply without fields.
    Signal(RelaySignal),
}

/// A reply without fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RelaySignal {
    /// The instance did not start the call. Another instance, or a later attempt, may serve the call.
    NotTaken = 3,
    /// The call is a long poll.
    Waiting = 4,
    /// There is nothing more to report or to send.
    Done = 5,
}

impl RelayVerb {
    /// Encodes a request that has only a verb and a ticket.
    pub fn encode(self, ticket: u64) -> Bytes {
        Writer::request(self, ticket, size_of_val(&ticket)).0.into()
    }

    /// Returns the verb and the ticket of any request.
    pub fn decode(bytes: &[u8]) -> Option<(Self, u64)> {
        Reader(bytes).request()
    }
}

impl<'a> RelayedCall<'a> {
    /// Encodes a call for the instance that holds the partition. The headers are copied unchanged, so that the
    /// receiving instance can verify the signature.
    pub fn encode(ticket: u64, request: &Request<'_>, body: &[u8], may_relay: bool) -> Bytes {
        let mut out = Writer::request(RelayVerb::Call, ticket, HEAD_BYTES + body.len());
        out.0
            .extend([u8::from(may_relay), u8::from(request.is_https == Some(true))]);
        let waited = request.relayed.map_or(0, |relayed| relayed.waited.as_millis());
        out.number(usize::try_from(waited).unwrap_or(usize::MAX));

        let caller = request.relayed.and_then(|relayed| relayed.caller.as_ref());
        out.optional(caller.map(|caller| caller.tenant.to_string()));
        out.optional(caller.map(|caller| caller.access_key_id.as_bytes()));
        out.optional(request.client.map(|address| address.to_string()));

        out.block(request.method);
        out.block(request.path);
        for text in [request.query, request.authority, request.forwarded_host] {
            out.optional(text);
        }

        let is_hidden = request.client == Some(UNKNOWN_ADDRESS);
        out.number(request.headers.0.len() + usize::from(is_hidden));
        for header in request.headers.0 {
            out.block(header.name);
            out.block(header.value);
        }
        if is_hidden {
            out.block(PEER_HEADER);
            out.block(request.requester.address.to_string());
        }

        out.block(body);
        out.0.into()
    }

    /// Decodes a call that [`encode`](Self::encode) wrote.
    pub fn decode(bytes: &'a [u8]) -> Option<Self> {
        let mut fields = Reader(bytes);
        fields.request().filter(|(verb, _)| *verb == RelayVerb::Call)?;
        let may_relay = fields.flag()?;
        let is_https = fields.flag()?;
        let waited = Duration::from_millis(fields.number()? as u64);

        let caller = match (fields.optional_account()?, fields.optional_text()?) {
            (Some(tenant), Some(key)) => Some(Principal {
                tenant,
                access_key_id: key.into(),
                // Grant no scopes for now: this instance looks up the key's real scopes when it admits the request.
                scopes: Some(Arc::from(Vec::new())),
                expires: None,
            }),
            (None, None) => None,
            (Some(_), None) | (None, Some(_)) => return None,
        };

        let client = fields.optional_text()?.map(str::parse::<IpAddr>);
        let mut head = Request {
            client: client.transpose().ok()?,
            method: fields.text()?,
            path: fields.text()?,
            query: fields.optional_text()?,
            authority: fields.optional_text()?,
            forwarded_host: fields.optional_text()?,
            is_https: Some(is_https),
            headers: Headers::default(),
            requester: Client::ANONYMOUS,
            sender: None,
            poll: None,
            relayed: None,
        };

        let mut headers = Vec::new();
        for _ in 0..fields.number()? {
            let name = fields.text()?;
            let value = fields.block()?;
            headers.push(Header { name, value });
        }
        if head.client == Some(UNKNOWN_ADDRESS)
            && let Some(peer) = headers.pop_if(|last| last.name == PEER_HEADER)
        {
            head.requester.address = str::from_utf8(peer.value).ok()?.parse().ok()?;
        }

        Some(Self {
            may_relay,
            body: fields.last_block()?,
            relayed: RelayContext { caller, waited },
            headers,
            head,
        })
    }

    /// Returns the call as a [`Request`] for the API.
    pub fn request(&self) -> Request<'_> {
        Request {
            headers: Headers(&self.headers),
            relayed: Some(&self.relayed),
            ..self.head
        }
    }
}

impl RelayReply {
    /// Encodes a reply with a response and the first `part_bytes` of its body.
    pub fn encode_answer(answer: &Answer, part_bytes: usize) -> Bytes {
        let part = &answer.body[..part_bytes.min(answer.body.len())];
        let mut out = Writer::new(ANSWER, HEAD_BYTES + part.len());
        out.0.push(answer.kept() as u8);
        out.0.extend(answer.status.as_u16().to_le_bytes());

        for text in [
            answer.request_id(),
            answer.content_type,
            answer.action,
            answer.code,
        ] {
            out.block(text);
        }
        out.optional(answer.tenant.map(|account| account.to_string()));

        out.number(answer.more_headers.len());
        for (name, value) in &answer.more_headers {
            out.block(name);
            out.block(value);
        }

        out.number(answer.body.len());
        out.block(part);
        out.0.into()
    }

    /// Encodes a reply with a further part of a body, or with events.
    pub fn encode_part(part: &[u8]) -> Bytes {
        let mut out = Writer::new(PART, size_of::<u32>() + part.len());
        out.block(part);
        out.0.into()
    }

    /// Decodes a reply of any kind.
    pub fn decode(bytes: &Bytes) -> Option<Self> {
        let mut fields = Reader(bytes);
        match fields.kind()? {
            ANSWER => Self::decode_answer(bytes, fields),
            PART => Some(Self::Part(bytes.slice_ref(fields.last_block()?))),
            kind => [RelaySignal::NotTaken, RelaySignal::Waiting, RelaySignal::Done]
                .into_iter()
                .find(|signal| *signal as u8 == kind && fields.0.is_empty())
                .map(Self::Signal),
        }
    }

    fn decode_answer(bytes: &Bytes, mut fields: Reader<'_>) -> Option<Self> {
        let [code] = fields.array::<1>()?;
        let kept = [
            AnswerHold::Nothing,
            AnswerHold::Messages,
            AnswerHold::MessagesToDelete,
            AnswerHold::Events,
        ];
        let kept = kept.into_iter().find(|kept| *kept as u8 == code)?;

        let mut answer = Box::new(Answer {
            status: StatusCode::from_u16(u16::from_le_bytes(fields.array()?)).ok()?,
            request_id: RequestId::parse(fields.text()?)?,
            content_type: label(fields.text()?)?,
            action: label(fields.text()?)?,
            code: label(fields.text()?)?,
            tenant: fields.optional_account()?,
            more_headers: Vec::new(),
            body: Bytes::new(),
            take: None,
            after_response: None,
            request_bytes: 0,
        });

        for _ in 0..fields.number()? {
            let header = (label(fields.text()?)?, fields.text()?.to_owned());
            answer.more_headers.push(header);
        }

        let body_bytes = fields.number()?;
        answer.body = bytes.slice_ref(fields.last_block()?);
        Some(Self::Answer {
            answer,
            kept,
            body_bytes,
        })
    }
}

impl RelaySignal {
    /// Encodes the signal as a reply.
    pub fn encode(self) -> Bytes {
        Writer::new(self as u8, 0).0.into()
    }
}

/// Interns a label (an action, code, content type or header name) from a relayed response as a `&'static str`. The
/// other instance may run another version, with labels that this binary does not contain. Returns `None` for a new
/// label once [`LABELS_MAX`] is reached.
fn label(text: &str) -> Option<&'static str> {
    static LABELS: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    let mut labels = LABELS.lock();
    if !labels.contains(text) && labels.len() < LABELS_MAX {
        labels.insert(Box::leak(Box::<str>::from(text)));
    }
    labels.get(text).copied()
}

struct Writer(Vec<u8>);

impl Writer {
    fn new(kind: u8, field_bytes: usize) -> Self {
        let mut bytes = Vec::with_capacity(2 + field_bytes);
        bytes.extend([kind, VERSION]);
        Self(bytes)
    }

    fn request(verb: RelayVerb, ticket: u64, field_bytes: usize) -> Self {
        let mut out = Self::new(verb as u8, field_bytes);
        out.0.extend(ticket.to_le_bytes());
        out
    }

    fn number(&mut self, number: usize) {
        self.0
            .extend(u32::try_from(number).unwrap_or(u32::MAX).to_le_bytes());
    }

    fn block(&mut self, bytes: impl AsRef<[u8]>) {
        self.number(bytes.as_ref().len());
        self.0.extend_from_slice(bytes.as_ref());
    }

    fn optional(&mut self, bytes: Option<impl AsRef<[u8]>>) {
        self.0.push(u8::from(bytes.is_some()));
        if let Some(bytes) = bytes {
            self.block(bytes);
        }
    }
}

/// A cursor over encoded fields. Every method returns `None` if bytes are missing or invalid.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn kind(&mut self) -> Option<u8> {
        let [kind, version] = self.array::<2>()?;
        (version == VERSION).then_some(kind)
    }

    fn request(&mut self) -> Option<(RelayVerb, u64)> {
        use RelayVerb::{Call, Delivered, IsWaiting, More, Undelivered};
        let kind = self.kind()?;
        let verbs = [Call, IsWaiting, More, Delivered, Undelivered];
        let verb = verbs.into_iter().find(|verb| *verb as u8 == kind)?;
        let ticket = u64::from_le_bytes(self.array()?);
        (verb == Call || self.0.is_empty()).then_some((verb, ticket))
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (array, rest) = self.0.split_first_chunk::<N>()?;
        self.0 = rest;
        Some(*array)
    }

    fn flag(&mut self) -> Option<bool> {
        let [byte] = self.array::<1>()?;
        (byte <= 1).then_some(byte == 1)
    }

    fn number(&mut self) -> Option<usize> {
        usize::try_from(u32::from_le_bytes(self.array()?)).ok()
    }

    fn block(&mut self) -> Option<&'a [u8]> {
        let length = self.number()?;
        let (block, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(block)
    }

    fn last_block(&mut self) -> Option<&'a [u8]> {
        let block = self.block()?;
        self.0.is_empty().then_some(block)
    }

    fn text(&mut self) -> Option<&'a str> {
        str::from_utf8(self.block()?).ok()
    }

    fn optional_text(&mut self) -> Option<Option<&'a str>> {
        if self.flag()? {
            self.text().map(Some)
        } else {
            Some(None)
        }
    }

    fn optional_account(&mut self) -> Option<Option<TenantId>> {
        match self.optional_text()? {
            Some(digits) => TenantId::from_digits(digits).map(Some),
            None => Some(None),
        }
    }
}

#[cfg(test)]
mod tests {
    use wire::Protocol;

    use super::*;
    use crate::Exchange;

    /// A call with ticket 7, field by field as `docs/internals/formats/relay.md` has it.
    const CALL: &[u8] = b"\x01\x01\x07\0\0\0\0\0\0\0\
        \0\x01\xdc\x05\0\0\
        \x01\x0c\0\0\x00000000000042\x01\x03\0\0\0KEY\
        \x01\x03\0\0\0::1\
        \x04\0\0\0POST\x01\0\0\0/\x01\x03\0\0\0a=b\0\0\
        \x01\0\0\0\x04\0\0\0Host\x02\0\0\0h\xff\
        \x02\0\0\0{}";

    #[test]
    fn a_call_keeps_its_bytes() {
        let call = RelayedCall::decode(CALL).unwrap();
        let request = call.request();
        assert_eq!(
            (request.method, request.path, request.query),
            ("POST", "/", Some("a=b"))
        );
        assert_eq!(
            (request.client, request.is_https),
            ("::1".parse().ok(), Some(true))
        );
        assert_eq!(request.headers.values("host").next(), Some(&b"h\xff"[..]));
        let RelayContext { caller, waited } = request.relayed.unwrap();
        let caller = caller.as_ref().unwrap();
        assert_eq!((caller.tenant.as_u64(), &*caller.access_key_id), (42, "KEY"));
        assert!(!caller.may(Some("SendMessage"), "q"));
        assert_eq!(waited.as_millis(), 1_500);
        assert_eq!(RelayedCall::encode(7, &request, call.body, call.may_relay), CALL);
        assert_eq!(RelayVerb::decode(CALL), Some((RelayVerb::Call, 7)));
    }

    #[test]
    fn a_client_behind_an_unlisted_proxy_stays_unknown_and_keeps_the_peer() {
        let call = RelayedCall::decode(CALL).unwrap();
        let mut sent = call.request();
        sent.client = Some(UNKNOWN_ADDRESS);
        sent.requester.address = IpAddr::from([10, 0, 0, 5]);

        let bytes = RelayedCall::encode(7, &sent, b"", false);
        let relayed = RelayedCall::decode(&bytes).unwrap();
        let request = relayed.request();
        assert_eq!(request.client, Some(UNKNOWN_ADDRESS));
        assert_eq!(request.address(), Some(sent.requester.address));
        assert_eq!(request.headers.0.len(), sent.headers.0.len());
    }

    #[test]
    fn a_call_that_is_cut_or_extended_or_of_another_version_is_refused() {
        assert!((0..CALL.len()).all(|length| RelayedCall::decode(&CALL[..length]).is_none()));
        assert!(RelayedCall::decode(&[CALL, &[0][..]].concat()).is_none());
        assert!(RelayedCall::decode(&[&[1, 2][..], &CALL[2..]].concat()).is_none());
    }

    #[test]
    fn an_answer_arrives_with_its_headers_and_the_first_part_of_its_body() {
        let sent = Exchange::new(Protocol::Json, &[]).answer("text/plain", Bytes::from("abcde"));
        let sent = sent.with_header("retry-after", "1");
        let bytes = RelayReply::encode_answer(&sent, 3);
        let Some(RelayReply::Answer {
            answer,
            kept,
            body_bytes,
        }) = RelayReply::decode(&bytes)
        else {
            panic!("no answer: {bytes:?}");
        };
        assert_eq!(
            (&*answer.body, body_bytes, kept),
            (&b"abc"[..], 5, AnswerHold::Nothing)
        );
        assert_eq!(
            (answer.status, answer.action, answer.code),
            (sent.status, sent.action, sent.code)
        );
        assert_eq!(
            answer.headers().collect::<Vec<_>>(),
            sent.headers().collect::<Vec<_>>()
        );
        assert!((0..bytes.len()).all(|length| RelayReply::decode(&bytes.slice(..length)).is_none()));
    }

    #[test]
    fn short_requests_and_replies_keep_their_bytes() {
        assert_eq!(*RelayVerb::Undelivered.encode(1), [5, 1, 1, 0, 0, 0, 0, 0, 0, 0]);
        assert_eq!(
            RelayVerb::decode(&RelayVerb::More.encode(9)),
            Some((RelayVerb::More, 9))
        );
        assert_eq!(*RelayReply::encode_part(b"x"), [2, 1, 1, 0, 0, 0, b'x']);
        assert_eq!(*RelaySignal::NotTaken.encode(), [3, 1]);
        let waiting = RelayReply::decode(&RelaySignal::Waiting.encode());
        assert!(matches!(waiting, Some(RelayReply::Signal(RelaySignal::Waiting))));
    }
}
