//! Shows the latest bulk replay of a queue.

use std::collections::BTreeMap;

use job_core::{Home, JobsSnapshot, Moment, Replay, ReplayStatus, Selection, SkipReason, State};
use rest_model::replay::BulkReplay;
use rest_model::routes;
use types::QueueKey;

use super::{
    Access, ApiError, Call, CallParams, Context, EmptyBody, JobRefusal, READER, Reply, Shape, Time, queue,
};

pub(crate) struct ShowReplay;

impl Call for ShowReplay {
    const METHOD: &'static str = routes::ShowReplay::METHOD_NAME;
    const PATH: &'static str = routes::ShowReplay::TEMPLATE;
    const SUMMARY: &'static str = "Shows the latest replay: `to_replay`, `replayed`, `succeeded`, `quarantined`, `skipped`, and its `status`: \
         `running`, `completed`, `cancelled`, or `stopped` by a canary.";
    const ACCESS: Access = READER;
    const SHAPE: Option<Shape> = Shape::new::<EmptyBody, BulkReplay<'_>>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let key = queue(context, path)?;
        latest(context, path, key).await
    }
}

/// Responds with the progress of the queue's latest bulk replay.
pub(super) async fn latest(
    context: &Context<'_>,
    path: CallParams<'_>,
    key: QueueKey,
) -> Result<Reply, ApiError> {
    let summary = context.broker.job_summary(key.clone()).await?;
    let replay = summary.replay.ok_or(ApiError::Job(JobRefusal::NoReplay, None))?;

    let mut skips = BTreeMap::<String, u64>::new();
    if replay.status != ReplayStatus::Running && passed_over(&replay) > 0 {
        let now = Moment {
            at: context.broker.for_account(key.tenant)?.time().unwrap_or_default(),
            wall: context.broker.wall_now(),
            level: 0,
        };
        let count = |snapshot: &JobsSnapshot| skips_by_reason(snapshot, summary.home, &replay, now);
        let snapshots = &path.resources.snapshots;
        skips = snapshots.read_current(context.broker, key.tenant, count).await?;
    }

    Ok(context.reply(&BulkReplay {
        status: replay.status.name().into(),
        to_replay: replay.to_replay(),
        replayed: replay.replayed,
        succeeded: replay.succeeded,
        quarantined: replay.quarantined,
        skipped: replay.skipped.max(skips.values().sum()),
        skipped_by_reason: skips,
        started: Time(replay.started),
        code: replay.plan.filter.code.as_deref().map(Into::into),
        kind: replay.plan.filter.kind.as_deref().map(Into::into),
        group: replay.plan.filter.group.as_deref().map(Into::into),
        payload_version: replay.plan.filter.payload_version,
        rate: replay.plan.rate,
        canary: replay.plan.canary,
        max: replay.plan.max,
    }))
}

/// Returns the number of matching jobs that a replay has reached and not replayed. The replay does not count the jobs
/// whose unique key is taken, so those show only as a shortfall at its end.
fn passed_over(replay: &Replay) -> u64 {
    let has_reached_all =
        replay.status == ReplayStatus::Completed && replay.plan.max.is_none_or(|max| replay.replayed < max);
    if has_reached_all {
        replay
            .skipped
            .max(replay.plan.expected.saturating_sub(replay.replayed))
    } else {
        replay.skipped
    }
}

/// Counts the jobs that a replay has skipped, by reason. The reasons are not stored. A replay takes the oldest jobs
/// first, so the skipped jobs are the oldest matches that are still in quarantine.
fn skips_by_reason(
    snapshot: &JobsSnapshot,
    home: Home,
    replay: &Replay,
    now: Moment,
) -> BTreeMap<String, u64> {
    let selection = Selection {
        state: Some(State::Quarantined),
        filter: replay.plan.filter.clone(),
        ..Selection::default()
    };

    let mut left = Vec::new();
    for (pick, row) in snapshot.picks(&selection, |found| found == home) {
        let job = row.job;
        let reason = if job.is_too_old_to_replay(now) {
            SkipReason::Expired
        } else if job.workflow().is_some_and(|workflow| workflow.parent.is_some()) {
            SkipReason::NotWanted
        } else if job.needed_key().is_some() {
            SkipReason::KeyTaken
        } else {
            continue;
        };
        if job.changed() <= replay.started {
            left.push((pick, reason));
        }
    }
    left.sort_unstable_by_key(|(pick, _)| *pick);
    left.truncate(usize::try_from(passed_over(replay)).unwrap_or(usize::MAX));

    let counted = left
        .iter()
        .filter(|(_, reason)| *reason != SkipReason::KeyTaken)
        .count();
    let changed = replay.skipped.saturating_sub(counted as u64);

    let mut skips = BTreeMap::<String, u64>::new();
    for (_, reason) in left {
        *skips.entry(reason.name().to_owned()).or_default() += 1;
    }
    if changed > 0 {
        skips.insert(SkipReason::Changed.name().to_owned(), changed);
    }
    skips
}
