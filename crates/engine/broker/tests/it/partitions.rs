//! Two partitions in one process. Each partition has its own journal, all accounts share the limits of the process, and
//! an account can move between partitions while in use.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use admission::Resource;
use broker::{
    Arrival, Broker, BrokerError, BudgetLimits, ForwardFuture, Forwarder, Partitions, ReadRequest,
    ReceiveOptions, ReceivedBatch, RecoveredPartition, Reply, Request, Write, decode_reply, decode_request,
    dry_run, encode_reply, encode_request,
};
use bytes::Bytes;
use journal::{Journal, JournalError};
use queue_core::{
    AttributeChange, Command, HostChange, OperatorChange, PayloadId, PlacementChange, PlacementError,
    QueueError, Quota, Quotas, TransferStep,
};
use simulator::SimDisk;
use tokio::task::JoinHandle;
use types::{LogIndex, PartitionId, QueueKey, TenantId, Timestamp};

use crate::node::text_of;
use crate::requests::{entry, key};
use crate::served::{Driver, PATIENCE, Settings, TestBroker, poll_once, until};
use crate::shared_log::ASKER;
use crate::topics::{creation, topic};

by_both_drivers! {
    an_account_moves_while_it_is_in_use + redis,
}

const FIRST: PartitionId = PartitionId::FIRST;
const SECOND: PartitionId = PartitionId(1);
/// Initial reading of the second partition's clock.
const FOUNDED_AFTER: Duration = Duration::from_secs(1_000_000);

/// Two partitions, each with one account that has the queue `q`.
struct TwoPartitions {
    /// Handle of the first partition.
    broker: Broker,
    served: [TestBroker; 2],
    queues: [QueueKey; 2],
}

impl TwoPartitions {
    async fn start(settings: &Settings) -> Self {
        let first = TestBroker::start(&SimDisk::new(1), settings);
        let second = first.hold(SECOND, &SimDisk::new(2), settings);
        let broker = first.broker.clone();
        let queues = [key("q"), other_queue()];

        found_second(&broker).await;
        for (queue, home) in queues.iter().zip([FIRST, SECOND]) {
            create(&broker, queue).await.unwrap();
            assert_eq!(broker.home(queue.tenant), home);
        }

        let served = [first, second];
        Self {
            broker,
            served,
            queues,
        }
    }

    fn send(&self, partition: usize, text: &str) -> impl Future<Output = Result<(), BrokerError>> + use<> {
        let broker = self.broker.clone();
        let queue = self.queues[partition].clone();
        let entry = entry(text);
        async move {
            let results = broker.enqueue(queue, vec![entry]).await?;
            assert!(results.iter().all(Result::is_ok));
            Ok(())
        }
    }

    /// Starts a send that blocks in the partition's journal.
    async fn hang(&self, partition: usize, text: &str) -> JoinHandle<Result<(), BrokerError>> {
        let gate = &self.served[partition].gate;
        gate.shut();
        let came = gate.came();
        let sending = tokio::spawn(self.send(partition, text));
        until("the send stands before its sync", || gate.came() > came).await;
        sending
    }

    /// Sends until the account is throttled for memory, and returns the number of accepted messages.
    async fn fill(&self, partition: usize) -> u32 {
        let mut sent = 0;
        loop {
            match self.send(partition, "m").await {
                Ok(()) => sent += 1,
                Err(refusal) => {
                    assert_eq!(refusal, BrokerError::Throttled(Resource::StateMemory));
                    return sent;
                }
            }
        }
    }

    /// Releases the second partition, and reopens it from its disk as after a crash.
    fn reopen_second(self, settings: &Settings) -> Self {
        let [first, second] = self.served;
        self.broker.release(SECOND);
        second.thread.join().unwrap();
        let second = first.hold(SECOND, &second.disk.kill(), settings);
        Self {
            broker: self.broker,
            served: [first, second],
            queues: self.queues,
        }
    }

    fn stop(self) -> [SimDisk; 2] {
        self.served.map(TestBroker::stop)
    }
}

fn other_queue() -> QueueKey {
    let tenant = "000000000002".parse().unwrap();
    QueueKey { tenant, ..key("q") }
}

async fn create(broker: &Broker, queue: &QueueKey) -> Result<(), BrokerError> {
    broker.create_queue(queue.clone(), Vec::new(), Vec::new()).await
}

/// Adds the second partition to the placement table, and marks the partition as ready.
async fn found_second(broker: &Broker) {
    let known = 1;
    let tags = vec![7];
    broker
        .place(PlacementChange::AddPartitions { known, tags })
        .await
        .unwrap();

    let id_space = broker.placement().partitions[&SECOND].id_space;
    let clock = Timestamp::ZERO.plus(FOUNDED_AFTER);
    broker
        .host(SECOND, HostChange::Found { id_space, clock })
        .await
        .unwrap();

    let partition = SECOND;
    let log = 1;
    broker
        .place(PlacementChange::Ready { partition, log })
        .await
        .unwrap();
}

async fn receive(broker: Broker, queue: QueueKey, wait_seconds: u32) -> Result<ReceivedBatch, BrokerError> {
    let options = ReceiveOptions {
        max: 10,
        visibility_timeout_seconds: Some(600),
        wait_seconds: Some(wait_seconds),
        attempt: None,
        worker: None,
    };
    broker.receive(queue, options).await
}

/// Receives the messages of a queue, confirms the delivery, and returns the texts.
async fn texts(broker: &Broker, queue: &QueueKey) -> Result<Vec<String>, BrokerError> {
    Ok(keep(receive(broker.clone(), queue.clone(), 0).await?))
}

fn keep(received: ReceivedBatch) -> Vec<String> {
    if let Some(take) = received.take {
        take.delivered();
    }
    received
        .messages
        .iter()
        .map(|message| text_of(&message.content))
        .collect()
}

/// A step-by-step move of the account of [`key`] to the second partition.
struct Move {
    broker: Broker,
    id: u64,
    epoch: u64,
    copied: BTreeSet<PayloadId>,
}

impl Move {
    async fn begin(broker: &Broker) -> Self {
        let account = TenantId::DEV;
        let to = SECOND;
        let id = broker
            .place(PlacementChange::StartMove { account, to })
            .await
            .unwrap();
        let moving = Self {
            broker: broker.clone(),
            id,
            epoch: broker.place(PlacementChange::Attempt { id }).await.unwrap(),
            copied: BTreeSet::new(),
        };
        moving.step(SECOND, TransferStep::Begin).await.unwrap();
        moving
    }

    async fn step(&self, partition: PartitionId, step: TransferStep) -> Result<(), BrokerError> {
        let account = TenantId::DEV;
        let epoch = self.epoch;
        self.broker
            .host(partition, HostChange::Transfer { account, epoch, step })
            .await
    }

    /// Copies the contents that the target lacks.
    async fn copy(&mut self) -> Result<(), BrokerError> {
        let source = self.broker.freeze().await?;
        let mut lacking = source.account_contents(TenantId::DEV).unwrap();
        lacking.retain(|content| self.copied.insert(content.id));
        for piece in lacking.chunks(100) {
            let read = source.read_all(piece).unwrap();
            let contents: Vec<_> = piece.iter().map(|content| content.id).zip(read).collect();
            self.step(SECOND, TransferStep::Contents(contents)).await?;
        }
        Ok(())
    }

    /// Pauses the account, and has the target adopt the account.
    async fn adopt(&mut self) {
        self.step(FIRST, TransferStep::Freeze).await.unwrap();
        self.copy().await.unwrap();
        let state = self.broker.freeze().await.unwrap().write_account(TenantId::DEV);
        let offset = 0;
        let length = state.len() as u64;
        let bytes = state.into();
        self.step(SECOND, TransferStep::State { offset, bytes })
            .await
            .unwrap();
        self.step(SECOND, TransferStep::Adopt { bytes: length })
            .await
            .unwrap();
    }

    async fn switch(&mut self) {
        let id = self.id;
        let epoch = self.epoch;
        self.epoch = self
            .broker
            .place(PlacementChange::Switch { id, epoch })
            .await
            .unwrap();
        self.step(SECOND, TransferStep::Open).await.unwrap();
    }

    async fn finish(self) {
        self.step(FIRST, TransferStep::Drop).await.unwrap();
        let finish = PlacementChange::Finish {
            id: self.id,
            epoch: self.epoch,
            pause_millis: None,
        };
        self.broker.place(finish).await.unwrap();
    }
}

/// Retries a call that timed out during a slow move.
macro_rules! patiently {
    ($call:expr) => {
        loop {
            let outcome = $call.await;
            if !matches!(outcome, Err(BrokerError::Moving)) {
                break outcome.unwrap();
            }
        }
    };
}

/// Sends consecutive numbers until `ends` is set, and receives and deletes after every seventh send. Returns the
/// received texts.
async fn work(broker: Broker, sent: Arc<AtomicUsize>, ends: Arc<AtomicBool>) -> Vec<String> {
    let mut seen = Vec::new();
    while !ends.load(Ordering::SeqCst) {
        let number = sent.load(Ordering::SeqCst);
        let results = patiently!(broker.enqueue(key("q"), vec![entry(&number.to_string())]));
        assert!(results[0].is_ok());

        sent.fetch_add(1, Ordering::SeqCst);
        if number % 7 == 6 {
            let received = patiently!(receive(broker.clone(), key("q"), 0));
            let handles: Vec<_> = received
                .messages
                .iter()
                .map(|message| message.delivery.handle)
                .collect();
            seen.extend(keep(received));
            let deleted = patiently!(broker.delete(key("q"), handles.clone()));
            assert!(deleted.iter().all(Result::is_ok), "{deleted:?}");
        }
    }
    seen
}

async fn an_account_moves_while_it_is_in_use(driver: Driver) {
    let two = TwoPartitions::start(&Settings::of(driver)).await;
    let broker = &two.broker;

    create(broker, &key("idle")).await.unwrap();
    two.send(0, "leased").await.unwrap();
    let leased = receive(broker.clone(), key("q"), 0).await.unwrap();
    let receipt = broker.seal(TenantId::DEV, &leased.messages[0].delivery.handle);
    assert_eq!(keep(leased), ["leased"]);

    let polling = broker.clone();
    let poll = tokio::spawn(async move { patiently!(receive(polling.clone(), key("idle"), 20)) });
    until("the poll waits", || two.served[0].counts.now().parked == 1).await;

    let sent = Arc::new(AtomicUsize::new(0));
    let ends = Arc::new(AtomicBool::new(false));
    let client = tokio::spawn(work(broker.clone(), sent.clone(), ends.clone()));

    let goes_on = || {
        let before = sent.load(Ordering::SeqCst);
        let sent = &sent;
        until("the client goes on", move || {
            sent.load(Ordering::SeqCst) > before + 10
        })
    };

    let mut moving = Move::begin(broker).await;
    goes_on().await;
    moving.copy().await.unwrap();
    goes_on().await;
    moving.adopt().await;
    moving.switch().await;
    goes_on().await;
    moving.finish().await;
    goes_on().await;
    ends.store(true, Ordering::SeqCst);

    let mut seen = client.await.unwrap();
    seen.extend(texts(broker, &key("q")).await.unwrap());
    let mut numbers: Vec<_> = seen.iter().map(|text| text.parse::<usize>().unwrap()).collect();
    numbers.sort_unstable();
    assert_eq!(numbers, (0..sent.load(Ordering::SeqCst)).collect::<Vec<_>>());

    until("the poll waits there", || two.served[1].counts.now().parked == 1).await;
    broker.enqueue(key("idle"), vec![entry("late")]).await.unwrap();
    assert_eq!(keep(poll.await.unwrap()), ["late"]);

    let in_flight = || async { broker.describe_queue(key("q")).await.unwrap().counters.in_flight };
    let before = in_flight().await;
    let handle = broker.open(TenantId::DEV, &receipt).unwrap();
    assert_eq!(broker.delete(key("q"), vec![handle]).await, Ok(vec![Ok(())]));
    assert_eq!(in_flight().await, before - 1);
    assert!(broker.queues().await.unwrap().is_empty());

    two.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn policies_and_topics_move_with_their_account_and_are_listed_once() {
    let two = TwoPartitions::start(&Settings::of(Driver::CommitThread)).await;
    let broker = &two.broker;
    let second = &two.served[1].broker;
    let policy = vec![AttributeChange::Policy(Some("{}".into()))];
    broker.set_queue_attributes(key("q"), policy).await.unwrap();
    broker.change_topic(&topic("t"), creation()).await.unwrap();

    let listed = || async {
        let queues = (
            broker.queues().await.unwrap(),
            second.queues_in_pages(true).await.unwrap(),
        );
        let topics = [broker, second].map(|partition| partition.topics().all().len());
        ([queues.0.len(), queues.1.len()], topics)
    };

    let mut moving = Move::begin(broker).await;
    moving.adopt().await;
    assert_eq!(listed().await, ([1, 1], [1, 0]));

    // While the account is paused, lookups fail with `Moving` instead of reporting a missing resource.
    let (found, topics) = tokio::join!(
        broker.find_queue(key("none")),
        broker.current_topics_of(TenantId::DEV)
    );
    assert_eq!(
        (found, topics.err()),
        (Err(BrokerError::Moving), Some(BrokerError::Moving))
    );

    moving.switch().await;
    assert_eq!(listed().await, ([0, 2], [0, 1]));
    moving.finish().await;

    assert!(broker.topics().get(&topic("t")).is_none());
    assert!(broker.current_topic(&topic("t")).await.is_ok());
    assert_eq!(broker.policy(&key("q")).unwrap().text_bytes(), 2);

    let key = key("q");
    let is_paused = true;
    broker
        .operate(OperatorChange::PauseQueue { key, is_paused })
        .await
        .unwrap();
    two.send(0, "held back").await.unwrap();
    assert_eq!(texts(broker, &two.queues[0]).await.unwrap(), [""; 0]);

    broker.delete_queue(two.queues[0].clone()).await.unwrap();
    assert!(!broker.has_policies());

    two.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn staged_and_adopted_contents_survive_cleaning_and_restarts() {
    let settings = Settings {
        segment_bytes: 64 << 10,
        snapshot_log_bytes: 64 << 10,
        cache_bytes: 0,
        ..Settings::of(Driver::CommitThread)
    };
    let two = TwoPartitions::start(&settings).await;
    two.send(0, "early").await.unwrap();
    let mut moving = Move::begin(&two.broker).await;
    moving.copy().await.unwrap();

    // The staged content is the only live data in its segment.
    let target = &two.served[1];
    let filler = "f".repeat(8 << 10);

    let cleaned = async {
        while target.counts.now().copied_bytes == 0 {
            two.send(1, &filler).await.unwrap();
            two.broker.purge_queue(other_queue()).await.unwrap();
            target.clock.advance(Duration::from_secs(1));
        }
    };
    tokio::time::timeout(PATIENCE, cleaned).await.unwrap();

    let two = two.reopen_second(&settings);
    two.send(0, "late").await.unwrap();
    moving.adopt().await;
    moving.switch().await;
    moving.finish().await;

    let two = two.reopen_second(&settings);
    assert_eq!(texts(&two.broker, &key("q")).await.unwrap(), ["early", "late"]);

    two.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_target_without_memory_refuses_contents_and_the_source_serves_on() {
    let two = TwoPartitions::start(&Settings {
        memory_max: 128 << 10,
        ..Settings::of(Driver::CommitThread)
    })
    .await;
    two.send(0, "stays").await.unwrap();

    let moving = Move::begin(&two.broker).await;
    let index = LogIndex(1_000);
    let content = |ordinal| (PayloadId { index, ordinal }, Arc::<[u8]>::from(&b"c"[..]));
    let too_many = TransferStep::Contents((0..1_000).map(content).collect::<Vec<_>>());
    assert_eq!(moving.step(SECOND, too_many).await, Err(BrokerError::NoRoom));

    moving.step(SECOND, TransferStep::Drop).await.unwrap();
    assert_eq!(texts(&two.broker, &key("q")).await.unwrap(), ["stays"]);

    two.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_clock_of_a_new_partition_runs_on_from_where_it_was_founded() {
    let two = TwoPartitions::start(&Settings::of(Driver::CommitThread)).await;
    two.send(1, "m").await.unwrap();
    assert_eq!(texts(&two.broker, &two.queues[1]).await.unwrap(), ["m"]);

    two.broker.advance_clock(Duration::from_secs(599)).await.unwrap();
    assert_eq!(texts(&two.broker, &two.queues[1]).await.unwrap(), [""; 0]);

    two.broker.advance_clock(Duration::from_secs(2)).await.unwrap();
    assert_eq!(texts(&two.broker, &two.queues[1]).await.unwrap(), ["m"]);
    two.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partition_that_is_released_or_cut_off_is_not_held_and_the_rest_goes_on() {
    let settings = Settings::of(Driver::CommitThread);
    let two = TwoPartitions::start(&settings).await;
    let broker = two.broker.clone();
    let theirs = other_queue();
    let not_held = Err(BrokerError::NotHeld(SECOND));

    broker.set_cut_off(SECOND, true);
    assert_eq!(broker.require_held(theirs.tenant), not_held);

    broker.set_cut_off(SECOND, false);
    let poll = tokio::spawn(receive(broker.clone(), theirs.clone(), 20));
    until("the poll waits", || two.served[1].counts.now().parked == 1).await;

    broker.release(SECOND);
    assert_eq!(poll.await.unwrap().map(drop), not_held);
    assert_eq!(two.send(1, "m").await, not_held);
    assert_eq!(broker.find_queue(theirs.clone()).await, not_held);
    assert_eq!(broker.held(), [FIRST]);
    two.send(0, "m").await.unwrap();

    let options = settings.options(&SimDisk::new(3), &two.served[1].clock, &Arc::default());
    let opener = |_: &mut RecoveredPartition| -> Result<Box<dyn Journal>, JournalError> {
        Err(JournalError::Full {
            file: "log".to_owned(),
        })
    };
    let failing = broker.hold(SECOND, options, Box::new(opener), |opened| {
        assert!(opened.is_err())
    });
    failing.unwrap().join().unwrap();
    assert_eq!(broker.held(), [FIRST]);

    let two = two.reopen_second(&settings);
    assert_eq!(broker.held(), [FIRST, SECOND]);

    two.send(1, "again").await.unwrap();
    assert!(poll_once(&mut Box::pin(broker.ended())).is_pending());

    two.stop();
}

/// Another process, which owns the second partition.
#[derive(Debug, Clone)]
struct RemoteOwner {
    owner: Broker,
    is_available: Arc<AtomicBool>,
}

impl Partitions for RemoteOwner {
    fn forwarder(&self, partition: PartitionId) -> Arc<dyn Forwarder> {
        assert_eq!(partition, SECOND);
        Arc::new(self.clone())
    }

    fn avoided(&self) -> Vec<PartitionId> {
        (!self.is_available.load(Ordering::SeqCst))
            .then_some(SECOND)
            .into_iter()
            .collect()
    }
}

impl Forwarder for RemoteOwner {
    fn leader(&self) -> Option<broker::Leader> {
        Some(broker::Leader::Other(types::NodeId(2)))
    }

    fn forward(&self, request: Bytes, _: Duration, _: Option<Arrival>) -> ForwardFuture {
        let owner = self.owner.clone();
        Box::pin(async move { Ok(owner.serve_forwarded(&request, ASKER).await) })
    }

    fn notify_leader(&self, _: Bytes) {}

    fn notify_all(&self, _: Bytes) {}
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn accounts_are_placed_limited_and_deleted_through_an_owner_in_another_process() {
    let settings = Settings::of(Driver::CommitThread);
    let [here, there] = [1, 2].map(|seed| TestBroker::start(&SimDisk::new(seed), &settings));
    let second = there.hold(SECOND, &SimDisk::new(3), &settings);
    let broker = &here.broker;
    let owner = second.broker.clone();
    let is_available = Arc::new(AtomicBool::new(false));
    broker.connect(Arc::new(RemoteOwner {
        owner: owner.clone(),
        is_available: is_available.clone(),
    }));

    found_second(broker).await;
    for tenant in [TenantId::DEV, "000000000003".parse().unwrap()] {
        create(broker, &QueueKey { tenant, ..key("q") }).await.unwrap();
        assert_eq!(broker.home(tenant), FIRST, "the other one is away");
    }

    is_available.store(true, Ordering::SeqCst);
    let theirs = other_queue();
    let tenant = other_queue().tenant;
    let name = "theirs".into();
    let limit = |queues| {
        let quotas = Quotas {
            queues_max: Some(queues),
            ..Quotas::default()
        };
        broker.operate(OperatorChange::SetQuotas { tenant, quotas })
    };

    broker
        .operate(OperatorChange::CreateTenant { tenant, name })
        .await
        .unwrap();
    limit(0).await.unwrap();
    assert_eq!(dry_run(create(broker, &theirs)).await, None);
    assert!(!broker.placement().accounts.contains_key(&tenant));
    assert_eq!(create(broker, &theirs).await, Err(BrokerError::NotHeld(SECOND)));

    let ask_there = |request: Request| {
        let owner = owner.clone();
        let request = encode_request(&request);
        async move { decode_reply(&owner.serve_forwarded(&request, ASKER).await).unwrap() }
    };
    let creation = Request::create_queue(theirs.clone(), Vec::new(), Vec::new());
    let too_many = Reply::Refused(QueueError::QuotaExceeded(Quota::Queues));
    assert_eq!(ask_there(creation.clone()).await, too_many);

    limit(1).await.unwrap();
    assert_eq!(ask_there(creation).await, Reply::Done);

    let delete = || broker.operate(OperatorChange::DeleteTenant { tenant });
    assert_eq!(delete().await, Err(QueueError::TenantHasQueues.into()));
    let deletion = Request::write(theirs, |queue| Command::DeleteQueue { queue });
    assert_eq!(ask_there(deletion).await, Reply::Done);
    assert_eq!(delete().await, Ok(()));
    assert!(owner.operations().copied_quotas.is_empty());

    for served in [here, there, second] {
        served.stop();
    }
}

#[test]
fn requests_between_partitions_round_trip() {
    let tenant = TenantId::DEV;
    let index = LogIndex(5);
    let ordinal = 6;
    let staging = HostChange::Transfer {
        account: tenant,
        epoch: 3,
        step: TransferStep::Contents(vec![(PayloadId { index, ordinal }, Arc::from(&b"c"[..]))]),
    };

    let commands = [
        Command::Place(Box::new(PlacementChange::Attempt { id: 4 })),
        Command::Host(Box::new(staging)),
    ];
    let writes = commands.map(|command| Request::Write(Write { key: None, command }));
    let reads = [
        ReadRequest::LastEntryFor { tenant },
        ReadRequest::RequireEmpty { tenant },
        ReadRequest::Mark { tenant },
    ]
    .map(Request::Read);

    for request in writes.into_iter().chain(reads) {
        assert_eq!(decode_request(&encode_request(&request)), Ok(request));
    }

    let refusals = [
        QueueError::Elsewhere,
        QueueError::Placement(PlacementError::Stale),
    ];
    for reply in refusals
        .map(Reply::Refused)
        .into_iter()
        .chain([Reply::Mark(None)])
    {
        assert_eq!(decode_reply(&encode_reply(&reply)), Ok(reply));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn either_partition_commits_while_the_journal_of_the_other_hangs() {
    let settings = Settings::of(Driver::CommitThread);
    for (hanging, working) in [(0, 1), (1, 0)] {
        let two = TwoPartitions::start(&settings).await;
        let held_up = two.hang(hanging, "late").await;

        let served = async {
            two.send(working, "early").await?;
            texts(&two.broker, &two.queues[working]).await
        };
        let served = tokio::time::timeout(PATIENCE, served).await;
        assert_eq!(served.unwrap().unwrap(), ["early"]);
        assert!(!held_up.is_finished());

        two.served[hanging].gate.open();
        held_up.await.unwrap().unwrap();

        // The first partition restores the placement table, and each partition restores its own accounts.
        let queues = two.queues.clone();
        let disks = two.stop();
        let first = TestBroker::start(&disks[0].kill(), &settings);
        let found = first.broker.find_queue(queues[1].clone()).await;
        assert_eq!(found, Err(BrokerError::NotHeld(SECOND)));

        let second = first.hold(SECOND, &disks[1].kill(), &settings);
        assert_eq!(texts(&first.broker, &queues[hanging]).await.unwrap(), ["late"]);

        first.stop();
        second.stop();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn accounts_of_two_partitions_share_one_contents_pool() {
    let budget = BudgetLimits {
        bytes_max: 200_000,
        ..BudgetLimits::default()
    };
    let two = TwoPartitions::start(&Settings {
        budget,
        ..Settings::of(Driver::CommitThread)
    })
    .await;

    let long = "l".repeat(120_000);
    let short = "s".repeat(50_000);
    let held_up = two.hang(0, &long).await;
    assert_eq!(two.send(1, &long).await, Err(BrokerError::Overloaded));
    assert_eq!(two.send(1, &short).await, Ok(()));

    two.served[0].gate.open();
    held_up.await.unwrap().unwrap();
    assert_eq!(two.send(1, &long).await, Ok(()));

    two.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn accounts_of_two_partitions_share_one_memory_limit() {
    let two = TwoPartitions::start(&Settings {
        memory_max: 128 << 10,
        ..Settings::of(Driver::CommitThread)
    })
    .await;

    // The first account gets half of the memory, and the second half of the rest.
    let first = two.fill(0).await;
    let second = two.fill(1).await;
    assert!((first / 3..first * 2 / 3).contains(&second), "{first}, {second}");

    two.broker.purge_queue(two.queues[0].clone()).await.unwrap();
    let mut again = second;

    // The purged messages are freed in later turns of the first partition.
    let freed = async {
        while again < first {
            two.broker.describe_queue(two.queues[0].clone()).await.unwrap();
            again += two.fill(1).await;
        }
    };
    tokio::time::timeout(PATIENCE, freed).await.unwrap();
    assert_eq!(again, first);

    two.stop();
}
