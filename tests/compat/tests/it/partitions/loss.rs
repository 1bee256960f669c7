//! Makes Redis lose the log of partition 1 or its end, in a deployment with two partitions. Partition 0 keeps its own.

use anyhow::Result;
use compat::{Redis, Server};

use super::deployment::{Deployment, launch};

// Scripts, because nobody may write between two keys.
const SAVE: &str = "for _, key in ipairs(redis.call('KEYS', '{ssq:leader:*')) do redis.call('COPY', key, 'saved:' .. key) end";
const RESTORE: &str = "for _, key in ipairs(redis.call('KEYS', '{ssq:leader:*')) do redis.call('DEL', key) end \
     for _, key in ipairs(redis.call('KEYS', 'saved:*')) do redis.call('RENAME', key, key:sub(7)) end";

/// Marks what will be left of the log, as a sync of Redis does.
pub(super) fn save_log(redis: &Redis) -> Result<()> {
    redis.command(&["EVAL", SAVE, "0"]).map(drop)
}

/// Takes the log back to what was saved, or to nothing. One new instance replaces the others, which would write the rest again.
pub(super) fn lose_unsaved_log(redis: &Redis, deployment: &mut Deployment) -> Result<()> {
    deployment.instances.clear();
    redis.command(&["EVAL", RESTORE, "0"])?;
    deployment.instances.push(Server::start(launch(&redis.url()))?);
    Ok(())
}
