//! A partition loses the end of its log after a move has ended. No move is responsible for the account then, and it must not stay closed.

use anyhow::{Result, ensure};
use compat::{Redis, Server, wait_for};

use super::deployment::{Deployment, launch};
use super::gate::Gate;
use super::loss::{lose_unsaved_log, save_log};
use super::moves::{ENDED, check_home};
use crate::cluster::LIMIT;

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
