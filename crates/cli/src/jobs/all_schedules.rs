//! `holdfast schedule list` without a queue.

use admin_model::schedules::ScheduleRow;
use client::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::connection::operator::{Operator, OperatorOptions, items, part};
use crate::connection::outage;
use crate::connection::session::{Session, account_of, name_of};
use crate::display::table::Table;
use crate::display::time::exact;
use crate::invocation::failure::{Failure, Kind};

/// Returns the schedules of all accounts that the operator token sees, or else those of the access key's account.
pub(super) fn fetch(session: &mut Session, options: &OperatorOptions) -> Result<Value, Failure> {
    let failure = match across_accounts(options, &session.tenant().unwrap_or_default()) {
        Ok(document) => return Ok(document),
        Err(failure) => failure,
    };
    // With a token, a shorter list would hide the failure. Only an older server, which lacks the route, is asked again.
    if session.access.admin_token.is_some() && !failure.is_unknown_path() {
        return Err(failure);
    }
    let mut schedules = Vec::new();
    for url in session.queue_urls("")? {
        let of_queue = match of_queue(session, name_of(&url)) {
            // The queue was deleted after it was listed.
            Err(failure) if failure.kind == Kind::NotFound && session.queue_url(&url).is_err() => continue,
            answer => answer?,
        };
        for mut schedule in of_queue {
            schedule["account"] = account_of(&url).into();
            schedules.push(schedule);
        }
    }
    Ok(json!({ "schedules": schedules }))
}

fn across_accounts(options: &OperatorOptions, tenant: &str) -> Result<Value, Failure> {
    let operator = Operator::open(options)?;
    let (mut document, mut schedules, mut after) = (json!({}), Vec::new(), String::new());
    loop {
        let page = operator.get(&format!("/schedules?max=100&tenant={tenant}&after={after}"))?;
        schedules.extend(items(&page, "schedules").cloned());
        outage::carry_over(&page, &mut document);
        let Some(next) = page["next"].as_str() else {
            document["schedules"] = schedules.into();
            return Ok(document);
        };
        after = part(next);
    }
}

/// Returns all pages of one queue's schedules.
pub(super) fn of_queue(session: &mut Session, queue: &str) -> Result<Vec<Value>, Failure> {
    let (mut schedules, mut query) = (Vec::new(), String::new());
    loop {
        let page = session.rest(Method::Get, &format!("/schedules/{}{query}", part(queue)))?;
        schedules.extend(items(&page, "schedules").cloned());
        match page["next"].as_str() {
            Some(after) => query = format!("?after={}", part(after)),
            None => return Ok(schedules),
        }
    }
}

pub(super) fn table(document: &Value) -> String {
    let schedules = match Vec::<ScheduleRow>::deserialize(&document["schedules"]) {
        Ok(schedules) if schedules.is_empty() => return "no schedules\n".to_owned(),
        Ok(schedules) => schedules,
        Err(error) => {
            return format!("cannot show this server's schedules as a table ({error}); use --json\n");
        }
    };
    let rows = Vec::from_iter(schedules.into_iter().map(cells));
    let header = [
        "ACCOUNT", "QUEUE", "NAME", "TIMES", "KIND", "NEXT", "LAST", "RESULT",
    ];
    Table::new(header, &rows)
        .optional(&["KIND", "LAST", "TIMES"])
        .text()
}

fn cells(schedule: ScheduleRow) -> [String; 8] {
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    let times = match schedule.cron {
        Some(cron) => format!("{cron} ({})", schedule.timezone),
        None => format!("every {}", exact(schedule.every_seconds.map_or(0, u64::from))),
    };
    let without_runs = if schedule.paused { "paused" } else { "never" };
    let (last, result) = schedule.last.map(|last| (last.at, last.state)).unzip();
    [
        schedule.tenant.unwrap_or(schedule.account),
        schedule.queue,
        schedule.name,
        times,
        or_dash(schedule.kind),
        schedule
            .next
            .first()
            .map_or(without_runs, String::as_str)
            .to_owned(),
        or_dash(last),
        or_dash(result.flatten()),
    ]
}
