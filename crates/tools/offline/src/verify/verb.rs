//! `holdfast verify`: checks whether a stopped server's data directory, or a directory of backups, is intact. Changes
//! nothing.

use std::path::PathBuf;
use std::process::ExitCode;

use broker::{Inspection, StateInspection, inspect};
use clap::{Arg, ArgAction, ArgMatches, Command};
use journal::Corruption;
use serde_json::{Value, json};

use crate::backups::seal_keys::SealKeys;
use crate::directory::locked_directory::{LockedDirectory, count, directory_argument};
use crate::directory::watched_disk::with_progress;
use crate::failure::{Failure, NODE_ADVICE};
use crate::verify::backups;

/// Maximum number of lines in one printed list of damage.
const LINES_MAX: usize = 20;
/// Number of passes of a deep check: one to read the log, and one to read the messages.
pub(crate) const DEEP_PASSES: u64 = 2;

/// Returns the clap definition of the command.
pub fn command() -> Command {
    Command::new("verify")
        .about("Checks a stopped server's data directory, or a directory of backups, for damage; changes nothing")
        .after_help(
            "Examples:\n  holdfast verify /var/lib/holdfast --deep\n  holdfast verify /backups/prod\n\n\
             Exit codes: 0 no damage (a torn tail, which was never acknowledged, does not count), 1 the directory \
             cannot be read, 3 the newest backup leaves out a partition, 4 no such directory, 5 in use by a server, 6 wrong backup key or S3 credentials, 7 S3 is \
             unavailable, 8 damaged.",
        )
        .arg(directory_argument().help("A data directory, a directory of backups, or s3://BUCKET/PREFIX"))
        .args(cli::backup::location_arguments())
        .arg(
            Arg::new("deep")
                .long("deep")
                .action(ArgAction::SetTrue)
                .help("Also replays the log in memory and reads every message"),
        )
        .arg(json_argument())
}

/// Returns the `--json` flag.
pub fn json_argument() -> Arg {
    Arg::new("json")
        .long("json")
        .action(ArgAction::SetTrue)
        .help("Prints JSON")
}

/// Runs the command.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let is_json = matches.get_flag("json");
    let directory = matches.get_one::<PathBuf>("directory").expect("clap requires it");
    if cli::backup::is_location(directory) {
        return backups::run(directory, matches);
    }

    match verified(matches) {
        Ok((directory, found)) => {
            let mut seal_keys = SealKeys::default();
            if let Some(state) = &found.state {
                seal_keys.add_state(&state.operations, &state.topics);
            }

            if is_json {
                let mut document = document(&directory, &found);
                seal_keys.describe(&directory, &mut document);
                cli::say!("{document}");
            } else {
                print(&directory, &found);
                seal_keys.print(&directory);
            }

            if found.is_whole() {
                ExitCode::SUCCESS
            } else {
                ExitCode::from(Failure::DAMAGED)
            }
        }
        Err(failure) => failure.report(is_json),
    }
}

fn verified(matches: &ArgMatches) -> Result<(String, Inspection), Failure> {
    let stopped = LockedDirectory::open_used(matches)?;
    let directory = stopped.path();
    let is_deep = matches.get_flag("deep");
    let is_json = matches.get_flag("json");
    let work = ("verifying", if is_deep { DEEP_PASSES } else { 1 });
    let found = with_progress(stopped.disk.clone(), work, is_json, |disk| inspect(disk, is_deep))
        .map_err(|error| Failure::from_journal(&directory, error))?;
    Ok((directory, found))
}

fn print(directory: &str, found: &Inspection) {
    let state = if found.is_whole() { "intact" } else { "damaged" };
    cli::say!("{directory} is {state}");

    let log = &found.log;
    cli::say!(
        "  {}, {}; {} after {}, up to entry {}; {} bytes of log",
        count(log.snapshots, "snapshot"),
        count(log.segments, "segment"),
        // Pluralize by hand, because `count` would write "entrys".
        match log.entries {
            1 => "1 entry".to_owned(),
            entries => format!("{entries} entries"),
        },
        log.snapshot.map_or("the beginning".to_owned(), |index| format!(
            "the snapshot of entry {index}"
        )),
        log.last_index,
        log.log_bytes
    );

    if let Some(tail) = &log.torn_tail {
        cli::say!(
            "  torn tail: {} bytes from byte {} of {}; never acknowledged, removed at the next start",
            tail.bytes,
            tail.offset,
            tail.file
        );
    }

    if let Some(state) = &found.state {
        print_state(state);
    }
    print_damage("  damage: ", &log.damage);

    if found.is_node {
        cli::say!(
            "  this is a cluster node: its last entries may be uncommitted, and other nodes may have later ones"
        );
        if !found.is_whole() {
            cli::say!("  {NODE_ADVICE}");
        }
    } else if log.is_start_refused {
        cli::say!(
            "  a server does not start with this damage; `holdfast repair {directory}` shows what can be kept"
        );
    } else if !found.is_whole() {
        cli::say!("  a server starts with this damage; `holdfast repair {directory}` removes it");
    }
}

/// Prints a state's queue and message counts, the lost messages per queue, and any inconsistency.
pub(crate) fn print_state(state: &StateInspection) {
    let archived = match state.archived {
        0 => String::new(),
        messages => format!(", and {}", count(messages, "archived message")),
    };
    let dropped = match state.dropped {
        0 => String::new(),
        messages => format!(", and {}", count(messages, "dropped message")),
    };
    cli::say!(
        "  {} with {}{archived}{dropped}; {} with {} are intact",
        count(state.queues, "queue"),
        count(state.messages, "message"),
        count(state.contents, "message payload"),
        count(state.content_bytes, "byte")
    );

    for (queue, damage) in &state.lost {
        cli::say!(
            "  lost in queue {queue}: {}",
            count(damage.len() as u64, "message")
        );
        print_damage("    ", damage);
    }

    if let Some(contradiction) = &state.contradiction {
        cli::say!("  the state contradicts itself: {contradiction}");
    }
}

/// Prints the first [`LINES_MAX`] damaged locations.
pub(crate) fn print_damage(indent: &str, damage: &[Corruption]) {
    for Corruption { file, offset, reason } in damage.iter().take(LINES_MAX) {
        cli::say!("{indent}{file} at byte {offset}: {reason}");
    }
    if damage.len() > LINES_MAX {
        cli::say!("{indent}and {} more places", damage.len() - LINES_MAX);
    }
}

fn document(directory: &str, found: &Inspection) -> Value {
    let log = &found.log;
    let torn_tail = log
        .torn_tail
        .as_ref()
        .map(|tail| json!({ "file": tail.file, "offset": tail.offset, "bytes": tail.bytes }));
    json!({
        "schema": "holdfast.verify/v1",
        "directory": directory,
        "is_whole": found.is_whole(),
        "is_start_refused": log.is_start_refused,
        "is_cluster_node": found.is_node,
        "snapshots": log.snapshots,
        "segments": log.segments,
        "snapshot": log.snapshot.map(|index| index.0),
        "entries": log.entries,
        "last_index": log.last_index.0,
        "log_bytes": log.log_bytes,
        "torn_tail": torn_tail,
        "damage": damage_documents(&log.damage),
        "state": found.state.as_ref().map(state_document),
    })
}

/// Returns a state's queue and message counts, the lost messages per queue, and any inconsistency as JSON.
pub(crate) fn state_document(state: &StateInspection) -> Value {
    let lost = state.lost.iter().map(|(queue, damage)| {
        json!({
            "account": queue.tenant.to_string(),
            "queue": queue.name.to_string(),
            "damage": damage_documents(damage),
        })
    });
    json!({
        "queues": state.queues,
        "messages": state.messages,
        "archived": state.archived,
        "dropped": state.dropped,
        "contents": state.contents,
        "content_bytes": state.content_bytes,
        "lost": lost.collect::<Vec<_>>(),
        "contradiction": state.contradiction,
    })
}

/// Returns a list of damage as JSON.
pub(crate) fn damage_documents(damage: &[Corruption]) -> Vec<Value> {
    let document = |damage: &Corruption| json!({ "file": damage.file, "offset": damage.offset, "reason": damage.reason });
    damage.iter().map(document).collect()
}
