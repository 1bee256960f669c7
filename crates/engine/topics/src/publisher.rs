//! The steps of a publish: select the subscriptions, encode and sign each content once, and propose one command.
//!
//! The first attempt uses this node's copy of the topic, and is rejected if that copy is out of date. The second
//! attempt reads the topic from the leader, so it sees every subscription that was acknowledged before the publish
//! began. The second attempt skips the revision check, because otherwise a topic that changes constantly would never
//! get a message. For a topic with an archive, several attempts with the check come first.
//!
//! A publish holds no reference to the topic while waiting. Otherwise, thousands of publishes could each keep a
//! different revision in memory.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use admission::RateLimit;
use broker::{Broker, BrokerError, KnownTopic};
use digests::{Hash, Md5};
use queue_core::{
    Audience, COMMAND_BYTES_MAX, Content, DeliveryResult, DeniedQueues, EncryptedHead, Obstacle, Publication,
    Publish, PublishEntry, PublishOutcome, QueueError, ReplayRequest, SAFE_DEFAULTS_LEVEL, SharedContent,
    Subscription, Texts, Topic, TopicError, TopicStep,
};
use turns::{LongWork, Turns};
use types::{QueueName, Region, TopicKey, limits};

use crate::filter::{Candidate, FILTER_POLICY, Filter, TooExpensive};
use crate::message::Message;
use crate::options::TopicOptions;
use crate::queue_policies::QueuePolicies;
use crate::recent::{RecentPublish, RecentPublishes, chosen_webhooks};
use crate::signer::{Signer, SigningKey, signature_version};

/// Maximum total bytes of filter policies to compile in the quick filtering pass. Larger totals are compiled through
/// `LongWork::run_slow`.
const QUICK_FILTER_BYTES_MAX: usize = 256 << 10;

/// Upper bound on a message's size in a command, excluding its contents: the ids, the job and the lengths.
const ENTRY_EXTRA_BYTES: usize = 2 << 10;
/// Upper bound on a command's size in bytes, excluding its messages: the topic key, and the lists of subscription
/// numbers for recipients and denied queues.
const COMMAND_EXTRA_BYTES: usize = 16 << 10;
/// Number of attempts after which a publish to a topic with an archive skips the revision check.
const CHECKED_ATTEMPTS: u32 = 32;
/// Maximum number of pages of archives that are in memory at once, each with about 1 MiB.
const ARCHIVE_PAGES_MAX: usize = 4;
/// Minimum interval between two warnings about queue policies that deny deliveries.
const WARN_INTERVAL: Duration = Duration::from_secs(10);

/// The comparison budget for filtering a message. `Quick` is tried first, and `Slow` only if the quick budget runs out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Pace {
    Quick,
    Slow,
}

/// The error of a publish in which no message was published, or whose outcome is unknown.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PublishError {
    /// An error from the broker. A FIFO topic rejects a message without a group with [`QueueError::WrongQueueType`].
    #[error(transparent)]
    Broker(#[from] BrokerError),
    /// The filter policies need too many comparisons for the message.
    #[error(transparent)]
    TooExpensive(#[from] TooExpensive),
    /// The caller may not publish to the topic.
    #[error("the caller may not publish to the topic")]
    Denied,
}

/// The service that publishes to a server's topics, and creates topics and subscriptions.
#[derive(Debug, Clone)]
pub struct Publisher {
    pub(crate) broker: Broker,
    pub(crate) long_work: Arc<LongWork>,
    /// The turns for holding a page of an archive in memory.
    pub(crate) archive_pages: Arc<Turns>,
    region: Region,
    options: TopicOptions,
    signer: Arc<Signer>,
    /// Rate limit for warnings about queue policies that deny deliveries, measured in time since `started`.
    warnings: Arc<RateLimit>,
    started: Instant,
    /// The history of recent publishes, which is kept only with `--dev`.
    recent: Option<Arc<RecentPublishes>>,
}

impl Publisher {
    /// Creates the publisher of a server.
    pub fn new(broker: Broker, long_work: Arc<LongWork>, region: Region, options: TopicOptions) -> Self {
        Self {
            signer: Arc::new(Signer::new(&broker, options.vault.clone())),
            recent: options.is_dev.then(Arc::default),
            broker,
            long_work,
            archive_pages: Arc::new(Turns::new(ARCHIVE_PAGES_MAX)),
            region,
            options,
            warnings: Arc::new(RateLimit::per(WARN_INTERVAL)),
            started: Instant::now(),
        }
    }

    /// Returns a publisher for callers that do not run on a reactor.
    #[must_use]
    pub fn for_operators(&self) -> Self {
        Self {
            broker: self.broker.for_operators(),
            ..self.clone()
        }
    }

    /// Returns the signer for messages.
    pub fn signer(&self) -> &Signer {
        &self.signer
    }

    /// Returns the server's settings for topics.
    pub fn options(&self) -> &TopicOptions {
        &self.options
    }

    /// Returns whether a queue's policy, if any, allows deliveries from a topic of the same account.
    pub fn may_deliver(&self, topic: &TopicKey, queue: &QueueName) -> bool {
        self.policies(topic).admit(queue)
    }

    /// Returns the reason that a topic's messages cannot reach a queue of the same account, or `None` if they can.
    pub fn obstacle(&self, topic: &TopicKey, queue: &QueueName, exists: bool) -> Option<Obstacle> {
        Obstacle::for_queue(topic, queue, exists, !self.may_deliver(topic, queue))
    }

    /// Returns the latest publishes to a topic through this node, newest first, or `None` if the server keeps no
    /// history.
    pub fn recent(&self, topic: &Topic) -> Option<Vec<Arc<RecentPublish>>> {
        Some(self.recent.as_ref()?.for_topic(topic))
    }

    fn policies<'a>(&'a self, topic: &'a TopicKey) -> QueuePolicies<'a> {
        QueuePolicies {
            broker: &self.broker,
            topic,
            arns: self.options.arns(&self.region),
            is_dev: self.options.is_dev,
            leniencies: &self.options.leniencies,
        }
    }

    /// Creates a topic unless it exists, and returns the topic's current state.
    pub async fn create(
        &self,
        key: &TopicKey,
        attributes: Texts,
        tags: Texts,
    ) -> Result<Arc<KnownTopic>, BrokerError> {
        let seed = *self.broker.new_message_id().as_bytes();
        self.broker
            .change_topic(
                key,
                TopicStep::Create {
                    seed,
                    attributes,
                    tags,
                },
            )
            .await?;

        let topic = self.broker.current_topic(key).await?;
        if self.archive_by_policy(&topic).await? {
            return self.broker.current_topic(key).await;
        }
        Ok(topic)
    }

    /// Adds a subscription unless the endpoint is already subscribed. Returns the topic's current state, and the
    /// subscription's number.
    pub async fn subscribe(
        &self,
        key: &TopicKey,
        wanted: &Subscription,
        backfill_from: Option<QueueName>,
    ) -> Result<(Arc<KnownTopic>, u32), BrokerError> {
        let step = TopicStep::Subscribe {
            subscription: wanted.clone(),
            backfill_from,
        };
        self.add_subscription(key, wanted, step).await
    }

    /// Works like [`Self::subscribe`], but a new subscription begins with a replay of the topic's archive.
    pub async fn subscribe_and_replay(
        &self,
        key: &TopicKey,
        wanted: &Subscription,
        request: ReplayRequest,
    ) -> Result<(Arc<KnownTopic>, u32), BrokerError> {
        let step = TopicStep::SubscribeAndReplay {
            subscription: wanted.clone(),
            request: Box::new(request),
        };
        self.add_subscription(key, wanted, step).await
    }

    async fn add_subscription(
        &self,
        key: &TopicKey,
        wanted: &Subscription,
        step: TopicStep,
    ) -> Result<(Arc<KnownTopic>, u32), BrokerError> {
        if wanted.is_external() {
            // The state machine cannot detect a duplicate endpoint that was stored under another data key or
            // unencrypted, so check here.
            let topic = self.broker.current_topic(key).await?;
            if let Some(number) = topic.find(wanted) {
                return Ok((topic, number));
            }
            if topic
                .subscriptions
                .values()
                .any(|one| one.endpoint.is_encrypted())
            {
                return Err(BrokerError::Locked);
            }
        }

        self.broker.change_topic(key, step).await?;

        let topic = self.broker.current_topic(key).await?;
        let number = topic.find(wanted).ok_or(TopicError::NoSuchSubscription)?;
        Ok((topic, number))
    }

    /// Publishes messages in order, if `is_allowed` accepts the topic. Each message is published to all of its
    /// subscriptions atomically, in one command. The envelopes use the topic's ARN in `region`.
    ///
    /// Messages that need more than 1,000 copies in total, or too many bytes, are split into several commands. If a
    /// later command fails, all remaining messages fail too.
    pub async fn publish_in(
        &self,
        region: &Region,
        key: &TopicKey,
        messages: &[Message<'_>],
        is_allowed: impl Fn(&KnownTopic) -> bool,
    ) -> Result<Vec<Result<PublishOutcome, BrokerError>>, PublishError> {
        let mut results = self
            .publish_with_retries(region, key, messages, &is_allowed)
            .await?;

        // If a topic with an archive has changed between two commands, prepare the remaining messages again.
        let is_outdated = |result: &Result<_, BrokerError>| *result == Err(TopicError::Changed.into());
        while let Some(done) = results.iter().position(is_outdated) {
            let rest = Box::pin(self.publish_with_retries(region, key, &messages[done..], &is_allowed)).await;
            results.truncate(done);
            match rest {
                Ok(rest) => results.extend(rest),
                Err(PublishError::Broker(error)) => results.resize(messages.len(), Err(error)),
                Err(PublishError::TooExpensive(_) | PublishError::Denied) => {
                    results.resize(messages.len(), Err(BrokerError::Overloaded));
                }
            }
        }
        Ok(results)
    }

    /// Returns, for each message, the number of the topic's webhooks whose filters the message passes. The outcome of a
    /// publish does not separate webhooks from queues, so this prepares the messages a second time.
    pub async fn count_webhooks(
        &self,
        region: &Region,
        topic: &KnownTopic,
        messages: &[Message<'_>],
    ) -> Result<Vec<u32>, PublishError> {
        if !topic.subscriptions.values().any(|one| one.owns_queue) {
            return Ok(vec![0; messages.len()]);
        }

        let entries = self.entries(region, &topic.key, messages).await?;
        let counts = entries.iter().map(|entry| chosen_webhooks(topic, entry));
        Ok(counts.collect())
    }

    async fn publish_with_retries(
        &self,
        region: &Region,
        key: &TopicKey,
        messages: &[Message<'_>],
        is_allowed: &impl Fn(&KnownTopic) -> bool,
    ) -> Result<Vec<Result<PublishOutcome, BrokerError>>, PublishError> {
        // Try this node's copy of the topic first.
        let known = self.known(key)?.filter(|topic| is_allowed(topic));
        if let revision @ Some(_) = known.map(|topic| topic.revision) {
            match self.publish_to(region, key, revision, messages).await {
                Err(PublishError::Broker(BrokerError::Queue(
                    QueueError::Topic(TopicError::Changed | TopicError::NoSuchTopic)
                    | QueueError::MissingDeduplicationId,
                ))) => {}
                done => return done,
            }
        }

        // That copy was missing, out of date or not allowed, so use the leader's state.
        let mut attempts = 0;
        loop {
            let topic = self.broker.current_topic(key).await?;
            if !is_allowed(&topic) {
                return Err(PublishError::Denied);
            }

            // A message that misses a new subscription would be a gap after that subscription's replay.
            attempts += 1;
            let is_checked = topic.archive.is_some() && attempts < CHECKED_ATTEMPTS;
            let revision = is_checked.then_some(topic.revision);
            drop(topic);

            match self.publish_to(region, key, revision, messages).await {
                Err(PublishError::Broker(error)) if is_checked && error == TopicError::Changed.into() => {}
                done => return done,
            }
        }
    }

    /// Returns this node's copy of a topic, which may be out of date.
    fn known(&self, key: &TopicKey) -> Result<Option<Arc<KnownTopic>>, BrokerError> {
        Ok(self.broker.topics_of(key.tenant)?.get(key))
    }

    async fn publish_to(
        &self,
        region: &Region,
        key: &TopicKey,
        mut revision: Option<u64>,
        messages: &[Message<'_>],
    ) -> Result<Vec<Result<PublishOutcome, BrokerError>>, PublishError> {
        let entries = self.entries(region, key, messages).await?;
        let drafts = self.drafts(key, messages, &entries);

        let denied = if self.broker.has_policies() {
            Box::pin(self.policies(key).denied(&entries, &self.long_work)).await?
        } else {
            DeniedQueues::default()
        };
        self.warn_if_denied(key, &denied);

        // Propose the entries in as few commands as possible.
        let checks_each = self.known(key)?.is_some_and(|topic| topic.archive.is_some());
        let mut entries = entries.into_iter().peekable();
        let mut results = Vec::with_capacity(messages.len());
        while entries.peek().is_some() {
            let mut publish = Publish {
                key: key.clone(),
                revision: if checks_each { revision } else { revision.take() },
                messages: Vec::new(),
                denied: denied.clone(),
            };
            while let Some(entry) = entries.next_if(|entry| can_fit(&publish, entry)) {
                publish.messages.push(entry);
            }

            match self.broker.publish(publish).await {
                Ok(published) => {
                    if let Ok(Some(topic)) = self.known(key) {
                        published.iter().for_each(|one| count(&topic, one, &self.broker));
                    }
                    results.extend(published.into_iter().map(Ok));
                }
                Err(error) if results.is_empty() => return Err(error.into()),
                Err(error) => {
                    results.resize(messages.len(), Err(error));
                    break;
                }
            }
        }

        // Add the outcomes to the history of recent publishes.
        for (mut draft, result) in drafts.into_iter().zip(&results) {
            let Ok(published) = result else { break };
            draft.published = *published;
            if published.is_repeated {
                draft.results.clear();
            } else if published.dropped + published.dead_lettered > 0 {
                Box::pin(self.find_failures(key, &mut draft)).await;
            }
            if let Some(recent) = &self.recent {
                recent.add(draft);
            }
        }

        Ok(results)
    }

    /// Prepares the entries for the history of recent publishes. Returns an empty list if the server keeps no history.
    fn drafts(
        &self,
        key: &TopicKey,
        messages: &[Message<'_>],
        entries: &[PublishEntry],
    ) -> Vec<RecentPublish> {
        let Some(topic) = self.recent.as_ref().and_then(|_| self.known(key).ok()?) else {
            return Vec::new();
        };

        let pairs = messages.iter().zip(entries);
        let now = self.broker.wall_now();
        pairs
            .map(|(message, entry)| RecentPublish::draft(&topic, message, entry, now))
            .collect()
    }

    /// Determines which queues did not accept a message, because the outcome of a publish contains only counts.
    async fn find_failures(&self, key: &TopicKey, publish: &mut RecentPublish) {
        for (_, subscription, delivery) in &mut publish.results {
            if *delivery == DeliveryResult::Filtered {
                continue;
            }

            let mut missing = Vec::new();
            for queue in subscription.queue.iter().chain(&subscription.dead_letter_queue) {
                if self.broker.find_queue(key.queue(queue)).await == Err(QueueError::NoSuchQueue.into()) {
                    missing.push(queue.clone());
                }
            }

            *delivery = DeliveryResult::for_subscription(subscription, publish.needs_envelope, |queue| {
                self.obstacle(key, queue, !missing.contains(queue))
            });
        }
    }

    /// Logs a warning if a queue policy denies a delivery, because the publishing client gets no error and the copy may
    /// be dropped.
    fn warn_if_denied(&self, key: &TopicKey, denied: &DeniedQueues) {
        let Some(number) = denied.queues.first() else {
            return;
        };

        if self.warnings.is_due(self.started.elapsed())
            && let Ok(Some(topic)) = self.known(key)
            && let Some(subscription) = topic.subscriptions.get(number)
        {
            // The name of a webhook's queue is a secret.
            let queue = if subscription.owns_queue {
                None
            } else {
                subscription.queue.as_ref()
            };
            tracing::warn!(
                topic = %key,
                queue = queue.map(QueueName::as_str),
                "the policy of a subscribed queue does not let this topic send: its copies are dead-lettered or dropped"
            );
        }
    }

    async fn entries(
        &self,
        region: &Region,
        key: &TopicKey,
        messages: &[Message<'_>],
    ) -> Result<Vec<PublishEntry>, PublishError> {
        let current = || {
            self.known(key)
                .and_then(|topic| topic.ok_or(BrokerError::from(TopicError::NoSuchTopic)))
        };

        let mut entries = Vec::with_capacity(messages.len());
        let mut signing_key = None;
        while let Some(message) = messages.get(entries.len()) {
            let bytes = match signing_key {
                Some(_) => usize::MAX,
                None => work_bytes(&*current()?, message),
            };

            let work = |pace| {
                let topic = current()?;
                let lacks_key = signing_key.is_none()
                    && !key.name.is_fifo()
                    && receivers(&topic).any(|(_, one)| self.signs_for(one, message));
                (!lacks_key)
                    .then(|| self.entry(region, &topic, message, signing_key.as_deref(), pace))
                    .transpose()
            };

            let quick = || work(Pace::Quick);
            let mut entry = self.long_work.run(|| Some(key.tenant), bytes, quick).await;
            if matches!(entry, Err(PublishError::TooExpensive(_))) {
                entry = Box::pin(self.long_work.run_slow(key.tenant, || work(Pace::Slow))).await;
            }

            match entry? {
                Some(entry) => entries.push(entry),
                None => signing_key = Some(Box::pin(self.signer.key(key)).await?),
            }
        }

        Ok(entries)
    }

    fn entry(
        &self,
        region: &Region,
        topic: &KnownTopic,
        message: &Message<'_>,
        key: Option<&SigningKey>,
        pace: Pace,
    ) -> Result<PublishEntry, PublishError> {
        let (deduplication_id, deduplication) = message.deduplication(topic).map_err(BrokerError::from)?;
        let message_id = self.broker.new_message_id();

        let mut contents = Vec::new();
        for (body, subscriptions) in message.all_bodies().zip(choose(topic, message, pace)?) {
            if subscriptions.is_empty() {
                continue;
            }

            let content = Content {
                message_id,
                body_md5: Md5::of(body.as_bytes()),
                sender: message.sender,
                group: message.group,
                deduplication_id: deduplication_id.as_deref(),
                trace_header: message.trace_header,
                attributes: message.attributes.clone(),
                body,
            };

            let key = key.filter(|_| {
                let mut receivers = subscriptions
                    .iter()
                    .filter_map(|number| topic.subscriptions.get(number));
                receivers.any(|subscription| self.signs_for(subscription, message))
            });
            contents.push(SharedContent {
                bytes: self.stored(region, topic, message.subject, &content, key).into(),
                size_bytes: u32::try_from(body.len() + message.attribute_bytes()).unwrap_or(u32::MAX),
                subscriptions,
            });
        }

        // Ensure at least one content, because the message's sequence number comes from its first content.
        contents.resize_with(contents.len().max(1), SharedContent::default);
        Ok(PublishEntry {
            message_id,
            group: message.group.map(Box::from),
            deduplication,
            delay_seconds: message.delay_seconds,
            needs_envelope: message.needs_envelope(),
            job: message.job.clone(),
            contents,
            needs_queue: message.needs_queue && self.broker.feature_level() >= SAFE_DEFAULTS_LEVEL,
        })
    }

    fn stored(
        &self,
        region: &Region,
        topic: &Topic,
        subject: Option<&str>,
        content: &Content<'_>,
        key: Option<&SigningKey>,
    ) -> Vec<u8> {
        let publication = Publication {
            topic_arn: &self.options.arns(region).topic(&topic.key),
            seed: topic.seed,
            time: self.broker.wall_now(),
            subject,
            signature_version: signature_version(topic),
            signature: &[],
            certificate: "",
        };

        match key {
            Some(key) => key.encode_signed(publication, content),
            None => publication.encode(content),
        }
    }

    fn signs_for(&self, subscription: &Subscription, message: &Message<'_>) -> bool {
        // A copy that a raw subscription cannot accept is dead-lettered or dropped in an envelope.
        let has_envelope = !subscription.is_raw || (!subscription.owns_queue && message.needs_envelope());
        has_envelope && (subscription.owns_queue || self.options.signs_all)
    }
}

/// Returns whether a command has space for one more message.
fn can_fit(publish: &Publish, entry: &PublishEntry) -> bool {
    let bytes = |entry: &PublishEntry| {
        let contents = entry
            .contents
            .iter()
            .map(|content| content.bytes.len() + EncryptedHead::OVERHEAD_BYTES);
        ENTRY_EXTRA_BYTES + contents.sum::<usize>()
    };

    let all_bytes = COMMAND_EXTRA_BYTES + publish.messages.iter().map(bytes).sum::<usize>() + bytes(entry);
    publish.messages.is_empty()
        || (publish.copies() + entry.copies() <= limits::SUBSCRIPTIONS_MAX && all_bytes <= COMMAND_BYTES_MAX)
}

/// Estimates the cost of filtering a message, as an equivalent input size in bytes for `LongWork`. In the worst case,
/// each value of a filter is compared with each value of the message.
fn work_bytes(topic: &KnownTopic, message: &Message<'_>) -> usize {
    message.bytes() + filter_bytes(topic) * (1 + message.bytes() / 256)
}

fn filter_bytes(topic: &Topic) -> usize {
    let filters = receivers(topic).filter_map(|(_, one)| one.attributes.get(FILTER_POLICY));
    filters.map(|text| text.len()).sum()
}

/// Returns the subscriptions that currently receive messages.
fn receivers(topic: &Topic) -> impl Iterator<Item = (&u32, &Arc<Subscription>)> {
    topic.subscriptions.iter().filter(|(_, one)| one.receives())
}

/// Returns, for each body of a message, the numbers of the subscriptions that get that body, and the number that
/// addresses the archive.
fn choose(topic: &KnownTopic, message: &Message<'_>, pace: Pace) -> Result<Vec<Vec<u32>>, TooExpensive> {
    let filters = topic.filters();
    if pace == Pace::Quick && filters.get().is_none() && filter_bytes(topic) > QUICK_FILTER_BYTES_MAX {
        return Err(TooExpensive);
    }

    let filters = filters.get_or_init(|| Box::new(compile(topic)));
    let filters: &HashMap<u32, Filter> = filters.downcast_ref().expect("only this function sets them");

    let candidates: Vec<_> = message
        .all_bodies()
        .map(|body| {
            let candidate = Candidate::new(body, &message.attributes);
            match pace {
                Pace::Quick => candidate.quick(),
                Pace::Slow => candidate,
            }
        })
        .collect();

    let mut chosen = vec![Vec::new(); candidates.len()];
    for (number, subscription) in receivers(topic) {
        let body = message.body_position(&subscription.protocol);
        if filters
            .get(number)
            .map_or(Ok(true), |filter| filter.matches(&candidates[body]))?
        {
            chosen[body].push(*number);
        }
    }

    if topic.archive.is_some() {
        for (body, numbers) in chosen.iter_mut().enumerate() {
            let audience = Audience::from_protocols(|protocol| message.body_position(protocol) == body);
            numbers.extend(audience.map(Audience::as_number));
        }
    }

    Ok(chosen)
}

fn compile(topic: &Topic) -> HashMap<u32, Filter> {
    let filters = receivers(topic).filter_map(|(number, subscription)| {
        // Treat an unreadable policy, which a newer version may have stored, as matching everything. Delivering an
        // extra message does less harm than losing a message.
        let filter = Filter::from_attributes(&subscription.attributes).unwrap_or_else(|error| {
            tracing::error!(topic = %topic.key, number, %error, "cannot read a filter policy: its subscription gets every message");
            None
        });
        Some((*number, filter?))
    });
    filters.collect()
}

fn count(topic: &KnownTopic, published: &PublishOutcome, broker: &Broker) {
    if published.is_repeated {
        return;
    }

    let [delivered, dead_lettered, dropped] =
        [published.delivered, published.dead_lettered, published.dropped].map(u64::from);
    let filtered = (receivers(topic).count() as u64).saturating_sub(delivered + dead_lettered + dropped);
    let counts = &topic.counts;

    // Update the publish rate here only for a message with no copies. Other messages are counted when their entry is
    // applied.
    if delivered + dead_lettered + dropped == 0 && topic.archive.is_none() {
        counts.rate.add(1, broker.wall_now());
    }

    for (counter, more) in [
        (&counts.published, 1),
        (&counts.delivered, delivered),
        (&counts.filtered, filtered),
        (&counts.dead_lettered, dead_lettered),
        (&counts.dropped, dropped),
    ] {
        counter.fetch_add(more, Ordering::Relaxed);
    }
}
