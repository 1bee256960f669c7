//! Lists the jobs of a queue.

use job_core::{Search, State};
use rest_model::job::{JobPage, JobsQuery};
use rest_model::routes;
use rest_model::summary::SummaryJson;
use types::WallTime;

use super::{
    Access, ApiError, Call, CallParams, Context, EmptyBody, READER, Reply, Shape, Time, filter, holds_of,
    invalid, parse_state, queue,
};
use crate::hold_reasons::HoldReasons;
use crate::view::listed_job;

pub(crate) struct ListJobs;

/// Maximum number of jobs on one page.
const JOBS_MAX: usize = 100;

impl Call for ListJobs {
    const METHOD: &'static str = routes::ListJobs::METHOD_NAME;
    const PATH: &'static str = routes::ListJobs::TEMPLATE;
    const SUMMARY: &'static str = "Lists `jobs` by id, with `counts` by state for the whole queue, whose queued jobs are `scheduled` or `due`. Pass `next` as `after` for the next page. \
         Jobs that ended before `remembers_since` are forgotten.";
    const HAS_QUERY: bool = true;
    const ACCESS: Access = READER;
    const SHAPE: Option<Shape> = Shape::new::<JobsQuery, JobPage<'_>>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let key = queue(context, path)?;
        let query: JobsQuery = path.query()?;
        let max = query.max.unwrap_or(JOBS_MAX);
        if max > JOBS_MAX {
            return Err(invalid("max must be from 0 to 100."));
        }

        let search = Search {
            state: query.state.as_deref().map(parse_state).transpose()?,
            filter: filter(
                query.code.as_deref(),
                query.kind.as_deref(),
                query.group.as_deref(),
                query.payload_version,
            )?,
            prefix: query.prefix,
            after: query.after,
        };

        let summary = context.broker.job_summary(key.clone()).await?;
        let remembered = u64::try_from(summary.remembered.as_millis()).unwrap_or(u64::MAX);
        let now = context.broker.wall_now();
        let since = now.as_millis().saturating_sub(remembered);

        let holds = holds_of(context, &key).await?;
        let queued = summary.counts[State::Queued as usize];
        let scheduled = holds.scheduled.min(queued);
        let counts = State::ALL
            .map(|state| state.name().into())
            .into_iter()
            .zip(summary.counts);
        let empty = JobPage {
            counts: counts.collect(),
            scheduled,
            due: queued - scheduled,
            paused: holds.is_paused,
            remembers_since: Time(WallTime::from_millis(since)),
            ..JobPage::default()
        };
        if max == 0 {
            return Ok(context.reply(&empty));
        }

        let reasons = HoldReasons::new(holds);
        let snapshots = &path.resources.snapshots;
        let page = snapshots.read(context.broker, key.tenant, |snapshot| {
            let mut jobs = snapshot.list(summary.home, &search, max + 1);
            context.broker.decrypt_texts(&mut jobs)?;

            let listed = jobs.iter().take(max).map(|job| {
                let summary = SummaryJson::new(job, reasons.reason_for(job), now)
                    .with_held_back(snapshot.is_held_back(summary.home, job));
                listed_job(path.queue, job, summary)
            });
            Ok(context.reply(&JobPage {
                jobs: listed.collect(),
                next: (jobs.len() > max).then(|| (&*jobs[max - 1].spec.id).into()),
                ..empty
            }))
        });
        page.await?
    }
}
