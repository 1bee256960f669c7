//! The configuration file in the guide to schedules, and the libraries' pages that run from a clone.

use std::fs;

use anyhow::{Context, Result, ensure};
use harness::{Launch, Scratch, Server, repository, run_script};

use crate::fixtures::documents::{follow_guide, follow_with};

#[test]
fn a_server_stores_the_schedule_in_the_configuration_file_of_the_guide() -> Result<()> {
    let guide = fs::read_to_string(repository().join("docs/guides/schedules.md"))?;
    let block = guide
        .split_once("\n```toml\n")
        .and_then(|(_, rest)| rest.split_once("```"));
    let (configuration, _) = block.context("the guide has no configuration file")?;
    let scratch = Scratch::new("schedules")?;
    let file = scratch.path().join("schedules.toml");
    fs::write(&file, configuration)?;
    let server = Server::start(Launch::dev().argument(format!("--config={}", file.display())))?;

    let variables = [
        ("HOME", scratch.path().display().to_string()),
        ("HOLDFAST_ENDPOINT", server.sqs_url()),
    ];
    let printed = run_script(scratch.path(), "holdfast schedule list maintenance", &variables)?;
    ensure!(printed.contains("@daily"), "{printed}");
    Ok(())
}

#[test]
fn the_first_worker_in_rust_works_as_written() -> Result<()> {
    // The example is built already.
    let prelude = "cargo() { exec export-worker; }";
    follow_guide(
        "crates/holdfast-worker/README.md",
        prelude,
        &["total: 1 succeeded"],
    )
}

#[test]
fn the_worker_in_node_works_with_the_library_of_a_clone() -> Result<()> {
    const README: &str = "clients/typescript/README.md";
    const PACKAGE: &str = "./clients/typescript";
    let page = fs::read_to_string(repository().join(README))?;
    ensure!(
        page.contains(&format!("npm install {PACKAGE}")),
        "the README should say how to install from a clone"
    );
    let server = Server::dev()?;
    // `node_modules` is a link to the packages that all tests share, which npm must leave alone.
    let prelude = format!(
        "rm node_modules\nnpm install --prefix . {PACKAGE}\nnpx --no holdfast serve --help\nexport HOLDFAST_ENDPOINT={}",
        server.sqs_url()
    );
    let expected = ["--dev", "exports/export-72 is succeeded", "sales,42"];
    follow_with(README, Some("One effect"), &prelude, &expected)
}
