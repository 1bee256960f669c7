//! `holdfast jobs limits`: shows and changes how many jobs of a queue may run, and how long quarantined jobs stay.

use clap::Args;
use rest_model::limits::{LimitsView, QueueLimits, RateLimit};
use rest_model::replay::QuarantineQuery;
use rest_model::route::Nothing;
use rest_model::routes::{QueuePath, RemoveLimits, SetLimits, ShowLimits, ShowQuarantine};
use serde_json::json;

use super::fields::merge;
use super::held_groups;
use super::printed::Output;
use crate::connection::control::if_unchanged;
use crate::connection::session::{Session, confirm};
use crate::display::output::counted;
use crate::display::time::{exact, seconds};
use crate::invocation::failure::Failure;

const AFTER_HELP: &str = "\
Limits hold across all workers. Those that you do not name stay as they are, and `none` removes one.

Examples:
  holdfast jobs limits exports
  holdfast jobs limits exports --concurrency 10 --concurrency-per-group 1
  holdfast jobs limits exports --rate 100/m --concurrency none
  holdfast jobs limits webhooks --rate-per-group 5/2s --quarantine 30d";

const NONE: &str = "none";

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Limits {
    /// The queue.
    queue: String,
    /// Maximum number of running jobs.
    #[arg(long, value_name = "N", value_parser = count)]
    concurrency: Option<Change<u32>>,
    /// Maximum number of running jobs per group.
    #[arg(long, value_name = "N", value_parser = count)]
    concurrency_per_group: Option<Change<u32>>,
    /// Rate limit for starting jobs, such as 100/m or 5/10s.
    #[arg(long, value_name = "N/PERIOD", value_parser = rate)]
    rate: Option<Change<RateLimit<u64>>>,
    /// Rate limit for starting the jobs of each group. Jobs without a group are exempt.
    #[arg(long, value_name = "N/PERIOD", value_parser = rate)]
    rate_per_group: Option<Change<RateLimit<u64>>>,
    /// Time after which a quarantined job is discarded, up to 400d.
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    quarantine: Option<Change<u64>>,
    /// Removes all limits.
    #[arg(long, conflicts_with_all = ["concurrency", "concurrency_per_group", "rate", "rate_per_group", "quarantine"])]
    clear: bool,
    /// Continues the list of held groups, with the value that it printed.
    #[arg(long, value_name = "CURSOR")]
    after: Option<String>,
    /// Skips the confirmation when a shorter --quarantine discards jobs.
    #[arg(long)]
    yes: bool,
}

/// The new value of a limit, or `None` to remove the limit.
#[derive(Debug, Clone, Copy)]
struct Change<T>(Option<T>);

impl Limits {
    pub(super) fn call(&self, session: &mut Session) -> Result<Output, Failure> {
        let queue = session.own_queue(&self.queue)?;
        let path = QueuePath::new(&queue);

        if self.clear {
            session.rest_fetch::<RemoveLimits>(&path, &Nothing {})?;
        } else if self.has_changes() {
            let present = session.rest_fetch::<ShowLimits>(&path, &Nothing {})?.limits;
            self.confirm_quarantine(session, &queue, present.quarantine_seconds)?;

            // The call replaces all limits, so it would erase a limit that somebody else has set since the read.
            let wanted = self.applied_to(present);
            if_unchanged(&json!(present), || {
                session.rest_send::<SetLimits>(&path, &Nothing {}, &wanted)
            })?;
        }

        let mut limits = session.rest_fetch::<ShowLimits>(&path, &Nothing {})?;
        merge(&mut limits.document, json!({ "queue": queue }));

        let mut text = printed(&limits);
        if let Some(held) = held_groups::fetch(session, &path, self.after.clone())? {
            text += &held_groups::printed(&held);
            merge(&mut limits.document, json!({ "held_groups": held.document }));
        }
        Ok(Output::new("jobs.limits", text, limits.document))
    }

    const fn has_changes(&self) -> bool {
        self.concurrency.is_some()
            || self.concurrency_per_group.is_some()
            || self.rate.is_some()
            || self.rate_per_group.is_some()
            || self.quarantine.is_some()
    }

    /// Returns the `present` limits with the changes that the options name.
    fn applied_to(&self, present: QueueLimits) -> QueueLimits<u64> {
        let widened = |rate: RateLimit| RateLimit {
            jobs: rate.jobs,
            per_seconds: rate.per_seconds.into(),
        };

        QueueLimits {
            concurrency: changed(present.concurrency, self.concurrency),
            concurrency_per_group: changed(present.concurrency_per_group, self.concurrency_per_group),
            rate: changed(present.rate.map(widened), self.rate),
            rate_per_group: changed(present.rate_per_group.map(widened), self.rate_per_group),
            quarantine_seconds: changed(present.quarantine_seconds.map(u64::from), self.quarantine),
        }
    }

    /// Prompts for confirmation if the queue has quarantined jobs, and would keep them for a shorter time.
    fn confirm_quarantine(
        &self,
        session: &mut Session,
        queue: &str,
        present: Option<u32>,
    ) -> Result<(), Failure> {
        let Some(Change(Some(wanted))) = self.quarantine else {
            return Ok(());
        };
        if present.is_some_and(|present| u64::from(present) <= wanted) {
            return Ok(());
        }

        let path = QueuePath::new(queue);
        let count = session
            .rest_fetch::<ShowQuarantine>(&path, &QuarantineQuery::default())?
            .count;
        if count == 0 {
            return Ok(());
        }

        let question = format!(
            "This will discard jobs of {queue} that have been quarantined for more than {} (it has {})",
            exact(wanted),
            counted(count, "quarantined job")
        );
        confirm(&question, self.yes)
    }
}

fn changed<T>(present: Option<T>, change: Option<Change<T>>) -> Option<T> {
    change.map_or(present, |change| change.0)
}

fn printed(LimitsView { limits, running, .. }: &LimitsView<'_>) -> String {
    let count = |limit: Option<u32>| limit.map(|count| count.to_string());
    let rate = |limit: Option<RateLimit>| limit.map(|rate| format!("{}/{}s", rate.jobs, rate.per_seconds));
    let lines = [
        ("concurrency", count(limits.concurrency)),
        ("concurrency per group", count(limits.concurrency_per_group)),
        ("rate", rate(limits.rate)),
        ("rate per group", rate(limits.rate_per_group)),
        (
            "quarantine",
            limits.quarantine_seconds.map(|seconds| exact(seconds.into())),
        ),
        ("running", Some(running.to_string())),
    ];
    lines
        .map(|(name, value)| format!("{name:<23}{}\n", value.as_deref().unwrap_or(NONE)))
        .concat()
}

fn duration(text: &str) -> Result<Change<u64>, String> {
    match text {
        NONE => Ok(Change(None)),
        _ => seconds(text).map(|seconds| Change(Some(seconds))),
    }
}

fn count(text: &str) -> Result<Change<u32>, &'static str> {
    match text {
        NONE => Ok(Change(None)),
        _ => text
            .parse::<u32>()
            .map(|count| Change(Some(count)))
            .or(Err("must be a number or none")),
    }
}

fn rate(text: &str) -> Result<Change<RateLimit<u64>>, &'static str> {
    let read = || {
        let (jobs, period) = text.split_once('/')?;
        let one = if period.starts_with(char::is_alphabetic) {
            "1"
        } else {
            ""
        };
        let per_seconds = seconds(&format!("{one}{period}")).ok()?;
        Some(Change(Some(RateLimit {
            jobs: jobs.parse().ok()?,
            per_seconds,
        })))
    };

    match text {
        NONE => Ok(Change(None)),
        _ => read().ok_or("must be a number and a period, such as 100/m or 5/10s, or none"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_has_a_period() {
        for (text, jobs, per_seconds) in [("100/m", 100, 60), ("5/10s", 5, 10), ("1/d", 1, 86_400)] {
            assert_eq!(
                rate(text).map(|change| json!(change.0)),
                Ok(json!({ "jobs": jobs, "per_seconds": per_seconds }))
            );
        }
        for text in ["100", "100/", "/s", "1/500ms", "-1/s"] {
            assert!(rate(text).is_err(), "{text}");
        }
    }
}
