//! Runs `holdfast bench` and reads the line that it prints.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use harness::{ACCESS_KEY_ID, SECRET_ACCESS_KEY, Server, Signer};
use serde_json::Value;

/// What is asked of a server. Bodies have 100 bytes unless a scenario says otherwise.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Scenario {
    /// Single sends.
    Send { connections: u32, seconds: u32 },
    /// Single sends of 1 KiB.
    SendKibibyte { connections: u32, seconds: u32 },
    /// Batches of ten from 16 connections.
    Batch { seconds: u32 },
    /// 16 connections empty a queue that holds `depth`, by receives of ten and batches of deletes.
    Drain { depth: u32 },
    /// Eight producers and eight consumers of ten at a time, over 100 message groups; the order is checked.
    Fifo { seconds: u32 },
    /// 16 connections pass `messages` of 1 KiB through a queue, ten at a time.
    Pass { messages: u32 },
    /// The same with 4 KiB, for a time.
    Cycle { seconds: u32 },
}

impl Scenario {
    /// Returns the arguments of `holdfast bench`.
    fn arguments(self) -> Vec<String> {
        let text = match self {
            Self::Send { connections, seconds } => {
                format!("send --no-check --connections {connections} --duration {seconds}")
            }
            Self::SendKibibyte { connections, seconds } => {
                format!("send --no-check --connections {connections} --duration {seconds} --size 1KiB")
            }
            Self::Batch { seconds } => format!("send --no-check --batch 10 --duration {seconds}"),
            Self::Drain { depth } => format!("receive --batch 10 --messages {depth}"),
            Self::Fifo { seconds } => {
                format!("roundtrip --fifo --groups 100 --batch 10 --duration {seconds}")
            }
            Self::Cycle { seconds } => format!("roundtrip --batch 10 --size 4KiB --duration {seconds}"),
            Self::Pass { messages } => format!("roundtrip --batch 10 --size 1KiB --messages {messages}"),
        };
        text.split(' ').map(str::to_owned).collect()
    }
}

/// `holdfast bench`, whose runs fail when a message is lost, changed or out of order.
#[derive(Debug)]
pub(crate) struct Load {
    program: PathBuf,
    key: Signer,
}

/// What one run measured.
#[derive(Debug)]
pub(crate) struct Figures {
    pub(crate) requests_per_second: f64,
    pub(crate) messages_per_second: f64,
    /// Microseconds per request.
    pub(crate) server_cpu_us: f64,
    latency: Value,
}

impl Load {
    pub(crate) fn new(program: PathBuf) -> Self {
        let key = Signer::new(ACCESS_KEY_ID, SECRET_ACCESS_KEY);
        Self { program, key }
    }

    /// Returns a load that signs with another key, or with a session.
    pub(crate) fn signing(&self, key: Signer) -> Self {
        let program = self.program.clone();
        Self { program, key }
    }

    /// Loads our server.
    pub(crate) fn run(&self, server: &Server, scenario: Scenario) -> Result<Figures> {
        self.run_at(&server.sqs_url(), server.pid(), scenario)
    }

    /// Loads the process that serves `url` and returns what was measured; an error of the server is an error here.
    pub(crate) fn run_at(&self, url: &str, pid: u32, scenario: Scenario) -> Result<Figures> {
        let mut command = Command::new(&self.program);
        command
            .arg("bench")
            .args(scenario.arguments())
            .args(["--json", "--endpoint", url, "--server-pid", &pid.to_string()])
            .env("AWS_ACCESS_KEY_ID", &self.key.id)
            .env("AWS_SECRET_ACCESS_KEY", &self.key.secret)
            .env_remove("AWS_SESSION_TOKEN")
            .envs(self.key.token.iter().map(|token| ("AWS_SESSION_TOKEN", token)))
            .stdin(Stdio::null());
        let output = command.output().context("cannot start holdfast bench")?;
        let line = String::from_utf8_lossy(&output.stdout);
        eprintln!("    {}", line.trim_end());
        let report: Value = serde_json::from_str(&line).with_context(|| {
            let error = String::from_utf8_lossy(&output.stderr);
            format!("holdfast bench printed no result: {error}")
        })?;
        ensure!(
            output.status.success(),
            "holdfast bench found {}",
            report["findings"]
        );
        let number = |value: &Value| {
            value
                .as_f64()
                .with_context(|| format!("a figure is missing in {line}"))
        };
        let messages = &report["messages"];
        let moved = match scenario {
            Scenario::Send { .. } | Scenario::SendKibibyte { .. } | Scenario::Batch { .. } => {
                "sent_per_second"
            }
            Scenario::Drain { .. }
            | Scenario::Fifo { .. }
            | Scenario::Pass { .. }
            | Scenario::Cycle { .. } => "received_per_second",
        };
        Ok(Figures {
            requests_per_second: number(&report["requests"]["per_second"])?,
            messages_per_second: number(&messages[moved])?,
            server_cpu_us: number(&report["server"]["cpu_us_per_request"])?,
            latency: report["latency_us"].clone(),
        })
    }
}

impl Figures {
    /// Returns a quantile of the latency of single sends in microseconds: `p50` or `p99`.
    pub(crate) fn send_latency_us(&self, quantile: &str) -> Result<f64> {
        let latency = self.latency["send"][quantile].as_f64();
        latency.with_context(|| format!("no {quantile} of sends in {}", self.latency))
    }
}
