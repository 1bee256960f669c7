//! Feature level 24: a topic's default queue that nobody has read, whose copies are therefore spare.

use anyhow::{Result, ensure};
use serde_json::json;

use crate::release::content::Account;
use crate::release::site::Site;
use crate::release::survey::receive_all;

/// Adds the topic `ledger` with a default queue, a group and two messages.
pub(in crate::release) fn add(site: &mut Site, account: &Account) -> Result<()> {
    for (request, body) in [
        ("POST /api/topics", json!({ "name": "ledger" })),
        (
            "POST /api/groups",
            json!({ "topic": "ledger", "group": "auditors" }),
        ),
        ("POST /publish/ledger", json!("credit")),
        ("POST /publish/ledger", json!("debit")),
    ] {
        site.rest(&account.key, request, body)?;
    }

    ensure!(is_unread(site, account)?, "the new default queue is not unread");
    Ok(())
}

/// Receives the spare copies, which ends the queue's time as an unread queue.
pub(in crate::release) fn exercise(site: &mut Site, account: &Account) -> Result<()> {
    ensure!(is_unread(site, account)?, "the default queue is no longer unread");

    for queue in ["ledger", "ledger--auditors"] {
        let count = receive_all(site, account.number, queue)?;
        ensure!(count == 2, "{queue} delivered {count} of 2 messages");
    }

    ensure!(!is_unread(site, account)?, "the default queue is still unread");
    Ok(())
}

fn is_unread(site: &mut Site, account: &Account) -> Result<bool> {
    let output = site.sqs(&account.key, "ListQueueTags", "ledger", json!({}))?;
    Ok(!output["Tags"]["holdfast:unread"].is_null())
}
