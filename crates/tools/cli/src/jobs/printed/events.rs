//! Formats the timeline of a job.

use jiff::Timestamp;
use rest_model::routes::JobWithTimeline;
use rest_model::timeline::EventView;

use super::values::{attempt, cell, time};
use crate::display::output::counted;
use crate::display::terminal::blank;
use crate::display::time::exact;

pub(in crate::jobs) fn timeline(job: &JobWithTimeline) -> String {
    let mut head = format!(
        "{}  kind={} v{}  attempt {}",
        blank(&job.state),
        cell(job.kind.as_ref()),
        job.payload_version,
        attempt(job)
    );
    if let Some(result) = &job.result {
        head += &format!("  result={}", blank(&result.key));
    }

    let mut lines = vec![head];
    let mut before = None::<Timestamp>;
    let day = |time: Timestamp| time.strftime("%F").to_string();
    for event in job.timeline.iter().filter(|event| event.event != "ack_sent") {
        let at = time(Some(event.at));
        if before.map(day) != Some(day(at)) {
            lines.push(format!("{} UTC", day(at)));
        }

        let gap = before
            .replace(at)
            .map(|before| gap(at.as_millisecond() - before.as_millisecond()));
        let (name, details) = if event.event == "succeeded" {
            ("succeeded, ack_sent".to_owned(), "one commit".to_owned())
        } else {
            (blank(&event.event), details(event))
        };
        lines.push(format!(
            "{} {:>9}   {name:<21}{details}",
            at.strftime("%T%.3f"),
            gap.unwrap_or_default()
        ));
    }

    if job.events_left_out != 0 {
        lines.push(format!(
            "{} in the middle not kept",
            counted(job.events_left_out, "event")
        ));
    }
    if job.repetitions != 0 {
        let last = time(job.last_repetition).strftime("%F %T");
        lines.push(format!(
            "repeated {}, last {last}: duplicate_suppressed",
            counted(job.repetitions, "time")
        ));
    }
    if job.late_calls != 0 {
        lines.push(format!("late calls: {}", job.late_calls));
    }

    lines
        .iter()
        .map(|line| format!("{}\n", line.trim_end()))
        .collect()
}

fn details(event: &EventView<'_>) -> String {
    let seconds = || exact(event.seconds.unwrap_or(0));
    match (&*event.event, event.code.as_deref()) {
        ("retry_scheduled", Some("step")) => format!("of a step, in {}", seconds()),
        ("wait_started", Some("time")) => format!("sleeps for {}", seconds()),
        ("wait_started", Some("signal")) => format!("for a signal, at most {}", seconds()),
        ("wait_started", Some("children")) => format!("for its children, at most {}", seconds()),
        ("wait_started", Some("room")) => "for room in a quota, memory or the disk".to_owned(),
        ("wait_started", Some("message")) => format!("for a message, at most {}", seconds()),
        ("wait_started", Some("retry")) => format!("for the retry of a step, in {}", seconds()),
        ("wait_started", Some("select")) => format!("for a signal or a message, at most {}", seconds()),
        ("wait_ended", Some("select")) => "a signal or a message arrived".to_owned(),
        ("wait_ended", Some("message")) => "a message arrived".to_owned(),
        ("wait_ended", Some("retry")) => "the retry of a step is due".to_owned(),
        ("wait_ended", Some("room")) => "there may be room".to_owned(),
        ("wait_ended", Some("signal")) => "the signal arrived".to_owned(),
        ("wait_ended", Some("children")) => "no child is open".to_owned(),
        ("wait_ended", Some("timed_out")) => match event.wait.as_deref() {
            Some("sleep") => "the sleep is over".to_owned(),
            Some(wait @ ("signal" | "message")) => format!("the time is over, and no {wait} arrived"),
            Some("select") => "the time is over, and nothing arrived".to_owned(),
            Some("children") => "the time is over, and children are still open".to_owned(),
            Some(_) | None => "the time is over".to_owned(),
        },
        ("replaced", _) => "a later submission set the payload and the start time".to_owned(),
        ("on_failure_due", Some(code)) => format!("waits for its failure hook: {}", blank(code)),
        ("on_failure_ran", _) => "the failure hook returned".to_owned(),
        ("on_failure_failed", Some(code)) => format!("the failure hook failed: {}", blank(code)),
        ("delivered", _) if event.attempt.is_none() => format!("for its failure hook  {}", fields_of(event)),
        _ => fields_of(event),
    }
}

fn fields_of(event: &EventView<'_>) -> String {
    let fields = [
        event.attempt.map(|attempt| format!("attempt {attempt}")),
        event.seconds.map(|seconds| format!("in {seconds} s")),
        event.epoch.map(|epoch| format!("replay {epoch}")),
        event.number.map(|number| format!("number {number}")),
        event.skipped.as_ref().map(|name| format!("skipped {name}")),
        event.added.as_ref().map(|name| format!("added {name}")),
        event.source.as_deref().map(str::to_owned),
        event.worker.as_deref().map(str::to_owned),
        event.code.as_deref().map(str::to_owned),
    ];
    blank(&fields.into_iter().flatten().collect::<Vec<_>>().join("  "))
}

fn gap(millis: i64) -> String {
    let (number, unit) = if millis < 10_000 {
        (millis, "ms")
    } else {
        coarse(millis / 1_000)
    };
    format!("+{number} {unit}")
}

/// Rounds a duration to the largest unit that fits into it at least twice.
fn coarse(seconds: i64) -> (i64, &'static str) {
    let mut units = [(86_400, "d"), (3_600, "h"), (60, "m")].into_iter();
    let (size, unit) = units.find(|(size, _)| seconds >= 2 * size).unwrap_or((1, "s"));
    ((seconds.max(0) + size / 2) / size, unit)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn a_timeline_has_a_line_for_each_event_and_each_new_day() {
        let job = json!({
            "state": "succeeded", "kind": "export", "payload_version": 3, "attempt": 1, "max_attempts": 10,
            "result": { "key": "a\u{1b}b" }, "events_left_out": 0, "repetitions": 0, "late_calls": 1,
            "timeline": [
                { "event": "job_created", "at": "2026-01-02T23:59:45.012Z", "source": "orders-db" },
                { "event": "delivered", "at": "2026-01-02T23:59:45.310Z", "attempt": 1, "worker": "worker-7" },
                { "event": "succeeded", "at": "2026-01-03T00:00:15.310Z" },
                { "event": "ack_sent", "at": "2026-01-03T00:00:15.310Z" },
            ],
        });
        let expected = "\
succeeded  kind=export v3  attempt 1 of 10  result=a b
2026-01-02 UTC
23:59:45.012             job_created          orders-db
23:59:45.310   +298 ms   delivered            attempt 1  worker-7
2026-01-03 UTC
00:00:15.310     +30 s   succeeded, ack_sent  one commit
late calls: 1
";
        assert_eq!(super::timeline(&serde_json::from_value(job).unwrap()), expected);
    }
}
