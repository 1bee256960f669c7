//! Formats a queue's outlook (health summary) and the age of its oldest message for table columns.

use std::time::Duration;

use admin_model::queues::{OutlookState, Queue, SubscriptionState};
use serde_json::Number;

use crate::display::quantity::grouped;
use crate::display::time::{age, duration};

/// Summarizes a queue's health in a few words, such as `no consumers`.
pub(crate) fn outlook(queue: &Queue) -> String {
    let outlook = &queue.outlook;
    let jobs = grouped(outlook.count.unwrap_or(0));
    match outlook.state.known() {
        Some(OutlookState::Locked) => "seal key missing".to_owned(),
        Some(OutlookState::Suspended) => "account suspended".to_owned(),
        Some(OutlookState::RestorePaused) => "schedules paused by a restore".to_owned(),
        Some(OutlookState::Unread) => "no consumers".to_owned(),
        Some(OutlookState::Undeleted) => "received, not deleted".to_owned(),
        Some(OutlookState::Blocked) => "group blocked".to_owned(),
        Some(OutlookState::CrashLoop) => "workers crashing".to_owned(),
        Some(OutlookState::Retrying) => format!("{jobs} retrying"),
        Some(OutlookState::Unsupported) => format!("{jobs} unsupported"),
        Some(OutlookState::Quarantine) => format!("{jobs} quarantined"),
        Some(OutlookState::Stalled) => "nothing finishes".to_owned(),
        Some(OutlookState::Snoozing) => format!("{jobs} keep snoozing"),
        Some(OutlookState::Behind) if let Some(seconds) = outlook.seconds => {
            format!("{} behind", duration(seconds))
        }
        Some(OutlookState::Attention)
            if let Some(state) = &queue.webhook_state
                && *state != SubscriptionState::Ok =>
        {
            format!("webhook {state}").replace('_', " ")
        }
        Some(OutlookState::Attention) => "needs attention".to_owned(),
        Some(OutlookState::Limited) => "at its limit".to_owned(),
        Some(OutlookState::KeepsUp) => "healthy".to_owned(),
        Some(OutlookState::Growing)
            if let Some(rate) = outlook.per_minute.as_ref().and_then(Number::as_f64) =>
        {
            format!("growing by {rate:.0}/min")
        }
        Some(OutlookState::Draining) if let Some(seconds) = outlook.seconds => {
            format!("empty in {}", duration(seconds))
        }
        Some(_) | None => outlook.state.to_string().replace('_', " "),
    }
}

/// Formats how long the oldest due message of a queue has waited.
pub(crate) fn oldest_due(queue: &Queue) -> String {
    seconds(queue.oldest_due_age_seconds)
}

pub(super) fn seconds(seconds: Option<f64>) -> String {
    let time = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    time.map_or_else(|| "-".to_owned(), |time| age(time.as_secs()))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn read(queue: Value) -> Queue {
        serde_json::from_value(queue).unwrap()
    }

    #[test]
    fn an_outlook_has_words() {
        for (queue, expected) in [
            (
                json!({ "outlook": { "state": "quarantine", "count": 85 } }),
                "85 quarantined",
            ),
            (
                json!({ "outlook": { "state": "of_a_later_server" } }),
                "of a later server",
            ),
            (json!({ "outlook": { "state": "keeps_up" } }), "healthy"),
            (
                json!({ "outlook": { "state": "growing", "per_minute": 11.6 } }),
                "growing by 12/min",
            ),
            (
                json!({ "outlook": { "state": "draining", "seconds": 250 } }),
                "empty in 4 min",
            ),
        ] {
            assert_eq!(outlook(&read(queue)), expected);
        }
    }

    #[test]
    fn a_job_that_is_not_due_has_no_age() {
        let queues = [
            json!({ "oldest_age_seconds": 40.0, "oldest_due_age_seconds": null }),
            json!({ "oldest_age_seconds": 40.0, "oldest_due_age_seconds": 2.5 }),
        ];
        assert_eq!(queues.map(read).each_ref().map(oldest_due), ["-", "2s"]);
    }
}
