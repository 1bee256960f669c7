//! Runs of the simulated cluster: seeds that keep every promise, seeds that once did not, scenarios, bugs that are found.

mod cases;
mod player;

use std::collections::BTreeSet;

use history::coverage;
use player::{Verdict, play};

/// Seeds of one test. `cargo xtask sim` plays more.
const SEEDS_PER_TEST: u64 = 10;
/// A planted bug is found by its seed, or if the code has changed since by one of those behind it.
const SEEDS_PER_BUG: u64 = 12;
/// Runs in a hundred that must have met enough to prove something.
const PASSES_PERCENT: usize = 80;

/// Plays seeds from this one on, and returns what they printed.
fn keep_their_promises(first: u64) -> String {
    let mut verdicts = Vec::new();
    let mut output = String::new();
    for seed in first..first + SEEDS_PER_TEST {
        let run = play(&[&seed.to_string()]);
        assert_ne!(run.verdict, Verdict::Fail, "seed {seed}:\n{}", run.output);
        verdicts.push(run.verdict);
        output.push_str(&run.output);
    }
    let passes = verdicts
        .iter()
        .filter(|verdict| **verdict == Verdict::Pass)
        .count();
    assert!(passes * 100 >= verdicts.len() * PASSES_PERCENT, "{verdicts:?}");
    output
}

/// Adds up one counter of the runs that printed this.
fn total(output: &str, name: &str) -> u64 {
    let counts = output
        .split(", ")
        .filter_map(|count| count.strip_prefix(name)?.trim().parse::<u64>().ok());
    counts.sum()
}

#[test]
fn seeds_1_to_10_keep_every_promise() {
    keep_their_promises(1);
}

#[test]
fn ten_seeds_with_erasure_keep_every_promise() {
    keep_their_promises(4_000_000);
}

#[test]
fn ten_seeds_with_jobs_keep_every_promise() {
    // All have a topic too, and the second half has limits, timeouts, follow-ups and a schedule.
    let output = keep_their_promises(2_999_995);
    // One seed may be too short for these.
    for name in [
        coverage::JOB_RESUBMITTED,
        coverage::JOB_LEASE_LOST,
        coverage::JOB_QUARANTINED,
        coverage::JOB_REPLAYED,
        coverage::JOB_BULK_REPLAYED,
        coverage::JOB_TIMED_OUT,
        coverage::JOB_AT_LIMIT,
        coverage::JOB_FOLLOWED,
        coverage::JOB_TICKED,
    ] {
        let count = total(&output, name);
        assert!(count >= SEEDS_PER_TEST / 2, "{name}: {count}");
    }
}

#[test]
fn five_seeds_with_workflows_keep_every_promise() {
    let mut output = String::new();
    for seed in 5_000_000..5_000_005 {
        let run = play(&[&seed.to_string()]);
        assert_ne!(run.verdict, Verdict::Fail, "seed {seed}:\n{}", run.output);
        output.push_str(&run.output.replace('\n', ", "));
    }
    // One seed may be too short for these.
    for name in [
        coverage::WORKFLOW_SERIAL,
        coverage::WORKFLOW_UNDER_FAULTS,
        coverage::WORKFLOW_STEP_AGAIN,
        coverage::WORKFLOW_GATHERED,
        coverage::WORKFLOW_SLEPT,
        coverage::WORKFLOW_SIGNALLED,
        coverage::WORKFLOW_TOO_LATE,
        coverage::WORKFLOW_LEASE_LOST,
        coverage::WORKFLOW_REPLAYED,
    ] {
        assert!(total(&output, name) > 0, "{name}:\n{output}");
    }
}

#[test]
fn seeds_with_failed_steps_races_and_continuations_keep_every_promise() {
    let wanted = [
        coverage::WORKFLOW_RACED,
        coverage::WORKFLOW_COMPENSATED,
        coverage::WORKFLOW_CONTINUED,
    ];
    let mut output = String::new();
    // About every second seed meets all three before its drain, and any change of the server alters which.
    for (played, seed) in (1..).zip(6_000_000..6_000_020) {
        let run = play(&[&seed.to_string()]);
        assert_ne!(run.verdict, Verdict::Fail, "seed {seed}:\n{}", run.output);
        output.push_str(&run.output.replace('\n', ", "));
        if played >= 3 && wanted.iter().all(|name| total(&output, name) > 0) {
            return;
        }
    }
    panic!("no seeds have met all of {wanted:?}:\n{output}");
}

#[test]
fn seeds_with_an_inbox_undos_and_cleanups_keep_every_promise() {
    let mut output = String::new();
    for seed in 7_000_000..7_000_005 {
        let run = play(&[&seed.to_string()]);
        assert_ne!(run.verdict, Verdict::Fail, "seed {seed}:\n{}", run.output);
        output.push_str(&run.output.replace('\n', ", "));
    }

    for name in ["inbox checks", "inbox cleanups", "inbox undos"] {
        assert!(total(&output, name) > 0, "no seed has {name}:\n{output}");
    }
}

#[test]
fn no_command_of_an_operator_takes_away_the_majority() {
    let wanted =
        ["removed", "added", "drained", "replaced", "held back"].map(|name| format!("operator {name}"));
    let mut output = String::new();
    for (played, seed) in (1..).zip(8_000_000..8_000_040) {
        let run = play(&[&seed.to_string()]);
        assert_ne!(run.verdict, Verdict::Fail, "seed {seed}:\n{}", run.output);

        output.push_str(&run.output.replace('\n', ", "));
        if played >= 5 && wanted.iter().all(|name| total(&output, name) > 0) {
            return;
        }
    }
    panic!("no seeds have met all of {wanted:?}:\n{output}");
}

#[test]
fn replays_have_no_gap_and_no_duplicate() {
    let wanted = ["finished replays", "replays with withheld messages"];
    let mut output = String::new();
    for (played, seed) in (1..).zip(9_000_000..9_000_020) {
        let run = play(&[&seed.to_string()]);
        assert_ne!(run.verdict, Verdict::Fail, "seed {seed}:\n{}", run.output);

        output.push_str(&run.output.replace('\n', ", "));
        if played >= 3 && wanted.iter().all(|name| total(&output, name) > 0) {
            return;
        }
    }
    panic!("no seeds have met all of {wanted:?}:\n{output}");
}

#[test]
fn seeds_that_found_something_find_nothing_any_more() {
    for (seed, found) in cases::FOUND {
        let run = play(&[&seed.to_string()]);
        assert_ne!(
            run.verdict,
            Verdict::Fail,
            "seed {seed} ({found}):\n{}",
            run.output
        );
    }
}

#[test]
fn every_scenario_ends_as_expected() {
    let names = play(&["--scenarios"]).output;
    assert!(names.lines().count() > 0);
    let runs = names.lines().map(|name| play(&["1", "--scenario", name]));
    let failed: String = runs
        .filter(|run| run.verdict != Verdict::Pass)
        .map(|run| run.output)
        .collect();
    assert!(failed.is_empty(), "{failed}");
}

#[test]
fn the_same_seed_twice_is_the_same_run() {
    for seed in ["1", "2", "3", "5", "2000000"] {
        let first = play(&[seed]);
        let second = play(&[seed]);
        assert_eq!(first.output, second.output, "seed {seed}");
        assert!(first.output.contains(" hash "), "{}", first.output);
    }
}

#[test]
fn what_is_committed_and_not_durable_is_found_without_a_power_cut() {
    // In some seeds, a power cut ends the cluster before the first check.
    let mut runs = (1..=SEEDS_PER_BUG).map(|seed| play(&[&seed.to_string(), "--bug", "SkipsSync"]));
    assert!(runs.any(|run| run.verdict == Verdict::Fail && run.output.contains("durability: entry")));
}

#[test]
fn every_planted_bug_is_found() {
    let known: BTreeSet<String> = play(&["--bugs"]).output.lines().map(str::to_owned).collect();
    let table: BTreeSet<String> = cases::BUGS.iter().map(|(bug, _)| (*bug).to_owned()).collect();
    assert_eq!(known, table);
    for (bug, seed) in cases::BUGS {
        let mut seeds = seed..seed + SEEDS_PER_BUG;
        let is_found = seeds.any(|seed| play(&[&seed.to_string(), "--bug", bug]).verdict == Verdict::Fail);
        assert!(is_found, "{bug} is not found by seed {seed} and those behind it");
    }
}
