//! Workflows against a model: seeded calls of workers, signal senders and operators, interleaved with purges,
//! restarts and moves.
//!
//! `ops.rs` defines the operations, `choice.rs` picks operations, `world.rs` executes operations, `model.rs`
//! has the rules, `run.rs` compares, and `mutant.rs` has the bugs that the model must find. The other files
//! test single rules with the same operations.

mod bulk_replays;
mod choice;
mod commands;
mod continuations;
mod failures;
mod kept_children;
mod limits;
mod model;
mod mutant;
mod ops;
mod records;
mod restores;
mod run;
mod runs;
mod script;
mod stored;
mod wait_sets;
mod waits;
mod world;

use std::collections::BTreeSet;

use crate::jobs::seeds;
use mutant::Bug;
use run::Mode;

const SEEDS: u64 = 50;
/// Number of rare cases that the model records.
const CASES: usize = 20;

fn play_all(seeds: impl Iterator<Item = u64>, mode: Mode) -> BTreeSet<&'static str> {
    let play = |seed| run::play(seed, mode).unwrap_or_else(|ops| panic!("{}", run::report(seed, mode, &ops)));
    seeds.flat_map(play).collect()
}

#[test]
fn workflows_follow_the_model() {
    let cases = play_all(seeds(SEEDS), Mode::Modelled);
    let is_whole = seeds(SEEDS).count() as u64 >= SEEDS;
    assert!(
        cases.len() == CASES || !is_whole,
        "only these cases came up: {cases:#?}"
    );
}

#[test]
fn large_families_keep_the_invariants_while_background_work_lags() {
    // A crowded sequence takes about as long as twenty ordinary sequences.
    let cases = play_all(seeds(SEEDS).step_by(40), Mode::Crowded);
    let is_whole = seeds(SEEDS).count() as u64 >= SEEDS;
    assert!(!cases.is_empty() || !is_whole, "background work never lagged");
}

#[test]
fn the_model_finds_every_planted_bug() {
    for bug in Bug::ALL {
        let is_found =
            |seed| run::play(seed, Mode::Planted(bug)).is_err() && run::play(seed, Mode::Modelled).is_ok();
        assert!((0..4 * SEEDS).any(is_found), "{bug:?} was not found");
    }
}
