//! `holdfast backup create`: takes a backup, reports it to the server, and prunes old ones.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ::backup::{Directory, Error, FinishedBackup, Location, Manifest, PruneReport, TransferTotals};
use admin_model::backups::ListDataDisks;
use admin_model::route::Nothing;
use clap::{ArgMatches, Args};
use client::Endpoint;
use serde::Serialize;
use serde_json::{Value, json};
use types::WallTime;

use super::document::document;
use super::failure::{NO_SPACE, failure, warn_of_files};
use super::location::locate;
use super::report::{check_access, report};
use super::reserve::reserve_at;
use super::take::{Coverage, take};
use crate::connection::access::Target;
use crate::connection::operator::Operator;
use crate::display::output::{complain, counted, print_line};
use crate::display::quantity::size;
use crate::invocation::dry_run;
use crate::invocation::exit_code::report_incomplete;
use crate::invocation::failure::{Failure, Kind};

#[derive(Debug, Args)]
pub(super) struct Create {
    /// URL of the server, the same as --endpoint.
    #[arg(conflicts_with = "endpoint", value_parser = Endpoint::typed)]
    url: Option<Endpoint>,
    /// Directory for backups, created if missing; or s3://BUCKET/PREFIX.
    #[arg(long, value_name = "DIR")]
    to: PathBuf,
    /// After a success, or if space runs out, deletes backups older than this, such as 7d; never the last of a history. Bodies stored longer ago are sent again.
    #[arg(long, value_name = "AGE", value_parser = age)]
    keep: Option<Duration>,
    /// Reads all stored bodies that it reuses, instead of a share of them, and sends damaged ones again.
    #[arg(long)]
    read_all: bool,
    /// Stores backups without a key, so that whoever has the files can read all messages. Needed for the first backup in a directory, and for each one to S3.
    #[arg(long)]
    unencrypted: bool,
    /// Leaves out partitions that are unavailable, and exits with 3 instead of failing. Partition 0 is always needed.
    #[arg(long)]
    skip_unavailable: bool,
    #[command(flatten)]
    target: Target,
}

impl Create {
    pub(super) fn run(
        mut self,
        matches: &ArgMatches,
        token: Option<String>,
        as_json: bool,
    ) -> Result<ExitCode, Failure> {
        self.target.endpoint = self.target.endpoint.or(self.url.take());
        let of_directory = |error| failure(error, &self.to);

        let location = self.location(matches)?;
        let server = Operator::find(&self.target, token)?;
        check_access(&server)?;

        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let expiry = self.keep.map(|keep| utc(now.saturating_sub(keep)));
        if dry_run::is_dry_run() {
            rehearse(&server, &location, expiry.as_deref())?;
        }

        let reserve = if location.is_local() {
            reserve_at(&server, &self.to)?
        } else {
            None
        };

        let directory = Directory::lock(&location.with_reserve(reserve)).map_err(of_directory)?;
        let mut directory = directory.dated(&utc(now), now.subsec_micros(), expiry.as_deref());
        if self.read_all {
            directory = directory.scrubbing_at_least(u64::MAX);
        }

        let (finished, deleted_early) =
            self.take_freeing_space(&server, &mut directory, &utc(now), expiry.as_deref())?;
        let FinishedBackup {
            manifest,
            moved,
            leftover,
            unreadable,
        } = finished;
        let id = &manifest.id;
        report(&server, &manifest);

        if reserve.is_some() {
            warn_of_shared_disk(&self.to);
        }
        if let Some(left_out) = manifest.left_out_text() {
            report_incomplete(format_args!(
                "backup {id} leaves out {left_out}: keep an earlier backup for the accounts there"
            ));
        }
        if let Some(leftover) = leftover {
            complain(format_args!(
                "warning: cannot delete files that no backup needs: {leftover}"
            ));
        }

        let mut creation = creation(&manifest, moved);
        let mut text = created_text(&manifest, moved);
        if !unreadable.is_empty() {
            warn_of_earlier_backups(id, &unreadable);
            creation.unreadable = unreadable.iter().map(ToString::to_string).collect();
        }

        if let Some(mut pruned) = expiry.map(|expiry| directory.prune(&expiry)) {
            warn_of_failed_pruning(&pruned);
            pruned.deleted = deleted_early.into_iter().chain(pruned.deleted).collect();
            creation.pruned = Some(json!({ "deleted": pruned.deleted, "kept": pruned.spared }));
            text += &pruned_text(&pruned);
        }

        Ok(if as_json {
            print_line(json!(creation))
        } else {
            print_line(text)
        })
    }

    /// Takes a backup. If the backup does not fit, frees space and tries again. Also returns the ids of the expired
    /// backups that were deleted to free space.
    ///
    /// Pruning does not come first, because a run that fails for another reason must not delete any backup.
    fn take_freeing_space(
        &self,
        server: &Operator,
        directory: &mut Directory,
        now: &str,
        expiry: Option<&str>,
    ) -> Result<(FinishedBackup, Vec<String>), Failure> {
        let of_directory = |error| failure(error, &self.to);
        let mut deleted = Vec::new();
        let coverage = Coverage {
            skips_unavailable: self.skip_unavailable,
            has_data_keys: directory.choose_data_keys().map_err(of_directory)? && sends_data_keys(server)?,
        };

        loop {
            let id = directory.new_id(now).map_err(of_directory)?;
            let no_space = match take(server, directory, &self.to, &id, coverage) {
                Ok(finished) => return Ok((finished, deleted)),
                Err(failed) if failed.code() == NO_SPACE => failed,
                Err(failed) => return Err(failed),
            };

            let freed = directory.free_space(&id, expiry).map_err(of_directory)?;
            warn_of_failed_pruning(&freed.pruned);
            if !freed.pruned.deleted.is_empty() {
                complain(format_args!(
                    "warning: the backup did not fit into {}: deleted {} to free space",
                    self.to.display(),
                    counted(freed.pruned.deleted.len(), "expired backup")
                ));
            }
            deleted.extend(freed.pruned.deleted);

            if !freed.has_gained {
                return Err(no_space);
            }
        }
    }

    fn location(&self, matches: &ArgMatches) -> Result<Location, Failure> {
        let of_directory = |error| failure(error, &self.to);
        let location = locate(&self.to, matches).map_err(of_directory)?;
        let make_key = "run `(umask 077; set -C; openssl rand -base64 32 > backup.key)`, keep a copy of that file on another \
                        machine, and pass --key file:backup.key; or add --unencrypted";

        let (cause, hint) = match (location.has_key(), self.unencrypted) {
            (true, true) => (
                "both a key and --unencrypted were given",
                "remove --unencrypted, or --key and HOLDFAST_BACKUP_KEY",
            ),
            (false, false) if !location.is_local() => ("a backup to S3 needs a key", make_key),
            (false, false) if !Directory::is_begun(&location).map_err(of_directory)? => {
                ("the first backup in a directory needs a key", make_key)
            }
            _ => return Ok(location),
        };
        Err(Failure::new(Kind::Usage, "no backup was taken", cause, hint))
    }
}

/// Returns whether the server can be told to send its data keys, which it cannot until a rolling upgrade is finished.
fn sends_data_keys(server: &Operator) -> Result<bool, Failure> {
    Ok(server
        .fetch::<ListDataDisks>(&Nothing {}, &Nothing {})?
        .reply
        .sends_data_keys)
}

fn warn_of_shared_disk(directory: &Path) {
    complain(format_args!(
        "warning: {} is on the same file system as the server's data: one disk failure loses both, and backups take \
         space from messages",
        directory.display()
    ));
}

fn warn_of_failed_pruning(pruned: &PruneReport) {
    if let Some(error) = &pruned.error {
        report_incomplete(format_args!("cannot delete all old backups: {error}"));
    }
}

fn warn_of_earlier_backups(id: &str, unreadable: &[Error]) {
    warn_of_files(unreadable);
    complain(format_args!(
        "warning: backup {id} needs none of these files, but earlier backups may. See which: holdfast verify DIR"
    ));
}

/// Parses `--keep`, which requires a unit. Elsewhere a bare number means seconds, which here would delete the backups
/// of a user who meant a count or days.
fn age(text: &str) -> Result<Duration, String> {
    if text.trim().ends_with(char::is_alphabetic) {
        input::duration(text)
    } else {
        Err("expected an age with its unit, such as 7d".to_owned())
    }
}

fn utc(since_epoch: Duration) -> String {
    WallTime::from_millis(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX)).to_utc()
}

/// Runs the checks that need no write, and then stops the dry run with a description of the planned backup.
fn rehearse(server: &Operator, location: &Location, expiry: Option<&str>) -> Result<(), Failure> {
    let url = &server.control;
    let to = location.path();
    if location.is_local() {
        dry_run::check_writable(to)?;
    }

    let backups = match Directory::list(location) {
        Err(error) if error.is_not_found() => Vec::new(),
        backups => backups.map_err(|error| failure(error, to))?,
    };

    for manifest in backups.iter().flat_map(|(_, manifest)| manifest) {
        location
            .check_key_of(manifest)
            .map_err(|error| failure(error, to))?;
    }

    dry_run::stop_before(|| {
        let mut change = json!({ "action": "backup create", "server": url.to_string(), "directory": to });
        let mut would = format!("write a backup of {url} to {location}");
        if let Some(expiry) = expiry {
            change["prune_before"] = expiry.into();
            would += &format!(", and prune those from before {expiry}");
        }
        (would, change)
    })
}

fn pruned_text(pruned: &PruneReport) -> String {
    let deleted = pruned.deleted.iter().map(|id| format!("\ndeleted backup {id}"));
    let spared = |id| {
        format!(
            "\nkept backup {id}: it is the last of its history or of one of its partitions, or that one is damaged"
        )
    };
    deleted.chain(pruned.spared.iter().map(spared)).collect()
}

/// The JSON document that `holdfast backup create --json` prints.
#[derive(Serialize)]
struct Creation {
    schema: &'static str,
    backup: Value,
    sent: Value,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unreadable: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pruned: Option<Value>,
}

fn creation(manifest: &Manifest, moved: TransferTotals) -> Creation {
    Creation {
        schema: "holdfast.backup.create/v1",
        backup: document(manifest),
        sent: json!({ "contents": moved.contents, "bytes": moved.bytes }),
        unreadable: Vec::new(),
        pruned: None,
    }
}

fn created_text(manifest: &Manifest, moved: TransferTotals) -> String {
    let of = if manifest.is_partitioned() {
        format!(" of {}", partitions_text(manifest))
    } else {
        String::new()
    };
    // Cap the counts of new bodies at the totals: while an account moves between two partitions, both partitions may
    // send its message bodies.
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
        "{}{}",
        counted(manifest.parts().count(), "partition"),
        without.unwrap_or_default()
    )
}
