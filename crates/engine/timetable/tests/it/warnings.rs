//! Warnings about timings that do not tick as they seem to.

use job_core::{Coverage, Rule, Timing};
use timetable::Warning;
use types::WallTime;

use crate::{at, cron, timing};

fn warning(expression: &str) -> Option<Warning> {
    Warning::detect(&timing(expression, "UTC"))
}

fn interval_warning(seconds: u32, zone: &str) -> Option<Warning> {
    Warning::detect(&Timing {
        rule: Rule::Every(seconds),
        timezone: zone.into(),
    })
}

fn ticks(expression: &str) -> Vec<WallTime> {
    let start = at("2026-01-01T00:00");
    cron(expression, "UTC")
        .upcoming(&Coverage::new(start), start)
        .take(70)
        .collect()
}

/// Checks that the warning suggests `intent`, and that it offers `kept` as a silent spelling of the same ticks.
#[track_caller]
fn check(expression: &str, intent: Option<&str>, kept: &str) {
    let message = warning(expression).expect(expression).to_string();

    match intent {
        Some(intent) => assert!(message.contains(intent), "{message}"),
        None => assert!(!message.contains("To tick"), "{message}"),
    }
    assert!(
        message.ends_with(&format!("To keep this meaning, write `{kept}`.")),
        "{message}"
    );
    assert_eq!(ticks(expression), ticks(kept), "{expression}");
    assert_eq!(warning(kept), None, "{kept}");
}

#[test]
fn a_step_past_the_end_of_its_range_gets_a_warning() {
    check("*/120 * * * *", Some("`0 */2 * * *`"), "0 * * * *");
    check("0-59/120 * * * *", Some("`0 */2 * * *`"), "0 * * * *");
    check("5/1440 * * * 1-5", Some("`5 0 * * 1-5`"), "5 * * * 1-5");
    check("*/90 * * * *", Some("`every_seconds`: 5400"), "0 * * * *");
    check("*/300 * * * *", Some("`every_seconds`: 18000"), "0 * * * *");
    check("0 */48 * * *", Some("`every_seconds`: 172800"), "0 0 * * *");
    check("0 0 */45 * *", Some("`every_seconds`: 3888000"), "0 0 1 * *");
    check("0 0 * * */14", Some("`every_seconds`: 1209600"), "0 0 * * 0");
    check("0 0 */60000 * *", None, "0 0 1 * *");
    check("0 0 1 */24 *", None, "0 0 1 1 *");
    check("0 9-17/12 * * *", None, "0 9 * * *");
    check("*/120,30 * * * *", None, "0,30 * * * *");
    check("0 0 1-7 * +mon/14", None, "0 0 1-7 * +1");
}

#[test]
fn a_step_as_large_as_its_field_gets_the_plain_spelling() {
    check("*/60 * * * *", None, "0 * * * *");
    check("0 */24 * * *", None, "0 0 * * *");
    check("0 0 1 */12 *", None, "0 0 1 1 *");
    check("0 0 * * */7", None, "0 0 * * 0");
}

#[test]
fn a_step_with_uneven_gaps_gets_a_warning() {
    check("*/45 * * * *", Some("`every_seconds`: 2700"), "0-59/45 * * * *");
    check("*/45 9-17 * * *", Some("divides 60"), "0-59/45 9-17 * * *");
    check("35/15 * * * *", Some("`5/15 * * * *`"), "35-59/15 * * * *");
    check("0 */5 * * *", Some("`every_seconds`: 18000"), "0 0-23/5 * * *");
    check("0 6 */7 * *", Some("`0 6 * * sun`"), "0 6 1-31/7 * *");
    check("0 0 */2 * *", Some("`every_seconds`: 172800"), "0 0 1-31/2 * *");
    check("0 0 1 jan/5 *", Some("divides 12"), "0 0 1 1-12/5 *");
    check("0 0 * * */2", Some("`every_seconds`: 172800"), "0 0 * * 0-6/2");
}

#[test]
fn every_minute_of_a_single_hour_gets_a_warning() {
    check("* 3 * * *", Some("`0 3 * * *`"), "0-59 3 * * *");
    check("* */2 * * *", Some("`0 */2 * * *`"), "0-59 */2 * * *");
}

#[test]
fn a_day_that_some_months_lack_gets_a_warning() {
    check("0 0 31 * *", Some("`0 0 L * *`"), "0 0 31 1-12 *");
}

#[test]
fn ambiguous_days_are_reported_once_beside_other_surprises() {
    let found = warning("*/45 0 */2 * mon").unwrap();

    assert!(found.ambiguity.is_some());
    assert_eq!(found.advice.len(), 1, "{found}");
    assert!(found.advice[0].contains("`*/45`"), "{found}");
}

#[test]
fn ordinary_expressions_get_no_warning() {
    for expression in [
        "@daily",
        "* * * * *",
        "*/1 */1 */1 */1 */1",
        "*/5 * * * *",
        "*/30 9-17 * * mon-fri",
        "5/15 * * * *",
        "10-50/20 * * * *",
        "*/20,45 * * * *",
        "* 9-17 * * *",
        "0 */6 * * *",
        "0 1/2 * * *",
        "0 0 1/1 * ?",
        "0 0 1 */3 *",
        "0 0 1 feb/6 *",
        "0 0 * * mon-sun/2",
        "0 0 * * fri#2",
        "0 0 L * *",
        "0 0 28 * *",
        "0 0 31 12 *",
    ] {
        assert!(!ticks(expression).is_empty(), "{expression}");
        assert_eq!(warning(expression), None, "{expression}");
    }
}

#[test]
fn an_interval_gets_a_warning_if_its_time_zone_would_move_the_ticks() {
    for (seconds, zone, spelling) in [
        (86_400, "Asia/Tokyo", "`0 0 * * *`"),
        (86_400, "Europe/London", "`0 0 * * *`"),
        (604_800, "America/New_York", "`0 0 * * thu`"),
        (21_600, "Asia/Tokyo", "`0 */6 * * *`"),
        (3_600, "Asia/Kolkata", "`0 * * * *`"),
        (1_200, "Asia/Kolkata", "`*/20 * * * *`"),
        (172_800, "Asia/Tokyo", "lists the times"),
    ] {
        let message = interval_warning(seconds, zone).expect(zone).to_string();
        assert!(message.contains(spelling), "{message}");
    }

    for (seconds, zone) in [
        (86_400, "UTC"),
        (86_400, "Etc/UTC"),
        (300, "Asia/Tokyo"),
        (3_600, "Europe/Berlin"),
    ] {
        assert_eq!(interval_warning(seconds, zone), None, "{seconds} in {zone}");
    }
}

#[test]
fn a_warning_is_repeated_only_if_the_stored_timing_has_the_same_surprise() {
    let is_repeated = |new: &Timing, stored: &Timing| Warning::detect(new).unwrap().is_repeated(new, stored);
    let daily = |zone: &str| Timing {
        rule: Rule::Every(86_400),
        timezone: zone.into(),
    };
    let stored = timing("*/120 * * * *", "UTC");

    assert!(is_repeated(&stored, &stored));
    assert!(is_repeated(&timing("*/120 * * * *", "Asia/Tokyo"), &stored));
    assert!(!is_repeated(&timing("*/180 * * * *", "UTC"), &stored));
    assert!(is_repeated(&daily("Asia/Tokyo"), &daily("Asia/Tokyo")));
    assert!(!is_repeated(&daily("Asia/Tokyo"), &daily("UTC")));
    assert!(!is_repeated(&daily("Asia/Tokyo"), &daily("Europe/Berlin")));
}
