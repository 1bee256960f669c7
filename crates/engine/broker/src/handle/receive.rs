//! Receive requests from this node's clients. A receive is sent to the leader, and its messages return to their queue
//! unless the response is delivered.

use std::future::ready;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::future::BoxFuture;
use queue_core::Claimant;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};
use types::{PartitionId, QueueKey, QueueName, TenantId};

use crate::encryption::DecryptError;
use crate::handle::broker::Broker;
use crate::handle::fetch::Form;
use crate::handle::route::{FORWARD_TIMEOUT, RETRY_TIMEOUT, Retries, Route, reply_from_forward_error};
use crate::handle::take::{ReceivedBatch, Take};
use crate::partition::PartitionHandle;
use crate::protocol::{
    BrokerError, ForwardError, Leader, Receive, Reply, Request, TakenMessage, WaiterId, encode_request,
};
use crate::store::HeldContent;

/// Maximum wait of a receive that uses its queue's default wait time.
const DEFAULT_WAIT_MAX: Duration = Duration::from_secs(20);

/// The parameters of a receive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReceiveOptions {
    /// Maximum number of messages: 1 to 10, or up to 100 for a worker.
    pub max: u32,
    /// Visibility timeout in seconds, or `None` for the queue's default.
    pub visibility_timeout_seconds: Option<u32>,
    /// Seconds to wait for a message, or `None` for the queue's default.
    pub wait_seconds: Option<u32>,
    /// Id of the receive attempt, with which a FIFO queue can repeat its response.
    pub attempt: Option<[u8; 16]>,
    /// The worker that claims the messages as jobs and will report their results. `None` in a plain receive.
    pub worker: Option<Claimant>,
}

/// The outcome of sending a receive to one node.
enum PollOutcome {
    /// The node replied. The id is set if the leader expects a delivery confirmation for this receive.
    Answered(Reply, WaiterId),
    /// The reply was lost. Any messages that were taken stay hidden until their leases end.
    Lost,
    /// The server is shutting down, so receives no longer wait.
    Drained,
}

/// The wait deadline and retry state of a receive, kept when the receive is retried at another node or partition.
struct Deadline {
    is_long_poll: bool,
    /// End of the wait, or `None` while the queue's default wait time applies and is unknown here.
    until: Option<Instant>,
    tries: Retries,
}

impl Broker {
    /// Receives messages, waiting for the first one if `options` allow. Dropping the future gives back any messages
    /// that were taken.
    pub async fn receive(
        &self,
        key: QueueKey,
        options: ReceiveOptions,
    ) -> Result<ReceivedBatch, BrokerError> {
        self.receive_from(key, Box::default(), options).await
    }

    /// Receives from the first non-empty queue among `key` and then `others`, which belong to the same account.
    /// [`ReceivedBatch::rank`] identifies that queue. The receive starts before the future is polled.
    pub(super) fn receive_from(
        &self,
        key: QueueKey,
        others: Box<[QueueName]>,
        options: ReceiveOptions,
    ) -> ReceiveFuture<'_> {
        let refused = |error| ReceiveFuture::Boxed(Box::pin(ready(Err(error))));
        self.begin_receive(key, others, options).unwrap_or_else(refused)
    }

    fn begin_receive(
        &self,
        key: QueueKey,
        others: Box<[QueueName]>,
        options: ReceiveOptions,
    ) -> Result<ReceiveFuture<'_>, BrokerError> {
        self.resources().drain.require_open()?;
        if self.lacks_data_keys() {
            // Fail before taking any message, because a receive can move messages to a dead-letter queue.
            self.first().require_state()?;
            return Err(BrokerError::Locked);
        }

        let tenant = key.tenant;
        let receive = Receive {
            waiter: WaiterId::NONE,
            sent_as: WaiterId::NONE,
            key,
            others,
            max: options.max,
            visibility_timeout_seconds: options.visibility_timeout_seconds,
            wait: options.wait_seconds.map(|wait| Duration::from_secs(wait.into())),
            attempt: options.attempt,
            worker: options.worker,
        };

        if !self.is_alone() {
            return Ok(ReceiveFuture::Boxed(self.receive_at_home(receive)));
        }
        Ok(ReceiveFuture::Submitted {
            poll: self.route().submit_receive(receive)?,
            tenant,
            is_repeatable: options.attempt.is_some(),
        })
    }

    /// Receives from the account's partition, following the account if it moves. The future is boxed, so that it does
    /// not enlarge the receives of a single node.
    fn receive_at_home(&self, mut receive: Receive) -> BoxFuture<'_, Result<ReceivedBatch, BrokerError>> {
        Box::pin(async move {
            let tenant = receive.key.tenant;
            let mut deadline = Deadline {
                is_long_poll: receive.wait != Some(Duration::ZERO),
                until: receive.wait.map(|wait| Instant::now() + wait),
                tries: Retries::begin(),
            };

            loop {
                let home = self.held_home(tenant)?;
                let can_be_released = home.id() != PartitionId::FIRST;
                let received = tokio::select! {
                    biased;
                    () = home.released(), if can_be_released => Err(BrokerError::Stopping),
                    received = self.route_in(&home).receive_routed(&mut receive, &mut deadline) => received,
                };

                // Releasing the partition also ends its long polls with an empty response, which can win the race
                // against `released()` above. Report that case as an error too.
                let is_empty = received
                    .as_ref()
                    .is_ok_and(|received| received.messages.is_empty());
                if is_empty && can_be_released && home.is_released() {
                    return Err(home.explain(BrokerError::Stopping));
                }

                if !matches!(received, Err(BrokerError::Moving)) {
                    return received.map_err(|error| home.explain(error));
                }
                self.follow_move(tenant, home.id(), &mut deadline.tries).await?;
            }
        })
    }
}

/// A receive in progress. Thousands of long polls wait at once, so the future that reads contents is allocated only
/// when messages have arrived.
pub(super) enum ReceiveFuture<'a> {
    Submitted {
        poll: PendingReceive<'a>,
        tenant: TenantId,
        is_repeatable: bool,
    },
    Boxed(BoxFuture<'a, Result<ReceivedBatch, BrokerError>>),
}

impl Future for ReceiveFuture<'_> {
    type Output = Result<ReceivedBatch, BrokerError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        loop {
            match &mut *self {
                Self::Boxed(rest) => return rest.as_mut().poll(context),
                Self::Submitted {
                    poll,
                    tenant,
                    is_repeatable,
                } => {
                    let reply = ready!(Pin::new(&mut *poll).poll(context)).ok_or(BrokerError::Unknown)?;
                    let Reply::Received(mut taken) = reply else {
                        return Poll::Ready(Err(reply.into()));
                    };

                    let take = Take::new(poll.partition, *tenant, &mut taken, *is_repeatable)?;
                    *self = Self::Boxed(Box::pin(take.fetch(taken, Form::Plain)));
                }
            }
        }
    }
}

impl<'a> Route<'a> {
    /// Receives from this node's owner. Dropping the future gives back any messages that were taken.
    pub(super) async fn receive_own(self, receive: Receive) -> Result<Reply, BrokerError> {
        let until = receive.wait.map(|wait| Instant::now() + wait);
        let pending = self.submit_receive(receive)?;
        tokio::select! {
            biased;
            reply = pending => reply.ok_or(BrokerError::Unknown),
            () = self.partition.departure(Leader::Own) => {
                // Only the owner knows the queue's default wait time, so fall back to the retry timeout.
                let left = until.map_or(RETRY_TIMEOUT, |until| until.saturating_duration_since(Instant::now()));
                Ok(Reply::NotLeader { wait_left: Some(left) })
            }
        }
    }

    fn submit_receive(self, mut receive: Receive) -> Result<PendingReceive<'a>, BrokerError> {
        let waiter = self.partition.next_waiter();
        receive.waiter = waiter;
        if receive.attempt.is_some() {
            receive.max = self
                .partition
                .resources()
                .contents
                .messages_max(receive.key.tenant, receive.max);
        }
        let reply = self.submit(Request::Receive(receive))?;
        Ok(PendingReceive {
            partition: self.partition,
            waiter,
            reply: Some(reply),
        })
    }

    /// Receives from the leader for a client of this node, retrying across leader changes.
    async fn receive_routed(
        self,
        receive: &mut Receive,
        deadline: &mut Deadline,
    ) -> Result<ReceivedBatch, BrokerError> {
        let tenant = receive.key.tenant;
        let is_long_poll = deadline.is_long_poll;
        let Deadline { until, tries, .. } = deadline;
        self.await_baseline().await?;
        loop {
            if !self.partition.leads() && self.partition.sealer().is_none() {
                // Wait, because receipt handles cannot be signed until their key (the first seal key) arrives with the
                // log.
                tries.pause(self.partition).await?;
                continue;
            }

            receive.wait = until.map(|until| until.saturating_duration_since(Instant::now()));
            match self.poll_once(receive).await? {
                PollOutcome::Answered(Reply::Received(taken), forwarded_as) => {
                    return self.batch_for_client(tenant, receive, taken, forwarded_as).await;
                }
                PollOutcome::Answered(Reply::ReceivedAfter { entry, taken }, forwarded_as) => {
                    let received = self
                        .batch_for_client(tenant, receive, taken, forwarded_as)
                        .await?;
                    // Wait for this entry, because the client's permission can be rechecked only once it is applied. On
                    // timeout, the messages are given back.
                    let applied = timeout(RETRY_TIMEOUT, self.partition.applied(entry)).await;
                    return applied.map(|()| received).map_err(|_| BrokerError::NoLeader);
                }
                PollOutcome::Answered(Reply::NotLeader { wait_left }, _) => {
                    if let Some(left) = wait_left {
                        // The receive was already waiting, so continue with its remaining time.
                        *until = Some(Instant::now() + left);
                        tries.extend_deadline();
                    }
                }
                PollOutcome::Answered(other, _) => return Err(other.into()),
                // Retry at the next leader, just as a client that polled again immediately would.
                PollOutcome::Lost if is_long_poll => tries.extend_deadline(),
                PollOutcome::Lost => return Err(BrokerError::Unknown),
                PollOutcome::Drained => return Ok(ReceivedBatch::default()),
            }

            if is_long_poll && until.is_some_and(|until| until <= Instant::now()) {
                return Ok(ReceivedBatch::default());
            }
            tries.pause(self.partition).await?;
        }
    }

    /// Wraps taken messages in a [`Take`] for a client of this node, and reads and decrypts their contents.
    async fn batch_for_client(
        self,
        tenant: TenantId,
        receive: &Receive,
        mut taken: Vec<TakenMessage>,
        forwarded_as: WaiterId,
    ) -> Result<ReceivedBatch, BrokerError> {
        self.require_seal(&taken)?;
        let take = Take::new(self.partition, tenant, &mut taken, receive.attempt.is_some())?;

        let keyring = &self.partition.resources().keyring;
        let lacks_key = |one: &mut TakenMessage| {
            matches!(&one.content, HeldContent::Memory(stored) if keyring.lacks_key_of(stored))
                || keyring.decrypt_texts(&mut one.delivery.claim) == Err(DecryptError::NoKey)
        };

        if taken.iter_mut().any(lacks_key) {
            // Catch up, because the leader's response arrived before the log entry with the new data key.
            let caught_up = Box::pin(timeout(RETRY_TIMEOUT, self.catch_up())).await;
            caught_up.map_err(|_| BrokerError::NoLeader)??;
        }

        let mut received = take.fetch(taken, Form::Plain).await?;
        if let Some(take) = &mut received.take {
            take.set_forwarded_as(forwarded_as);
        }
        Ok(received)
    }

    /// Sends one receive to the leader, which may be this node.
    async fn poll_once(self, receive: &Receive) -> Result<PollOutcome, BrokerError> {
        let mut receive = receive.clone();
        if self.partition.leads() {
            let reply = self.receive_own(receive).await?;
            let is_left_behind = || self.partition.has_left(Leader::Own) && self.partition.leader().is_none();
            if matches!(reply, Reply::NotLeader { .. }) && is_left_behind() {
                // Give up, because an election would have finished by now. A node whose disk hangs never learns of the
                // new leader.
                return Err(BrokerError::NoLeader);
            }
            return Ok(PollOutcome::Answered(reply, WaiterId::NONE));
        }

        if self.partition.resources().drain.is_begun() {
            receive.wait = Some(Duration::ZERO);
        }
        receive.max = self
            .partition
            .resources()
            .contents
            .messages_max(receive.key.tenant, receive.max);

        let within = receive.wait.unwrap_or(DEFAULT_WAIT_MAX) + FORWARD_TIMEOUT;
        let is_short = receive.wait == Some(Duration::ZERO);
        let forwarded_as = ForwardGuard::name(self.partition, &mut receive);
        let request = Request::Receive(receive);

        let answer = tokio::select! {
            answer = self.forward(&request, within) => answer?,
            () = self.partition.resources().drain.begun(), if !is_short => return Ok(PollOutcome::Drained),
        };

        let reply = match answer {
            Ok(reply) => reply,
            Err(ForwardError::Unknown) => return Ok(PollOutcome::Lost),
            Err(loss) => reply_from_forward_error(loss),
        };
        Ok(PollOutcome::Answered(reply, forwarded_as.settled()))
    }

    /// Returns the messages to their queue and fails if this node lacks the first seal key, which signs receipt
    /// handles.
    fn require_seal(self, taken: &[TakenMessage]) -> Result<(), BrokerError> {
        if taken.is_empty() || self.partition.sealer().is_some() {
            return Ok(());
        }
        let handles = taken.iter().map(|taken| taken.delivery.handle);
        self.partition.give_back(handles);
        Err(BrokerError::NoLeader)
    }
}

/// A guard for a receive that was forwarded to the leader. If dropped before the response arrives, the guard notifies
/// all other nodes, and the node that served the receive gives the messages back.
struct ForwardGuard<'a> {
    partition: &'a PartitionHandle,
    waiter: WaiterId,
}

impl<'a> ForwardGuard<'a> {
    /// Assigns a random id to a receive, with which the leader can undo the receive.
    fn name(partition: &'a PartitionHandle, receive: &mut Receive) -> Self {
        let mut name = [0; 8];
        partition.options().random.fill(&mut name);

        receive.sent_as = WaiterId(u64::from_le_bytes(name));
        Self {
            partition,
            waiter: receive.sent_as,
        }
    }

    /// Disarms the guard, once the response has arrived or the request is known not to have been sent. Returns the
    /// receive's id, with which the delivery is confirmed.
    fn settled(mut self) -> WaiterId {
        std::mem::replace(&mut self.waiter, WaiterId::NONE)
    }
}

impl Drop for ForwardGuard<'_> {
    fn drop(&mut self) {
        if self.waiter != WaiterId::NONE
            && let Some(forwarder) = self.partition.forwarder()
        {
            // Notify all nodes, because the node that served the receive may no longer be the leader.
            let undelivered = Request::Undelivered { waiter: self.waiter };
            forwarder.notify_all(encode_request(&undelivered).into());
        }
    }
}

/// A receive that was submitted to this node's owner. Dropping it cancels the receive, or gives the messages back if
/// the reply has already arrived.
pub(super) struct PendingReceive<'a> {
    partition: &'a Arc<PartitionHandle>,
    waiter: WaiterId,
    reply: Option<oneshot::Receiver<Reply>>,
}

impl Future for PendingReceive<'_> {
    type Output = Option<Reply>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let Some(reply) = &mut self.reply else {
            return Poll::Ready(None);
        };

        let answer = Pin::new(reply).poll(context);
        if answer.is_ready() {
            self.reply = None;
        }
        answer.map(Result::ok)
    }
}

impl Drop for PendingReceive<'_> {
    fn drop(&mut self) {
        let Some(mut reply) = self.reply.take() else {
            return;
        };

        // Close the channel first, so that a later reply fails to send and the owner gives the messages back.
        reply.close();
        if let Ok(Reply::Received(messages)) = reply.try_recv() {
            self.partition
                .give_back(messages.iter().map(|message| message.delivery.handle));
            return;
        }
        self.partition
            .notify_owner(Request::Cancel { waiter: self.waiter });
    }
}
