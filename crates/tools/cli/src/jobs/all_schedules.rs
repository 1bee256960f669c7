//! `holdfast schedule list` without a queue.

use admin_model::route::Nothing;
use admin_model::schedules::{ListAllSchedules, OverdueRun, ScheduleRow, SchedulesQuery};
use serde_json::json;

use super::fields::merge;
use crate::connection::operator::{Operator, OperatorOptions};
use crate::connection::outage;
use crate::connection::request::Answer;
use crate::connection::session::{Session, account_of, name_of};
use crate::display::output::or_dash;
use crate::display::table::Table;
use crate::display::terminal::blank;
use crate::display::time::exact;
use crate::invocation::failure::{Failure, Kind};
use crate::queues::schedules::fetch_for_queue;

/// The server's maximum number of schedules per response.
const PAGE: usize = 100;

/// Returns the schedules of all accounts that the operator token can see, or of the selected account. Falls back to
/// listing one account queue by queue if there is no token.
pub(super) fn fetch(
    session: &mut Session,
    options: &OperatorOptions,
) -> Result<Answer<Vec<ScheduleRow>>, Failure> {
    let tenant = session.acting_operator().map(|(_, tenant)| tenant.to_owned());
    let failure = match across_accounts(options, tenant) {
        Ok(schedules) => return Ok(schedules),
        Err(failure) => failure,
    };

    // With an operator token, falling back to one account would hide the failure.
    if session.access.admin_token.is_some() {
        return Err(failure);
    }

    let mut schedules = Vec::new();
    for url in session.queue_urls("")? {
        let queue_schedules = match fetch_for_queue(session, name_of(&url)) {
            // The queue was deleted after it was listed.
            Err(failure) if failure.kind == Kind::NotFound && session.queue_url(&url).is_err() => continue,
            answer => answer?,
        };
        for mut schedule in queue_schedules {
            merge(&mut schedule, json!({ "account": account_of(&url) }));
            schedules.push(schedule);
        }
    }

    let Answer { reply, document } = Answer::read(schedules.into())?;
    Ok(Answer {
        reply,
        document: json!({ "schedules": document }),
    })
}

fn across_accounts(
    options: &OperatorOptions,
    tenant: Option<String>,
) -> Result<Answer<Vec<ScheduleRow>>, Failure> {
    let operator = Operator::open(options)?;
    let mut query = SchedulesQuery {
        tenant,
        max: Some(PAGE),
        ..SchedulesQuery::default()
    };

    let mut document = json!({});
    let mut schedules = Vec::new();
    let mut rows = Vec::new();

    loop {
        let page = operator.fetch::<ListAllSchedules>(&Nothing {}, &query)?;
        outage::carry_over(&page.document, &mut document);
        schedules.extend(page.raw_rows("schedules"));
        rows.extend(page.reply.schedules);

        query.after = page.reply.next;
        if query.after.is_none() {
            merge(&mut document, json!({ "schedules": schedules }));
            return Ok(Answer {
                reply: rows,
                document,
            });
        }
    }
}

pub(super) fn table(schedules: Vec<ScheduleRow>) -> String {
    if schedules.is_empty() {
        return "no schedules\n".to_owned();
    }

    let notes: String = schedules
        .iter()
        .filter_map(|row| Some(overdue_note(&row.queue, &row.name, row.overdue.as_ref()?)))
        .collect();

    let rows: Vec<_> = schedules.into_iter().map(cells).collect();
    let header = [
        "ACCOUNT", "QUEUE", "NAME", "TIMES", "KIND", "NEXT", "LAST", "RESULT",
    ];
    let table = Table::new(header, &rows)
        .optional(&["KIND", "LAST", "TIMES"])
        .text();
    format!("{table}{notes}")
}

fn cells(schedule: ScheduleRow) -> [String; 8] {
    let times = times(
        schedule.cron.as_deref(),
        schedule.every_seconds,
        &schedule.timezone,
    );
    let (last, result) = schedule.last.map(|last| (last.at, last.state)).unzip();
    [
        schedule.tenant.unwrap_or(schedule.account),
        schedule.queue,
        schedule.name,
        times,
        or_dash(schedule.kind),
        next_cell(&schedule.next, schedule.paused, schedule.overdue.as_ref()),
        or_dash(last),
        or_dash(result.flatten()),
    ]
}

pub(super) fn times(cron: Option<&str>, every_seconds: Option<u32>, timezone: &str) -> String {
    match cron {
        Some(cron) => format!("{cron} ({timezone})"),
        None => format!("every {}", exact(every_seconds.map_or(0, u64::from))),
    }
}

/// Returns the next run times, or `paused` or `never` if there are none.
pub(super) fn next_runs(next: &[String], is_paused: bool) -> Vec<String> {
    match next {
        [] if is_paused => vec!["paused".to_owned()],
        [] => vec!["never".to_owned()],
        times => times.to_vec(),
    }
}

/// Returns the cell for the column `NEXT` of a list.
pub(super) fn next_cell(next: &[String], is_paused: bool, overdue: Option<&OverdueRun>) -> String {
    match overdue {
        Some(_) => "overdue".to_owned(),
        None => next_runs(next, is_paused).swap_remove(0),
    }
}

/// Describes an overdue run, in words that can follow "overdue".
pub(super) fn overdue_reason(OverdueRun { at, cause }: &OverdueRun) -> String {
    match at {
        Some(at) => format!("since {at}, because {cause}"),
        None => format!("because {cause}"),
    }
}

/// Returns the line that explains an overdue run below a list.
pub(super) fn overdue_note(queue: &str, name: &str, overdue: &OverdueRun) -> String {
    let note = format!("{queue}/{name} is overdue {}", overdue_reason(overdue));
    format!("{}\n", blank(&note))
}
