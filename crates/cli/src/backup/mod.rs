//! `holdfast backup`: takes backups of servers that go on serving, shows and deletes them.
//!
//! Everything that a backup consists of is written here, on the machine where the verb runs. `restore` and `verify` know what
//! a state means, and are verbs of the binary.

mod answer;
mod restore;
mod take;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{SystemTime, UNIX_EPOCH};

use ::backup::{Directory, Error, Finished, Manifest, Moved, Part};
use clap::{ArgMatches, Args, Command, FromArgMatches, Parser, Subcommand};
use client::Endpoint;
use serde_json::{Value, json};
use types::WallTime;

pub use self::restore::{SavedAccount, SavedQueues, account_arguments, restore_account};
use self::take::{failure, take};
use crate::access::Target;
use crate::dry_run;
use crate::failure::{Failure, Kind};
use crate::operator::Operator;
use crate::output::{complain, print, print_line, text_or_json};
use crate::quantity::size;
use crate::session::confirm;
use crate::table::Table;

const AFTER_HELP: &str = "\
URL is either port of a server, such as http://10.0.1.11:4101, or of any node or instance. A backup has all partitions. DIR is a local
directory for any number of backups; data that it already has is not transferred again. `holdfast restore` creates a data
directory from a backup, and `holdfast verify DIR` checks all backups.

Exit codes: 0 done, 1 failed, 2 invalid argument, 4 no such backup, 5 not possible in the current state or not confirmed,
6 token not accepted, 7 the server is unavailable or throttling, 8 something in DIR is damaged.";

#[derive(Debug, Subcommand)]
enum Verb {
    /// Backs up a running server. After an interruption, run it again to continue.
    Create {
        /// URL of the server, the same as --endpoint.
        #[arg(conflicts_with = "endpoint", value_parser = Endpoint::typed)]
        url: Option<Endpoint>,
        /// Directory for backups; created if missing.
        #[arg(long, value_name = "DIR")]
        to: PathBuf,
        /// Leaves out partitions that are unavailable, instead of failing. Partition 0 is always needed.
        #[arg(long)]
        skip_unavailable: bool,
        #[command(flatten)]
        target: Box<Target>,
    },
    /// Lists the backups in a directory, oldest first.
    List {
        /// The directory.
        directory: PathBuf,
    },
    /// Deletes a backup, and data that no other backup needs.
    Delete {
        /// The directory.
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

/// Returns the command with its verbs.
pub fn command() -> Command {
    // Said after the arguments were added: they would put their own description in its place.
    Arguments::augment_args(Command::new("backup"))
        .about("Creates, lists and deletes backups")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Does what the arguments say, and returns the exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let arguments = Arguments::from_arg_matches(matches).expect("the matches are those of this command");
    let as_json = arguments.json;
    let done = match arguments.verb {
        Verb::Create {
            url,
            to,
            skip_unavailable,
            mut target,
        } => {
            target.endpoint = target.endpoint.or(url);
            let server = Operator::find(&target, arguments.token);
            server.and_then(|server| create(&server, &to, skip_unavailable, as_json))
        }
        Verb::List { directory } => list(&directory, as_json),
        Verb::Delete {
            directory,
            id,
            yes,
            force,
        } => delete(&directory, &id, yes, force, as_json),
    };
    done.unwrap_or_else(|failure| failure.report(as_json))
}

fn create(server: &Operator, to: &Path, skips_unavailable: bool, as_json: bool) -> Result<ExitCode, Failure> {
    let of_directory = |error| failure(error, to);
    let url = &server.control;
    // Whoever may not look at what goes on may take no backup either: then nothing is made.
    server.get("/operations")?;
    dry_run::check_writable(to)?;
    dry_run::stop_before(|| {
        let change = json!({ "action": "backup create", "server": url.to_string(), "directory": to });
        (format!("write a backup of {url} to {}", to.display()), change)
    })?;
    let directory = Directory::lock(to).map_err(of_directory)?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let now = WallTime::from_millis(u64::try_from(now.as_millis()).unwrap_or(u64::MAX));
    let id = directory.new_id(&now.to_utc()).map_err(of_directory)?;
    let Finished {
        manifest,
        moved,
        leftover,
    } = take(server, &directory, to, &id, skips_unavailable)?;
    if let Some(left_out) = manifest.left_out_text() {
        complain(format_args!(
            "warning: backup {id} leaves out {left_out}: keep an earlier backup for the accounts there"
        ));
    }
    if let Some(leftover) = leftover {
        complain(format_args!(
            "warning: cannot delete files that no backup needs: {leftover}"
        ));
    }
    Ok(match as_json {
        true => print_line(created(&manifest, moved)),
        false => print_line(created_text(&manifest, moved)),
    })
}

fn created(manifest: &Manifest, moved: Moved) -> Value {
    json!({
        "schema": "holdfast.backup.create/v1",
        "backup": document(manifest),
        "sent": { "contents": moved.contents, "bytes": moved.bytes },
    })
}

fn created_text(manifest: &Manifest, moved: Moved) -> String {
    let of = match manifest.is_partitioned() {
        true => format!(" of {}", partitions_text(manifest)),
        false => String::new(),
    };
    // The bodies of an account that moves may be sent by both of its partitions.
    format!(
        "backup {}{of}: {} message bodies ({}), {} of them new ({})",
        manifest.id,
        manifest.contents(),
        size(manifest.content_bytes()),
        moved.contents.min(manifest.contents()),
        size(moved.bytes.min(manifest.content_bytes()))
    )
}

fn partitions_text(manifest: &Manifest) -> String {
    let without = manifest
        .left_out_text()
        .map(|left_out| format!(", without {left_out}"));
    format!(
        "{} partitions{}",
        manifest.parts().count(),
        without.unwrap_or_default()
    )
}

fn document(manifest: &Manifest) -> Value {
    let mut document = json!({
        "id": manifest.id,
        "source": manifest.source,
        "entry": manifest.first.entry,
        "wall_millis": manifest.first.wall_millis,
        "contents": manifest.contents(),
        "content_bytes": manifest.content_bytes(),
        "stored_bytes": stored_bytes(manifest),
    });
    if manifest.is_partitioned() {
        document["partitions"] = manifest.parts().map(part_document).collect();
    }
    if !manifest.left_out.is_empty() {
        document["missing_partitions"] = json!(manifest.left_out);
    }
    document
}

fn part_document(part: &Part) -> Value {
    json!({
        "partition": part.partition,
        "entry": part.entry,
        "wall_millis": part.wall_millis,
        "contents": part.contents,
        "content_bytes": part.content_bytes,
    })
}

fn stored_bytes(manifest: &Manifest) -> u64 {
    manifest.files().map(|file| file.bytes).sum()
}

fn list(directory: &Path, as_json: bool) -> Result<ExitCode, Failure> {
    let backups = Directory::list(directory).map_err(|error| failure(error, directory))?;
    let is_damaged = backups.iter().any(|(_, manifest)| manifest.is_err());
    if as_json {
        let items = backups.iter().map(|(id, manifest)| match manifest {
            Ok(manifest) => document(manifest),
            Err(error) => json!({ "id": id, "error": error.to_string() }),
        });
        let items: Vec<_> = items.collect();
        print_line(json!({ "schema": "holdfast.backup.list/v1", "backups": items }));
    } else {
        let rows: Vec<_> = backups.iter().map(|(id, manifest)| row(id, manifest)).collect();
        let table = Table::new(["ID", "BODIES", "BYTES", "STORED", "ENTRY", "SERVER"], &rows);
        print(table.optional(&["BODIES", "STORED", "BYTES", "ENTRY"]).text());
        for (id, manifest) in &backups {
            if let Some(left_out) = manifest.as_ref().ok().and_then(Manifest::left_out_text) {
                print_line(format_args!("backup {id} leaves out {left_out}"));
            }
        }
    }
    Ok(match is_damaged {
        true => ExitCode::from(Kind::Damage.exit_code()),
        false => ExitCode::SUCCESS,
    })
}

fn row(id: &str, manifest: &Result<Manifest, Error>) -> [String; 6] {
    let rest = match manifest {
        Ok(manifest) => [
            manifest.contents().to_string(),
            size(manifest.content_bytes()),
            size(stored_bytes(manifest)),
            match manifest.is_partitioned() {
                true => format!("{} partitions", manifest.parts().count()),
                false => manifest.first.entry.to_string(),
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

fn delete(directory: &Path, id: &str, yes: bool, force: bool, as_json: bool) -> Result<ExitCode, Failure> {
    let of_directory = |error| failure(error, directory);
    if !directory.is_dir() {
        let cause = "expected a directory of backups".to_owned();
        let what = format!("there is no directory {}", directory.display());
        let hint = "use the directory that you pass to `holdfast backup create --to`";
        return Err(Failure::new(Kind::NotFound, what, cause, hint));
    }
    let found = Directory::list(directory).map_err(of_directory)?;
    if !found.iter().any(|(known, _)| known == id) {
        return Err(of_directory(Error::NoSuchBackup {
            directory: directory.display().to_string(),
            id: id.to_owned(),
        }));
    }
    if let Some(partition) = Directory::last_part_in(&found, id).filter(|_| !force) {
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
    let locked = Directory::lock(directory).map_err(of_directory)?;
    let freed = locked.delete(id).map_err(of_directory)?;
    let document = json!({ "schema": "holdfast.backup.delete/v1", "backup": id, "freed_bytes": freed });
    let text = format!("deleted backup {id}, which freed {}\n", size(freed));
    Ok(print(text_or_json(as_json, &document, text)))
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_verb_and_option_has_a_help_text() {
        crate::help::check(&super::command());
    }
}
