//! `holdfast verify` for a directory of backups.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::ExitCode;

use backup::{CheckedFiles, Damage, Directory, Error, Location, StoredBackup};
use broker::StateInspection;
use clap::ArgMatches;
use cli::Progress;
use cli::backup::{explain, open_location};
use journal::Corruption;
use serde_json::{Value, json};

use crate::backups::seal_keys::SealKeys;
use crate::backups::states::Parts;
use crate::failure::Failure;
use crate::verify::verb::{damage_documents, print_damage, print_state, state_document};

/// The verification results for one backup.
struct BackupFindings {
    id: String,
    left_out: BTreeSet<u32>,
    damage: Vec<Corruption>,
    state: Option<StateInspection>,
    seal_keys: SealKeys,
}

impl BackupFindings {
    fn is_whole(&self) -> bool {
        self.damage.is_empty() && self.state.as_ref().is_none_or(StateInspection::is_whole)
    }
}

/// Verifies all backups in a directory. With `--deep`, also loads and checks their states.
pub(crate) fn run(directory: &Path, matches: &ArgMatches) -> ExitCode {
    let is_deep = matches.get_flag("deep");
    let is_json = matches.get_flag("json");
    let location = open_location(directory, matches).map_err(Failure::from);
    let found = match location.and_then(|location| verified(&location, is_deep, is_json)) {
        Ok(found) => found,
        Err(failure) => return failure.report(is_json),
    };

    let is_whole = found.iter().all(BackupFindings::is_whole);
    if is_json {
        cli::say!("{}", document(directory, is_whole, &found));
    } else {
        for found in &found {
            let state = if found.is_whole() { "intact" } else { "damaged" };
            cli::say!("backup {} is {state}", found.id);
            for partition in &found.left_out {
                cli::say!("  it leaves out partition {partition}");
            }
            if let Some(state) = &found.state {
                print_state(state);
            }
            found.seal_keys.print(&format!("backup {}", found.id));
            print_damage("  damage: ", &found.damage);
        }
    }

    if !is_whole {
        ExitCode::from(Failure::DAMAGED)
    } else if found.last().is_some_and(|newest| !newest.left_out.is_empty()) {
        ExitCode::from(Failure::PARTIAL)
    } else {
        ExitCode::SUCCESS
    }
}

fn verified(directory: &Location, is_deep: bool, is_silent: bool) -> Result<Vec<BackupFindings>, Failure> {
    let backups = Directory::list(directory)?;
    if backups.is_empty() {
        // The directory holds only the leftovers of an interrupted backup.
        return Err(Error::NoSuchBackup {
            directory: directory.to_string(),
            id: "at all".to_owned(),
        }
        .into());
    }

    // Backups share files, and each file is read only once.
    let manifests = backups.iter().filter_map(|(_, manifest)| manifest.as_ref().ok());
    let files = manifests.flat_map(|manifest| manifest.files());
    let sizes: BTreeMap<_, _> = files.map(|file| (&file.file, file.bytes)).collect();
    let progress = Progress::bytes("verifying", sizes.values().sum(), is_silent).quiet_in_logs();

    let mut checked = CheckedFiles::default();
    let mut all = Vec::new();
    for (id, _) in backups {
        let found = match verify(directory, &id, is_deep, &mut checked, &progress).map_err(Error::into_damage)
        {
            Err(damage) => BackupFindings {
                id,
                left_out: BTreeSet::new(),
                damage: vec![corruption(damage?)],
                state: None,
                seal_keys: SealKeys::default(),
            },
            Ok(found) => found,
        };
        all.push(found);
    }
    Ok(all)
}

fn verify(
    directory: &Location,
    id: &str,
    is_deep: bool,
    checked: &mut CheckedFiles,
    progress: &Progress,
) -> Result<BackupFindings, Error> {
    let mut stored = StoredBackup::open(directory, Some(id))?;
    let damage = stored.damage_with_progress(checked, &|bytes| progress.add(bytes))?;

    let mut found = BackupFindings {
        id: id.to_owned(),
        left_out: stored.manifest().left_out.clone(),
        damage: damage.iter().cloned().map(corruption).collect(),
        state: None,
        seal_keys: SealKeys::default(),
    };
    found.seal_keys.add_manifest(stored.manifest());

    // Continue even if pack files (which hold the message contents) are damaged, because the states show which queues
    // have lost messages.
    if !is_deep || stored.read_around(&damage).is_err() {
        return Ok(found);
    }

    // A state that cannot be decoded is reported as damage of this backup.
    let damaged = |reason: String| {
        Error::Damaged(Damage {
            file: Some(stored.path()),
            offset: 0,
            reason,
        })
    };
    let parts = Parts::read(&stored, |error| damaged(error.to_string()))?;
    let (mut state, contents) = parts.merge(&stored).map_err(|error| damaged(error.to_string()))?;
    contents.find(std::slice::from_mut(&mut state))?;

    let state = state.inspect(&stored.path().display().to_string());
    found.seal_keys.add_state(&state.operations, &state.topics);
    found.state = Some(state);
    Ok(found)
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let (code, mut hint) = explain(&error);
        let mut what = "the backup cannot be read";
        let mut place = "the backup directory".to_owned();
        if let Error::Damaged(Damage {
            file: Some(file),
            offset,
            ..
        }) = &error
        {
            what = "the backup is damaged";
            place = format!("{} at byte {offset}", file.display());
            hint = "see what is affected: holdfast verify DIR; choose another backup with --backup";
        } else if matches!(error, Error::NoSuchBackup { .. }) {
            what = "there is no such backup";
        }

        Self {
            code,
            what: what.to_owned(),
            cause: error.to_string(),
            place,
            hint: hint.to_owned(),
        }
    }
}

fn corruption(damage: Damage) -> Corruption {
    Corruption {
        file: damage.file.unwrap_or_default().display().to_string(),
        offset: damage.offset,
        reason: damage.reason,
    }
}

fn document(directory: &Path, is_whole: bool, found: &[BackupFindings]) -> Value {
    let backups = found.iter().map(|found| {
        let mut document = json!({
            "id": found.id,
            "missing_partitions": found.left_out,
            "is_whole": found.is_whole(),
            "damage": damage_documents(&found.damage),
            "state": found.state.as_ref().map(state_document),
        });
        found
            .seal_keys
            .describe(&format!("backup {}", found.id), &mut document);
        document
    });
    json!({
        "schema": "holdfast.verify.backups/v1",
        "directory": directory.display().to_string(),
        "is_whole": is_whole,
        "backups": backups.collect::<Vec<_>>(),
    })
}
