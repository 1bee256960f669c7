//! A partition loses the end of its log after a move has ended. No move is responsible for the account then, and it must not stay closed.

use anyhow::{Result, ensure};
use compat::{Redis, Server, wait_for};
use serde_json::json;

use super::account::QUEUE;
use super::deployment::{Deployment, launch};
use super::gate::Gate;
use super::loss::{lose_unsaved_log, save_log};
use super::moves::{ENDED, check_home};
use crate::cluster::LIMIT;
use crate::redis::fleet::list;

fn wait_until_done(deployment: &Deployment, id: u64) -> Result<()> {
    let moved = deployment.wait_for_move(id, &ENDED)?;
    ensure!(moved["state"] == "done", "{moved}");
    Ok(())
}

fn wait_until_logged(instance: &Server, text: &str) -> Result<()> {
    wait_for(text, LIMIT, || Ok(instance.logged(text).then_some(())))
}

#[test]
fn a_target_that_forgets_the_switch_serves_its_copy_again() -> Result<()> {
    let redis = Redis::start(&[])?;
    let gate = Gate::start(&redis)?;
    let mut deployment = Deployment::start(launch(&gate.url()), 1, 2)?;
    let [account] = deployment.accounts()?;
    account.send(&deployment.instances[0], &["one", "two"])?;
    let id = gate.move_until_switch(&deployment, &account)?;
    save_log(&redis)?;
    gate.open();
    wait_until_done(&deployment, id)?;

    lose_unsaved_log(&redis, &mut deployment)?;
    let instance = &deployment.instances[0];
    wait_until_logged(instance, "resumed an account that a move had left paused")?;
    check_home(&deployment, &account, 1, &[0, 1])?;
    let mut found = account.drain(instance)?;
    // A send that got 503 may have been stored before it was repeated.
    found.dedup();
    ensure!(found == ["one", "two"], "{found:?}");
    Ok(())
}

#[test]
fn an_account_whose_only_copy_is_lost_goes_on_empty_and_the_log_says_so() -> Result<()> {
    let redis = Redis::start(&[])?;
    let mut deployment = Deployment::start(launch(&redis.url()), 1, 2)?;
    let [_, account, _, neighbour] = deployment.accounts()?;
    ensure!(deployment.home(&account)? == 1 && deployment.home(&neighbour)? == 1);
    account.send(&deployment.instances[0], &["lost"])?;
    neighbour.send(&deployment.instances[0], &["stays"])?;
    // The partition remembers that the account has left, and forgets that it came back.
    wait_until_done(&deployment, deployment.start_move(&account, 0)?)?;
    save_log(&redis)?;
    wait_until_done(&deployment, deployment.start_move(&account, 1)?)?;

    lose_unsaved_log(&redis, &mut deployment)?;
    let instance = &deployment.instances[0];
    wait_until_logged(instance, "Redis has lost an account that had moved")?;
    let listed = account.call(instance, "ListQueues", json!({}))?;
    ensure!(list(&listed["QueueUrls"]).is_empty(), "{listed}");
    account.call(instance, "CreateQueue", json!({ "QueueName": QUEUE }))?;
    account.send(instance, &["new"])?;
    for (owner, body) in [(&account, "new"), (&neighbour, "stays")] {
        let mut found = owner.drain(instance)?;
        found.dedup();
        ensure!(found == [body], "{}: {found:?}", owner.name);
    }
    Ok(())
}
