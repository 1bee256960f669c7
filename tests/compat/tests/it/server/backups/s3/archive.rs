//! Objects that a lifecycle rule has archived stop only the commands that need them.

use anyhow::{Context, Result, ensure};
use harness::Stub;

use super::proxy::{is, reply};
use super::site::{CREATE, ENDPOINT, LIST, MARKER, Site, VERIFY};

const RESTORE: &str = "restore s3://backups/prod --data-dir";
const ARCHIVED: &str = "<Error><Code>InvalidObjectState</Code><StorageClass>GLACIER</StorageClass></Error>";

/// Returns the store as it is once all present objects but the lock are archived.
fn archive_all(site: &Site) -> Result<Stub> {
    let mut archived = site.objects("")?;
    let store = site.store.address();
    archived.retain(|key| !key.contains("/lock"));
    Stub::start(move |request| {
        if archived.iter().any(|key| is(&request, "GET", key)) {
            Ok(reply(403, ARCHIVED))
        } else {
            request.forward(store)
        }
    })
}

#[test]
fn archived_objects_are_a_warning_unless_they_are_needed() -> Result<()> {
    let site = Site::start()?;
    let first = site.json(CREATE)?;
    let old = first["backup"]["id"].as_str().context("no id")?;
    let store = archive_all(&site)?;
    let url = store.url();
    let check = |line: &str, code, text: &str| site.check(line, &[(ENDPOINT, &url)], code, text);

    check(&format!("{RESTORE} new"), 8, "is archived")?;
    let created = check(CREATE, 0, ".pack is archived")?;
    ensure!(created.contains("3 of them new"), "{created}");
    let warning = format!("warning: s3://backups/prod/{old}.manifest is archived");
    let listed = check(LIST, 3, &warning)?;
    ensure!(listed.lines().count() == 3, "{listed}");
    let restored = check(&format!("{RESTORE} new"), 0, &warning)?;
    ensure!(restored.contains("with 3 messages"), "{restored}");
    check(
        &format!("export {MARKER} --from-backup s3://backups/prod --to out"),
        0,
        "3 messages",
    )?;
    check(&format!("{RESTORE} old --backup {old}"), 8, "restore-object")?;
    check(VERIFY, 8, "it is archived")?;

    // Nothing of the archived backup was taken for a leftover.
    site.check(
        &format!("{RESTORE} old --backup {old}"),
        &[],
        0,
        "with 3 messages",
    )
    .map(drop)
}
