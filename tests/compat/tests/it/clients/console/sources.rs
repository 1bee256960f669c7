//! Checks of the console's sources that need Node.js: its types, its translations and the logic of its forms.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, ensure};
use harness::cluster::LIMIT;
use harness::{Scratch, Server, installed, repository, run_to_end};

#[test]
fn the_types_of_the_console_follow_the_reference() -> Result<()> {
    // From a server, because another test may be rewriting `openapi.json`.
    let server = Server::dev()?;
    let scratch = Scratch::new("api-types")?;
    let description = scratch.path().join("openapi.json");
    fs::write(&description, server.get("/api/v1/openapi.json")?.body)?;
    let folder = repository().join("crates/api/console");
    let made = node(&[folder.join("api-types.mjs"), description])?;
    let path = folder.join("web/api.d.ts");
    // Writing the same bytes again would make cargo rebuild the server.
    if fs::read(&path)? != made {
        ensure!(
            std::env::var_os("UPDATE_REFERENCE").is_some(),
            "api.d.ts is out of date; run with UPDATE_REFERENCE=1"
        );
        fs::write(path, made)?;
    }
    Ok(())
}

#[test]
fn translations_have_the_placeholders_of_the_english_words() -> Result<()> {
    node(&[repository().join("crates/api/console/tests/words.mjs")]).map(drop)
}

#[test]
fn forms_keep_line_endings_and_repeat_no_action() -> Result<()> {
    node(&[repository().join("crates/api/console/tests/forms.mjs")]).map(drop)
}

/// Runs a script that must succeed, and returns what it printed.
fn node(arguments: &[PathBuf]) -> Result<Vec<u8>> {
    let program = installed("HOLDFAST_TEST_NODE")?;
    let output = run_to_end(Command::new(program).args(arguments), LIMIT)?;
    ensure!(
        output.status.success(),
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(output.stdout)
}
