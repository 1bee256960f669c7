//! Who answers a request: the owner of this node while it leads, otherwise that of the node that leads.
//!
//! A request goes from the node that was asked to one that leads, and never further. What nobody has taken is tried
//! again for a while at whoever leads then. What may have been taken is not, but for a long poll: nothing of it has
//! reached a client, so it waits on at the next leader, with the time that it has left.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use queue_core::{AttributeChange, Command, JOBS_LEVEL, QueueError};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, timeout};
use tracing::{error, warn};
use types::{LogIndex, NodeId, TenantId};

use crate::handle::broker::{Broker, Received};
use crate::partition::arrival::counting;
use crate::partition::budget::Reserved;
use crate::partition::shared::{Shared, Status};
use crate::protocol::error::{BrokerError, refusal};
use crate::protocol::forward::{
    CONFIRMED_LEVEL, EMPTY_BYTES_MAX, NAMED_LEVEL, REPEATED_LEVEL, RIGHTS_LEVEL, decode_reply,
    decode_request, delivery_bytes_max, encode_reply, encode_request, share_level,
};
use crate::protocol::leader::{ForwardError, Leader};
use crate::protocol::request::{Read, Receive, ReceivedMessage, Reply, Request, Taken, WaiterId};
use crate::protocol::share::Pool;
use crate::store::contents::Held;

/// How long a request is tried again that no node has taken.
const TRY_FOR: Duration = Duration::from_secs(2);
/// The first and the longest pause between two tries.
const PAUSE: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(100);
/// How long an answer of another node is waited for, beside the time that a receive waits.
const PATIENCE: Duration = Duration::from_secs(10);
/// How long a receive waits at most that leaves its time to the queue.
const OWN_WAIT_MAX: Duration = Duration::from_secs(20);

/// The node that has sent a request on.
#[derive(Debug, Clone, Copy)]
pub struct Asker {
    /// `None` if it is this node.
    pub node: Option<NodeId>,
    /// The longest answer that it takes, or that the way to it does.
    pub answer_bytes_max: usize,
    /// Whether it may move clocks, for tests of time.
    pub may_move_clock: bool,
}

/// An answer to another node. Its contents are in flight until the link has sent them: however slow that is, they take no more memory
/// than those for clients of this node.
struct Leaving {
    bytes: Vec<u8>,
    _room: Room,
}

/// What an answer takes of the contents in flight, and of its account's window.
type Room = (Reserved, Option<OwnedSemaphorePermit>);

impl AsRef<[u8]> for Leaving {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// A receive that was sent on to the node that leads. Dropped before its answer has come, it tells the others, of which that
/// node gives back what was taken for it.
struct SentOn<'a> {
    shared: &'a Shared,
    waiter: WaiterId,
}

impl<'a> SentOn<'a> {
    /// Gives a receive a name by which it can be undone.
    fn name(shared: &'a Shared, receive: &mut Receive) -> Self {
        let mut name = [0; 8];
        // Nodes below that do not know which leases were handed out again, under the id of an attempt.
        let needed = match receive.attempt {
            Some(_) => REPEATED_LEVEL,
            None => NAMED_LEVEL,
        };
        if shared.level.load(Ordering::Relaxed) >= needed {
            shared.options.random.fill(&mut name);
        }
        receive.sent_as = WaiterId(u64::from_le_bytes(name));
        Self {
            shared,
            waiter: receive.sent_as,
        }
    }

    /// The answer is here, or there surely is none. Returns the name of the receive, if the node that leads waits to hear that the
    /// client has the answer too.
    fn settled(mut self) -> WaiterId {
        let waiter = std::mem::replace(&mut self.waiter, WaiterId::NONE);
        match self.shared.level.load(Ordering::Relaxed) >= CONFIRMED_LEVEL {
            true => waiter,
            false => WaiterId::NONE,
        }
    }
}

impl Drop for SentOn<'_> {
    fn drop(&mut self) {
        if self.waiter != WaiterId::NONE
            && let Some(leader) = &self.shared.options.leader
        {
            // Also the one that led when it was asked, and may not lead any more.
            let undelivered = Request::Undelivered { waiter: self.waiter };
            leader.tell_all(encode_request(&undelivered).into());
        }
    }
}

/// What was known of rights when a receive came from another node.
struct Checked {
    entry: LogIndex,
    at: Duration,
    wait: Option<Duration>,
}

impl Checked {
    /// A receive that is answered sooner is not asked for again, or endless changes of a policy would starve it.
    const COUNTS_FOR: Duration = Duration::from_millis(250);

    fn now(shared: &Shared, receive: &Receive) -> Self {
        Self {
            entry: shared.rights.last_entry(receive.key.tenant),
            at: shared.options.clock.monotonic(),
            wait: receive.wait,
        }
    }

    /// Returns the answer that makes the other node ask again, if rights have changed while the receive waited. That node may hang, and
    /// then it neither ends a receive that has lost its right nor gives its messages back.
    fn ask_again(&self, shared: &Shared, owner: TenantId) -> Option<Reply> {
        let waited = shared.options.clock.monotonic().saturating_sub(self.at);
        let is_stale = waited >= Self::COUNTS_FOR && shared.rights.last_entry(owner) != self.entry;
        // Without a time of its own, it waits long enough for the messages to come back.
        let wait_left = Some(self.wait.map_or(TRY_FOR, |wait| wait.saturating_sub(waited)));
        (is_stale && self.wait != Some(Duration::ZERO)).then_some(Reply::NotLeader { wait_left })
    }
}

/// Tries that no node has taken.
struct Tries {
    until: Instant,
    pause: Duration,
}

impl Tries {
    fn begin() -> Self {
        Self {
            until: Instant::now() + TRY_FOR,
            pause: PAUSE,
        }
    }

    /// Goes on trying for as long again. The pauses stay as long as they have become: what fails at once each time must not
    /// keep the leader busy.
    fn go_on(&mut self) {
        self.until = Instant::now() + TRY_FOR;
    }

    /// Waits before the next try; an error if there were enough.
    async fn pause(&mut self, shared: &Shared) -> Result<(), BrokerError> {
        if Instant::now() >= self.until {
            return Err(BrokerError::NoLeader);
        }
        // Sooner if this node begins to lead, or ceases to.
        timeout(self.pause, shared.roles.notified())
            .await
            .unwrap_or_default();
        self.pause = (2 * self.pause).min(PAUSE_MAX);
        Ok(())
    }
}

/// What became of a receive at one node.
enum Polled {
    /// With the name of the receive at a node that waits to hear of its client.
    Answered(Reply, WaiterId),
    /// Nobody knows; whatever was taken for it stays hidden for the time of its lease.
    Lost,
    /// No receive waits any more.
    Drained,
}

impl Broker {
    /// Answers a request that another node has sent on, by the owner of this node alone: one that does not lead says so.
    /// Dropping the future cancels a receive and undoes what was taken for it.
    pub fn serve_forwarded<'a>(&'a self, request: &'a [u8], asker: Asker) -> BoxFuture<'a, Bytes> {
        // Boxed, or each crate that awaits it would compile the whole future again.
        Box::pin(self.answer_forwarded(request, asker))
    }

    async fn answer_forwarded(&self, request: &[u8], asker: Asker) -> Bytes {
        let mut room = None;
        let reply = match decode_request(request) {
            Ok(Request::AdvanceClock { .. }) if !asker.may_move_clock => Reply::NotTaken,
            Ok(Request::Receive(receive)) => {
                let answer = self.serve_receive(receive, asker, &mut room).await;
                answer.unwrap_or_else(reply_of)
            }
            Ok(Request::Undelivered { waiter }) => {
                let now = self.shared.options.clock.monotonic();
                let taken = self.shared.forwarded.undelivered(waiter, now);
                self.shared.give_back(taken.into_iter());
                Reply::Done
            }
            Ok(Request::Delivered { waiters }) => {
                let delivered = self.shared.forwarded.delivered(&waiters);
                self.shared.unconfirmed.remove(&delivered);
                Reply::Done
            }
            Ok(Request::Behind) => {
                self.shared.is_follower_behind.store(true, Ordering::Relaxed);
                Reply::Done
            }
            Ok(Request::MemoryLeft { bytes }) => {
                self.shared
                    .follower_memory_left
                    .fetch_min(bytes, Ordering::Relaxed);
                Reply::Done
            }
            Ok(request) => self.serve(request).await.unwrap_or_else(reply_of),
            Err(reason) => {
                error!(%reason, "a request of another node cannot be read");
                Reply::NotTaken
            }
        };
        let level = self.shared.level.load(Ordering::Relaxed);
        let is_unknown = matches!(reply, Reply::Throttled(pool) if level < share_level(pool));
        let reply = if is_unknown { Reply::NotTaken } else { reply };
        let bytes = encode_reply(&reply);
        match room {
            Some(room) => Bytes::from_owner(Leaving { bytes, _room: room }),
            None => bytes.into(),
        }
    }

    /// Whether the owner of this node leads.
    pub fn leads(&self) -> bool {
        self.shared.leads()
    }

    /// Whether whoever leads answers, in the way in which every request goes there. It is waited for as long as for them.
    pub async fn is_answered(&self) -> bool {
        // It belongs to no account, so it waits behind none.
        self.ask::<LogIndex>(Request::Read(Read::LastEntry)).await.is_ok()
    }

    async fn serve(&self, request: Request) -> Result<Reply, BrokerError> {
        if !self.shared.leads() {
            return Err(BrokerError::NoLeader);
        }
        if matches!(request, Request::Release(_)) {
            self.shared.tell(request);
            return Ok(Reply::Done);
        }
        let _reserved = self.reserve(&request)?;
        self.ask_own(request).await
    }

    /// Takes messages for another node, with their contents: as many as the answer can carry.
    async fn serve_receive(
        &self,
        receive: Receive,
        asker: Asker,
        room: &mut Option<Room>,
    ) -> Result<Reply, BrokerError> {
        if !self.shared.leads() {
            return Err(BrokerError::NoLeader);
        }
        let (tenant, sent_as) = (receive.key.tenant, receive.sent_as);
        let is_repeatable = receive.attempt.is_some();
        let checked = Checked::now(&self.shared, &receive);
        let reply = self.receive_own(receive).await?;
        let Reply::Received(mut taken) = reply else {
            return Ok(reply);
        };
        if taken.is_empty() {
            return Ok(Reply::Received(taken));
        }
        let (take, bytes_max) = (
            self.take_over(tenant, &mut taken, is_repeatable)?,
            asker.answer_bytes_max,
        );
        if let Some(again) = checked.ask_again(&self.shared, tenant) {
            return Ok(again);
        }
        let window = self.shared.windows.enter_answer(tenant, asker.node, &taken).await;
        let Received { mut messages, take } = self.fetch_for(take, taken).await?;
        let Some(mut take) = take else {
            return Ok(Reply::Received(Vec::new()));
        };
        let left = messages.split_off(fitting(&messages, bytes_max));
        let left: Vec<_> = left.iter().map(|message| message.delivery.handle).collect();
        take.leave_out(&left);
        self.shared.give_back(left.into_iter());
        if messages.is_empty() {
            warn!(
                bytes_max,
                "a node of an earlier version cannot be sent a message that is so long"
            );
            return Ok(Reply::NotTaken);
        }
        let with_content = |message: ReceivedMessage| Taken {
            delivery: message.delivery,
            content: Held::Memory(message.content),
            file: None,
        };
        let taken = messages.into_iter().map(with_content).collect();
        let reply = match self.shared.level.load(Ordering::Relaxed) >= RIGHTS_LEVEL {
            true => Reply::ReceivedAfter {
                entry: self.shared.rights.last_entry(tenant),
                taken,
            },
            false => Reply::Received(taken),
        };
        // From here on the other node gives back what its client does not get, and says so if it does not get it itself.
        let (handles, contents) = take.handed_over();
        *room = Some((contents, window));
        if sent_as == WaiterId::NONE || self.shared.level.load(Ordering::Relaxed) < CONFIRMED_LEVEL {
            // It does not say whether the answer has arrived.
            self.shared.unconfirmed.remove(&handles);
        }
        if sent_as != WaiterId::NONE {
            let now = self.shared.options.clock.monotonic();
            let undelivered = self.shared.forwarded.answered(sent_as, handles, now);
            self.shared.give_back(undelivered.into_iter());
        }
        Ok(reply)
    }

    /// Has a request answered by whoever leads.
    pub(crate) async fn route(&self, request: Request) -> Result<Reply, BrokerError> {
        let _asked = self.shared.drain.ask()?;
        match &self.shared.options.leader {
            None => self.ask_own(request).await,
            Some(leader) => self.route_boxed(&**leader, request).await,
        }
    }

    /// Boxed, so that the requests of a single node do not carry its timers, and callers in other crates do not compile it again.
    fn route_boxed<'a>(
        &'a self,
        leader: &'a dyn Leader,
        request: Request,
    ) -> BoxFuture<'a, Result<Reply, BrokerError>> {
        Box::pin(self.route_to(leader, request))
    }

    async fn route_to(&self, leader: &dyn Leader, request: Request) -> Result<Reply, BrokerError> {
        let mut tries = Tries::begin();
        loop {
            let reply = if self.shared.leads() {
                self.ask_own(request.clone()).await?
            } else {
                let entered = timeout(PATIENCE, self.shared.windows.enter(&request)).await;
                let _window = entered.map_err(|_| BrokerError::Throttled(Pool::Requests))?;
                self.forward(&request, PATIENCE)
                    .await?
                    .unwrap_or_else(reply_of_loss)
            };
            if !matches!(reply, Reply::NotLeader { .. }) {
                if changes_rights(&request) {
                    leader.spread().await;
                }
                return Ok(reply);
            }
            tries.pause(&self.shared).await?;
        }
    }

    /// Sends a request to another node and reads its answer.
    async fn forward(
        &self,
        request: &Request,
        within: Duration,
    ) -> Result<Result<Reply, ForwardError>, BrokerError> {
        if self.shared.status() == Status::Recovering {
            return Err(BrokerError::Recovering);
        }
        // Once more: it may have waited for its account's window.
        self.shared.drain.require_open()?;
        let Some(leader) = self
            .shared
            .options
            .leader
            .as_ref()
            .filter(|_| !self.shared.inbox.is_closed())
        else {
            return Err(BrokerError::Stopping);
        };
        let receiver = request
            .tenant()
            .filter(|_| matches!(request, Request::Receive(_)));
        let arrival = receiver.map(|tenant| counting(self.shared.budget.clone(), tenant));
        let answer = leader
            .forward(encode_request(request).into(), within, arrival)
            .await;
        if receiver.is_some() && answer.as_ref().is_ok_and(Bytes::is_empty) {
            // The receive is not settled, so its messages go back.
            return Err(BrokerError::Throttled(Pool::Contents));
        }
        let reply = answer.and_then(|bytes| {
            decode_reply(&bytes).map_err(|reason| {
                error!(%reason, "an answer of another node cannot be read");
                ForwardError::Unknown
            })
        });
        Ok(reply.map(|reply| at_level(self.shared.level.load(Ordering::Relaxed), request, reply)))
    }

    /// Takes messages for a client of this node, from whoever leads, over any change of leader.
    pub(crate) async fn receive_routed(
        &self,
        tenant: TenantId,
        mut receive: Receive,
    ) -> Result<Received, BrokerError> {
        let is_long_poll = receive.wait != Some(Duration::ZERO);
        let mut until = receive.wait.map(|wait| Instant::now() + wait);
        let mut tries = Tries::begin();
        loop {
            if !self.shared.leads() && self.shared.seals.get().is_none() {
                if self.shared.status() == Status::Recovering {
                    return Err(BrokerError::Recovering);
                }
                // Nobody could open the handles of what is taken now. The first key comes with the log.
                tries.pause(&self.shared).await?;
                continue;
            }
            receive.wait = until.map(|until| until.saturating_duration_since(Instant::now()));
            match self.poll_once(&receive).await? {
                Polled::Answered(Reply::Received(taken), sent_on) => {
                    return self.handed_on(tenant, &receive, taken, sent_on).await;
                }
                Polled::Answered(Reply::ReceivedAfter { entry, taken }, sent_on) => {
                    let received = self.handed_on(tenant, &receive, taken, sent_on).await?;
                    // Before that nobody here knows whether the client may still have them. If it takes long, they go back.
                    let applied = timeout(TRY_FOR, self.applied(entry)).await;
                    return applied.map(|()| received).map_err(|_| BrokerError::NoLeader);
                }
                Polled::Answered(Reply::NotLeader { wait_left }, _) => {
                    if let Some(left) = wait_left {
                        // It was waiting until now.
                        until = Some(Instant::now() + left);
                        tries.go_on();
                    }
                }
                Polled::Answered(other, _) => return Err(refusal(other)),
                // It is answered at the next leader as it would be to a client that came back at once.
                Polled::Lost if is_long_poll => tries.go_on(),
                Polled::Lost => return Err(BrokerError::Unknown),
                Polled::Drained => return Ok(Received::default()),
            }
            if is_long_poll && until.is_some_and(|until| until <= Instant::now()) {
                return Ok(Received::default());
            }
            tries.pause(&self.shared).await?;
        }
    }

    /// Takes over what was taken for a client of this node.
    async fn handed_on(
        &self,
        tenant: TenantId,
        receive: &Receive,
        mut taken: Vec<Taken>,
        sent_on: WaiterId,
    ) -> Result<Received, BrokerError> {
        self.require_seal(&taken)?;
        let take = self.take_over(tenant, &mut taken, receive.attempt.is_some())?;
        let mut received = self.fetch_for(take, taken).await?;
        if let Some(take) = &mut received.take {
            take.set_sent_on(sent_on);
        }
        Ok(received)
    }

    /// Asks one node for messages.
    async fn poll_once(&self, receive: &Receive) -> Result<Polled, BrokerError> {
        let mut receive = receive.clone();
        if self.shared.leads() {
            let reply = self.receive_own(receive).await?;
            return Ok(Polled::Answered(reply, WaiterId::NONE));
        }
        if self.shared.drain.is_begun() {
            receive.wait = Some(Duration::ZERO);
        }
        receive.max = self.shared.budget.messages_max(receive.key.tenant, receive.max);
        let within = receive.wait.unwrap_or(OWN_WAIT_MAX) + PATIENCE;
        let is_short = receive.wait == Some(Duration::ZERO);
        let sent_on = SentOn::name(&self.shared, &mut receive);
        let request = Request::Receive(receive);
        let answer = tokio::select! {
            answer = self.forward(&request, within) => answer?,
            () = self.shared.drain.begun(), if !is_short => return Ok(Polled::Drained),
        };
        let reply = match answer {
            Ok(reply) => reply,
            Err(ForwardError::Unknown) => return Ok(Polled::Lost),
            Err(loss) => reply_of_loss(loss),
        };
        Ok(Polled::Answered(reply, sent_on.settled()))
    }

    /// Gives messages back whose handles nobody could open: this node does not know the first key yet.
    fn require_seal(&self, taken: &[Taken]) -> Result<(), BrokerError> {
        if taken.is_empty() || self.shared.seals.get().is_some() {
            return Ok(());
        }
        let handles = taken.iter().map(|taken| taken.delivery.handle);
        self.shared.give_back(handles);
        Err(BrokerError::NoLeader)
    }
}

/// Returns what a leader's reply means at a feature level. A leader of an earlier version cannot read a later request, and says of it
/// what it says under overload.
fn at_level(level: u32, request: &Request, reply: Reply) -> Reply {
    if !matches!(reply, Reply::NotTaken) {
        return reply;
    }
    let needed = if let Request::Write(write) = request {
        write.command.level()
    } else {
        let is_claim = matches!(request, Request::Receive(receive) if receive.worker.is_some());
        let is_about_jobs =
            is_claim || matches!(request, Request::Read(Read::Job { .. } | Read::Jobs { .. }));
        if is_about_jobs { JOBS_LEVEL } else { 0 }
    };
    match level < needed {
        true => Reply::Refused(QueueError::LevelTooLow),
        false => reply,
    }
}

/// Whether a request may change what other nodes allow their clients.
fn changes_rights(request: &Request) -> bool {
    let Request::Write(write) = request else {
        return false;
    };
    if let Command::CreateQueue { attributes, .. } | Command::SetQueueAttributes { attributes, .. } =
        &write.command
    {
        let is_policy = |change| {
            matches!(
                change,
                &AttributeChange::Policy(_) | &AttributeChange::PolicyFrom { .. }
            )
        };
        return attributes.iter().any(is_policy);
    }
    matches!(write.command, Command::Operate(_) | Command::DeleteQueue { .. })
}

/// Returns how many of these messages an answer of so many bytes can carry.
fn fitting(messages: &[ReceivedMessage], bytes_max: usize) -> usize {
    let mut bytes = EMPTY_BYTES_MAX;
    let fits = |message: &&ReceivedMessage| {
        bytes += delivery_bytes_max(message.content.len(), message.delivery.claim.is_some());
        bytes <= bytes_max
    };
    messages.iter().take_while(fits).count()
}

fn reply_of_loss(loss: ForwardError) -> Reply {
    match loss {
        ForwardError::Unknown => Reply::Unknown,
        ForwardError::NotSent | ForwardError::NoLeader => Reply::NotLeader { wait_left: None },
    }
}

/// Says to another node why its request was not answered with an outcome.
fn reply_of(refusal: BrokerError) -> Reply {
    match refusal {
        BrokerError::Queue(error) => Reply::Refused(error),
        BrokerError::Overloaded => Reply::NotTaken,
        BrokerError::NoRoom => Reply::NoRoom,
        BrokerError::Throttled(pool) => Reply::Throttled(pool),
        BrokerError::Unknown => Reply::Unknown,
        // Nothing was done: whoever leads next can do it.
        BrokerError::NoLeader | BrokerError::Recovering | BrokerError::Stopping => {
            Reply::NotLeader { wait_left: None }
        }
    }
}

#[cfg(test)]
mod tests {
    use types::QueueKey;

    use super::*;

    #[test]
    fn what_an_earlier_leader_cannot_read_is_no_overload() {
        let key = QueueKey {
            tenant: TenantId::DEV,
            name: "q".parse().unwrap(),
        };
        let of_jobs = Request::Read(Read::Jobs { key: key.clone() });
        let of_queues = Request::Read(Read::FindQueue { key });
        let too_low = Reply::Refused(QueueError::LevelTooLow);
        assert_eq!(at_level(JOBS_LEVEL - 1, &of_jobs, Reply::NotTaken), too_low);
        assert_eq!(at_level(JOBS_LEVEL, &of_jobs, Reply::NotTaken), Reply::NotTaken);
        assert_eq!(at_level(0, &of_queues, Reply::NotTaken), Reply::NotTaken);
        assert_eq!(at_level(0, &of_jobs, Reply::Done), Reply::Done);
    }
}
