//! One attempt to deliver a message: the request, and the decision what happens to the message afterwards.

use std::sync::Arc;
use std::time::Duration;

use broker::{AttemptCount, BrokerError, ReceivedMessage};
use parking_lot::Mutex;
use queue_core::{Delivery, Handle};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep_until};

use crate::account::Slot;
use crate::backoff::{Backoff, FailedRequest};
use crate::concurrency::Response;
use crate::endpoint::{Endpoint, EndpointPermit};
use crate::failure::Failure;
use crate::hook::{Hook, Settings};

/// Retry delay for a message that stays in the queue because it can be neither sent nor dead-lettered.
const KEPT_DELAY: Duration = Duration::from_secs(300);

/// The permits for one request, from the limits of the webhook, the endpoint and the account.
pub(crate) struct RequestPermits {
    pub(crate) webhook: OwnedSemaphorePermit,
    pub(crate) endpoint: EndpointPermit,
    pub(crate) slot: Slot,
}

/// The action to take on a message after a delivery attempt.
enum MessageFate {
    Delete,
    Drop,
    Retry(Duration, AttemptCount),
}

/// The state that the delivery attempts of one webhook share.
pub(crate) struct Deliverer {
    hook: Arc<Hook>,
    endpoint: Arc<Endpoint>,
    backoff: Mutex<Backoff>,
}

impl Deliverer {
    pub(crate) fn new(hook: Arc<Hook>, endpoint: Arc<Endpoint>) -> Self {
        Self {
            hook,
            endpoint,
            backoff: Mutex::default(),
        }
    }

    pub(crate) const fn endpoint(&self) -> &Arc<Endpoint> {
        &self.endpoint
    }

    /// Returns the time until the webhook may send its next request.
    pub(crate) fn wait(&self) -> Duration {
        let now = self.hook.now();
        self.backoff.lock().wait(now).max(self.endpoint.wait(now))
    }

    /// Returns whether the webhook may only send single requests at intervals.
    pub(crate) fn is_paced(&self) -> bool {
        self.backoff.lock().is_paced()
    }

    /// Returns a message to the queue without a request, if it has been tried before and it is the turn of new messages.
    /// Returns whether the message was postponed.
    pub(crate) async fn postpone(&self, delivery: &Delivery) -> Result<bool, BrokerError> {
        if !is_retry(delivery) {
            return Ok(false);
        }
        let Some(delay) = self.backoff.lock().postpone_retry(self.hook.now()) else {
            return Ok(false);
        };

        let fate = MessageFate::Retry(delay, AttemptCount::Uncounted);
        self.store(delivery.handle, fate).await?;
        Ok(true)
    }

    /// Starts a task that makes one delivery attempt. The task continues if the webhook's consumer is stopped.
    pub(crate) fn start(self: &Arc<Self>, message: ReceivedMessage, permits: RequestPermits) {
        self.backoff.lock().record_start(self.hook.now());

        let attempt = Box::pin(self.clone().deliver(message, permits));
        tokio::spawn(self.hook.account.clone().pace(attempt));
    }

    /// Makes one delivery attempt, then deletes the message or schedules the next attempt.
    async fn deliver(self: Arc<Self>, message: ReceivedMessage, permits: RequestPermits) {
        let hook = &self.hook;
        let Some(settings) = hook.settings() else { return };
        let delivery = message.delivery.clone();

        // The slot is held until the result is stored, because a stopping server waits for all slots.
        let RequestPermits {
            webhook: _webhook_permit,
            endpoint: mut endpoint_permit,
            slot,
        } = permits;
        let slot = Arc::new(slot);

        let fate = match hook.notification(&settings, message).await {
            Ok(post) => {
                endpoint_permit.start();
                let began = Instant::now();
                let result = hook.post(&settings, post, &slot).await;

                let latency = began.elapsed();
                endpoint_permit.finish(response(&result, latency));
                self.fate(&delivery, &result, latency)
            }
            Err(error) => {
                hook.options().metrics.webhook_undelivered.increment("kept");
                hook.warn("cannot prepare a webhook request: the message is kept", &error);
                MessageFate::Retry(KEPT_DELAY, AttemptCount::Uncounted)
            }
        };

        if let Err(error) = self.store(delivery.handle, fate).await {
            tracing::debug!(topic = %hook.topic, %error, "cannot store the result of a webhook request: it may be repeated");
        }
    }

    fn fate(&self, delivery: &Delivery, result: &Result<(), Failure>, latency: Duration) -> MessageFate {
        let Err(failure) = result else {
            self.backoff.lock().record_success();
            return MessageFate::Delete;
        };

        // Missing settings may mean that the account has moved to another partition with its messages, so make the
        // message visible at once. If the subscription was deleted instead, its queue is gone too.
        let Some(settings) = self.hook.settings() else {
            return MessageFate::Retry(Duration::ZERO, AttemptCount::Counted);
        };

        match failure {
            Failure::Deferred(_, pause) => {
                MessageFate::Retry(self.defer(delivery, *pause), AttemptCount::Uncounted)
            }
            Failure::Blocked(_) => {
                MessageFate::Retry(self.back_off(delivery, failure, latency), AttemptCount::Uncounted)
            }
            _ if settings.waits_for_receiver() => {
                MessageFate::Retry(self.back_off(delivery, failure, latency), AttemptCount::Counted)
            }
            Failure::Rejected(_) | Failure::ConnectTimeout | Failure::Timeout | Failure::Io(_) => {
                // A webhook with a retry policy follows only that policy, even if it was paced before.
                *self.backoff.lock() = Backoff::default();
                self.follow_policy(&settings, delivery.attempts, failure)
            }
        }
    }

    /// Holds the endpoint for the pause that it has requested, and returns the delay of the message.
    fn defer(&self, delivery: &Delivery, pause: Duration) -> Duration {
        self.endpoint.hold(self.hook.now().plus(pause));

        // A message that is deferred again and again waits longer than the pause, so that other messages get their turn.
        match delivery.receive_count.saturating_sub(delivery.attempts) {
            0 => pause,
            earlier => {
                pause
                    + self
                        .hook
                        .options()
                        .delays
                        .for_message(earlier, self.hook.jitter())
            }
        }
    }

    /// Records the failure of a message that waits for its receiver, and returns the delay of the message.
    fn back_off(&self, delivery: &Delivery, failure: &Failure, latency: Duration) -> Duration {
        let delays = self.hook.options().delays;
        let jitter = self.hook.jitter();

        let request = FailedRequest {
            is_unavailable: failure.is_unavailable(),
            is_retry: is_retry(delivery),
            latency,
        };
        let delay_min = self
            .backoff
            .lock()
            .record_failure(delays, request, self.hook.now(), jitter);
        delays.for_message(delivery.receive_count, jitter).max(delay_min)
    }

    fn follow_policy(&self, settings: &Settings, attempts: u32, failure: &Failure) -> MessageFate {
        let undelivered = &self.hook.options().metrics.webhook_undelivered;
        let policy = &settings.policy;

        let delay = match (
            policy.delay_after(attempts),
            &settings.subscription.dead_letter_queue,
        ) {
            (Some(delay), _) => delay,
            // The next receive moves the message to the dead-letter queue.
            (None, Some(_)) if attempts == policy.retries + 1 => Duration::ZERO,
            (None, Some(_)) => {
                undelivered.increment("kept");
                self.hook.warn(
                    "the dead-letter queue of a webhook is missing or not usable: the message is kept",
                    failure,
                );
                KEPT_DELAY
            }
            (None, None) => {
                undelivered.increment("dropped");
                self.hook.warn(
                    "dropped a message after its last retry: the webhook has no dead-letter queue",
                    failure,
                );
                return MessageFate::Drop;
            }
        };
        MessageFate::Retry(delay, AttemptCount::Counted)
    }

    async fn store(&self, handle: Handle, fate: MessageFate) -> Result<(), BrokerError> {
        let broker = &self.hook.options().broker;
        let queue = self.hook.queue.clone();

        match fate {
            MessageFate::Delete => {
                let results = broker.delete(queue, vec![handle]).await?;
                Ok(results.into_iter().collect::<Result<(), _>>()?)
            }
            MessageFate::Drop => broker.drop_undelivered(queue, handle).await,
            MessageFate::Retry(delay, retry) => {
                // A stored delay has whole seconds, so sleep for a shorter delay here.
                if delay.as_secs() == 0 {
                    sleep_until(Instant::now() + delay).await;
                    return broker.retry_undelivered(queue, handle, 0, retry).await;
                }
                let seconds = delay.as_secs_f64().round() as u32;
                broker.retry_undelivered(queue, handle, seconds, retry).await
            }
        }
    }
}

const fn is_retry(delivery: &Delivery) -> bool {
    delivery.receive_count > 1
}

fn response(result: &Result<(), Failure>, latency: Duration) -> Response {
    match result {
        Ok(()) => Response::Accepted(latency),
        Err(Failure::ConnectTimeout | Failure::Timeout) => Response::Timeout,
        Err(failure) if failure.is_unavailable() => Response::Unavailable,
        Err(_) => Response::Rejected,
    }
}
