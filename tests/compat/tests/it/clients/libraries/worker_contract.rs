//! Runs the scenarios in `tests/contract` against every worker. The README there describes them.

use std::env;

use anyhow::Result;
use harness::{Scratch, in_parallel, repository, run_script};

const SUBJECTS: [&str; 6] = ["threads", "asyncio", "processes", "node", "rust", "command"];
/// No scenario with steps applies to a command, and pytest fails a run without tests.
const LIBRARIES: [&str; 5] = ["threads", "asyncio", "processes", "node", "rust"];

/// The subject that a short run leaves out. It is the slowest, and runs the code of `threads` in child processes, which
/// the library's own tests start too.
const LONG_SUBJECT: &str = "processes";

fn is_short_run() -> bool {
    env::var_os("HOLDFAST_TEST_SHORT").is_some()
}

/// Runs pytest once for each subject. They run side by side, because the scenarios mostly wait.
fn check(selection: &str) -> Result<()> {
    check_subjects(&SUBJECTS, selection)
}

/// Runs scenarios of workflows. A short run leaves out `threads`, which shares its replay with `asyncio`, and which the
/// generated programs still cover.
fn check_workflows(selection: &str) -> Result<()> {
    let mut subjects = LIBRARIES.to_vec();
    if is_short_run() {
        subjects.retain(|subject| *subject != "threads");
    }
    check_subjects(&subjects, selection)
}

fn check_subjects(subjects: &[&str], selection: &str) -> Result<()> {
    let mut subjects = subjects.to_vec();
    if is_short_run() {
        subjects.retain(|subject| *subject != LONG_SUBJECT);
    }

    in_parallel(&subjects, |subject| {
        let home = Scratch::new("contract")?;
        let script = format!(
            r#"export PYTHONPATH="$PWD/../../clients/python"
            "$HOLDFAST_TEST_PYTHON_JOBS" -m pytest -q -x --basetemp "$SCRATCH/runs" --subject {subject} {selection}"#
        );
        let variables = [
            ("SCRATCH", home.path().display().to_string()),
            (
                "CONTRACT_RUST_WORKER",
                env!("CARGO_BIN_EXE_contract_worker").to_owned(),
            ),
        ];
        run_script(&repository().join("tests/contract"), &script, &variables).map(drop)
    })
}

#[test]
fn a_sick_worker_harms_no_other_job() -> Result<()> {
    check("test_sick_workers.py")
}

#[test]
fn a_blocking_handler_harms_no_other_job() -> Result<()> {
    check("test_blocking_handlers.py")
}

#[test]
fn deploys_and_long_waits_end_no_job() -> Result<()> {
    check("test_deploys.py")
}

#[test]
fn what_a_task_declares_holds() -> Result<()> {
    check("test_declarations.py")
}

#[test]
fn one_customer_harms_no_other() -> Result<()> {
    check("test_tenants.py")
}

#[test]
fn the_last_failure_reaches_its_hook() -> Result<()> {
    check_subjects(&LIBRARIES, "test_last_failure.py")
}

#[test]
fn workflows_record_steps_and_wait_without_a_worker() -> Result<()> {
    check_workflows("test_workflows.py")
}

#[test]
fn ordinary_code_is_correct_in_a_workflow() -> Result<()> {
    check_workflows(
        "workflows --ignore=workflows/test_{cancels,undos,children,inbox,retries,handovers,paths}.py",
    )
}

#[test]
fn workflows_retry_steps_receive_messages_and_undo() -> Result<()> {
    check_workflows("workflows/test_{cancels,undos,children,inbox,retries}.py")
}

#[test]
fn workflows_survive_a_deploy_or_report_it() -> Result<()> {
    check_workflows("workflows/test_{handovers,paths}.py")
}

#[test]
fn generated_workflows_agree_with_the_reference() -> Result<()> {
    let programs = if is_short_run() { 40 } else { 100 };
    let selection = format!("generated --programs={programs}");
    check_subjects(&["threads", "asyncio", "node", "rust"], &selection)
}

/// Selects by exclusion, so that a new file of scenarios runs without being named here.
#[test]
fn all_other_scenarios_hold() -> Result<()> {
    check(
        "--ignore=test_{sick_workers,blocking_handlers,deploys,declarations,tenants,last_failure,workflows}.py --ignore={workflows,generated}",
    )
}
