//! The task that notifies an endpoint that its subscription was deleted through the `UnsubscribeURL`. The task also
//! removes the `Cancellation` (the record that lets the endpoint restore the subscription) once the record expires.

use std::sync::Arc;
use std::time::Duration;

use broker::BrokerError;
use queue_core::TopicError;
use tokio::time::{Instant, sleep_until};
use topics::Cancellation;

use crate::confirmation::{Notice, attempt};
use crate::hook::Hook;

/// Interval at which the task checks whether the cancellation has expired.
const EXPIRY_CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of attempts to record that the endpoint was notified. If all attempts fail, the next leader notifies
/// the endpoint again.
const STORE_TRIES: usize = 10;

/// Notifies the endpoint if necessary, then runs until the cancellation with this name is undone or expires.
pub(crate) async fn run(hook: Arc<Hook>, name: Box<str>) {
    let broker = &hook.options().broker;
    let current = || {
        let topic = hook.home.topics().get(&hook.topic)?;
        Some((Cancellation::named(&topic, &name)?, topic))
    };

    if current().is_some_and(|(cancellation, _)| !cancellation.is_announced) {
        let settings = || {
            let (Cancellation { mut subscription, .. }, topic) = current()?;
            broker.decrypt_texts(&mut subscription).ok()?;
            Some(hook.settings_of(&topic, subscription.into()))
        };
        let id = broker.new_message_id();
        let mut attempts = 0;
        while let Some(wait) = attempt(&hook, Notice::Unsubscribed, id, &mut attempts, &settings).await {
            sleep_until(Instant::now() + wait).await;
        }

        // Record that the endpoint was notified.
        for _ in 0..STORE_TRIES {
            let Some((mut cancellation, revision)) = current().map(|(found, topic)| (found, topic.revision))
            else {
                return;
            };
            cancellation.is_announced = true;
            // The revision check prevents this write from recreating a cancellation that was undone in the meantime.
            let stored = broker
                .change_topic(&hook.topic, cancellation.store(Some(revision)))
                .await;
            if stored != Err(BrokerError::from(TopicError::Changed)) {
                break;
            }
        }
    }

    // Remove the cancellation once it has expired.
    while let Some(time_left) =
        current().map(|(cancellation, _)| cancellation.time_left(hook.home.time().unwrap_or_default()))
    {
        if time_left.is_zero()
            && let Err(error) = broker
                .change_topic(&hook.topic, Cancellation::forget(name.clone()))
                .await
        {
            tracing::debug!(topic = %hook.topic, %error, "cannot remove an expired cancellation; trying again later");
        }
        sleep_until(Instant::now() + EXPIRY_CHECK_INTERVAL).await;
    }
}
