//! Jobs in messages between nodes.

use std::time::Duration;

use broker::{ANSWER_BYTES_MAX, HeldContent, Reply, TakenMessage, encode_reply};
use job_core::{
    Checkpoint, Failure, FailureClass, Home, Job, Moment, NewJob, ResultRef, Spec, SubmissionSource, Word,
};
use queue_core::{CONTENT_BYTES_MAX, Claim, Delivery, JobSummary, PayloadId};
use types::{LogIndex, MessageId, QueueId, Timestamp, WallTime};

use crate::forwarded::example_handle;
use crate::requests::key;

pub(crate) fn summary() -> JobSummary {
    JobSummary {
        home: Home {
            queue: QueueId(7),
            generation: 2,
        },
        counts: [1, 2, 3, 4, 5, 6, 7],
        remembered: Duration::from_secs(3_600),
        replay: None,
    }
}

pub(crate) fn job() -> Job {
    let now = Moment {
        at: Timestamp::from_millis(1_000),
        wall: WallTime::from_millis(2_000),
        level: queue_core::legacy::LEVEL_11,
    };
    let spec = Spec {
        id: job_core::JobId::known("job-1"),
        kind: Some(Word::known("export")),
        payload_version: 3,
        digest: [5; 8],
        run_at: None,
    };

    let new = NewJob {
        spec,
        source: None,
        created: None,
        max_attempts: None,
        via: SubmissionSource::Message,
        extras: job_core::Extras::default(),
    };
    Job::new(new, 10, now)
}

/// A response with the largest possible jobs fits `ANSWER_BYTES_MAX`, whatever the workers have reported.
#[test]
fn the_longest_job_fits_into_an_answer() {
    let now = Moment {
        at: Timestamp::from_millis(1_000),
        wall: WallTime::from_millis(1_700_000_000_000),
        level: queue_core::LEVEL,
    };
    let word: Word = "w".repeat(64).parse().unwrap();
    let mut job = job();
    job.spec.id = "i".repeat(128).parse().unwrap();
    job.max_attempts = 1_000;

    for _ in 0..100 {
        job.deliver(true, Some(&word), now).unwrap();
        let failure = Failure::new(FailureClass::Transient, word.clone(), &"m".repeat(1_000));
        job.fail(failure, Some(u32::MAX), now).unwrap();
    }

    job.deliver(true, Some(&word), now).unwrap();
    job.checkpoint = Some(Checkpoint("c".repeat(1_024).into()));
    job.result = Some(ResultRef {
        key: "k".repeat(512).into(),
        saved: Some(([7; 32], u64::MAX)),
    });

    let claim = Claim {
        job: Some(job),
        lease_until: now.wall,
        rank: 0,
    };
    let taken = TakenMessage {
        delivery: Delivery {
            handle: example_handle(),
            receive_count: 2,
            attempts: 1,
            sent: now.wall,
            first_received: now.wall,
            dead_letter_source: Some(key(&"q".repeat(80))),
            payload: PayloadId {
                index: LogIndex(8),
                ordinal: 1,
            },
            content_bytes: CONTENT_BYTES_MAX as u32,
            message_id: Some(MessageId::from_random([4; 16])),
            via: queue_core::SourceSubscription::DIRECT,
            claim: Some(Box::new(claim)),
        },
        content: HeldContent::Memory(vec![0; CONTENT_BYTES_MAX].into()),
        file: None,
    };

    let reply = Reply::ReceivedAfter {
        entry: LogIndex(u64::MAX),
        taken: vec![taken; 10],
    };

    let bytes = encode_reply(&reply).len();
    assert!(
        bytes <= ANSWER_BYTES_MAX,
        "{bytes} bytes, more than {ANSWER_BYTES_MAX}"
    );
    assert!(
        bytes > ANSWER_BYTES_MAX - (50 << 10),
        "{bytes} bytes are far fewer"
    );
}
