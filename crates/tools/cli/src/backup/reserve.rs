//! Finds out whether a local path is on the same file system as a server's data.

use std::path::Path;

use ::backup::{Reserve, file_system_id};
use admin_model::backups::ListDataDisks;
use admin_model::route::Nothing;

use crate::connection::operator::Operator;
use crate::invocation::failure::{Failure, Kind};

/// Returns the free space that must remain on the file system of `path`, if any node of the server has its data there.
///
/// Also returns `None` if the token may not list the disks.
pub(crate) fn reserve_at(server: &Operator, path: &Path) -> Result<Option<Reserve>, Failure> {
    let Some(file_system) = file_system_id(path) else {
        return Ok(None);
    };

    let listed = match server.fetch::<ListDataDisks>(&Nothing {}, &Nothing {}) {
        Ok(listed) => listed.reply,
        Err(failure) if failure.kind == Kind::Auth => return Ok(None),
        // An outage must not turn the protection off.
        Err(failure) => return Err(failure),
    };

    let shared = listed.disks.iter().filter(|disk| disk.file_system == file_system);
    Ok(shared.map(|disk| disk.keep_free_bytes).max().map(Reserve::new))
}
