//! `GET /api/v1/queues`: the queues of the caller's accounts, page by page.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::endpoint::{Access, AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing};
use crate::queues::{Describer, Queue, QueueLine, Sampled};
use crate::refusals::invalid;
use crate::samples::{Filter, Order, PageEnd, QueueCounts, QueueSums, Show, Sort, Window};

/// Queues of one page, unless another number is asked for.
const PAGE: usize = 1_000;
/// Most queues of one page.
const PAGE_MAX: usize = 10_000;
/// Most points of history on one page.
const POINTS_MAX: u64 = 240_000;

pub(crate) struct ListQueues;

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct QueuesQuery {
    /// Only queues of this account
    tenant: Option<String>,
    /// Only queues whose names start with this
    #[serde(default)]
    prefix: String,
    /// Only queues whose names contain this, in any case
    #[serde(default)]
    text: String,
    /// Only queues that hold messages, dead-letter queues, or paused queues
    #[serde(default)]
    show: Show,
    /// `next` of the previous page
    after: Option<String>,
    /// Leaves out so many queues at the start
    #[serde(default)]
    skip: usize,
    /// Queues per page, 1 to 10000
    max: Option<usize>,
    /// Sort order; except by name, the largest or worst come first
    #[serde(default)]
    sort: Sort,
    /// Sorts in this direction instead
    order: Option<Order>,
    /// Adds each queue's visible messages over so many minutes, 1 to 240
    history: Option<u64>,
    /// Accepts numbers that are up to so many seconds old, which costs the server less
    max_age: Option<u32>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct QueueList {
    queues: Vec<Queue>,
    /// `after` for the next page; null on the last page
    next: Option<String>,
    /// How many queues there are on all pages
    total: usize,
    counts: QueueCounts,
    sums: QueueSums,
    #[serde(flatten)]
    sampled: Sampled,
}

impl Endpoint for ListQueues {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/queues";
    const SUMMARY: &'static str = "Lists queues with their rates and outlooks";
    const ACCESS: Access = Access::Viewer;
    type Path = Nothing;
    type Query = QueuesQuery;
    type Body = Nothing;
    type Reply = QueueList;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<QueueList, AdminAnswer> {
        let wanted = call.query;
        let filter = Filter {
            accounts: api.accounts_meant(wanted.tenant.as_deref())?,
            hides_webhooks: !api.caller.sees_webhook_queues(),
            prefix: wanted.prefix,
            text: wanted.text,
            show: wanted.show,
            sort: wanted.sort,
            order: wanted.order,
        };
        let max = wanted.max.unwrap_or(PAGE).clamp(1, PAGE_MAX);
        let end = wanted.after.as_deref().map(page_end).transpose()?;
        let window = wanted.history.map(|minutes| window(minutes, max)).transpose()?;
        let sample = api.sample(wanted.max_age).await?;
        let selection = sample.select(&filter);
        let passed = end.map_or(0, |end| selection.passed(&sample, &filter, &end));
        let rest = selection
            .places
            .get(passed.saturating_add(wanted.skip)..)
            .unwrap_or_default();
        let queue_at = |place: &usize| &sample.queues()[*place];
        let describer = Describer::new(api, &sample);
        let describe = |queue| {
            let line = |window| QueueLine::new(&api.sampler.queue_history(&sample, queue, window), window);
            describer.queue(queue, window.map(line))
        };
        Ok(QueueList {
            queues: rest.iter().take(max).map(queue_at).map(describe).collect(),
            next: (rest.len() > max).then(|| PageEnd::at(queue_at(&rest[max - 1]), filter.sort).to_string()),
            total: selection.places.len(),
            counts: selection.counts,
            sums: selection.sums,
            sampled: Sampled::new(api, &sample),
        })
    }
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

fn window(minutes: u64, queues: usize) -> Result<Window, AdminAnswer> {
    let cause = if !(1..=Window::MINUTES_MAX).contains(&minutes) {
        format!("history must be 1 to {} minutes", Window::MINUTES_MAX)
    } else if minutes * queues as u64 > POINTS_MAX {
        format!("history times max must be at most {POINTS_MAX}")
    } else {
        return Ok(Window::minutes(minutes));
    };
    let message = format!("cannot show {minutes} minutes of history for {queues} queues");
    Err(invalid(message, cause, "?history=60&max=50"))
}
