//! `holdfast env` and `holdfast aws`: point other programs at the same server, with the same credentials.

use std::ffi::OsString;
use std::io::ErrorKind;
use std::os::unix::process::CommandExt;
use std::process::{self, ExitCode};
use std::sync::Arc;
use std::time::Duration;
use std::{env, path};

use aws_profile::Profile;
use clap::{ArgMatches, Args, Command, FromArgMatches, Parser};
use client::{CallError, TokenSource, named_authorities};
use serde_json::{Map, Value, json};
use tokio::runtime::Builder;

use crate::connection::access::{Access, Target, trimmed};
use crate::connection::refusal::failure_of;
use crate::connection::{control, ports};
use crate::display::output::{complain, print};
use crate::display::shell::Shell;
use crate::invocation::failure::{Failure, Kind, finish};

const AFTER_ENV_HELP: &str = "\
Examples:
  eval \"$(holdfast env)\"                  # bash, zsh, sh
  holdfast env --shell fish | source
  holdfast env --shell pwsh | Out-String | Invoke-Expression
  holdfast env --shell dotenv > .env

The output contains the secret of the key. Without --all-services, only SQS and SNS clients are redirected, but the key and the
region apply to every AWS service, and override a profile in ~/.aws. Version 1 of the AWS CLI ignores the endpoints: see
`holdfast aws --help`. With a role, the output names the role and its token file in place of a key, and redirects STS too.

Exit codes: 0 done, 2 invalid argument or setting, 4 no such context, 5 or 7 the server's data port cannot be found.";

const AFTER_AWS_HELP: &str = "\
Works with every version of the AWS CLI. Version 1 on its own ignores AWS_ENDPOINT_URL_SQS and would call AWS.

Examples:
  holdfast aws -- sqs list-queues
  holdfast aws -- sns list-topics
  holdfast aws -- sqs send-message --queue-url orders --message-body hello

Exit codes: those of `aws`; 2 invalid argument or setting, 4 `aws` is not installed.";

/// Timeout for querying a server's ports. It is short because a starting shell may be waiting for the result.
const PORT_LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// The settings through which an AWS profile can provide credentials.
const PROFILE_CREDENTIALS: [&str; 6] = [
    "aws_access_key_id",
    "credential_process",
    "login_session",
    "role_arn",
    "sso_session",
    "sso_start_url",
];

#[derive(Debug, Parser)]
struct Env {
    /// Syntax of the output [default: that of SHELL].
    #[arg(long, value_enum)]
    shell: Option<Shell>,
    /// Also prints AWS_ENDPOINT_URL, which sends the clients of every AWS service to the server.
    #[arg(long)]
    all_services: bool,
    /// Prints only the endpoints, so that your AWS profile stays in use. A development server accepts any key and region.
    #[arg(long)]
    endpoints_only: bool,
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
    let access = match find_access(&arguments.target) {
        Ok(access) => access,
        Err(failure) => return failure.report(arguments.json),
    };

    let mut variables = if arguments.endpoints_only {
        endpoints(&access)
    } else {
        variables(&access)
    };
    if !arguments.endpoints_only
        && !arguments.all_services
        && let Some(overridden) = overridden_in_profile(&access)
    {
        complain(format_args!(
            "warning: these variables override the {overridden} of your AWS profile, also for S3 and other services; to keep the \
             profile, use `holdfast env --endpoints-only`"
        ));
    }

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

    let shell = arguments.shell.unwrap_or_else(Shell::from_environment);
    let lines = variables
        .iter()
        .map(|(name, value)| assignment(shell, name, value));
    finish(lines.collect(), false)
}

/// Names the settings of the user's AWS profile that the printed variables would override: credentials, region or both.
fn overridden_in_profile(access: &Access) -> Option<&'static str> {
    let variable = |name: &str| trimmed(env::var(name).ok());
    let is_any_set = |names: [&str; 2]| names.into_iter().any(|name| variable(name).is_some());
    // The SDK reports an unreadable profile itself.
    let profile = Profile::from_environment(&variable).ok()?;

    let own = &access.credentials;
    let loses_credentials = !is_any_set(["AWS_ACCESS_KEY_ID", "AWS_ROLE_ARN"])
        && PROFILE_CREDENTIALS
            .iter()
            .any(|name| profile.setting(name).is_some())
        && profile.setting("aws_access_key_id").as_ref() != Some(&own.access_key_id);
    let loses_region = !is_any_set(["AWS_REGION", "AWS_DEFAULT_REGION"])
        && profile
            .setting("region")
            .is_some_and(|region| region != own.region);

    match (loses_credentials, loses_region) {
        (true, true) => Some("credentials and the region"),
        (true, false) => Some("credentials"),
        (false, true) => Some("region"),
        (false, false) => None,
    }
}

fn assignment(shell: Shell, name: &str, value: &str) -> Result<String, Failure> {
    let line = shell.assignment(name, value).map_err(|cause| {
        let hint = "correct the value, or use --json or another --shell";
        Failure::new(
            Kind::Usage,
            format!("cannot write {name} in this syntax"),
            cause,
            hint,
        )
    })?;

    if shell.is_ambiguous(value) {
        complain(format_args!(
            "warning: {name} is written as `docker --env-file` reads it; for Node.js and Compose, put its value in single quotes"
        ));
    }
    Ok(line)
}

/// Replaces this process with the AWS CLI. Returns only on failure.
pub fn run_aws(matches: &ArgMatches) -> ExitCode {
    let Aws { target, arguments } =
        Aws::from_arg_matches(matches).expect("the matches are those of this command");
    let access = match find_access(&target).and_then(with_session) {
        Ok(access) => access,
        Err(failure) => return failure.report(false),
    };

    let error = process::Command::new("aws")
        .arg("--endpoint-url")
        .arg(access.endpoint.to_string())
        .args(arguments)
        // An inherited session token belongs to another access key, so it must not be sent with the key set below.
        .env_remove("AWS_SESSION_TOKEN")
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

/// Resolves the server's endpoint and credentials. If the control port was specified, the server is queried for its
/// data port. An unresponsive server is not an error, because it may not have been started yet.
fn find_access(target: &Target) -> Result<Access, Failure> {
    let mut access = Access::find(target)?;
    if let Some(sqs) = ports::sqs(&access, PORT_LOOKUP_TIMEOUT)? {
        access.endpoint = sqs;
    }
    Ok(access)
}

/// Exchanges a configured role's identity token for session credentials, because an older AWS CLI would send that token
/// to the real AWS STS.
fn with_session(mut access: Access) -> Result<Access, Failure> {
    let Some(role) = access.role() else {
        return Ok(access);
    };

    let what = "cannot get a session";
    let runtime = Builder::new_current_thread().build().map_err(|error| {
        Failure::new(
            Kind::Failed,
            what,
            error.to_string(),
            "check the limits of this shell: ulimit -a",
        )
    })?;

    let session = runtime.block_on(role.session(&Arc::new(access.endpoint.clone())));
    let session = session.map_err(|error| match error {
        CallError::Refused {
            code,
            message,
            reason,
            ..
        } => failure_of(what, &code, reason, &message, &Value::Null),
        error @ (CallError::NoAnswer { .. } | CallError::Unreadable(_)) => {
            control::unavailable(&access.endpoint, error.to_string())
        }
    })?;

    access
        .credentials
        .access_key_id
        .clone_from(&session.access_key_id);
    access
        .credentials
        .secret_access_key
        .clone_from(&session.secret_access_key);
    access.session_token = Some(TokenSource::Fixed(session.token.clone()));
    Ok(access)
}

/// Returns the environment variables that point AWS SDKs at the server.
fn variables(access: &Access) -> Vec<(&'static str, String)> {
    let authorities = if access.endpoint.is_https {
        named_authorities()
    } else {
        None
    };
    let mut variables = endpoints(access);
    variables
        .extend(["AWS_REGION", "AWS_DEFAULT_REGION"].map(|name| (name, access.credentials.region.clone())));
    variables.extend(credential_variables(access));

    // Node.js uses its own variable for CA certificates.
    for name in ["AWS_CA_BUNDLE", "NODE_EXTRA_CA_CERTS"] {
        variables.extend(authorities.clone().map(|file| (name, file)));
    }
    variables
}

/// Returns the endpoint variables for SQS and SNS. `AWS_ENDPOINT_URL` is left out, so that other services still go to
/// AWS.
fn endpoints(access: &Access) -> Vec<(&'static str, String)> {
    let names = ["AWS_ENDPOINT_URL_SQS", "AWS_ENDPOINT_URL_SNS"];
    names.map(|name| (name, access.endpoint.to_string())).into()
}

fn credential_variables(access: &Access) -> Vec<(&'static str, String)> {
    let mut variables = vec![
        ("AWS_ACCESS_KEY_ID", access.credentials.access_key_id.clone()),
        (
            "AWS_SECRET_ACCESS_KEY",
            access.credentials.secret_access_key.clone(),
        ),
    ];

    match &access.session_token {
        Some(TokenSource::Fixed(token)) => variables.push(("AWS_SESSION_TOKEN", token.as_str().to_owned())),
        Some(TokenSource::Role(role)) => {
            // A key in the environment would take precedence over the role. SDKs ignore an empty key, so blank the
            // variables that are set.
            variables.retain_mut(|(name, value)| {
                value.clear();
                env::var_os(*name).is_some()
            });
            let file = role.identity().token_file();
            let file = path::absolute(file).unwrap_or_else(|_| file.to_owned());
            variables.extend([
                ("AWS_ENDPOINT_URL_STS", access.endpoint.to_string()),
                ("AWS_ROLE_ARN", role.identity().role_arn().to_owned()),
                ("AWS_WEB_IDENTITY_TOKEN_FILE", file.display().to_string()),
            ]);
        }
        None => {}
    }
    variables
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_option_has_a_help_text() {
        [env_command(), aws_command()]
            .iter()
            .for_each(crate::invocation::help::check);
    }
}
