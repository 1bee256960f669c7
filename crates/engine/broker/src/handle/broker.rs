//! [`Broker`], the handle that the APIs call. It has one async method for each request that a partition's owner serves.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;
use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use journal::JournalError;
use queue_core::{
    AttributeChange, Command, EnqueueEntry, EnqueuedMessage, Handle, LeaseChange, MoveTask, QueueError,
    TaskId,
};
use types::{
    LogIndex, MessageId, PartitionId, QueueId, QueueKey, QueueName, TenantId, Term, Timestamp, WallTime,
    limits,
};

use crate::capacity::WriteScope;
use crate::handle::forwarded::ForwardingNode;
use crate::handle::route::Route;
use crate::handle::table::Table;
use crate::maintenance::Work;
use crate::partition::{
    BrokerOptions, Driver, JournalOpener, PartitionHandle, QueuePolicy, Resources, Status,
};
use crate::protocol::{Answer, BrokerError, QueueDescription, QueuePage, ReadRequest, Request};
use crate::store::Progress;

/// A handle to the partitions of a process. Clones are cheap and share the same partitions.
///
/// Each call is routed to one partition:
/// - A call that names an account goes to that account's partition.
/// - An operator's change goes to the first partition.
/// - Any other call, such as [`Broker::state`], [`Broker::topics`] or a forwarded request, goes to the handle's own
///   partition. That is the first partition, unless the handle came from [`Broker::in_partition`].
#[derive(Clone)]
pub struct Broker {
    table: Arc<Table>,
    /// The partition that serves calls which name no account. `None` means the first partition.
    other: Option<Arc<Driver>>,
    /// Whether each request wakes the commit thread. This is needed if the caller is not a reactor, because only a
    /// reactor starts a commit when it becomes idle.
    kicks: bool,
}

impl fmt::Debug for Broker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Broker")
            .field("status", &self.status())
            .finish_non_exhaustive()
    }
}

impl Broker {
    /// Starts a broker with one partition. The commit thread opens the journal, calls `opened` with the result, and
    /// then serves requests.
    pub fn start(
        options: BrokerOptions,
        opener: JournalOpener,
        opened: impl FnOnce(Result<(), JournalError>) + Send + 'static,
    ) -> io::Result<(Self, JoinHandle<()>)> {
        let broker = Self::new(options);
        let thread = broker.driver().clone().spawn(opener, opened)?;
        Ok((broker, thread))
    }

    /// Opens the journal immediately, and returns the commit loop as a future instead of starting a thread.
    ///
    /// This is for single-threaded runtimes such as a simulation. Every request must wake the commit loop: see
    /// [`BrokerOptions::kick_on_push`].
    pub fn open_as_task(options: BrokerOptions, opener: JournalOpener) -> Result<(Self, Work), JournalError> {
        let broker = Self::new(options);
        let work = broker.driver().clone().open_as_task(opener)?;
        Ok((broker, work))
    }

    fn new(options: BrokerOptions) -> Self {
        Self {
            table: Arc::new(Table::new(options)),
            other: None,
            kicks: false,
        }
    }

    /// Returns a copy of this handle whose calls without an account go to `driver`'s partition.
    pub(super) fn with_driver(&self, driver: Arc<Driver>) -> Self {
        Self {
            table: self.table.clone(),
            other: (driver.handle().id() != PartitionId::FIRST).then_some(driver),
            kicks: self.kicks,
        }
    }

    /// Returns a handle whose requests wake the commit thread themselves, instead of relying on a reactor to start the
    /// commit.
    #[must_use]
    pub fn for_operators(&self) -> Self {
        Self {
            kicks: true,
            ..self.clone()
        }
    }

    pub(super) fn table(&self) -> &Table {
        &self.table
    }

    pub(super) fn resources(&self) -> &Resources {
        &self.table.resources
    }

    pub(super) fn first(&self) -> &PartitionHandle {
        self.table.first.handle()
    }

    /// Returns the driver of this handle's partition.
    pub(crate) fn driver(&self) -> &Arc<Driver> {
        self.other.as_ref().unwrap_or(&self.table.first)
    }

    /// Returns this handle's partition.
    pub(crate) fn own(&self) -> &PartitionHandle {
        self.driver().handle()
    }

    /// Returns the route to this handle's partition.
    pub(super) fn route(&self) -> Route<'_> {
        self.route_in(self.driver().handle())
    }

    pub(super) fn route_in<'a>(&self, partition: &'a Arc<PartitionHandle>) -> Route<'a> {
        Route {
            partition,
            kicks: self.kicks,
        }
    }

    /// Returns whether there is only one partition and one node, in which case requests are neither routed nor retried.
    pub(super) fn is_alone(&self) -> bool {
        self.other.is_none() && self.first().forwarder().is_none() && !self.is_partitioned()
    }

    /// Returns the index of the last applied entry and the state's hash, or `None` if the partition is not running.
    /// This reads the whole state, so it is meant for tests.
    pub fn state_hash(&self) -> Option<(LogIndex, u64)> {
        let mut guard = self.driver().between_turns();
        let (owner, _) = guard.as_mut()?.parts();
        Some((owner.index(), owner.partition().state_hash()))
    }

    /// Returns the lifecycle status of this handle's partition.
    pub fn status(&self) -> Status {
        self.own().status()
    }

    /// Returns whether this node is the partition's leader.
    pub fn leads(&self) -> bool {
        self.own().leads()
    }

    /// Returns whether the leader responds to a probe. The probe has the same route and timeout as any other request.
    pub async fn is_answered(&self) -> bool {
        let answer = self
            .send_request::<QueuePage>(Request::Read(ReadRequest::PROBE))
            .await;
        answer.is_ok()
    }

    /// Serves a request that another node has forwarded. The request is never forwarded again: a follower returns
    /// [`Reply::NotLeader`](crate::Reply::NotLeader).
    ///
    /// Dropping the future cancels a receive, and gives back any messages that the receive took.
    pub fn serve_forwarded<'a>(&'a self, request: &'a [u8], asker: ForwardingNode) -> BoxFuture<'a, Bytes> {
        // Box the future, so that each crate that awaits it does not compile it again.
        Box::pin(self.route().answer_forwarded(request, asker))
    }

    /// Returns the state clock's time if this node is the leader.
    pub fn leading_time(&self) -> Option<Timestamp> {
        self.leads().then(|| self.time())?
    }

    /// Returns the state clock's time, or the time at which the clock will resume when this node serves again. Returns
    /// `None` before the first commit turn.
    pub fn time(&self) -> Option<Timestamp> {
        self.own().time()
    }

    /// Records the state clock's time as reported by the leader of `term`.
    pub fn follow_time(&self, term: Term, at: Timestamp) {
        self.own().notify_owner(Request::FollowClock { term, at });
    }

    /// Returns the kinds of write for which the disk has enough free space.
    pub fn writable(&self) -> WriteScope {
        self.own().writable()
    }

    /// Returns whether the current commit turn has been running for 3 seconds or more. The partition serves no requests
    /// during such a stall.
    pub fn is_stalled(&self) -> bool {
        self.own().is_stalled()
    }

    /// Returns the progress of reading the log at startup.
    pub fn progress(&self) -> &Progress {
        self.own().progress()
    }

    /// Returns how many requests wait for a commit thread.
    pub fn waiting(&self) -> usize {
        let drivers = self.table.drivers();
        drivers.iter().map(|driver| driver.handle().inbox().len()).sum()
    }

    /// Ends every long poll with an empty response, and prevents new receives from waiting. Other requests are still
    /// served.
    pub async fn end_polls(&self) -> Result<(), BrokerError> {
        self.first().advance(Status::Stopping);
        self.resources().drain.begin();

        // Do not wait for the other partitions: one may still be loading, or its storage may hang.
        for driver in self.table.drivers().iter().skip(1) {
            driver.handle().notify_owner(Request::EndPolls);
        }

        // Wake the commit thread explicitly, because the caller may not be running on a reactor.
        let first = Route {
            partition: self.table.first.handle(),
            kicks: true,
        };
        Ok(<()>::from_reply(
            first.send_to_local_owner(Request::EndPolls).await?,
        )?)
    }

    /// Waits until [`Broker::end_polls`] is called.
    pub async fn polls_ended(&self) {
        self.resources().drain.begun().await;
    }

    /// Rejects new client requests, and waits for the outcomes of earlier requests. A call that consists of many
    /// requests fails at its next request. Received messages can still be returned to their queues.
    pub async fn refuse_clients(&self) {
        self.resources().drain.close().await;
    }

    /// Rejects every new request. Each commit thread exits once it has responded to the requests that it accepted.
    pub fn stop(&self) {
        // Stop the first partition first, because that prevents any further partition from being added.
        self.first().stop();
        self.table
            .drivers()
            .iter()
            .for_each(|driver| driver.handle().stop());
    }

    /// Waits until a commit thread exits, cleanly or by a failure. The exit of a partition that this process has
    /// released does not count. Only one waiting caller is woken.
    pub async fn ended(&self) {
        self.resources().ended.notified().await;
    }

    /// Moves the state clock and the schedules of every partition forward, for tests of time.
    pub async fn advance_clock(&self, by: Duration) -> Result<(), BrokerError> {
        let broker = self.for_operators();
        let placement = self.placement();
        let ready: Vec<_> = placement.ids().filter(|id| placement.is_ready(*id)).collect();

        for id in ready {
            <()>::from_reply(Box::pin(broker.send_to_partition(id, Request::AdvanceClock { by })).await?)?;
        }

        let advanced = &self.resources().advanced_millis;
        advanced.fetch_add(by.as_millis() as u64, Ordering::Relaxed);
        Ok(())
    }

    /// Creates a queue. Also succeeds if a queue with this key and these attributes already exists.
    pub async fn create_queue(
        &self,
        key: QueueKey,
        attributes: Vec<AttributeChange>,
        tags: Vec<(Box<str>, Box<str>)>,
    ) -> Result<(), BrokerError> {
        self.send_request(Request::create_queue(key, attributes, tags))
            .await
    }

    /// Deletes a queue.
    pub async fn delete_queue(&self, key: QueueKey) -> Result<(), BrokerError> {
        self.write(key, |queue| Command::DeleteQueue { queue }).await
    }

    /// Changes the given attributes of a queue, and leaves the others as they are.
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
        self.send_request(Request::purge_queue(key)).await
    }

    /// Sets tags of a queue.
    pub async fn tag_queue(&self, key: QueueKey, tags: Vec<(Box<str>, Box<str>)>) -> Result<(), BrokerError> {
        self.write(key, |queue| Command::TagQueue { queue, tags }).await
    }

    /// Removes tags from a queue.
    pub async fn untag_queue(&self, key: QueueKey, keys: Vec<Box<str>>) -> Result<(), BrokerError> {
        self.write(key, |queue| Command::UntagQueue { queue, keys }).await
    }

    /// Starts a task that moves messages out of a dead-letter queue.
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

    /// Adds messages to a queue, and returns one result for each entry.
    pub async fn enqueue(
        &self,
        key: QueueKey,
        entries: Vec<EnqueueEntry>,
    ) -> Result<Vec<Result<EnqueuedMessage, QueueError>>, BrokerError> {
        self.write(key, |queue| Command::Enqueue { queue, entries }).await
    }

    /// Deletes received messages, and returns one result for each receipt handle.
    pub async fn delete(
        &self,
        key: QueueKey,
        handles: Vec<Handle>,
    ) -> Result<Vec<Result<(), QueueError>>, BrokerError> {
        self.write(key, |queue| Command::Delete { queue, handles }).await
    }

    /// Changes the visibility timeouts of received messages, and returns one result for each entry.
    pub async fn change_visibility(
        &self,
        key: QueueKey,
        entries: Vec<(Handle, u32)>,
    ) -> Result<Vec<Result<(), QueueError>>, BrokerError> {
        let command = |queue| Command::ChangeVisibility { queue, entries };
        self.write(key, command).await
    }

    /// Renews leases or undoes their receives, as [`Command::ChangeLeases`] describes, and returns one result for each
    /// entry.
    pub async fn change_leases(
        &self,
        key: QueueKey,
        lease_seconds: u32,
        entries: Vec<(Handle, u32)>,
    ) -> Result<Vec<Result<(), QueueError>>, BrokerError> {
        let change = LeaseChange {
            lease_seconds,
            entries,
        };
        self.write(key, |queue| Command::ChangeLeases { queue, change })
            .await
    }

    /// Succeeds if the queue exists.
    pub async fn find_queue(&self, key: QueueKey) -> Result<(), BrokerError> {
        self.send_request(Request::Read(ReadRequest::FindQueue { key }))
            .await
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
            // No queue name can match, so skip the request.
            return Ok(QueuePage::default());
        }

        self.send_request(Request::Read(ReadRequest::ListQueues {
            tenant,
            prefix,
            after,
            max,
        }))
        .await
    }

    /// Returns a queue's attributes, tags and exact counters.
    pub async fn describe_queue(&self, key: QueueKey) -> Result<QueueDescription, BrokerError> {
        let description: Box<_> = self
            .send_request(Request::Read(ReadRequest::DescribeQueue { key }))
            .await?;
        Ok(*description)
    }

    /// Returns the names of the queues that use `key` as their dead-letter queue, in order.
    pub async fn dead_letter_sources(
        &self,
        key: QueueKey,
        after: Option<QueueName>,
        max: usize,
    ) -> Result<QueuePage, BrokerError> {
        let read = ReadRequest::ListDeadLetterSources { key, after, max };
        self.send_request(Request::Read(read)).await
    }

    /// Returns the move tasks of a queue, the newest first.
    pub async fn move_tasks(&self, source: QueueKey, max: usize) -> Result<Vec<MoveTask>, BrokerError> {
        self.send_request(Request::Read(ReadRequest::ListMoveTasks { source, max }))
            .await
    }

    /// Returns the access policy of a queue, if the queue has one. Call [`Broker::require_held`] first.
    pub fn policy(&self, key: &QueueKey) -> Option<Arc<QueuePolicy>> {
        match self.home(key.tenant) {
            PartitionId::FIRST => self.first().policies().get(key),
            home => self.table.driver(home)?.handle().policies().get(key),
        }
    }

    /// Fails until this node has caught up with the leader, and so knows the access keys that operators have created.
    /// Before that, a node that is starting or has just joined must not reject an unknown key with a permanent error.
    pub fn knows_keys(&self) -> Result<(), BrokerError> {
        self.first().require_state()
    }

    /// Waits until this node has applied every entry that the leader has applied so far.
    pub async fn has_caught_up(&self) -> Result<(), BrokerError> {
        tokio::select! {
            biased;
            caught_up = self.route().catch_up() => caught_up,
            () = self.own().released() => Err(BrokerError::NotHeld(self.own().id())),
        }
    }

    /// Fails until this node has the key that verifies receipt handles. A node that has just joined lacks the key, and
    /// must not reject a handle with a permanent error.
    pub fn knows_handles(&self) -> Result<(), BrokerError> {
        match self.first().sealer() {
            Some(_) => Ok(()),
            None if self.first().status() == Status::Recovering => Err(BrokerError::Recovering),
            None => Err(BrokerError::NoLeader),
        }
    }

    /// Encodes and signs a receipt handle. The first partition's key is used, so the handle stays valid when its
    /// account moves.
    pub fn seal(&self, tenant: TenantId, handle: &Handle) -> String {
        let sealer = self.first().sealer();
        sealer.map_or_else(String::new, |sealer| sealer.seal(tenant, handle))
    }

    /// Verifies and decodes a receipt handle. Returns `None` if the handle was not issued to this tenant, or while
    /// [`Broker::knows_handles`] fails.
    pub fn open(&self, tenant: TenantId, text: &str) -> Option<Handle> {
        self.first().sealer()?.open(tenant, text)
    }

    /// Derives a key for `purpose` from the first seal key (the replicated key that signs receipt handles), so that
    /// every node derives the same key. Fails until this node has that seal key.
    pub fn derived_key(&self, purpose: &[u8]) -> Result<[u8; 32], BrokerError> {
        self.knows_handles()?;
        let key = self.first().sealer().and_then(|sealer| sealer.derive(purpose));
        key.ok_or(BrokerError::NoLeader)
    }

    /// Derives a key like [`Broker::derived_key`], except that the key changes when the first partition loses data or
    /// is fully restored.
    pub fn history_key(&self, purpose: &[u8]) -> Result<[u8; 32], BrokerError> {
        self.knows_handles()?;
        let sealer = self.first().sealer();
        let key = sealer.and_then(|sealer| sealer.derive_for_history(purpose));
        key.ok_or(BrokerError::NoLeader)
    }

    /// Returns a new message id.
    pub fn new_message_id(&self) -> MessageId {
        let mut bytes = [0; 16];
        self.first().options().random.fill(&mut bytes);
        MessageId::from_random(bytes)
    }

    /// Returns the wall clock time.
    pub fn wall_now(&self) -> WallTime {
        self.first().options().clock.wall()
    }

    /// Sends a command for the queue `key` to the leader, and returns the outcome. The owner fills in the queue's id.
    pub(super) async fn write<A: Answer>(
        &self,
        key: QueueKey,
        command: impl FnOnce(QueueId) -> Command,
    ) -> Result<A, BrokerError> {
        self.send_request(Request::write(key, command)).await
    }
}
