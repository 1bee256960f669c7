//! The SDKs of other languages, run as programs.
//!
//! `cargo xtask test` installs the SDKs and passes their paths in environment variables. This module installs and
//! downloads nothing.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};

use crate::needs::installed;
use crate::process::run_to_end;
use crate::server::{Server, holdfast};

/// Timeout for a client program, which expires before nextest kills the test. The longest script needs about 90 s.
pub const RUN_LIMIT: Duration = Duration::from_secs(200);

/// One installed SDK.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Client {
    /// The current boto3, which uses the JSON protocol.
    Boto3Json,
    /// boto3 1.28.62, one of the last versions that use the Query protocol.
    Boto3Query,
    /// Celery and dramatiq, on the current boto3.
    PythonWorkers,
    /// `@aws-sdk/client-sqs` and `sqs-consumer` on Node.
    JavaScript,
}

impl Client {
    fn command(self) -> Result<Command> {
        match self {
            Self::Boto3Json => Ok(Command::new(installed("HOLDFAST_TEST_PYTHON")?)),
            Self::Boto3Query => Ok(Command::new(installed("HOLDFAST_TEST_PYTHON_QUERY")?)),
            Self::PythonWorkers => Ok(Command::new(installed("HOLDFAST_TEST_PYTHON_WORKERS")?)),
            Self::JavaScript => {
                let mut command = Command::new(installed("HOLDFAST_TEST_NODE")?);
                command.env("NODE_PATH", installed("HOLDFAST_TEST_NODE_MODULES")?);
                Ok(command)
            }
        }
    }
}

/// Runs a script from `tests/compat/clients` against `server`, and fails unless the script succeeds.
pub fn run_client(client: Client, script: &str, server: &Server, arguments: &[&str]) -> Result<()> {
    let mut command = client.command()?;
    command
        .arg(folder().join(script))
        .arg(server.sqs_url())
        .arg(server.control_url())
        .args(arguments);
    without_aws_settings(&mut command);
    succeed(&mut command, server)
}

/// Checks the deployment manifests in `deploy` against the options reference at `reference`.
pub fn check_manifests(deploy: &Path, reference: &Path) -> Result<()> {
    installed("HOLDFAST_TEST_PROMTOOL")?;
    let mut command = Client::PythonWorkers.command()?;
    command
        .arg(folder().join("manifests.py"))
        .arg(deploy)
        .arg(reference);

    let output = run_to_end(&mut command, RUN_LIMIT)?;
    let text = [output.stdout, output.stderr].concat();
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&text));
    Ok(())
}

/// Runs one `aws sqs` command against `server`, and returns the standard output.
pub fn aws_cli(server: &Server, arguments: &[&str]) -> Result<String> {
    let mut command = Command::new(installed("HOLDFAST_TEST_AWS")?);
    without_aws_settings(&mut command);
    // Version 1 of the CLI ignores AWS_ENDPOINT_URL for SQS and would call the real service.
    command.args([
        "--endpoint-url",
        &server.sqs_url(),
        "--region",
        "us-east-1",
        "--output",
        "json",
        "sqs",
    ]);

    command
        .args(arguments)
        .env("AWS_ACCESS_KEY_ID", "test")
        .env("AWS_SECRET_ACCESS_KEY", "test");
    let output = run_to_end(&mut command, RUN_LIMIT)?;
    ensure!(
        output.status.success(),
        "aws sqs {arguments:?} ended with {}:\n{}\n{}",
        output.status,
        String::from_utf8_lossy(&output.stderr),
        server.log_tail()
    );
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Runs commands from the documentation in one shell, with the required tools on `PATH`, and returns the output.
/// Background jobs are killed when the shell exits.
pub fn run_script(folder: &Path, script: &str, variables: &[(&str, String)]) -> Result<String> {
    run_script_within(folder, script, variables, RUN_LIMIT)
}

/// Runs a script like [`run_script`], with a custom timeout. A timeout above [`RUN_LIMIT`] also needs a longer timeout
/// in `.config/nextest.toml`.
pub fn run_script_within(
    folder: &Path,
    script: &str,
    variables: &[(&str, String)],
    limit: Duration,
) -> Result<String> {
    // Record each tool that the script mentions as a requirement of the test.
    let words = script.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    for variable in words.filter(|word| word.starts_with("HOLDFAST_TEST_")) {
        installed(variable)?;
    }
    installed("HOLDFAST_TEST_CURL")?;

    let server = holdfast()?;
    let installed = [
        installed("HOLDFAST_TEST_AWS")?,
        installed("HOLDFAST_TEST_NODE")?,
        server.get_program().into(),
    ];
    let own = installed.iter().filter_map(|program| program.parent());
    let others = env::var_os("PATH").unwrap_or_default();
    let path = env::join_paths(own.map(Path::to_path_buf).chain(env::split_paths(&others)))?;

    let mut command = Command::new("bash");
    without_aws_settings(&mut command);
    command
        .current_dir(folder)
        .env("PATH", path)
        .envs(variables.iter().map(|(name, value)| (*name, value)));
    command.args([
        "-ec",
        &format!("trap 'kill -9 $(jobs -p) 2> /dev/null || true' EXIT\n{script}"),
    ]);

    let output = run_to_end(&mut command, limit)?;
    let printed = String::from_utf8([output.stdout, output.stderr].concat())?;
    ensure!(
        output.status.success(),
        "{script}\nended with {}:\n{printed}",
        output.status
    );
    Ok(printed)
}

fn succeed(command: &mut Command, server: &Server) -> Result<()> {
    let output = run_to_end(command, RUN_LIMIT)?;
    ensure!(
        output.status.success(),
        "{command:?} ended with {}:\n{}\n{}\n{}",
        output.status,
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr),
        server.log_tail()
    );
    Ok(())
}

/// Hides the developer's own AWS variables and configuration files from the command.
fn without_aws_settings(command: &mut Command) {
    for (name, _) in env::vars_os() {
        if name.to_string_lossy().starts_with("AWS_") {
            command.env_remove(name);
        }
    }
    let nowhere = folder().join("no-such-file");
    command
        .env("AWS_CONFIG_FILE", &nowhere)
        .env("AWS_SHARED_CREDENTIALS_FILE", &nowhere);
    command.env("AWS_EC2_METADATA_DISABLED", "true");
}

fn folder() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../compat/clients")
}
