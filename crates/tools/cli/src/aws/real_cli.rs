//! Passes commands for other services to the real AWS CLI, pointed at the local server.

use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, path};

use aws_profile::Variables;
use client::TokenSource;

use super::arguments::Options;
use super::exit::Exit;
use super::settings::Settings;

/// Environment variable that lists the programs already tried for this command. The list prevents an endless loop if
/// `aws` is a wrapper that calls `awslocal`.
const TRIED: &str = "AWSLOCAL_TRIED";
/// Options of AWS CLI v2 that v1 rejects, each with the environment variable and value that have the same effect in v2.
const DROPPED: [(&str, &str, &str); 2] = [
    ("--no-cli-pager", "AWS_PAGER", ""),
    ("--no-cli-auto-prompt", "AWS_CLI_AUTO_PROMPT", "off"),
];

/// An `aws` in `PATH` that is not this program.
pub(super) struct RealCli {
    program: PathBuf,
    tried: Vec<PathBuf>,
}

impl RealCli {
    pub(super) fn find() -> Option<Self> {
        let mut tried: Vec<_> = env::var_os(TRIED).iter().flat_map(env::split_paths).collect();
        tried.extend(env::current_exe().and_then(fs::canonicalize).ok());

        let (program, file) = env::split_paths(&env::var_os("PATH")?).find_map(|directory| {
            // Run the symlink, not its target, because version managers choose the program by the name that was
            // invoked.
            let program = path::absolute(directory.join("aws")).ok()?;
            let file = program.canonicalize().ok()?;
            (is_executable(&file) && !tried.contains(&file)).then_some((program, file))
        })?;

        tried.push(file);
        Some(Self { program, tried })
    }

    /// Replaces this process with the real CLI, which takes over input, output, signals and the exit code. Returns only
    /// on failure.
    pub(super) fn run(
        self,
        name: &str,
        words: &[String],
        globals: &Options,
        variable: Variables<'_>,
    ) -> Exit {
        match self.command(name, words, globals, variable) {
            Ok(mut command) => self.cannot_run(&command.exec()),
            Err(exit) => exit,
        }
    }

    fn command(
        &self,
        name: &str,
        words: &[String],
        globals: &Options,
        variable: Variables<'_>,
    ) -> Result<Command, Exit> {
        let service = if name == "s3api" { "s3" } else { name };
        let settings = Settings::resolve(service, globals, variable)?;
        let url = settings.endpoint.to_string();
        let key = settings.credentials;

        let mut command = Command::new(&self.program);
        // Set both the option and the variable: older AWS CLIs support only `--endpoint-url`, and commands that call a
        // second service need `AWS_ENDPOINT_URL`.
        if !globals.has("endpoint-url") {
            command.args(["--endpoint-url", &url]);
        }
        command.env("AWS_ENDPOINT_URL", variable("AWS_ENDPOINT_URL").unwrap_or(url));

        for word in words {
            match DROPPED.iter().find(|(option, ..)| option == word) {
                Some((_, name, value)) => command.env(name, value),
                None => command.arg(word),
            };
        }

        let tried = env::join_paths(&self.tried).map_err(|error| self.cannot_run(&error))?;
        command
            .env(TRIED, tried)
            .env("AWS_EC2_METADATA_DISABLED", "true")
            .env("AWS_DEFAULT_REGION", key.region)
            .env("AWS_ACCESS_KEY_ID", key.access_key_id)
            .env("AWS_SECRET_ACCESS_KEY", key.secret_access_key);
        if let Some(TokenSource::Fixed(token)) = settings.session_token {
            command.env("AWS_SESSION_TOKEN", token.as_str());
        }

        Ok(command)
    }

    fn cannot_run(&self, error: &dyn std::error::Error) -> Exit {
        Exit::failed(format!("Unable to run {}: {error}", self.program.display()))
    }
}

fn is_executable(file: &Path) -> bool {
    fs::metadata(file).is_ok_and(|found| found.is_file() && found.permissions().mode() & 0o111 != 0)
}
