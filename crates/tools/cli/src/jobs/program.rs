//! Runs the user's command for `holdfast jobs work`: passes the job to the command, and maps the exit status to the
//! attempt's outcome.

use std::ffi::OsString;
use std::io::{self, ErrorKind, Write};
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::time::{Duration, SystemTime};

use clap::Args;
use holdfast_worker::{Job, JobError, Steps};
use jiff::Timestamp;
use rustix::process::Signal;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::{ChildStdout, Command};
use tokio::sync::watch;
use tokio::time::timeout;

use super::process_group::ProcessGroup;
use crate::display::time::seconds;
use crate::invocation::failure::{Failure, Kind};

/// Exit code that reports a permanent failure: `EX_DATAERR` from `sysexits.h`.
const PERMANENT: i32 = 65;
/// Number of trailing bytes kept from the command's standard error, which supply the job's error message and stack
/// trace.
const TAIL_BYTES: usize = 8 * 1_024;
/// Maximum size of the stack trace that the server stores. The worker truncates the text first and keeps the end, which
/// has the error, because the server would keep the start.
const STACK_BYTES_MAX: usize = 4_096;
/// Maximum time to wait for the worker to begin stopping after SIGTERM has killed the command. If both processes were
/// signalled together, the job is returned to the queue instead of failing.
const SIGNAL_DELAY_MAX: Duration = Duration::from_millis(250);
const SNOOZE_SECONDS_MAX: u64 = 7 * 86_400;
/// Maximum number of bytes kept from the command's standard output. This is far above the limit for a job's output,
/// even for indented JSON.
const OUTPUT_BYTES_MAX: usize = 8 << 20;
/// Maximum size of the metadata passed in the environment. Larger metadata is omitted, because Linux cannot start a
/// command with a 128 KiB variable, and that failure would stop the worker.
const METADATA_BYTES_MAX: usize = 64 * 1_024;
/// Maximum time to keep reading a pipe after the command has exited. A daemon started by the command may keep the pipe
/// open.
const DRAIN_LIMIT: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub(super) struct Program {
    pub(super) words: Vec<OsString>,
    pub(super) keeps_output: bool,
    pub(super) exit_codes: ExitCodes,
    pub(super) stopping_file: PathBuf,
    /// Channel that stops the worker if the command cannot be started, so that a mistyped command does not use up the
    /// attempts of every job.
    pub(super) unusable: watch::Sender<Option<Failure>>,
}

// The `--snooze-exit-code` and `--unsupported-exit-code` options have no defaults, because existing commands may use
// any exit code to request a retry.
#[derive(Debug, Clone, Copy, Args)]
pub(super) struct ExitCodes {
    /// Exit code that postpones the job without using an attempt, such as 75.
    #[arg(long, value_name = "CODE", value_parser = free_exit_code)]
    snooze_exit_code: Option<i32>,
    /// How long that code postpones the job, up to 7d; a stopping worker returns it at once.
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = seconds, requires = "snooze_exit_code")]
    snooze: u64,
    /// Exit code that lets the job wait a day for a worker that understands it, such as 69.
    #[arg(long, value_name = "CODE", value_parser = free_exit_code)]
    unsupported_exit_code: Option<i32>,
}

impl Program {
    pub(super) async fn run(&self, job: &Job<String>, steps: &Steps) -> Result<(), JobError> {
        let max_attempts = job.max_attempts().map(|attempts| attempts.to_string());
        let mut command = Command::new(&self.words[0]);
        command
            .args(&self.words[1..])
            .env("HOLDFAST_JOB_ID", job.id())
            .env("HOLDFAST_JOB_KEY", steps.key())
            .env("HOLDFAST_JOB_ATTEMPT", job.attempt().to_string())
            .env("HOLDFAST_JOB_KIND", job.kind().unwrap_or_default())
            .env("HOLDFAST_JOB_PAYLOAD_VERSION", job.payload_version().to_string())
            .env("HOLDFAST_JOB_QUEUE", job.queue())
            .env("HOLDFAST_JOB_GROUP", job.group().unwrap_or_default())
            .env("HOLDFAST_JOB_CREATED", time_variable(job.created()))
            .env("HOLDFAST_JOB_RUN_AT", time_variable(job.run_at()))
            .env("HOLDFAST_JOB_EXPIRES_AT", time_variable(job.expires_at()))
            .env("HOLDFAST_JOB_MAX_ATTEMPTS", max_attempts.unwrap_or_default())
            .env(
                "HOLDFAST_JOB_SCHEDULED_AT",
                job.scheduled_at().unwrap_or_default(),
            )
            .env("HOLDFAST_JOB_STOPPING_FILE", &self.stopping_file)
            .stdin(Stdio::piped())
            .stderr(Stdio::piped());

        let metadata = json!(job.metadata()).to_string();
        if metadata.len() <= METADATA_BYTES_MAX {
            command.env("HOLDFAST_JOB_METADATA", metadata);
        } else {
            command.env_remove("HOLDFAST_JOB_METADATA");
        }

        if self.keeps_output || job.is_output_awaited() {
            command.stdout(Stdio::piped());
        }

        let group = ProcessGroup::spawn(&mut command).map_err(|error| self.give_up(&error))?;
        let (status, tail, output) = communicate(group, &job.payload).await?;

        if status.success() {
            return keep_output(job, &output);
        }
        if status.signal() == Some(Signal::TERM.as_raw())
            && timeout(SIGNAL_DELAY_MAX, job.until_stopping()).await.is_ok()
        {
            // The worker is stopping too, so return the job without failing it. By default, systemd sends SIGTERM to
            // every process of a service.
            return Err(JobError::snooze(Duration::ZERO));
        }

        Err(self
            .exit_codes
            .error(status, String::from_utf8_lossy(&tail).trim_end(), job.stopping()))
    }

    fn give_up(&self, error: &io::Error) -> JobError {
        let what = format!("cannot run {}", self.words[0].display());
        let hint = "write ./NAME for a file in this directory; check that it is executable, and that a script starts with a #! line";
        self.unusable
            .send_replace(Some(Failure::new(Kind::Failed, what, error.to_string(), hint)));
        JobError::snooze(Duration::ZERO)
    }
}

impl ExitCodes {
    pub(super) fn check(self) -> Result<(), &'static str> {
        if self.snooze_exit_code.is_some() && self.snooze_exit_code == self.unsupported_exit_code {
            return Err("--snooze-exit-code and --unsupported-exit-code must differ");
        }
        if self.snooze > SNOOZE_SECONDS_MAX {
            return Err("--snooze is limited to 7 days");
        }
        Ok(())
    }

    fn error(self, status: ExitStatus, tail: &str, is_stopping: bool) -> JobError {
        let message = tail.lines().next_back().unwrap_or_default();
        let name = match status.code() {
            Some(code) => format!("exit_{code}"),
            None => format!("signal_{}", status.signal().unwrap_or_default()),
        };

        let error = match status.code() {
            Some(PERMANENT) => JobError::permanent(&name, message),
            code @ Some(_) if code == self.unsupported_exit_code => JobError::unsupported(message),
            code @ Some(_) if code == self.snooze_exit_code => {
                JobError::snooze(Duration::from_secs(if is_stopping { 0 } else { self.snooze }))
            }
            Some(_) | None => JobError::transient(&name, message),
        };

        let start = tail.ceil_char_boundary(tail.len().saturating_sub(STACK_BYTES_MAX));
        error.with_stack(&name, &tail[start..])
    }
}

/// Formats a time as the server does: in RFC 3339, with milliseconds. An absent time is empty.
fn time_variable(time: Option<SystemTime>) -> String {
    let time = time.and_then(|time| Timestamp::try_from(time).ok());
    time.map(|time| format!("{time:.3}")).unwrap_or_default()
}

fn free_exit_code(text: &str) -> Result<i32, &'static str> {
    let code = text
        .parse()
        .ok()
        .filter(|code| (1..=255).contains(code) && *code != PERMANENT);
    code.ok_or("must be from 1 to 255, and not 65")
}

fn keep_output(job: &Job<String>, output: &[u8]) -> Result<(), JobError> {
    let invalid = |message| JobError::permanent("invalid_output", message);
    if output.len() >= OUTPUT_BYTES_MAX {
        return Err(invalid("the output is larger than the limit of 1 MiB"));
    }
    match str::from_utf8(output)
        .map_err(|_| invalid("the output is not UTF-8"))?
        .trim_end()
    {
        "" => Ok(()),
        text if is_json(text) => job.set_output_json(text),
        text => job.set_output(&text),
    }
}

fn is_json(text: &str) -> bool {
    if text.trim_start().starts_with(['{', '[', '"']) {
        serde_json::from_str::<IgnoredAny>(text).is_ok()
    } else {
        // Parsing into `Value` rejects out-of-range numbers, so a checksum such as `12e4567` is stored as text and not
        // as a JSON number.
        serde_json::from_str::<Value>(text).is_ok()
    }
}

/// Writes the payload to the command and waits for it to exit. Returns the exit status, the end of standard error, and
/// standard output if that is captured.
async fn communicate(mut group: ProcessGroup, payload: &str) -> io::Result<(ExitStatus, Vec<u8>, Vec<u8>)> {
    let mut input = group.child.stdin.take().expect("it is a pipe");
    let mut errors = group.child.stderr.take().expect("it is a pipe");
    let mut printed = group.child.stdout.take();
    let mut tail = Vec::new();
    let mut output = Vec::new();

    let feed = async move {
        match input.write_all(payload.as_bytes()).await {
            // Ignore a closed pipe, because a command does not have to read its input.
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
            written => written,
        }
    };

    let status = tokio::select! {
        status = group.child.wait() => status?,
        Err(error) = feed => return Err(error),
        Err(error) = relay(&mut errors, &mut tail) => return Err(error),
        Err(error) = collect(printed.as_mut(), &mut output) => return Err(error),
    };

    drop(group);
    timeout(DRAIN_LIMIT, relay(&mut errors, &mut tail))
        .await
        .unwrap_or(Ok(()))?;
    timeout(DRAIN_LIMIT, collect(printed.as_mut(), &mut output))
        .await
        .unwrap_or(Ok(()))?;

    Ok((status, tail, output))
}

/// Collects the start of the command's standard output. The rest is read and discarded, so that the command does not
/// block.
async fn collect(printed: Option<&mut ChildStdout>, output: &mut Vec<u8>) -> io::Result<()> {
    let Some(printed) = printed else { return Ok(()) };
    while printed.read_buf(output).await? > 0 {
        output.truncate(OUTPUT_BYTES_MAX);
    }
    Ok(())
}

/// Copies the command's standard error to the worker's, and keeps the last bytes in `tail`.
async fn relay(errors: &mut (impl AsyncRead + Unpin), tail: &mut Vec<u8>) -> io::Result<()> {
    let mut is_open = true;
    loop {
        tail.drain(..tail.len().saturating_sub(TAIL_BYTES));
        let start = tail.len();
        tail.reserve(TAIL_BYTES);
        if errors.read_buf(tail).await? == 0 {
            return Ok(());
        }
        // A job must not fail because the worker's standard error is closed.
        is_open = is_open && io::stderr().write_all(&tail[start..]).is_ok();
    }
}
