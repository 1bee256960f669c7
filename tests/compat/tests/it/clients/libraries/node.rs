//! The tests in `clients/typescript/tests`, each file against a server of its own that requires keys.

use anyhow::Result;
use harness::{ACCESS_KEY_ID, Launch, Postgres, SECRET_ACCESS_KEY, Server, repository, run_script};

fn run(file: &str, more: &[(&str, String)]) -> Result<()> {
    let server = Server::start(Launch::with_keys())?;
    let variables = [
        ("HOLDFAST_ENDPOINT", server.sqs_url()),
        ("HOLDFAST_ACCESS_KEY_ID", ACCESS_KEY_ID.to_owned()),
        ("HOLDFAST_SECRET_ACCESS_KEY", SECRET_ACCESS_KEY.to_owned()),
    ];
    let script = format!("NODE_PATH=$HOLDFAST_TEST_NODE_MODULES node tests/{file}.test.mjs");
    let folder = repository().join("clients/typescript");
    run_script(&folder, &script, &[&variables[..], more].concat()).map(drop)
}

fn run_with_postgres(file: &str) -> Result<()> {
    let postgres = Postgres::start()?;
    let socket = postgres.socket_directory().display().to_string();
    let database = [("HOLDFAST_OUTBOX_DATABASE", postgres.url()), ("PGHOST", socket)];
    run(file, &database)
}

#[test]
fn the_client_makes_every_call() -> Result<()> {
    run("client", &[])
}

#[test]
fn handlers_end_as_documented() -> Result<()> {
    run("handlers", &[])
}

#[test]
fn the_worker_shares_its_slots() -> Result<()> {
    run("worker", &[])
}

#[test]
fn traces_and_outbox_rows_reach_the_handler() -> Result<()> {
    run_with_postgres("integrations")
}

#[test]
fn tasks_carry_their_payload_and_output_types() -> Result<()> {
    let check = r#""$HOLDFAST_TEST_NODE_MODULES/.bin/tsc" --ignoreConfig --noEmit --strict --skipDefaultLibCheck --module nodenext tests/tasks.mts"#;
    run_script(&repository().join("clients/typescript"), check, &[]).map(drop)
}

#[test]
fn a_blocked_event_loop_harms_no_other_job() -> Result<()> {
    run("blocking", &[])
}

#[test]
fn the_outbox_takes_the_transactions_of_common_drivers() -> Result<()> {
    run_with_postgres("drivers")
}

#[test]
fn declarations_hold() -> Result<()> {
    run("declarations", &[])
}

#[test]
fn the_declarations_match_the_library_and_the_server() -> Result<()> {
    run("surface", &[])
}

#[test]
fn groups_hooks_and_queue_control_work() -> Result<()> {
    run("tenants", &[])
}

#[test]
fn bundles_and_commonjs_projects_run() -> Result<()> {
    run("builds", &[])
}

#[test]
fn no_value_changes_silently() -> Result<()> {
    run("values", &[])
}

#[test]
fn workflows_survive_crashes_and_wait_without_a_worker() -> Result<()> {
    run("workflows", &[])
}

#[test]
fn each_folder_imports_only_those_before_it() -> Result<()> {
    let folder = repository().join("clients/typescript");
    run_script(&folder, "node tests/structure.test.mjs", &[]).map(drop)
}

#[test]
fn ordinary_code_in_a_workflow_is_correct() -> Result<()> {
    run("replay", &[])
}

#[test]
fn steps_retry_and_workflows_receive_and_undo() -> Result<()> {
    run("primitives", &[])
}
