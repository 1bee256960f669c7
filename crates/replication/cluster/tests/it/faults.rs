//! Seeded random network faults: the outcome reported to a caller is accurate, and a seed reproduces the same run.

use std::collections::BTreeMap;
use std::time::Duration;

use broker::{Random, SeededRandom};
use link::{LinkError, Request};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::garbage::runtime;
use crate::memory::{Memory, PacketFate};
use crate::node::{Event, REMEMBER, pair, soon};

const SEEDS: u64 = 40;
const CALLS: u64 = 120;

fn below(random: &dyn Random, limit: u64) -> u64 {
    let mut bytes = [0; 8];
    random.fill(&mut bytes);
    u64::from_le_bytes(bytes) % limit
}

/// The outcome reported to a caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CallOutcome {
    Done,
    NotSent,
    Unknown,
}

#[derive(Debug, PartialEq, Eq)]
struct Run {
    told: BTreeMap<u64, CallOutcome>,
    remembered: Vec<u64>,
    events: [Vec<Event>; 2],
    took: Duration,
}

async fn run(seed: u64) -> Run {
    let began = Instant::now();
    let network = Memory::new();
    let faults = SeededRandom::new(seed);
    network.set_middle(move |mut passing| match below(&faults, 60) {
        0 => PacketFate::PassAndCut(Vec::new()),
        1 => PacketFate::PassAndCut(passing.bytes),
        2 => PacketFate::Swallow,
        3 => {
            let at = below(&faults, passing.bytes.len() as u64) as usize;
            // Spare the length prefix, because a wrong length only stalls the connection.
            passing.bytes[at.max(4)] ^= 1 << below(&faults, 8);
            PacketFate::Pass(passing.bytes)
        }
        _ => PacketFate::Pass(passing.bytes),
    });
    let (one, two) = pair(&network).await;

    let random = SeededRandom::new(seed + 1);
    let mut calls = JoinSet::new();
    for number in 0..CALLS {
        let length = [8, 100, 70_000, 1 << 20][below(&random, 4) as usize];
        let mut body = vec![number as u8; length];
        body[..8].copy_from_slice(&number.to_le_bytes());
        let mut request = Request::new(REMEMBER, body.clone());
        request.has_priority = below(&random, 4) == 0;

        let begins = Instant::now() + Duration::from_millis(below(&random, 20_000));
        let deadline = begins + Duration::from_millis(below(&random, 3_000));
        let links = one.links.clone();
        let target = two.target();
        calls.spawn(async move {
            drop(tokio::time::timeout_at(begins, std::future::pending::<()>()).await);
            let told = match links.call(&target, request, deadline).await {
                Ok(answer) => {
                    assert_eq!(answer, body);
                    CallOutcome::Done
                }
                Err(LinkError::NotSent(_)) => CallOutcome::NotSent,
                Err(LinkError::Unknown(_)) => CallOutcome::Unknown,
            };
            (number, told)
        });
    }

    let told = calls.join_all().await.into_iter().collect();
    two.links.shutdown(soon()).await;
    one.links.shutdown(soon()).await;

    let remembered = two.remembered.lock().unwrap().clone();
    let events = [one.seen.events(), two.seen.events()];
    Run {
        told,
        remembered,
        events,
        took: began.elapsed(),
    }
}

#[tokio::test(start_paused = true)]
async fn reported_outcomes_match_how_often_a_call_ran() {
    let mut seen = [0; 3];
    for seed in 0..SEEDS {
        let run = run(seed).await;
        for number in 0..CALLS {
            let times = run
                .remembered
                .iter()
                .filter(|remembered| **remembered == number)
                .count();
            let told = run.told[&number];

            let is_true = match told {
                CallOutcome::Done => times == 1,
                CallOutcome::NotSent => times == 0,
                CallOutcome::Unknown => times <= 1,
            };
            assert!(
                is_true,
                "seed {seed}: {number} was {told:?} and carried out {times} times"
            );
            seen[told as usize] += 1;
        }
    }

    // Each of the three outcomes must have occurred often.
    assert!(seen.iter().all(|count| *count > 100), "{seen:?}");
}

#[test]
fn a_seed_gives_the_same_run_again() {
    for seed in 0..4 {
        // Each run needs a new runtime, because timers round to milliseconds since the runtime started.
        let [first, second] = [runtime().block_on(run(seed)), runtime().block_on(run(seed))];
        assert_eq!(first, second);
    }
}
