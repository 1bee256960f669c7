//! `GET /api/v1/queues`: queues of all accounts, page by page.

use std::cmp::Reverse;

use queue_core::QueueView;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use types::QueueKey;

use crate::accounts::name_of;
use crate::endpoint::{AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing};
use crate::queues::Queue;
use crate::refusals::{invalid, refused};

/// Queues of one page, unless another number is asked for.
const PAGE: usize = 1_000;
/// Most queues of one page.
const PAGE_MAX: usize = 10_000;

pub(crate) struct ListQueues;

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct QueuesQuery {
    /// Only queues of this account
    tenant: Option<String>,
    /// Only queues whose names start with this
    #[serde(default)]
    prefix: String,
    /// `next` of the previous page
    after: Option<String>,
    /// Queues per page, 1 to 10000
    max: Option<usize>,
    /// Sort order; except by name, the largest come first
    #[serde(default)]
    sort: Sort,
}

#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct QueueList {
    queues: Vec<Queue>,
    /// `after` for the next page; null on the last page
    next: Option<String>,
}

/// Sort order of queues. Except by name, the largest come first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum Sort {
    #[default]
    Name,
    Visible,
    InFlight,
    Oldest,
    Bytes,
}

impl Sort {
    /// Returns what a queue stands by, before its account and name.
    fn rank(self, queue: &QueueView) -> Reverse<u64> {
        Reverse(match self {
            Self::Name => 0,
            Self::Visible => queue.counters.visible,
            Self::InFlight => queue.counters.in_flight,
            // Not the age, which grows between pages. A queue without messages comes last.
            Self::Oldest => queue.oldest_from.map_or(0, |from| u64::MAX - from.as_millis()),
            Self::Bytes => queue.bytes,
        })
    }
}

/// Where a page of a list ends: at a queue, and what that stood by.
#[derive(Debug, PartialEq, Eq)]
struct PageEnd {
    rank: Reverse<u64>,
    key: QueueKey,
}

impl PageEnd {
    fn at(queue: &QueueView, sort: Sort) -> Self {
        Self {
            rank: sort.rank(queue),
            key: queue.key().clone(),
        }
    }

    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.rsplitn(3, '/');
        let (name, tenant) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
        let rank = parts.next().map_or(Some(0), |rank| rank.parse().ok())?;
        Some(Self {
            rank: Reverse(rank),
            key: QueueKey { tenant, name },
        })
    }

    /// Returns how many queues of a sorted list were on earlier pages: those up to where the last page ended. Its last queue may
    /// have moved or gone since.
    fn passed(&self, queues: &[&QueueView], sort: Sort) -> usize {
        queues.partition_point(|queue| (sort.rank(queue), queue.key()) <= (self.rank, &self.key))
    }
}

impl std::fmt::Display for PageEnd {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.rank.0 > 0 {
            write!(f, "{}/", self.rank.0)?;
        }
        write!(f, "{}/{}", self.key.tenant, self.key.name)
    }
}

impl Endpoint for ListQueues {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/queues";
    const SUMMARY: &'static str = "Lists queues of all accounts";
    type Path = Nothing;
    type Query = QueuesQuery;
    type Body = Nothing;
    type Reply = QueueList;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<QueueList, AdminAnswer> {
        let wanted = call.query;
        let tenant = wanted
            .tenant
            .as_deref()
            .map(|named| api.tenant(named))
            .transpose()?;
        let queues = api.broker.queues().await.map_err(|error| refused(&error))?;
        let is_wanted = |queue: &&QueueView| {
            tenant.is_none_or(|tenant| tenant == queue.key().tenant)
                && queue.key().name.as_str().starts_with(&wanted.prefix)
        };
        let mut found: Vec<&QueueView> = queues.iter().filter(is_wanted).collect();
        // They come in the order of account and name, which the sort keeps among equals.
        found.sort_by_key(|queue| wanted.sort.rank(queue));
        if let Some(after) = &wanted.after {
            let end = PageEnd::parse(after).ok_or_else(|| {
                invalid(
                    format!("{after:?} is not the end of a page"),
                    "after must be `next` of the previous page",
                    "?after=000000000000/orders",
                )
            })?;
            found.drain(..end.passed(&found, wanted.sort));
        }
        let max = wanted.max.unwrap_or(PAGE).clamp(1, PAGE_MAX);
        let next = (found.len() > max).then(|| PageEnd::at(found[max - 1], wanted.sort).to_string());
        found.truncate(max);
        let tenants = api.directory.said().tenants;
        let queues = found.into_iter();
        let queues = queues.map(|queue| Queue::new(queue, name_of(&tenants, queue.key().tenant)));
        Ok(QueueList {
            queues: queues.collect(),
            next,
        })
    }
}

#[cfg(test)]
mod tests {
    use queue_core::{Command, Context, Deduplication, EnqueueEntry, Outcome, Partition};
    use types::{LogIndex, MessageId, Timestamp, WallTime};

    use super::*;

    fn apply(partition: &mut Partition, command: &Command) -> Outcome {
        let context = Context {
            at: Timestamp::from_millis(partition.clock().as_millis() + 1_000),
            wall: WallTime::from_millis(1),
            index: LogIndex(1),
            ordinal: 0,
        };
        partition.apply(context, command).outcome.unwrap()
    }

    /// Makes queues of two accounts that hold 0 to 3 messages each.
    fn partition() -> Partition {
        let mut partition = Partition::default();
        for (at, account) in (0..20).zip(["000000000001", "000000000002"].iter().cycle()) {
            let create = Command::CreateQueue {
                key: QueueKey {
                    tenant: account.parse().unwrap(),
                    name: format!("q{at}").parse().unwrap(),
                },
                attributes: Vec::new(),
                tags: Vec::new(),
                deleted_name_wait_seconds: 0,
            };
            let Outcome::Queue(queue) = apply(&mut partition, &create) else {
                panic!("no queue");
            };
            let entry = EnqueueEntry {
                message_id: MessageId::default(),
                content: [].into(),
                size_bytes: 1,
                delay_seconds: None,
                group: None,
                deduplication: None::<Deduplication>,
                job: None,
            };
            let entries = vec![entry; at % 4];
            apply(&mut partition, &Command::Enqueue { queue, entries });
        }
        partition
    }

    #[test]
    fn a_list_goes_on_where_a_page_ended_although_that_queue_has_moved() {
        let (mut partition, sort) = (partition(), Sort::Oldest);
        let sorted = |partition: &mut Partition| {
            let mut views = partition.queue_views();
            views.sort_by_key(|queue| sort.rank(queue));
            views
        };
        let before = sorted(&mut partition);
        let purge = Command::PurgeQueue {
            queue: before[1].id,
            purge_wait_seconds: 0,
        };
        apply(&mut partition, &purge);
        let now = sorted(&mut partition);
        let passed = PageEnd::at(&before[1], sort).passed(&Vec::from_iter(&now), sort);
        assert_eq!(now[passed].key(), before[2].key());
    }

    #[test]
    fn a_list_goes_on_where_a_page_ended_although_that_queue_is_gone() {
        for sort in [Sort::Name, Sort::Visible, Sort::Oldest, Sort::Bytes] {
            let mut partition = partition();
            let (mut seen, mut after) = (Vec::new(), None::<String>);
            loop {
                let views = partition.queue_views();
                let mut found: Vec<_> = views.iter().collect();
                found.sort_by_key(|queue| sort.rank(queue));
                if let Some(after) = &after {
                    let end = PageEnd::parse(after).unwrap();
                    found.drain(..end.passed(&found, sort));
                }
                let Some(last) = found.iter().take(3).next_back() else {
                    break;
                };
                seen.extend(found.iter().take(3).map(|queue| queue.key().clone()));
                after = Some(PageEnd::at(last, sort).to_string());
                apply(&mut partition, &Command::DeleteQueue { queue: last.id });
            }
            assert_eq!(seen.len(), 20, "{sort:?}");
            seen.sort_unstable();
            seen.dedup();
            assert_eq!(seen.len(), 20, "{sort:?}");
        }
    }
}
