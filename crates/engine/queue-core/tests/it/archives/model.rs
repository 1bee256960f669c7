//! Seeded sequences of publishes and replays, compared with a model that keeps lists of message numbers.
//!
//! The model predicts everything except two amounts that depend on footprints: how many messages the byte
//! quota evicts, and how much of a batch fits into the quotas. The model reads both amounts from the
//! partition, and checks their bounds.

use std::collections::BTreeSet;
use std::ops::Range;

use queue_core::{
    ARCHIVE_GRACE_SECONDS, ArchiveStep, QueueError, Quota, Quotas, ReplayBatch, ReplayFailure, ReplayMode,
    ReplayRequest, TopicError, TopicReplayStatus, TopicStep,
};
use queue_model::rng::Rng;
use types::{MessageId, Sequence, WallTime};

use super::{ArchivedTopic, GROUPS, RETENTION_SECONDS, publish_of, subscription};
use crate::host::WALL_MILLIS;
use crate::jobs::seeds;

const SEQUENCES: u64 = 48;
const STEPS: u32 = 200;
const SUBSCRIBERS_MAX: usize = 5;
const RETENTION_MILLIS: u64 = RETENTION_SECONDS as u64 * 1_000;
const KEPT_MILLIS: u64 = RETENTION_MILLIS + ARCHIVE_GRACE_SECONDS as u64 * 1_000;

/// The situations that the sequences must meet to prove anything.
const SITUATIONS: [&str; 11] = [
    "batch cut short",
    "completed",
    "evicted for the quota",
    "expired",
    "ignored batch",
    "moved in a replay",
    "overtaken",
    "paused",
    "released",
    "replaced",
    "start rejected",
];

#[test]
fn each_subscription_gets_its_range_and_then_the_live_messages() {
    let mut met = BTreeSet::new();
    for seed in seeds(SEQUENCES) {
        println!("HOLDFAST_SEED={seed}");
        met.extend(Run::new(seed).play());
    }

    if seeds(SEQUENCES).end - seeds(SEQUENCES).start >= SEQUENCES {
        assert_eq!(met, BTreeSet::from(SITUATIONS));
    }
}

/// A subscription, and its queue.
#[derive(Default)]
struct Subscriber {
    number: u32,
    queue: String,
    is_fifo: bool,
    has_filter: bool,
    is_deleted: bool,
    /// The number of each message in the queue, and whether the message was replayed.
    queued: Vec<(u64, bool)>,
    /// The live messages that wait behind a replay.
    withheld: Option<Vec<u64>>,
    /// Whether a pause has skipped messages since the first live message was withheld.
    has_skipped: bool,
    replay: Option<Replay>,
    batches: Vec<ReplayBatch>,
}

struct Replay {
    id: MessageId,
    status: TopicReplayStatus,
    unread: Range<u64>,
    paused_from: Option<WallTime>,
    to: Option<WallTime>,
}

impl Subscriber {
    fn accepts(&self, message: u64) -> bool {
        !self.has_filter || !message.is_multiple_of(4)
    }

    fn is_paused(&self, now: WallTime) -> bool {
        let paused_from = self.replay.as_ref().and_then(|replay| replay.paused_from);
        paused_from.is_some_and(|from| now >= from)
    }

    fn is_replaying(&self) -> bool {
        let status = self.replay.as_ref().map(|replay| replay.status);
        status == Some(TopicReplayStatus::Running) || self.withheld.is_some()
    }

    fn withheld_count(&self) -> u64 {
        self.withheld.as_ref().map_or(0, |messages| messages.len() as u64)
    }

    fn cancel(&mut self) {
        if let Some(replay) = &mut self.replay {
            replay.paused_from = None;
            if replay.status == TopicReplayStatus::Running {
                replay.status = TopicReplayStatus::Cancelled;
            }
        }
    }
}

struct Run {
    rng: Rng,
    topic: ArchivedTopic,
    subscribers: Vec<Subscriber>,
    /// The publish time of each message.
    times: Vec<WallTime>,
    /// Number of messages that have left the archive.
    removed: usize,
    /// Number of messages that left the archive before expiry.
    evicted: u64,
    met: BTreeSet<&'static str>,
}

impl Run {
    fn new(seed: u64) -> Self {
        let name = if seed % 4 == 3 { "news" } else { "news.fifo" };
        let quotas = Quotas {
            messages_max: (seed % 3 == 1).then_some(25),
            bytes_max: (seed % 3 == 2).then_some(150_000),
            ..Quotas::default()
        };

        Self {
            rng: Rng::new(seed),
            topic: ArchivedTopic::new(name, quotas),
            subscribers: Vec::new(),
            times: Vec::new(),
            removed: 0,
            evicted: 0,
            met: BTreeSet::new(),
        }
    }

    /// Plays the sequence, and returns the situations that occurred.
    fn play(mut self) -> BTreeSet<&'static str> {
        self.subscribe();
        for _ in 0..STEPS {
            self.step();
            self.compare();
        }

        for index in 0..self.subscribers.len() {
            self.consume(index);
        }
        self.topic.host.restart();
        self.met
    }

    fn step(&mut self) {
        let index = self.rng.index(self.subscribers.len());

        match self.rng.below(100) {
            0..32 => self.publish(),
            32..56 => self.advance(index),
            56..60 => self.repeat_batch(index),
            60..68 => self.start(index),
            68..78 => self.consume(index),
            78..87 => self.pass_time(),
            87..89 => self.cancel(index),
            89 => self.unsubscribe(index),
            90..94 => self.subscribe(),
            94 | 95 => self.trim(),
            96 | 97 => self.topic.host.restart(),
            _ => self.relocate(),
        }
    }

    fn oldest(&self) -> u64 {
        self.removed as u64 + 1
    }

    /// Returns the time from which the archive has every message, if messages are kept for `millis`.
    fn begins(&self, millis: u64) -> u64 {
        let last_removed = self.times[..self.removed].last();
        let complete_from = last_removed.map_or(WALL_MILLIS, |time| time.as_millis() + 1);

        complete_from.max(self.topic.wall().as_millis() - millis)
    }

    /// Takes over the evictions of the last command, which only a byte quota may cause.
    fn follow_evictions(&mut self) {
        let kept = usize::try_from(self.topic.view().messages).unwrap();
        let evicted = self.times.len() - self.removed - kept;

        if evicted > 0 {
            assert!(self.topic.quotas.bytes_max.is_some(), "evicted without a quota");
            self.met.insert("evicted for the quota");
        }
        self.removed += evicted;
        self.evicted += evicted as u64;
    }

    fn compare(&mut self) {
        self.follow_evictions();
        let view = self.topic.view();
        assert_eq!(view.evicted, self.evicted);
        assert_eq!(view.begins.as_millis(), self.begins(RETENTION_MILLIS));
        assert_eq!(view.oldest, self.times.get(self.removed).copied());

        let partition = &self.topic.host.partition;
        assert_eq!(partition.usage(self.topic.key.tenant).messages, self.live());

        for subscriber in &self.subscribers {
            let queue = partition.queue(self.topic.queue_id(&subscriber.queue)).unwrap();
            assert_eq!(queue.counters().total(), subscriber.queued.len() as u64);

            let real = view.replays.get(&subscriber.number);
            let is_listed = !subscriber.is_deleted || subscriber.is_replaying();
            let Some(replay) = subscriber.replay.as_ref().filter(|_| is_listed) else {
                assert_eq!(real, None);
                continue;
            };

            let real = real.unwrap();
            assert_eq!(real.replay.status, replay.status);
            assert_eq!(real.replay.next.0..real.replay.range.end.0, replay.unread);
            assert_eq!(real.withheld, subscriber.withheld_count());
            assert_eq!(real.is_paused, subscriber.is_paused(self.topic.wall()));
        }
    }

    /// Returns the number of messages that count against the message quota.
    fn live(&self) -> u64 {
        let held = |one: &Subscriber| one.queued.len() as u64 + one.withheld_count();
        self.subscribers.iter().map(held).sum()
    }

    fn publish(&mut self) {
        let message = self.topic.published + 1;
        let now = self.topic.wall();
        let is_addressed = |one: &Subscriber| !one.is_deleted && one.accepts(message);

        let addressed = self.subscribers.iter().filter(|one| is_addressed(one));
        let copies = addressed.clone().filter(|one| !one.is_paused(now)).count() as u64;
        let numbers: Vec<_> = addressed.map(|one| one.number).collect();

        if let Err(error) = self.topic.publish_entry(self.topic.next_message(&numbers)) {
            self.check_rejection(&error, &numbers, copies);
            return;
        }
        self.times.push(now);

        for subscriber in self.subscribers.iter_mut().filter(|one| is_addressed(one)) {
            if subscriber.is_paused(now) {
                subscriber.has_skipped |= subscriber.withheld_count() > 0;
                self.met.insert("paused");
            } else if let Some(withheld) = &mut subscriber.withheld {
                withheld.push(message);
            } else {
                subscriber.queued.push((message, false));
            }
        }
    }

    /// Checks that a rejected publish would exceed a quota even without the archived messages.
    fn check_rejection(&self, error: &QueueError, numbers: &[u32], copies: u64) {
        let topic = &self.topic;
        if let Some(max) = topic.quotas.messages_max {
            assert_eq!(*error, QueueError::QuotaExceeded(Quota::Messages));
            assert!(self.live() + copies > max);
            return;
        }

        let command = publish_of(&topic.key, topic.next_message(numbers));
        let (tenant, added) = topic.host.partition.addition(&command).unwrap();
        let held = topic.host.partition.held(tenant).bytes - topic.view().bytes;
        assert_eq!(*error, QueueError::QuotaExceeded(Quota::Bytes));
        assert!(held + added.bytes > topic.quotas.bytes_max.unwrap());
    }

    fn pass_time(&mut self) {
        self.topic.pass_seconds(1 + self.rng.below(16));

        let now = self.topic.wall().as_millis();
        let is_expired = |time: &WallTime| time.as_millis() + KEPT_MILLIS <= now;
        while self.times.get(self.removed).is_some_and(is_expired) {
            self.removed += 1;
            self.met.insert("expired");
        }
    }

    fn trim(&mut self) {
        let messages = self.rng.below_u32(12);
        self.topic.step(ArchiveStep::Trim { messages }).unwrap();

        let trimmed = (self.times.len() - self.removed).min(messages as usize);
        self.removed += trimmed;
        self.evicted += trimmed as u64;
    }

    fn relocate(&mut self) {
        if self.subscribers.iter().any(|one| one.withheld_count() > 0) {
            self.met.insert("moved in a replay");
        }

        if self.rng.percent(50) {
            self.topic.move_account();
        } else {
            self.topic.restore_account();
        }
        self.topic.host.check();
    }

    /// Returns a request whose times are whole seconds, and so often equal the time of a message.
    fn any_request(&mut self) -> ReplayRequest {
        let now = self.topic.wall().as_millis();
        let seconds = now.saturating_sub(self.begins(KEPT_MILLIS)) / 1_000;
        let from = now - 1_000 * self.rng.below(seconds + 3);
        let to = from + 1_000 * (1 + self.rng.below(seconds + 20));

        ReplayRequest {
            id: MessageId::from_random(self.rng.bytes()),
            from: self.rng.percent(60).then_some(WallTime::from_millis(from)),
            to: self.rng.percent(40).then_some(WallTime::from_millis(to)),
            mode: if self.rng.percent(50) {
                ReplayMode::Pause
            } else {
                ReplayMode::Continue
            },
            policy: None,
        }
    }

    fn verdict(&self, request: &ReplayRequest) -> Result<(), QueueError> {
        let first = request.from.or(request.to);
        if first.is_some_and(|time| time.as_millis() < self.begins(KEPT_MILLIS)) {
            let begins = WallTime::from_millis(self.begins(RETENTION_MILLIS));
            return Err(TopicError::BeforeArchive(begins).into());
        }
        Ok(())
    }

    /// Subscribes a new queue, with or without a replay.
    fn subscribe(&mut self) {
        let index = self.subscribers.len();
        if index == SUBSCRIBERS_MAX {
            return;
        }

        let is_fifo = self.topic.key.name.is_fifo() && self.rng.percent(70);
        let queue = format!("queue-{index}{}", if is_fifo { ".fifo" } else { "" });
        self.subscribers.push(Subscriber {
            number: u32::try_from(index).unwrap() + 1,
            queue: queue.clone(),
            is_fifo,
            has_filter: self.rng.percent(40),
            ..Subscriber::default()
        });
        self.topic.create_queue(&queue);
        self.follow_evictions();

        let request = self.any_request();
        if self.verdict(&request).is_err() {
            self.topic.subscribe(&queue);
            return;
        }

        let step = TopicStep::SubscribeAndReplay {
            subscription: subscription(&queue),
            request: Box::new(request.clone()),
        };
        self.topic.change(step).unwrap();
        self.started(index, &request);
    }

    fn start(&mut self, index: usize) {
        let request = self.any_request();
        let subscriber = &self.subscribers[index];

        // The model leaves out a replay that follows a pause while live messages are still withheld.
        let follows_pause = subscriber.has_skipped || subscriber.is_paused(self.topic.wall());
        if follows_pause && subscriber.withheld_count() > 0 {
            return;
        }

        let skips_pause =
            subscriber.is_paused(self.topic.wall()) && request.to.is_some() && !request.pauses();
        // A cancel erases whether the replay's end has paused the subscription, so the state machine assumes
        // a pause.
        let may_have_paused = subscriber.replay.as_ref().is_some_and(|replay| {
            replay.status == TopicReplayStatus::Cancelled
                && replay.to.is_some_and(|to| to <= self.topic.wall())
        });
        let verdict = if subscriber.is_deleted {
            Err(TopicError::NoSuchSubscription.into())
        } else if may_have_paused && subscriber.withheld_count() > 0 {
            Err(TopicError::ReplayEnding.into())
        } else if skips_pause {
            let replay = subscriber.replay.as_ref().unwrap();
            Err(TopicError::Paused(replay.paused_from.unwrap()).into())
        } else {
            self.verdict(&request)
        };
        assert_eq!(self.topic.start(subscriber.number, request.clone()), verdict);

        if verdict.is_ok() {
            self.started(index, &request);
        } else {
            self.met.insert("start rejected");
        }
    }

    /// Records the start of a replay.
    fn started(&mut self, index: usize, request: &ReplayRequest) {
        let oldest = self.oldest();
        let archived = &self.times[self.removed..];
        let first_at = |time: WallTime| oldest + archived.iter().filter(|sent| **sent < time).count() as u64;
        let start = request.from.map_or(oldest, first_at);
        let end = request.to.map_or(self.topic.published + 1, first_at);

        // The live messages that an earlier replay has withheld are not replayed as well.
        let subscriber = &mut self.subscribers[index];
        let first_withheld = subscriber.withheld.iter().flatten().next();
        let live = first_withheld.map_or(u64::MAX, |first| oldest.max(*first));

        if subscriber.is_replaying() {
            self.met.insert("replaced");
        }
        if subscriber.is_fifo {
            subscriber.withheld.get_or_insert_default();
        }
        subscriber.replay = Some(Replay {
            id: request.id,
            status: TopicReplayStatus::Running,
            unread: start.min(live)..end.min(live),
            paused_from: if request.pauses() { request.to } else { None },
            to: request.to,
        });
    }

    fn cancel(&mut self, index: usize) {
        let subscriber = &mut self.subscribers[index];
        let Some(replay) = &subscriber.replay else {
            return;
        };

        let is_current = self.rng.percent(70);
        let id = if is_current {
            replay.id
        } else {
            MessageId::default()
        };
        let number = subscriber.number;
        self.topic.step(ArchiveStep::Cancel { number, id }).unwrap();

        if is_current {
            subscriber.cancel();
        }
    }

    fn unsubscribe(&mut self, index: usize) {
        let subscriber = &mut self.subscribers[index];
        let number = subscriber.number;
        self.topic.change(TopicStep::Unsubscribe { number }).unwrap();

        subscriber.is_deleted = true;
        subscriber.cancel();
    }

    /// Proposes a few messages of the next batch, as the leader does for a subscription with a filter.
    fn advance(&mut self, index: usize) {
        let subscriber = &mut self.subscribers[index];
        if !subscriber.is_replaying() {
            return;
        }

        let mut batch = self.topic.replay(subscriber.number).next_batch();
        batch.until = batch.until.min(Sequence(batch.from.0 + 1 + self.rng.below(8)));
        let filtered = (batch.from.0..batch.until.0).filter(|message| !subscriber.accepts(*message));
        batch.filtered = filtered.map(Sequence).collect();

        subscriber.batches.push(batch.clone());
        self.apply_batch(index, &batch);
    }

    /// Proposes an earlier batch again, as a retry or a former leader does.
    fn repeat_batch(&mut self, index: usize) {
        let recent = self.subscribers[index].batches.iter().nth_back(self.rng.index(3));
        if let Some(batch) = recent.cloned() {
            self.apply_batch(index, &batch);
        }
    }

    fn apply_batch(&mut self, index: usize, batch: &ReplayBatch) {
        self.topic.step(ArchiveStep::Advance(batch.clone())).unwrap();

        let oldest = self.oldest();
        let subscriber = &mut self.subscribers[index];
        let is_replaying = subscriber.is_replaying();
        let replay = subscriber.replay.as_mut().unwrap();
        if !is_replaying || replay.id != batch.id || replay.unread.start != batch.from.0 {
            self.met.insert("ignored batch");
            return;
        }

        let is_reading = replay.status == TopicReplayStatus::Running && !replay.unread.is_empty();
        if is_reading && replay.unread.start < oldest {
            replay.status = TopicReplayStatus::Failed(ReplayFailure::Overtaken);
            self.met.insert("overtaken");
        } else if is_reading {
            let reached = self.topic.replay(batch.number).replay.next;
            assert!((batch.from..=batch.until).contains(&reached));
            if reached < batch.until {
                assert_ne!(self.topic.quotas, Quotas::default(), "cut short without a quota");
                self.met.insert("batch cut short");
            }
            replay.unread.start = reached.0;
        }

        let is_running = replay.status == TopicReplayStatus::Running;
        let is_over = !is_running || replay.unread.is_empty();
        if is_running && is_over {
            replay.status = TopicReplayStatus::Completed;
            self.met.insert("completed");
        }

        for message in batch.from.0..replay.unread.start {
            if subscriber.accepts(message) {
                subscriber.queued.push((message, true));
            }
        }
        if is_over {
            subscriber.has_skipped = false;
            for message in subscriber.withheld.take().unwrap_or_default() {
                subscriber.queued.push((message, false));
                self.met.insert("released");
            }
        }
    }

    /// Empties a queue, and checks its messages and their order.
    fn consume(&mut self, index: usize) {
        let subscriber = &mut self.subscribers[index];
        let mut expected = std::mem::take(&mut subscriber.queued);
        let mut consumed = self.topic.consume(&subscriber.queue);

        // A FIFO queue promises the order of delivery within each group. A standard queue promises none.
        if subscriber.is_fifo {
            expected.sort_by_key(|(message, _)| message % GROUPS);
            consumed.sort_by_key(|one| one.number % GROUPS);
        } else {
            consumed.sort_by_key(|one| one.delivery.handle.sequence);
        }

        let consumed = consumed
            .iter()
            .map(|one| (one.number, one.delivery.via.is_replayed()));
        assert_eq!(consumed.collect::<Vec<_>>(), expected, "{}", subscriber.queue);
    }
}
