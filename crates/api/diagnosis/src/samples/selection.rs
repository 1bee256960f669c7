//! The filtering, counting and sorting of a sample's queues for a list. Requests with the same filter share one result.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use admin_model::queues::{Order, QueueCounts, QueueSums, Show, Sort};
use queue_core::WEBHOOK_QUEUE_PREFIX;
use serde::{Deserialize, Serialize};
use types::QueueKey;

use super::filter::{Filter, Selection};
use super::outlook::{Outlook, OutlookState};
use super::sample::{Sample, SampledQueue};
use super::track::{Rates, rounded};

/// A function that returns the outlook with which a list labels a queue.
type OutlookOf<'a> = &'a dyn Fn(&SampledQueue) -> Outlook;

impl Sample {
    /// Returns the queues that `filter` selects, in its order.
    pub fn select(&self, filter: &Filter, outlook_of: OutlookOf<'_>) -> Arc<Selection> {
        let make = || Selection::new(self, filter, outlook_of);

        // A label can change while the sample stays the same, for example when an account is suspended.
        if filter.sorted_by() == Sort::Outlook {
            return Arc::new(make());
        }
        self.selections.find_or_make(filter, make)
    }
}

impl Selection {
    fn new(sample: &Sample, filter: &Filter, outlook_of: OutlookOf<'_>) -> Self {
        let mut counts = QueueCounts::default();
        let mut sums = QueueSums::default();
        let mut rates = Rates::default();
        let mut found = Vec::new();

        for (index, queue) in sample.queues().iter().enumerate() {
            let key = queue.view.key();
            let counters = queue.view.counters;
            if filter
                .accounts
                .as_ref()
                .is_some_and(|own| own.binary_search(&key.tenant).is_err())
            {
                continue;
            }

            let own = queue.rates.unwrap_or_default();
            rates.sent += own.sent;
            rates.received += own.received;
            rates.deleted += own.deleted;
            sums.queues += 1;
            sums.visible += counters.visible;
            sums.in_flight += counters.in_flight;
            sums.delayed += counters.delayed;

            if !filter.admits(key) {
                continue;
            }

            counts.all += 1;
            counts.with_messages += usize::from(is_shown(Show::WithMessages, queue));
            counts.dead_letters += usize::from(is_shown(Show::DeadLetters, queue));
            counts.paused += usize::from(is_shown(Show::Paused, queue));
            if is_shown(filter.show, queue) {
                found.push((rank(filter.sorted_by(), queue, outlook_of), index));
            }
        }

        let rate = |sum| sample.step.rate_seconds().map(|_| rounded(sum));
        sums.sent_per_second = rate(rates.sent);
        sums.received_per_second = rate(rates.received);
        sums.deleted_per_second = rate(rates.deleted);

        // The queues of a sample are sorted by key, so the index can stand in for the key.
        found.sort_unstable_by(|one, other| filter.compare(*one, *other));
        Self {
            places: found.into_iter().map(|(_, index)| index).collect(),
            counts,
            sums,
        }
    }

    /// Returns the number of selected queues that belong to earlier pages, up to and including `end`. The last queue of
    /// the previous page may have moved or been deleted since.
    pub fn passed(
        &self,
        sample: &Sample,
        filter: &Filter,
        end: &PageEnd,
        outlook_of: OutlookOf<'_>,
    ) -> usize {
        self.places.partition_point(|index| {
            let queue = &sample.queues()[*index];
            filter
                .compare(
                    (rank(filter.sorted_by(), queue, outlook_of), queue.view.key()),
                    (end.rank, &end.key),
                )
                .is_le()
        })
    }
}

impl Filter {
    fn admits(&self, key: &QueueKey) -> bool {
        let name = key.name.as_str();
        let text = self.text.as_bytes();
        let has_text = text.is_empty()
            || name
                .as_bytes()
                .windows(text.len())
                .any(|part| part.eq_ignore_ascii_case(text));
        has_text && name.starts_with(&self.prefix) && !(self.hides_webhooks && is_of_webhook(key))
    }

    /// Compares two queues, which may belong to different partitions.
    pub fn order(&self, one: &PageEnd, other: &PageEnd) -> Ordering {
        self.compare((one.rank, &one.key), (other.rank, &other.key))
    }

    /// Compares two queues by their sort value (rank), and then by queue key. `K` is the queue key, or any value with
    /// the same order.
    fn compare<K: Ord>(&self, one: (u64, K), other: (u64, K)) -> Ordering {
        match (self.sort == Sort::Name, self.order) {
            (true, Some(Order::Desc)) => other.1.cmp(&one.1),
            (true, Some(Order::Asc) | None) | (false, Some(Order::Asc)) => one.cmp(&other),
            (false, Some(Order::Desc) | None) => other.0.cmp(&one.0).then_with(|| one.1.cmp(&other.1)),
        }
    }
}

pub fn is_of_webhook(key: &QueueKey) -> bool {
    key.name.as_str().starts_with(WEBHOOK_QUEUE_PREFIX)
}

const fn is_shown(show: Show, queue: &SampledQueue) -> bool {
    match show {
        Show::All => true,
        Show::WithMessages => queue.view.counters.total() > 0,
        Show::DeadLetters => queue.is_dead_letter_queue,
        Show::Paused => queue.view.is_paused,
    }
}

/// Returns the primary sort key of a queue. Ties are broken by account and name.
fn rank(sort: Sort, queue: &SampledQueue, outlook_of: OutlookOf<'_>) -> u64 {
    let view = &queue.view;
    let rates = queue.rates.unwrap_or_default();
    match sort {
        Sort::Name => 0,
        Sort::Visible => view.counters.visible,
        Sort::InFlight => view.counters.in_flight,
        Sort::Delayed => view.counters.delayed,
        // Rank by the oldest message's timestamp, because its age would grow between pages. A queue without messages
        // ranks as the youngest.
        Sort::Oldest => queue.oldest_from.map_or(0, |from| u64::MAX - from),
        // Queues without a due message rank below all others, and among themselves in the order of `Oldest`.
        Sort::OldestDue => match queue.due_from {
            Some(from) => u64::MAX - from,
            None => rank(Sort::Oldest, queue, outlook_of) / 2,
        },
        Sort::Bytes => view.bytes,
        Sort::Sent => (rates.sent * 1_000.0).round() as u64,
        Sort::Deleted => (rates.deleted * 1_000.0).round() as u64,
        Sort::DeadLetters => queue.dead_letters.map_or(0, |messages| messages + 1),
        Sort::Outlook => {
            let outlook = outlook_of(queue);
            let calm = u64::from(outlook.state != OutlookState::Idle);
            let trouble = outlook.level.map_or(calm, |level| level as u64 + 2);
            trouble << 40 | view.counters.visible.min((1 << 40) - 1)
        }
    }
}

/// A pagination cursor: the key and the sort value (rank) of the last queue on a page.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageEnd {
    rank: u64,
    key: QueueKey,
}

impl PageEnd {
    pub fn at(queue: &SampledQueue, sort: Sort, outlook_of: OutlookOf<'_>) -> Self {
        Self {
            rank: rank(sort, queue, outlook_of),
            key: queue.view.key().clone(),
        }
    }

    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.rsplitn(3, '/');
        let name = parts.next()?.parse().ok()?;
        let tenant = parts.next()?.parse().ok()?;
        Some(Self {
            rank: parts.next().map_or(Some(0), |rank| rank.parse().ok())?,
            key: QueueKey { tenant, name },
        })
    }
}

impl fmt::Display for PageEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.rank > 0 {
            write!(f, "{}/", self.rank)?;
        }
        write!(f, "{}/{}", self.key.tenant, self.key.name)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use queue_core::{Command, Context, Deduplication, EnqueueEntry, Outcome, Partition};
    use types::{LogIndex, MessageId, Timestamp, WallTime};

    use super::*;
    use crate::samples::outlook::OutlookLevel;
    use crate::samples::sample::BrokerReading;

    fn sampled(queue: &SampledQueue) -> Outlook {
        queue.outlook
    }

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

    fn sample(partition: &mut Partition) -> Sample {
        let found = BrokerReading {
            rhythms: Default::default(),
            queues: partition.queue_views(),
            topics: Vec::new(),
            losses: partition.losses(),
            at: partition.clock(),
            wall: WallTime::default(),
            taken: Instant::now(),
            started: WallTime::default(),
        };
        Sample::new(None, found).0
    }

    fn listed<'a>(sample: &'a Sample, filter: &Filter, after: Option<&str>) -> Vec<&'a SampledQueue> {
        let selection = sample.select(filter, &sampled);
        let passed = after.map_or(0, |end| {
            selection.passed(sample, filter, &PageEnd::parse(end).unwrap(), &sampled)
        });
        let places = selection.places[passed..].iter();
        places.map(|index| &sample.queues()[*index]).collect()
    }

    #[test]
    fn the_order_by_outlook_follows_the_present_labels() {
        let sample = sample(&mut partition());
        let filter = Filter {
            sort: Sort::Outlook,
            ..Filter::default()
        };

        for name in ["q4", "q8"] {
            let label = |queue: &SampledQueue| {
                if queue.view.key().name.as_str() == name {
                    Outlook::attention(OutlookLevel::Critical, sample.at)
                } else {
                    queue.outlook
                }
            };
            let selection = sample.select(&filter, &label);
            let first = &sample.queues()[selection.places[0]];
            assert_eq!(first.view.key().name.as_str(), name);

            let end = PageEnd::at(first, Sort::Outlook, &label);
            assert_eq!(selection.passed(&sample, &filter, &end, &label), 1);
        }
    }

    #[test]
    fn those_who_ask_for_the_same_share_one_selection() {
        let sample = sample(&mut partition());
        let with = |text: &str| {
            sample.select(
                &Filter {
                    text: text.to_owned(),
                    ..Filter::default()
                },
                &sampled,
            )
        };
        assert!(Arc::ptr_eq(&with("Q1"), &with("Q1")));
        assert_eq!([with("Q1").places.len(), with("9").places.len()], [11, 2]);
    }

    #[test]
    fn a_list_goes_on_where_a_page_ended_although_that_queue_has_moved() {
        let mut partition = partition();
        let sort = Sort::Oldest;
        let filter = Filter {
            sort,
            ..Filter::default()
        };
        let first = sample(&mut partition);
        let before = listed(&first, &filter, None);
        let purge = Command::PurgeQueue {
            queue: before[1].view.id,
            purge_wait_seconds: 0,
        };
        apply(&mut partition, &purge);
        let second = sample(&mut partition);
        let end = PageEnd::at(before[1], sort, &sampled).to_string();
        assert_eq!(
            listed(&second, &filter, Some(&end))[0].view.key(),
            before[2].view.key()
        );
    }

    #[test]
    fn a_list_goes_on_where_a_page_ended_although_that_queue_is_gone() {
        for sort in [
            Sort::Name,
            Sort::Visible,
            Sort::Oldest,
            Sort::OldestDue,
            Sort::Bytes,
            Sort::Outlook,
        ] {
            for order in [None, Some(Order::Asc), Some(Order::Desc)] {
                let filter = Filter {
                    sort,
                    order,
                    ..Filter::default()
                };
                let mut partition = partition();
                let keys = |queues: &[&SampledQueue]| {
                    queues
                        .iter()
                        .map(|queue| queue.view.key().clone())
                        .collect::<Vec<_>>()
                };
                let all = keys(&listed(&sample(&mut partition), &filter, None));
                let mut seen = Vec::new();
                let mut after = None::<String>;
                loop {
                    let sample = sample(&mut partition);
                    let mut page = listed(&sample, &filter, after.as_deref());
                    page.truncate(3);
                    let Some(last) = page.last() else {
                        break;
                    };
                    seen.extend(keys(&page));
                    after = Some(PageEnd::at(last, sort, &sampled).to_string());
                    apply(&mut partition, &Command::DeleteQueue { queue: last.view.id });
                }
                assert_eq!((seen.len(), &seen), (20, &all), "{filter:?}");
            }
        }
    }
}
