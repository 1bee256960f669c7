//! A data directory that a release has upgraded from the release before. The directory keeps the earlier release's
//! snapshot and log, followed by entries of the later release.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;

use anyhow::{Result, ensure};

use super::{default_queues, replays, sagas};
use crate::release::call::{Call, Step};
use crate::release::content::{Account, create_account};
use crate::release::site::Site;
use crate::release::transcript::{forget, replay};

const ACCOUNT: (&str, &str) = ("upgraded", "999999999991");
const REPLAYING: (&str, &str) = ("upgraded-replay", "999999999992");

/// The paths whose responses cover all accounts, and so differ from the earlier release's once accounts are added.
const LISTS: [&str; 7] = [
    "/api/v1/audit",
    "/api/v1/tenants",
    "/api/v1/definitions",
    "/api/v1/operations",
    "/api/v1/queues",
    "/api/v1/topics",
    "/api/v1/seal",
];

/// Opens the earlier release's directory `data`, adds data that needs the new feature level, and kills the server.
pub(in crate::release) fn add(site: &mut Site) -> Result<Account> {
    let earlier_files = journal_files(site)?;

    site.serve("data")?;
    let account = create_account(site, ACCOUNT)?;
    default_queues::add(site, &account)?;
    sagas::add(site, &account)?;
    replays::add(site, REPLAYING)?;
    site.kill();

    let files = journal_files(site)?;
    ensure!(
        files == earlier_files,
        "the earlier release's snapshot and log were {earlier_files:?}, and are now {files:?}"
    );
    Ok(account)
}

/// Returns the names of the snapshots and log segments.
fn journal_files(site: &Site) -> Result<BTreeSet<OsString>> {
    let mut names = BTreeSet::new();
    for entry in fs::read_dir(site.home().join("data"))? {
        let entry = entry?;
        if entry
            .path()
            .extension()
            .is_some_and(|kind| kind == "snap" || kind == "seg")
        {
            names.insert(entry.file_name());
        }
    }
    Ok(names)
}

/// Returns whether the response to `call` can cover all accounts. A session names the accounts that its operator sees.
fn lists_accounts(call: &Call) -> bool {
    matches!(call, Call::Control { path, .. } if LISTS.contains(&path.as_str()))
        || matches!(call, Call::Personal { path, .. } if path == "/api/v1/session")
}

/// Repeats the earlier release's transcript, and then reads and uses the added data.
pub(in crate::release) fn exercise(site: &mut Site, account: &Account, mut earlier: Vec<Step>) -> Result<()> {
    for path in LISTS {
        site.get(path)?;
    }
    // These fields of the seal status are not stored.
    forget(
        site,
        &["nodes", "previous_key_needed", "previous_sessions_expire"],
    );

    earlier.retain(|step| !lists_accounts(&step.call));
    replay(site, &earlier)?;
    site.steps.extend(earlier);

    sagas::read(site, account)?;
    sagas::exercise(site, account)?;
    default_queues::exercise(site, account)?;
    replays::exercise(site, REPLAYING)
}
