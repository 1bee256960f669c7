//! Generated traffic in a real partition: healthy queues stay silent, and outages are reported in time and steadily.
//!
//! A seed draws the arrival rate, the duration of jobs, the consumers' rhythm, a limit, and an outage or none.
//! `SITUATIONS=1000` plays more seeds than the usual run, and `SITUATION=SEED` prints the outlooks of one.

use std::env;

use queue_core::{Delivery, JobLimits, Rate};

use crate::samples::{OutlookLevel, OutlookState, Report, SimulatedQueue};

const STEP: u32 = 10;
const MINUTE: u32 = 60;
const HOUR: u32 = 3_600;
const SEEDS: u64 = 48;
/// The wait from which an overload counts as an outage. A shorter wait cannot be told from a burst.
const LATE: u64 = 300;

/// A splitmix64 generator.
#[derive(Debug)]
struct Random(u64);

impl Random {
    fn unit(&mut self) -> f64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ mixed >> 31) >> 11) as f64 / (1_u64 << 53) as f64
    }

    /// Draws a number whose logarithm is uniform.
    fn scaled(&mut self, from: f64, to: f64) -> f64 {
        from * (to / from).powf(self.unit())
    }

    fn poisson(&mut self, mean: f64) -> usize {
        let mut left = mean;
        std::iter::from_fn(|| {
            left += (1.0 - self.unit()).ln();
            (left > 0.0).then_some(())
        })
        .count()
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Shape {
    Steady,
    /// A batch of this many minutes of the workers' capacity arrives every two hours.
    Batches(f64),
    /// The same under a concurrency limit.
    ConcurrencyLimit(f64),
    /// The same under a rate limit of twice the arrivals.
    RateLimit(f64),
    /// The consumer starts every so many seconds, and empties the queue.
    Periodic(u32),
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Outage {
    /// The workers stop, or a periodic consumer misses its runs.
    Stop,
    /// Every handler hangs, while its worker sends heartbeats.
    Hang,
    /// The workers finish only this share of the arrivals.
    Overload(f64),
    /// A backlog of this many minutes appears, and the workers only match the arrivals from then on.
    Lag(f64),
    Snooze,
    /// This share of the attempts fails.
    Fail(f64),
}

#[derive(Debug)]
struct Situation {
    per_minute: f64,
    job_seconds: f64,
    slots: usize,
    shape: Shape,
    outage: Option<Outage>,
    /// The time from which warnings count, after two cycles.
    warm_up: u32,
    outage_at: u32,
    restart_at: Option<u32>,
}

impl Situation {
    fn draw(seed: u64, random: &mut Random) -> Self {
        let per_minute = random.scaled(0.5, 120.0);
        let job_seconds = random.scaled(0.05, 1_200_f64.min(1_500.0 / per_minute));
        let load = per_minute / 60.0 * job_seconds;
        let slots = (load * random.scaled(1.3, 3.0) + 2.0 * load.sqrt()).ceil() as usize;

        let shape = match seed / 2 % 6 {
            0 => Shape::Batches(random.scaled(2.0, 40.0)),
            1 if (seed / 12).is_multiple_of(2) => Shape::ConcurrencyLimit(random.scaled(2.0, 30.0)),
            1 => Shape::RateLimit(random.scaled(2.0, 30.0)),
            2 => Shape::Periodic(random.scaled(6.0, 120.0) as u32 * MINUTE),
            _ => Shape::Steady,
        };
        let outage = match (random.unit() * 6.0) as u32 {
            _ if seed.is_multiple_of(2) => None,
            _ if matches!(shape, Shape::Periodic(_)) => Some(Outage::Stop),
            0 => Some(Outage::Stop),
            1 => Some(Outage::Hang),
            2 => Some(Outage::Overload(0.92 - 0.7 * random.unit())),
            3 => Some(Outage::Lag(random.scaled(10.0, 120.0))),
            4 => Some(Outage::Snooze),
            _ => Some(Outage::Fail(0.55 + 0.45 * random.unit())),
        };

        let warm_up = match shape {
            Shape::Periodic(period) => 2 * period + 2 * MINUTE,
            Shape::Steady | Shape::Batches(_) | Shape::ConcurrencyLimit(_) | Shape::RateLimit(_) => {
                (3.0 * job_seconds) as u32 + 10 * MINUTE
            }
        };
        let mut later = || (warm_up + (random.unit() * f64::from(HOUR)) as u32) / STEP * STEP;
        Self {
            per_minute,
            job_seconds,
            slots,
            shape,
            outage,
            warm_up,
            outage_at: later(),
            restart_at: seed.is_multiple_of(4).then(later),
        }
    }

    /// Returns the number of jobs that the workers and limits allow in a minute, but at most five times the arrivals.
    fn capacity(&self) -> f64 {
        let allowed = if let Shape::RateLimit(_) = self.shape {
            2.0
        } else {
            5.0
        };
        (self.slots as f64 * 60.0 / self.job_seconds).min((allowed * self.per_minute).ceil())
    }

    /// Returns the seconds within which the outage must be reported.
    fn deadline(&self) -> u32 {
        let usual = match (self.outage, self.shape) {
            (Some(Outage::Snooze), _) => HOUR + MINUTE,
            (_, Shape::Periodic(period)) => 2 * period,
            // A limit may hold work back for half an hour.
            (
                Some(Outage::Overload(_) | Outage::Lag(_)),
                Shape::ConcurrencyLimit(_) | Shape::RateLimit(_),
            ) => 45 * MINUTE,
            _ => 15 * MINUTE,
        };

        // No observer can tell a hang from a long job, or a trend from chance, before some jobs should have finished.
        let evidence = match self.outage {
            Some(Outage::Hang) => (5.0 * self.job_seconds).max(8.0 * 60.0 / self.per_minute),
            Some(Outage::Overload(_) | Outage::Lag(_)) => 40.0 * 60.0 / self.per_minute,
            Some(Outage::Fail(share)) => {
                2.0 * self.job_seconds + 10.0 / (share - 0.35).powi(2) * 60.0 / self.per_minute
            }
            Some(Outage::Stop | Outage::Snooze) | None => 0.0,
        };
        usual.max(evidence as u32)
    }
}

/// The producers and workers of a situation.
struct Traffic<'a> {
    situation: &'a Situation,
    random: Random,
    /// The job in each slot, with its remaining seconds.
    slots: Vec<Option<(Delivery, f64)>>,
    /// Number of jobs that may still start, which limits the workers' rate.
    allowance: f64,
    is_consumer_running: bool,
}

impl<'a> Traffic<'a> {
    fn new(situation: &'a Situation, random: Random) -> Self {
        Self {
            situation,
            random,
            slots: vec![None; situation.slots],
            allowance: 0.0,
            is_consumer_running: false,
        }
    }

    fn step(&mut self, queue: &mut SimulatedQueue, now: u32) {
        let situation = self.situation;
        let outage = situation.outage.filter(|_| now >= situation.outage_at);
        let per_step = situation.per_minute * f64::from(STEP) / 60.0;
        queue.submit("work", self.random.poisson(per_step));

        if let Shape::Batches(minutes) | Shape::ConcurrencyLimit(minutes) | Shape::RateLimit(minutes) =
            situation.shape
            && now % (2 * HOUR) == 20 * MINUTE
            && outage.is_none()
        {
            queue.submit(
                "work",
                (minutes * (situation.capacity() - situation.per_minute)) as usize,
            );
        }
        if let Some(Outage::Lag(minutes)) = outage
            && now == situation.outage_at
        {
            queue.submit("work", (minutes * situation.per_minute).ceil() as usize);
        }

        let mut share = situation.capacity() / situation.per_minute;
        if let Shape::Periodic(period) = situation.shape {
            self.is_consumer_running |= now.is_multiple_of(period) && outage.is_none();
            share = if self.is_consumer_running { 20.0 } else { 0.0 };
        }
        match outage {
            Some(Outage::Stop) if !matches!(situation.shape, Shape::Periodic(_)) => return,
            Some(Outage::Overload(reduced)) => share = reduced,
            Some(Outage::Lag(_)) => share = 1.0,
            Some(Outage::Snooze | Outage::Fail(_)) => share = 50.0,
            Some(Outage::Stop | Outage::Hang) | None => {}
        }

        self.allowance = self.allowance.min(1.0) + share * per_step;
        for slot in 0..self.slots.len() {
            self.work(queue, slot, outage);
        }
    }

    /// Lets one slot work for one step.
    fn work(&mut self, queue: &mut SimulatedQueue, slot: usize, outage: Option<Outage>) {
        let mut seconds = f64::from(STEP);
        while let Some((job, left)) = self.slots[slot].take().or_else(|| self.claim(queue, outage)) {
            if left > seconds || outage == Some(Outage::Hang) {
                queue.report(&job, Report::Heartbeat);
                self.slots[slot] = Some((job, left - seconds));
                return;
            }

            seconds -= left;
            let report = match outage {
                Some(Outage::Snooze) => Report::Snooze(300),
                Some(Outage::Fail(share)) if self.random.unit() < share => Report::Fail("ConnectionError"),
                Some(_) | None => Report::Succeed,
            };
            queue.report(&job, report);
        }
    }

    fn claim(&mut self, queue: &mut SimulatedQueue, outage: Option<Outage>) -> Option<(Delivery, f64)> {
        if self.allowance < 1.0 {
            return None;
        }
        let Some(job) = queue.claim(1).pop() else {
            self.is_consumer_running = false;
            return None;
        };
        self.allowance -= 1.0;

        let is_quick = outage == Some(Outage::Snooze) || matches!(self.situation.shape, Shape::Periodic(_));
        let seconds = if is_quick {
            0.01
        } else {
            self.situation.job_seconds
        };
        Some((job, seconds * (0.5 + self.random.unit())))
    }
}

/// The ways in which a situation can be misjudged.
#[derive(Debug, Default)]
struct Faults {
    false_alarms: Vec<u64>,
    missed: Vec<u64>,
    unsteady: Vec<u64>,
}

fn limits(situation: &Situation) -> JobLimits {
    let mut limits = JobLimits::default();
    if let Shape::ConcurrencyLimit(_) = situation.shape {
        limits.concurrency = u32::try_from(situation.slots).ok();
    } else if let Shape::RateLimit(_) = situation.shape {
        limits.rate = Some(Rate {
            jobs: (2.0 * situation.per_minute).ceil() as u32,
            per_seconds: 60,
        });
    }
    limits
}

fn play(seed: u64, prints: bool, faults: &mut Faults) {
    let mut random = Random(seed);
    let situation = Situation::draw(seed, &mut random);
    let mut queue = SimulatedQueue::new("jobs");
    queue.limit(limits(&situation));
    let mut traffic = Traffic::new(&situation, random);

    let mut began = None;
    let mut outlooks: Vec<(u32, OutlookState)> = Vec::new();
    let mut end = situation.warm_up + 3 * HOUR;
    let mut now = 0;
    while now < end {
        if situation.restart_at == Some(now) {
            queue.restart();
        }
        queue.run(STEP, |queue| traffic.step(queue, now));
        now += STEP;

        let sampled = queue.sampled();
        let is_broken = situation.outage.is_some() && now > situation.outage_at;
        if is_broken && began.is_none() && has_begun(&situation, &queue) {
            began = Some(now);
            end = now + situation.deadline() + HOUR;
        }

        let is_warning = sampled.outlook.level >= Some(OutlookLevel::Warning);
        let state = if is_warning {
            sampled.outlook.state
        } else {
            OutlookState::KeepsUp
        };
        if now >= situation.warm_up && outlooks.last().map_or(is_warning, |(_, last)| *last != state) {
            outlooks.push((now, state));
        }
    }

    if prints {
        eprintln!(
            "{seed}: {situation:.1?}, began at {began:?}, due in {} s: {outlooks:?}",
            situation.deadline()
        );
    }
    judge(seed, &situation, began, &outlooks, faults);
}

/// Returns whether the outage has had its first effect on any work.
fn has_begun(situation: &Situation, queue: &SimulatedQueue) -> bool {
    let view = &queue.sampled().view;
    match situation.outage {
        Some(Outage::Stop | Outage::Hang) => view.counters.visible > 0,
        Some(Outage::Overload(_) | Outage::Lag(_)) => {
            view.oldest_due.is_some_and(|lag| lag.as_secs() >= LATE)
        }
        Some(Outage::Snooze) => view.job_backlog.snoozed > 0,
        Some(Outage::Fail(_)) => view.totals.failed_attempts > 0,
        None => false,
    }
}

/// Judges the changes of the outlook, of which the first is a warning.
fn judge(
    seed: u64,
    situation: &Situation,
    began: Option<u32>,
    outlooks: &[(u32, OutlookState)],
    faults: &mut Faults,
) {
    let healthy_until = if situation.outage.is_some() {
        situation.outage_at
    } else {
        u32::MAX
    };
    if outlooks.first().is_some_and(|(at, _)| *at <= healthy_until) {
        faults.false_alarms.push(seed);
    } else if let Some(began) = began {
        if outlooks
            .first()
            .is_none_or(|(at, _)| *at > began + situation.deadline())
        {
            faults.missed.push(seed);
        }
        // The first warning is not a change during the problem.
        if outlooks.len() > 3 {
            faults.unsteady.push(seed);
        }
    }
}

#[test]
fn generated_outages_are_reported_steadily_and_healthy_queues_stay_silent() {
    let number = |name| env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let seeds = number("SITUATION").map_or(0..number("SITUATIONS").unwrap_or(SEEDS), |seed| seed..seed + 1);

    let mut faults = Faults::default();
    for seed in seeds.clone() {
        play(seed, seeds.end - seeds.start == 1, &mut faults);
    }
    eprintln!(
        "{} situations, half of them with an outage: {faults:?}",
        seeds.end - seeds.start
    );

    let allowed = seeds.count() / 200;
    assert!(faults.false_alarms.len() <= allowed, "{faults:?}");
    assert!(faults.missed.len() <= allowed, "{faults:?}");
    assert!(faults.unsteady.is_empty(), "{faults:?}");
}

/// Plays a situation with an acceptable wait, and compares the outlook with the waits of all jobs once a minute.
/// Returns whether the acceptable wait was ever exceeded.
fn play_with_max_wait(seed: u64) -> bool {
    let mut random = Random(seed);
    let situation = Situation::draw(seed, &mut random);
    let max_wait = random.scaled(60.0, 3_600.0) as u32;

    let mut queue = SimulatedQueue::new("jobs");
    queue.limit(limits(&situation));
    queue.set_max_wait(max_wait);
    let mut traffic = Traffic::new(&situation, random);

    let mut was_exceeded = false;
    for now in (0..situation.outage_at + HOUR).step_by(STEP as usize) {
        if situation.restart_at == Some(now) {
            queue.restart();
        }
        queue.run(STEP, |queue| traffic.step(queue, now));
        if !now.is_multiple_of(MINUTE) {
            continue;
        }

        let outlook = queue.sampled().outlook;
        let is_warning = outlook.level >= Some(OutlookLevel::Warning);
        let is_fault = [
            OutlookState::Retrying,
            OutlookState::Quarantine,
            OutlookState::Snoozing,
            OutlookState::CrashLoop,
            OutlookState::Undeleted,
        ]
        .contains(&outlook.state);
        let is_broken = situation.outage.is_some() && now >= situation.outage_at;

        let wait = queue.longest_wait();
        if wait.as_secs() > u64::from(max_wait) {
            was_exceeded = true;
            assert_eq!(
                queue.sampled().view.oldest_due,
                Some(wait),
                "seed {seed} at {now} s"
            );
            assert!(is_warning, "seed {seed} at {now} s: {outlook:?}");
        } else {
            assert!(
                !is_warning || (is_fault && is_broken),
                "seed {seed} at {now} s: {outlook:?}"
            );
        }
    }
    was_exceeded
}

#[test]
fn with_an_acceptable_wait_every_longer_wait_is_reported_and_no_shorter_one() {
    let seeds = SEEDS / 2;
    let exceeded = (0..seeds).filter(|seed| play_with_max_wait(*seed)).count() as u64;
    assert!((1..seeds).contains(&exceeded), "{exceeded} of {seeds}");
}

#[test]
fn uneven_traffic_that_consumers_follow_is_not_draining() {
    for seed in 0..8 {
        let mut random = Random(seed);
        let mut queue = SimulatedQueue::new("jobs");
        queue.submit("work", 200);

        let mut changes = 0;
        let mut was_draining = false;
        for step in 0..30 * MINUTE / STEP {
            let mean = 10.0 + f64::from(step) / 20.0;
            queue.run(STEP, |queue| {
                queue.submit("work", random.poisson(mean));
                queue.work(random.poisson(mean).max(1) as u32, |_| Report::Succeed);
            });

            let is_draining = queue.sampled().outlook.state == OutlookState::Draining;
            changes += u32::from(is_draining != was_draining);
            was_draining = is_draining;
        }
        assert!(changes <= 2, "seed {seed}: {changes} changes");
    }
}
