//! `holdfast env` and `holdfast aws`: other programs at the same server with the same keys.

use std::env;
use std::ffi::OsString;
use std::io::ErrorKind;
use std::os::unix::process::CommandExt;
use std::process::{self, ExitCode};
use std::time::Duration;

use clap::{ArgMatches, Args, Command, FromArgMatches, Parser, ValueEnum};
use client::{Method, named_authorities};
use serde_json::{Map, Value, json};

use crate::access::{Access, Target};
use crate::control::{call_within, is_control_port};
use crate::failure::{Failure, Kind};
use crate::output::print;

const AFTER_ENV_HELP: &str = "\
Examples:
  eval \"$(holdfast env)\"                  # bash, zsh, sh
  holdfast env --shell fish | source
  holdfast env --shell pwsh | Out-String | Invoke-Expression
  holdfast env --shell dotenv > .env

The output contains the secret of the key. Without --all-services, only SQS and SNS clients are redirected. Version 1 of the
AWS CLI ignores these variables: use `holdfast aws`.

Exit codes: 0 done, 2 invalid argument or setting, 4 no such context.";

const AFTER_AWS_HELP: &str = "\
Works with every version of the AWS CLI. Version 1 on its own ignores AWS_ENDPOINT_URL_SQS and would call AWS.

Examples:
  holdfast aws -- sqs list-queues
  holdfast aws -- sns list-topics
  holdfast aws -- sqs send-message --queue-url orders --message-body hello

Exit codes: those of `aws`; 2 invalid argument or setting, 4 `aws` is not installed.";

/// How long a server is asked for its ports: a shell that starts may wait for it.
const PATIENCE: Duration = Duration::from_secs(2);

/// Whose form the variables have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Shell {
    /// bash, zsh and other POSIX shells
    Bash,
    /// fish
    Fish,
    /// PowerShell
    Pwsh,
    /// NAME=VALUE lines, for Docker and Node.js
    Dotenv,
}

#[derive(Debug, Parser)]
struct Env {
    /// Syntax of the output [default: that of SHELL].
    #[arg(long, value_enum)]
    shell: Option<Shell>,
    /// Also prints AWS_ENDPOINT_URL, which sends the clients of every AWS service to the server.
    #[arg(long)]
    all_services: bool,
    #[command(flatten)]
    target: Target,
    /// Prints JSON.
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Parser)]
struct Aws {
    #[command(flatten)]
    target: Target,
    /// Arguments for `aws`.
    #[arg(
        required = true,
        trailing_var_arg = true,
        allow_hyphen_values = true,
        value_name = "ARGUMENTS"
    )]
    arguments: Vec<OsString>,
}

/// Returns the command `env`.
pub fn env_command() -> Command {
    Env::augment_args(Command::new("env"))
        .about("Prints the environment variables that point AWS SDKs at the server")
        .long_about(None)
        .after_help(AFTER_ENV_HELP)
}

/// Returns the command `aws`.
pub fn aws_command() -> Command {
    Aws::augment_args(Command::new("aws"))
        .about("Runs the AWS CLI against the server")
        .long_about(None)
        .after_help(AFTER_AWS_HELP)
}

/// Prints the variables, and returns the exit code.
pub fn run_env(matches: &ArgMatches) -> ExitCode {
    let arguments = Env::from_arg_matches(matches).expect("the matches are those of this command");
    let access = match found(&arguments.target) {
        Ok(access) => access,
        Err(failure) => return failure.report(arguments.json),
    };
    let mut variables = variables(&access);
    if arguments.all_services {
        variables.insert(0, ("AWS_ENDPOINT_URL", access.endpoint.to_string()));
    }
    if arguments.json {
        let variables: Map<String, Value> = variables
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value.into()))
            .collect();
        return print(format_args!(
            "{}\n",
            json!({ "schema": "holdfast.env/v1", "variables": variables })
        ));
    }
    let shell = arguments.shell.unwrap_or_else(|| match env::var("SHELL") {
        Ok(shell) if shell.ends_with("/fish") => Shell::Fish,
        Ok(shell) if shell.ends_with("/pwsh") => Shell::Pwsh,
        Ok(_) | Err(_) => Shell::Bash,
    });
    let lines = variables.iter().map(|(name, value)| shell.line(name, value));
    print(lines.collect::<String>())
}

/// Becomes the AWS CLI; returns only if that is not possible.
pub fn run_aws(matches: &ArgMatches) -> ExitCode {
    let Aws { target, arguments } =
        Aws::from_arg_matches(matches).expect("the matches are those of this command");
    let access = match found(&target) {
        Ok(access) => access,
        Err(failure) => return failure.report(false),
    };
    let error = process::Command::new("aws")
        .arg("--endpoint-url")
        .arg(access.endpoint.to_string())
        .args(arguments)
        .envs(variables(&access))
        .exec();
    let (kind, hint) = if error.kind() == ErrorKind::NotFound {
        let hint = "install the AWS CLI, or use holdfast itself: holdfast queue list";
        (Kind::NotFound, hint)
    } else {
        (Kind::Failed, "check that `aws` works: aws --version")
    };
    Failure::new(kind, "cannot run aws", error.to_string(), hint).report(false)
}

/// Finds the server. If its control port was named, that says where the other one is; a server that does not answer may still be
/// started.
fn found(target: &Target) -> Result<Access, Failure> {
    let mut access = Access::find(target)?;
    if is_control_port(PATIENCE, &access.endpoint).unwrap_or(false) {
        let health = call_within(PATIENCE, &access.endpoint, Method::Get, "/health", None)?;
        if let Some(Ok(sqs)) = health["sqs"].as_str().map(str::parse) {
            access.endpoint = sqs;
        }
    }
    Ok(access)
}

/// Returns what the SDKs of AWS read.
fn variables(access: &Access) -> Vec<(&'static str, String)> {
    let (endpoint, credentials) = (access.endpoint.to_string(), &access.credentials);
    let authorities = named_authorities().filter(|_| access.endpoint.is_https);
    let mut variables = vec![
        // Not AWS_ENDPOINT_URL: other services are still those of AWS.
        ("AWS_ENDPOINT_URL_SQS", endpoint.clone()),
        ("AWS_ENDPOINT_URL_SNS", endpoint),
        ("AWS_REGION", credentials.region.clone()),
        ("AWS_DEFAULT_REGION", credentials.region.clone()),
        ("AWS_ACCESS_KEY_ID", credentials.access_key_id.clone()),
        ("AWS_SECRET_ACCESS_KEY", credentials.secret_access_key.clone()),
    ];
    // Node.js has a variable of its own.
    for name in ["AWS_CA_BUNDLE", "NODE_EXTRA_CA_CERTS"] {
        variables.extend(authorities.clone().map(|file| (name, file)));
    }
    variables
}

impl Shell {
    /// Returns the line that sets a variable, whatever characters the value has.
    fn line(self, name: &str, value: &str) -> String {
        match self {
            Self::Bash => format!("export {name}='{}'\n", value.replace('\'', r"'\''")),
            Self::Fish => {
                let value = value.replace('\\', r"\\").replace('\'', r"\'");
                format!("set -gx {name} '{value}'\n")
            }
            Self::Pwsh => format!("$Env:{name} = '{}'\n", value.replace('\'', "''")),
            // Docker takes quotes as a part of the value.
            Self::Dotenv => format!("{name}={value}\n"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_option_has_a_help_text() {
        [env_command(), aws_command()].iter().for_each(crate::help::check);
    }

    #[test]
    fn a_value_is_quoted_as_the_shell_wants_it() {
        for (shell, expected) in [
            (Shell::Bash, "export A='it'\\''s \\ $x'\n"),
            (Shell::Fish, "set -gx A 'it\\'s \\\\ $x'\n"),
            (Shell::Pwsh, "$Env:A = 'it''s \\ $x'\n"),
            (Shell::Dotenv, "A=it's \\ $x\n"),
        ] {
            assert_eq!(shell.line("A", r"it's \ $x"), expected);
        }
    }
}
