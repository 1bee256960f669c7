//! The circuit breakers. A breaker opens when more than half of its recent runs fail. An open breaker admits only one
//! job at a time, as a trial, and closes when a trial succeeds.
//!
//! Each kind has a breaker, and so has each group in which the kind has failed recently. The kind's breaker counts
//! only a few failures of each group, so that one group's failures hold back only that group.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::time::Instant;

use crate::values::backoff::{Backoff, random};
use crate::worker::notice::Notice;

/// Number of recent runs that a breaker considers.
const WINDOW: usize = 20;
/// Maximum number of one group's failures in the window of a kind. It takes three groups to open the kind's breaker.
const GROUP_FAILURES_MAX: usize = 4;
/// Number of breakers of kinds above which those without a running job are dropped. Senders can invent any number of
/// kinds.
const KINDS_MAX: usize = 1_000;
/// Maximum number of breakers of groups. Beyond it, the breaker whose last run is the oldest is dropped.
const GROUPS_MAX: usize = 1_000;
/// Maximum pause between a failed trial job and the next trial. Without a pause, a worker that fails quickly would use
/// up an attempt of every job.
const TRIAL_PAUSE_MAX: Duration = Duration::from_secs(1);
/// Time for which retries are excluded from trials after the breaker rejects a job's first attempt. First attempts are
/// preferred, because a second failure has a longer backoff.
const FIRST_ATTEMPTS_PREFERRED: Duration = Duration::from_secs(5);
/// Growth of a group's snooze with each job that is turned away, so that about 100 jobs a second come back.
const GROUP_SNOOZE_STEP: Duration = Duration::from_millis(10);
/// Longest snooze of a group's job, and so the longest time for which a group that has recovered is held back.
const GROUP_SNOOZE_MAX: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(crate) struct Breaker {
    history: Mutex<History>,
    trial: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Debug, Default)]
struct History {
    recent: VecDeque<RecentRun>,
    opened_at: Option<Instant>,
    /// Number of jobs that were turned away since the breaker opened.
    turned_away: u32,
    pauses: Backoff,
    next_trial_at: Option<Instant>,
    next_retry_at: Option<Instant>,
}

#[derive(Debug, PartialEq)]
enum RecentRun {
    Succeeded,
    Failed { group: Option<String> },
}

/// A permit to run a job, held until the run's outcome is recorded.
#[derive(Default)]
pub(crate) struct Turn {
    trials: Vec<tokio::sync::OwnedMutexGuard<()>>,
}

/// The breakers of a worker.
#[derive(Debug, Default)]
pub(crate) struct Breakers {
    kinds: Mutex<BTreeMap<KindKey, Arc<Breaker>>>,
    /// The breakers of the groups with recent failures, each with the time of its last run.
    groups: Mutex<BTreeMap<GroupKey, (Arc<Breaker>, Instant)>>,
}

/// The position of a handler, and a kind.
type KindKey = (Option<usize>, String);
type GroupKey = (KindKey, String);

/// The breakers that apply to one job.
pub(crate) struct Circuit {
    pub(crate) of_kind: Arc<Breaker>,
    key: KindKey,
    group: Option<String>,
    /// Whether the group gets a breaker of its own.
    isolates_group: bool,
}

impl Breaker {
    /// Returns a permit to run the job now, or `None` if the breaker turns the job away. `attempt` is the job's attempt
    /// number.
    pub(crate) fn try_admit(&self, attempt: u32, now: Instant) -> Option<Turn> {
        let mut history = lock(&self.history);
        if history.opened_at.is_none() {
            return Some(Turn::default());
        }

        let is_retry = attempt > 1;
        let next_retry_at = if is_retry { history.next_retry_at } else { None };
        if history.next_trial_at.max(next_retry_at) <= Some(now)
            && let Ok(trial) = Arc::clone(&self.trial).try_lock_owned()
        {
            return Some(Turn { trials: vec![trial] });
        }

        history.turned_away = history.turned_away.saturating_add(1);
        if !is_retry {
            history.next_retry_at = Some(now + FIRST_ATTEMPTS_PREFERRED);
        }
        None
    }

    /// Waits until no trial job is running, and returns a permit to run a job.
    pub(crate) async fn admit(self: Arc<Self>) -> Turn {
        let trial = Arc::clone(&self.trial).lock_owned().await;
        Turn {
            trials: self.is_open().then_some(trial).into_iter().collect(),
        }
    }

    pub(crate) fn is_open(&self) -> bool {
        lock(&self.history).opened_at.is_some()
    }

    /// Returns the snooze for a job that a group's breaker has turned away. The snooze grows with the backlog and with
    /// the outage. It varies, so that there is soon a job for the next trial.
    fn group_snooze(&self, now: Instant) -> Duration {
        let history = lock(&self.history);
        let outage = history.opened_at.map_or(Duration::ZERO, |at| now - at);
        let longest = (GROUP_SNOOZE_STEP * history.turned_away).max(outage / 2);
        longest.clamp(GROUP_SNOOZE_STEP, GROUP_SNOOZE_MAX) * (500 + (random() % 501) as u32) / 1_000
    }

    /// Records a success or a transient failure, and returns whether the breaker opened or closed as a result. A
    /// failure counts towards the limit of `group`.
    fn record(&self, has_failed: bool, group: Option<&str>, now: Instant) -> bool {
        let mut history = lock(&self.history);
        let was_open = history.opened_at.is_some();
        match (was_open, has_failed) {
            (true, false) => *history = History::default(),
            (true, true) => history.next_trial_at = Some(now + history.pauses.pause().min(TRIAL_PAUSE_MAX)),
            (false, false) => history.push(RecentRun::Succeeded, now),
            (false, true) => {
                let run = RecentRun::failed_in(group);
                let earlier = history.recent.iter().filter(|recent| **recent == run).count();
                if group.is_none() || earlier < GROUP_FAILURES_MAX {
                    history.push(run, now);
                }
            }
        }
        was_open != history.opened_at.is_some()
    }

    /// Removes a group's failures from the recent runs.
    fn forget(&self, group: &str) {
        let run = RecentRun::failed_in(Some(group));
        lock(&self.history).recent.retain(|recent| *recent != run);
    }
}

impl History {
    fn push(&mut self, run: RecentRun, now: Instant) {
        self.recent.push_front(run);
        self.recent.truncate(WINDOW);
        if self.failures() > WINDOW / 2 {
            self.opened_at = Some(now);
        }
    }

    fn failures(&self) -> usize {
        self.recent
            .iter()
            .filter(|run| **run != RecentRun::Succeeded)
            .count()
    }
}

impl RecentRun {
    fn failed_in(group: Option<&str>) -> Self {
        Self::Failed {
            group: group.map(str::to_owned),
        }
    }
}

impl Turn {
    /// Combines the permits of two breakers.
    pub(crate) fn and(mut self, other: Self) -> Self {
        self.trials.extend(other.trials);
        self
    }
}

impl Breakers {
    pub(crate) fn circuit(
        &self,
        handler: Option<usize>,
        kind: &str,
        group: Option<&str>,
        isolates_group: bool,
    ) -> Circuit {
        let mut kinds = lock(&self.kinds);
        if kinds.len() > KINDS_MAX {
            kinds.retain(|_, breaker| Arc::strong_count(breaker) > 1);
        }

        let key = (handler, kind.to_owned());
        Circuit {
            of_kind: Arc::clone(kinds.entry(key.clone()).or_default()),
            key,
            group: group.map(str::to_owned),
            isolates_group,
        }
    }

    /// Returns the permit of the job's group, or else the time for which to snooze the job.
    pub(crate) fn try_admit_group(
        &self,
        circuit: &Circuit,
        attempt: u32,
        now: Instant,
    ) -> Result<Turn, Duration> {
        let groups = lock(&self.groups);
        match circuit.group_key().and_then(|key| groups.get(&key)) {
            Some((breaker, _)) => breaker
                .try_admit(attempt, now)
                .ok_or_else(|| breaker.group_snooze(now)),
            None => Ok(Turn::default()),
        }
    }

    /// Records a success or a transient failure, and returns a notice for each breaker that has opened or closed.
    pub(crate) fn record<'a>(&self, circuit: &'a Circuit, has_failed: bool, now: Instant) -> Vec<Notice<'a>> {
        let kind = circuit.key.1.as_str();
        let mut notices = Vec::new();

        if let Some(group) = circuit.group.as_deref()
            && let Some(breaker) = self.of_group(circuit, has_failed, now)
        {
            match (breaker.record(has_failed, None, now), has_failed) {
                (true, true) => notices.push(Notice::GroupBreakerOpened { kind, group }),
                (true, false) => notices.push(Notice::GroupBreakerClosed { kind, group }),
                (false, _) => {}
            }

            if breaker.is_open() {
                circuit.of_kind.forget(group);
                return notices;
            }
            let has_recovered = lock(&breaker.history).failures() == 0;
            if has_recovered && let Some(key) = circuit.group_key() {
                lock(&self.groups).remove(&key);
            }
        }

        match (
            circuit.of_kind.record(has_failed, circuit.group.as_deref(), now),
            has_failed,
        ) {
            (true, true) => notices.push(Notice::BreakerOpened { kind }),
            (true, false) => notices.push(Notice::BreakerClosed { kind }),
            (false, _) => {}
        }
        notices
    }

    /// Returns the breaker in which to record a run of the job's group. Only a failure creates one.
    fn of_group(&self, circuit: &Circuit, has_failed: bool, now: Instant) -> Option<Arc<Breaker>> {
        let key = circuit.group_key()?;
        let mut groups = lock(&self.groups);
        let known = groups.remove(&key).map(|(breaker, _)| breaker);
        let breaker = known.or_else(|| has_failed.then(Arc::default))?;

        if groups.len() >= GROUPS_MAX
            && let Some(oldest) = groups
                .iter()
                .min_by_key(|(_, (_, at))| *at)
                .map(|(key, _)| key.clone())
        {
            groups.remove(&oldest);
        }
        groups.insert(key, (Arc::clone(&breaker), now));
        Some(breaker)
    }

    pub(crate) fn open_kinds(&self) -> Vec<String> {
        let kinds = lock(&self.kinds);
        let open = kinds.iter().filter(|(_, breaker)| breaker.is_open());
        open.map(|((_, kind), _)| kind.clone()).collect()
    }
}

impl Circuit {
    fn group_key(&self) -> Option<GroupKey> {
        if self.isolates_group {
            Some((self.key.clone(), self.group.clone()?))
        } else {
            None
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no handler runs under this lock")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn circuit(breakers: &Breakers, group: &str) -> Circuit {
        breakers.circuit(None, "sync", Some(group), true)
    }

    fn fail(breakers: &Breakers, group: &str, times: usize, now: Instant) {
        for _ in 0..times {
            breakers.record(&circuit(breakers, group), true, now);
        }
    }

    #[test]
    fn it_opens_above_half_and_closes_on_the_first_success() {
        let breaker = Breaker::default();
        let now = Instant::now();
        for run in 0..100 {
            breaker.record(run % 2 == 1, None, now);
            assert!(!breaker.is_open());
        }
        assert!(breaker.record(true, None, now) && breaker.is_open());
        assert!(breaker.record(false, None, now));
        breaker.record(true, None, now);
        assert!(!breaker.is_open());
    }

    #[test]
    fn trials_run_alone_with_pauses_and_prefer_first_attempts() {
        let breaker = Breaker::default();
        let now = Instant::now();
        while !breaker.record(true, None, now) {}
        let trial = breaker.try_admit(2, now).unwrap();
        assert!(breaker.try_admit(1, now).is_none());
        breaker.record(true, None, now);
        drop(trial);
        for (attempt, after, is_admitted) in [
            (1, Duration::ZERO, false),
            (1, TRIAL_PAUSE_MAX, true),
            (2, TRIAL_PAUSE_MAX, false),
            (2, FIRST_ATTEMPTS_PREFERRED, true),
        ] {
            assert_eq!(breaker.try_admit(attempt, now + after).is_some(), is_admitted);
        }
    }

    #[test]
    fn any_number_of_open_groups_hold_back_only_themselves() {
        let breakers = Breakers::default();
        let now = Instant::now();
        for group in ["a", "b", "c", "d"] {
            fail(&breakers, group, 11, now);
        }
        assert!(breakers.open_kinds().is_empty());

        let admit = |group: &str| breakers.try_admit_group(&circuit(&breakers, group), 1, now);
        let _running = [admit("a").unwrap(), admit("healthy").unwrap()];
        assert!(admit("a").is_err());
        assert!(admit("healthy").is_ok());
    }

    #[test]
    fn failures_of_three_groups_open_the_breaker_of_the_kind() {
        let breakers = Breakers::default();
        let now = Instant::now();
        fail(&breakers, "a", 10, now);
        fail(&breakers, "b", 10, now);
        assert!(breakers.open_kinds().is_empty());

        fail(&breakers, "c", 3, now);
        assert_eq!(breakers.open_kinds(), ["sync"]);
    }

    #[test]
    fn the_snooze_of_a_group_grows_with_its_backlog_and_its_outage() {
        let breakers = Breakers::default();
        let now = Instant::now();
        fail(&breakers, "a", 11, now);
        let admit = |at: Instant| breakers.try_admit_group(&circuit(&breakers, "a"), 1, at);
        let _trial = admit(now).unwrap();

        let snoozes: Vec<_> = (0..2_000).map(|_| admit(now).err().unwrap()).collect();
        assert!(snoozes[0] <= Duration::from_secs(1));
        assert!(snoozes[1_999] >= Duration::from_secs(10));

        let late = admit(now + 100 * GROUP_SNOOZE_MAX).err().unwrap();
        assert!((GROUP_SNOOZE_MAX / 2..=GROUP_SNOOZE_MAX).contains(&late));
    }

    #[test]
    fn only_a_bounded_number_of_groups_with_recent_failures_is_kept() {
        let breakers = Breakers::default();
        let now = Instant::now();
        fail(&breakers, "recovers", 1, now);
        for _ in 0..WINDOW {
            breakers.record(&circuit(&breakers, "recovers"), false, now);
        }
        assert!(lock(&breakers.groups).is_empty());

        for number in 0..=GROUPS_MAX {
            fail(
                &breakers,
                &number.to_string(),
                1,
                now + Duration::from_secs(number as u64),
            );
        }
        let oldest = circuit(&breakers, "0").group_key().unwrap();
        assert_eq!(lock(&breakers.groups).len(), GROUPS_MAX);
        assert!(!lock(&breakers.groups).contains_key(&oldest));
    }
}
