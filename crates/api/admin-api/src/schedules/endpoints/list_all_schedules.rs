//! `GET /api/v1/schedules`: the schedules of all queues and accounts, page by page.

use std::sync::Arc;

pub(crate) use admin_model::schedules::ListAllSchedules;
use admin_model::schedules::{ScheduleList, ScheduleRow};
use broker::Broker;
use futures_util::future::join_all;
use job_core::{Word, contains};
use rest_api::RestApi;
use serde::{Deserialize, Serialize};
use types::QueueKey;

use crate::access::directory::Directory;
use crate::fanout::{Partitions, Question, numbers};
use crate::jobs::lists::{Scope, given, scope_of};
use crate::protocol::refusals::invalid;
use crate::protocol::request_context::RequestContext;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::schedules::detail::row;
use crate::state::resolver::Resolver;
use crate::state::schedule_index::ScheduleIndex;

const PAGE: usize = 50;
/// Maximum number of schedules in a page. Each row needs requests to the leader for the schedule's last job and
/// overdue run.
const PAGE_MAX: usize = 100;

/// A schedule's position in the list: its queue and its name.
type ListPosition = (QueueKey, Word);

/// A request for one page of a partition's schedules.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SchedulesQuestion {
    scope: Scope,
    queue: Option<String>,
    text: String,
    after: Option<ListPosition>,
    max: usize,
    max_age: Option<u32>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct SchedulesPart {
    rows: Vec<(ListPosition, ScheduleRow)>,
    /// Number of matching schedules that follow `after`, including those beyond this page.
    rest: usize,
    total: usize,
}

impl Endpoint for ListAllSchedules {
    const SUMMARY: &'static str = "Lists the schedules of all queues, with their next runs and last results";
    const ACCESS: Access = Access::Viewer;
    type Services = (Resolver, Partitions);

    async fn run(
        (resolver, partitions): &Self::Services,
        call: Call<Self>,
    ) -> Result<ScheduleList, AdminAnswer> {
        let context = &call.context;
        let query = call.query;
        let (tenant, queue) = resolver.queue_filter(&context.caller, query.tenant, query.queue)?;
        let question = SchedulesQuestion {
            scope: scope_of(resolver, &context.caller, tenant, None)?,
            queue: given(queue),
            text: query.text,
            after: given(query.after).as_deref().map(page_end).transpose()?,
            max: query.max.unwrap_or(PAGE).clamp(1, PAGE_MAX),
            max_age: query.max_age,
        };

        let gathered = partitions
            .gather(context, &question, question.scope.only())
            .await?
            .require_any()?;

        let mut all = SchedulesPart::default();
        for (_, part) in gathered.parts {
            all.rows.extend(part.rows);
            all.rest += part.rest;
            all.total += part.total;
        }

        all.rows.sort_by(|(one, _), (other, _)| one.cmp(other));
        all.rows.truncate(question.max);
        let last = if all.rest > question.max {
            all.rows.last()
        } else {
            None
        };

        Ok(ScheduleList {
            next: last.map(|((key, name), _)| format!("{key}/{name}")),
            schedules: all.rows.into_iter().map(|(_, row)| row).collect(),
            total: all.total,
            missing_partitions: numbers(&gathered.missing),
        })
    }
}

impl Question for SchedulesQuestion {
    const NAME: &'static str = "schedules";
    type Part = SchedulesPart;
    type Services = (ScheduleIndex, Broker, Arc<Directory>, RestApi);

    async fn answer(
        &self,
        (schedule_index, broker, directory, rest): &Self::Services,
        context: &RequestContext,
    ) -> Result<SchedulesPart, AdminAnswer> {
        let index = schedule_index.schedule_index(self.max_age).await?;
        let after = self.after.as_ref().map(|(key, name)| (key, name));
        let mut part = SchedulesPart::default();
        let mut page = Vec::new();

        for (key, schedule) in index.iter() {
            if !self.matches(key, &schedule.name) || !context.caller.sees_queue(key) {
                continue;
            }
            part.total += 1;
            if Some((key, &schedule.name)) <= after {
                continue;
            }
            part.rest += 1;
            if page.len() < self.max {
                let place = (key.clone(), schedule.name.clone());
                page.push(async move { (place, row(broker, directory, rest, key, schedule).await) });
            }
        }

        part.rows = join_all(page).await;
        Ok(part)
    }
}

impl SchedulesQuestion {
    fn matches(&self, key: &QueueKey, name: &str) -> bool {
        self.scope.has_account(key.tenant)
            && self.queue.as_ref().is_none_or(|queue| queue == key.name.as_str())
            && contains(name.as_bytes(), self.text.as_bytes())
    }
}

fn page_end(text: &str) -> Result<ListPosition, AdminAnswer> {
    let parse = || -> Option<ListPosition> {
        let (tenant, rest) = text.split_once('/')?;
        let (queue, name) = rest.rsplit_once('/')?;
        let key = QueueKey {
            tenant: tenant.parse().ok()?,
            name: queue.parse().ok()?,
        };
        Some((key, name.parse().ok()?))
    };
    parse().ok_or_else(|| {
        invalid(
            format!("after cannot be {text:?}"),
            "it must be ACCOUNT/QUEUE/NAME",
            "use `next` of the previous page",
        )
    })
}
