//! The rule that the first test tier enables the same features of each crate as the whole workspace.
//!
//! One differing feature would make the other tiers compile that crate again, with everything that depends on it.

use std::collections::BTreeSet;

use anyhow::Result;

use super::Report;
use crate::build::Scope;
use crate::tools::{capture, cargo};

/// Name prefixes of the crates that take too long to compile for the first tier.
const HEAVY: [&str; 3] = ["aws-sdk-sns", "aws-sdk-sqs", "criterion"];

pub(super) fn check(report: &mut Report) -> Result<()> {
    let whole = crates(Scope::Workspace)?;
    for line in crates(Scope::FirstTier)? {
        if HEAVY.iter().any(|name| line.starts_with(name)) {
            report.find("first-tier", &line, "must not be built by the first tier");
        } else if !whole.contains(&line) {
            let text = "has more features in the whole workspace: name them in tests/smoke/Cargo.toml";
            report.find("first-tier", &line, text);
        }
    }
    Ok(())
}

/// Returns each crate of a build as its name, version and features.
fn crates(scope: Scope<'_>) -> Result<BTreeSet<String>> {
    let mut tree = cargo();
    tree.args([
        "tree", "--color", "never", "--prefix", "none", "--format", "{p} {f}",
    ]);
    let listed = capture(tree.args(scope.arguments()))?;
    Ok(listed
        .lines()
        .map(|line| line.trim_end_matches(" (*)").to_owned())
        .collect())
}
