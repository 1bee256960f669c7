//! How a receiver sees a published message. Its content is stored once for all queues, so the envelope is written when it is shown.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use md5::{Digest, Md5};
use queue_core::content::{Attribute, AttributeValue};
use queue_core::{Content, PayloadId, Publication, Via};
use serde::Serialize;
use types::{QueueName, WallTime};

/// Who a message is shown to.
#[derive(Debug, Clone, Copy)]
pub struct Recipient<'a> {
    /// The queue that it lies in.
    pub queue: &'a QueueName,
    /// The URL at which the recipient reaches this server, without a slash at its end.
    pub base: &'a str,
    /// Whether it gets no envelope, whatever the subscription says: a worker that claims a job.
    pub is_raw: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Envelope<'a> {
    r#type: &'static str,
    message_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    sequence_number: Option<String>,
    topic_arn: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<&'a str>,
    message: &'a str,
    timestamp: String,
    #[serde(flatten)]
    signed: Option<Signed>,
    #[serde(rename = "UnsubscribeURL")]
    unsubscribe_url: String,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    message_attributes: BTreeMap<&'a str, Typed<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Signed {
    signature_version: String,
    signature: String,
    #[serde(rename = "SigningCertURL")]
    signing_cert_url: String,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Typed<'a> {
    r#type: &'a str,
    value: Cow<'a, str>,
}

/// Returns the stored form that a message would have if it had been sent to its queue. One that was, or cannot be read, stays as it is.
pub fn shown(stored: &Arc<[u8]>, via: Via, payload: PayloadId, to: Recipient<'_>) -> Arc<[u8]> {
    if via == Via::DIRECT {
        return stored.clone();
    }
    let (Ok(mut content), Ok(publication)) = (Content::decode(stored), Publication::decode(stored)) else {
        return stored.clone();
    };
    let wrapped = publication.filter(|_| !via.is_raw() && !to.is_raw);
    let wrapped = wrapped.map(|publication| envelope(&publication, &content, via, payload, to.base));
    if let Some(body) = &wrapped {
        (content.body, content.body_md5) = (body, Md5::digest(body).into());
        content.attributes.clear();
    }
    if !to.queue.is_fifo() {
        content.deduplication_id = None;
        content.group = content
            .group
            .filter(|_| !publication.as_ref().is_some_and(is_fifo));
    }
    content.message_id = via.message_id(content.message_id);
    content.encode().into()
}

fn envelope(
    publication: &Publication<'_>,
    content: &Content<'_>,
    via: Via,
    payload: PayloadId,
    base: &str,
) -> String {
    let (topic_arn, id) = (publication.topic_arn, via.subscription_id(&publication.seed));
    let envelope = Envelope {
        r#type: "Notification",
        message_id: content.message_id.to_string(),
        sequence_number: is_fifo(publication).then(|| sequence_number(payload.sequence())),
        topic_arn,
        subject: publication.subject,
        message: content.body,
        timestamp: timestamp(publication.time),
        signed: (!is_fifo(publication)).then(|| Signed {
            signature_version: publication.signature_version.to_string(),
            signature: BASE64_STANDARD.encode(publication.signature),
            signing_cert_url: certificate_url(base, publication.certificate),
        }),
        unsubscribe_url: format!("{base}/?Action=Unsubscribe&SubscriptionArn={topic_arn}:{id}"),
        message_attributes: content.attributes.iter().map(typed).collect(),
    };
    serde_json::to_string(&envelope).expect("texts always encode")
}

fn typed<'a>(attribute: &Attribute<'a>) -> (&'a str, Typed<'a>) {
    let value = match attribute.value {
        AttributeValue::Text(text) => text.into(),
        AttributeValue::Binary(bytes) => BASE64_STANDARD.encode(bytes).into(),
    };
    (
        attribute.name,
        Typed {
            r#type: attribute.data_type,
            value,
        },
    )
}

fn is_fifo(publication: &Publication<'_>) -> bool {
    publication.topic_arn.ends_with(QueueName::FIFO_SUFFIX)
}

/// Returns a sequence number as SNS shows it: with 20 digits, so that texts sort as numbers do.
pub fn sequence_number(sequence: u64) -> String {
    (10_u128.pow(19) + u128::from(sequence)).to_string()
}

/// Returns the URL of a certificate. That of an unsigned message is well-formed and names none.
pub fn certificate_url(base: &str, id: &str) -> String {
    format!("{base}/SimpleNotificationService-{id:0>32}.pem")
}

/// Returns a time as `2026-11-30T23:59:59.123Z`.
pub fn timestamp(time: WallTime) -> String {
    format!(
        "{}.{:03}Z",
        time.to_rfc3339().trim_end_matches('Z'),
        time.as_millis() % 1_000
    )
}
