//! Feature level 16: an account that was restored from a backup into the running server.

use anyhow::{Result, ensure};
use serde_json::json;

use crate::release::content::create_account;
use crate::release::site::Site;
use crate::release::survey::receive_all;

const ACCOUNT: (&str, &str) = ("restored", "777777777777");

/// Adds an account with one message, takes a backup, deletes the account's queue, and restores the account.
pub(in crate::release) fn add(site: &mut Site) -> Result<()> {
    let account = create_account(site, ACCOUNT)?;
    account.create_queue(site, "orders", json!({}))?;
    account.send(site, "orders", json!({ "MessageBody": "from a backup" }))?;

    site.verb(None, "backup create --unencrypted $CONTROL --to before-the-loss")?;
    site.sqs(&account.key, "DeleteQueue", "orders", json!({}))?;
    site.wait_until_caught_up()?;

    site.verb(
        None,
        &format!(
            "restore before-the-loss --account {} --endpoint $CONTROL",
            account.name
        ),
    )
    .map(drop)
}

/// Checks that the restored message can be received.
pub(in crate::release) fn exercise(site: &mut Site) -> Result<()> {
    ensure!(
        receive_all(site, ACCOUNT.1, "orders")? == 1,
        "the restored message is gone"
    );
    Ok(())
}
