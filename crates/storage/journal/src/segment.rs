//! A segment file: its name, its identity page (the file header), and its creation.
//!
//! A segment gets its final name only when its identity and all its pages are durable. So a file with a segment's name
//! is either complete or damaged, never half created. The segment's position in the log is not known at creation, and
//! is stored later in the start record.

use std::sync::Arc;

use crate::disk::{Disk, File};
use crate::error::{Corruption, JournalError};
use crate::io::{PartialWrite, write_all_at, write_zeros};
use crate::number::{number32, number64};
use crate::place::LogLocation;

/// Length of the identity page, which is the header of a segment file. The first record follows this page.
pub(crate) const IDENTITY_BYTES: u64 = 4096;

const MAGIC: &[u8; 8] = b"HFSEGLOG";
const VERSION: u32 = 1;
const CRC_AT: usize = IDENTITY_BYTES as usize - 4;
const TEMPORARY_SUFFIX: &str = ".tmp";
/// Number of bytes written between syncs of a new segment, so that a commit's sync never has to wait for a whole
/// segment.
const SYNC_STEP_BYTES: u64 = 512 << 10;

/// The way in which the pages of a new segment are allocated.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Pages<'a> {
    /// The pages are written as zeros, so that later syncs have no metadata to write.
    Zeroed,
    /// The pages are only reserved. Later syncs must also update the file's metadata, but no byte is written twice.
    Allocated,
    /// Allocation for a segment that a commit is waiting for. The pages are reserved, or zeroed if the file system
    /// cannot reserve them. The file is synced only once, because syncing in steps can take a minute on a slow disk.
    Awaited,
    /// The pages are reused from the obsolete file with this name, which has the right length.
    Recycled(&'a str),
}

/// An open segment.
#[derive(Debug, Clone)]
pub(crate) struct Segment {
    pub(crate) id: u64,
    /// A random number that changes at each reuse of the file, so that old records are never mistaken for new records.
    pub(crate) generation: u64,
    /// The length of the file.
    pub(crate) bytes: u64,
    pub(crate) name: String,
    pub(crate) file: Arc<dyn File>,
}

/// Returns the name of a segment.
pub(crate) fn name(id: u64) -> String {
    format!("log-{id:020}.seg")
}

/// Returns the name of the segment of a [`LogLocation`].
pub fn segment_name(segment: u32) -> String {
    name(u64::from(segment))
}

/// Returns whether a file name is the name of a segment.
pub fn is_segment(name: &str) -> bool {
    id_of(name).is_some()
}

/// Returns the id of a segment with this name.
pub(crate) fn id_of(name: &str) -> Option<u64> {
    number_between(name, "log-", ".seg")
}

/// Converts a segment id to the 32-bit number used in a [`LogLocation`].
pub(crate) fn number(id: u64) -> u32 {
    u32::try_from(id).expect("segments with a higher id are neither opened nor made")
}

/// Returns the temporary name that a file has until it is complete.
pub(crate) fn temporary(name: &str) -> String {
    format!("{name}{TEMPORARY_SUFFIX}")
}

/// Returns whether a name belongs to an unfinished segment or snapshot.
pub(crate) fn is_temporary(name: &str) -> bool {
    name.strip_suffix(TEMPORARY_SUFFIX)
        .is_some_and(|name| id_of(name).is_some() || number_between(name, "snapshot-", ".snap").is_some())
}

/// Parses the twenty-digit number between a prefix and a suffix of a file name.
pub(crate) fn number_between(name: &str, prefix: &str, suffix: &str) -> Option<u64> {
    let digits = name.strip_prefix(prefix)?.strip_suffix(suffix)?;
    let valid = digits.len() == 20 && digits.bytes().all(|b| b.is_ascii_digit());
    valid.then(|| digits.parse().ok()).flatten()
}

impl Segment {
    /// Returns the location of `offset` in this segment.
    pub(crate) fn place(&self, offset: u64) -> LogLocation {
        LogLocation {
            segment: number(self.id),
            offset: u32::try_from(offset).expect("a segment is shorter than 4 GiB"),
        }
    }

    /// Opens a segment and checks its identity page (the file header).
    pub(crate) fn open(disk: &dyn Disk, id: u64) -> Result<Self, JournalError> {
        let name = name(id);
        let failed = |operation, source| JournalError::failed(operation, disk.describe(&name), source);
        let file = disk.open(&name).map_err(|error| failed("open", error))?;
        let length = file.len().map_err(|error| failed("read", error))?;
        let mut page = vec![0; IDENTITY_BYTES as usize];
        let read = file
            .read_at(&mut page, 0)
            .map_err(|error| failed("read", error))?;

        let damaged = |offset, reason: &str| Corruption {
            file: disk.describe(&name),
            offset,
            reason: reason.to_owned(),
        };
        if read < page.len() {
            return Err(damaged(read as u64, "the file ends inside its first page").into());
        }
        if &page[..8] != MAGIC || crc32c::crc32c(&page[..CRC_AT]) != number32(&page, CRC_AT) {
            return Err(damaged(0, "the checksum of the first page does not match").into());
        }
        if number32(&page, 8) != VERSION {
            return Err(JournalError::Unsupported {
                file: disk.describe(&name),
                offset: 8,
                what: format!("a segment of format {}", number32(&page, 8)),
            });
        }
        if number64(&page, 16) != id {
            return Err(damaged(16, "the first page belongs to another segment").into());
        }

        let bytes = number64(&page, 32);
        check_limits(disk, id, bytes)?;
        if bytes != length {
            let reason = format!("the file is {length} bytes long, but was created with {bytes} bytes");
            return Err(damaged(length.min(bytes), &reason).into());
        }

        Ok(Self {
            id,
            generation: number64(&page, 24),
            bytes,
            name,
            file,
        })
    }

    /// Creates a segment, and gives the file its final name.
    pub(crate) fn make(disk: &dyn Disk, id: u64, bytes: u64, pages: Pages<'_>) -> Result<Self, JournalError> {
        let made = Self::make_unnamed(disk, id, bytes, pages)?;
        made.rename_to_final(disk)?;
        Ok(made)
    }

    /// Creates a segment under its temporary name.
    pub(crate) fn make_unnamed(
        disk: &dyn Disk,
        id: u64,
        bytes: u64,
        pages: Pages<'_>,
    ) -> Result<Self, JournalError> {
        check_limits(disk, id, bytes)?;
        let name = name(id);
        let temporary = temporary(&name);
        let failed = |operation, source| JournalError::failed(operation, disk.describe(&temporary), source);
        let unwritten =
            |partial: PartialWrite| JournalError::writing(disk.describe(&temporary), partial.error);

        let generation = disk
            .nonce()
            .map_err(|error| failed("get a random generation number for", error))?;

        let file = match pages {
            Pages::Recycled(old) => {
                disk.rename(old, &temporary)
                    .map_err(|error| failed("rename a segment to", error))?;
                // The rename must be durable before the content changes. Otherwise a power cut could leave a segment
                // with the old name and the new identity.
                sync_names(disk)?;
                let file = disk.open(&temporary).map_err(|error| failed("open", error))?;
                fill_pages(file.as_ref(), bytes).map_err(|error| failed("read", error))?;
                file
            }
            Pages::Zeroed | Pages::Allocated | Pages::Awaited => {
                let file = disk.create(&temporary).map_err(|error| failed("create", error))?;
                let is_allocated = !matches!(pages, Pages::Zeroed)
                    && file
                        .allocate(bytes)
                        .map_err(|error| JournalError::writing(disk.describe(&temporary), error))?;
                let mut at = if is_allocated { bytes } else { 0 };
                while at < bytes {
                    let to = bytes.min(at + SYNC_STEP_BYTES);
                    write_zeros(file.as_ref(), at, to).map_err(unwritten)?;
                    if !matches!(pages, Pages::Awaited) {
                        sync(disk, file.as_ref(), &temporary)?;
                    }
                    at = to;
                }
                file
            }
        };

        write_all_at(file.as_ref(), &identity(id, generation, bytes), 0).map_err(unwritten)?;
        sync(disk, file.as_ref(), &temporary)?;
        Ok(Self {
            id,
            generation,
            bytes,
            name,
            file,
        })
    }

    /// Durably renames the segment from its temporary name to its final name.
    pub(crate) fn rename_to_final(&self, disk: &dyn Disk) -> Result<(), JournalError> {
        let temporary = temporary(&self.name);
        disk.rename(&temporary, &self.name)
            .map_err(|error| JournalError::failed("rename", disk.describe(&temporary), error))?;
        sync_names(disk)
    }

    /// Rewrites a segment's identity page (the file header).
    pub(crate) fn rewrite_identity(
        disk: &dyn Disk,
        id: u64,
        generation: u64,
        bytes: u64,
    ) -> Result<(), JournalError> {
        check_limits(disk, id, bytes)?;
        let name = name(id);
        let file = disk
            .open(&name)
            .map_err(|error| JournalError::failed("open", disk.describe(&name), error))?;
        write_all_at(file.as_ref(), &identity(id, generation, bytes), 0)
            .map_err(|partial| JournalError::writing(disk.describe(&name), partial.error))?;
        sync(disk, file.as_ref(), &name)
    }
}

/// Removes the temporary file of an earlier attempt to create the segment.
pub(crate) fn remove_temporary(disk: &dyn Disk, id: u64) -> Result<(), JournalError> {
    let temporary = temporary(&name(id));
    match disk.remove(&temporary) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(JournalError::failed("remove", disk.describe(&temporary), error))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Rejects a segment whose id or length does not fit into the 32-bit fields of a [`LogLocation`].
fn check_limits(disk: &dyn Disk, id: u64, bytes: u64) -> Result<(), JournalError> {
    if u32::try_from(id).is_ok() && u32::try_from(bytes).is_ok() {
        return Ok(());
    }
    Err(JournalError::Unsupported {
        file: disk.describe(&name(id)),
        offset: 16,
        what: format!("segment {id} of {bytes} bytes"),
    })
}

/// Syncs a file. After a failure, the process must abort.
pub(crate) fn sync(disk: &dyn Disk, file: &dyn File, name: &str) -> Result<(), JournalError> {
    file.sync_data().map_err(|source| JournalError::SyncFailed {
        file: disk.describe(name),
        source,
    })
}

/// Syncs the directory. After a failure, the process must abort.
pub(crate) fn sync_names(disk: &dyn Disk) -> Result<(), JournalError> {
    disk.sync_dir().map_err(|source| JournalError::SyncFailed {
        file: disk.describe(""),
        source,
    })
}

fn identity(id: u64, generation: u64, bytes: u64) -> Vec<u8> {
    let mut page = vec![0; IDENTITY_BYTES as usize];
    page[..8].copy_from_slice(MAGIC);
    page[8..12].copy_from_slice(&VERSION.to_le_bytes());
    page[16..24].copy_from_slice(&id.to_le_bytes());
    page[24..32].copy_from_slice(&generation.to_le_bytes());
    page[32..40].copy_from_slice(&bytes.to_le_bytes());
    let crc = crc32c::crc32c(&page[..CRC_AT]);
    page[CRC_AT..].copy_from_slice(&crc.to_le_bytes());
    page
}

/// Loads a file into the page cache. Otherwise a write to part of an uncached page would have to read the page first.
fn fill_pages(file: &dyn File, bytes: u64) -> std::io::Result<()> {
    let mut buffer = vec![0; 256 << 10];
    let mut at = 0;
    while at < bytes {
        match file.read_at(&mut buffer, at)? {
            0 => break,
            read => at += read as u64,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_of_segment_files_are_recognized() {
        assert_eq!(id_of(&name(42)), Some(42));
        assert_eq!(id_of(&name(u64::MAX)), Some(u64::MAX));
        for wrong in [
            "log-1.seg",
            "log-000000000000000000x1.seg",
            "lock",
            "log-99999999999999999999.seg",
        ] {
            assert_eq!(id_of(wrong), None, "{wrong}");
        }
        assert!(is_temporary(&temporary(&name(1))));
        assert!(!is_temporary("endpoints.json.tmp"));
    }
}
