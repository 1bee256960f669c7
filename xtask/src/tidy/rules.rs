//! The schema of `xtask/tidy.toml`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

/// The contents of `xtask/tidy.toml`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Rules {
    pub(super) limits: Limits,
    /// The folders of `crates/`, from the highest layer to the lowest.
    pub(super) crate_layers: Vec<String>,
    /// Crates that must not be reachable from a crate, however indirectly.
    pub(super) unreachable: BTreeMap<String, BTreeSet<String>>,
    /// Crates of the workspace that may touch files.
    pub(super) file_users: BTreeSet<String>,
    /// Number of modules in each crate that are known to be in a dependency cycle.
    pub(super) circles: BTreeMap<String, usize>,
    /// The top-level modules of each crate, in order. A module may use only the modules before it.
    pub(super) layers: BTreeMap<String, Vec<String>>,
    /// Every direct third-party dependency, with the reason for using it.
    pub(super) dependencies: BTreeMap<String, String>,
    #[serde(default)]
    pub(super) exception: Vec<Exception>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Limits {
    pub(super) file_lines_max: usize,
    pub(super) file_bytes_max: u64,
    /// Maximum number of files in a folder. Applies only to the crates under `[layers]`.
    pub(super) folder_files_max: usize,
}

/// An exemption of one subject from one rule.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Exception {
    pub(super) rule: String,
    pub(super) subject: String,
    reason: String,
}

impl Rules {
    pub(super) fn read(path: &Path) -> Result<Self> {
        let text = fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
        let rules: Self = toml::from_str(&text).with_context(|| format!("in {}", path.display()))?;

        for exception in &rules.exception {
            let Exception {
                rule,
                subject,
                reason,
            } = exception;
            ensure!(
                !reason.trim().is_empty(),
                "the exception {rule} for {subject} has no reason"
            );
        }

        for (name, reason) in &rules.dependencies {
            ensure!(
                !reason.trim().is_empty(),
                "{name} has no reason in {}",
                path.display()
            );
        }
        Ok(rules)
    }
}
