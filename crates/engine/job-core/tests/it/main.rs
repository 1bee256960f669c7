//! Random events against what the rules say of the whole history of a job.
#![allow(clippy::unwrap_used, reason = "a helper of a test is part of the test")]
#![allow(clippy::too_many_lines, reason = "a test lists its steps or cases in full")]

mod causes;
mod free_texts;
mod history;
mod ledger;
mod outline;
mod timeline;
mod wait_reasons;

use history::{History, Step};
use job_core::{EventKind, Job, Moment, NewJob, Spec, State, Verdict, legacy};
use proptest::prelude::*;
use types::{Timestamp, WallTime};

/// With steps this far apart, only the number of refusals decides when an unsupported job is quarantined.
const DAY_SECONDS: usize = 24 * 3_600;

pub(crate) fn moment(step: usize) -> Moment {
    Moment {
        at: Timestamp::from_millis(step as u64 * 1_000),
        wall: WallTime::from_millis(1_700_000_000_000 + step as u64 * 1_000),
        level: legacy::LEVEL_21,
    }
}

pub(crate) fn new_job(id: &str) -> NewJob {
    NewJob {
        spec: Spec {
            id: id.parse().unwrap(),
            kind: Some("export".parse().unwrap()),
            payload_version: 3,
            digest: [7; 8],
            run_at: None,
        },
        source: None,
        created: None,
        max_attempts: None,
        via: job_core::SubmissionSource::Message,
        extras: job_core::Extras::default(),
    }
}

fn job(max_attempts: u16) -> Job {
    Job::new(new_job("export-42"), max_attempts, moment(0))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn each_event_comes_to_what_the_history_says(
        steps in prop::collection::vec(history::step(), 1..80),
        max_attempts in 1_u16..6,
    ) {
        let mut job = job(max_attempts);
        let mut history = History::new(max_attempts);
        for (number, step) in steps.into_iter().enumerate() {
            let before = job.clone();
            let found = step.apply(&mut job, moment((number + 1) * DAY_SECONDS));
            let expected = history.expect(step);
            prop_assert_eq!(found.is_ok(), expected.is_some(), "{:?} {:?}", step, before);
            let Some(expected) = expected else {
                prop_assert_eq!(&job, &before, "what is refused changes nothing: {:?}", step);
                continue;
            };
            prop_assert_eq!(job.state, expected, "{:?} {:?}", step, history);
            prop_assert_eq!(job.attempt, history.attempt(), "{:?} {:?}", step, history);
            let code = job.error.as_ref().filter(|_| job.state == State::Quarantined);
            prop_assert_eq!(code.map(|error| &*error.code), history.quarantined_for());
            let verdict = found.ok().flatten();
            let is_right = match job.state {
                State::Quarantined => verdict == Some(Verdict::Quarantine),
                State::Succeeded | State::Cancelled | State::Discarded => verdict == Some(Verdict::Remove),
                State::Waiting => matches!(verdict, Some(Verdict::Delay(_))),
                State::Queued => verdict == Some(Verdict::Show),
                State::Running => matches!(verdict, None | Some(Verdict::Keep)),
            };
            prop_assert!(is_right, "{:?}: {:?} {:?}", step, job.state, verdict);
        }
    }
}

#[test]
fn waits_grow_and_differ() {
    let mut job = job(10);
    let mut waits = Vec::new();
    for number in 1..10 {
        job.deliver(true, None, moment(number)).unwrap();
        let Some(Verdict::Delay(seconds)) = Step::FailTransient.apply(&mut job, moment(number)).unwrap()
        else {
            panic!("it waits");
        };
        waits.push(seconds);
    }
    for (doublings, seconds) in waits.iter().enumerate() {
        let longest = (5 << doublings).min(900);
        assert!((longest / 2..=longest).contains(seconds), "{waits:?}");
    }
}

#[test]
fn ten_workers_in_a_row_may_not_know_a_job_however_long_they_take() {
    let mut job = job(10);
    for number in 1..=10 {
        job.deliver(true, None, moment(number)).unwrap();
        Step::FailUnsupported
            .apply(&mut job, moment(number * DAY_SECONDS))
            .unwrap();
        let expected = if number < 10 {
            State::Waiting
        } else {
            State::Quarantined
        };
        assert_eq!((job.state, job.attempt), (expected, 0), "{number}");
    }
}

#[test]
fn a_delivery_that_did_not_arrive_leaves_no_trace_and_a_job_that_nobody_has_can_be_cancelled() {
    let mut job = job(10);
    job.deliver(true, None, moment(1)).unwrap();
    job.cancel(false, moment(2)).unwrap();
    assert_eq!(job.undeliver(moment(3)), Ok(Verdict::Remove));
    let kinds: Vec<_> = job.timeline().iter().map(|event| event.kind).collect();
    let expected = [
        EventKind::Created,
        EventKind::Enqueued,
        EventKind::CancelRequested,
        EventKind::Cancelled,
    ];
    assert_eq!(kinds, expected);
}
