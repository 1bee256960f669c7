//! Creates the missing queues of the configuration file at startup, followed by the topics, schedules and archives.
//! Existing queues are never changed.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use api_router::Api;
use broker::{Broker, BrokerError};
use config::{DeclaredSchedule, DeclaredTopic, Options, QueueOptions};
use queue_core::{AttributeChange, QueueError, RedrivePolicy};
use sqs_api::{Declaration, DeclaredQueue};
use tokio::time::{MissedTickBehavior, interval};
use tracing::{error, info, warn};
use types::QueueKey;

use super::visitor::Visitor;
use super::{declared_schedules, declared_topics};

/// Interval between attempts to create the remaining declarations.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A flag that is set after the first attempt to create the declared queues and topics. Clones share the flag.
#[derive(Debug, Clone)]
pub(crate) struct TriedFlag(Arc<AtomicBool>);

impl TriedFlag {
    pub(crate) fn new(queues: &[QueueOptions], topics: &[DeclaredTopic]) -> Self {
        let has_none = queues.is_empty() && topics.is_empty();
        Self(Arc::new(AtomicBool::new(has_none)))
    }

    pub(crate) fn get(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }
}

/// Creates the missing queues, topics and schedules of the configuration file. Returns when each one exists or was
/// rejected, or when one has to wait, for example for a leader. The rest are then created in the background, so that no
/// server's startup waits for another server.
pub(crate) async fn make(
    api: &Api,
    broker: &Broker,
    visitor: Visitor,
    options: &Options,
    are_tried: &TriedFlag,
) {
    let topics = options.declared_topics.iter();
    let archives = topics
        .filter(|topic| topic.archive_seconds.is_some())
        .cloned()
        .collect();
    let mut left = PendingDeclarations {
        api: api.clone(),
        broker: broker.clone(),
        visitor,
        queues: options.queues.iter().map(declared).collect(),
        topics: options.declared_topics.clone().into(),
        schedules: options.declared_schedules.clone().into(),
        archives,
    };

    if let Some(reason) = left.make().await {
        warn!(
            reason,
            left = left.queues.len() + left.topics.len() + left.schedules.len() + left.archives.len(),
            "cannot create the queues and topics of the configuration file yet"
        );
        tokio::spawn(make_later(left));
    }

    are_tried.0.store(true, Ordering::Release);
}

/// The declarations that have not been created yet.
struct PendingDeclarations {
    api: Api,
    broker: Broker,
    visitor: Visitor,
    queues: VecDeque<DeclaredQueue>,
    topics: VecDeque<DeclaredTopic>,
    schedules: VecDeque<DeclaredSchedule>,
    /// The topics that declare an archive.
    archives: VecDeque<DeclaredTopic>,
}

impl PendingDeclarations {
    /// Creates as many declarations as possible, and returns the reason if the rest must wait. Topics are created after
    /// queues, because a topic would drop messages for a missing queue.
    async fn make(&mut self) -> Option<String> {
        if let Some(reason) = make_some(&self.api, &self.visitor, &mut self.queues).await {
            return Some(reason);
        }

        while let Some(topic) = self.topics.pop_front() {
            let declared = async {
                self.visitor.settle(topic.key.tenant).await?;
                declared_topics::declare(&self.api, &self.broker, &topic).await
            };
            let declared = Box::pin(declared).await;
            match declared {
                Ok(()) => {}
                Err(BrokerError::Queue(reason)) if reason != QueueError::LevelTooLow => {
                    error!(topic = %topic.key, %reason, "cannot create a topic of the configuration file");
                }
                Err(reason) => {
                    self.topics.push_back(topic);
                    return Some(reason.to_string());
                }
            }
        }

        while let Some(schedule) = self.schedules.pop_front() {
            let declared = async {
                self.visitor.reach(schedule.key.tenant).await?;
                declared_schedules::declare(&self.api, &schedule).await
            };
            let declared = Box::pin(declared).await;
            if let Err(reason) = declared {
                self.schedules.push_back(schedule);
                return Some(reason.to_string());
            }
        }

        self.make_archives().await
    }

    /// Creates the archives, and returns the reason if the rest must wait. This is a separate step, so that a topic
    /// with a rejected subscription still gets its archive.
    async fn make_archives(&mut self) -> Option<String> {
        while let Some(topic) = self.archives.pop_front() {
            let declared = async {
                self.visitor.reach(topic.key.tenant).await?;
                declared_topics::declare_archive(&self.broker, &topic).await
            };
            let declared = Box::pin(declared).await;
            match declared {
                Ok(()) => {}
                Err(BrokerError::Queue(reason)) if reason != QueueError::LevelTooLow => {
                    error!(topic = %topic.key, %reason, "cannot create an archive of the configuration file");
                }
                Err(reason) => {
                    self.archives.push_back(topic);
                    return Some(reason.to_string());
                }
            }
        }

        None
    }
}

async fn make_later(mut left: PendingDeclarations) {
    let mut try_again = interval(RETRY_INTERVAL);
    try_again.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        try_again.tick().await;
        if left.make().await.is_none() {
            info!("all queues and topics of the configuration file exist");
            return;
        }
    }
}

/// Creates queues in order until one has to wait, and returns the reason. The blocked queue moves to the back, because
/// the other queues may not be blocked.
async fn make_some(api: &Api, visitor: &Visitor, left: &mut VecDeque<DeclaredQueue>) -> Option<String> {
    while let Some(queue) = left.pop_front() {
        if let Err(reason) = visitor.settle(queue.key.tenant).await {
            left.push_back(queue);
            return Some(reason.to_string());
        }

        let key = &queue.key;
        match api.sqs.declare_queue(&queue).await {
            Ok(Declaration::Created) => info!(queue = %key, "created a queue from the configuration file"),
            Ok(Declaration::Found(differences)) => {
                for difference in differences {
                    warn!(
                        queue = %key,
                        attribute = difference.name,
                        stored = difference.stored,
                        file = difference.declared,
                        "a queue differs from the configuration file and stays as it is: change one of the two"
                    );
                }
            }
            Err(refused) if refused.is_retryable => {
                left.push_back(queue);
                return Some(refused.reason);
            }
            Err(refused) => {
                error!(queue = %key, reason = refused.reason, "cannot create a queue of the configuration file");
            }
        }
    }
    None
}

pub(crate) fn declared(queue: &QueueOptions) -> DeclaredQueue {
    let tenant = queue.key.tenant;
    let policy = queue.dead_letters.clone().map(|(name, max_receive_count)| {
        let dead_letter_queue = QueueKey { tenant, name };
        AttributeChange::RedrivePolicy(Some(RedrivePolicy {
            dead_letter_queue,
            max_receive_count,
        }))
    });

    let attributes = [
        queue.visibility_seconds.map(AttributeChange::VisibilityTimeout),
        queue.delay_seconds.map(AttributeChange::DelaySeconds),
        queue
            .retention_seconds
            .map(AttributeChange::MessageRetentionPeriod),
        queue.message_bytes_max.map(AttributeChange::MaximumMessageSize),
        queue
            .wait_seconds
            .map(AttributeChange::ReceiveMessageWaitTimeSeconds),
        queue
            .content_based_deduplication
            .map(AttributeChange::ContentBasedDeduplication),
        policy,
    ];

    let initial_retention = queue
        .initial_retention_seconds
        .map(AttributeChange::MessageRetentionPeriod);

    let tags = queue.tags.iter();
    DeclaredQueue {
        key: queue.key.clone(),
        attributes: attributes.into_iter().flatten().collect(),
        initial_attributes: initial_retention.into_iter().collect(),
        tags: tags
            .map(|(key, value)| (key.as_str().into(), value.as_str().into()))
            .collect(),
    }
}
