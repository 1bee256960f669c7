//! `POST /api/v1/topics/{tenant}/{topic}/webhooks`: adds a plain webhook, which no action of SNS can create.

use std::collections::BTreeMap;

pub(crate) use admin_model::topics::CreateWebhook;
use admin_model::topics::{CreatedWebhook, NewWebhook};
use api_core::ApiCore;
use queue_core::Subscription;
use rest_api::RestApi;
use sns_api::SnsApi;
use topics::{FILTER_POLICY, FILTER_POLICY_SCOPE};

use crate::protocol::refusals::{broken, conflict, refused};
use crate::protocol::rule::Rule;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint, StatusCode};
use crate::state::account_calls::call_sns;
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::resolver::Resolver;
use crate::topics::subscriptions::TopicFinder;

type Strings = BTreeMap<String, String>;

/// The endpoint of the dry run that validates a webhook's attributes. With the webhook's own URL, the dry run could
/// find an existing SNS subscription.
const DRY_RUN_URL: &str = "https://webhook.invalid/";

impl Endpoint for CreateWebhook {
    const SUMMARY: &'static str = "Adds a plain webhook to a topic; needs the right to read bodies";
    const STATUS: StatusCode = StatusCode::CREATED;
    const ACCESS: Access = Access::Operator;
    type Services = (TopicFinder, Resolver, ApiCore, RestApi, SnsApi, AuditLog);

    async fn run(
        (topic_finder, resolver, core, rest, sns, audit): &Self::Services,
        call: Call<Self>,
    ) -> Result<CreatedWebhook, AdminAnswer> {
        let context = &call.context;
        context.caller.require_bodies()?;

        let NewWebhook {
            url,
            secret,
            attributes,
        } = call.body;
        let (topic, _) = topic_finder.topic(&context.caller, &call.path, None).await?;
        let key = topic.key.clone();
        let topic_arn = key.arn(&core.options().region);

        resolver
            .reject_queue_url(context, key.tenant, &url, "/url")
            .await?;

        let read = rest.read_webhook(&key, &context.host, &url, &secret);
        let mut wanted = read.map_err(|error| {
            let rule = if topics::is_malformed_secret(&secret) {
                Rule::new("webhook_secret").at("/secret")
            } else {
                Rule::new("webhook_url").at("/url")
            };
            broken(&rule, error.to_string(), "the webhook is not valid", "correct it")
        })?;
        if topic.find(&wanted).is_some() {
            return Err(conflict(
                "conflict",
                "the webhook exists".to_owned(),
                "the topic already has a plain webhook with this URL".to_owned(),
                "edit that webhook, or remove it first",
            )
            .with_rule(&Rule::new("webhook_exists").at("/url")));
        }

        // Validate first, so that a rejected attribute leaves no webhook behind.
        call_sns(
            sns,
            context,
            key.tenant,
            "DryRun",
            &dry_run(&topic_arn, &attributes),
        )
        .await?;

        copy_filter(&attributes, &mut wanted);
        let subscribed = core.publisher().subscribe(&key, &wanted, None).await;
        let (topic, number) = subscribed.map_err(|error| refused(&error))?;
        let arn = format!("{topic_arn}:{}", topic.subscription_id(number));

        let note = AuditNote {
            action: "webhook.create",
            target: &format!("{}/{}", key.tenant, key.name.as_str()),
            detail: &broker::receiver_name(&wanted),
        };
        audit.note(&context.caller, note).await?;

        if !attributes.is_empty() {
            let mut input = attribute_entries(&attributes);
            input.insert("SubscriptionArn".to_owned(), arn.clone());
            call_sns(sns, context, key.tenant, "SetSubscriptionAttributes", &input).await?;
        }
        Ok(CreatedWebhook { arn })
    }
}

/// Returns the input of a dry run that subscribes an HTTPS endpoint with these attributes.
fn dry_run(topic_arn: &str, attributes: &Strings) -> Strings {
    let input = form_urlencoded::Serializer::new(String::new())
        .append_pair("TopicArn", topic_arn)
        .append_pair("Protocol", "https")
        .append_pair("Endpoint", DRY_RUN_URL)
        .extend_pairs(attribute_entries(attributes))
        .finish();

    Strings::from([
        ("Call".to_owned(), "Subscribe".to_owned()),
        ("Input".to_owned(), input),
    ])
}

/// Encodes attributes as parameters of the Query protocol.
fn attribute_entries(attributes: &Strings) -> Strings {
    let mut entries = Strings::new();
    for (number, (name, value)) in (1..).zip(attributes) {
        entries.insert(format!("Attributes.entry.{number}.key"), name.clone());
        entries.insert(format!("Attributes.entry.{number}.value"), value.clone());
    }
    entries
}

/// Copies the filter into a new subscription, so that no message passes before the other attributes are set.
fn copy_filter(attributes: &Strings, subscription: &mut Subscription) {
    for name in [FILTER_POLICY, FILTER_POLICY_SCOPE] {
        if let Some(value) = attributes.get(name)
            && !matches!(value.trim(), "" | "{}")
        {
            subscription.attributes.insert(name.into(), value.as_str().into());
        }
    }
}
