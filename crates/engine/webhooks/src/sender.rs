//! The webhook sender, which runs one task for each webhook of the partitions that this node leads. All tasks share one
//! thread, which starts only once there may be work.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;
use std::{io, thread};

use broker::Broker;
use queue_core::Topic;
use tokio::runtime::Builder;
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout};
use topics::{Cancellation, is_confirmation_paused};
use types::{PartitionId, QueueName, TenantId, TopicKey};

use crate::account::{Account, slots};
use crate::confirmation::wait_for_confirmation;
use crate::consumer::Consumer;
use crate::context::{Context, SenderOptions};
use crate::endpoint::Endpoint;
use crate::hook::Hook;
use crate::unsubscribe_notice;

/// Time for which requests in flight may continue when the server stops. Unfinished requests are repeated after their
/// lease expires.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval at which the stopping sender checks whether all requests have ended.
const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(10);
/// Delay before retrying the start after the system failed to provide a thread or a file descriptor.
const START_RETRY_DELAY: Duration = Duration::from_secs(5);

/// Starts the sender thread as soon as there may be work (see `first_webhook`). The thread runs until `stop` is true,
/// then waits up to `STOP_TIMEOUT` for requests in flight before dropping its `stop` receiver.
pub async fn run(options: SenderOptions, mut stop: watch::Receiver<bool>) {
    let context = Arc::new(Context {
        slots: slots(options.requests_max.into(), &options.metrics.resources),
        options,
    });

    let for_thread = stop.clone();
    let starting = async {
        first_webhook(&context).await;
        while let Err(error) = start(context.clone(), for_thread.clone()).await {
            tracing::error!(%error, "cannot start sending webhooks; trying again");
            sleep_until(Instant::now() + START_RETRY_DELAY).await;
        }
    };

    tokio::select! {
        () = starting => {}
        _ = stop.wait_for(|stop| *stop) => {}
    }
}

/// Waits until the sender may have work: a webhook or an undo record of a deleted webhook exists, or there are several
/// partitions, any of which may have a webhook.
async fn first_webhook(context: &Context) {
    let broker = &context.options.broker;
    let mut changes = broker.topics().changes();
    loop {
        let began = Instant::now();
        let placement = broker.placement();
        let has_work =
            |topic: &Topic| webhooks(topic).next().is_some() || Cancellation::names(topic).next().is_some();
        if placement.count() > 1 || broker.topics().all().iter().any(|topic| has_work(topic)) {
            return;
        }

        pause_after_pass(began).await;
        tokio::select! {
            changed = changes.changed() => changed.expect("the broker holds the table"),
            () = broker.placement_changed(&placement) => {}
        }
    }
}

async fn start(context: Arc<Context>, stop: watch::Receiver<bool>) -> io::Result<()> {
    let (failed, failure) = tokio::sync::oneshot::channel();
    thread::Builder::new()
        .name("webhooks".to_owned())
        .spawn(move || {
            match Builder::new_current_thread()
                .thread_name("webhook-io")
                .enable_all()
                .build()
            {
                Ok(runtime) => {
                    drop(failed);
                    runtime.block_on(Sender::new(context).run(stop));
                    runtime.shutdown_background();
                }
                // Ignore a send error: the receiver is gone if the server is stopping.
                Err(error) => drop(failed.send(error)),
            }
        })?;

    failure.await.map_or(Ok(()), Err)
}

/// Pauses after a pass over all topics, so that an account that changes topics constantly cannot keep a thread busy.
async fn pause_after_pass(began: Instant) {
    sleep_until(
        Instant::now() + (10 * began.elapsed()).clamp(Duration::from_millis(10), Duration::from_secs(1)),
    )
    .await;
}

/// Returns the number, the revision and the queue of each webhook.
fn webhooks(topic: &Topic) -> impl Iterator<Item = (u32, u64, &QueueName)> {
    // Skip endpoints that this node cannot decrypt, so that their messages do not use up attempts.
    let all = topic.subscriptions.iter();
    let owners = all.filter(|(_, one)| one.owns_queue && !one.endpoint.is_encrypted());
    owners.filter_map(|(number, one)| Some((*number, one.revision, one.queue.as_ref()?)))
}

struct Sender {
    context: Arc<Context>,
    /// The state of each account. Entries are never removed, so an account cannot reset its thread-time budget by
    /// subscribing again.
    accounts: HashMap<TenantId, Arc<Account>>,
    /// The endpoints that have a webhook or a request in flight. An endpoint keeps times by its partition's clock.
    endpoints: HashMap<(PartitionId, TenantId, Box<str>), Weak<Endpoint>>,
    /// The last seen revision and the tasks of each topic. The tasks restart when the account moves to another
    /// partition.
    topics: HashMap<(PartitionId, TopicKey), (u64, Tasks)>,
}

#[derive(Default)]
struct Tasks {
    /// The delivery tasks, by subscription number.
    webhooks: HashMap<u32, Task>,
    /// The tasks that notify deleted webhooks, by the name of the undo record (`Cancellation`).
    unsubscribe_notices: HashMap<Box<str>, Task>,
}

/// The handle of a webhook's task. Dropping the handle aborts the task, but deliveries that have already started
/// continue.
struct Task {
    handle: JoinHandle<()>,
    revision: u64,
    changed: Arc<Notify>,
}

impl Drop for Task {
    fn drop(&mut self) {
        self.handle.abort();
    }
}

impl Sender {
    fn new(context: Arc<Context>) -> Self {
        Self {
            context,
            accounts: HashMap::new(),
            endpoints: HashMap::new(),
            topics: HashMap::new(),
        }
    }

    async fn run(mut self, mut stop: watch::Receiver<bool>) {
        tokio::select! {
            () = self.follow() => {}
            _ = stop.wait_for(|stop| *stop) => {}
        }

        self.topics.clear();
        let ended = async {
            while self.context.slots.used() > 0 {
                sleep_until(Instant::now() + STOP_CHECK_INTERVAL).await;
            }
        };
        if timeout(STOP_TIMEOUT, ended).await.is_err() {
            tracing::info!("webhook requests were still in flight at the stop; they will be repeated");
        }
    }

    /// Starts and stops tasks as topics and leadership change. Never returns.
    async fn follow(&mut self) {
        let broker = self.context.options.broker.clone();
        loop {
            let began = Instant::now();
            let partitions = topics::LedPartitions::new(&broker);

            let mut before = std::mem::take(&mut self.topics);
            for (home, topic) in partitions.topics() {
                let key = (home.partition_id(), topic.key.clone());
                let (revision, mut tasks) = before.remove(&key).unwrap_or_default();
                if revision != topic.revision {
                    self.update(home, &topic, &mut tasks.webhooks);
                    self.update_unsubscribe_notices(home, &topic, &mut tasks.unsubscribe_notices);
                }
                self.topics.insert(key, (topic.revision, tasks));
            }
            drop(before);
            self.endpoints.retain(|_, endpoint| endpoint.strong_count() > 0);

            pause_after_pass(began).await;
            partitions.changed().await;
        }
    }

    fn update(&mut self, home: &Broker, topic: &Topic, tasks: &mut HashMap<u32, Task>) {
        tasks.retain(|number, _| topic.subscriptions.contains_key(number));
        for (number, revision, queue) in webhooks(topic) {
            let task = tasks.entry(number).or_insert_with(|| {
                let endpoint = self.endpoint(home, topic.key.tenant, &topic.subscriptions[&number].endpoint);
                self.spawn(home, topic, number, queue, |hook, changed| {
                    serve(hook, endpoint, changed)
                })
            });
            if std::mem::replace(&mut task.revision, revision) != revision {
                task.changed.notify_one();
            }
        }
    }

    fn update_unsubscribe_notices(
        &mut self,
        home: &Broker,
        topic: &Topic,
        tasks: &mut HashMap<Box<str>, Task>,
    ) {
        tasks.retain(|name, _| topic.attributes.contains_key(name));
        for name in Cancellation::names(topic) {
            if !tasks.contains_key(name)
                && let Some(Cancellation {
                    number,
                    mut subscription,
                    is_announced,
                    ..
                }) = Cancellation::named(topic, name)
                && (is_announced || !is_confirmation_paused(&subscription))
                && home.decrypt_texts(&mut subscription).is_ok()
                && let Some(queue) = &subscription.queue
            {
                let task = self.spawn(home, topic, number, queue, |hook, _| {
                    unsubscribe_notice::run(hook, name.into())
                });
                tasks.insert(name.into(), task);
            }
        }
    }

    fn account(&mut self, id: TenantId) -> Arc<Account> {
        let Context { options, slots } = &*self.context;
        let new = || Arc::new(Account::new(id, slots.clone(), options.requests_max));
        self.accounts.entry(id).or_insert_with(new).clone()
    }

    /// Returns the endpoint that an account's webhooks with this URL share.
    fn endpoint(&mut self, home: &Broker, account: TenantId, url: &str) -> Arc<Endpoint> {
        let key = (home.partition_id(), account, url.into());
        if let Some(endpoint) = self.endpoints.get(&key).and_then(Weak::upgrade) {
            return endpoint;
        }

        let endpoint = Arc::new(Endpoint::new(self.account(account)));
        self.endpoints.insert(key, Arc::downgrade(&endpoint));
        endpoint
    }

    fn spawn<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        home: &Broker,
        topic: &Topic,
        number: u32,
        queue: &QueueName,
        work: impl FnOnce(Arc<Hook>, Arc<Notify>) -> F,
    ) -> Task {
        let account = self.account(topic.key.tenant);
        let hook = Arc::new(Hook {
            context: self.context.clone(),
            account: account.clone(),
            home: home.clone(),
            topic: topic.key.clone(),
            number,
            id: topic.subscription_id(number),
            queue: topic.key.queue(queue),
        });

        let changed = Arc::new(Notify::new());
        let handle = tokio::spawn(account.pace(Box::pin(work(hook, changed.clone()))));
        Task {
            handle,
            revision: 0,
            changed,
        }
    }
}

async fn serve(hook: Arc<Hook>, endpoint: Arc<Endpoint>, changed: Arc<Notify>) {
    wait_for_confirmation(&hook, &changed).await;
    Consumer::new(hook, endpoint).run(&changed).await;
}
