//! The commands and the state that have golden files.

use std::sync::Arc;

use job_core::{Filter, Hooks, Replacement, ReplayPlan, Word};
use queue_core::{Claimant, Command, Handle, JobCall, JobChange, JobLimits, Partition};
use types::{LeaseToken, QueueId, Sequence, Slot};

use super::submissions::debounced;
use super::{claimant, expiring, hold, job, per_group};
use crate::job_queue::{JobQueue, permanent};

fn limits() -> JobLimits {
    JobLimits {
        concurrency: Some(10),
        quarantine_seconds: Some(600),
        ..per_group(5, 2)
    }
}

fn plan() -> Option<Box<ReplayPlan>> {
    let filter = Filter {
        group: Some("b".into()),
        ..Filter::default()
    };
    Some(Box::new(ReplayPlan {
        filter,
        ..ReplayPlan::default()
    }))
}

pub(crate) fn examples() -> [(&'static str, Command); 5] {
    let queue = QueueId(7);
    let worker = Claimant {
        hooks: Some(Arc::new(Hooks::Kinds([Word::known("export")].into()))),
        ..claimant(false)
    };
    let handle = Handle {
        queue,
        slot: Slot(3),
        sequence: Sequence(4),
        token: LeaseToken(5),
    };
    let call = Box::new(JobCall {
        id: "export-42".parse().unwrap(),
        step: JobChange::Work(handle, hold(60)),
    });

    let mut submission = debounced(1, 2, Replacement::HolderId);
    let extras = &mut submission.job.as_mut().unwrap().extras;
    extras.expires_seconds = Some(600);
    extras.has_hook = true;

    [
        (
            "limit-jobs-per-group",
            Command::LimitJobs {
                queue,
                limits: limits(),
            },
        ),
        (
            "claim-with-hooks",
            JobQueue::new(false, false).claim_command(Some(worker), 10, 30),
        ),
        ("job-snooze-group", Command::Job { queue, call }),
        (
            "enqueue-replacement",
            Command::Enqueue {
                queue,
                entries: vec![submission],
            },
        ),
        (
            "replay-jobs-of-group",
            Command::ReplayJobs { queue, plan: plan() },
        ),
    ]
}

/// Returns a state with a held group, a window, declared hooks, a lifetime, a replay of one group, and a job in each
/// phase of its last failure.
pub(crate) fn partition() -> Partition {
    let mut queue = JobQueue::new(false, true);
    queue.set_limits(limits());
    queue.run(job(0, "b", |_| {}), permanent("broken"));
    queue.run(expiring(1, 600), hold(60));

    queue.submit(job(2, "c", |_| {}));
    let (lease, _) = queue.claim_with_hook();
    queue.work(lease, permanent("broken")).unwrap();
    queue.node.apply(&Command::ReplayJobs {
        queue: queue.home,
        plan: plan(),
    });
    queue.node.partition
}
