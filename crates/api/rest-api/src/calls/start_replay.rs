//! Starts a bulk replay of quarantined jobs.

use job_core::{JobsSnapshot, ReplayPlan};
use rest_model::replay::{BulkReplay, BulkReplayInput};
use rest_model::routes;

use super::show_replay::latest;
use super::submit_job::time;
use super::{Access, ApiError, Call, CallParams, Context, Reply, Shape, filter, invalid, queue, refused};

pub(crate) struct StartReplay;

impl Call for StartReplay {
    const METHOD: &'static str = routes::StartReplay::METHOD_NAME;
    const PATH: &'static str = routes::StartReplay::TEMPLATE;
    const SUMMARY: &'static str = "Replays the quarantined jobs that match, oldest first, and continues after a restart. The first `canary` \
         jobs must end before the others start; if one of them is quarantined again, the replay stops. With \
         `until`, such as `last` of a group, jobs that were quarantined later stay. Children whose parent no longer \
         wants them, and jobs whose lifetime is over, are skipped.";
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<BulkReplayInput, BulkReplay<'_>>(&[200]);
    type Body<'a> = BulkReplayInput;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: BulkReplayInput,
    ) -> Result<Reply, ApiError> {
        let key = queue(context, path)?;
        if body.rate == Some(0) || body.max == Some(0) {
            return Err(invalid("rate and max must be at least 1."));
        }
        let filter = filter(
            body.code.as_deref(),
            body.kind.as_deref(),
            body.group.as_deref(),
            body.payload_version,
        )?;
        let until = body.until.map(|text| time("until", &text)).transpose()?;

        let home = context.broker.job_summary(key.clone()).await?.home;
        let snapshots = &path.resources.snapshots;

        let count = |snapshot: &JobsSnapshot| match until {
            Some(until) => snapshot.quarantined_until(home, &filter, until),
            None => snapshot.quarantine(home, &filter).count,
        };
        let count = if until.is_some() || body.max.is_some() {
            // With `until` or `max`, the count decides which jobs are replayed. Take a fresh snapshot, because a cached
            // snapshot may be stale.
            snapshots.read_current(context.broker, key.tenant, count).await?
        } else {
            snapshots.read(context.broker, key.tenant, count).await?
        };
        let most = count.min(body.max.unwrap_or(u64::MAX));

        // Child jobs that the replay skips count towards `expected`, but not towards `max`. Otherwise the same skipped
        // children would use up the `max` of every replay.
        let plan = ReplayPlan {
            expected: count,
            filter,
            accepts_path: body.accept_path == Some(true),
            rate: body.rate,
            canary: body.canary.unwrap_or(0),
            // Jobs are replayed oldest first, so limiting the number excludes the jobs that were quarantined after
            // `until`.
            max: until.map(|_| most).or(body.max),
        };

        context
            .broker
            .replay_jobs(key.clone(), Some(plan))
            .await
            .map_err(refused)?;
        latest(context, path, key).await
    }
}
