//! The stored forms that feature levels 26 and 27 add to workflows.

use job_core::{PathChange, ReplayPlan, StepReport};
use queue_core::{Command, Entry, EntryEncoder, JobCall, JobChange, Partition, RunReport, legacy};
use types::{Timestamp, WallTime};

use super::{
    announce, cancel_gather, for_cancelled_children, for_retry, heartbeat_command, marks, name, receive,
    report_command, retry, select, send_command, with_cleanup,
};
use crate::fixture::{fixture, hex};
use crate::workflows::commands;
use crate::workflows::continuations::next_round;
use crate::workflows::ops::{MAIN, OTHER, Op, Work};
use crate::workflows::script::{CANCEL, PARENT, add, signal, step};
use crate::workflows::stored::{HANDLE, snapshot};
use crate::workflows::world::World;

fn full_step_report() -> StepReport {
    StepReport {
        timeout_seconds: Some(90),
        checkpoint_of: Some(name("copy")),
        declares_cleanup: true,
        ..announce(&["copy", "ship"])
    }
}

fn full_run_report() -> RunReport {
    RunReport {
        retries: retry("book", 2, 60).retries,
        path_changed: Some(PathChange {
            skipped: name("charge"),
            added: name("pay"),
        }),
        ..cancel_gather("c")
    }
}

fn examples() -> [(&'static str, Command); 9] {
    let add = Work::Add(vec![step("pay")]);
    let waits = vec![for_retry("book"), receive("answer", "review")];
    let wait = Work::WaitAny {
        waits,
        stays: false,
        seen: 1,
    };
    let has_seen_cancel = RunReport {
        has_seen_cancel: true,
        ..RunReport::default()
    };

    let mut undos = marks(&["charge"]);
    undos.undos.permanent_failures.push(name("pay"));
    let select = Work::WaitAny {
        waits: vec![
            select("next", &["cart"], &["checkout"], 60),
            for_cancelled_children(),
        ],
        stays: true,
        seen: 1,
    };
    let queue = HANDLE.queue;
    let step = JobChange::ReplayAcceptingPath {
        stamp: Some(7),
        is_if_wanted: true,
    };
    let call = Box::new(JobCall {
        id: "a".parse().unwrap(),
        step,
    });
    let plan = Some(Box::new(ReplayPlan {
        accepts_path: true,
        ..ReplayPlan::default()
    }));

    [
        ("workflow-marks", report_command(PARENT, HANDLE, &add, undos)),
        ("workflow-select", commands::work(PARENT, HANDLE, &select)),
        ("job-replay-accepting-path", Command::Job { queue, call }),
        ("replay-jobs-accepting-path", Command::ReplayJobs { queue, plan }),
        (
            "job-heartbeat-steps",
            heartbeat_command(PARENT, HANDLE, full_step_report(), Some("3")),
        ),
        (
            "workflow-report",
            report_command(PARENT, HANDLE, &add, full_run_report()),
        ),
        (
            "workflow-receive",
            report_command(PARENT, HANDLE, &wait, has_seen_cancel),
        ),
        (
            "workflow-send",
            send_command(HANDLE.queue, PARENT, "review", 1, Some("first")),
        ),
        (
            "workflow-wide-name",
            commands::signal(HANDLE.queue, PARENT, "ada@example.org", 1),
        ),
    ]
}

/// Returns a state with every field, part type and wait of the level.
fn world() -> World {
    let mut world = World::running_at_level(legacy::LEVEL_26);
    world.add_children(PARENT, OTHER, 1..2);
    world.continue_with(PARENT, next_round(PARENT, 1, &[]));
    world.claim(MAIN);

    world.add_children(PARENT, OTHER, 2..3);
    world.heartbeat(PARENT, with_cleanup(), None);
    world.heartbeat(PARENT, full_step_report(), Some("3"));
    world.report(full_run_report());

    world.send("review", 1, Some("first"));
    world.send("other", 2, None);
    world.wait_for(&[receive("first", "review")]);
    world.wait_for(&[for_retry("book"), receive("second", "review")]);
    world
}

#[test]
fn each_command_keeps_its_bytes() {
    let at = Timestamp::from_millis(1_000);
    let wall = WallTime::from_millis(1_764_000_000_000);
    for (name, command) in examples() {
        let mut bytes = Vec::new();
        let mut encoder = EntryEncoder::begin(&mut bytes, at, wall);
        encoder.push(&command);
        encoder.finish();
        let stored = fixture(&format!("entry-1-{name}.hex"), &bytes);
        assert_eq!(hex(&bytes), hex(&stored), "{name} is written differently");

        let commands = vec![command];
        assert_eq!(
            Entry::decode(&stored).unwrap(),
            Entry { at, wall, commands },
            "{name}"
        );
    }
}

#[test]
fn a_state_with_steps_and_an_inbox_keeps_its_bytes_and_its_waits() {
    let mut world = world();
    let bytes = snapshot(world.partition());
    let stored = fixture("snapshot-5-inbox.hex", &bytes);
    assert_eq!(hex(&bytes), hex(&stored));

    let before = world.parent();
    world.host.partition = Partition::restore(&mut stored.as_slice()).unwrap();
    world.host.check();
    assert_eq!(world.parent(), before);

    world.apply(&Op::Pass(60));
    assert_eq!(world.claim(MAIN), Some(PARENT));
}

#[test]
fn a_state_with_undos_and_a_select_keeps_its_bytes() {
    let mut world = World::charged();
    world.send("cart", 1, None);
    world.must(&signal("checkout", 1));
    for wait in ["first", "second"] {
        world.wait_for(&[select(wait, &["cart"], &["checkout"], 60)]);
    }
    world.must(&Op::Decide(PARENT, CANCEL));
    world.must(&add(PARENT, [step("rollback:cancel")]));

    let bytes = snapshot(world.partition());
    let stored = fixture("snapshot-5-undos.hex", &bytes);
    assert_eq!(hex(&bytes), hex(&stored));

    let before = world.parent();
    world.host.partition = Partition::restore(&mut stored.as_slice()).unwrap();
    world.host.check();
    assert_eq!(world.parent(), before);
}

#[test]
fn a_continuation_below_the_level_stores_none_of_its_fields() {
    let mut world = World::running_at_level(legacy::LEVEL_23);
    world.add_children(PARENT, OTHER, 1..2);
    world.continue_with(PARENT, next_round(PARENT, 1, &[]));

    for job in [PARENT, (OTHER, 1)] {
        assert!(!world.job(job).unwrap().extras().needs_workflows_3(), "{job:?}");
    }
}
