//! The long runs, which `--short` leaves out so that the other tests end within an hour on two slow cores, with their build.
//!
//! A long run takes tens of seconds, or needs a tool that takes as long to install. Its suite runs it without `--short`.

use anyhow::{Result, ensure};

use super::assignment::Assignment;

/// The variable that is set in a short run. A test with many cases may then play fewer.
pub(super) const SHORT_VARIABLE: &str = "HOLDFAST_TEST_SHORT";

/// The package of each group of long runs, and the prefix of the test names.
#[rustfmt::skip]
const LONG: &[(&str, &str)] = &[
    // Failovers of Redis with real processes. Its simulation stays, and so does chaos on a cluster and over one Redis.
    ("chaos", "accounts_that_move_between_partitions"),
    ("chaos", "partitions_over_redis_with_sentinel"),
    ("compat", "server::partitions::replacements::"),
    ("compat", "server::redis::zones::"),
    // Outages of shards and replicas, which wait for leases to end. Moves, repairs, losses and one failover stay.
    ("compat", "server::partitions::attaching::"),
    ("compat", "server::partitions::copies::"),
    ("compat", "server::partitions::outages::"),
    ("compat", "server::partitions::reverts::"),
    ("compat", "server::partitions::rollouts::"),
    ("compat", "server::partitions::shards::"),
    ("compat", "server::partitions::verbs::"),
    ("compat", "server::redis::managed::"),
    ("compat", "server::redis::quorum::a_stale_replica_"),
    ("compat", "server::redis::quorum::auto_stops_"),
    ("compat", "server::redis::quorum::majority_never_"),
    ("compat", "server::redis::quorum::nobody_takes_over_"),
    ("compat", "server::redis::reshard::"),
    ("compat", "server::redis::topology::"),
    // Further cases of subjects that keep a shorter test: other stores, versions, kinds of program and causes.
    ("compat", "clients::identity::browser::"),
    ("compat", "clients::libraries::django::tasks_and_the_outbox_work_with_django_5"),
    ("compat", "clients::libraries::python::workflows_run_on_a_server_"),
    ("compat", "clients::libraries::worker_contract::a_blocking_handler_"),
    ("compat", "clients::libraries::worker_contract::ordinary_code_"),
    ("compat", "clients::redis::round_robin::"),
    ("compat", "clients::situations::broken::"),
    ("compat", "server::backups::disasters::recover::"),
    ("compat", "server::backups::s3::faults::"),
    ("compat", "server::backups::s3::settings::"),
    ("compat", "server::cluster::causes::"),
    // Further seeds and sweeps. The seeds that have found a fault stay.
    ("auth", "mutations::a_changed_bit_is_refused"),
    ("cluster", "sync::a_broken_transfer_resumes"),
    ("cluster-sim", "five_seeds_with_workflows"),
    ("cluster-sim", "ten_seeds_with_erasure"),
    ("cluster-sim", "ten_seeds_with_jobs"),
    ("compat", "clients::console::browser::every_screen_is_accessible"),
    ("compat", "server::backups::life::model::the_backups_of_a_cluster"),
    ("compat", "server::backups::life::model::the_backups_of_an_instance"),
    ("queue-core", "rules::sequences_2"),
    ("queue-core", "rules::sequences_3"),
    ("queue-core", "rules::sequences_4"),
    ("topics", "filter_oracle::the_engine_agrees"),
    // These test the simulation, its checker and the benchmark, not the product.
    ("cluster-sim", "every_planted_bug_is_found"),
    ("cluster-sim", "the_same_seed_twice"),
    ("compat", "clients::rivals::"),
    ("history", "planted::a_right_server"),
    ("history", "planted::every_planted_bug_is_found_in_nine"),
    // Other tests open these stores of every release, and start its data directories without the seal key.
    ("smoke", "releases::seal_keys::clusters_"),
    ("smoke", "releases::seal_keys::logs_in_redis_"),
    ("smoke", "releases::seal_keys::restored_backups_"),
    ("smoke", "releases::s3::"),
    // Floods and large states.
    ("compat", "server::backups::s3::verbs::a_large_state_"),
    ("compat", "server::overload::front_door::five_thousand_polls"),
    ("compat", "server::overload::neighbour::an_account_cannot_fragment"),
    ("compat", "server::storage::disk_recovery::a_follower_catches_up_with_a_large"),
    ("compat", "server::storage::disk_recovery::a_full_follower_returns_"),
    ("compat", "server::storage::disk_recovery::a_received_state_takes_little"),
    ("compat", "server::topics::fan_out::a_subscription_gets_what_is_published_right_after_it_through"),
    // Tools that take long to install or to start, around calls that the other SDKs make too.
    ("compat", "clients::emulation::full_image::"),
    ("compat", "clients::emulation::localstack::terraform::"),
    ("compat", "clients::emulation::serverless::"),
    ("compat", "clients::identity::kubernetes::the_example_"),
    ("compat", "clients::sdks::go::the_page_works"),
    ("compat", "clients::sdks::go::the_project_"),
    ("compat", "packages::spring::"),
    // Further ways to install. One test of each kind of package stays, and so do the examples of the manual.
    ("compat", "packages::archive::each_archive_"),
    ("compat", "packages::archive::packing_again_"),
    ("compat", "packages::archive::the_formula_"),
    ("compat", "packages::deb::backups_get_no_"),
    ("compat", "packages::deb::keys_settings_and_messages_"),
    ("compat", "packages::django::"),
    ("compat", "packages::install_table::npm_serves"),
    ("compat", "packages::node::from_a_registry_"),
    ("compat", "packages::node::the_fixtures_work_under_jest"),
    ("compat", "packages::node::the_fixtures_work_under_vitest"),
    ("compat", "packages::python::the_client_installs_from_git"),
    ("compat", "packages::python::the_pytest_fixtures_"),
    // Containers, and the chart on an API server. The tests of what the chart renders stay.
    ("compat", "packages::chart::installing::"),
    ("compat", "packages::chart::pods::"),
    ("compat", "packages::chart::rollouts::"),
    ("compat", "packages::images::"),
    ("compat", "packages::install_table::docker_"),
];

/// The names in `toolset.rs` of the tools that only long runs use.
pub(super) const LONG_RUN_TOOLS: [&str; 8] = [
    "Go",
    "OpenTofu and the AWS provider",
    "the Python packages of the full image",
    "Serverless",
    "containers",
    "Spring",
    "Testcontainers",
    "Docker Compose",
];

/// Returns the nextest filter that selects the long runs.
pub(super) fn filter() -> String {
    let groups = LONG
        .iter()
        .map(|(package, prefix)| format!("(package(={package}) & test(/^{prefix}/))"));
    groups.collect::<Vec<_>>().join(" | ")
}

/// Returns the number of long runs. Fails if an entry of [`LONG`] matches no test, as after a rename.
pub(super) fn count(assignment: &Assignment) -> Result<usize> {
    let mut total = 0;
    for (package, prefix) in LONG {
        let tests = assignment.keys().filter(|test| test.starts_with(package, prefix));
        let count = tests.count();
        ensure!(
            count > 0,
            "xtask/src/test/long.rs names {package} {prefix}, which matches no test"
        );
        total += count;
    }
    Ok(total)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test::runner::Test;
    use crate::test::tier::Tier;

    #[test]
    fn an_entry_that_matches_no_test_is_named() {
        let tests = LONG.iter().map(|(package, prefix)| Test::new(package, prefix));
        let mut assignment: Assignment = tests.map(|test| (test, Tier::Sim)).collect();
        assignment.insert(Test::new("chaos", "a_short_one"), Tier::Sim);
        assert_eq!(count(&assignment).unwrap(), LONG.len());

        assignment.remove(&Test::new("compat", "packages::spring::"));
        let error = count(&assignment).unwrap_err().to_string();
        assert!(error.contains("compat packages::spring::"), "{error}");
    }
}
