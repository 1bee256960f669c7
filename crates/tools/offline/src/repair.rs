//! `holdfast repair`: shows the data that a repair would lose, and then makes a damaged data directory start again.
//!
//! The repair runs twice. The first run is on an in-memory overlay, so the preview matches the real repair exactly.

use std::process::ExitCode;
use std::sync::Arc;

use broker::{Clock, DroppedEntries, OsClock, Repair, announce_loss, inspect, repair};
use clap::{Arg, ArgAction, ArgMatches, Command};
use journal::{Disk, LocalJournal, Overlay};
use serde_json::{Value, json};
use types::LogIndex;

use crate::directory::locked_directory::{LockedDirectory, confirm, count, directory_argument};
use crate::directory::root_files::warn_of_root_files;
use crate::directory::watched_disk::with_progress;
use crate::failure::Failure;
use crate::verify::verb::{DEEP_PASSES, damage_documents, json_argument, print_damage};

/// Number of passes over the directory: one to find the damage, one to replay the log, and one to read the messages.
const PASSES: u64 = 3;

/// Returns the clap definition of the command.
pub fn command() -> Command {
    let flag = |name, help| Arg::new(name).long(name).action(ArgAction::SetTrue).help(help);
    Command::new("repair")
        .about("Repairs a damaged data directory; first shows what will be lost, and asks for confirmation")
        .after_help(
            "The originals of all changed files are kept in DIR/damaged-<UTC time>/. If a repair is interrupted, run it \
             again.\n\n\
             Examples:\n  holdfast repair /var/lib/holdfast --dry-run\n  holdfast repair /var/lib/holdfast\n\n\
             Exit codes: 0 repaired without a loss, or nothing to repair; 1 failed; 3 repaired, and data was lost; 4 no such directory; 5 in use by a \
             server, or not confirmed; 8 still damaged.",
        )
        .arg(directory_argument())
        .arg(flag("dry-run", "Shows what would be lost, and changes nothing"))
        .arg(flag("yes", "Skips the confirmation"))
        .arg(flag(
            "start-empty",
            "Repairs even if no data can be recovered",
        ))
        .arg(json_argument())
}

/// Runs the command.
pub fn run(matches: &ArgMatches) -> ExitCode {
    match repaired(matches) {
        Ok(code) => code,
        Err(failure) => failure.report(matches.get_flag("json")),
    }
}

fn repaired(matches: &ArgMatches) -> Result<ExitCode, Failure> {
    let stopped = LockedDirectory::open_used(matches)?;
    let directory = stopped.path();
    let folder = folder(&stopped);
    let failed = |error| Failure::from_journal(&directory, error);

    // Preview the repair on an overlay.
    let overlay = Arc::new(Overlay::new(stopped.disk.clone()));
    let lock = LocalJournal::lock(overlay.as_ref()).map_err(failed)?;
    let is_json = matches.get_flag("json");
    let plan = with_progress(overlay, ("examining", PASSES), is_json, |disk| {
        repair(disk, lock, &folder)
    });
    let plan = plan.map_err(failed)?;

    let show = |is_done| {
        if is_json {
            cli::say!("{}", document(&directory, &folder, &plan, is_done))
        } else {
            print(&directory, &folder, &plan, is_done)
        }
    };

    if !plan.is_needed() || matches.get_flag("dry-run") {
        show(false);
        return check_keeps_data(matches, &directory, &plan).map(|()| ExitCode::SUCCESS);
    }
    if !is_json {
        show(false);
    }

    check_keeps_data(matches, &directory, &plan)?;
    confirm(matches, "repair").map_err(|(what, hint)| unconfirmed(&directory, what, &hint))?;

    // Repair the real directory, and verify the result.
    let disk = stopped.disk.clone();
    if plan.drops_entries() {
        announce_loss(&*disk).map_err(failed)?;
    }
    let done = with_progress(stopped.disk, ("repairing", PASSES), is_json, |disk| {
        repair(disk, stopped.lock, &folder)
    });
    done.map_err(failed)?;
    warn_of_root_files(&stopped.root);

    with_progress(disk, ("verifying", DEEP_PASSES), is_json, |disk| {
        check(&disk, &directory, &folder)
    })?;

    show(true);
    if plan.drops_entries() || !plan.lost.is_empty() {
        Ok(ExitCode::from(Failure::PARTIAL))
    } else {
        Ok(ExitCode::SUCCESS)
    }
}

/// Returns an unused name for the folder that preserves the damaged files.
fn folder(stopped: &LockedDirectory) -> String {
    let base = format!("damaged-{}", OsClock.wall().to_utc());
    let more = (2..).map(|number| format!("{base}-{number}"));
    let mut names = std::iter::once(base.clone()).chain(more);
    names
        .find(|name| !stopped.has(name))
        .expect("the names do not end")
}

fn unconfirmed(directory: &str, what: &str, hint: &str) -> Failure {
    Failure {
        code: Failure::CONFLICT,
        what: format!("{directory} was not repaired: {what}"),
        cause: "a repair can lose data, so it needs confirmation".to_owned(),
        place: directory.to_owned(),
        hint: hint.to_owned(),
    }
}

fn check_keeps_data(matches: &ArgMatches, directory: &str, plan: &Repair) -> Result<(), Failure> {
    if plan.is_needed() && plan.log.keeps_nothing() && !matches.get_flag("start-empty") {
        return Err(unconfirmed(
            directory,
            "no data can be kept",
            "restore a backup; if you have none, --start-empty starts without data and keeps the damaged files",
        ));
    }
    Ok(())
}

/// Checks the repaired directory as `verify --deep` does.
fn check(disk: &Arc<dyn Disk>, directory: &str, folder: &str) -> Result<(), Failure> {
    let failed = |error| Failure::from_journal(directory, error);
    let _lock = LocalJournal::lock(disk.as_ref()).map_err(failed)?;
    let found = inspect(disk.clone(), true).map_err(failed)?;
    if found.is_whole() {
        return Ok(());
    }
    Err(Failure {
        code: Failure::DAMAGED,
        what: format!("{directory} was repaired, but is still damaged"),
        cause: format!("{:?}", found.log.damage),
        place: format!("{directory}; the original files are in {directory}/{folder}"),
        hint: "check the disk, and restore a backup".to_owned(),
    })
}

fn print(directory: &str, folder: &str, plan: &Repair, is_done: bool) {
    if !plan.is_needed() {
        cli::say!("{directory} needs no repair");
        return;
    }
    if is_done {
        cli::say!("{directory} is repaired");
        return;
    }

    cli::say!("{directory} is damaged");
    print_damage("  ", &plan.log.damage);
    cli::say!("A repair would lose");
    dropped_lines(plan).iter().for_each(|line| cli::say!("  {line}"));

    cli::say!("and keep");
    cli::say!(
        "  {} with {}, as they were after entry {}",
        count(plan.queues, "queue"),
        count(plan.messages, "message"),
        plan.log.last_index
    );

    if !plan.log.aside.is_empty() {
        cli::say!("The originals of these files are kept in {directory}/{folder}:");
        plan.log.aside.iter().for_each(|name| cli::say!("  {name}"));
    }
}

fn dropped_lines(plan: &Repair) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(last) = plan.log.dropped_to {
        let first = LogIndex(plan.log.last_index.0 + 1);
        let DroppedEntries {
            entries,
            commands,
            sent,
            deleted,
        } = plan.dropped;
        lines.push(format!(
            "entries {first} to {last} of the log, with everything that clients did in them"
        ));
        lines.push(format!(
            "{entries} of them can be read, with {}: this loses {} and brings back {deleted} deleted ones",
            count(commands, "command"),
            count(sent, "sent message")
        ));
    }

    for name in &plan.log.unreadable {
        lines.push(format!(
            "everything in {name}, which cannot be read: it may have been the end of the log"
        ));
    }
    for (queue, messages) in &plan.lost {
        lines.push(format!(
            "{} of queue {queue}, whose bodies are lost",
            count(*messages, "message")
        ));
    }

    if lines.is_empty() && plan.is_loss_pending {
        lines.push(
            "nothing more: an interrupted repair has dropped entries, and this one records that".to_owned(),
        );
    } else if lines.is_empty() {
        lines.push("nothing: all damaged parts can be rebuilt".to_owned());
    }
    lines
}

fn document(directory: &str, folder: &str, plan: &Repair, is_done: bool) -> Value {
    let entries = plan.log.dropped_to.map(|last| {
        json!({
            "first": plan.log.last_index.0 + 1,
            "last": last.0,
            "readable": plan.dropped.entries,
            "commands": plan.dropped.commands,
            "messages_sent": plan.dropped.sent,
            "messages_deleted": plan.dropped.deleted,
        })
    });

    let lost = plan.lost.iter().map(|(queue, messages)| {
        json!({
            "account": queue.tenant.to_string(),
            "queue": queue.name.to_string(),
            "messages": messages,
        })
    });

    json!({
        "schema": "holdfast.repair/v1",
        "directory": directory,
        "is_needed": plan.is_needed(),
        "is_done": is_done,
        "damage": damage_documents(&plan.log.damage),
        "dropped": {
            "entries": entries,
            "unreadable": plan.log.unreadable,
            "contents": lost.collect::<Vec<_>>(),
        },
        "kept": {
            "last_index": plan.log.last_index.0,
            "queues": plan.queues,
            "messages": plan.messages,
        },
        "aside": { "folder": folder, "files": plan.log.aside },
    })
}
