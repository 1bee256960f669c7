//! The result of a run, in the form that is printed as JSON and read back by `--compare`.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::ledger::Audit;
use super::load::{Cost, Load};
use super::scenario::Scenario;
use super::tally::{Errors, Latency};
use crate::display::output::counted;
use crate::invocation::failure::{Failure, Kind};

/// Name and version of the JSON format. Fields may be added, but changing a field requires a new version.
pub(crate) const SCHEMA: &str = "holdfast.bench/v1";

/// The way in which a run ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Ending {
    /// The run finished normally.
    Complete,
    /// A signal stopped the run.
    Interrupted,
    /// The server stopped responding. Holds the latest error.
    Unreachable(String),
    /// Too many calls in a row failed. Holds the latest error.
    GaveUp(String),
}

/// The result of a run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) schema: String,
    /// The version of the client.
    pub(crate) version: String,
    pub(crate) scenario: Scenario,
    pub(crate) server: Server,
    /// Whether the run finished normally, including the final check.
    pub(crate) complete: bool,
    pub(crate) elapsed_seconds: f64,
    pub(crate) requests: Requests,
    pub(crate) messages: Messages,
    /// Latencies of successful requests, by operation.
    pub(crate) latency_us: BTreeMap<String, Latency>,
    pub(crate) errors: Errors,
    pub(crate) client: Client,
    pub(crate) checked: Audit,
    /// Descriptions of the problems found, or empty if there were none.
    pub(crate) findings: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Server {
    pub(crate) endpoint: String,
    pub(crate) queue: String,
    /// The durability mode that the server reports, or `unknown`.
    pub(crate) durability: String,
    /// The server's CPU time per request. Measured only with `--server-pid`.
    #[serde(default)]
    pub(crate) cpu_us_per_request: Option<f64>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Requests {
    /// Requests that succeeded in the measured window.
    pub(crate) count: u64,
    pub(crate) per_second: f64,
    pub(crate) empty_receives: u64,
    /// Requests that were due but never started because no connection was free. `None` unless the run has a fixed rate.
    pub(crate) not_started: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Messages {
    pub(crate) sent: u64,
    pub(crate) sent_per_second: f64,
    pub(crate) received: u64,
    pub(crate) received_per_second: f64,
    /// Messages received in each second, or messages sent if the scenario has no receivers.
    pub(crate) each_second: Vec<u64>,
}

/// CPU time that the client used in the measured window.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Client {
    pub(crate) cpu_seconds: f64,
    pub(crate) cpu_us_per_request: f64,
    /// Average number of busy cores: CPU seconds per wall-clock second.
    pub(crate) cores: f64,
}

impl Report {
    pub(crate) fn new(load: &Load, durability: String, ended: &Ending) -> Self {
        let spent = load.window().and_then(|window| window.closed);
        let Cost { elapsed, cpu } = spent.unwrap_or_default();
        let seconds = elapsed.as_secs_f64();
        let per_second = |count: u64| ratio(count as f64, seconds);

        let checked = {
            let is_all_received = *ended == Ending::Complete && !load.scenario.no_check;
            load.ledger().checked(is_all_received)
        };

        let tally = load.tally();
        let cpu_us_per_request = |cpu: Duration| ratio(cpu.as_secs_f64() * 1e6, tally.requests as f64);
        let not_started = load.pace.as_ref().map(|pace| {
            let due = pace.schedule.due(elapsed);
            let wanted = load.scenario.messages.map_or(u64::MAX, |messages| {
                messages.div_ceil(u64::from(load.scenario.batch))
            });
            due.min(wanted).saturating_sub(pace.started())
        });

        let mut report = Self {
            schema: SCHEMA.to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            scenario: load.scenario.clone(),
            server: Server {
                endpoint: load.target.endpoint.to_string(),
                queue: load.queue.name.clone(),
                durability,
                cpu_us_per_request: cpu.server.map(cpu_us_per_request),
            },
            complete: *ended == Ending::Complete,
            elapsed_seconds: seconds,
            requests: Requests {
                count: tally.requests,
                per_second: per_second(tally.requests),
                empty_receives: tally.empty_receives,
                not_started,
            },
            messages: Messages {
                sent: tally.sent,
                sent_per_second: per_second(tally.sent),
                received: tally.received,
                received_per_second: per_second(tally.received),
                each_second: tally.each_second.clone(),
            },
            latency_us: tally.latencies(),
            errors: tally.errors(),
            client: Client {
                cpu_seconds: cpu.client.as_secs_f64(),
                cpu_us_per_request: cpu_us_per_request(cpu.client),
                cores: ratio(cpu.client.as_secs_f64(), seconds),
            },
            checked,
            findings: Vec::new(),
        };

        report.findings = report.damage();
        if report.errors.total > 0 {
            report
                .findings
                .push(format!("{} requests failed", report.errors.total));
        }
        report
    }

    /// Describes the violations of delivery guarantees. Duplicates count only on a FIFO queue, and only if no request
    /// failed.
    fn damage(&self) -> Vec<String> {
        let checked = &self.checked;
        let is_fifo = self.scenario.fifo;
        // After an error a duplicate is legitimate, because the delete may have failed.
        let doubled = if is_fifo && self.errors.total == 0 {
            checked.duplicated
        } else {
            0
        };

        [
            (checked.lost.unwrap_or_default(), "acknowledged and lost"),
            (checked.wrong_body, "with a body that was not sent"),
            (
                checked.out_of_order.unwrap_or_default(),
                "delivered out of order within their group",
            ),
            (doubled, "delivered twice by a FIFO queue"),
        ]
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, what)| format!("{} {what}", counted(count, "message")))
        .collect()
    }

    /// Returns an error if the run failed.
    pub(crate) fn verdict(&self, ended: &Ending) -> Result<(), Failure> {
        let damage = self.damage();
        if !damage.is_empty() {
            let what = format!("the check of {} found damage", self.server.queue);
            let hint = "keep the server's log and data, and report this with the scenario";
            return Err(Failure::new(Kind::Damage, what, damage.join("; "), hint));
        }

        let endpoint = &self.server.endpoint;
        match ended {
            Ending::Interrupted => Err(Self::interrupted()),
            Ending::Unreachable(error) => Err(Failure::new(
                Kind::Unavailable,
                format!("{endpoint} no longer answers"),
                error,
                "check that the server is running, and its log; lost messages were not counted",
            )),
            Ending::GaveUp(error) => Err(Failure::new(
                Kind::Failed,
                format!("{endpoint} refuses every request"),
                error,
                "check the server's log; lost messages were not counted",
            )),
            Ending::Complete if self.errors.total > 0 => Err(Failure::new(
                Kind::Failed,
                format!("{} requests failed", self.errors.total),
                self.errors.first.clone().unwrap_or_default(),
                "check the errors by code, and the server's log",
            )),
            Ending::Complete => Ok(()),
        }
    }

    /// Returns the failure for a run that the user interrupted.
    pub(crate) fn interrupted() -> Failure {
        let cause = "a signal stopped the run early; lost messages were not counted";
        Failure::new(
            Kind::Interrupted,
            "interrupted",
            cause,
            "let it run to the end to check all messages",
        )
    }

    pub(crate) fn json(&self) -> String {
        serde_json::to_string(self).expect("plain values always encode")
    }
}

fn ratio(a: f64, b: f64) -> f64 {
    if b > 0.0 { a / b } else { 0.0 }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A report with round figures.
    pub(crate) fn sample() -> Report {
        let text = include_str!("sample.json");
        serde_json::from_str(text).unwrap()
    }

    #[test]
    fn the_form_is_stable() {
        let text = include_str!("sample.json");
        let expected: serde_json::Value = serde_json::from_str(text).unwrap();
        let found: serde_json::Value = serde_json::from_str(&sample().json()).unwrap();
        assert_eq!(found, expected);
    }

    #[test]
    fn the_reference_names_every_field() {
        fn names(value: &serde_json::Value, into: &mut Vec<String>) {
            if let serde_json::Value::Object(fields) = value {
                for (name, value) in fields {
                    into.push(name.clone());
                    names(value, into);
                }
            }
        }
        let reference = include_str!("../../../../../docs/reference/bench.md");
        let mut all = Vec::new();
        names(&serde_json::from_str(&sample().json()).unwrap(), &mut all);
        assert!(all.len() > 50, "{all:?}");
        for name in all {
            assert!(
                reference.contains(&format!("`{name}`")),
                "{name} is not in docs/reference/bench.md"
            );
        }
    }

    fn verdict(change: impl FnOnce(&mut Report), ended: &Ending) -> Option<(Kind, String)> {
        let mut report = sample();
        change(&mut report);
        report
            .verdict(ended)
            .err()
            .map(|failure| (failure.kind, failure.cause))
    }

    #[test]
    fn a_run_succeeds_when_nothing_is_wrong_and_only_then() {
        let complete = Ending::Complete;
        assert_eq!(verdict(|_| (), &complete), None);
        let damage = |text: &str| Some((Kind::Damage, text.to_owned()));
        let lost = |report: &mut Report| report.checked.lost = Some(2);
        assert_eq!(
            verdict(lost, &complete),
            damage("2 messages acknowledged and lost")
        );
        let wrong = |report: &mut Report| report.checked.wrong_body = 1;
        assert_eq!(
            verdict(wrong, &Ending::Interrupted),
            damage("1 message with a body that was not sent")
        );
        let disorder = |report: &mut Report| report.checked.out_of_order = Some(3);
        assert_eq!(
            verdict(disorder, &complete),
            damage("3 messages delivered out of order within their group")
        );
        // At least once is all that a standard queue promises.
        let doubled = |report: &mut Report| report.checked.duplicated = 4;
        assert_eq!(verdict(doubled, &complete), None);
        let doubled = |report: &mut Report| {
            report.checked.duplicated = 4;
            report.scenario.fifo = true;
        };
        assert_eq!(
            verdict(doubled, &complete),
            damage("4 messages delivered twice by a FIFO queue")
        );
        let errors = |report: &mut Report| {
            report.errors.total = 5;
            report.errors.first = Some("first".to_owned());
        };
        assert_eq!(
            verdict(errors, &complete),
            Some((Kind::Failed, "first".to_owned()))
        );
        let gone = Ending::Unreachable("refused".to_owned());
        assert_eq!(
            verdict(errors, &gone),
            Some((Kind::Unavailable, "refused".to_owned()))
        );
        assert!(verdict(|_| (), &Ending::GaveUp("no".to_owned())).is_some());
        assert!(verdict(|_| (), &Ending::Interrupted).is_some());
    }
}
