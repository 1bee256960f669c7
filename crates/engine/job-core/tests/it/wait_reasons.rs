//! What a job says of its wait and of its failed step, through any history.

use job_core::{ErrorDetail, Extras, Job, State, Verdict, WaitReason};
use proptest::prelude::*;

use crate::history::{self, Step};
use crate::{moment, new_job};

proptest! {
    #[test]
    fn a_job_names_a_wait_exactly_while_it_waits(steps in prop::collection::vec(history::step(), 1..120)) {
        let mut job = Job::new(new_job("a"), 50, moment(0));
        for (number, step) in steps.into_iter().enumerate() {
            let now = moment(number + 1);
            let verdict = step.apply(&mut job, now).ok().flatten();
            let wait = job.current_wait(None, now.wall);
            prop_assert_eq!(wait.is_some(), job.state == State::Waiting, "{:?}", step);
            if let Some(Verdict::Delay(seconds)) = verdict {
                prop_assert_eq!(wait.unwrap().until, Some(now.wall.plus_seconds(seconds)));
                prop_assert_eq!(wait.unwrap().reason == WaitReason::Unsupported, matches!(step, Step::FailUnsupported));
            }
            let held = job.current_wait(Some(WaitReason::Paused), now.wall);
            prop_assert_eq!(held.is_some_and(|wait| wait.reason == WaitReason::Paused), job.state == State::Queued);
        }
    }
}

#[test]
fn a_job_is_scheduled_until_its_time_or_until_somebody_runs_it() {
    let mut job = Job::new(new_job("a"), 1, moment(0));
    job.spec.run_at = Some(moment(60).wall);
    let reason = |job: &Job, step| job.current_wait(None, moment(step).wall).map(|wait| wait.reason);
    assert_eq!(
        (reason(&job, 59), reason(&job, 60)),
        (Some(WaitReason::Scheduled), None)
    );
    job.run_now(true, moment(1)).unwrap();
    assert_eq!(reason(&job, 2), None);
}

#[test]
fn a_failed_step_is_stored_with_or_without_a_stack_trace() {
    let detail = ErrorDetail::in_step(ErrorDetail::new(None, Some("at main")), "charge".parse().unwrap());
    for detail in [detail.clone(), detail.without_stack().unwrap()] {
        let extras = Extras {
            error_detail: Some(detail),
            ..Extras::default()
        };
        let stored = postcard::to_vec(&extras).unwrap();
        assert_eq!(postcard::from_bytes::<Extras>(&stored).unwrap(), extras);
        assert!(extras.needs_workflows_2());
    }
}
