//! The tiers of tests. A tier is defined by what its tests need from the machine.

use std::fmt;

use anyhow::{Context, Result};

use crate::build::LATER_PACKAGES;

/// The first tier, or one of the suites after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tier {
    First,
    Sim,
    Server,
    Clients,
    Packages,
}

/// Tests in first-tier packages that run in a later suite instead: the suite, the package, and the prefix of the test
/// names.
#[rustfmt::skip]
pub(super) const DEFERRED: &[(Tier, &str, &str)] = &[
    (Tier::Sim, "journal-redis", "simulation::"),
    (Tier::Server, "smoke", "jobs::pass_over_redis"),
    (Tier::Server, "smoke", "releases::redis::"),
    (Tier::Server, "smoke", "releases::s3::"),
    (Tier::Server, "smoke", "releases::seal_keys::"),
    (Tier::Clients, "xtask", "test::links::"),
    (Tier::Clients, "xtask", "test::linters::"),
    (Tier::Clients, "xtask", "test::third_party::"),
    // The first tier opens the data directories of each release. The following tests need several servers per release.
    (Tier::Server, "smoke", "releases::stores::backups_"),
    (Tier::Server, "smoke", "releases::stores::clusters_"),
    (Tier::Server, "smoke", "releases::stores::exports_"),
    (Tier::Server, "smoke", "releases::stores::upgraded_"),
    // Some kernels let only root attach a socket filter.
    (Tier::Server, "listen-queue", "tests::a_filter_drops_more"),
    (Tier::Server, "listen-queue", "tests::a_flood_from_ever_new"),
    (Tier::Server, "listen-queue", "tests::an_address_that_floods_waits"),
    (Tier::Server, "listen-queue", "tests::the_longest_filter"),
    // Long seeded runs. `cargo test` runs one executable at a time, so each would leave the other cores idle.
    (Tier::Sim, "auth", "mutations::a_changed_bit_is_refused"),
    (Tier::Sim, "auth", "mutations::every_signed_request_verifies"),
    (Tier::Sim, "auth", "mutations::no_bytes_make_it_panic"),
    (Tier::Sim, "broker", "conservation::random_clients_lose"),
    (Tier::Sim, "broker", "three_nodes::three_owners_agree"),
    (Tier::Sim, "broker", "topic_model::a_publish_is_a_send"),
    (Tier::Sim, "cluster", "faults::reported_outcomes_match"),
    (Tier::Sim, "cluster", "recover::a_power_cut_at_any_step"),
    (Tier::Sim, "cluster", "sync::a_broken_transfer_resumes"),
    (Tier::Sim, "config", "large_files::many_"),
    (Tier::Sim, "history", "planted::a_right_server"),
    (Tier::Sim, "history", "planted::every_planted_bug_is_found_in_nine"),
    (Tier::Sim, "job-core", "ledger::a_ledger_knows_what_a_list"),
    (Tier::Sim, "journal", "long_writes::a_power_cut_at_any_step"),
    (Tier::Sim, "journal", "power_cut::acknowledged_entries_survive_power_cuts"),
    (Tier::Sim, "journal", "power_cut::without_fsync"),
    (Tier::Sim, "journal", "repair::a_flip_anywhere_in_a_sealed"),
    (Tier::Sim, "journal", "repair::a_flip_before_the_snapshot"),
    (Tier::Sim, "journal", "replicated_model::without_fsync"),
    (Tier::Sim, "journal-redis", "spill::the_owner_or_a_follower_writes_again"),
    (Tier::Sim, "queue-core", "additions::no_command_makes"),
    (Tier::Sim, "queue-core", "golden::a_flipped_byte_never_panics"),
    (Tier::Sim, "queue-core", "job_limits::nothing_starts_beyond"),
    (Tier::Sim, "queue-core", "job_retention::a_job_expires_exactly"),
    (Tier::Sim, "queue-core", "jobs::jobs_follow_the_model"),
    (Tier::Sim, "queue-core", "moves::an_account_that_moves_answers"),
    (Tier::Sim, "queue-core", "planted::every_planted_bug_is_found"),
    (Tier::Sim, "queue-core", "rules::sequences_2"),
    (Tier::Sim, "queue-core", "rules::sequences_3"),
    (Tier::Sim, "queue-core", "rules::sequences_4"),
    (Tier::Sim, "simulator", "planted::every_planted_bug_is_found"),
    (Tier::Sim, "topics", "filter_oracle::"),
];

impl Tier {
    pub(super) const SUITES: [Self; 4] = [Self::Sim, Self::Server, Self::Clients, Self::Packages];

    pub(super) fn suite_named(name: &str) -> Result<Self> {
        let known = Self::SUITES.map(|suite| suite.to_string()).join(", ");
        let found = Self::SUITES.into_iter().find(|suite| suite.to_string() == name);
        found.with_context(|| format!("unknown suite `{name}`; the suites are {known}"))
    }

    /// Returns the nextest filter that selects the tier's tests. In `compat`, each suite has a folder of its name.
    pub(super) fn filter(self) -> String {
        let folder = format!("package(=compat) & test(/^{self}::/)");
        let own = match self {
            // Mirrors the `--exclude` and `--skip` flags of `cargo test`. `--skip` matches anywhere in a name, in any
            // package.
            Self::First => format!(
                "not ({} | {})",
                LATER_PACKAGES.map(|name| format!("package(={name})")).join(" | "),
                DEFERRED
                    .iter()
                    .map(|(.., name)| format!("test(~{name})"))
                    .collect::<Vec<_>>()
                    .join(" | "),
            ),
            Self::Sim => "package(=cluster-sim) | package(=chaos)".to_owned(),
            Self::Server => format!("package(=bench) | ({folder})"),
            Self::Clients | Self::Packages => folder,
        };

        let deferred = DEFERRED.iter().filter(|(tier, ..)| *tier == self);
        deferred.fold(format!("({own})"), |filter, (_, package, name)| {
            format!("{filter} | (package(={package}) & test(/^{name}/))")
        })
    }
}

impl fmt::Display for Tier {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::First => "first",
            Self::Sim => "sim",
            Self::Server => "server",
            Self::Clients => "clients",
            Self::Packages => "packages",
        })
    }
}
