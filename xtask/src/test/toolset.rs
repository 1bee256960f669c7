//! The tools and privileges that each suite needs, and their installation.

use std::path::PathBuf;
use std::process::Command;
use std::sync::Mutex;
use std::thread;

use anyhow::{Result, ensure};

use super::linters;
use super::long::LONG_RUN_TOOLS;
use super::tier::Tier::{self, Clients, Packages, Server, Sim};
use crate::browser;
use crate::clients::{self, Variables, debian_program, proxy, python};
use crate::install::{MissingPrerequisite, node, system_program};
use crate::package::{chart, image_tools, npm, wheel};
use crate::recipes::{go, serverless, spring, terraform};
use crate::tools::works;

/// Number of concurrent installations. An installation spends much of its time waiting for a registry.
const INSTALLERS: usize = 4;

/// A tool's name, the suites that need the tool, and its install function.
type Tool = (&'static str, &'static [Tier], fn() -> Result<Variables>);

/// All tools, with the slowest to install first.
#[rustfmt::skip]
const TOOLS: &[Tool] = &[
    ("Go", &[Clients], go::install),
    ("OpenTofu and the AWS provider", &[Clients], terraform::install),
    ("Chromium", &[Clients], browser::install),
    ("Celery, Dramatiq and moto", &[Clients], || named("HOLDFAST_TEST_PYTHON_WORKERS", python("-workers"))),
    ("the Python packages of the full image", &[Clients], || named("HOLDFAST_TEST_PYTHON_FULL_IMAGE", clients::full_image_python())),
    ("Serverless", &[Clients], serverless::install),
    ("Helm and Kubernetes", &[Clients, Packages], chart::install),
    ("containers", &[Packages], image_tools::install),
    ("Spring", &[Packages], spring::install),
    ("Django 6", &[Clients, Packages], || named("HOLDFAST_TEST_PYTHON_DJANGO", clients::django())),
    ("boto3 and the AWS CLI", &[Clients, Packages], boto3),
    ("boto3 with the Query protocol", &[Clients], || named("HOLDFAST_TEST_PYTHON_QUERY", python("-query"))),
    ("pytest and database drivers", &[Clients], || named("HOLDFAST_TEST_PYTHON_JOBS", python("-jobs"))),
    ("Python's packaging tools", &[Clients, Packages], wheel::install),
    ("Testcontainers", &[Packages], || named("HOLDFAST_TEST_PYTHON_TESTCONTAINERS", python("-testcontainers"))),
    ("the AWS SDK for JavaScript", &[Clients, Packages], javascript),
    ("Jest and Vitest", &[Packages], npm::install),
    ("script linters", &[Clients], || linters::install().map(|()| Variables::new())),
    ("cargo-deny", &[Clients], || named("HOLDFAST_TEST_CARGO_DENY", clients::cargo_deny())),
    ("lychee", &[Clients], || named("HOLDFAST_TEST_LYCHEE", clients::lychee())),
    ("Redis", &[Sim, Server, Clients, Packages], || named("HOLDFAST_TEST_REDIS", clients::redis())),
    ("Valkey", &[Server], || named("HOLDFAST_TEST_VALKEY", clients::valkey())),
    ("SeaweedFS", &[Server, Packages], || named("HOLDFAST_TEST_SEAWEEDFS", clients::seaweedfs())),
    ("PostgreSQL", &[Server, Clients], || named("HOLDFAST_TEST_POSTGRES", clients::postgres())),
    ("nginx", &[Server], || named("HOLDFAST_TEST_NGINX", proxy("nginx"))),
    ("HAProxy", &[Server], || named("HOLDFAST_TEST_HAPROXY", proxy("haproxy"))),
    ("promtool", &[Clients], || named("HOLDFAST_TEST_PROMTOOL", debian_program("prometheus", "promtool"))),
    ("ShellCheck", &[Packages], || named("HOLDFAST_TEST_SHELLCHECK", debian_program("shellcheck", "shellcheck"))),
    ("actionlint", &[Packages], || named("HOLDFAST_TEST_ACTIONLINT", clients::actionlint())),
    ("Docker Compose", &[Packages], || named("HOLDFAST_TEST_COMPOSE", image_tools::compose())),
    ("curl", &[Server, Clients, Packages], || named("HOLDFAST_TEST_CURL", system_program("curl", "curl"))),
    ("OpenSSL", &[Server], || named("HOLDFAST_TEST_OPENSSL", system_program("openssl", "openssl"))),
    ("script", &[Server], || named("HOLDFAST_TEST_SCRIPT", system_program("script", "bsdutils"))),
    ("dpkg", &[Packages], || named("HOLDFAST_TEST_DPKG", system_program("dpkg-deb", "dpkg"))),
    ("man", &[Packages], || system_program("mandb", "man-db").map(|_| Variables::new())),
    ("systemd", &[Packages], || system_program("systemd-analyze", "systemd").map(|_| Variables::new())),
    ("network namespaces", &[Sim, Server], network_namespaces),
    ("the right to mount", &[Server], mount),
];

/// The tools that were installed for a set of tiers.
#[derive(Debug, Default)]
pub(super) struct Toolset {
    installed: Vec<(&'static [Tier], Variables)>,
    /// A line with the remedy for each tool that this machine lacks.
    pub(super) missing: Vec<String>,
}

impl Toolset {
    /// Installs the tools of these tiers, and no others. A short run does not get the tools of the long runs.
    pub(super) fn install(tiers: &[Tier], is_short: bool) -> Result<Self> {
        let is_needed = |(name, suites, _): &&Tool| {
            let is_left_out = is_short && LONG_RUN_TOOLS.contains(name);
            !is_left_out && suites.iter().any(|suite| tiers.contains(suite))
        };
        let pending = Mutex::new(TOOLS.iter().filter(is_needed));
        let next = || pending.lock().ok()?.next();

        let results: Vec<_> = thread::scope(|scope| {
            let work = || {
                std::iter::from_fn(next)
                    .map(|(name, suites, get)| (name, suites, get()))
                    .collect::<Vec<_>>()
            };
            let installers = [(); INSTALLERS].map(|()| scope.spawn(work));
            let ended = installers.into_iter().map(|installer| installer.join());
            ended
                .flat_map(|results| results.expect("installing does not panic"))
                .collect()
        });

        let mut toolset = Self::default();
        for (name, suites, result) in results {
            match result {
                Ok(variables) => toolset.installed.push((suites, variables)),
                Err(remedy) if remedy.is::<MissingPrerequisite>() => {
                    toolset.missing.push(format!("missing {name}: {remedy}"))
                }
                Err(error) => return Err(error.context(format!("cannot install {name}"))),
            }
        }

        toolset.missing.sort();
        toolset.missing.iter().for_each(|line| eprintln!("    {line}"));
        Ok(toolset)
    }

    /// Returns the environment variables that tests use to find the tools.
    pub(super) fn variables(&self) -> Variables {
        self.installed
            .iter()
            .flat_map(|(_, variables)| variables.clone())
            .collect()
    }

    /// Returns whether `variable` belongs to a tool that was installed only for tiers other than `tier`.
    pub(super) fn is_borrowed(&self, tier: Tier, variable: &str) -> bool {
        let others = self
            .installed
            .iter()
            .filter(|(suites, _)| !suites.contains(&tier));
        others
            .flat_map(|(_, variables)| variables)
            .any(|(name, _)| *name == variable)
    }
}

fn named(variable: &'static str, path: Result<PathBuf>) -> Result<Variables> {
    Ok(vec![(variable, path?)])
}

fn boto3() -> Result<Variables> {
    let python = python("")?;
    Ok(vec![
        ("HOLDFAST_TEST_AWS", python.with_file_name("aws")),
        ("HOLDFAST_TEST_PYTHON", python),
    ])
}

fn javascript() -> Result<Variables> {
    Ok(vec![
        ("HOLDFAST_TEST_NODE_MODULES", clients::node_modules()?),
        ("HOLDFAST_TEST_NODE", node()),
    ])
}

/// Checks that network namespaces work, which the harness needs to put servers into zones. Returns the variable for
/// `ip`.
pub(crate) fn network_namespaces() -> Result<Variables> {
    let is_allowed = |script| works(Command::new("unshare").args(["--net", "sh", "-c", script]));
    ensure!(
        is_allowed("echo 1 > /proc/sys/net/ipv4/ip_forward"),
        MissingPrerequisite::new("run as root on Linux")
    );

    let ip = system_program("ip", "iproute2")?;
    ensure!(
        is_allowed("ip link add type veth && ip rule add blackhole"),
        MissingPrerequisite::new("use a kernel with veth and policy routing")
    );
    Ok(vec![("HOLDFAST_TEST_IP", ip)])
}

fn mount() -> Result<Variables> {
    // Root in a container usually lacks the capability, so try to create a short-lived mount namespace.
    let may_mount = works(Command::new("unshare").args(["--mount", "true"]));
    ensure!(may_mount, MissingPrerequisite::new("run as root on Linux"));
    named("HOLDFAST_TEST_MOUNT", system_program("mount", "mount"))
}
