//! The Python and Node libraries of the latest release pass their own tests against this server. `job_clients.rs` runs their
//! workers too.

use anyhow::Result;
use harness::release::Version;
use harness::{ACCESS_KEY_ID, Launch, SECRET_ACCESS_KEY, Scratch, Server, repository, run_script};

/// Unpacks the folder `clients` of the latest release into a new directory.
pub(crate) fn unpack() -> Result<Scratch> {
    let fixture = Version::latest_fixture(&repository().join("tests/releases"), |_| true)?;
    let archive = fixture.join("libraries.tar.gz");

    let home = Scratch::new("released")?;
    run_script(
        home.path(),
        r#"tar -xzf "$ARCHIVE""#,
        &[("ARCHIVE", archive.display().to_string())],
    )?;
    Ok(home)
}

#[test]
fn released_python_libraries_pass_their_tests() -> Result<()> {
    let home = unpack()?;
    // Two known differences, which the changelog lists. This server rejects an ambiguous schedule instead of warning. And
    // the released library leaves out `unique_until="ended"`, which is no longer the default.
    let script = r#"PYTHONPATH="$PWD" "$HOLDFAST_TEST_PYTHON_JOBS" -m pytest -q --tb=short tests/jobs/test_{client,worker}.py \
        -k "not the_servers_warning_about_a_schedule and not a_quarantined_job_blocks""#;
    run_script(&home.path().join("clients/python"), script, &[]).map(drop)
}

#[test]
fn released_node_libraries_pass_their_tests() -> Result<()> {
    let home = unpack()?;
    for file in ["client", "handlers"] {
        let server = Server::start(Launch::with_keys())?;
        let variables = [
            ("HOLDFAST_ENDPOINT", server.sqs_url()),
            ("HOLDFAST_ACCESS_KEY_ID", ACCESS_KEY_ID.to_owned()),
            ("HOLDFAST_SECRET_ACCESS_KEY", SECRET_ACCESS_KEY.to_owned()),
        ];
        // The skipped case expects the worker's timer to fire before the server's, which a busy machine does not
        // guarantee. Today's library has the same case without that race.
        let script = format!(
            "NODE_PATH=$HOLDFAST_TEST_NODE_MODULES node --test-skip-pattern='stopped by its own timeout' tests/{file}.test.mjs"
        );
        run_script(&home.path().join("clients/typescript"), &script, &variables)?;
    }
    Ok(())
}
