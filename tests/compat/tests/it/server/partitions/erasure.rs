//! Deleted bodies leave the keys of Redis in every partition, also after a move and a change of owner.

use anyhow::{Result, ensure};
use harness::{Instances, Redis, eventually};
use serde_json::json;

use super::account::{Account, QUEUE};
use super::deployment::launch;

/// Returns how many segments hold a text.
fn holding(redis: &Redis, text: &str) -> Result<u64> {
    let script = "local n = 0
        for _, key in ipairs(redis.call('KEYS', '*:log:*')) do
          if string.find(redis.call('GET', key), ARGV[1], 1, true) then n = n + 1 end
        end
        return n";
    Ok(serde_json::from_value(
        redis.command(&["EVAL", script, "0", text])?,
    )?)
}

#[test]
fn deleted_bodies_leave_redis_and_o8_a_relayed_purge_is_logged() -> Result<()> {
    let redis = Redis::start(&[])?;
    let mut instances = Instances::start(
        launch(&redis.url())
            .unencrypted()
            .variable("HOLDFAST_ERASE_AFTER", "2s"),
        3,
        2,
    )?;
    let accounts = Account::several::<2>(&instances[0], 0)?;
    for account in &accounts {
        account.send(&instances[0], &["a-deleted-secret"])?;
    }
    instances.wait_for_move(instances.start_move(&accounts[0].name, 1)?, &["done"])?;
    ensure!(holding(&redis, "a-deleted-secret")? > 0);
    let relayer = &instances[instances.relayer(1)?];
    for account in &accounts {
        account.call(relayer, "PurgeQueue", json!({ "QueueUrl": QUEUE }))?;
        account.send(relayer, &["a-live-body"])?;
        let line = format!("address=127.0.0.1 queue={}/{QUEUE} messages=1", account.number);
        ensure!(
            instances.iter().any(|instance| instance.logged(&line)),
            "no {line}"
        );
    }
    let owner = instances.owner(1)?;
    instances.remove(owner).kill()?;
    eventually(|| {
        ensure!(
            holding(&redis, "a-deleted-secret")? == 0,
            "Redis still has the secret"
        );
        Ok(())
    })?;
    instances.kill_all();
    instances.add(1)?;
    for account in &accounts {
        let mut left = account.drain(&instances[0])?;
        left.dedup();
        ensure!(left == ["a-live-body"], "{left:?}");
    }
    Ok(())
}
