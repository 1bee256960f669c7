//! Registers webhooks without a confirmation step, as TinyMQ does. The `webhooks` crate delivers the messages, and
//! checks the addresses at delivery time.

use api_core::{Access, ApiError, Context, Reply};
use http::{StatusCode, Uri};
use queue_core::{Subscription, Topic, TopicStep};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use types::TopicKey;

use super::name::Name;
use super::parameters::{NamedQueue, StatusAnswer, reply};
use super::topic;
use crate::call::{Call, CallParams};
use crate::calls::{EmptyBody, invalid};
use crate::shape::Shape;

const PROTOCOL: &str = "webhook";
/// Maximum length of a webhook's URL, and of a webhook's secret.
const TEXT_BYTES_MAX: usize = 2_048;

const BLOCKED_WARNING: &str = "The address is not public, so its messages wait. To deliver them, add its network to topics.webhook_allow.";

pub(crate) struct AddWebhook;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Webhook {
    url: String,
    /// The key that signs requests. If absent, a registered webhook keeps its secret. An empty text turns signing off.
    secret: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct Registered {
    status: &'static str,
    /// Present if the address is blocked.
    #[serde(skip_serializing_if = "Option::is_none")]
    warning: Option<String>,
}

impl Call for AddWebhook {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/webhook/{topic}";
    const SUMMARY: &'static str = "Adds a webhook that receives each message as a POST, and creates the topic if it is missing: 201. With a secret, requests carry \
        `X-TinyMQ-Signature: sha256=...`, and with a secret `whsec_BASE64` also the headers of Standard Webhooks. \
        A second call changes the secret only if it has one, and `\"\"` turns signing off. The response has a `warning` if the address is blocked.";
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<Webhook, Registered>(&[201]);
    type Body<'a> = Webhook;

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        Webhook { url, secret }: Webhook,
    ) -> Result<Reply, ApiError> {
        let name = Name::in_path(context, params)?;
        let sets_secret = secret.is_some();
        let secret = secret.unwrap_or_default();
        check(&name.topic, &url, &secret)?;

        let topic = topic::open(context, &name, true).await?;
        let scheme = url.split(':').next().unwrap_or_default().to_ascii_lowercase();
        topic::check_subscribe(context, &topic, &scheme, &url)?;
        topics::check_message_size(&topic, PROTOCOL).map_err(|reason| invalid(&reason))?;

        let wanted = subscription(context, url, &secret);
        let (topic, number) = context.publisher.subscribe(&name.topic, &wanted, None).await?;

        let is_blocked = context.options.topics.is_blocked(&wanted.endpoint).await;

        let known = &topic.subscriptions[&number];
        if sets_secret && known.secret != wanted.secret {
            let subscription = Subscription {
                secret: wanted.secret,
                ..Subscription::clone(known)
            };
            context
                .broker
                .change_topic(&name.topic, TopicStep::Update { number, subscription })
                .await?;
        }

        let registered = Registered {
            status: "webhook_registered",
            warning: is_blocked.then(|| BLOCKED_WARNING.to_owned()),
        };
        Ok(reply(context, StatusCode::CREATED, &registered))
    }
}

/// Runs the validations that need no state.
pub(crate) fn check(topic: &TopicKey, url: &str, secret: &str) -> Result<(), ApiError> {
    let is_http = |url: Uri| {
        matches!(url.scheme_str(), Some("http" | "https")) && url.host().is_some_and(|host| !host.is_empty())
    };
    if !url.parse().is_ok_and(is_http) || url.len().max(secret.len()) > TEXT_BYTES_MAX {
        return Err(invalid(
            "A webhook needs an http or https URL. URL and secret can have 2,048 bytes each.",
        ));
    }

    if topics::is_malformed_secret(secret) {
        return Err(invalid(
            "A secret for Standard Webhooks must be whsec_ and standard base64, with nothing before or after it.",
        ));
    }

    if let Some(key) = topics::standard_key(secret)
        && key.len() < topics::STANDARD_KEY_BYTES_MIN
    {
        return Err(invalid(&format!(
            "The key of a whsec_ secret must have at least {} bytes, got {}.",
            topics::STANDARD_KEY_BYTES_MIN,
            key.len()
        )));
    }

    if topic.name.is_fifo() {
        return Err(invalid(
            "A FIFO topic cannot have webhooks, because they do not keep the order.",
        ));
    }
    Ok(())
}

/// Builds the subscription of a webhook. With an empty `secret`, its requests are not signed.
pub(crate) fn subscription(context: &Context<'_>, url: String, secret: &str) -> Subscription {
    Subscription {
        protocol: PROTOCOL.into(),
        endpoint: url.into(),
        owns_queue: true,
        is_raw: true,
        secret: if secret.is_empty() {
            Box::default()
        } else {
            context.options.topics.vault.seal(PROTOCOL, secret)
        },
        principal: (*context.principal.access_key_id).into(),
        address: context.base_url().into(),
        ..Subscription::default()
    }
}

pub(crate) struct RemoveWebhook;

impl Call for RemoveWebhook {
    const METHOD: &'static str = "DELETE";
    const PATH: &'static str = "/webhook/{topic}";
    const SUMMARY: &'static str = "Deletes a webhook and its undelivered messages.";
    const HAS_QUERY: bool = true;
    const UNLISTED_FIELDS: &'static [&'static str] = &["secret"];
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<Webhook, StatusAnswer>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let Webhook { url, .. } = params.options()?;
        let topic = topic::find(context, &Name::in_path(context, params)?).await?;
        let found = webhooks(&topic).find(|(_, known)| *known == url);
        let (number, _) =
            found.ok_or_else(|| ApiError::NotFound("The topic has no webhook with this URL.".to_owned()))?;
        context
            .broker
            .change_topic(&topic.key, TopicStep::Unsubscribe { number })
            .await?;
        Ok(context.reply(&StatusAnswer { status: "deleted" }))
    }
}

pub(crate) struct ShowWebhooks;

impl Call for ShowWebhooks {
    const METHOD: &'static str = "GET";
    const PATH: &'static str = "/api/queues/webhooks";
    const SUMMARY: &'static str =
        "Lists the URLs of a topic's webhooks as an array. `queue` names the topic.";
    const HAS_QUERY: bool = true;
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<NamedQueue, Vec<String>>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let name = Name::new(context, &params.options::<NamedQueue>()?.queue)?;
        let topic = topic::find(context, &name).await?;
        let urls: Vec<_> = webhooks(&topic).map(|(_, url)| url).collect();
        let bytes = urls.iter().map(|url| url.len()).sum();
        Ok(context
            .long_work
            .run(|| Some(name.topic.tenant), bytes, || context.reply(&urls))
            .await)
    }
}

/// Returns the subscription number and the URL of each webhook of a topic.
pub(super) fn webhooks(topic: &Topic) -> impl Iterator<Item = (u32, &str)> {
    let own = topic
        .subscriptions
        .iter()
        .filter(|(_, one)| *one.protocol == *PROTOCOL);
    own.map(|(number, one)| (*number, &*one.endpoint))
}
