//! `holdfast jobs limits`: shows and changes how many jobs of a queue may run.

use clap::Args;
use rest_model::limits::{LimitsView, QueueLimits, RateLimit};
use rest_model::route::Nothing;
use rest_model::routes::{QueuePath, RemoveLimits, SetLimits, ShowLimits};
use serde_json::json;

use super::fields::merge;
use super::printed::Output;
use crate::connection::session::Session;
use crate::display::time::seconds;
use crate::invocation::failure::Failure;

const AFTER_HELP: &str = "\
Limits hold across all workers. Those that you do not name stay as they are, and `none` removes one.

Examples:
  holdfast jobs limits exports
  holdfast jobs limits exports --concurrency 10 --concurrency-per-group 1
  holdfast jobs limits exports --rate 100/m --concurrency none";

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
    /// Removes all limits.
    #[arg(long, conflicts_with_all = ["concurrency", "concurrency_per_group", "rate"])]
    clear: bool,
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
        } else if self.concurrency.is_some() || self.concurrency_per_group.is_some() || self.rate.is_some() {
            let present = session.rest_fetch::<ShowLimits>(&path, &Nothing {})?.limits;
            let present_rate = present.rate.map(|rate| RateLimit {
                jobs: rate.jobs,
                per_seconds: rate.per_seconds.into(),
            });
            let wanted = QueueLimits {
                concurrency: self.concurrency.map_or(present.concurrency, |change| change.0),
                concurrency_per_group: self
                    .concurrency_per_group
                    .map_or(present.concurrency_per_group, |change| change.0),
                rate: self.rate.map_or(present_rate, |change| change.0),
                rate_per_group: present.rate_per_group.map(|rate| RateLimit {
                    jobs: rate.jobs,
                    per_seconds: rate.per_seconds.into(),
                }),
                quarantine_seconds: present.quarantine_seconds.map(Into::into),
            };
            session.rest_send::<SetLimits>(&path, &Nothing {}, &wanted)?;
        }

        let mut limits = session.rest_fetch::<ShowLimits>(&path, &Nothing {})?;
        merge(&mut limits.document, json!({ "queue": queue }));
        Ok(Output::from_response("jobs.limits", limits, printed))
    }
}

fn printed(LimitsView { limits, running, .. }: &LimitsView<'_>) -> String {
    let count = |limit: Option<u32>| limit.map(|count| count.to_string());
    let rate = limits
        .rate
        .map(|rate| format!("{}/{}s", rate.jobs, rate.per_seconds));
    let lines = [
        ("concurrency", count(limits.concurrency)),
        ("concurrency per group", count(limits.concurrency_per_group)),
        ("rate", rate),
        ("running", Some(running.to_string())),
    ];
    lines
        .map(|(name, value)| format!("{name:<23}{}\n", value.as_deref().unwrap_or(NONE)))
        .concat()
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
