//! `holdfast restore`: restores a backup into a data directory or into Redis. `account.rs` restores a single account.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use backup::{Damage, Error, Manifest, StoredBackup};
use broker::{IncompleteState, Restoration, StateInspection};
use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use cli::Progress;
use journal::{JournalError, LocalJournal, OsDisk};
use queue_core::PARTITIONS_MAX;
use serde_json::json;

use crate::backups::choice::chosen;
use crate::backups::damage;
use crate::backups::scope::Scope;
use crate::backups::states::{Contents, Parts, pack_bytes};
use crate::directory::locked_directory::count;
use crate::directory::root_files::warn_of_root_files;
use crate::failure::{Failure, SINGLE_NODE_ADVICE};
use crate::restore::notices::Notices;
use crate::restore::{account, redis};
use crate::verify::verb::json_argument;

/// Name of the folder that many file systems create in their root. A target directory that holds only this folder is
/// treated as empty.
const LOST_AND_FOUND: &str = "lost+found";

/// Returns the clap definition of the command.
pub fn command() -> Command {
    let path = |name: &'static str| Arg::new(name).required(true).value_parser(value_parser!(PathBuf));
    let command = Command::new("restore")
        .after_help(
            "The data directory has everything as it was when the backup began: messages, leases, deduplication ids, settings and \
             receipt handles. All checksums are verified before anything is written, and no server starts in the directory \
             until the restore is complete. A backup of any number of partitions can be restored into a data directory, or into any \
             number of partitions in Redis.\n\n\
             The directory is that of a single server. If other nodes of a cluster still serve, restore nothing, and start the node \
             with an empty directory. Only if the cluster is lost, restore on one node only, and see `holdfast cluster init --help`.\n\n\
             With --account, one account that has no queues or topics is restored into a running server instead, while the others \
             are served. Add --queue to restore only one empty or missing queue, with its jobs and workflows.\n\n\
             The restored webhooks and schedules are paused until you run `holdfast restore --resume`. Access that a later backup in \
             DIR shows as withdrawn stays withdrawn.\n\n\
             Examples:\n  holdfast restore /backups/prod --data-dir /var/lib/holdfast\n  \
             holdfast restore /backups/prod --account shop --queue orders\n  \
             holdfast restore --resume\n\n\
             Exit codes: 0 restored; 1 failed; 3 restored or resumed only in part; 4 no such backup or account; 5 the target is not empty or lacks space, or --backup is \
             required; 6 token or key not accepted; 7 the server is unavailable; 8 something that it needs is damaged, missing or archived, and nothing was written.",
        )
        .arg(path("directory").required(false).required_unless_present("resume").value_name("DIR").help("Directory with the backups, or s3://BUCKET/PREFIX"))
        .arg(
            Arg::new("backup")
                .long("backup")
                .value_name("ID")
                .help("Backup ID, as shown by `holdfast backup list` [default: the newest]"),
        )
        .arg(
            path("data-dir")
                .long("data-dir").value_parser(cli::backup::local_path)
                .required(false)
                .required_unless_present_any(["redis", "account", "resume"])
                .value_name("NEW_DIR")
                .help("Data directory to create; must be empty or missing"),
        )
        .arg(
            Arg::new("redis")
                .long("redis")
                .value_name("URL")
                .num_args(0..=1)
                .default_missing_value("")
                .conflicts_with("data-dir")
                .help("Redis to restore into; its URL and other settings default to those of `holdfast serve`"),
        )
        .arg(
            Arg::new("partitions")
                .long("partitions")
                .value_name("N")
                .value_parser(value_parser!(u32).range(1..=PARTITIONS_MAX as i64))
                .conflicts_with("data-dir")
                .help("Number of partitions to spread the accounts over, with --redis [default: as many as the backup has]"),
        )
        .arg(resume_argument())
        .arg(damage::argument())
        .args(cli::backup::location_arguments())
        .arg(json_argument());
    // Set the description last, because adding the arguments would overwrite it.
    account::arguments(command)
        .about(
            "Restores a backup into a data directory or Redis, or one account or queue into a running server",
        )
        .long_about(None)
}

fn resume_argument() -> Arg {
    let others = [
        "directory",
        "backup",
        "data-dir",
        "redis",
        "partitions",
        "queue",
        "record-only",
        "with_keys",
        damage::FLAG,
    ];
    Arg::new("resume")
        .long("resume")
        .action(ArgAction::SetTrue)
        .conflicts_with_all(others)
        .help("Resumes the webhooks and schedules that restores have paused on a running server; with --account, only that account's")
}

/// Runs the command.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let is_json = matches.get_flag("json");
    let account = matches.get_one::<String>("account").map(String::as_str);
    if matches.get_flag("resume") {
        return cli::backup::resume_restore(matches, account, is_json);
    }

    let path = |name| matches.get_one::<PathBuf>(name).map(PathBuf::as_path);
    let directory = path("directory").expect("clap requires it");
    let new = path("data-dir");
    let begun = checked(directory, new, matches)
        .and_then(|stored| Ok((Notices::new(&stored, matches.get_flag(damage::FLAG))?, stored)));

    match (begun, account) {
        (Ok((notices, stored)), Some(account)) => account::run(matches, &stored, account, notices),
        (Ok((notices, stored)), None) => restore_whole(matches, &stored, new, notices),
        (Err(failure), _) => failure.report(is_json),
    }
}

/// Restores a backup into the data directory `new`, or else into Redis.
fn restore_whole(
    matches: &ArgMatches,
    stored: &StoredBackup,
    new: Option<&Path>,
    mut notices: Notices,
) -> ExitCode {
    let target = new.map_or("Redis".to_owned(), |new| new.display().to_string());
    let is_json = matches.get_flag("json");
    let url = matches.get_one::<String>("redis").map_or("", String::as_str);
    let asked = matches.get_one::<u32>("partitions").map(|count| *count as usize);
    let partitions =
        asked.unwrap_or_else(|| stored.manifest().parts().count() + stored.manifest().left_out.len());

    let id = &stored.manifest().id;
    if let Some(left_out) = stored.manifest().left_out_text() {
        cli::complain(format_args!(
            "warning: backup {id} leaves out {left_out}, whose accounts get no queues: restore each from an earlier backup with --account"
        ));
    }

    if cli::is_dry_run() {
        let rehearsed = match new {
            Some(_) => state(stored, &target, &mut notices).map(drop),
            None => redis::check(stored, url, partitions, &mut notices),
        };
        if let Err(failure) = rehearsed {
            return failure.report(is_json);
        }

        let activity = notices.document();
        let dropped = notices.dropped.document();
        let change = json!({ "action": "restore", "backup": id, "directory": new, "activity": activity, "dropped": dropped });
        let would = format!("write backup {id} to {target}");
        let code = cli::print_dry_run(&would, change, is_json);
        notices.report(is_json);
        return code;
    }

    let (found, next) = match new {
        Some(new) => (
            restored(stored, new, &mut notices, is_json).map(|found| vec![found]),
            format!(
                "start it with `holdfast serve --data-dir {target}`\n  for a cluster: {SINGLE_NODE_ADVICE}"
            ),
        ),
        None => (
            redis::restored(stored, url, partitions, &mut notices, is_json),
            "start the instances with empty data directories".to_owned(),
        ),
    };

    match found {
        Ok(found) if is_json => cli::say!("{}", document(stored.manifest(), new, &found, &notices)),
        Ok(found) => cli::say!("{target} holds backup {id}: {}\n  next: {next}", summary(&found)),
        Err(failure) => return failure.report(is_json),
    }

    notices.report(is_json);
    if notices.is_incomplete() || !stored.manifest().left_out.is_empty() {
        ExitCode::from(Failure::PARTIAL)
    } else {
        ExitCode::SUCCESS
    }
}

fn summary(partitions: &[StateInspection]) -> String {
    let queues = count(partitions.iter().map(|found| found.queues).sum(), "queue");
    let messages = count(partitions.iter().map(|found| found.messages).sum(), "message");
    match partitions.len() {
        1 => format!("{queues} with {messages}"),
        several => format!("{queues} with {messages} in {several} partitions"),
    }
}

fn document(
    manifest: &Manifest,
    new: Option<&Path>,
    partitions: &[StateInspection],
    notices: &Notices,
) -> serde_json::Value {
    let sum = |of: fn(&StateInspection) -> u64| partitions.iter().map(of).sum::<u64>();
    let mut document = json!({
        "schema": "holdfast.restore/v1",
        "backup": manifest.id,
        "directory": new.map(|new| new.display().to_string()),
        "queues": sum(|found| found.queues),
        "messages": sum(|found| found.messages),
        "content_bytes": sum(|found| found.content_bytes),
        "activity": notices.document(),
        "dropped": notices.dropped.document(),
    });

    if !manifest.left_out.is_empty() {
        document["missing_partitions"] = json!(manifest.left_out);
    }
    if partitions.len() > 1 {
        document["partitions"] = partitions.len().into();
    }
    document
}

/// Chooses and verifies the backup, and checks that the target directory is empty and writable.
fn checked(directory: &Path, new: Option<&Path>, matches: &ArgMatches) -> Result<StoredBackup, Failure> {
    let mut stored = chosen(directory, matches, &Scope::for_restore(matches))?;
    // Restoring one account needs only some of the files, which are verified later.
    if !matches.contains_id("account") {
        damage::check_whole(&mut stored, matches)?;
    }
    if let Some(new) = new {
        check_is_empty(new)?;
        server::check_writable(new).map_err(|error| cannot_open(new, &error))?;
    }
    Ok(stored)
}

/// Merges all accounts of a backup into the single state of a data directory.
fn state<'a>(
    stored: &'a StoredBackup,
    target: &str,
    notices: &mut Notices,
) -> Result<(IncompleteState, Contents<'a>), Failure> {
    let parts = Parts::read(stored, |error| Failure::from_journal(target, error))?;
    let (mut state, contents) = parts.merge(stored).map_err(|error| {
        Failure::from(Error::Damaged(Damage {
            file: Some(stored.path()),
            offset: 0,
            reason: error.to_string(),
        }))
    })?;

    notices.dropped = contents.drop_lost(std::slice::from_mut(&mut state))?;
    notices.prepare_records(state.partition_mut())?;
    notices.prepare(state.partition_mut())?;
    Ok((state, contents))
}

fn cannot_open(new: &Path, error: &io::Error) -> Failure {
    Failure {
        code: Failure::FAILED,
        what: format!("cannot open {}", new.display()),
        cause: error.to_string(),
        place: new.display().to_string(),
        hint: "name a directory that the server's user can write, and run as that user".to_owned(),
    }
}

fn restored(
    stored: &StoredBackup,
    new: &Path,
    notices: &mut Notices,
    is_silent: bool,
) -> Result<StateInspection, Failure> {
    let progress = Progress::bytes("restoring", pack_bytes(stored), is_silent).quiet_in_logs();
    let path = new.display().to_string();
    let from_journal = |error| {
        let is_full = matches!(error, JournalError::Full { .. });
        let mut failure = Failure::from_journal(&path, error);
        if is_full {
            failure.hint = "free some disk space, empty the directory, and run this again".to_owned();
        }
        failure
    };

    let (state, contents) = state(stored, &path, notices)?;
    let disk = OsDisk::open(new).map_err(|error| cannot_open(new, &error))?;
    let lock = LocalJournal::lock_to_restore(&disk).map_err(from_journal)?;

    let mut restoration = Restoration::begin(Arc::new(disk), lock, state, stored.manifest().content_bytes())
        .map_err(from_journal)?;
    contents.read(&|bytes| progress.add(bytes), &mut |id, bytes| {
        restoration.content(id, bytes).map_err(from_journal)
    })?;

    let place = stored.path().display().to_string();
    let found = restoration.finish(&place).map_err(from_journal)?;

    warn_of_root_files(new);
    Ok(found)
}

/// Rejects a directory that is not empty.
fn check_is_empty(new: &Path) -> Result<(), Failure> {
    let names = fs::read_dir(new).map(|entries| entries.flatten().map(|entry| entry.file_name()));
    // A missing directory is fine, because it is created later.
    let found = names
        .ok()
        .and_then(|mut names| names.find(|name| name != LOST_AND_FOUND));
    let Some(found) = found else { return Ok(()) };
    Err(Failure {
        code: Failure::CONFLICT,
        what: format!("{} is not empty", new.display()),
        cause: format!(
            "it contains {}, and restore overwrites nothing",
            found.to_string_lossy()
        ),
        place: new.display().to_string(),
        hint: "use a new directory, or move this one aside: it may hold newer data than the backup"
            .to_owned(),
    })
}
