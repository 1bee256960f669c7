//! Receives forwarded by a follower, on nodes with real brokers. Messages in an undelivered response return
//! to the queue, and responses of maximum size are delivered.

use std::io::Read;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Waker};
use std::thread::JoinHandle;
use std::time::Duration;

use broker::{
    Broker, BrokerError, BrokerOptions, BudgetLimits, HeldLimits, InboxLimits, Limits, NoObserver, OsClock,
    OsProcess, ReceiveOptions, ReceivedBatch, RecoveredPartition, SeededRandom,
};
use cluster::{Cluster, ElectionSilence};
use journal::{Disk, Journal, LocalOptions, RaftSnapshot, Replay, ReplayError, RestoreSnapshot};
use queue_core::{AttributeChange, EnqueueEntry, RedrivePolicy};
use simulator::SimDisk;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout_at};
use types::{MessageId, QueueKey, TenantId};

use crate::agreement::one_of_three;
use crate::memory::{self, From, Memory, Packet, PacketFate};
use crate::node::soon;

struct Restore<'a>(&'a mut RecoveredPartition);

impl RestoreSnapshot for Restore<'_> {
    fn snapshot(&mut self, snapshot: &RaftSnapshot, content: &mut dyn Read) -> Result<(), ReplayError> {
        self.0.snapshot(snapshot.id.index, content)
    }
}

struct Member {
    cluster: Cluster,
    broker: Broker,
    thread: JoinHandle<()>,
}

impl Member {
    fn start(number: u64, network: &Arc<Memory>, runtime: &Handle, silence: ElectionSilence) -> Self {
        let cluster = one_of_three(number, network, runtime, silence);
        let options = BrokerOptions {
            limits: Limits::RELAXED,
            inbox: InboxLimits::default(),
            budget: BudgetLimits::default(),
            in_flight_max: 1_000,
            dropped_seconds: types::limits::DROPPED_RETENTION_SECONDS,
            held: HeldLimits {
                ids_max: 1_000,
                memory_max: u64::MAX,
                ..HeldLimits::NONE
            },
            kick_on_push: true,
            inline: false,
            erase_after: None,
            snapshot_log_bytes: 64 << 20,
            cache_bytes: 1 << 20,
            reserve_bytes: Some(0),
            clock: Arc::new(OsClock),
            random: Arc::new(SeededRandom::new(10 + number)),
            process: Arc::new(OsProcess),
            observer: Arc::new(NoObserver),
            meters: Default::default(),
            forwarder: Some(Arc::new(cluster.clone())),
            peers: Some(Arc::new(cluster.clone())),
            encryption: broker::Encryption::default(),
        };

        let opening = cluster.clone();
        let opener = move |recovered: &mut RecoveredPartition| {
            let disk = Arc::new(SimDisk::new(number));
            let lock = disk.lock().unwrap();
            let opened = opening.open(disk, lock, LocalOptions::default(), &mut Restore(recovered));
            Ok(Box::new(opened.unwrap().0) as Box<dyn Journal>)
        };

        let (broker, thread) = Broker::start(options, Box::new(opener), |opened| opened.unwrap()).unwrap();
        cluster.serve(broker.clone());
        Self {
            cluster,
            broker,
            thread,
        }
    }

    async fn send(&self, number: u8, bytes: usize) {
        self.try_send(number, bytes).await.unwrap();
    }

    async fn try_send(&self, number: u8, bytes: usize) -> Result<(), BrokerError> {
        let entry = EnqueueEntry {
            message_id: MessageId::from_random([number; 16]),
            content: vec![number; bytes].into(),
            size_bytes: (bytes as u32).min(1 << 20),
            delay_seconds: None,
            group: None,
            deduplication: None,
            job: None,
        };

        let results = self.broker.enqueue(key(), vec![entry]).await?;
        assert!(results[0].is_ok());
        Ok(())
    }

    fn receive(&self, wait_seconds: u32) -> impl Future<Output = Result<ReceivedBatch, BrokerError>> + use<> {
        // The lease outlasts every test.
        self.receive_for(3_600, wait_seconds)
    }

    fn receive_for(
        &self,
        visibility_timeout_seconds: u32,
        wait_seconds: u32,
    ) -> impl Future<Output = Result<ReceivedBatch, BrokerError>> + use<> {
        let broker = self.broker.clone();
        let options = ReceiveOptions {
            max: 10,
            visibility_timeout_seconds: Some(visibility_timeout_seconds),
            wait_seconds: Some(wait_seconds),
            attempt: None,
            worker: None,
        };
        async move { broker.receive(key(), options).await }
    }
}

fn key() -> QueueKey {
    QueueKey {
        tenant: TenantId::DEV,
        name: "q".parse().unwrap(),
    }
}

/// Retries a call after a lost link, because a node on a busy machine can miss the link's liveness timeout.
async fn patiently<T>(mut call: impl AsyncFnMut() -> Result<T, BrokerError>) -> T {
    let until = soon();
    loop {
        match call().await {
            Err(BrokerError::Unknown | BrokerError::NoLeader) if Instant::now() < until => {}
            result => return result.unwrap(),
        }
    }
}

/// Starts three nodes, waits until all report the current feature level, and runs `test` with a follower and
/// the leader. `middle` intercepts the traffic between the nodes.
fn with_cluster(
    middle: impl Fn(Packet) -> PacketFate + Send + Sync + 'static,
    test: impl AsyncFnOnce(&Member, &Member),
) {
    // A busy machine must not cause an election, which would leave the outcome of a request unknown.
    let silence = ElectionSilence {
        low: Duration::from_secs(9),
        high: Duration::from_secs(12),
    };
    with_elections_after(silence, middle, test);
}

fn with_elections_after(
    silence: ElectionSilence,
    middle: impl Fn(Packet) -> PacketFate + Send + Sync + 'static,
    test: impl AsyncFnOnce(&Member, &Member),
) {
    let runtime = memory::runtime();
    let network = Memory::new();
    network.set_middle(middle);
    let members: Vec<_> = (1..=3)
        .map(|number| Member::start(number, &network, runtime.handle(), silence))
        .collect();

    runtime.block_on(async {
        let elected = async {
            loop {
                let leader = members.iter().position(|member| member.broker.leads());
                let all_know = members.iter().all(|member| {
                    let node = member.cluster.started();
                    let has_quorum = node.is_some_and(|node| node.view().has_quorum);
                    has_quorum && member.cluster.feature_level() == broker::LEVEL
                });
                match leader {
                    Some(leader) if all_know => return leader,
                    Some(_) | None => sleep_until(Instant::now() + Duration::from_millis(5)).await,
                }
            }
        };
        let leader = timeout_at(soon(), elected).await.expect("one leads");

        let front = &members[(leader + 1) % 3];
        patiently(async || front.broker.create_queue(key(), Vec::new(), Vec::new()).await).await;
        // After this receive, the follower is connected and can open handles.
        assert!(
            patiently(async || front.receive(0).await)
                .await
                .messages
                .is_empty()
        );

        test(front, &members[leader]).await;

        for member in &members {
            member.broker.stop();
            member.cluster.shutdown(Duration::from_secs(1)).await;
        }
    });

    for member in members {
        member.thread.join().unwrap();
    }
}

/// Size above which a packet must be a response that carries a message's content.
const ANSWER_BYTES: usize = 32 << 10;

fn is_answer(passing: &Packet) -> bool {
    passing.from == From::Acceptor && passing.bytes.len() > ANSWER_BYTES
}

#[test]
fn messages_in_an_answer_that_its_client_did_not_wait_for_are_given_back_at_once() {
    let (sender, mut passed) = watch::channel(false);
    // The gate delays the response, which could otherwise arrive within the first poll.
    let gate = Arc::new(Mutex::new(()));
    let in_middle = gate.clone();
    let middle = move |passing| {
        if is_answer(&passing) {
            drop(in_middle.lock().unwrap());
            sender.send_replace(true);
        }
        PacketFate::Pass(passing.bytes)
    };

    with_cluster(middle, async |front, leader| {
        front.send(1, ANSWER_BYTES).await;

        let mut receive = Box::pin(front.receive(0));
        let polled = {
            let _closed = gate.lock().unwrap();
            receive.as_mut().poll(&mut Context::from_waker(Waker::noop()))
        };
        assert!(polled.is_pending());
        passed.wait_for(|passed| *passed).await.unwrap();
        drop(receive);

        let again = leader.receive(20).await.unwrap();
        let [message] = &*again.messages else {
            panic!("the message is not there again: {again:?}");
        };
        assert_eq!(message.delivery.receive_count, 1);
        again.take.unwrap().delivered();

        let rest = leader.receive(0).await.unwrap();
        assert!(rest.messages.is_empty(), "it is there twice");
    });
}

#[test]
fn messages_in_an_answer_that_a_link_lost_are_given_back_at_once() {
    let losses = AtomicU32::new(2);
    let middle = move |passing| {
        let is_lost = is_answer(&passing)
            && losses
                .try_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1))
                .is_ok();
        if is_lost {
            PacketFate::PassAndCut(Vec::new())
        } else {
            PacketFate::Pass(passing.bytes)
        }
    };

    with_cluster(middle, async |front, _| {
        front.send(1, ANSWER_BYTES).await;

        let lost = front.receive(0).await;
        assert_eq!(lost.unwrap_err(), BrokerError::Unknown);

        // The first response to this long poll is lost too.
        let received = front.receive(20).await.unwrap();
        let [message] = &*received.messages else {
            panic!("the message is not there again: {received:?}");
        };
        assert_eq!(message.delivery.receive_count, 1, "nobody received it before");
        received.take.unwrap().delivered();
    });
}

#[test]
fn messages_lost_on_a_silent_link_go_to_the_next_consumer() {
    for lease_seconds in [0, 1] {
        let (sender, mut swallowed) = watch::channel(false);
        let middle = move |passing| {
            if !is_answer(&passing) {
                return PacketFate::Pass(passing.bytes);
            }
            sender.send_replace(true);
            PacketFate::Swallow
        };

        with_cluster(middle, async |front, leader| {
            let dead = QueueKey {
                name: "dead".parse().unwrap(),
                ..key()
            };
            let created = front.broker.create_queue(dead.clone(), Vec::new(), Vec::new());
            created.await.unwrap();

            let policy = RedrivePolicy {
                dead_letter_queue: dead,
                max_receive_count: 1,
            };
            let change = vec![AttributeChange::RedrivePolicy(Some(policy))];
            front.broker.set_queue_attributes(key(), change).await.unwrap();

            leader.send(1, ANSWER_BYTES).await;
            let lost = tokio::spawn(front.receive_for(lease_seconds, 0));
            swallowed.wait_for(|swallowed| *swallowed).await.unwrap();

            // Neither node has detected the lost response yet.
            let received = leader.receive(20).await.unwrap();
            let [message] = &*received.messages else {
                panic!("the message is not there again: {received:?}");
            };
            assert_eq!(message.delivery.receive_count, 1);
            received.take.unwrap().delivered();
            lost.abort();
        });
    }
}

#[test]
fn undelivered_messages_of_a_stopped_leader_are_available_at_the_next_leader() {
    let (sender, mut swallowed) = watch::channel(false);
    let middle = move |passing| {
        if !is_answer(&passing) || sender.send_replace(true) {
            return PacketFate::Pass(passing.bytes);
        }
        PacketFate::Swallow
    };

    with_elections_after(ElectionSilence::default(), middle, async |front, leader| {
        front.send(1, ANSWER_BYTES).await;
        let lost = tokio::spawn(front.receive(0));
        swallowed.wait_for(|swallowed| *swallowed).await.unwrap();

        leader.cluster.shutdown(Duration::ZERO).await;
        assert_eq!(lost.await.unwrap().unwrap_err(), BrokerError::Unknown);

        let received = patiently(async || front.receive(20).await).await;
        let [message] = &*received.messages else {
            panic!("the message is not there again: {received:?}");
        };
        assert_eq!(message.delivery.receive_count, 1, "nobody received it before");
        received.take.unwrap().delivered();
    });
}

#[test]
fn a_follower_returns_as_many_maximum_size_messages_as_the_leader() {
    let middle = |passing: Packet| PacketFate::Pass(passing.bytes);
    with_cluster(middle, async |front, _| {
        let mut tried = Vec::new();
        // Avoid the first byte 3, which marks a content as encrypted.
        for number in 10..20 {
            let send = async || {
                tried.push(number);
                front.try_send(number, queue_core::CONTENT_BYTES_MAX).await
            };
            patiently(send).await;
        }

        let received = patiently(async || front.receive(20).await).await;
        let mut first_bytes: Vec<u8> = received
            .messages
            .iter()
            .map(|message| message.content[0])
            .collect();
        assert_eq!(first_bytes.len(), 10);
        // A retried send may have been stored twice.
        first_bytes.dedup_by(|one, before| one == before && tried.windows(2).any(|pair| pair == [*one; 2]));
        assert_eq!(first_bytes, (10..20).take(first_bytes.len()).collect::<Vec<_>>());
        received.take.unwrap().delivered();
    });
}
