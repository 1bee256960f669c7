//! Two partitions in one process: each has its own journal, and their accounts share the limits of the process.

use admission::Resource;
use broker::{Broker, BrokerError, BudgetLimits, ReceiveOptions};
use simulator::SimDisk;
use tokio::task::JoinHandle;
use types::{QueueKey, TenantId};

use crate::node::text_of;
use crate::requests::{entry, key};
use crate::served::{Driver, PATIENCE, Served, Settings, until};

/// The partitions, each with the queue `q` of one account.
struct Two {
    /// Knows both.
    broker: Broker,
    served: [Served; 2],
    queues: [QueueKey; 2],
}

impl Two {
    async fn start(settings: &Settings) -> Self {
        let tenant: TenantId = "000000000002".parse().unwrap();
        let first = Served::start(&SimDisk::new(1), settings);
        let second = first.add_partition(tenant, &SimDisk::new(2), settings);
        let (broker, queues) = (second.broker.clone(), [key("q"), QueueKey { tenant, ..key("q") }]);
        for queue in queues.clone() {
            broker.create_queue(queue, Vec::new(), Vec::new()).await.unwrap();
        }
        let served = [first, second];
        Self {
            broker,
            served,
            queues,
        }
    }

    fn send(&self, partition: usize, text: &str) -> impl Future<Output = Result<(), BrokerError>> + use<> {
        let (broker, queue, entry) = (self.broker.clone(), self.queues[partition].clone(), entry(text));
        async move {
            let results = broker.enqueue(queue, vec![entry]).await?;
            assert!(results.iter().all(Result::is_ok));
            Ok(())
        }
    }

    /// Lets the journal of a partition hang with a send.
    async fn hang(&self, partition: usize, text: &str) -> JoinHandle<Result<(), BrokerError>> {
        let gate = &self.served[partition].gate;
        gate.shut();
        let (came, sending) = (gate.came(), tokio::spawn(self.send(partition, text)));
        until("the send stands before its sync", || gate.came() > came).await;
        sending
    }

    /// Sends until the account is throttled for its memory, and returns how many messages that took.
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

    fn stop(self) -> [SimDisk; 2] {
        self.broker.stop();
        self.served.map(Served::stop)
    }
}

/// Receives the messages of a queue, and gives them back.
async fn texts(broker: &Broker, queue: &QueueKey) -> Result<Vec<String>, BrokerError> {
    let options = ReceiveOptions {
        max: 10,
        visibility_timeout_seconds: None,
        wait_seconds: Some(0),
        attempt: None,
        worker: None,
    };
    let received = broker.receive(queue.clone(), options).await?;
    Ok(Vec::from_iter(
        received.messages.iter().map(|message| text_of(&message.content)),
    ))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn either_partition_commits_while_the_journal_of_the_other_hangs() {
    let settings = Settings::of(Driver::CommitThread);
    for (hanging, working) in [(0, 1), (1, 0)] {
        let two = Two::start(&settings).await;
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

        // Each journal has the message of its own account, and nothing of the other.
        let queues = two.queues.clone();
        let disks = two.stop();
        for (own, other, text) in [(hanging, working, "late"), (working, hanging, "early")] {
            let alone = Served::start(&disks[own].kill(), &settings);
            assert_eq!(texts(&alone.broker, &queues[own]).await.unwrap(), [text]);
            let found = alone.broker.find_queue(queues[other].clone()).await;
            assert_eq!(found, Err(queue_core::QueueError::NoSuchQueue.into()));
            alone.stop();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn accounts_of_two_partitions_share_one_contents_pool() {
    let budget = BudgetLimits {
        bytes_max: 200_000,
        ..BudgetLimits::default()
    };
    let two = Two::start(&Settings {
        budget,
        ..Settings::of(Driver::CommitThread)
    })
    .await;
    let (long, short) = ("l".repeat(120_000), "s".repeat(50_000));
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
    let two = Two::start(&Settings {
        memory_max: 128 << 10,
        ..Settings::of(Driver::CommitThread)
    })
    .await;
    // The first account gets half of the memory, and the second half of the rest.
    let (first, second) = (two.fill(0).await, two.fill(1).await);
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
