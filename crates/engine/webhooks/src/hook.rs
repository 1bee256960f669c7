//! One webhook: its current settings, and the construction and sending of its requests.

use std::fmt::Display;
use std::io;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use broker::{Broker, BrokerError, ReceivedMessage};
use bytes::Bytes;
use queue_core::content::AttributeValue;
use queue_core::{Content, Publication, SourceSubscription, Subscription, Topic};
use tokio::time::Instant;
use topics::{Recipient, SigningKey};
use types::{MessageId, QueueKey, Timestamp, TopicKey};

use crate::account::{Account, Slot};
use crate::context::{Context, SenderOptions};
use crate::delivery_policy::DeliveryPolicy;
use crate::failure::Failure;
use crate::signature;
use crate::transport::Post;

/// Protocol name of a webhook that was created through the plain HTTP API. Also the name under which the webhook's
/// secret is encrypted.
const PLAIN: &str = "webhook";
/// The attribute that marks a body as base64-encoded, because the published bytes were not valid text in SQS.
const ENCODED: (&str, AttributeValue<'_>) = ("Holdfast.Encoding", AttributeValue::Text("base64"));

/// A webhook's fixed identity and shared handles. Values that can change are in `Settings`.
#[derive(Debug)]
pub(crate) struct Hook {
    pub(crate) context: Arc<Context>,
    pub(crate) account: Arc<Account>,
    /// Broker handle for the partition that holds the topic. The webhook's tasks end when the account moves to another
    /// partition.
    pub(crate) home: Broker,
    pub(crate) topic: TopicKey,
    pub(crate) number: u32,
    pub(crate) id: MessageId,
    pub(crate) queue: QueueKey,
}

/// The settings of a webhook that can change. The settings are read again for each use.
#[derive(Debug)]
pub(crate) struct Settings {
    pub(crate) subscription: Arc<Subscription>,
    pub(crate) policy: DeliveryPolicy,
    pub(crate) signature_version: u8,
}

impl Settings {
    /// Returns whether a failed message is retried until its retention period ends.
    pub(crate) fn waits_for_receiver(&self) -> bool {
        &*self.subscription.protocol == PLAIN
            && self.subscription.dead_letter_queue.is_none()
            && !self.policy.has_retry_policy
    }
}

impl Hook {
    pub(crate) fn options(&self) -> &SenderOptions {
        &self.context.options
    }

    /// Returns the webhook's current settings, or `None` if the subscription is gone.
    pub(crate) fn settings(&self) -> Option<Settings> {
        let topic = self.home.topics().get(&self.topic)?;
        Some(self.settings_of(&topic, topic.subscriptions.get(&self.number)?.clone()))
    }

    pub(crate) fn settings_of(&self, topic: &Topic, subscription: Arc<Subscription>) -> Settings {
        Settings {
            policy: DeliveryPolicy::from_attributes(
                &topic.attributes,
                &subscription.attributes,
                self.options().retry_delay,
            ),
            signature_version: topics::signature_version(topic),
            subscription,
        }
    }

    /// Returns the topic's ARN in the subscriber's region.
    pub(crate) fn topic_arn(&self, subscription: &Subscription) -> String {
        let region = topics::subscriber_region(subscription, &self.options().region);
        self.options()
            .publisher
            .options()
            .arns(&region)
            .topic(&self.topic)
    }

    /// Returns the start of the URLs in a subscription's envelopes.
    pub(crate) fn base_url<'a>(&'a self, subscription: &'a Subscription) -> &'a str {
        self.options()
            .public_url
            .as_deref()
            .unwrap_or(&subscription.address)
    }

    /// Returns the time of the state clock, which also measures the delays of messages.
    pub(crate) fn now(&self) -> Timestamp {
        self.home.time().unwrap_or_default()
    }

    /// Returns a random number from 0 to 1.
    pub(crate) fn jitter(&self) -> f64 {
        f64::from(self.options().broker.new_message_id().as_bytes()[0]) / 255.0
    }

    /// Returns the key that signs envelopes, and generates it if there is none.
    pub(crate) async fn signing_key(&self) -> Result<Arc<SigningKey>, BrokerError> {
        if let Some(key) = self.options().publisher.signer().known() {
            return Ok(key);
        }

        // Use a separate task, because an account's tasks may be paused and must not hold the signer's lock during a pause.
        let publisher = self.options().publisher.clone();
        let topic = self.topic.clone();
        let key = tokio::spawn(async move { publisher.signer().key(&topic).await });
        key.await.map_err(|_| BrokerError::Stopping)?
    }

    /// Signs a published message again if this server does not have the certificate of its signature. That happens after
    /// a restore into another deployment, and after the signing keys were replaced.
    async fn with_verifiable_signature(&self, stored: Arc<[u8]>) -> io::Result<Arc<[u8]>> {
        let Some(publication) = Publication::decode(&stored).map_err(io::Error::other)? else {
            return Ok(stored);
        };
        let signer = self.options().publisher.signer();
        let certificate = signer.certificate(publication.certificate).await;
        if certificate.map_err(io::Error::other)?.is_some() {
            return Ok(stored);
        }

        let key = self.signing_key().await.map_err(io::Error::other)?;
        let content = Content::decode(&stored).map_err(io::Error::other)?;
        Ok(key.encode_signed(publication, &content).into())
    }

    pub(crate) fn is_suspended(&self) -> bool {
        self.options().verifier.is_suspended(self.topic.tenant)
    }

    /// Returns whether the webhook's secret cannot be decrypted, and logs a warning if so. Messages then stay in the
    /// queue and use up no retries.
    pub(crate) fn is_locked(&self, subscription: &Subscription) -> bool {
        let is_signed = &*subscription.protocol == PLAIN && !subscription.secret.is_empty();
        let is_locked = is_signed && self.options().vault.open(PLAIN, &subscription.secret).is_none();
        if is_locked {
            self.warn(
                "cannot call a webhook: its messages are kept",
                &"its secret was sealed with another auth.seal_key",
            );
        }
        is_locked
    }

    /// Builds the HTTP request for a message from the webhook's queue.
    pub(crate) async fn notification(
        &self,
        settings: &Settings,
        mut message: ReceivedMessage,
    ) -> io::Result<Post> {
        let subscription = &settings.subscription;
        let via = message.delivery.via;
        let is_raw = via.is_raw() || via == SourceSubscription::DIRECT;
        if !is_raw && &*subscription.protocol != PLAIN {
            message.content = self.with_verifiable_signature(message.content).await?;
        }

        let content = Content::decode(&message.content).map_err(io::Error::other)?;
        let replayed = via
            .is_replayed()
            .then(|| ("x-holdfast-replayed", "true".to_owned()));
        if &*subscription.protocol == PLAIN {
            let mut post = self.plain(subscription, &content)?;
            post.headers.extend(replayed);
            return Ok(post);
        }

        let publication = Publication::decode(&message.content).map_err(io::Error::other)?;
        let topic_arn = publication.map_or_else(
            || self.topic_arn(subscription),
            |publication| publication.topic_arn.to_owned(),
        );
        let mut headers = sns_headers(settings, "Notification", content.message_id, &topic_arn);
        headers.push(("x-amz-sns-subscription-arn", format!("{topic_arn}:{}", self.id)));
        if is_raw {
            headers.push(("x-amz-sns-rawdelivery", "true".to_owned()));
        }
        headers.extend(replayed);

        let recipient = Recipient {
            queue: &self.queue.name,
            base: self.base_url(subscription),
            is_raw: false,
        };
        let shown = self.options().publisher.options().shown(
            &message.content,
            via,
            message.delivery.payload,
            recipient,
        );
        let body = Content::decode(&shown)
            .map_err(io::Error::other)?
            .body
            .to_owned()
            .into();

        Ok(Post { headers, body })
    }

    fn plain(&self, subscription: &Subscription, content: &Content<'_>) -> io::Result<Post> {
        let is_encoded = content
            .attributes
            .iter()
            .any(|one| (one.name, one.value) == ENCODED);
        let decoded = is_encoded
            .then(|| BASE64_STANDARD.decode(content.body).ok())
            .flatten();
        let body = Bytes::from(decoded.unwrap_or_else(|| content.body.into()));

        let id = content.message_id.to_string();
        let mut headers = vec![
            ("content-type", "application/json".to_owned()),
            ("user-agent", "Holdfast".to_owned()),
            ("x-holdfast-message-id", id.clone()),
        ];

        if !subscription.secret.is_empty() {
            let secret = self.options().vault.open(PLAIN, &subscription.secret);
            let secret =
                secret.ok_or_else(|| io::Error::other("its secret was sealed with another auth.seal_key"))?;
            let now = self.options().broker.wall_now();
            headers.extend(signature::headers(&secret, &id, now, &body));
        }

        Ok(Post { headers, body })
    }

    /// Sends a request to the webhook's endpoint, and records the result in the metrics.
    pub(crate) async fn post(
        &self,
        settings: &Settings,
        post: Post,
        slot: &Arc<Slot>,
    ) -> Result<(), Failure> {
        let SenderOptions {
            transport, metrics, ..
        } = self.options();

        let began = Instant::now();
        let result = transport.post(&settings.subscription.endpoint, post, slot).await;
        metrics
            .webhook_request
            .observe(u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX));

        let failure = result.as_ref().err();
        metrics
            .webhook_requests
            .increment(failure.map_or("delivered", Failure::label));

        let webhook = (self.topic.tenant.as_u64(), self.topic.name.as_str(), self.number);
        match failure {
            None => metrics.failing_webhooks.record_success(webhook),
            Some(failure) => {
                let now = Instant::now().into_std();
                metrics
                    .failing_webhooks
                    .record_failure(webhook, failure.label(), failure, now);
            }
        }

        result.inspect_err(|failure| self.warn("a webhook request failed", failure))
    }

    /// Logs a warning, unless the same warning was logged recently for the account.
    pub(crate) fn warn(&self, what: &'static str, reason: &dyn Display) {
        if self.account.may_log(what) {
            // Truncate both values: the reason can contain names from the endpoint's certificate, and the full id would
            // let a log reader unsubscribe.
            let reason = format!("{:.300}", reason.to_string());
            let subscription = format!("{:.8}", self.id.to_string());
            tracing::warn!(topic = %self.topic, subscription, reason, "{what}");
        }
    }
}

/// Returns the headers that SNS sends with every request.
pub(crate) fn sns_headers(
    settings: &Settings,
    kind: &str,
    id: MessageId,
    topic_arn: &str,
) -> Vec<(&'static str, String)> {
    let content_type = settings.policy.content_type.as_deref();
    let headers = [
        (
            "content-type",
            content_type.unwrap_or("text/plain; charset=UTF-8"),
        ),
        // The response body is discarded, so any encoding is acceptable.
        ("accept-encoding", "gzip,deflate"),
        ("connection", "Keep-Alive"),
        ("user-agent", "Amazon Simple Notification Service Agent"),
        ("x-amz-sns-message-type", kind),
        ("x-amz-sns-message-id", &id.to_string()),
        ("x-amz-sns-topic-arn", topic_arn),
    ];
    headers.map(|(name, value)| (name, value.to_owned())).into()
}
