//! Today's binary and source tree have every name of every release.

use anyhow::{Result, ensure};
use harness::release::{Kind, Names, Program, extract_names_without_redis, missing_names};

use super::fixtures;

/// Names that were removed as corrections. `docs/upgrade-notes.md` tells users what to do about each.
const CORRECTED: [(Kind, &str); 2] = [
    // It sent the clients of every other AWS service to Holdfast too.
    (Kind::Fields, "holdfast env gives .variables.AWS_ENDPOINT_URL"),
    // Every restore pauses webhooks and schedules.
    (Kind::Commands, "holdfast restore --paused"),
];

/// Parts of the fields that only an instance over Redis gives. The test in `redis.rs` checks those too.
const ONLY_OVER_REDIS: [&str; 8] = [
    "GET /ready gives .owner",
    "GET /ready gives .promise",
    "GET /ready gives .redis",
    "GET /ready gives .role",
    "holdfast backup create gives .backup.partitions",
    "holdfast backup list gives .backups[].partitions",
    "holdfast partition ",
    "holdfast redis ",
];

#[test]
fn no_released_name_is_gone() -> Result<()> {
    let program = Program::of_this_build()?;
    let today = extract_names_without_redis(&program, &fixtures::root())?;
    check_names(&program, &today, &ONLY_OVER_REDIS)
}

/// Fails unless today's names include those of every release, except for fields that contain one of the given texts.
pub(super) fn check_names(program: &Program, today: &Names, unchecked_fields: &[&str]) -> Result<()> {
    let mut gone = Vec::new();
    for fixture in fixtures::all()? {
        let released = Names::read(&fixture)?;
        let mut missing = missing_names(program, today, &released)?;
        missing.retain(|(kind, name)| {
            *kind != Kind::Fields || !unchecked_fields.iter().any(|part| name.contains(part))
        });
        let release = fixture.file_name().unwrap_or_default().to_string_lossy();
        let missing = missing.into_iter().filter(|name| !CORRECTED.contains(name));
        gone.extend(missing.map(|(kind, name)| format!("{release}: {kind:?}: {name}")));
    }
    ensure!(
        gone.is_empty(),
        "these released names are gone:\n{}",
        gone.join("\n")
    );
    Ok(())
}

#[test]
fn a_removed_name_is_noticed_and_a_hidden_alias_counts() -> Result<()> {
    let removed = [
        (Kind::Commands, "holdfast bench fly"),
        (Kind::Commands, "holdfast peek --state=lost"),
        (Kind::Commands, "holdfast queue rename"),
        (Kind::Commands, "holdfast send --priority"),
        (Kind::Commands, "holdfast send -p"),
        (Kind::Commands, "holdfast version <argument 1>"),
        (Kind::Metrics, "holdfast_queue_messages{colour}"),
    ];
    // The binary is asked about commands that are not listed, so one that it takes counts as present.
    let unlisted = [
        "holdfast send --delay",
        "holdfast sub create --scope=MessageBody",
        "tmq publish",
    ];
    let mut present = Names::default();
    present.add(Kind::Metrics, "holdfast_queue_messages{state}");
    let mut released = present.clone();
    for (kind, name) in removed
        .into_iter()
        .chain(unlisted.map(|name| (Kind::Commands, name)))
    {
        released.add(kind, name);
    }
    assert_eq!(
        missing_names(&Program::of_this_build()?, &present, &released)?,
        removed
    );
    Ok(())
}
