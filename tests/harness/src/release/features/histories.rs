//! Feature level 23: a directory with backups from two histories (before and after a restore), as scheduled backups
//! produce.

use std::fs;

use anyhow::{Result, ensure};
use serde_json::json;

use crate::release::content::{FIRST, create_account};
use crate::release::site::Site;
use crate::release::survey::{list, receive_all};
use crate::release::transcript::forget;

/// The directory of backups.
pub(in crate::release) const FOLDER: &str = "backup";

/// Takes a backup, restores the backup into a new data directory, and takes a second backup of the restored server.
pub(in crate::release) fn add(site: &mut Site) -> Result<()> {
    let backup = format!("backup create --unencrypted $CONTROL --to {FOLDER}");

    site.serve("data")?;
    let account = create_account(site, FIRST)?;
    account.create_queue(site, "orders", json!({}))?;
    account.send(site, "orders", json!({ "MessageBody": "before the restore" }))?;
    site.verb(None, &backup)?;
    site.kill();

    fs::remove_dir_all(site.home().join("data"))?;
    site.verb(None, &format!("restore {FOLDER} --data-dir data"))?;
    site.serve("data")?;
    account.send(site, "orders", json!({ "MessageBody": "after the restore" }))?;
    site.verb(None, &backup)?;
    site.kill();
    Ok(())
}

/// Checks that the restored server has the messages of both histories, and that pruning keeps each history's last
/// backup.
pub(in crate::release) fn exercise(site: &mut Site) -> Result<()> {
    let received = receive_all(site, FIRST.1, "orders")?;
    ensure!(received == 2, "{received} of 2 messages were restored");

    // The restore has begun a third history.
    site.verb(
        None,
        &format!("backup create $CONTROL --to {FOLDER} --keep 1s --json"),
    )?;
    forget(site, &["backup", "kept", "sent"]);

    let listed = site.verb(None, &format!("backup list {FOLDER} --json"))?;
    ensure!(
        list(&listed, "backups").len() == 3,
        "not every history has kept a backup: {listed}"
    );
    // These fields of the new backup differ between runs or versions.
    forget(
        site,
        &[
            "content_bytes",
            "entry",
            "id",
            "source",
            "stored_bytes",
            "wall_millis",
        ],
    );
    Ok(())
}
