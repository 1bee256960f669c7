//! The Python job library's own suite, in `clients/python/tests/jobs`. Each run starts a real server through `holdfast.testing`.

use anyhow::Result;
use harness::{Postgres, repository, run_script};

fn pytest(files: &str, variables: &[(&str, String)]) -> Result<()> {
    let script = format!(
        r#"export PYTHONPATH="$PWD"
        "${{HOLDFAST_TEST_PYTHON_JOBS:?run cargo xtask test}}" -m pytest -q -p no:cacheprovider --tb=short tests/jobs/{files}"#
    );
    run_script(&repository().join("clients/python"), &script, variables).map(drop)
}

#[test]
fn clients_make_every_call_and_carry_traces() -> Result<()> {
    pytest("test_{client,tracing}.py", &[])
}

#[test]
fn an_application_declares_tasks_and_controls_its_queues() -> Result<()> {
    pytest("test_{tasks,queue_control,groups}.py", &[])
}

#[test]
fn the_example_for_many_customers_survives_kills() -> Result<()> {
    pytest("test_tenants_example.py", &[])
}

#[test]
fn workers_claim_run_and_report_jobs() -> Result<()> {
    pytest("test_worker.py", &[])
}

#[test]
fn stopped_handlers_free_their_slots() -> Result<()> {
    pytest("test_stopping.py", &[])
}

#[test]
fn handlers_run_in_child_processes() -> Result<()> {
    pytest("test_processes.py", &[])
}

#[test]
fn values_arrive_as_they_were_meant() -> Result<()> {
    pytest("test_{values,loose_programs,deferred_annotations}.py", &[])
}

#[test]
fn a_blocked_loop_costs_other_jobs_nothing() -> Result<()> {
    pytest("test_{blocked_loop,backlog,limiters}.py", &[])
}

#[test]
fn the_command_loads_projects_and_clients_follow_the_fixture() -> Result<()> {
    pytest("test_{command,following,structure}.py", &[])
}

#[test]
fn workflows_run_on_a_server_and_under_run_twice() -> Result<()> {
    pytest("test_{workflows,rehearsal,replay,records,conversations}.py", &[])
}

#[test]
fn python_workflows_undo_their_steps_and_leave_their_handlers() -> Result<()> {
    pytest("test_{undos,leaving}.py", &[])
}

#[test]
fn cached_parts_and_direct_requests_change_no_result() -> Result<()> {
    pytest("test_{cached_parts,shortcut}.py", &[])
}

#[test]
fn enqueue_joins_the_callers_transaction() -> Result<()> {
    let postgres = Postgres::start()?;
    pytest("test_outbox.py", &[("HOLDFAST_TEST_DATABASE", postgres.url())])
}
