//! Rules about dependencies: between workspace crates, and on third-party crates.
//!
//! The dependencies come from `cargo metadata`, not from the manifests, so the rules apply to the graph that is
//! compiled.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde::Deserialize;

use super::{Report, crate_layers};
use crate::tools::{host_metadata, root};

#[derive(Debug, Deserialize)]
struct Metadata {
    workspace_root: PathBuf,
    packages: Vec<Package>,
    workspace_members: BTreeSet<String>,
    resolve: Resolve,
}

#[derive(Debug, Deserialize)]
struct Package {
    id: String,
    name: String,
    manifest_path: PathBuf,
    dependencies: Vec<Dependency>,
}

#[derive(Debug, Deserialize)]
struct Dependency {
    name: String,
    kind: Option<String>,
    source: Option<String>,
    path: Option<PathBuf>,
}

#[derive(Debug, Deserialize)]
struct Resolve {
    nodes: Vec<Node>,
}

#[derive(Debug, Deserialize)]
struct Node {
    id: String,
    deps: Vec<Edge>,
}

#[derive(Debug, Deserialize)]
struct Edge {
    pkg: String,
    dep_kinds: Vec<EdgeKind>,
}

#[derive(Debug, Deserialize)]
struct EdgeKind {
    kind: Option<String>,
}

pub(super) fn check(report: &mut Report) -> Result<()> {
    let text = host_metadata(root(), &[])?;
    let metadata: Metadata =
        serde_json::from_str(&text).context("cannot parse the output of `cargo metadata`")?;

    for package in &metadata.packages {
        if metadata.workspace_members.contains(&package.id) {
            check_layer(&metadata.workspace_root, package, report)?;
        }
    }

    check_unreachable(&metadata, report);
    check_reasons(&metadata, report);
    Ok(())
}

/// Checks the folders of a workspace crate and of its workspace dependencies against the order of the layers.
fn check_layer(root: &Path, package: &Package, report: &mut Report) -> Result<()> {
    let mut dependencies = Vec::new();
    for dependency in &package.dependencies {
        if let Some(path) = &dependency.path {
            dependencies.push(crate_layers::Dependency {
                folder: path.strip_prefix(root)?,
                is_for_tests: dependency.kind.as_deref() == Some("dev"),
            });
        }
    }

    let manifest = package.manifest_path.strip_prefix(root)?;
    crate_layers::check(manifest.parent().unwrap_or(manifest), &dependencies, report);
    Ok(())
}

/// Checks that `[dependencies]` in `xtask/tidy.toml` has a reason for each direct third-party dependency, and no unused
/// reasons.
fn check_reasons(metadata: &Metadata, report: &mut Report) {
    let members = metadata
        .packages
        .iter()
        .filter(|package| metadata.workspace_members.contains(&package.id));
    let mut used = BTreeMap::new();
    for package in members {
        for dependency in package
            .dependencies
            .iter()
            .filter(|dependency| dependency.source.is_some())
        {
            used.entry(dependency.name.clone())
                .or_insert_with(|| package.name.clone());
        }
    }

    let explained: BTreeSet<String> = report.rules.dependencies.keys().cloned().collect();
    for (name, user) in used.iter().filter(|(name, _)| !explained.contains(*name)) {
        report.find(
            "reasons",
            name,
            &format!("used by {user} without a reason under [dependencies]"),
        );
    }

    for name in explained.iter().filter(|name| !used.contains_key(*name)) {
        report.find("reasons", name, "has a reason, but no crate uses it");
    }
}

/// Checks that no crate reaches a crate that `[unreachable]` forbids, through any chain of normal dependencies.
fn check_unreachable(metadata: &Metadata, report: &mut Report) {
    let names: BTreeMap<&str, &str> = metadata
        .packages
        .iter()
        .map(|package| (package.id.as_str(), package.name.as_str()))
        .collect();
    let nodes: BTreeMap<&str, &Node> = metadata
        .resolve
        .nodes
        .iter()
        .map(|node| (node.id.as_str(), node))
        .collect();

    for (member, forbidden) in report.rules.unreachable.clone() {
        let start = metadata
            .workspace_members
            .iter()
            .find(|id| names.get(id.as_str()) == Some(&member.as_str()));
        let Some(start) = start else {
            report.find("unreachable", &member, "is not a crate of the workspace");
            continue;
        };

        for id in reachable(start, &nodes) {
            let name = names.get(id).copied().unwrap_or_default();
            if forbidden.contains(name) {
                report.find(
                    "unreachable",
                    &member,
                    &format!("must not see {name}, however indirectly"),
                );
            }
        }
    }
}

fn reachable<'a>(start: &'a str, nodes: &BTreeMap<&'a str, &'a Node>) -> BTreeSet<&'a str> {
    let mut seen = BTreeSet::new();
    let mut waiting = vec![start];
    while let Some(id) = waiting.pop() {
        if !seen.insert(id) {
            continue;
        }
        for edge in nodes.get(id).into_iter().flat_map(|node| &node.deps) {
            if edge.dep_kinds.iter().any(|kind| kind.kind.is_none()) {
                waiting.push(&edge.pkg);
            }
        }
    }
    seen
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::tidy::rules::Rules;

    /// Returns the findings if `cli` depends on `client`, and `client` on `broker` with a dependency of this kind.
    fn findings(kind: Option<&str>) -> Vec<String> {
        let package = |name| json!({ "id": name, "name": name, "manifest_path": "", "dependencies": [] });
        let metadata = json!({
            "workspace_root": "",
            "packages": [package("cli"), package("client"), package("broker")],
            "workspace_members": ["cli"],
            "resolve": { "nodes": [
                { "id": "cli", "deps": [{ "pkg": "client", "dep_kinds": [{ "kind": null }] }] },
                { "id": "client", "deps": [{ "pkg": "broker", "dep_kinds": [{ "kind": kind }] }] },
            ] },
        });

        let mut rules: Rules = toml::from_str(include_str!("../../tidy.toml")).unwrap();
        rules.exception.clear();
        rules.unreachable.retain(|member, _| member == "cli");
        let mut report = Report::new(rules);

        check_unreachable(&serde_json::from_value(metadata).unwrap(), &mut report);
        report.finish()
    }

    #[test]
    fn a_forbidden_crate_is_found_behind_another_crate() {
        assert_eq!(
            findings(None),
            ["cli: must not see broker, however indirectly [unreachable]"]
        );
    }

    #[test]
    fn the_dependencies_of_tests_are_not_followed() {
        assert!(findings(Some("dev")).is_empty());
    }
}
