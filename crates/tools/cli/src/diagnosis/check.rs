//! `holdfast check`: runs one check against thresholds, for monitoring systems.

use std::process::ExitCode;

use clap::{ArgMatches, Args, Command, FromArgMatches, Parser, Subcommand, ValueEnum};
use http::StatusCode;
use serde_json::{Value, json};

use crate::connection::access::{Access, Target};
use crate::connection::control;
use crate::connection::operator::Operator;
use crate::connection::outage;
use crate::connection::ports;
use crate::connection::probe::{self, Readiness};
use crate::connection::session::{Account, Session, SessionOptions};
use crate::connection::token;
use crate::display::quantity::bytes;
use crate::invocation::failure::{Failure, Kind};
use crate::invocation::queue_arg::queue_name;
use crate::operations::cluster::majority;

const AFTER_HELP: &str = "\
Examples:
  holdfast check queue orders --warn 1000 --crit 10000
  holdfast check ready --format nagios
  holdfast check stop --endpoint http://10.0.1.12:4101
  holdfast check disk --warn 20GiB --crit 5GiB --format prometheus > /var/lib/node_exporter/holdfast.prom

Exit codes: 0 ok, 1 warning, 2 critical (or invalid argument), 3 unknown.";

#[derive(Debug, Subcommand)]
enum Question {
    /// Checks how many messages are waiting in a queue.
    Queue {
        /// The queue.
        name: String,
        /// Warns at this number of messages or more.
        #[arg(long, value_name = "N")]
        warn: Option<u64>,
        /// Critical at this number of messages or more.
        #[arg(long, value_name = "N")]
        crit: Option<u64>,
        #[command(flatten)]
        account: Account,
    },
    /// Checks whether the server can serve requests. Warns while a partition is unavailable.
    Ready,
    /// Checks whether this node of a cluster can be stopped. Critical if the others could not commit without it.
    Stop,
    /// Checks free disk space. Critical whenever sends are refused for lack of it.
    Disk {
        /// Warns below this free space, such as 20GiB.
        #[arg(long, value_name = "BYTES", value_parser = bytes)]
        warn: Option<u64>,
        /// Critical below this free space.
        #[arg(long, value_name = "BYTES", value_parser = bytes)]
        crit: Option<u64>,
    },
}

/// Output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Format {
    /// One line of text
    Text,
    /// One line in the format of Nagios plugins
    Nagios,
    /// A JSON document
    Json,
    /// Metrics for the Prometheus textfile collector
    Prometheus,
}

#[derive(Debug, Parser)]
struct Arguments {
    #[command(subcommand)]
    question: Question,
    /// Output format.
    #[arg(long, global = true, value_enum, default_value_t = Format::Text)]
    format: Format,
    #[command(flatten)]
    target: Target,
}

/// Severity of a check's result, which determines the exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Status {
    Ok,
    Warning,
    Critical,
    Unknown,
}

/// The result of one check.
#[derive(Debug)]
struct Verdict {
    check: &'static str,
    /// Name of the checked queue. `None` for the checks that apply to the whole server.
    subject: Option<String>,
    status: Status,
    says: String,
    value: Option<Measurement>,
}

/// A measured value with its warning and critical thresholds.
#[derive(Debug)]
struct Measurement {
    name: &'static str,
    value: u64,
    warn: Option<u64>,
    crit: Option<u64>,
}

/// Returns the definition of the `check` command.
pub fn command() -> Command {
    Arguments::augment_args(Command::new("check"))
        .about("Runs one monitoring check, and reports the result as an exit code")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Runs the check, prints the result, and returns the exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let arguments = Arguments::from_arg_matches(matches).expect("the matches are those of this command");
    if let Some(failure) = arguments.question.threshold_error() {
        return failure.report(false);
    }

    let verdict = arguments.verdict();
    crate::say!("{}", verdict.written(arguments.format));
    ExitCode::from(verdict.status.code())
}

impl Question {
    /// Returns a usage error if the thresholds are in the wrong order, in which case the check would never warn.
    fn threshold_error(&self) -> Option<Failure> {
        let (Self::Queue { warn, crit, .. } | Self::Disk { warn, crit }) = self else {
            return None;
        };
        let warn = (*warn)?;
        let crit = (*crit)?;

        let (is_reversed, hint) = match self {
            Self::Disk { .. } => (
                warn < crit,
                "--warn must be the higher of the two: both are minimums of free disk space",
            ),
            Self::Queue { .. } | Self::Ready | Self::Stop => {
                (warn > crit, "--warn must be the lower of the two")
            }
        };

        let cause = format!("--warn is {warn} and --crit is {crit}");
        is_reversed.then(|| {
            Failure::new(
                Kind::Usage,
                "--warn and --crit are the wrong way round",
                cause,
                hint,
            )
        })
    }
}

impl Arguments {
    fn verdict(&self) -> Verdict {
        let (check, answered) = match &self.question {
            Question::Queue {
                name,
                warn,
                crit,
                account,
            } => ("queue", self.queue(name, account, *warn, *crit)),
            Question::Ready => ("ready", self.ready()),
            Question::Stop => ("stop", self.stop()),
            Question::Disk { warn, crit } => ("disk", self.disk(*warn, *crit)),
        };

        answered.unwrap_or_else(|failure| Verdict {
            check,
            subject: None,
            status: Status::Unknown,
            says: if failure.is_about_ports() {
                format!("{}: {}; {}", failure.what, failure.cause, failure.hint)
            } else {
                format!("{}: {}", failure.what, failure.cause)
            },
            value: None,
        })
    }

    fn queue(
        &self,
        name: &str,
        account: &Account,
        warn: Option<u64>,
        crit: Option<u64>,
    ) -> Result<Verdict, Failure> {
        let common = SessionOptions {
            target: self.target.clone(),
            account: account.clone(),
            json: false,
        };
        let mut session = Session::open(&common)?;

        let url = session.queue_url(name)?;
        let name = queue_name(name);

        let what = format!("cannot read the attributes of queue {name}");
        let attributes = session.queue_attributes(&what, &url, &["ApproximateNumberOfMessages"])?;
        let value = attributes.visible.unwrap_or(0);
        let reaches = |threshold: Option<u64>| threshold.is_some_and(|threshold| value >= threshold);

        Ok(Verdict {
            check: "queue",
            subject: Some(name.to_owned()),
            status: Status::from_flags(reaches(warn), reaches(crit)),
            says: match value {
                1 => format!("1 message waiting in {name}"),
                _ => format!("{value} messages waiting in {name}"),
            },
            value: Some(Measurement {
                name: "messages",
                value,
                warn,
                crit,
            }),
        })
    }

    fn ready(&self) -> Result<Verdict, Failure> {
        let endpoint = Access::find(&self.target)?.endpoint;
        let (status, says) = match probe::get(&endpoint, "ready") {
            Ok(page) => {
                let ready: Readiness = page.document();
                let said = ready.status.as_deref().unwrap_or("no status");
                let is_down = page.status != StatusCode::OK && !ready.is_standby();
                let unavailable = outage::unavailable(&ready.unavailable_partitions);
                let status = Status::from_flags(unavailable.is_some(), is_down);
                let unavailable = unavailable.map_or_else(String::new, |sentence| format!("; {sentence}"));
                (status, format!("{endpoint} status: {said}{unavailable}"))
            }
            // An unreachable server is certainly not ready, so the status is critical and not unknown.
            Err(failure) => (Status::Critical, format!("{}: {}", failure.what, failure.cause)),
        };

        Ok(Verdict {
            check: "ready",
            subject: None,
            status,
            says,
            value: None,
        })
    }

    fn stop(&self) -> Result<Verdict, Failure> {
        let operator = Operator::find(&self.target, None)?;
        let (status, says) = match majority::Verdict::fetch(&operator.control, operator.token.as_deref())? {
            None => (
                Status::Unknown,
                "the server is not a node of a cluster".to_owned(),
            ),
            Some(verdict) if verdict.voter_count == 0 => (
                Status::Unknown,
                "the node does not know its cluster yet".to_owned(),
            ),
            Some(majority::Verdict { address, warning, .. }) => match warning {
                None => (Status::Ok, format!("the cluster can commit without {address}")),
                Some(warning) => (Status::Critical, warning),
            },
        };

        Ok(Verdict {
            check: "stop",
            subject: None,
            status,
            says,
            value: None,
        })
    }

    fn disk(&self, warn: Option<u64>, crit: Option<u64>) -> Result<Verdict, Failure> {
        let metrics = metrics(&Access::find(&self.target)?)?;
        let Some(free) = metrics.metric("holdfast_disk_available_bytes") else {
            return Ok(Verdict {
                check: "disk",
                subject: None,
                status: Status::Unknown,
                says: "the server does not report its free disk space".to_owned(),
                value: None,
            });
        };

        let free = free as u64;
        let flag = |name| metrics.metric(name).map(|value| value > 0.0);
        let is_short = flag("holdfast_disk_short").unwrap_or(false);
        let refuses_sends = flag("holdfast_disk_refuses_sends").unwrap_or(is_short);
        let refuses_account = flag("holdfast_disk_refuses_account").unwrap_or(false);

        let below = |threshold: Option<u64>| threshold.is_some_and(|threshold| free < threshold);
        let more = match (is_short, refuses_sends) {
            (true, true) => ", and sends are refused",
            (true, false) => ", less than the reserve; the other nodes still accept sends",
            (false, true) => ", but sends are refused: too few nodes have space",
            (false, false) if refuses_account => ", and an account's sends are refused: the log names it",
            (false, false) => "",
        };

        Ok(Verdict {
            check: "disk",
            subject: None,
            status: Status::from_flags(
                refuses_account || below(warn),
                is_short || refuses_sends || below(crit),
            ),
            says: format!("{} MiB free{more}", free >> 20),
            value: Some(Measurement {
                name: "free_bytes",
                value: free,
                warn,
                crit,
            }),
        })
    }
}

/// Fetches the server's metrics without the per-queue series. `access` may name the data port or the control port.
pub(crate) fn metrics(access: &Access) -> Result<probe::Page, Failure> {
    let token = access.admin_token.as_deref().map(token::resolve).transpose()?;
    let url = ports::control(access, probe::PROBE_TIMEOUT)?;

    let page = probe::get_as(&url, "metrics?queues=0", token.as_deref())?;
    if page.status.is_success() {
        Ok(page)
    } else {
        Err(control::refusal(&url, page.status, &page.document()))
    }
}

impl Status {
    const fn from_flags(is_warning: bool, is_critical: bool) -> Self {
        match (is_warning, is_critical) {
            (_, true) => Self::Critical,
            (true, false) => Self::Warning,
            (false, false) => Self::Ok,
        }
    }

    const fn code(self) -> u8 {
        match self {
            Self::Ok => 0,
            Self::Warning => 1,
            Self::Critical => 2,
            Self::Unknown => 3,
        }
    }

    const fn word(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Warning => "warning",
            Self::Critical => "critical",
            Self::Unknown => "unknown",
        }
    }
}

impl Verdict {
    fn written(&self, format: Format) -> String {
        let Self {
            check,
            subject,
            status,
            says,
            value,
        } = self;
        let word = status.word();
        match format {
            Format::Text => format!("{word}: {says}"),
            Format::Nagios => {
                let threshold =
                    |threshold: Option<u64>| threshold.map(|one| one.to_string()).unwrap_or_default();
                // A disk alerts when the value is below the threshold, which Nagios writes as `N:`.
                let colon = if *check == "disk" { ":" } else { "" };
                let bound = |of: Option<u64>| {
                    of.map_or_else(String::new, |of| format!("{}{colon}", threshold(Some(of))))
                };

                let data = value.as_ref().map_or_else(String::new, |measured| {
                    let Measurement {
                        name,
                        value,
                        warn,
                        crit,
                    } = measured;
                    format!(" | {name}={value};{};{}", bound(*warn), bound(*crit))
                });

                let check = check.to_uppercase();
                format!(
                    "HOLDFAST {check} {} - {}{data}",
                    word.to_uppercase(),
                    says.replace('|', " ")
                )
            }
            Format::Json => {
                let value = value.as_ref().map_or(Value::Null, |measured| {
                    let Measurement {
                        name,
                        value,
                        warn,
                        crit,
                    } = measured;
                    json!({ "name": name, "value": value, "warn": warn, "crit": crit })
                });

                json!({
                    "schema": "holdfast.check/v1", "check": check, "subject": subject, "status": word,
                    "code": status.code(), "message": says, "measured": value,
                })
                .to_string()
            }
            Format::Prometheus => {
                let subject = subject.as_deref().unwrap_or_default();
                let labels = format!("{{check=\"{check}\",subject=\"{subject}\"}}");
                let code = status.code();

                let mut lines =
                    format!("# TYPE holdfast_check_status gauge\nholdfast_check_status{labels} {code}");
                if let Some(Measurement { value, .. }) = value {
                    lines +=
                        &format!("\n# TYPE holdfast_check_value gauge\nholdfast_check_value{labels} {value}");
                }
                lines
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_verb_and_option_has_a_help_text() {
        crate::invocation::help::check(&command());
    }

    #[test]
    fn a_verdict_has_the_form_that_is_asked_for() {
        let verdict = Verdict {
            check: "queue",
            subject: Some("orders".to_owned()),
            status: Status::from_flags(true, false),
            says: "12 messages waiting in orders".to_owned(),
            value: Some(Measurement {
                name: "messages",
                value: 12,
                warn: Some(10),
                crit: None,
            }),
        };
        for (format, expected) in [
            (Format::Text, "warning: 12 messages waiting in orders"),
            (
                Format::Nagios,
                "HOLDFAST QUEUE WARNING - 12 messages waiting in orders | messages=12;10;",
            ),
            (
                Format::Json,
                r#"{"check":"queue","code":1,"measured":{"crit":null,"name":"messages","value":12,"warn":10},"message":"12 messages waiting in orders","schema":"holdfast.check/v1","status":"warning","subject":"orders"}"#,
            ),
            (
                Format::Prometheus,
                "# TYPE holdfast_check_status gauge\nholdfast_check_status{check=\"queue\",subject=\"orders\"} 1\n\
                 # TYPE holdfast_check_value gauge\nholdfast_check_value{check=\"queue\",subject=\"orders\"} 12",
            ),
        ] {
            assert_eq!(verdict.written(format), expected);
        }
    }
}
