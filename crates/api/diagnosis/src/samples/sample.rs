//! A sample of all queues at one time, with the values that are derived from the previous sample.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use admin_model::queues::Subscriber;
use broker::KnownTopic;
use queue_core::{Losses, QueueView, Subscription};
use types::{QueueKey, QueueName, TenantId, Timestamp, TopicName, WallTime};

use super::course::{Course, Flow, HistoryUpdate, Stock, Subject};
use super::filter::Selections;
use super::job_trouble::{JobTrack, JobTrouble};
use super::outlook::{Outlook, OutlookLevel, OutlookState};
use super::progress::{Progress, UsualPauses};
use super::track::{Rates, Reading, Step, Track};

/// Maximum change in the offset between the state clock and the wall clock before a sample adopts the new offset.
const OFFSET_MILLIS_MAX: u64 = 1_000;

/// The raw data that the sampler has read from the broker.
#[derive(Debug)]
pub struct BrokerReading {
    /// The queues, sorted by account and name.
    pub queues: Vec<QueueView>,
    pub topics: Vec<Arc<KnownTopic>>,
    pub losses: Arc<Losses>,
    pub at: Timestamp,
    pub wall: WallTime,
    pub taken: Instant,
    /// The time at which the process started.
    pub started: WallTime,
    /// The rhythms from before the process started.
    pub rhythms: Arc<Rhythms>,
}

/// The usual pauses of each queue that has any.
pub type Rhythms = BTreeMap<QueueKey, UsualPauses>;

#[derive(Debug)]
pub struct Sample {
    /// The time of the sample on the state clock.
    pub at: Timestamp,
    pub wall: WallTime,
    pub losses: Arc<Losses>,
    pub taken: Instant,
    pub(super) step: Step,
    /// Milliseconds to add to the state clock to get the wall-clock time; 0 if there is only one partition.
    offset: i64,
    queues: Vec<SampledQueue>,
    /// Indexes in `queues` of the queues that need attention.
    troubled: Vec<usize>,
    links: Links,
    /// Summed message counts of each account that has queues, sorted by account.
    accounts: Vec<(TenantId, Course)>,
    server: Course,
    pub(super) selections: Selections,
}

#[derive(Debug)]
pub struct SampledQueue {
    pub view: QueueView,
    pub outlook: Outlook,
    pub job_troubles: Vec<JobTrouble>,
    pub rates: Option<Rates>,
    pub is_dead_letter_queue: bool,
    /// Number of the queue's own messages in its dead-letter queue.
    pub dead_letters: Option<u64>,
    pub subscriber: Option<Subscriber>,
    pub course: Course,
    /// Start of the oldest message's age, in milliseconds. The value is adjusted so that queues in different partitions
    /// can be compared.
    pub(super) oldest_from: Option<u64>,
    /// The time from which the oldest due message's age is measured, in the same unit as `oldest_from`.
    pub(super) due_from: Option<u64>,
    track: Track,
    progress: Progress,
    job_track: JobTrack,
}

/// The redrive policies and subscriptions that deliver to queues. Queues are identified by their index in the sample,
/// and both lists are sorted by the target queue.
#[derive(Debug, Default)]
struct Links {
    /// Pairs of a dead-letter queue and one of its source queues.
    sources: Vec<(usize, usize)>,
    feeds: Vec<Feed>,
}

/// A link from a subscription to a queue that receives the subscription's messages or dead letters.
#[derive(Debug)]
struct Feed {
    queue: usize,
    topic: Arc<KnownTopic>,
    is_for_dead_letters: bool,
    subscriber: Option<Subscriber>,
}

/// Message counts and flow, summed over the queues of an account or of the server.
#[derive(Debug, Clone, Copy, Default)]
struct Sum {
    stock: Stock,
    flow: Flow,
    /// Whether at least one of the summed queues also existed in the previous sample.
    has_survivor: bool,
}

impl Sample {
    /// Creates the sample that follows `before`, or the first sample. Also returns the updates for the history.
    pub fn new(before: Option<&Self>, found: BrokerReading) -> (Self, HistoryUpdate) {
        let step = before.map_or(Step::first(found.at), |before| before.step.next(found.at));
        let (links, dead_letters) = Links::new(&found.queues, &found.topics);

        let mut update = HistoryUpdate::default();
        let mut sums = Vec::<(TenantId, Sum)>::new();
        let mut earlier = before.map_or(&[][..], Self::queues).iter().peekable();
        let mut queues = Vec::with_capacity(found.queues.len());
        for (index, (view, dead_letters)) in found.queues.into_iter().zip(dead_letters).enumerate() {
            // Both samples are sorted by key. Find this queue in the previous sample, and end the history of deleted
            // queues.
            let mut same = None;
            while let Some(queue) = earlier.next_if(|queue| queue.view.key() <= view.key()) {
                if queue.view.id == view.id {
                    same = Some(queue);
                } else {
                    update.ended.push(Subject::Queue(queue.view.id));
                }
            }

            let past = match (same, before) {
                (Some(queue), _) => PreviousSample::Sampled(queue),
                (None, Some(_)) => PreviousSample::Absent,
                (None, None) => PreviousSample::Unknown {
                    is_new: view.created() >= found.started,
                    pauses: found.rhythms.get(view.key()).copied().unwrap_or_default(),
                },
            };
            let (mut queue, flow) =
                SampledQueue::new(view, past, links.is_dead_letter_queue(index), &step, &mut update);
            queue.dead_letters = dead_letters;
            queue.subscriber = links.feeds(index).iter().find_map(|feed| feed.subscriber);

            // Add the queue to its account's sum.
            let tenant = queue.view.key().tenant;
            let stock = queue.course.stock;
            let has_survivor = same.is_some();
            let others = sums.pop_if(|(last, _)| *last == tenant).map(|(_, sum)| sum);
            sums.push((
                tenant,
                others.unwrap_or_default().plus(Sum {
                    stock,
                    flow,
                    has_survivor,
                }),
            ));
            queues.push(queue);
        }
        update
            .ended
            .extend(earlier.map(|queue| Subject::Queue(queue.view.id)));

        let (accounts, server) = courses_of_sums(before, &sums, &step, &mut update);
        let is_troubled = |index: &usize| queues[*index].outlook.level >= Some(OutlookLevel::Held);
        let sample = Self {
            at: step.now,
            wall: found.wall,
            losses: found.losses,
            taken: found.taken,
            step,
            offset: 0,
            troubled: (0..queues.len()).filter(is_troubled).collect(),
            queues,
            links,
            accounts,
            server,
            selections: Selections::default(),
        };
        (sample, update)
    }

    /// Makes message ages comparable with the ages in other partitions, whose state clocks differ.
    pub fn align(&mut self, before: Option<&Self>) {
        let offset = self.wall.as_millis().cast_signed() - self.at.as_millis().cast_signed();
        // Keep the previous offset if possible: the two clocks are never read at the same instant, and a queue must
        // keep its rank from one page to the next.
        let kept = before.map(|before| before.offset);
        self.offset = kept
            .filter(|kept| kept.abs_diff(offset) <= OFFSET_MILLIS_MAX)
            .unwrap_or(offset);

        for queue in &mut self.queues {
            for from in [&mut queue.oldest_from, &mut queue.due_from]
                .into_iter()
                .flatten()
            {
                *from = from.saturating_add_signed(self.offset);
            }
        }
    }

    /// Returns the queues of all accounts, in the order of account and name.
    pub fn queues(&self) -> &[SampledQueue] {
        &self.queues
    }

    pub fn of_account(&self, tenant: TenantId) -> &[SampledQueue] {
        &self.queues[equal_range(&self.queues, tenant, |queue| queue.view.key().tenant)]
    }

    pub fn queue(&self, key: &QueueKey) -> Option<&SampledQueue> {
        Some(&self.queues[self.index_of(key)?])
    }

    /// Returns the rhythms that the next process should know.
    pub fn rhythms(&self) -> impl Iterator<Item = (&QueueKey, UsualPauses)> {
        let all = self
            .queues
            .iter()
            .map(|queue| (queue.view.key(), queue.progress.usual_pauses()));
        all.filter(|(_, pauses)| *pauses != UsualPauses::default())
    }

    /// Returns the queues whose outlook has the level `Held` (deliberate, such as a pause), `Warning` or `Critical`.
    pub fn troubled(&self) -> impl Iterator<Item = &SampledQueue> {
        self.troubled.iter().map(|index| &self.queues[*index])
    }

    /// Returns the queues that use `queue` as their dead-letter queue.
    pub fn sources(&self, queue: &SampledQueue) -> impl Iterator<Item = &SampledQueue> + use<'_> {
        let sources = self
            .index_of(queue.view.key())
            .map(|index| self.links.sources(index));
        sources
            .into_iter()
            .flatten()
            .map(|(_, source)| &self.queues[*source])
    }

    /// Returns the topic of each subscription that delivers to `queue`, and whether the subscription sends only its
    /// dead letters there.
    pub fn topics(&self, queue: &SampledQueue) -> impl Iterator<Item = (&TopicName, bool)> + use<'_> {
        let feeds = self
            .index_of(queue.view.key())
            .map(|index| self.links.feeds(index));
        feeds
            .into_iter()
            .flatten()
            .map(|feed| (&feed.topic.key.name, feed.is_for_dead_letters))
    }

    /// Returns the topic and the subscription of the webhook that owns a queue.
    pub fn webhook(&self, key: &QueueKey) -> Option<(&TopicName, &Subscription)> {
        self.links.feeds(self.index_of(key)?).iter().find_map(|feed| {
            let mut subscriptions = feed.topic.subscriptions.values();
            let owner = subscriptions.find(|one| one.owns_queue && one.queue.as_ref() == Some(&key.name))?;
            Some((&feed.topic.key.name, &**owner))
        })
    }

    pub fn seconds_since(&self, time: Timestamp) -> u64 {
        self.at.since(time).as_secs()
    }

    /// Converts an earlier state clock time to wall-clock time, assuming that both clocks have advanced equally since.
    pub fn to_wall_time(&self, time: Timestamp) -> WallTime {
        let passed = self.at.as_millis().saturating_sub(time.as_millis());
        WallTime::from_millis(self.wall.as_millis().saturating_sub(passed))
    }

    /// Converts an earlier wall-clock time to state clock time. This is the inverse of [`Self::to_wall_time`].
    pub fn to_state_time(&self, wall: WallTime) -> Timestamp {
        self.at.minus(Duration::from_millis(
            self.wall.as_millis().saturating_sub(wall.as_millis()),
        ))
    }

    /// Returns the history key and current message counts of each of `accounts`, or of the whole server if `accounts`
    /// is `None`.
    pub fn sums(&self, accounts: Option<&[TenantId]>) -> Vec<(Subject, Course)> {
        let course = |tenant: &TenantId| Some((Subject::Account(*tenant), find(&self.accounts, *tenant)?));
        match accounts {
            Some(accounts) => accounts.iter().filter_map(course).collect(),
            None => vec![(Subject::Server, self.server)],
        }
    }

    fn index_of(&self, key: &QueueKey) -> Option<usize> {
        self.queues
            .binary_search_by(|queue| queue.view.key().cmp(key))
            .ok()
    }

    /// Returns the time of the previous sample, or of this sample if it is the first.
    pub fn previous_time(&self) -> Timestamp {
        self.step.before
    }
}

/// Returns the updated message counts of each account and of the server. An account or the server starts a new history
/// when none of its previous queues is left, as after a reset.
fn courses_of_sums(
    before: Option<&Sample>,
    sums: &[(TenantId, Sum)],
    step: &Step,
    update: &mut HistoryUpdate,
) -> (Vec<(TenantId, Course)>, Course) {
    let all = sums.iter().fold(Sum::default(), |all, (_, sum)| all.plus(*sum));

    let Some(before) = before else {
        let first = |(tenant, sum): &(TenantId, Sum)| (*tenant, Course::new(sum.stock, step.now));
        return (sums.iter().map(first).collect(), Course::new(all.stock, step.now));
    };

    let survives = |tenant| find(sums, tenant).is_some_and(|sum| sum.has_survivor);
    let ended = before.accounts.iter().filter(|(tenant, _)| !survives(*tenant));
    update
        .ended
        .extend(ended.map(|(tenant, _)| Subject::Account(*tenant)));
    let continues = all.has_survivor || before.queues.is_empty();
    update.ended.extend((!continues).then_some(Subject::Server));

    let mut next = |subject, course: Option<Course>, sum: &Sum| {
        let course = course.unwrap_or(Course::new(Stock::default(), step.before));
        course.next(subject, sum.stock, sum.flow, step.now, update)
    };
    let server = next(Subject::Server, continues.then_some(before.server), &all);
    let account = |(tenant, sum): &(TenantId, Sum)| {
        let course = if sum.has_survivor {
            find(&before.accounts, *tenant)
        } else {
            None
        };
        (*tenant, next(Subject::Account(*tenant), course, sum))
    };
    (sums.iter().map(account).collect(), server)
}

impl Sum {
    fn plus(self, other: Self) -> Self {
        Self {
            stock: self.stock.plus(other.stock),
            flow: self.flow.plus(other.flow),
            has_survivor: self.has_survivor || other.has_survivor,
        }
    }
}

/// The state of a queue in the previous sample.
#[derive(Debug, Clone, Copy)]
enum PreviousSample<'a> {
    Sampled(&'a SampledQueue),
    Absent,
    /// There is no previous sample. The queue is new if it was created after the process started.
    Unknown {
        is_new: bool,
        /// The pauses that were usual before the process started.
        pauses: UsualPauses,
    },
}

impl SampledQueue {
    fn new(
        view: QueueView,
        past: PreviousSample<'_>,
        is_dead_letter_queue: bool,
        step: &Step,
        update: &mut HistoryUpdate,
    ) -> (Self, Flow) {
        let now = Reading::new(&view, is_dead_letter_queue);

        let fresh = |reading: Reading| {
            (
                reading,
                Course::new(reading.stock, step.before),
                Track::new(step.before),
                None,
            )
        };

        let (before, course, earlier, outlook) = match past {
            PreviousSample::Sampled(queue) => {
                let reading = Reading::new(&queue.view, queue.is_dead_letter_queue);
                (reading, queue.course, queue.track.clone(), Some(queue.outlook))
            }
            PreviousSample::Absent => fresh(Reading::default()),
            // The totals include events that were replayed from the log, which must not count as new activity.
            PreviousSample::Unknown { is_new, .. } => {
                let mut reading = now;
                reading.totals.dead_letters_added *= u64::from(!is_new);
                fresh(reading)
            }
        };

        let was_unread = outlook.is_some_and(|outlook| outlook.state == OutlookState::Unread);
        let track = earlier.next(&before, &now, was_unread, step);
        let flow = Flow::between(&before.totals, &now.totals);

        let (progress, job_track) = match past {
            PreviousSample::Sampled(queue) => (
                queue.progress.clone(),
                queue.job_track.next(Some(&queue.view), &view, step),
            ),
            PreviousSample::Absent => (Progress::default(), JobTrack::default().next(None, &view, step)),
            PreviousSample::Unknown { pauses, .. } => (
                Progress::with_usual(pauses),
                JobTrack::default().next(None, &view, step),
            ),
        };
        let progress = progress.next(&before, &now, [&earlier, &track], step);
        let job_troubles = job_track.troubles(&view, step.now);

        let queue = Self {
            outlook: Outlook::new(&now, &track, &progress, &job_troubles, outlook, step.now),
            job_troubles,
            rates: track.rates(step),
            is_dead_letter_queue,
            dead_letters: None,
            subscriber: None,
            course: course.next(Subject::Queue(view.id), now.stock, flow, step.now, update),
            oldest_from: view.oldest_from.map(Timestamp::as_millis),
            due_from: due_from(&view),
            track,
            progress,
            job_track,
            view,
        };
        (queue, flow)
    }

    /// Returns whether a message is close to the end of the retention period, regardless of the outlook.
    pub fn is_expiring(&self) -> bool {
        Reading::new(&self.view, self.is_dead_letter_queue).is_expiring()
    }

    /// Returns the seconds until the queue's oldest message reaches the end of the retention period.
    pub fn first_expires_in_seconds(&self) -> Option<u64> {
        let retention = u64::from(self.view.attributes().message_retention_seconds);
        Some(retention.saturating_sub(self.view.oldest_expiring?.as_secs()))
    }
}

impl Links {
    /// Collects the links to all queues. Also returns, for each queue, the number of its own dead letters.
    fn new(queues: &[QueueView], topics: &[Arc<KnownTopic>]) -> (Self, Vec<Option<u64>>) {
        let index_of = |tenant: TenantId, name: &QueueName| {
            let found =
                queues.binary_search_by(|queue| (queue.key().tenant, &queue.key().name).cmp(&(tenant, name)));
            found.ok()
        };

        let mut links = Self::default();
        for (source, queue) in queues.iter().enumerate() {
            let named = queue
                .attributes()
                .redrive_policy
                .as_ref()
                .map(|policy| &policy.dead_letter_queue);
            if let Some(target) = named
                .and_then(|key| index_of(key.tenant, &key.name))
                .filter(|target| *target != source)
            {
                links.sources.push((target, source));
            }
        }

        for topic in topics {
            for subscription in topic.subscriptions.values() {
                let subscriber = match &subscription.queue {
                    Some(_) if subscription.owns_queue => Some(Subscriber::Webhook),
                    Some(name) if subscription.is_raw && is_group_of(&topic.key.name, name) => {
                        Some(Subscriber::Group)
                    }
                    Some(_) | None => None,
                };

                for (name, is_for_dead_letters) in [
                    (&subscription.queue, false),
                    (&subscription.dead_letter_queue, true),
                ] {
                    let queue = name.as_ref().and_then(|name| index_of(topic.key.tenant, name));
                    links.feeds.extend(queue.map(|queue| Feed {
                        queue,
                        topic: Arc::clone(topic),
                        is_for_dead_letters,
                        subscriber: if is_for_dead_letters { None } else { subscriber },
                    }));
                }
            }
        }

        links.sources.sort_unstable();
        links
            .feeds
            .sort_by_key(|feed| (feed.queue, feed.is_for_dead_letters));

        let dead_letters = links.count_dead_letters(queues);
        (links, dead_letters)
    }

    /// Returns, for each queue that has a dead-letter queue, the number of its own messages there. Messages without a
    /// source, such as imported ones, count only for the sole user of a dead-letter queue.
    fn count_dead_letters(&self, queues: &[QueueView]) -> Vec<Option<u64>> {
        let mut counts = vec![None; queues.len()];
        for &(target, source) in &self.sources {
            let by_source = &queues[target].dead_letters_by_source;
            let mut count = by_source.get(queues[source].key()).copied().unwrap_or(0);

            if self.sources(target).len() == 1 && self.feeds(target).is_empty() {
                let with_source: u64 = by_source.values().sum();
                count += queues[target].counters.total().saturating_sub(with_source);
            }
            counts[source] = Some(count);
        }
        counts
    }

    fn sources(&self, index: usize) -> &[(usize, usize)] {
        &self.sources[equal_range(&self.sources, index, |(target, _)| *target)]
    }

    fn feeds(&self, index: usize) -> &[Feed] {
        &self.feeds[equal_range(&self.feeds, index, |feed| feed.queue)]
    }

    fn is_dead_letter_queue(&self, index: usize) -> bool {
        !self.sources(index).is_empty()
            || self
                .feeds(index)
                .last()
                .is_some_and(|feed| feed.is_for_dead_letters)
    }
}

/// Returns the time from which the age of the oldest due message is measured.
///
/// Subtracts the age from the time at which the queue was read, not from the later time of the sample, so that the
/// queue's position in a sorted list stays stable.
fn due_from(view: &QueueView) -> Option<u64> {
    let viewed = u128::from(view.oldest_from?.as_millis()) + view.oldest?.as_millis();
    u64::try_from(viewed.saturating_sub(view.oldest_due?.as_millis())).ok()
}

/// Returns whether `queue` belongs to a consumer group of `topic`. Such a queue is named `TOPIC--GROUP`.
fn is_group_of(topic: &TopicName, queue: &QueueName) -> bool {
    let rest = queue
        .as_str()
        .strip_prefix(topic.as_str().trim_end_matches(".fifo"));
    rest.is_some_and(|rest| rest.starts_with("--"))
}

fn find<T: Copy>(sorted: &[(TenantId, T)], tenant: TenantId) -> Option<T> {
    let index = sorted.binary_search_by_key(&tenant, |(tenant, _)| *tenant).ok()?;
    Some(sorted[index].1)
}

fn equal_range<T, K: Ord>(sorted: &[T], wanted: K, key: impl Fn(&T) -> K) -> Range<usize> {
    sorted.partition_point(|item| key(item) < wanted)..sorted.partition_point(|item| key(item) <= wanted)
}
