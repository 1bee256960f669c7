//! `holdfast backup`: takes backups of running servers, and lists and deletes backups.
//!
//! The command writes every file of a backup; the server writes none. `restore` and `verify` need to interpret the
//! state, so they are implemented in the `offline` crate.

mod account_record;
mod command_host;
mod create;
mod document;
mod download;
pub(crate) mod failure;
mod location;
mod report;
pub(crate) mod reserve;
mod restore;
mod restore_options;
mod restored_queues;
mod resume;
mod saved_subscription;
mod seal_keys;
mod take;

use std::path::PathBuf;
use std::process::ExitCode;

use ::backup::{Directory, Error, Location, Manifest};
use clap::{ArgMatches, Args, Command, FromArgMatches, Parser, Subcommand};
use serde_json::json;

use self::create::Create;
use self::document::{document, stored_bytes};
use self::failure::failure;
pub use self::failure::{explain, warn_of_unreadable};
use self::location::locate;
pub use self::location::{is_location, local_path, location_arguments, open_location};
pub use self::restore::{SavedAccount, SavedQueues, restore_account};
pub use self::restore_options::account_arguments;
pub use self::resume::{resume_command, resume_restore};
pub use self::saved_subscription::SavedSubscription;
pub use self::seal_keys::seal_keys_of_server;
use crate::connection::session::confirm;
use crate::display::output::{counted, print, print_part, text_or_json};
use crate::display::quantity::size;
use crate::display::table::Table;
use crate::invocation::dry_run;
use crate::invocation::exit_code::mark_incomplete;
use crate::invocation::failure::{Failure, Kind};
pub use admin_model::findings::seal_keys_text;

const AFTER_HELP: &str = "\
URL is either port of a server, such as http://10.0.1.11:4101, or of any node or instance. A backup has all partitions. DIR is a local
directory or s3://BUCKET/PREFIX, for any number of backups; data that it already has is not transferred again. `holdfast restore`
creates a data directory from a backup, and `holdfast verify DIR` checks all backups.

S3 is reached with the usual AWS variables, and AWS_ENDPOINT_URL_S3 for other providers. All backups in DIR have the same key, or none.
Make a key with `openssl rand -base64 32`, and keep a copy elsewhere: nothing can be restored without it.

Exit codes: 0 done, 1 failed, 2 invalid argument, 3 a partition is left out or some backups cannot be pruned or listed,
4 no such backup or bucket, 5 not possible in the current state or not confirmed, 6 token, key or S3 credentials not accepted,
7 the server or S3 is unavailable or throttling, 8 something in DIR is damaged.";

#[derive(Debug, Subcommand)]
enum Verb {
    /// Backs up a running server. After an interruption, run it again to continue.
    #[command(
        after_help = "Examples:\n  holdfast backup create http://127.0.0.1:4101 --to /backups/prod --key file:backup.key --keep 7d"
    )]
    Create(Box<Create>),
    /// Lists the backups in a directory, oldest first.
    #[command(after_help = "Examples:\n  holdfast backup list /backups/prod")]
    List {
        /// The directory, or s3://BUCKET/PREFIX.
        directory: PathBuf,
    },
    /// Deletes a backup, and data that no other backup needs.
    Delete {
        /// The directory, or s3://BUCKET/PREFIX.
        directory: PathBuf,
        /// Id of the backup, as shown by `list`.
        id: String,
        /// Skips the confirmation.
        #[arg(long)]
        yes: bool,
        /// Deletes it even if all later backups leave out one of its partitions.
        #[arg(long)]
        force: bool,
    },
}

#[derive(Debug, Parser)]
struct Arguments {
    #[command(subcommand)]
    verb: Verb,
    /// The operator token.
    #[arg(long, global = true, env = "HOLDFAST_ADMIN_TOKEN", hide_env_values = true)]
    token: Option<String>,
    /// Prints JSON.
    #[arg(long, global = true)]
    json: bool,
}

/// Returns the `backup` command with its subcommands.
pub fn command() -> Command {
    // The description is set last, because `augment_args` would overwrite it.
    Arguments::augment_args(Command::new("backup"))
        .args(location_arguments().map(|argument| argument.global(true)))
        .about("Creates, lists and deletes backups")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Runs `holdfast backup`, and returns the exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let arguments = Arguments::from_arg_matches(matches).expect("the matches are those of this command");
    let as_json = arguments.json;
    let done = match arguments.verb {
        Verb::Create(create) => create.run(matches, arguments.token, as_json),
        Verb::List { directory } => open_location(&directory, matches)
            .map_err(|error| failure(error, &directory))
            .and_then(|location| list(&location, as_json)),
        Verb::Delete {
            directory,
            id,
            yes,
            force,
        } => locate(&directory, matches)
            .map_err(|error| failure(error, &directory))
            .and_then(|location| delete(&location, &id, yes, force, as_json)),
    };
    done.unwrap_or_else(|failure| failure.report(as_json))
}

fn list(location: &Location, as_json: bool) -> Result<ExitCode, Failure> {
    let backups = Directory::list(location).map_err(|error| failure(error, location.path()))?;

    // A manifest that the store will not return, such as an archived object, does not count as damaged.
    let is_withheld = |error: &&Error| matches!(error, Error::Archived { .. } | Error::Location { .. });
    let errors = backups.iter().filter_map(|(_, manifest)| manifest.as_ref().err());
    let (withheld, damaged): (Vec<_>, Vec<_>) = errors.partition(is_withheld);
    let is_damaged = !damaged.is_empty();
    if !withheld.is_empty() {
        mark_incomplete();
    }
    failure::warn_of_files(withheld);

    if as_json {
        let items = backups.iter().map(|(id, manifest)| match manifest {
            Ok(manifest) => document(manifest),
            Err(error) => json!({ "id": id, "error": error.to_string() }),
        });
        let items: Vec<_> = items.collect();
        crate::say!(
            "{}",
            json!({ "schema": "holdfast.backup.list/v1", "backups": items })
        );
    } else {
        let rows: Vec<_> = backups.iter().map(|(id, manifest)| row(id, manifest)).collect();
        let table = Table::new(["ID", "BODIES", "BYTES", "STORED", "ENTRY", "SERVER"], &rows);
        print_part(table.optional(&["BODIES", "STORED", "BYTES", "ENTRY"]).text());
        for (id, manifest) in &backups {
            if let Some(left_out) = manifest.as_ref().ok().and_then(Manifest::left_out_text) {
                crate::say!("backup {id} leaves out {left_out}");
            }
            let seal_keys = manifest.as_ref().map(Manifest::seal_keys).unwrap_or_default();
            if !seal_keys.is_empty() {
                crate::say!("backup {id} needs {}", seal_keys_text(&seal_keys));
            }
        }
    }

    Ok(if is_damaged {
        ExitCode::from(Kind::Damage.exit_code())
    } else {
        ExitCode::SUCCESS
    })
}

fn row(id: &str, manifest: &Result<Manifest, Error>) -> [String; 6] {
    let rest = match manifest {
        Ok(manifest) => [
            manifest.contents().to_string(),
            size(manifest.content_bytes()),
            size(stored_bytes(manifest)),
            if manifest.is_partitioned() {
                counted(manifest.parts().count(), "partition")
            } else {
                manifest.first.entry.to_string()
            },
            manifest.source.clone(),
        ],
        Err(error) => [
            "-".to_owned(),
            "-".to_owned(),
            "-".to_owned(),
            "-".to_owned(),
            error.to_string(),
        ],
    };
    let [contents, bytes, stored, entry, source] = rest;
    [id.to_owned(), contents, bytes, stored, entry, source]
}

fn delete(location: &Location, id: &str, yes: bool, force: bool, as_json: bool) -> Result<ExitCode, Failure> {
    let directory = location.path();
    let of_directory = |error| failure(error, directory);

    if location.is_local() && !directory.is_dir() {
        let cause = "expected a directory of backups".to_owned();
        let what = format!("there is no directory {}", directory.display());
        let hint = "use the directory that you pass to `holdfast backup create --to`";
        return Err(Failure::new(Kind::NotFound, what, cause, hint));
    }

    let found = Directory::list(location).map_err(of_directory)?;
    if !found.iter().any(|(known, _)| known == id) {
        return Err(of_directory(Error::NoSuchBackup {
            directory: directory.display().to_string(),
            id: id.to_owned(),
        }));
    }

    if let Some(partition) = Directory::last_part_in(&found, id)
        && !force
    {
        let cause =
            format!("it is the last backup that has partition {partition}: all later ones leave that out");
        let hint = "take a backup when the partition is back, or add --force";
        return Err(Failure::new(
            Kind::Precondition,
            format!("backup {id} was not deleted"),
            cause,
            hint,
        ));
    }

    dry_run::stop_before(|| {
        let change = json!({ "action": "backup delete", "directory": directory, "backup": id });
        (format!("delete backup {id} in {}", directory.display()), change)
    })?;
    confirm(
        &format!("This will delete backup {id} in {}", directory.display()),
        yes,
    )?;

    let locked = Directory::lock(location).map_err(of_directory)?;
    let freed = locked.delete(id).map_err(of_directory)?;

    let document = json!({ "schema": "holdfast.backup.delete/v1", "backup": id, "freed_bytes": freed });
    let text = format!("deleted backup {id}, which freed {}\n", size(freed));
    Ok(print(text_or_json(as_json, &document, text)))
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_verb_and_option_has_a_help_text() {
        crate::invocation::help::check(&super::command());
    }
}
