//! A replay accepts a changed path only on request, and a 0.4.0 library can still report one.

use anyhow::{Result, ensure};
use harness::{Server, Shell};
use serde_json::json;

use super::caller::{Caller, check_equal, says, step};

#[test]
fn a_reported_change_has_one_event() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let claim = caller.start("flows/a")?;
    claim.add(&[step("charge", 1)])?;

    let change = json!({ "skipped": "charge", "added": "pay" });
    claim.tell("parts", json!({ "path_changed": change }))?;
    claim.tell(
        "parts",
        json!({ "parts": [step("pay", 1)], "path_changed": change }),
    )?;

    let timeline = Shell::of(&server).done("jobs timeline flows/a")?;
    ensure!(timeline.matches("path_changed").count() == 1, "{timeline}");
    says(&timeline, &["charge", "pay"])
}

#[test]
fn each_form_of_replay_accepts_a_changed_path_only_with_the_option() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let shell = Shell::of(&server);
    let mut claim = caller.start("flows/a")?;

    for (number, jobs) in ["flows/a", "flows/a --children", "flows", "--all"]
        .into_iter()
        .enumerate()
    {
        for (option, expected) in [("", json!(null)), ("--accept-path", json!(true))] {
            claim.add(&[step(&format!("step-{number}{option}"), 1)])?;
            claim.tell("fail", json!({ "class": "permanent", "code": "diverged" }))?;
            shell.done(&format!("jobs replay {jobs} {option} --yes"))?;

            claim = caller.claim("flows/a")?;
            check_equal(&claim.job["accepts_divergence"], &expected)?;
        }
    }

    let both = json!({ "accept_path": true, "fresh": true });
    caller.refused(
        "POST /jobs/flows/a/replay",
        &both,
        "400 invalid",
        "cannot be combined",
    )
}
