//! `jobs list`, and `jobs quarantine` without a queue. With an access key, the commands read one queue at a time. With
//! the operator token, they use the admin API.

use std::cmp::Reverse;
use std::num::NonZeroUsize;

use admin_model::jobs::{
    JobCriteria, JobSort, JobsQuery, ListJobs, ListQuarantine, ListedJob, QuarantineGroup, QuarantineQuery,
};
use admin_model::route::Nothing;
use clap::Args;
use rest_model::job::JobPage;
use rest_model::replay::Group;
use rest_model::routes::{self, Job, QueuePath, ShowQuarantine};
use rest_model::time::Time;
use serde_json::{Value, json};

use super::fields::merge;
use super::filter::{Filter, account, operator_options, uses_key};
use super::name::HasName;
use super::printed::{self, GroupRow, JobRow, Output};
use super::summary::waits_for;
use crate::connection::operator::Operator;
use crate::connection::request::{Answer, decode_rows, read_rows};
use crate::connection::session::{Session, SessionOptions, account_of, name_of};
use crate::display::shell::quote;
use crate::invocation::failure::{Failure, Kind};
use crate::invocation::queue_arg::queue_name;

/// The server's maximum number of jobs per response.
const PAGE: usize = 100;
/// The server's maximum number of quarantine groups per response.
const GROUPS_MAX: usize = 1_000;
/// Number of searched payloads after which `jobs list` stops and prints the `--after` option for continuing the search.
const SEARCHED_MAX: usize = 100_000;

#[derive(Debug, Args)]
pub(super) struct List {
    /// Only this queue [default: all queues that the access key or the operator token can see].
    queue: Option<String>,
    #[command(flatten)]
    filter: Filter,
    /// Only jobs whose ID starts with this text.
    #[arg(long)]
    prefix: Option<String>,
    /// Adds the start of each payload and error message; needs an operator token that can read bodies.
    #[arg(long)]
    show_inputs: bool,
    /// Continues a list, with the value that it printed. For one queue, this is a job ID.
    #[arg(long, value_name = "ID")]
    after: Option<String>,
    /// Maximum number of jobs.
    #[arg(long, value_name = "N", default_value = "100")]
    limit: NonZeroUsize,
}

impl List {
    pub(super) fn call(&self, session: &mut Session, common: &SessionOptions) -> Result<Output, Failure> {
        let continues_by_running_time = self
            .after
            .as_ref()
            .is_some_and(|after| after.starts_with(JobSort::CURSOR_PREFIX));
        if continues_by_running_time {
            return self.list_as_operator(session, common, Some(JobSort::LongestRunning));
        }

        // Only the admin API sorts by running time. If it fails or finds nothing, the lists below take over, and they
        // also report a missing queue. JSON output keeps its order, because scripts read it.
        let is_running = self.filter.state.as_deref() == Some("running");
        if is_running
            && self.after.is_none()
            && !common.json
            && !uses_key(session)
            && let Ok(output) = self.list_as_operator(session, common, Some(JobSort::LongestRunning))
            && output.has_jobs()
        {
            return Ok(output);
        }

        // The admin API filters by wait reason on the server. With only a key, the command filters the pages itself.
        let needs_operator = self.show_inputs
            || self.filter.needs_operator_to_list()
            || (self.filter.waiting_for.is_some() && !session.has_only_key());

        match (&self.queue, needs_operator) {
            (Some(queue), false) => {
                let queue = session.own_queue(queue)?;
                let page = self.fetch_for_queue(session, &queue, self.after.as_deref(), self.limit.get())?;
                let text = printed::list(&read_rows::<Job>(page.raw_rows("jobs"))?, &page);
                Ok(Output::new("jobs.list", text, page.document))
            }
            (None, false) if uses_key(session) => self.list_with_key(session),
            _ => self.list_as_operator(session, common, None),
        }
    }

    /// Fetches up to `limit` jobs of one queue, across several pages if needed. Returns the last page's response, with
    /// the jobs of all pages in its `document`.
    fn fetch_for_queue(
        &self,
        session: &mut Session,
        queue: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Answer<JobPage<'static>>, Failure> {
        let mut jobs = Vec::new();
        let mut query = rest_model::job::JobsQuery {
            state: self.filter.state.clone(),
            kind: self.filter.kind.clone(),
            group: self.filter.group.clone(),
            code: self.filter.code.clone(),
            payload_version: self.filter.payload_version,
            prefix: self.prefix.clone().unwrap_or_default(),
            after: after.unwrap_or_default().to_owned(),
            max: None,
        };
        let reason = self.filter.waiting_for.as_deref();

        loop {
            let missing = limit - jobs.len();
            query.max = Some(if reason.is_some() { PAGE } else { PAGE.min(missing) });
            let mut page = session.rest_fetch::<routes::ListJobs>(&QueuePath::new(queue), &query)?;

            let mut rows = read_rows::<Job>(page.raw_rows("jobs"))?;
            rows.retain(|job| reason.is_none_or(|reason| waits_for(job, reason)));
            if rows.len() > missing {
                rows.truncate(missing);
                page.reply.next = rows.last().map(|last| last.id.clone());
                page.document["next"] = json!(page.reply.next);
            }
            jobs.extend(rows.into_iter().map(|row| row.document));

            match &page.reply.next {
                Some(next) if jobs.len() < limit => query.after = next.to_string(),
                Some(_) | None => {
                    merge(&mut page.document, json!({ "jobs": jobs }));
                    return Ok(page);
                }
            }
        }
    }

    fn list_with_key(&self, session: &mut Session) -> Result<Output, Failure> {
        let (first, after) = self
            .after
            .as_deref()
            .unwrap_or("/")
            .split_once('/')
            .ok_or_else(|| {
                Failure::new(
                    Kind::Usage,
                    "cannot list jobs",
                    "without a queue, --after takes QUEUE/ID",
                    "pass the value that the last list printed",
                )
            })?;

        let mut urls = session.queue_urls("")?;
        let mut jobs = Vec::new();
        let limit = self.limit.get();
        urls.sort();
        let mut rows = Vec::new();
        let mut next = None;

        for url in urls.iter().filter(|url| name_of(url) >= first) {
            let queue = name_of(url);
            let page = self.fetch_for_queue(
                session,
                queue,
                (queue == first).then_some(after),
                (limit - jobs.len()).saturating_add(1),
            );
            let Some(page) = if_visible(page)? else { continue };

            for Answer { reply: job, document } in read_rows(page.raw_rows("jobs"))? {
                jobs.push(with_queue(document, url));
                rows.push(JobRow {
                    account: account_of(url).to_owned(),
                    job,
                    revealed: None,
                });
            }

            if jobs.len() > limit {
                jobs.truncate(limit);
                rows.truncate(limit);
                next = rows.last().map(|last| last.job.name().to_string());
                break;
            }
        }

        let text = printed::list_all(&rows, next.as_deref(), None);
        Ok(Output::new(
            "jobs.list_all",
            text,
            json!({ "jobs": jobs, "next": next }),
        ))
    }

    fn list_as_operator(
        &self,
        session: &mut Session,
        common: &SessionOptions,
        sort: Option<JobSort>,
    ) -> Result<Output, Failure> {
        let mut search = self.admin_query(account(session, common, self.queue.as_deref())?);
        search.sort = sort;
        let operator = Operator::open(&operator_options(common))?;

        let mut jobs = Vec::<Value>::new();
        let mut rows = Vec::new();
        let mut searched = 0;
        let mut last = loop {
            search.max = Some(PAGE.min(self.limit.get() - jobs.len()));
            let page = operator.fetch::<ListJobs>(&Nothing {}, &search)?;
            for (job, encoded) in decode_rows(&page.jobs)?.into_iter().zip(&page.jobs) {
                if job.row.id.starts_with(self.prefix.as_deref().unwrap_or_default()) {
                    jobs.push(json!(encoded));
                    rows.push(job_row(job));
                }
            }

            searched += page.searched.unwrap_or(0);
            if page.next.is_none() || jobs.len() >= self.limit.get() || searched >= SEARCHED_MAX {
                break page;
            }
            search.after = page.reply.next;
        };

        merge(&mut last.document, json!({ "jobs": jobs }));
        let searched = last.searched.map(|_| searched);
        if searched.is_some() {
            merge(&mut last.document, json!({ "searched": searched }));
        }

        let mut text = printed::list_all(&rows, last.next.as_deref(), searched);
        if self.filter.unread
            && let Some(JobRow { account, job, .. }) = rows.first()
        {
            let name = job.name().to_string();
            text += &format!(
                "to read the messages: holdfast jobs show {} --tenant {account} --payload\n",
                quote(&name)
            );
        }
        Ok(Output::new("jobs.list_all", text, last.document))
    }

    fn admin_query(&self, tenant: Option<String>) -> JobsQuery {
        let JobCriteria {
            queue,
            state,
            kind,
            group,
            schedule,
            unread,
            reason,
            payload_version,
            text,
            input,
            wait,
        } = self.filter.criteria(self.queue.as_deref().map(queue_name));
        JobsQuery {
            tenant,
            queue,
            state,
            kind,
            group,
            schedule,
            unread,
            reason,
            payload_version: payload_version.map(|version| version.to_string()),
            text: text.or_else(|| self.prefix.clone()).unwrap_or_default(),
            input,
            wait,
            reveal: self.show_inputs,
            after: self.after.clone(),
            ..JobsQuery::default()
        }
    }
}

fn job_row(ListedJob { row, revealed }: ListedJob) -> JobRow {
    let job = Job {
        id: row.id.into(),
        queue: row.queue.into(),
        state: row.state.to_string().into(),
        kind: row.kind.map(Into::into),
        group: row.group.map(Into::into),
        attempt: row.attempt,
        max_attempts: row.max_attempts,
        created: parse_time(row.created),
        error_code: row.error_code.map(Into::into),
        workflow: row.workflow,
        summary: Some(row.summary),
        ..Job::default()
    };
    JobRow {
        account: row.account,
        job,
        revealed,
    }
}

/// Parses a time of the admin API.
fn parse_time(text: String) -> Option<Time> {
    serde_json::from_value(Value::String(text)).ok()
}

/// Lists the groups of quarantined jobs in all queues, largest group first.
pub(super) fn quarantine(session: &mut Session, common: &SessionOptions) -> Result<Output, Failure> {
    if uses_key(session) {
        return quarantine_with_key(session);
    }
    let mut query = QuarantineQuery {
        tenant: common.account.tenant.clone(),
        max: Some(GROUPS_MAX),
        ..QuarantineQuery::default()
    };
    let operator = Operator::open(&operator_options(common))?;

    let mut groups = Vec::new();
    let mut documents = Vec::new();
    let mut answer = loop {
        let page = operator.fetch::<ListQuarantine>(&Nothing {}, &query)?;
        groups.extend(decode_rows(&page.groups)?);
        documents.extend(page.raw_rows("groups"));

        if page.next.is_none() {
            break page;
        }
        query.after = page.reply.next;
    };
    merge(&mut answer.document, json!({ "groups": documents }));

    let row = |group: QuarantineGroup| GroupRow {
        account: group.account,
        queue: group.queue,
        error_code: group.error_code,
        kind: group.kind,
        payload_version: group.payload_version,
        count: group.count,
        since: parse_time(group.since),
    };

    let rows: Vec<_> = groups.into_iter().map(row).collect();
    let text = printed::quarantine_all(&rows, answer.count, false);
    Ok(Output::new("jobs.quarantine_all", text, answer.document))
}

fn quarantine_with_key(session: &mut Session) -> Result<Output, Failure> {
    let mut groups = Vec::new();
    let mut count = 0;
    for url in session.queue_urls("")? {
        let path = QueuePath::new(name_of(&url));
        let page = session.rest_fetch::<ShowQuarantine>(&path, &Default::default());
        let Some(page) = if_visible(page)? else {
            continue;
        };

        count += page.count;
        for Answer {
            reply: group,
            mut document,
        } in read_rows::<Group<'_>>(page.raw_rows("groups"))?
        {
            // Copy `first` and `code` to `since` and `reason`, so that the JSON has the same field names as the admin
            // API's response.
            merge(
                &mut document,
                json!({ "since": group.first, "reason": group.code }),
            );

            let row = GroupRow {
                account: account_of(&url).to_owned(),
                queue: name_of(&url).to_owned(),
                error_code: group.error_code.map(String::from),
                kind: group.kind.map(String::from),
                payload_version: group.payload_version,
                count: group.count,
                since: Some(group.first),
            };
            groups.push((row, with_queue(document, &url)));
        }
    }

    groups.sort_by_key(|(row, _)| Reverse(row.count));
    let (rows, groups): (Vec<_>, Vec<_>) = groups.into_iter().unzip();

    let text = printed::quarantine_all(&rows, count, true);
    Ok(Output::new(
        "jobs.quarantine_all",
        text,
        json!({ "groups": groups, "count": count }),
    ))
}

/// Converts the response for one queue to `None` if the queue was just deleted or is outside the key's scopes.
fn if_visible<T>(answer: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match answer {
        Err(failure)
            if failure.is_denied() || (failure.kind == Kind::NotFound && !failure.is_unknown_path()) =>
        {
            Ok(None)
        }
        answer => answer.map(Some),
    }
}

/// Adds the account and queue name from the queue URL to a JSON row.
fn with_queue(mut row: Value, url: &str) -> Value {
    merge(
        &mut row,
        json!({ "account": account_of(url), "queue": name_of(url) }),
    );
    row
}
