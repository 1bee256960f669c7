//! `GET /api/v1/find`: queues, topics and schedules by name, jobs and messages by id.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

pub(crate) use admin_model::find::Find;
use admin_model::find::{FindResults, ResultType, SearchResult};
use admin_model::open_enum::OpenEnum;
use broker::Broker;
use job_core::contains;
use queue_core::Tenants;
use serde::{Deserialize, Serialize};
use types::{MessageId, PartitionId, QueueKey, Slot, TenantId};

use crate::access::directory::Directory;
use crate::accounts::account::name_of;
use crate::fanout::{Partitions, Question, numbers};
use crate::jobs::lists::{JobIndex, Jobs, Scope, given, scope_of};
use crate::jobs::row::job_state;
use crate::protocol::caller::Caller;
use crate::protocol::refusals::{invalid, refused};
use crate::protocol::request_context::RequestContext;
use crate::protocol::rule::Rule;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::sampler::Sampler;
use crate::state::lookups::Lookups;
use crate::state::resolver::Resolver;
use crate::state::schedule_index::ScheduleIndex;

const RESULTS_MAX: usize = 20;
/// Maximum length of the search text. No name or id is longer.
const TEXT_BYTES_MAX: usize = 256;
/// Time that one request may spend searching a partition's jobs. The message search has the same limit again.
const TIME_MAX: Duration = Duration::from_millis(200);
/// Number of jobs searched between two checks of the time limit.
const ROWS_AT_ONCE: usize = 16_384;
/// Minimum length of the start of a message id that is searched for. Lists show this many characters of an id.
const SHORT_ID_BYTES: usize = 8;

/// The point at which a search resumes: the row of the next job and the slot of the next message. Each is `None` once
/// that search is complete.
type Cursor = (Option<usize>, Option<Slot>);

/// A request to search one partition.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct FindQuestion {
    text: String,
    scope: Scope,
    /// The cursor of each partition that has not finished its search, or `None` to start a new search.
    after: Option<Vec<(PartitionId, Cursor)>>,
    max_age: Option<u32>,
    /// Always true. Without this field, an instance of 0.4.0 does not search schedules.
    with_schedules: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct FindPart {
    /// The best matches of each result type.
    found: Vec<SearchResult>,
    next: Cursor,
}

impl Endpoint for Find {
    const SUMMARY: &'static str = "Finds queues, topics and schedules by name, and jobs and messages by id";
    const ACCESS: Access = Access::Viewer;
    type Services = (Resolver, Partitions);

    async fn run(
        (resolver, partitions): &Self::Services,
        call: Call<Self>,
    ) -> Result<FindResults, AdminAnswer> {
        let context = &call.context;
        let query = call.query;
        let (tenant, text) = resolver.search(&context.caller, query.tenant, &query.text)?;
        let text = text.as_str();
        if !(1..=TEXT_BYTES_MAX).contains(&text.len()) {
            let cause = format!("text must have 1 to {TEXT_BYTES_MAX} bytes");
            return Err(
                invalid("there is nothing to search for", cause, "give a name or an id")
                    .with_rule(&Rule::new("search_text").with_max(TEXT_BYTES_MAX)),
            );
        }

        let question = FindQuestion {
            text: text.to_owned(),
            after: given(query.after).as_deref().map(cursors).transpose()?,
            scope: scope_of(resolver, &context.caller, tenant, None)?,
            max_age: query.max_age,
            with_schedules: true,
        };

        let gathered = partitions
            .gather(context, &question, question.scope.only())
            .await?
            .require_any()?;

        let mut lists = BTreeMap::<_, Vec<SearchResult>>::new();
        let mut next = Vec::new();
        for (partition, part) in gathered.parts {
            next.extend(cursor_text(partition, part.next));
            for found in part.found {
                lists.entry(found.kind.clone()).or_default().push(found);
            }
        }

        for (_, list) in lists.range_mut(..OpenEnum::Known(ResultType::Message)) {
            list.sort_by(|one, other| rank(text, &one.name).cmp(&rank(text, &other.name)));
        }

        // Alternate between the result types, so that many matching queues do not crowd out a single job.
        let turns = (0..RESULTS_MAX).flat_map(|at| lists.values().filter_map(move |list| list.get(at)));
        let mut results: Vec<_> = turns.take(RESULTS_MAX).cloned().collect();
        results.sort_by_key(|found| (!found.name.eq_ignore_ascii_case(text), found.kind.clone()));

        Ok(FindResults {
            has_more: lists.values().map(Vec::len).sum::<usize>() > results.len(),
            results,
            next: (!next.is_empty()).then(|| next.join("_")),
            missing_partitions: numbers(&gathered.missing),
        })
    }
}

impl Question for FindQuestion {
    const NAME: &'static str = "find";
    type Part = FindPart;
    type Services = (
        JobIndex,
        ScheduleIndex,
        Broker,
        Arc<Directory>,
        Arc<Sampler>,
        Arc<Lookups>,
    );

    async fn answer(
        &self,
        (job_index, schedule_index, broker, directory, sampler, lookups): &Self::Services,
        context: &RequestContext,
    ) -> Result<FindPart, AdminAnswer> {
        let partition = broker.partition_id();
        let (row, slot) = match &self.after {
            Some(after) => after
                .iter()
                .find(|(of, _)| *of == partition)
                .map_or((None, None), |(_, cursor)| *cursor),
            None => (Some(0), Some(Slot(0))),
        };

        let mut search = Search {
            text: &self.text,
            scope: &self.scope,
            caller: &context.caller,
            tenants: directory.records().tenants,
            lists: Vec::new(),
        };

        let _turn = lookups.find_turn.lock().await;
        if self.after.is_none() {
            search.names(broker, sampler, self.max_age).await?;
            search.schedules(schedule_index, self.max_age).await?;
        }

        let row = match row {
            Some(row) => search.jobs(&job_index.jobs_of(&self.scope, self.max_age).await?, row),
            None => None,
        };
        let slot = match slot.zip(message_id_prefix(&self.text)) {
            Some((slot, prefix)) => search.messages(broker, &prefix, slot).await?,
            None => None,
        };

        Ok(FindPart {
            found: search.lists.concat(),
            next: (row, slot),
        })
    }
}

/// Returns `text` in lower case if it is a message id, or a start of one that is long enough.
fn message_id_prefix(text: &str) -> Option<String> {
    let zeros = MessageId::from_bytes([0; 16]).to_string();
    let completed = format!("{text}{}", zeros.get(text.len()..)?);
    let is_prefix = text.len() >= SHORT_ID_BYTES && completed.parse::<MessageId>().is_ok();
    is_prefix.then(|| text.to_ascii_lowercase())
}

/// Returns the sort key of a matching name. Names that start with `text` come first, and shorter names come before
/// longer ones.
fn rank<'n>(text: &str, name: &'n str) -> (bool, usize, &'n str) {
    let start = name.as_bytes().get(..text.len());
    let begins_with = start.is_some_and(|start| start.eq_ignore_ascii_case(text.as_bytes()));
    (!begins_with, name.len(), name)
}

/// Formats a cursor as `PARTITION.ROW-SLOT`, or as `ROW-SLOT` for partition 0. Returns `None` if the search is
/// complete.
fn cursor_text(partition: PartitionId, (row, slot): Cursor) -> Option<String> {
    let parts = [row, slot.map(|slot| slot.0 as usize)];
    let text = parts
        .map(|part| part.map(|number| number.to_string()).unwrap_or_default())
        .join("-");
    (parts != [None, None]).then(|| match partition.0 {
        0 => text,
        partition => format!("{partition}.{text}"),
    })
}

fn cursors(text: &str) -> Result<Vec<(PartitionId, Cursor)>, AdminAnswer> {
    let cursors: Option<Vec<_>> = text.split('_').map(cursor).collect();
    cursors.ok_or_else(|| {
        invalid(
            format!("after cannot be {text:?}"),
            "it must be `next` of the previous answer",
            "leave it out to begin again",
        )
    })
}

fn cursor(text: &str) -> Option<(PartitionId, Cursor)> {
    let number = |part: &str| match part {
        "" => Some(None),
        digits => digits.parse::<u32>().ok().map(Some),
    };
    let (partition, rest) = text.split_once('.').unwrap_or(("0", text));
    let (row, slot) = rest.split_once('-')?;
    let cursor = (number(row)?.map(|row| row as usize), number(slot)?.map(Slot));
    Some((PartitionId(partition.parse().ok()?), cursor))
}

struct Search<'a> {
    text: &'a str,
    scope: &'a Scope,
    caller: &'a Caller,
    tenants: Arc<Tenants>,
    /// One list of results for each result type, best match first.
    lists: Vec<Vec<SearchResult>>,
}

impl Search<'_> {
    async fn names(
        &mut self,
        broker: &Broker,
        sampler: &Sampler,
        max_age: Option<u32>,
    ) -> Result<(), AdminAnswer> {
        let sample = sampler.sample_within(max_age).await?;
        let topics = broker.topics().all();

        let queues = sample
            .queues()
            .iter()
            .map(|queue| queue.view.key())
            .filter(|key| self.sees(key));
        let queues = queues.map(|key| (key.name.as_str(), key.tenant));
        self.add_names(ResultType::Queue, queues.collect());

        let topics = topics
            .iter()
            .filter(|topic| self.scope.has_account(topic.key.tenant));
        let topics = topics.map(|topic| (topic.key.name.as_str(), topic.key.tenant));
        self.add_names(ResultType::Topic, topics.collect());
        Ok(())
    }

    async fn schedules(
        &mut self,
        schedule_index: &ScheduleIndex,
        max_age: Option<u32>,
    ) -> Result<(), AdminAnswer> {
        let index = schedule_index.schedule_index(max_age).await?;

        let names = index.iter().map(|(key, schedule)| (&*schedule.name, key));
        let mut matches: Vec<_> = names
            .filter(|(name, key)| self.sees(key) && contains(name.as_bytes(), self.text.as_bytes()))
            .collect();
        matches.sort_by_key(|&(name, _)| rank(self.text, name));

        let best = matches
            .iter()
            .take(RESULTS_MAX + 1)
            .map(|&(name, key)| SearchResult {
                queue: Some(key.name.to_string()),
                ..self.found(ResultType::Schedule, key.tenant, name)
            });
        let list = best.collect();
        self.lists.push(list);
        Ok(())
    }

    fn add_names(&mut self, kind: ResultType, mut names: Vec<(&str, TenantId)>) {
        names.retain(|(name, _)| contains(name.as_bytes(), self.text.as_bytes()));
        names.sort_by_key(|&(name, _)| rank(self.text, name));
        let best = names.iter().take(RESULTS_MAX + 1);
        let list = best
            .map(|&(name, tenant)| self.found(kind, tenant, name))
            .collect();
        self.lists.push(list);
    }

    /// Searches the jobs, starting at `row`. Returns the row to resume from if the time limit was reached.
    fn jobs(&mut self, jobs: &Jobs, mut row: usize) -> Option<usize> {
        let homes = jobs.homes(self.scope);
        let until = Instant::now() + TIME_MAX;
        let rows = if homes.is_empty() { 0 } else { jobs.snapshot.rows() };

        let mut best = BTreeSet::new();
        while row < rows && Instant::now() < until {
            let mut keep = |home, id, state: job_core::State| {
                let found = (rank(self.text, id), home, state as usize);
                if best.len() <= RESULTS_MAX || best.last().is_some_and(|last| found < *last) {
                    best.insert(found);
                }
                if best.len() > RESULTS_MAX + 1 {
                    best.pop_last();
                }
            };
            jobs.snapshot
                .find(row..row + ROWS_AT_ONCE, &homes, self.text, &mut keep);
            row += ROWS_AT_ONCE;
        }

        let list = best.into_iter().map(|((.., id), home, state)| SearchResult {
            queue: Some(jobs.queues[&home].name.to_string()),
            state: Some(job_state(job_core::State::ALL[state])),
            ..self.found(ResultType::Job, jobs.queues[&home].tenant, id)
        });
        let list = list.collect();
        self.lists.push(list);
        (row < rows).then_some(row)
    }

    /// Searches the messages, starting at slot `first`. Returns the slot to resume from if the search is incomplete.
    async fn messages(
        &mut self,
        broker: &Broker,
        prefix: &str,
        first: Slot,
    ) -> Result<Option<Slot>, AdminAnswer> {
        let is_wanted = |key: &QueueKey| self.sees(key);
        let found = broker
            .find_message(prefix, &is_wanted, first, (RESULTS_MAX + 1, TIME_MAX))
            .await;
        let found = found.map_err(|error| refused(&error))?;

        let list = found.messages.iter().map(|(key, sequence, id)| SearchResult {
            queue: Some(key.name.to_string()),
            sequence: Some(sequence.0),
            ..self.found(ResultType::Message, key.tenant, &id.to_string())
        });
        let list = list.collect();
        self.lists.push(list);
        Ok(found.next)
    }

    fn sees(&self, key: &QueueKey) -> bool {
        self.scope.has_account(key.tenant) && self.caller.sees_queue(key)
    }

    fn found(&self, kind: ResultType, tenant: TenantId, name: &str) -> SearchResult {
        SearchResult {
            kind: kind.into(),
            account: tenant.to_string(),
            tenant: name_of(&self.tenants, tenant),
            name: name.to_owned(),
            queue: None,
            sequence: None,
            state: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_short_id_of_a_list_is_searched_for_among_messages() {
        for text in ["5FEA7756", "5fea7756-0e", "5fea7756-0ea4-451a-a703-a558b933e274"] {
            assert_eq!(message_id_prefix(text), Some(text.to_ascii_lowercase()));
        }
        for text in [
            "5fea775",
            "5fea77560e",
            "exports-1",
            "5fea7756-0ea4-451a-a703-a558b933e274a",
        ] {
            assert_eq!(message_id_prefix(text), None, "{text}");
        }
    }

    #[test]
    fn the_cursors_of_all_partitions_are_one_text() {
        let all = [
            (PartitionId(0), (Some(7), None)),
            (PartitionId(12), (None, Some(Slot(3)))),
        ];
        let text = all
            .map(|(partition, next)| cursor_text(partition, next).unwrap())
            .join("_");
        assert_eq!(text, "7-_12.-3");
        assert_eq!(cursors(&text).unwrap(), all);
        assert_eq!(cursor_text(PartitionId(1), (None, None)), None);
        assert!(
            ["7", "x.1-2", "1-2_", "1-x"]
                .iter()
                .all(|text| cursors(text).is_err())
        );
    }
}
