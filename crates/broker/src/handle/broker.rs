//! The handle that APIs call: one async function for each thing an owner can be asked.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::thread::JoinHandle;
use std::time::Duration;

use job_core::Word;
use journal::JournalError;
use queue_core::{AttributeChange, Command, EnqueueEntry, Enqueued, Handle, MoveTask, QueueError, TaskId};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};
use types::{LogIndex, MessageId, QueueId, QueueKey, QueueName, TenantId, Term, Timestamp, WallTime, limits};

use crate::capacity::room::Writable;
use crate::handle::fetch::{Fetched, fetch};
use crate::handle::take::Take;
use crate::maintenance::process::Work;
use crate::partition::budget::Reserved;
use crate::partition::commit::Committer;
use crate::partition::inbox::Refusal;
use crate::partition::policies::QueuePolicy;
use crate::partition::shared::{BrokerOptions, JournalOpener, Shared, Status};
use crate::protocol::error::{BrokerError, refusal, refusal_of_contents};
use crate::protocol::request::{
    Answer, Input, QueueDescription, QueuePage, Read, Receive, ReceivedMessage, Reply, Request, Taken,
    WaiterId,
};
use crate::protocol::share::Pool;
use crate::store::progress::Progress;

/// How often a node that starts looks whether it has caught up.
const CATCH_UP_LOOK: Duration = Duration::from_millis(100);

/// A handle to the owner of a partition. Clones are cheap and lead to the same owner.
#[derive(Clone)]
pub struct Broker {
    pub(crate) shared: Arc<Shared>,
    last_waiter: Arc<AtomicU64>,
    /// Whether each request starts a commit: its caller is no reactor, which would when it runs out of work.
    pub(crate) kicks: bool,
}

/// What to receive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReceiveOptions {
    /// Most messages to take, 1 to 10.
    pub max: u32,
    /// Seconds for which they stay invisible; the queue's own timeout if `None`.
    pub visibility_timeout_seconds: Option<u32>,
    /// Seconds to wait for a message; the queue's own if `None`.
    pub wait_seconds: Option<u32>,
    /// Names the attempt, so that a FIFO queue can repeat its answer.
    pub attempt: Option<[u8; 16]>,
    /// Who claims them as jobs, and will say what becomes of them; nobody in a plain receive.
    pub worker: Option<Word>,
}

/// Messages received, and the take that gives them back unless their answer is delivered.
#[derive(Debug, Default)]
pub struct Received {
    /// The messages in order; none if the wait ended without one.
    pub messages: Vec<ReceivedMessage>,
    /// The take; `None` if there is no message.
    pub take: Option<Take>,
}

impl fmt::Debug for Broker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Broker")
            .field("status", &self.shared.status())
            .finish_non_exhaustive()
    }
}

impl Broker {
    /// Starts the commit thread, which opens the journal and then serves. `opened` hears how opening went.
    pub fn start(
        options: BrokerOptions,
        opener: JournalOpener,
        opened: impl FnOnce(Result<(), JournalError>) + Send + 'static,
    ) -> std::io::Result<(Self, JoinHandle<()>)> {
        let shared = Arc::new(Shared::new(options));
        let broker = Self {
            shared: shared.clone(),
            last_waiter: Arc::default(),
            kicks: false,
        };
        let run = move || {
            let service = Service(shared);
            match Committer::open(service.0.clone(), opener) {
                Ok(committer) => {
                    service.0.advance(Status::Serving);
                    opened(Ok(()));
                    service.0.run(committer);
                }
                Err(failure) => {
                    service.0.end();
                    opened(Err(failure));
                }
            }
        };
        let thread = std::thread::Builder::new().name("commit".to_owned()).spawn(run)?;
        Ok((broker, thread))
    }

    /// Opens the journal at once, and returns the commit turns as work for a runtime that has one thread for everything,
    /// as a simulation has. Each of its requests has to kick.
    ///
    /// # Errors
    ///
    /// If the journal cannot be opened.
    pub fn open_as_task(options: BrokerOptions, opener: JournalOpener) -> Result<(Self, Work), JournalError> {
        let shared = Arc::new(Shared::new(options));
        let broker = Self {
            shared: shared.clone(),
            last_waiter: Arc::default(),
            kicks: false,
        };
        let service = Service(shared);
        let committer = Committer::open(service.0.clone(), opener)?;
        service.0.advance(Status::Serving);
        let work = async move { service.0.run_as_task(committer).await };
        Ok((broker, Box::pin(work)))
    }

    /// Returns the last applied entry and the hash of the state then, if the owner is there: for tests, since it goes
    /// through the whole state.
    pub fn state_hash(&self) -> Option<(LogIndex, u64)> {
        self.shared.state_hash()
    }

    /// Returns what the broker is doing.
    pub fn status(&self) -> Status {
        self.shared.status()
    }

    /// Returns what the state clock shows, if this node serves as the one that leads.
    pub fn leading_time(&self) -> Option<Timestamp> {
        self.leads().then(|| self.time())?
    }

    /// Returns what the state clock shows, or will show when this node serves again; none before the first turn.
    pub fn time(&self) -> Option<Timestamp> {
        let monotonic = self.shared.options.clock.monotonic();
        self.shared.clock.now(monotonic, self.leads())
    }

    /// Hears what the state clock of the node that leads in this term shows.
    pub fn follow_time(&self, term: Term, at: Timestamp) {
        let request = Request::FollowClock { term, at };
        // Refused only after the owner has ended.
        if self.shared.inbox.push(Input { request, reply: None }).is_ok() {
            self.kick();
        }
    }

    /// Returns what the disk has room for.
    pub fn writable(&self) -> Writable {
        self.shared.room.writable(self.shared.options.clock.monotonic())
    }

    /// Whether a commit turn has been under way for seconds, so that nothing is answered.
    pub fn is_stalled(&self) -> bool {
        let now = self.shared.options.clock.monotonic();
        self.shared.stall.lasted(now).is_some()
    }

    /// Returns how far the start has come with reading the log.
    pub fn progress(&self) -> &Progress {
        &self.shared.progress
    }

    /// Starts a commit on the commit thread if requests wait.
    pub fn kick(&self) {
        self.shared.inbox.kick();
    }

    /// Starts commits, or does them, whenever requests wait and the reactor has run out of other work. A server spawns
    /// it once on its reactors; it never ends.
    pub async fn drive(self) {
        let catching_up = self.for_operators();
        tokio::join!(self.shared.drive(), catching_up.catch_up());
    }

    /// Returns how many requests wait for the commit thread.
    pub fn waiting(&self) -> usize {
        self.shared.inbox.len()
    }

    /// Ends every waiting receive with an empty answer and lets none wait any more. Other requests go on.
    pub async fn end_polls(&self) -> Result<(), BrokerError> {
        self.shared.advance(Status::Stopping);
        self.shared.drain.begin();
        self.done_now(Request::EndPolls).await
    }

    /// Refuses further requests of clients, so that calls which take many of them end, and waits for the outcomes of earlier ones.
    /// Takes can still be given back.
    pub async fn refuse_clients(&self) {
        self.shared.drain.close().await;
    }

    /// Refuses every further request; the commit thread ends when it has answered what it accepted.
    pub fn stop(&self) {
        self.shared.advance(Status::Stopping);
        self.shared.inbox.close();
    }

    /// Waits until the commit thread has ended, in order or by a failure. One caller hears it.
    pub async fn ended(&self) {
        self.shared.ended.notified().await;
    }

    /// Moves the state clock forward, for tests of time.
    pub async fn advance_clock(&self, by: Duration) -> Result<(), BrokerError> {
        match self.shared.options.leader {
            None => self.done_now(Request::AdvanceClock { by }).await,
            Some(_) => self.ask(Request::AdvanceClock { by }).await,
        }
    }

    /// Creates a queue, or finds the one that has this key and these attributes.
    pub async fn create_queue(
        &self,
        key: QueueKey,
        attributes: Vec<AttributeChange>,
        tags: Vec<(Box<str>, Box<str>)>,
    ) -> Result<(), BrokerError> {
        self.ask(Request::create_queue(key, attributes, tags)).await
    }

    /// Deletes a queue.
    pub async fn delete_queue(&self, key: QueueKey) -> Result<(), BrokerError> {
        self.write(key, |queue| Command::DeleteQueue { queue }).await
    }

    /// Changes the attributes that are named.
    pub async fn set_queue_attributes(
        &self,
        key: QueueKey,
        attributes: Vec<AttributeChange>,
    ) -> Result<(), BrokerError> {
        let command = |queue| Command::SetQueueAttributes { queue, attributes };
        self.write(key, command).await
    }

    /// Removes every message of a queue.
    pub async fn purge_queue(&self, key: QueueKey) -> Result<(), BrokerError> {
        self.ask(Request::purge_queue(key)).await
    }

    /// Sets tags of a queue.
    pub async fn tag_queue(&self, key: QueueKey, tags: Vec<(Box<str>, Box<str>)>) -> Result<(), BrokerError> {
        self.write(key, |queue| Command::TagQueue { queue, tags }).await
    }

    /// Takes tags off a queue.
    pub async fn untag_queue(&self, key: QueueKey, keys: Vec<Box<str>>) -> Result<(), BrokerError> {
        self.write(key, |queue| Command::UntagQueue { queue, keys }).await
    }

    /// Starts to move what a dead-letter queue holds.
    pub async fn start_move_task(
        &self,
        source: QueueKey,
        task: TaskId,
        destination: Option<QueueKey>,
        rate: Option<u32>,
    ) -> Result<(), BrokerError> {
        let command = |source| Command::StartMoveTask {
            source,
            task,
            destination,
            rate,
        };
        self.write(source, command).await
    }

    /// Stops a running move task and returns how many messages it moved.
    pub async fn cancel_move_task(&self, source: QueueKey, task: TaskId) -> Result<u64, BrokerError> {
        let command = |source| Command::CancelMoveTask { source, task };
        self.write(source, command).await
    }

    /// Adds messages; each has its own result.
    pub async fn enqueue(
        &self,
        key: QueueKey,
        entries: Vec<EnqueueEntry>,
    ) -> Result<Vec<Result<Enqueued, QueueError>>, BrokerError> {
        self.write(key, |queue| Command::Enqueue { queue, entries }).await
    }

    /// Deletes received messages; each has its own result.
    pub async fn delete(
        &self,
        key: QueueKey,
        handles: Vec<Handle>,
    ) -> Result<Vec<Result<(), QueueError>>, BrokerError> {
        self.write(key, |queue| Command::Delete { queue, handles }).await
    }

    /// Changes how long received messages stay invisible; each has its own result.
    pub async fn change_visibility(
        &self,
        key: QueueKey,
        entries: Vec<(Handle, u32)>,
    ) -> Result<Vec<Result<(), QueueError>>, BrokerError> {
        let command = |queue| Command::ChangeVisibility { queue, entries };
        self.write(key, command).await
    }

    /// Succeeds if the queue exists.
    pub async fn find_queue(&self, key: QueueKey) -> Result<(), BrokerError> {
        self.ask(Request::Read(Read::FindQueue { key })).await
    }

    /// Returns names of a tenant's queues in order.
    pub async fn list_queues(
        &self,
        tenant: TenantId,
        prefix: String,
        after: Option<QueueName>,
        max: usize,
    ) -> Result<QueuePage, BrokerError> {
        if prefix.len() > limits::QUEUE_NAME_BYTES_MAX {
            // Longer than any name: it need not travel to find nothing.
            return Ok(QueuePage::default());
        }
        self.ask(Request::Read(Read::ListQueues {
            tenant,
            prefix,
            after,
            max,
        }))
        .await
    }

    /// Returns a queue's attributes, tags and exact counters.
    pub async fn describe_queue(&self, key: QueueKey) -> Result<QueueDescription, BrokerError> {
        let description: Box<_> = self.ask(Request::Read(Read::DescribeQueue { key })).await?;
        Ok(*description)
    }

    /// Returns names of queues that have this one as their dead-letter queue, in order.
    pub async fn dead_letter_sources(
        &self,
        key: QueueKey,
        after: Option<QueueName>,
        max: usize,
    ) -> Result<QueuePage, BrokerError> {
        let read = Read::ListDeadLetterSources { key, after, max };
        self.ask(Request::Read(read)).await
    }

    /// Returns the move tasks of a queue, the newest first.
    pub async fn move_tasks(&self, source: QueueKey, max: usize) -> Result<Vec<MoveTask>, BrokerError> {
        self.ask(Request::Read(Read::ListMoveTasks { source, max })).await
    }

    /// Takes messages, waiting for the first if asked to. Dropping the future gives back what was taken for it.
    pub async fn receive(&self, key: QueueKey, options: ReceiveOptions) -> Result<Received, BrokerError> {
        self.shared.drain.require_open()?;
        let tenant = key.tenant;
        let receive = Receive {
            waiter: WaiterId::NONE,
            sent_as: WaiterId::NONE,
            key,
            max: options.max,
            visibility_timeout_seconds: options.visibility_timeout_seconds,
            wait: options.wait_seconds.map(|wait| Duration::from_secs(wait.into())),
            attempt: options.attempt,
            worker: options.worker,
        };
        if self.shared.options.leader.is_some() {
            return self.receive_routed(tenant, receive).await;
        }
        let reply = self.receive_own(receive).await?;
        if let Reply::Received(mut taken) = reply {
            let take = self.take_over(tenant, &mut taken, options.attempt.is_some())?;
            self.fetch_for(take, taken).await
        } else {
            Err(refusal(reply))
        }
    }

    /// Takes messages from the owner of this node. Dropping the future gives back what was taken for it.
    pub(crate) async fn receive_own(&self, mut receive: Receive) -> Result<Reply, BrokerError> {
        let waiter = WaiterId(self.last_waiter.fetch_add(1, Ordering::Relaxed));
        receive.waiter = waiter;
        if receive.attempt.is_some() {
            receive.max = self.shared.budget.messages_max(receive.key.tenant, receive.max);
        }
        let reply = self.submit(Request::Receive(receive))?;
        let poll = PendingReceive {
            shared: self.shared.clone(),
            waiter,
            reply: Some(reply),
        };
        poll.await.ok_or(BrokerError::Unknown)
    }

    /// Counts what a request brings as in flight.
    pub(crate) fn reserve(&self, request: &Request) -> Result<Option<Reserved>, BrokerError> {
        let (Some(tenant), bytes @ 1..) = (request.tenant(), request.free_bytes()) else {
            return Ok(None);
        };
        let reserved = self.shared.budget.reserve(tenant, bytes as u64);
        reserved.map(Some).map_err(refusal_of_contents)
    }

    /// Counts the contents of taken messages as in flight. Those for which there is no room go back.
    pub(crate) fn take_over(
        &self,
        tenant: TenantId,
        taken: &mut Vec<Taken>,
        is_repeatable: bool,
    ) -> Result<Take, BrokerError> {
        // From here on an error, or a client that goes, gives everything back.
        let handles = taken.iter().map(|taken| taken.delivery.handle).collect();
        let mut take = Take::new(self.shared.clone(), handles, self.shared.budget.nothing(tenant));
        let length = |taken: &Taken| u64::from(taken.delivery.content_bytes);
        let bytes = |count| taken.iter().take(count).map(length).sum();
        let count = take.shorten(is_repeatable, bytes, Take::count_as)?;
        taken.truncate(count);
        Ok(take)
    }

    /// Reads the contents of a take. Messages that are damaged are left out of the answer.
    pub(crate) async fn fetch_for(&self, mut take: Take, taken: Vec<Taken>) -> Result<Received, BrokerError> {
        let Fetched {
            messages,
            damaged,
            blocked,
        } = fetch(taken, Some(take.reserved())).await?;
        if !damaged.is_empty() {
            self.shared.options.observer.damaged(damaged.len() as u64);
            self.shared
                .options
                .leader
                .iter()
                .for_each(|leader| leader.damaged());
            take.leave_out(&damaged);
            take.leave_out(&blocked);
            self.shared.withhold(damaged);
            self.shared.give_back(blocked.into_iter());
        }
        let take = (!messages.is_empty()).then_some(take);
        Ok(Received { messages, take })
    }

    /// Returns the access policy of a queue, if it has one.
    pub fn policy(&self, key: &QueueKey) -> Option<Arc<QueuePolicy>> {
        self.shared.policies.get(key)
    }

    /// Returns the text of a receipt handle.
    pub fn seal(&self, tenant: TenantId, handle: &Handle) -> String {
        self.shared
            .seals
            .get()
            .map_or_else(String::new, |sealer| sealer.seal(tenant, handle))
    }

    /// Whether every access key is known that operators had created by now. A node that starts, or has just joined, must refuse none for
    /// good.
    pub fn knows_keys(&self) -> Result<(), BrokerError> {
        match self.shared.status() {
            Status::Recovering => Err(BrokerError::Recovering),
            Status::Serving if !self.shared.has_caught_up.load(Ordering::Relaxed) => {
                Err(BrokerError::NoLeader)
            }
            Status::Serving | Status::Stopping | Status::Stopped => Ok(()),
        }
    }

    /// Waits until this node has what the leader has applied by now, once after a start.
    async fn catch_up(&self) {
        while !self.shared.has_caught_up.load(Ordering::Relaxed)
            && let Err(reason) = self.has_caught_up().await
        {
            tracing::debug!(%reason, "this node has not caught up yet");
            sleep_until(Instant::now() + CATCH_UP_LOOK).await;
        }
        self.shared.has_caught_up.store(true, Ordering::Relaxed);
    }

    /// Waits until this node has applied all that the leader has by now.
    pub async fn has_caught_up(&self) -> Result<(), BrokerError> {
        let last = self.ask(Request::Read(Read::LastEntry)).await?;
        self.applied(last).await;
        Ok(())
    }

    /// Waits until everything up to an entry is in force on this node.
    pub(crate) async fn applied(&self, entry: LogIndex) {
        if let Some(leader) = &self.shared.options.leader
            && !self.shared.rights.has_applied(entry)
        {
            leader.hurry();
            self.shared.rights.applied(entry).await;
        }
    }

    /// Whether receipt handles can be told from forged ones. A node that has just joined does not have the key yet, and must
    /// refuse none for good.
    pub fn knows_handles(&self) -> Result<(), BrokerError> {
        match (self.shared.seals.get(), self.shared.status()) {
            (Some(_), _) => Ok(()),
            (None, Status::Recovering) => Err(BrokerError::Recovering),
            (None, Status::Serving | Status::Stopping | Status::Stopped) => Err(BrokerError::NoLeader),
        }
    }

    /// Returns what a receipt handle says, or `None` if this tenant was never given it, or [`Broker::knows_handles`] not.
    pub fn open(&self, tenant: TenantId, text: &str) -> Option<Handle> {
        self.shared.seals.get()?.open(tenant, text)
    }

    /// Returns a new message id.
    pub fn new_message_id(&self) -> MessageId {
        let mut bytes = [0; 16];
        self.shared.options.random.fill(&mut bytes);
        MessageId::from_random(bytes)
    }

    /// Returns the time of day.
    pub fn wall_now(&self) -> WallTime {
        self.shared.options.clock.wall()
    }

    /// Makes a change of a queue.
    pub(crate) async fn write<A: Answer>(
        &self,
        key: QueueKey,
        command: impl FnOnce(QueueId) -> Command,
    ) -> Result<A, BrokerError> {
        self.ask(Request::write(key, command)).await
    }

    /// Asks whoever leads.
    pub(crate) async fn ask<A: Answer>(&self, request: Request) -> Result<A, BrokerError> {
        crate::handle::dry_run::stop_before(&request).await;
        let _reserved = self.reserve(&request)?;
        A::of(self.route(request).await?).map_err(refusal)
    }

    /// Does not count on the caller to be on a reactor, which would start the commit when it runs out of work.
    async fn done_now(&self, request: Request) -> Result<(), BrokerError> {
        let answer = self.submit(request)?;
        self.kick();
        let reply = answer.await.map_err(|_| BrokerError::Unknown)?;
        <()>::of(reply).map_err(refusal)
    }

    /// Asks the owner of this node.
    pub(crate) async fn ask_own(&self, request: Request) -> Result<Reply, BrokerError> {
        // A leader that can only read would pass the probe of `is_answered`.
        let is_probe = matches!(request, Request::Read(Read::ListQueues { max: 0, .. }));
        if is_probe && (self.shared.options.leader.as_ref()).is_some_and(|leader| leader.is_stalled()) {
            return Err(BrokerError::NoLeader);
        }
        // A lost answer: the owner ended while it held the request.
        self.submit(request)?.await.map_err(|_| BrokerError::Unknown)
    }

    fn submit(&self, request: Request) -> Result<oneshot::Receiver<Reply>, BrokerError> {
        match self.shared.status() {
            Status::Recovering => return Err(BrokerError::Recovering),
            Status::Stopped => return Err(BrokerError::Stopping),
            Status::Serving | Status::Stopping => {}
        }
        let (reply, answer) = oneshot::channel();
        match self.shared.inbox.push(Input {
            request,
            reply: Some(reply),
        }) {
            Ok(()) => {
                if self.kicks {
                    self.kick();
                }
                Ok(answer)
            }
            Err(Refusal::Full) => Err(BrokerError::Overloaded),
            Err(Refusal::Share) => Err(BrokerError::Throttled(Pool::Requests)),
            Err(Refusal::Closed) => Err(BrokerError::Stopping),
        }
    }
}

/// Ends the service with the commit thread, however that ends: after a panic nobody may wait for ever.
struct Service(Arc<Shared>);

impl Drop for Service {
    fn drop(&mut self) {
        self.0.end();
    }
}

/// A receive that was submitted. Dropped before its answer, it is cancelled, or undone if it was answered meanwhile.
struct PendingReceive {
    shared: Arc<Shared>,
    waiter: WaiterId,
    reply: Option<oneshot::Receiver<Reply>>,
}

impl Future for PendingReceive {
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

impl Drop for PendingReceive {
    fn drop(&mut self) {
        let Some(mut reply) = self.reply.take() else {
            return;
        };
        // Closed first: an answer that comes later fails to be sent, and the owner undoes it.
        reply.close();
        if let Ok(Reply::Received(messages)) = reply.try_recv() {
            self.shared
                .give_back(messages.iter().map(|message| message.delivery.handle));
            return;
        }
        // Refused only after the owner has ended.
        let request = Request::Cancel { waiter: self.waiter };
        if self.shared.inbox.push(Input { request, reply: None }).is_ok() {
            self.shared.inbox.kick();
        }
    }
}
