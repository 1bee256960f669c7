//! What is found in a queue of a real partition, with workers that behave well or badly.

use queue_core::{AttributeChange, JobLimits, Rate, Tenants};
use serde_json::{Value, json};

use crate::findings::{OnsetTimes, QueueFindings};
use crate::samples::Report::{Fail, FailFor, Heartbeat, Nothing, Permanent, Snooze, Succeed, Unsupported};
use crate::samples::{OutlookState, Report, SimulatedQueue as Queue};

const MINUTE: u32 = 60;

fn findings(queue: &Queue) -> Vec<Value> {
    let all = QueueFindings::new(
        queue.sample(),
        &Tenants::new(),
        |_| None,
        Vec::new(),
        &mut OnsetTimes::default(),
    );
    let own = all.of_queue(queue.sampled().view.key());
    own.iter().map(|finding| json!(finding.document())).collect()
}

/// Checks that the queue has one finding, with these fields, and this outlook.
#[track_caller]
fn check(queue: &Queue, outlook: OutlookState, expected: &Value) {
    let found = findings(queue);
    assert_eq!(
        (found.len(), queue.sampled().outlook.state),
        (1, outlook),
        "{found:?}"
    );
    for (field, value) in expected.as_object().unwrap() {
        assert_eq!(found[0][field], *value, "{field} of {}", found[0]);
    }
    assert!(!found[0].to_string().contains("private"));
}

/// Lets time pass, and checks that no sample has a finding.
#[track_caller]
fn run_well(queue: &mut Queue, seconds: u32, mut traffic: impl FnMut(&mut Queue)) {
    for passed in (10..=seconds).step_by(10) {
        queue.run(10, &mut traffic);
        assert_eq!(findings(queue), [Value::Null; 0], "after {passed} s");
    }
}

/// Returns traffic of two kinds. Jobs of the kind `mail` succeed.
fn two_kinds(mut charge: impl FnMut() -> Report) -> impl FnMut(&mut Queue) {
    move |queue| {
        queue.submit("mail", 5);
        queue.submit("charge", 2);
        queue.work(100, |kind| if kind == "mail" { Succeed } else { charge() });
    }
}

fn succeed(queue: &mut Queue) {
    queue.work(100, |_| Succeed);
}

#[test]
fn a_kind_that_always_fails_is_named_beside_one_that_succeeds() {
    let mut queue = Queue::new("jobs");
    let mut traffic = two_kinds(|| Fail("ConnectionError"));
    run_well(&mut queue, 2 * MINUTE, &mut traffic);
    queue.run(MINUTE, &mut traffic);
    let remedy =
        "holdfast jobs list --state waiting --kind charge --code ConnectionError jobs --tenant 000000000001";
    let expected = json!({
        "code": "retrying", "count": 36, "kind": "charge", "error_code": "ConnectionError", "remedy": remedy,
    });
    check(&queue, OutlookState::Retrying, &expected);
    queue.run(2 * MINUTE, two_kinds(|| Succeed));
    run_well(&mut queue, 5 * MINUTE, two_kinds(|| Succeed));
}

#[test]
fn most_attempts_have_to_fail() {
    let failing = |of_four: u32| {
        let mut attempts = 0;
        two_kinds(move || {
            attempts += 1;
            if attempts % 4 < of_four {
                FailFor("Busy", 600)
            } else {
                Succeed
            }
        })
    };
    run_well(&mut Queue::new("jobs"), 30 * MINUTE, failing(1));
    let mut queue = Queue::new("jobs");
    queue.run(4 * MINUTE, failing(3));
    check(&queue, OutlookState::Retrying, &json!({ "error_code": "Busy" }));
}

#[test]
fn jobs_that_all_failed_once_are_reported_through_a_long_backoff_and_a_restart() {
    let mut queue = Queue::new("jobs");
    queue.submit("sync", 70);
    queue.work(100, |_| FailFor("Timeout", 7_200));
    let expected = json!({ "code": "retrying", "count": 70, "error_code": "Timeout" });
    queue.run(3 * MINUTE, succeed);
    check(&queue, OutlookState::Retrying, &expected);
    queue.restart();
    queue.run(116 * MINUTE, succeed);
    check(&queue, OutlookState::Retrying, &expected);
    queue.run(2 * MINUTE, succeed);
    run_well(&mut queue, MINUTE, succeed);
}

#[test]
fn an_outage_that_is_spread_over_many_kinds_is_one_finding() {
    let mut queue = Queue::new("jobs");
    for kind in 0..90 {
        queue.submit(&format!("kind-{kind}"), 1);
    }
    queue.work(100, |_| FailFor("Timeout", 7_200));
    queue.run(3 * MINUTE, succeed);
    check(
        &queue,
        OutlookState::Retrying,
        &json!({ "count": 90, "kind": null, "error_code": "Timeout" }),
    );
}

#[test]
fn a_kind_stays_reported_while_a_circuit_breaker_snoozes_its_jobs() {
    let mut queue = Queue::new("jobs");
    let mut attempts = 0;
    let mut traffic = two_kinds(|| {
        attempts += 1;
        if attempts <= 11 || attempts % 150 == 0 {
            FailFor("Refused", 20)
        } else {
            Snooze(1)
        }
    });
    queue.run(4 * MINUTE, &mut traffic);
    for _ in 0..6 {
        check(
            &queue,
            OutlookState::Retrying,
            &json!({ "kind": "charge", "error_code": "Refused" }),
        );
        queue.run(10, &mut traffic);
    }
    queue.run(30, succeed);
    run_well(&mut queue, MINUTE, succeed);
}

#[test]
fn a_kind_that_no_worker_supports_is_named_after_fifteen_minutes() {
    let mut queue = Queue::new("jobs");
    queue.submit("send_invoce", 30);
    let mut traffic = |queue: &mut Queue| {
        queue.submit("mail", 1);
        queue.work(100, |kind| if kind == "mail" { Succeed } else { Unsupported });
    };
    run_well(&mut queue, 15 * MINUTE - 10, &mut traffic);
    queue.run(10, &mut traffic);
    let expected = json!({ "code": "unsupported", "kind": "send_invoce", "count": 30 });
    check(&queue, OutlookState::Unsupported, &expected);
    // One job that runs shows that the deploy is done, although the others still wait.
    queue.submit("send_invoce", 1);
    run_well(&mut queue, 16 * MINUTE, succeed);
}

#[test]
fn a_scheduled_job_is_not_late() {
    let mut queue = Queue::new("jobs");
    queue.schedule("reminder", 86_400);
    run_well(&mut queue, 20 * MINUTE, two_kinds(|| Succeed));
    assert_eq!(queue.sampled().view.oldest_due, None);
}

#[test]
fn renewed_leases_are_no_warning_even_after_a_deploy_has_cost_one_each() {
    for name in ["jobs", "jobs.fifo"] {
        let mut queue = Queue::new(name);
        queue.submit("export", 9);
        for _ in 0..2 {
            let running = queue.claim(if name == "jobs" { 8 } else { 1 });
            assert!(!running.is_empty());
            run_well(&mut queue, 20 * MINUTE, |queue| {
                for job in &running {
                    queue.report(job, Heartbeat);
                }
            });
            run_well(&mut queue, 30, |_| {});
        }

        let mut queue = Queue::new(name);
        queue.send(2);
        let message = queue.receive().unwrap();
        run_well(&mut queue, 20 * MINUTE, |queue| queue.extend(&message));
    }
}

#[test]
fn a_consumer_that_never_deletes_is_reported_until_it_does() {
    let mut queue = Queue::new("orders");
    queue.send(2);
    queue.run(5 * MINUTE, |queue| drop(queue.receive()));
    check(&queue, OutlookState::Undeleted, &json!({ "code": "undeleted" }));
    queue.run(30, |_| {});
    run_well(&mut queue, MINUTE, |queue| {
        while let Some(message) = queue.receive() {
            queue.delete(&message);
        }
    });
}

#[test]
fn workers_that_keep_crashing_are_named_before_their_effects() {
    let mut queue = Queue::new("jobs");
    queue.submit("resize", 100);
    let mut steps = 0;
    queue.run(3 * MINUTE, |queue| {
        if steps % 3 == 0 {
            queue.work(4, |_| Nothing);
        }
        steps += 1;
    });
    assert_eq!(queue.sampled().outlook.state, OutlookState::CrashLoop);
    let is_reported = |queue: &Queue| {
        findings(queue)
            .iter()
            .any(|finding| finding["code"] == "crash_loop")
    };
    assert!(is_reported(&queue));
    queue.run(2 * MINUTE, succeed);
    assert!(!is_reported(&queue));
}

#[test]
fn a_worker_that_dies_with_a_job_is_missed_within_five_minutes() {
    let mut queue = Queue::new("jobs");
    queue.submit("export", 3);
    queue.work(1, |_| Nothing);
    queue.run(5 * MINUTE, |_| {});
    check(
        &queue,
        OutlookState::Unread,
        &json!({ "code": "unread", "visible": 3 }),
    );
}

#[test]
fn a_queue_with_quarantined_jobs_is_not_healthy() {
    let mut queue = Queue::new("jobs");
    queue.submit("mail", 85);
    queue.run(10, |queue| queue.work(100, |_| Permanent));
    let expected =
        json!({ "code": "quarantine", "count": 85, "error_code": "ValueError", "job_state": "quarantined" });
    check(&queue, OutlookState::Quarantine, &expected);
    assert_eq!(queue.sampled().outlook.number, Some(85));
}

#[test]
fn a_group_is_blocked_by_a_first_message_that_keeps_failing() {
    let mut queue = Queue::new("orders.fifo");
    queue.send(3);
    queue.run(3 * MINUTE, |queue| drop(queue.receive()));
    for _ in 0..6 {
        check(
            &queue,
            OutlookState::Blocked,
            &json!({ "group": "g", "count": 2 }),
        );
        queue.run(10, |queue| drop(queue.receive()));
    }

    let mut queue = Queue::new("jobs.fifo");
    queue.submit("step", 3);
    queue.work(1, |_| FailFor("KeyError", 600));
    queue.run(3 * MINUTE, succeed);
    let expected = json!({ "failures": 1, "kind": "step", "error_code": "KeyError", "job_state": "waiting" });
    check(&queue, OutlookState::Blocked, &expected);
    queue.run(7 * MINUTE, succeed);
    run_well(&mut queue, MINUTE, succeed);
}

#[test]
fn a_batch_on_top_of_a_small_backlog_does_not_count_as_growth() {
    let mut queue = Queue::new("jobs");
    queue.submit("report", 8);
    let mut traffic = |queue: &mut Queue| {
        queue.submit("report", 1);
        queue.work(1, |_| Succeed);
    };
    run_well(&mut queue, 6 * MINUTE, &mut traffic);
    queue.submit("report", 200);
    run_well(&mut queue, 10 * MINUTE, &mut traffic);
}

#[test]
fn a_limit_may_hold_back_a_burst_but_not_a_lasting_excess() {
    let mut queue = Queue::new("jobs");
    queue.limit(JobLimits {
        rate: Some(Rate {
            jobs: 6,
            per_seconds: 60,
        }),
        ..JobLimits::default()
    });
    let mut traffic = |queue: &mut Queue| {
        queue.submit("call", 2);
        succeed(queue);
    };
    run_well(&mut queue, 25 * MINUTE, &mut traffic);
    assert_eq!(queue.sampled().outlook.state, OutlookState::Limited);
    queue.run(10 * MINUTE, &mut traffic);
    check(&queue, OutlookState::Growing, &json!({ "code": "growing" }));
}

#[test]
fn a_slow_rate_is_not_a_lack_of_consumers() {
    let mut queue = Queue::new("jobs");
    queue.set(AttributeChange::MessageRetentionPeriod(600));
    queue.limit(JobLimits {
        rate: Some(Rate {
            jobs: 1,
            per_seconds: 900,
        }),
        ..JobLimits::default()
    });
    queue.submit("call", 5);
    run_well(&mut queue, 40 * MINUTE, succeed);
}

#[test]
fn a_consumer_that_dies_with_a_long_lease_leaves_the_queue_unread() {
    let mut queue = Queue::new("work");
    queue.set(AttributeChange::VisibilityTimeout(7_200));
    queue.submit("mail", 50);
    queue.work(1, |_| Nothing);
    run_well(&mut queue, 14 * MINUTE, |_| {});
    queue.run(2 * MINUTE, |_| {});
    check(
        &queue,
        OutlookState::Unread,
        &json!({ "code": "unread", "visible": 49 }),
    );
    run_well(&mut queue, MINUTE, succeed);
}

#[test]
fn a_hung_worker_is_named_again_within_a_quarter_of_an_hour_after_a_restart() {
    let mut queue = Queue::new("jobs");
    run_well(&mut queue, MINUTE, two_kinds(|| Succeed));
    queue.submit("export", 10);
    let running = queue.claim(2);
    let mut hang = |queue: &mut Queue| running.iter().for_each(|job| queue.report(job, Heartbeat));

    let expected = json!({ "code": "stalled", "worker": "worker", "visible": 8, "in_flight": 2 });
    queue.run(11 * MINUTE, &mut hang);
    check(&queue, OutlookState::Stalled, &expected);

    queue.restart();
    queue.run(14 * MINUTE, &mut hang);
    check(&queue, OutlookState::Stalled, &expected);
}

#[test]
fn a_backlog_that_has_stopped_growing_is_reported_as_behind() {
    for earlier_capacity in [0, 1] {
        let mut queue = Queue::new("jobs");
        let traffic = |capacity| {
            move |queue: &mut Queue| {
                queue.submit("mail", 2);
                if capacity > 0 {
                    queue.work(capacity, |_| Succeed);
                }
            }
        };

        queue.run(30 * MINUTE, traffic(earlier_capacity));
        queue.run(15 * MINUTE, traffic(2));
        check(&queue, OutlookState::Behind, &json!({ "code": "stalled" }));
    }
}

#[test]
fn a_batch_that_drains_is_reported_while_it_exceeds_the_acceptable_wait() {
    let mut queue = Queue::new("mail");
    queue.set_max_wait(5 * MINUTE);
    queue.submit("digest", 300);
    let mut traffic = |queue: &mut Queue| queue.work(5, |_| Succeed);

    run_well(&mut queue, 5 * MINUTE, &mut traffic);
    queue.run(10, &mut traffic);
    let expected = json!({
        "code": "wait_exceeded", "level": "warning", "alert": "HoldfastWaitExceeded",
        "behind_seconds": 310, "max_wait_seconds": 300,
    });
    check(&queue, OutlookState::Behind, &expected);

    queue.restart();
    check(&queue, OutlookState::Behind, &expected);

    queue.run(5 * MINUTE, &mut traffic);
    run_well(&mut queue, MINUTE, &mut traffic);
}

#[test]
fn an_hourly_batch_within_the_acceptable_wait_is_silent() {
    let mut queue = Queue::new("reports");
    queue.set_max_wait(60 * MINUTE);
    for _ in 0..2 {
        run_well(&mut queue, 10 * MINUTE, |queue| {
            queue.submit("report", 8);
            queue.work(2, |_| Succeed);
        });
        run_well(&mut queue, 50 * MINUTE, |queue| queue.work(2, |_| Succeed));
    }
}

#[test]
fn absent_consumers_are_reported_only_beyond_the_acceptable_wait() {
    let mut queue = Queue::new("orders");
    queue.set_max_wait(30 * MINUTE);
    queue.send(1);
    run_well(&mut queue, 30 * MINUTE, |_| {});

    queue.run(10, |_| {});
    let found = findings(&queue);
    let codes: Vec<_> = found.iter().map(|finding| finding["code"].as_str()).collect();
    assert_eq!(codes, [Some("unread"), Some("wait_exceeded")]);
}

#[test]
fn jobs_may_snooze_for_the_acceptable_wait_but_not_for_ever() {
    let mut queue = Queue::new("exports");
    queue.set_max_wait(120 * MINUTE);
    queue.submit("poll", 3);
    let mut traffic = |queue: &mut Queue| queue.work(10, |_| Snooze(60));

    run_well(&mut queue, 119 * MINUTE, &mut traffic);
    queue.run(2 * MINUTE + 20, &mut traffic);
    check(&queue, OutlookState::Snoozing, &json!({ "code": "stalled" }));
}

#[test]
fn failing_jobs_are_reported_within_the_acceptable_wait() {
    let mut queue = Queue::new("jobs");
    queue.set_max_wait(60 * MINUTE);
    queue.run(3 * MINUTE, two_kinds(|| Fail("ConnectionError")));
    check(&queue, OutlookState::Retrying, &json!({ "code": "retrying" }));
}

#[test]
fn an_older_message_that_is_delayed_or_in_flight_hides_no_wait() {
    let wait = |queue: &Queue| queue.sampled().view.oldest_due.map(|wait| wait.as_secs());

    let mut standard = Queue::new("orders");
    standard.send_delayed(60);
    standard.send(1);
    standard.run(90, |_| {});
    assert_eq!(wait(&standard), Some(90));

    let mut fifo = Queue::new("orders.fifo");
    for group in ["a", "b", "b"] {
        fifo.send_to(group);
    }
    assert!(fifo.receive().is_some());
    assert!(fifo.receive().is_some());
    fifo.run(20, |_| {});
    assert_eq!(wait(&fifo), Some(20));
}

#[test]
fn a_hung_job_that_blocks_its_group_is_named_with_its_worker() {
    for (max_wait, minutes) in [(None, 45), (Some(2 * MINUTE), 3)] {
        let mut queue = Queue::new("jobs");
        queue.limit(JobLimits {
            concurrency_per_group: Some(1),
            ..JobLimits::default()
        });
        if let Some(seconds) = max_wait {
            queue.set_max_wait(seconds);
        }

        let id = queue.submit_to("acme");
        let hung = queue.claim(1).remove(0);
        queue.run(minutes * MINUTE, |queue| {
            queue.report(&hung, Heartbeat);
            queue.submit_to("acme");
            queue.submit_to("other");
            succeed(queue);
        });

        let found = findings(&queue);
        let message = found[0]["message"].as_str().unwrap();
        let cause = format!("worker worker holds {id}, which blocks group acme");
        assert!(message.ends_with(&cause), "{message}");
    }
}

#[test]
fn a_backlog_that_falls_has_no_rate_of_growth() {
    let mut queue = Queue::new("reports");
    queue.run(10 * MINUTE, |queue| {
        queue.submit("report", 8);
        queue.work(2, |_| Succeed);
    });
    check(&queue, OutlookState::Growing, &json!({ "variant": null }));

    queue.run(5 * MINUTE, |queue| queue.work(2, |_| Succeed));
    let expected = json!({ "code": "growing", "variant": "falling", "per_minute": null });
    check(&queue, OutlookState::Draining, &expected);
}
