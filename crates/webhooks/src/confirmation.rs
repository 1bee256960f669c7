//! Asks an endpoint to confirm its subscription. That it was asked is not stored, so each new leader asks again.

use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use broker::BrokerError;
use serde_json::Value;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use topics::SigningKey;
use types::MessageId;

use crate::hook::{Hook, Settings};
use crate::transport::Post;

const TYPE: &str = "SubscriptionConfirmation";
/// The wait while the account is suspended or the signing key is not available.
const PAUSE: Duration = Duration::from_secs(1);

/// Sends a confirmation, with retries, for each revision of a subscription. Returns when it is no longer pending.
pub(crate) async fn wait_for_confirmation(hook: &Hook, changed: &Notify) {
    let pending = || {
        hook.settings()
            .map(|now| now.subscription)
            .filter(|now| now.is_pending)
            .map(|now| now.revision)
    };
    while let Some(revision) = pending() {
        let (id, mut attempts, mut due) = (hook.options().broker.new_message_id(), 0, Some(Instant::now()));
        while pending() == Some(revision) {
            match due {
                None => changed.notified().await,
                Some(at) if timeout_at(at, changed.notified()).await.is_ok() => {}
                Some(_) => {
                    due = attempt(hook, id, &mut attempts)
                        .await
                        .map(|wait| Instant::now() + wait)
                }
            }
        }
    }
}

/// Makes one attempt, and returns the wait before the next if there is to be one.
async fn attempt(hook: &Hook, id: MessageId, attempts: &mut u32) -> Option<Duration> {
    let slot = Arc::new(hook.account.slot().await);
    let key = signing_key(hook)
        .await
        .inspect_err(|error| hook.warn("cannot sign a subscription confirmation", error));
    let (Ok(key), false) = (key, hook.is_suspended()) else {
        return Some(PAUSE);
    };
    let settings = hook.settings().filter(|now| now.subscription.is_pending)?;
    *attempts += 1;
    match hook
        .post(&settings, request(hook, &settings, id, &key), &slot)
        .await
    {
        Ok(()) => None,
        Err(_) => settings.policy.delay_after(*attempts),
    }
}

async fn signing_key(hook: &Hook) -> Result<Arc<SigningKey>, BrokerError> {
    if let Some(key) = hook.context.signing_key.get() {
        return Ok(key.clone());
    }
    // In a task of its own: the tasks of an account may be paused, and must not hold the signer's lock then.
    let (publisher, topic) = (hook.options().publisher.clone(), hook.topic.clone());
    let key = tokio::spawn(async move { publisher.signer().key(&topic).await });
    let key = key.await.map_err(|_| BrokerError::Stopping)??;
    Ok(hook.context.signing_key.get_or_init(|| key).clone())
}

fn request(hook: &Hook, settings: &Settings, id: MessageId, key: &SigningKey) -> Post {
    let (arn, base) = (
        hook.topic.arn(&hook.options().region),
        &settings.subscription.address,
    );
    let token = String::from_utf8_lossy(&settings.subscription.secret);
    let message = format!(
        "You have chosen to subscribe to the topic {arn}.\n\
         To confirm the subscription, visit the SubscribeURL included in this message."
    );
    let mut fields = vec![
        ("Message", message),
        ("MessageId", id.to_string()),
        (
            "SubscribeURL",
            format!("{base}/?Action=ConfirmSubscription&TopicArn={arn}&Token={token}"),
        ),
        ("Timestamp", topics::timestamp(hook.options().broker.wall_now())),
        ("Token", token.into_owned()),
        ("TopicArn", arn),
        ("Type", TYPE.to_owned()),
    ];
    let signature = key.sign(
        settings.signature_version,
        fields.iter().map(|(name, value)| (*name, &**value)),
    );
    fields.extend([
        ("SignatureVersion", settings.signature_version.to_string()),
        ("Signature", BASE64_STANDARD.encode(signature)),
        ("SigningCertURL", topics::certificate_url(base, &key.certificate)),
    ]);
    Post {
        headers: hook.sns_headers(settings, TYPE, id),
        body: Value::from_iter(fields).to_string().into(),
    }
}
