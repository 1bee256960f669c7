//! The web console in a real browser. Each test starts servers, and runs one file of `clients/console/scenarios` against them.
//!
//! The cases and their names are in those files. `HOLDFAST_TEST_CASE=WORDS` runs only the cases whose names match.

use anyhow::Result;
use harness::cluster::Trio;
use harness::{Launch, Port, Redis, Server, TOKEN};

use crate::fixtures::browser::run;

fn with_token() -> Launch {
    Launch::with_keys().variable("HOLDFAST_ADMIN_TOKEN", TOKEN)
}

#[test]
fn every_screen_is_accessible_in_every_state_size_and_language() -> Result<()> {
    run("screens.cjs", &mut Server::dev()?, None)
}

#[test]
fn messages_are_sent_looked_at_and_moved_back() -> Result<()> {
    run("messages.cjs", &mut Server::dev()?, None)
}

#[test]
fn an_action_happens_once_and_only_on_what_its_dialog_showed() -> Result<()> {
    run("actions.cjs", &mut Server::dev()?, None)
}

#[test]
fn failed_jobs_are_explained_and_handled_in_bulk() -> Result<()> {
    run("failed_jobs.cjs", &mut Server::dev()?, None)
}

#[test]
fn a_workflow_is_shown_signalled_and_replayed() -> Result<()> {
    run("workflows.cjs", &mut Server::start(with_token())?, Some(TOKEN))
}

#[test]
fn schedules_are_listed_found_and_edited() -> Result<()> {
    run("schedules.cjs", &mut Server::dev()?, None)
}

#[test]
fn dead_letters_are_counted_downloaded_and_resent() -> Result<()> {
    run("dead_letters.cjs", &mut Server::dev()?, None)
}

#[test]
fn jobs_are_found_and_changed() -> Result<()> {
    run("jobs.cjs", &mut Server::dev()?, None)
}

#[test]
fn busy_workers_and_held_back_and_quarantined_jobs_are_shown() -> Result<()> {
    run("workers.cjs", &mut Server::dev()?, None)
}

#[test]
fn topics_are_tried_and_changed() -> Result<()> {
    run("topics.cjs", &mut Server::dev()?, None)
}

#[test]
fn accounts_get_limits_and_keys() -> Result<()> {
    run("accounts.cjs", &mut Server::dev()?, None)
}

#[test]
fn operators_sign_in_keep_to_their_roles_and_outlast_a_crash() -> Result<()> {
    let port = Port::reserve()?;
    let mut server = Server::start(with_token().control_port(port.number()))?;
    run("operators.cjs", &mut server, Some(TOKEN))
}

#[test]
fn ten_thousand_queues_are_paged_sorted_and_filtered() -> Result<()> {
    run("many_queues.cjs", &mut Server::dev()?, None)
}

#[test]
fn a_follower_performs_actions_hands_leadership_over_and_reports_a_lost_majority() -> Result<()> {
    let mut trio = Trio::form_from(&with_token(), |_, launch| launch)?;
    let follower = (trio.leader()? + 1) % trio.nodes.len();
    let mut node = trio.nodes.remove(follower);
    run("cluster.cjs", &mut node, Some(TOKEN))?;

    trio.nodes.iter_mut().try_for_each(Server::kill)?;
    run("cluster/no_majority.cjs", &mut node, Some(TOKEN))
}

#[test]
fn an_instance_over_redis_performs_actions_and_shows_the_owner_and_the_partitions() -> Result<()> {
    let redis = Redis::start(&[])?;
    let launch = with_token().variable("HOLDFAST_REDIS_URL", &redis.url());
    let owner = Server::start(launch.clone())?;
    owner.add_partitions(1)?;
    run("redis.cjs", &mut Server::start(launch)?, Some(TOKEN))
}

#[test]
fn the_first_steps_of_empty_screens_work_with_and_without_dev() -> Result<()> {
    run("first_steps.cjs", &mut Server::dev()?, None)?;
    run("first_steps.cjs", &mut Server::managed()?, Some(TOKEN))
}

#[test]
fn a_server_without_a_token_says_how_to_set_one() -> Result<()> {
    run("no_token.cjs", &mut Server::start(Launch::with_keys())?, None)
}

#[test]
fn findings_have_remedies_and_an_incomplete_diagnosis_says_so() -> Result<()> {
    run("findings.cjs", &mut Server::dev()?, None)
}

#[test]
fn losses_are_shown_before_and_afterwards() -> Result<()> {
    run("losses.cjs", &mut Server::dev()?, None)
}
