//! What a run found, for people, and what is kept of one that failed.

use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Error, Result};
use history::{History, Report, Verdict};

use crate::phases::{HANDED_OVER, KILLED};
use crate::{Mode, Plan};

/// The result of a run.
#[derive(Debug)]
pub struct Outcome {
    /// How it went.
    pub plan: Plan,
    /// What clients saw.
    pub history: History,
    /// What the judge says of it.
    pub report: Report,
    /// What the faults made instances over Redis do, and how often.
    pub effects: Vec<(&'static str, u64)>,
    /// Why it ended before its time.
    pub error: Option<Error>,
    /// The name and the log of each process.
    pub logs: Vec<(String, Vec<u8>)>,
}

impl Outcome {
    /// Whether everything was done, and every promise was kept.
    pub fn has_passed(&self) -> bool {
        self.error.is_none() && self.report.verdict == Verdict::Pass
    }

    /// Returns how long it took after each fault of this name until a call was carried out that began after it.
    fn gaps(&self, name: &str) -> Vec<Duration> {
        let faults = self.history.faults.iter().filter(|fault| fault.name == name);
        let mut gaps: Vec<_> = faults
            .filter_map(|fault| {
                let later = self.history.operations.iter();
                let later = later.filter(|operation| {
                    operation.is_done() && operation.invoked_micros >= fault.began_micros
                });
                let first = later.filter_map(|operation| operation.returned_micros).min()?;
                Some(Duration::from_micros(first.saturating_sub(fault.began_micros)))
            })
            .collect();
        gaps.sort_unstable();
        gaps
    }

    /// Writes history and logs to a folder, to be looked at.
    pub fn keep(&self, folder: &Path) -> Result<()> {
        fs::create_dir_all(folder)?;
        fs::write(folder.join("history.json"), serde_json::to_vec(&self.history)?)?;
        fs::write(folder.join("report.txt"), self.to_string())?;
        for (name, log) in &self.logs {
            fs::write(folder.join(format!("{name}.log")), log)?;
        }
        Ok(())
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "seed {}, {} operations",
            self.plan.seed,
            self.history.operations.len()
                + self.history.job_operations.len()
                + self.history.workflow_operations.len()
        )?;
        for (name, count) in &self.effects {
            writeln!(f, "{name}: {count}")?;
        }
        let timed: &[&str] = match self.plan.mode {
            Mode::Cluster => &[KILLED, HANDED_OVER],
            Mode::Redis | Mode::Partitions | Mode::Sentinel => &[],
        };
        for name in timed {
            let seconds: Vec<_> = self
                .gaps(name)
                .iter()
                .map(|gap| format!("{:.2}", gap.as_secs_f64()))
                .collect();
            writeln!(f, "{name}: served again after {} s", seconds.join(" "))?;
        }
        if let Some(error) = &self.error {
            writeln!(f, "ended before its time: {error:#}")?;
        }
        if let Verdict::Fail(violations) = &self.report.verdict {
            // The report lists only the first ones.
            let mut counts = BTreeMap::<_, usize>::new();
            for violation in violations {
                *counts.entry(violation.rule).or_default() += 1;
            }
            writeln!(f, "violations by rule: {counts:?}")?;
        }
        write!(f, "{}", self.report)
    }
}
