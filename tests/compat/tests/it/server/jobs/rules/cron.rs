//! Schedules through a change of the clocks, with misleading times, and under the test clock.

use std::fs;

use anyhow::{Result, ensure};
use harness::{Launch, Scratch, Server, Shell};
use serde_json::json;

use super::queue::{DAY, Queue};

#[test]
fn a_wildcard_ticks_through_the_repeated_hour() -> Result<()> {
    let queue = Queue::new()?;
    queue.advance_to("2060-10-31T00:31:00Z")?;

    let definition = json!({ "cron": "*/15 * * * *", "timezone": "Europe/Berlin", "missed": "all" });
    let schedule = queue.call("PUT /schedules/q/s", definition)?;
    let times = ["00:45", "01:00", "01:15", "01:30", "01:45"];
    let ticks = times.map(|time| format!("2060-10-31T{time}:00.000Z"));
    ensure!(schedule["next"] == json!(ticks), "{schedule}");

    queue.advance(3 * 3_600)?;
    for tick in ticks {
        ensure!(queue.claim()?["scheduled_at"] == tick);
    }
    Ok(())
}

#[test]
fn ambiguous_days_are_rejected_with_a_spelling_for_each_meaning() -> Result<()> {
    let queue = Queue::new()?;
    // A Thursday.
    queue.advance_to("2060-01-01T12:00:00Z")?;
    let put = |cron: &str| queue.call("PUT /schedules/q/s", json!({ "cron": cron }));

    for (cron, either, both, days) in [
        ("0 0 */1 * 1", "0 0 * * *", "0 0 * * 1", ["01-05", "01-12"]),
        ("0 0 1-7 * */7", "0 0 1-7 * 0", "0 0 1-7 * +0", ["01-04", "02-01"]),
    ] {
        let body = json!({ "cron": cron }).to_string();
        let error = queue.expect("PUT /schedules/q/s", &body, 400, &format!("`{either}`"))?;
        ensure!(error.contains(&format!("`{both}`")), "{error}");

        let same = put(either)?;
        ensure!(same["next"][0] == "2060-01-02T00:00:00.000Z", "{same}");

        let other = put(both)?;
        for (at, day) in days.iter().enumerate() {
            ensure!(
                other["next"][at] == format!("2060-{day}T00:00:00.000Z"),
                "{other}"
            );
        }
    }
    Ok(())
}

#[test]
fn a_step_beyond_its_field_and_an_ignored_time_zone_are_rejected_by_every_interface() -> Result<()> {
    let queue = Queue::new()?;
    let shell = Shell::of(&queue.0);
    let admin = queue.0.admin();
    let step = json!({ "cron": "*/120 * * * *" });
    let spelling = "`0 */2 * * *`";

    queue.expect("PUT /schedules/q/new", &step.to_string(), 400, spelling)?;
    shell.fails(
        "schedule set q/new --every 24h --timezone Asia/Tokyo",
        2,
        "`0 0 * * *`",
    )?;

    shell.done("schedule set q/s --cron @daily --timezone Asia/Tokyo")?;
    shell.fails("schedule edit q/s --every 24h", 2, "`0 0 * * *`")?;

    let mut definitions = admin.get("/definitions")?;
    definitions["schedules"][0]["settings"] = step.clone();
    for (request, body) in [
        ("PUT /tenants/000000000000/schedules/q/s", &step),
        ("PATCH /schedules/000000000000/q/s", &step),
        ("POST /definitions", &definitions),
    ] {
        let (status, error) = admin.try_call(request, body)?;
        ensure!(status == 400, "{request}: {status} {error}");
        ensure!(error.to_string().contains(spelling), "{request}: {error}");
    }

    let stored = queue.get("/schedules/q")?["schedules"].take();
    ensure!(stored[0]["cron"] == "@daily", "{stored}");
    ensure!(stored[1].is_null(), "{stored}");
    Ok(())
}

#[test]
fn a_server_does_not_start_with_a_new_declared_schedule_that_would_mislead() -> Result<()> {
    let folder = Scratch::new("job-rules")?;
    let path = folder.path().join("holdfast.toml");
    fs::write(
        &path,
        "[[schedule]]\nname = 's'\nqueue = 'q'\ncron = '*/120 * * * *'",
    )?;
    let path = path.to_string_lossy();
    let spelling = "`0 */2 * * *`";

    let mut server = Server::start_unready(Launch::dev().variable("HOLDFAST_CONFIG", &path))?;
    ensure!(!server.wait_for_exit()?.success());
    ensure!(server.logged(spelling), "{}", server.log_tail());

    let new = folder.path().join("data");
    let validate = [
        "config",
        "validate",
        "--dev",
        "--config",
        &path,
        "--data-dir",
        &new.to_string_lossy(),
    ];
    let printed = Shell::of(&server).exits(&validate, 2)?;
    ensure!(printed.contains(spelling), "{printed}");
    Ok(())
}

#[test]
fn a_schedule_ticks_when_a_test_advances_the_clock() -> Result<()> {
    let queue = Queue::new()?;
    let schedule = queue.call("PUT /schedules/q/s", json!({ "cron": "@daily" }))?;
    queue.advance(2 * DAY)?;
    let job = queue.claim()?;
    ensure!(job["schedule"] == "s" && job["scheduled_at"].is_string(), "{job}");
    ensure!(queue.get("/schedules/q/s")?["next"][0].as_str() > schedule["next"][1].as_str());
    Ok(())
}

#[test]
fn an_advance_before_a_schedule_begins_or_during_its_pause_gives_no_tick() -> Result<()> {
    let queue = Queue::new()?;
    let ticks_next_at = |time: &str| {
        queue.advance(DAY)?;
        let job = queue.report(&queue.claim()?, "succeed", json!({}))?;
        ensure!(
            job["scheduled_at"] == format!("2060-01-{time}:00:00.000Z"),
            "{job}"
        );
        Ok(())
    };
    queue.advance_to("2060-01-01T12:00:00Z")?;
    queue.run("schedule set q/s --cron @daily --missed all")?;
    ticks_next_at("02T00")?;
    queue.run("schedule pause q/s")?;
    queue.advance(3 * DAY)?;
    queue.run("schedule resume q/s")?;
    ticks_next_at("06T00")?;
    queue.call(
        "PUT /schedules/q/s",
        json!({ "cron": "0 6 * * *", "missed": "all" }),
    )?;
    ticks_next_at("07T06")?;
    ensure!(queue.get("/schedules/q/s")?["skipped"] == 0);
    Ok(())
}
