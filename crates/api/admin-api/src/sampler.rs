//! The task that samples a partition's queues: every 10 seconds, and whenever a caller needs a newer sample than the
//! last.

use std::sync::Arc;
use std::time::{Duration, Instant};

use broker::{Broker, BrokerError, Status};
use diagnosis::samples::{BrokerReading, History, Point, Sample, SampledQueue, Subject, Window};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::task::spawn_blocking;
use tokio::time::timeout_at;
use types::{PartitionId, TenantId, WallTime};

use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::refused;
use crate::rhythms::RhythmMemory;

/// Maximum interval between two samples.
const EVERY: Duration = Duration::from_secs(10);
/// Interval at which sampling is retried until the first sample has been stored.
const STARTING_EVERY: Duration = Duration::from_millis(100);
/// Maximum number of queues and subscriptions that are processed inline, on the thread that also serves `/health`.
const INLINE_MAX: usize = 500;
/// Time per queue for which a sample may be reused, even beyond the maximum age that a polling client requests. This
/// keeps the cost of sampling for such clients under 1 % of a core.
const SHARED_PER_QUEUE: Duration = Duration::from_micros(500);

type SampleResult = Result<Arc<Sample>, BrokerError>;

/// The sampler of all queues of one partition. It keeps the latest sample and the history.
#[derive(Debug)]
pub(crate) struct Sampler {
    broker: Broker,
    started: WallTime,
    /// Memory budget for the histories of all partitions together.
    pub(crate) history_bytes: u64,
    rhythms: Arc<RhythmMemory>,
    /// The placement table's epoch (version), and the time at which that epoch was first seen. Samples taken before
    /// that time are not reused.
    epoch: Mutex<(u64, Instant)>,
    last: Mutex<Option<Arc<Sample>>>,
    history: Mutex<History>,
    requests: Mutex<Vec<SampleRequest>>,
    asked: Notify,
}

/// A pending request for a sample.
#[derive(Debug)]
struct SampleRequest {
    /// Maximum age of an acceptable sample. Zero demands a sample that starts after the request.
    max_age: Duration,
    reply: oneshot::Sender<SampleResult>,
}

impl Sampler {
    /// Creates a sampler. Requests are served only once [`Sampler::run`] has been spawned.
    pub(crate) fn new(broker: Broker, history_bytes: u64, rhythms: Arc<RhythmMemory>) -> Arc<Self> {
        Arc::new(Self {
            started: broker.wall_now(),
            broker,
            history_bytes,
            rhythms,
            epoch: Mutex::new((0, Instant::now())),
            last: Mutex::default(),
            history: Mutex::new(History::new(history_bytes)),
            requests: Mutex::default(),
            asked: Notify::new(),
        })
    }

    /// Takes samples until the runtime shuts down or all other references to the sampler are dropped. The task holds
    /// nothing that delays shutdown.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut due = Instant::now();
        while Arc::strong_count(&self) > 1 {
            let is_due = timeout_at(due.into(), self.asked.notified()).await.is_err();

            let mut requests = Vec::new();
            let waiting = std::mem::take(&mut *self.requests.lock());
            for request in waiting {
                match self.last_within(request.max_age) {
                    Some(sample) => request.answer(Ok(sample)),
                    None => requests.push(request),
                }
            }

            if requests.is_empty() && !is_due {
                continue;
            }

            let has_state = if self.broker.partition_id() == PartitionId::FIRST {
                self.broker.knows_keys().is_ok()
            } else {
                self.broker.is_usable()
            };
            if !requests.is_empty() || (has_state && self.broker.status() == Status::Serving) {
                let sampled = self.take(&requests, has_state).await;
                requests
                    .into_iter()
                    .for_each(|request| request.answer(sampled.clone()));
            }

            due = Instant::now()
                + if self.last.lock().is_some() {
                    EVERY
                } else {
                    STARTING_EVERY
                };
        }
    }

    /// Takes the first sample now, if there is none yet. Rates and history cover only the time after the first sample.
    pub(crate) async fn begin(&self) -> Result<(), BrokerError> {
        self.sample(Duration::MAX).await.map(drop)
    }

    /// Returns a sample that is younger than `max_age`, or somewhat older if the partition has many queues. If
    /// `max_age` is zero, the sample reflects every request that completed before this call.
    pub(crate) async fn sample(&self, max_age: Duration) -> SampleResult {
        if let Some(last) = self.last_of_epoch() {
            let shared_for = shared_for(last.queues().len());
            match reuse(self.age(&last), max_age, shared_for) {
                Reuse::Yes => return Ok(last),
                Reuse::WhileRefreshing => {
                    drop(self.ask(shared_for));
                    return Ok(last);
                }
                Reuse::No => {}
            }
        }
        self.ask(max_age).await.unwrap_or(Err(BrokerError::Stopping))
    }

    fn ask(&self, max_age: Duration) -> oneshot::Receiver<SampleResult> {
        let (reply, replied) = oneshot::channel();
        let mut requests = self.requests.lock();
        // Drop abandoned requests, which would otherwise pile up while the disk hangs.
        requests.retain(|request| !request.reply.is_closed());
        requests.push(SampleRequest { max_age, reply });
        self.asked.notify_one();
        replied
    }

    /// Returns the history of a queue up to a sample.
    pub(crate) fn queue_history(
        &self,
        sample: &Sample,
        queue: &SampledQueue,
        window: Window,
    ) -> Vec<Option<Point>> {
        let subject = (Subject::Queue(queue.view.id), queue.course);
        self.history.lock().read(&[subject], window, sample.at)
    }

    /// Returns the history of the totals of `accounts`, or of all accounts for `None`.
    pub(crate) fn sums_history(
        &self,
        sample: &Sample,
        accounts: Option<&[TenantId]>,
        window: Window,
    ) -> Vec<Option<Point>> {
        self.history
            .lock()
            .read(&sample.sums(accounts), window, sample.at)
    }

    fn last_within(&self, max_age: Duration) -> Option<Arc<Sample>> {
        self.last_of_epoch().filter(|sample| self.age(sample) < max_age)
    }

    fn last_of_epoch(&self) -> Option<Arc<Sample>> {
        let (_, since) = *self.epoch.lock();
        self.last.lock().clone().filter(|sample| sample.taken >= since)
    }

    /// Records the current epoch of the placement table. Returns whether the epoch changed.
    pub(crate) fn enter_epoch(&self, epoch: u64) -> bool {
        let mut known = self.epoch.lock();
        let is_new = known.0 != epoch;
        if is_new {
            *known = (epoch, Instant::now());
        }
        is_new
    }

    pub(crate) fn epoch(&self) -> u64 {
        self.epoch.lock().0
    }

    /// Returns whether this instance has released the sampler's partition.
    pub(crate) fn has_ended(&self) -> bool {
        self.broker.status() == Status::Stopped
    }

    /// Limits the history to an equal share of the memory budget among `partitions` partitions.
    pub(crate) fn share_history(&self, partitions: usize) {
        self.history
            .lock()
            .limit(self.history_bytes / partitions.max(1) as u64);
    }

    /// Returns a sample that is younger than `max_age_seconds` (the value of `?max_age=`), or somewhat older if the
    /// partition has many queues. With `None`, a fresh sample is taken.
    pub(crate) async fn sample_within(
        &self,
        max_age_seconds: Option<u32>,
    ) -> Result<Arc<Sample>, AdminAnswer> {
        let max_age = Duration::from_secs(max_age_seconds.unwrap_or(0).into());
        self.sample(max_age).await.map_err(|error| refused(&error))
    }

    /// Returns the age of a sample in seconds.
    pub(crate) fn age_seconds(&self, sample: &Sample) -> f64 {
        self.age(sample).as_millis() as f64 / 1_000.0
    }

    /// Returns the age of a sample by the monotonic clock or the state clock, whichever is greater. Both are needed
    /// because the state clock can jump ahead, but also stands still after a long time without a leader.
    pub(crate) fn age(&self, sample: &Sample) -> Duration {
        let passed = self.broker.time().map(|now| now.since(sample.at));
        sample.taken.elapsed().max(passed.unwrap_or_default())
    }

    async fn take(self: &Arc<Self>, requests: &[SampleRequest], has_state: bool) -> SampleResult {
        let taken = Instant::now();
        let queues = if requests.iter().any(|request| request.max_age.is_zero()) {
            Arc::unwrap_or_clone(self.broker.queues().await?)
        } else {
            // Apply due timers before sampling: always on the leader, but on a follower only if a caller is waiting for
            // the sample.
            self.broker
                .queues_in_pages(!requests.is_empty() || self.broker.leads())
                .await?
        };

        let found = BrokerReading {
            queues,
            losses: self.broker.losses().await?,
            topics: self.broker.topics().all(),
            at: self.broker.time().ok_or(BrokerError::Recovering)?,
            wall: self.broker.wall_now(),
            taken,
            started: self.started,
            rhythms: self.rhythms.known(),
        };

        let subscriptions: usize = found.topics.iter().map(|topic| topic.subscriptions.len()).sum();
        if found.queues.len() + subscriptions <= INLINE_MAX {
            return Ok(self.enter(found, has_state));
        }
        // Do not use `aside` (the helper that blocks in place) here: if the runtime shuts down meanwhile, this task
        // would go on to poll its timer and panic.
        let sampler = Arc::clone(self);
        let entered = spawn_blocking(move || sampler.enter(found, has_state)).await;
        entered.map_err(|_| BrokerError::Stopping)
    }

    /// Builds a sample from a reading, and stores the sample if `is_kept`. A node that is still catching up stores no
    /// sample, because the log entries it has yet to apply would then be counted as new traffic.
    fn enter(&self, found: BrokerReading, is_kept: bool) -> Arc<Sample> {
        let before = self.last.lock().clone();
        let (mut sample, news) = Sample::new(before.as_deref(), found);
        if self.broker.is_partitioned() {
            sample.align(before.as_deref());
        }
        let sample = Arc::new(sample);
        if is_kept {
            self.history
                .lock()
                .record(&news, sample.previous_time(), sample.at);
            *self.last.lock() = Some(Arc::clone(&sample));
            self.rhythms
                .update(before.as_deref(), &sample, !self.broker.is_partitioned());
        }
        sample
    }
}

impl SampleRequest {
    fn answer(self, sampled: SampleResult) {
        // Ignore the result: the send fails only if the client has disconnected.
        let _ = self.reply.send(sampled);
    }
}

/// The decision whether the last sample can be returned to a caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reuse {
    Yes,
    /// Return the last sample, and take the next sample in the background.
    WhileRefreshing,
    No,
}

fn shared_for(queues: usize) -> Duration {
    (SHARED_PER_QUEUE * u32::try_from(queues).unwrap_or(u32::MAX)).min(EVERY)
}

/// Decides whether a sample of this `age` can be reused. A sample is expensive if `shared_for` exceeds a nonzero
/// `max_age`. Such a sample is reused for `shared_for`, and for a further `2 * max_age` while a refresh runs in the
/// background. A caller that polls every `max_age` therefore triggers the refresh instead of waiting.
fn reuse(age: Duration, max_age: Duration, shared_for: Duration) -> Reuse {
    let is_costly = !max_age.is_zero() && shared_for > max_age;
    if age < max_age || (is_costly && age < shared_for) {
        Reuse::Yes
    } else if is_costly && age < shared_for + 2 * max_age {
        Reuse::WhileRefreshing
    } else {
        Reuse::No
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_sample_of_many_queues_is_shared_beyond_max_age() {
        let check = |queues, max_age, age| {
            let seconds = Duration::from_secs;
            reuse(seconds(age), seconds(max_age), shared_for(queues))
        };
        assert_eq!([1, 2].map(|age| check(4_000, 2, age)), [Reuse::Yes, Reuse::No]);
        assert_eq!(
            [4, 5, 8, 9].map(|age| check(10_000, 2, age)),
            [
                Reuse::Yes,
                Reuse::WhileRefreshing,
                Reuse::WhileRefreshing,
                Reuse::No
            ]
        );
        assert_eq!(check(10_000, 0, 0), Reuse::No, "a fresh answer stays fresh");
        assert_eq!(check(1_000_000, 2, 14), Reuse::No);
    }
}
