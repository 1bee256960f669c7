//! `GET /api/v1/queues`: the queues of the caller's accounts, page by page.

use std::sync::Arc;

use admin_model::encoded_json::EncodedJson;
pub(crate) use admin_model::queues::ListQueues;
use admin_model::queues::{QuarantineSums, Queue, QueueCounts, QueueList, QueueSums, SampleTime};
use api_core::ApiCore;
use broker::Broker;
use diagnosis::findings::Watch;
use diagnosis::samples::{Filter, PageEnd, Sample, SampledQueue, Window, add_sums};
use serde::{Deserialize, Serialize};
use types::PartitionId;

use crate::access::directory::Directory;
use crate::checkup::QueueCheckup;
use crate::fanout::{Partitions, Question, numbers};
use crate::protocol::refusals::invalid;
use crate::protocol::request_context::RequestContext;
use crate::queues::queue::{Describer, queue_line, queue_stats, sample_time};
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::sampler::Sampler;
use crate::state::resolver::Resolver;

/// Default number of queues in a page.
const PAGE: usize = 1_000;
/// Maximum number of queues in a page.
const PAGE_MAX: usize = 10_000;
/// Maximum total number of history points in a page.
const POINTS_MAX: u64 = 240_000;

/// A request for one page of a partition's queues.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct QueuesQuestion {
    filter: Filter,
    after: Option<PageEnd>,
    skip: usize,
    max: usize,
    /// Whether to describe the queues. If false, only their sort keys are returned.
    describes: bool,
    history_minutes: Option<u64>,
    max_age: Option<u32>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct QueuesPart {
    queues: Vec<(PageEnd, Option<EncodedJson<Queue>>)>,
    has_more: bool,
    total: usize,
    counts: QueueCounts,
    sums: QueueSums,
    quarantined: QuarantineSums,
    sampled: SampleTime,
}

impl Endpoint for ListQueues {
    const SUMMARY: &'static str = "Lists queues with their rates and outlooks";
    const ACCESS: Access = Access::Viewer;
    type Services = (Resolver, Partitions, Broker);

    async fn run(
        (resolver, partitions, broker): &Self::Services,
        call: Call<Self>,
    ) -> Result<QueueList, AdminAnswer> {
        let context = &call.context;
        let wanted = call.query;
        let (tenant, text) = resolver.search(&context.caller, wanted.tenant, &wanted.text)?;
        let only = resolver.optional_account(&context.caller, tenant.as_deref())?;

        let filter = Filter {
            accounts: context.caller.accounts_meant(only),
            hides_webhooks: !context.caller.sees_webhook_queues(),
            prefix: wanted.prefix,
            text,
            show: wanted.show,
            sort: wanted.sort,
            is_by_due_age: false,
            order: wanted.order,
        };

        let max = wanted.max.unwrap_or(PAGE).clamp(1, PAGE_MAX);
        let after = wanted.after.as_deref().map(page_end).transpose()?;
        if let Some(minutes) = wanted.history {
            check_history(minutes, max)?;
        }

        let mut question = QueuesQuestion {
            filter,
            after,
            skip: wanted.skip,
            max,
            describes: true,
            history_minutes: wanted.history,
            max_age: wanted.max_age,
        };

        if question.skip > 0 && broker.is_partitioned() {
            // A partition cannot tell how many of the skipped queues it holds. So first find the last skipped queue
            // across all partitions, and start the page after that queue.
            question.max = question.skip;
            question.skip = 0;
            question.describes = false;
            let parts = partitions
                .gather(context, &question, only)
                .await?
                .require_any()?
                .parts;
            let last = question.merge(parts).queues.pop().map(|(end, _)| end);
            question.after = last.or(question.after);
            question.max = max;
            question.describes = true;
        }

        let gathered = partitions.gather(context, &question, only).await?.require_any()?;
        let page = question.merge(gathered.parts);
        let last = if page.has_more { page.queues.last() } else { None };

        Ok(QueueList {
            next: last.map(|(end, _)| end.to_string()),
            queues: page.queues.into_iter().filter_map(|(_, queue)| queue).collect(),
            total: page.total,
            counts: page.counts,
            sums: page.sums,
            quarantined: page.quarantined,
            sampled: page.sampled,
            missing_partitions: numbers(&gathered.missing),
        })
    }
}

impl Question for QueuesQuestion {
    const NAME: &'static str = "queues";
    type Part = QueuesPart;
    type Services = (
        QueueCheckup,
        Broker,
        ApiCore,
        Arc<Directory>,
        Arc<Sampler>,
        Arc<Watch>,
    );

    async fn answer(
        &self,
        (checkup, broker, core, directory, sampler, watch): &Self::Services,
        _: &RequestContext,
    ) -> Result<QueuesPart, AdminAnswer> {
        let sample = sampler.sample_within(self.max_age).await?;
        let findings = checkup.findings_of(&sample).await;
        let describer = Describer::new(broker, core, directory, watch, &sample, &findings);
        let outlook_of = |queue: &SampledQueue| describer.outlook(queue);
        let selection = sample.select(&self.filter, &outlook_of);

        let passed = self
            .after
            .as_ref()
            .map_or(0, |end| selection.passed(&sample, &self.filter, end, &outlook_of));
        let rest = selection
            .places
            .get(passed.saturating_add(self.skip)..)
            .unwrap_or_default();

        let window = self.history_minutes.map(Window::minutes);
        let queues = rest.iter().take(self.max).map(|place| {
            let queue = &sample.queues()[*place];
            let line = |window| queue_line(&sampler.queue_history(&sample, queue, window), window);
            let described = self
                .describes
                .then(|| EncodedJson::new(&describer.queue(queue, window.map(line))));
            (
                PageEnd::at(queue, self.filter.sorted_by(), &outlook_of),
                described,
            )
        });

        Ok(QueuesPart {
            queues: queues.collect(),
            has_more: rest.len() > self.max,
            total: selection.places.len(),
            counts: selection.counts,
            sums: selection.sums,
            quarantined: quarantine_sums(&sample, &self.filter),
            sampled: sample_time(sampler, &sample),
        })
    }
}

impl QueuesQuestion {
    fn merge(&self, parts: Vec<(PartitionId, QueuesPart)>) -> QueuesPart {
        let mut all = QueuesPart::default();
        for (_, part) in parts {
            all.queues.extend(part.queues);
            all.has_more |= part.has_more;
            all.total += part.total;
            all.counts = all.counts.plus(part.counts);
            all.sums = add_sums(all.sums, part.sums);
            all.quarantined.jobs += part.quarantined.jobs;
            all.quarantined.delayed += part.quarantined.delayed;
            all.sampled = all.sampled.or_older(part.sampled);
        }

        all.queues
            .sort_by(|(one, _), (other, _)| self.filter.order(one, other));
        all.has_more |= all.queues.len() > self.max;
        all.queues.truncate(self.max);
        all
    }
}

/// Counts the quarantined jobs in all queues of the filter's accounts.
fn quarantine_sums(sample: &Sample, filter: &Filter) -> QuarantineSums {
    let accounts = filter.accounts.as_ref();
    let mut sums = QuarantineSums::default();

    for queue in sample.queues() {
        let view = &queue.view;
        if view.job_backlog.quarantined > 0 && accounts.is_none_or(|own| own.contains(&view.key().tenant)) {
            let stats = queue_stats(view, None);
            sums.jobs += stats.quarantined();
            sums.delayed += stats.delayed - stats.delayed_without_quarantined();
        }
    }
    sums
}

fn page_end(after: &str) -> Result<PageEnd, AdminAnswer> {
    PageEnd::parse(after).ok_or_else(|| {
        invalid(
            format!("{after:?} is not the end of a page"),
            "after must be `next` of the previous page",
            "?after=000000000000/orders",
        )
    })
}

fn check_history(minutes: u64, queues: usize) -> Result<(), AdminAnswer> {
    let cause = if !(1..=Window::MINUTES_MAX).contains(&minutes) {
        format!("history must be 1 to {} minutes", Window::MINUTES_MAX)
    } else if minutes * queues as u64 > POINTS_MAX {
        format!("history times max must be at most {POINTS_MAX}")
    } else {
        return Ok(());
    };
    let message = format!("cannot show {minutes} minutes of history for {queues} queues");
    Err(invalid(message, cause, "?history=60&max=50"))
}
