//! Jobs against a model: seeded calls of SQS clients, workers and operators, on standard and FIFO queues, with and without a
//! dead-letter queue.
//!
//! `known.rs` has the rules for one job, `run.rs` the rules for the queue, and `mutant.rs` the bugs that the
//! model must find.

mod known;
mod mutant;
mod run;

use std::ops::Range;
use std::sync::Arc;

use job_core::{NewJob, Spec};
use queue_core::EnqueueEntry;
use types::{MessageId, WallTime};

use mutant::Bug;
use queue_model::shrink::{self, number};

const MAX_ATTEMPTS: u16 = 3;
const SEEDS: u64 = 1_000;

#[test]
fn jobs_follow_the_model() {
    for seed in seeds(SEEDS) {
        if let Err(error) = run::play(seed, None) {
            panic!("{}: {error}", shrink::name(seed));
        }
    }
}

#[test]
fn the_model_finds_every_planted_bug() {
    for bug in Bug::ALL {
        let is_found = |seed| run::play(seed, Some(bug)).is_err() && run::play(seed, None).is_ok();
        assert!((0..SEEDS / 10).any(is_found), "{bug:?} was not found");
    }
}

/// Returns the seeds of a test: only `HOLDFAST_SEED` if set, else `HOLDFAST_SEQUENCES` seeds, else `count`
/// seeds.
pub(crate) fn seeds(count: u64) -> Range<u64> {
    let count = number("HOLDFAST_SEQUENCES").unwrap_or(count);
    number("HOLDFAST_SEED").map_or(0..count, |seed| seed..seed + 1)
}

fn name(id: u8) -> String {
    format!("job-{id}")
}

/// Turns a message into a job with a value in every field.
pub(crate) fn full(message: EnqueueEntry) -> EnqueueEntry {
    let spec = Spec {
        id: "export-42-2020-05".parse().unwrap(),
        kind: Some("export".parse().unwrap()),
        payload_version: 3,
        digest: [4; 8],
        run_at: Some(WallTime::from_millis(1_764_000_009_000)),
    };
    let job = NewJob {
        spec,
        source: Some("orders-db".parse().unwrap()),
        created: Some(WallTime::from_millis(1_764_000_000_123)),
        max_attempts: Some(10),
        via: job_core::SubmissionSource::Message,
        extras: job_core::Extras::default(),
    };

    EnqueueEntry {
        job: Some(Box::new(job)),
        ..message
    }
}

pub(crate) fn submission(id: u8, payload: u8) -> EnqueueEntry {
    let spec = Spec {
        id: name(id).parse().unwrap(),
        kind: None,
        payload_version: 1,
        digest: [payload; 8],
        run_at: None,
    };

    EnqueueEntry {
        message_id: MessageId::from_random([id; 16]),
        content: Arc::from(*b"payload"),
        size_bytes: 7,
        delay_seconds: None,
        group: None,
        deduplication: None,
        job: Some(Box::new(NewJob {
            spec,
            source: None,
            created: None,
            max_attempts: Some(MAX_ATTEMPTS),
            via: job_core::SubmissionSource::Message,
            extras: job_core::Extras::default(),
        })),
    }
}
