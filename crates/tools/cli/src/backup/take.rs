//! Downloads a complete backup from a server that has one or several partitions.

use std::path::Path;

use ::backup::{BackupOutcome, Directory, FinishedBackup, WantedContents};
use admin_model::backups::{BackupQuery, TakeBackup};
use admin_model::route::Nothing;

use super::download::Download;
use super::failure::failure;
use crate::connection::operator::Operator;
use crate::connection::request::Request;
use crate::display::progress::Progress;
use crate::invocation::failure::{Failure, Kind};

/// The error code with which a partitioned server rejects a request that names no partition.
const PARTITIONED: &str = "partitioned";

/// The choices that decide the contents of a backup.
#[derive(Debug, Clone, Copy)]
pub(super) struct Coverage {
    /// Whether unavailable partitions are left out, instead of failing the backup.
    pub(super) skips_unavailable: bool,
    /// Whether the server must send its data keys decrypted.
    pub(super) has_data_keys: bool,
}

/// Takes a backup into the directory at `root`.
pub(super) fn take(
    server: &Operator,
    directory: &Directory,
    root: &Path,
    id: &str,
    coverage: Coverage,
) -> Result<FinishedBackup, Failure> {
    let of_directory = |error| failure(error, root);
    let mut after = directory.through().map_err(of_directory)?;
    loop {
        // The first request names no partition. A server with several partitions rejects it.
        let answer = match request_backup(server, None, &WantedContents::new(after), coverage) {
            Err(refused) if refused.code() == PARTITIONED => {
                return take_partitions(server, directory, root, id, coverage);
            }
            answer => answer?,
        };

        let origin = answer.origin.clone();
        let taken = with_progress(|progress| directory.take(answer, (id, &origin), progress));
        match taken.map_err(of_directory)? {
            BackupOutcome::Again { after: earlier } => after = earlier,
            BackupOutcome::Backup(finished) => return Ok(finished),
        }
    }
}

fn take_partitions(
    server: &Operator,
    directory: &Directory,
    root: &Path,
    id: &str,
    coverage: Coverage,
) -> Result<FinishedBackup, Failure> {
    let of_directory = |error| failure(error, root);
    let mut gathering = directory.gather(id).map_err(of_directory)?;
    while let Some((partition, wanted)) = gathering.next_request() {
        let missing = |failure: Failure| Failure {
            what: format!("no backup was taken: partition {partition} is missing"),
            ..failure
        };

        let answer = request_backup(server, Some(partition), &wanted, coverage);
        let answer = match answer {
            // A JSON error body shows that the server is up, and that only this partition is unavailable.
            Err(mut refused) if refused.kind == Kind::Unavailable && refused.document.is_some() => {
                if coverage.skips_unavailable && gathering.leave_out(partition) {
                    continue;
                }
                if partition != 0 {
                    refused.hint =
                        "try again when it is back, or back up the others with --skip-unavailable".to_owned();
                }
                return Err(missing(refused));
            }
            answer => answer.map_err(missing)?,
        };

        let origin = answer.origin.clone();
        with_progress(|progress| gathering.take((partition, wanted), (answer, &origin), progress))
            .map_err(of_directory)
            .map_err(missing)?;
    }

    gathering.finish().map_err(of_directory)
}

fn request_backup(
    server: &Operator,
    partition: Option<u32>,
    wanted: &WantedContents,
    coverage: Coverage,
) -> Result<Download, Failure> {
    let query = BackupQuery {
        after: wanted.after,
        partition,
        adopted: wanted.adopted_text(),
        data_keys: coverage.has_data_keys,
    };
    let request = Request::new::<TakeBackup>(&Nothing {}, &query, &Nothing {});
    let path = format!("api/v1{}", request.target);
    Download::open(&server.control, &path, server.token.as_deref())
}

fn with_progress<T>(work: impl FnOnce(&mut dyn FnMut(u64, u64)) -> T) -> T {
    let progress = Progress::bytes("backing up", 0, false);
    work(&mut |done, of| {
        progress.set_total(of);
        progress.set_done(done);
    })
}
