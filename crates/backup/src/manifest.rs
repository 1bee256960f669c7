//! What a backup consists of: the file that makes it one, written last.

use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

use crate::error::Error;

/// What the file of a manifest is called after the id of its backup.
pub(crate) const EXTENSION: &str = "manifest";
const SCHEMA: &str = "holdfast.backup/1";

/// One backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub(crate) schema: String,
    /// Its name: the time when it was begun, as `20261130T235959Z`.
    pub id: String,
    /// The server that it is of.
    pub source: String,
    /// The partition whose state it holds. So far there is only 0, which is left out.
    #[serde(default, skip_serializing_if = "is_first")]
    pub partition: u32,
    /// The last journal entry in its state.
    pub entry: u64,
    /// The wall time of that entry, in milliseconds since 1970.
    pub wall_millis: u64,
    /// Contents of messages in it.
    pub contents: u64,
    /// Bytes of them.
    pub content_bytes: u64,
    /// The file of its state.
    pub state: StoredFile,
    /// The packs that hold its contents, those of other backups too.
    pub packs: Vec<StoredFile>,
}

fn is_first(partition: &u32) -> bool {
    *partition == 0
}

/// A file of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredFile {
    /// Its name in the directory of the backups.
    pub file: String,
    /// Its length.
    pub bytes: u64,
    /// The hash in its last frame, in hexadecimal digits.
    pub hash: String,
}

impl StoredFile {
    pub(crate) fn new(file: String, bytes: u64, hash: u128) -> Self {
        let hash = format!("{hash:032x}");
        Self { file, bytes, hash }
    }
}

#[derive(Serialize, Deserialize)]
struct Checksum {
    xxh3: String,
}

impl Manifest {
    /// Begins the manifest of a backup that has nothing yet.
    pub(crate) fn new(id: &str, source: &str, state: StoredFile) -> Self {
        Self {
            schema: SCHEMA.to_owned(),
            id: id.to_owned(),
            source: source.to_owned(),
            partition: 0,
            entry: 0,
            wall_millis: 0,
            contents: 0,
            content_bytes: 0,
            state,
            packs: Vec::new(),
        }
    }

    /// Returns the bytes of its file: a line for it, and a line with the hash of that line.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = serde_json::to_vec(self).expect("plain values always encode");
        let checksum = Checksum {
            xxh3: format!("{:032x}", xxh3_128(&bytes)),
        };
        bytes.push(b'\n');
        serde_json::to_writer(&mut bytes, &checksum).expect("plain values always encode");
        bytes.push(b'\n');
        bytes
    }

    pub(crate) fn read(path: &Path) -> Result<Self, Error> {
        let bytes = fs::read(path).map_err(Error::io("read", path))?;
        let damaged = |offset: usize, reason: &str| Error::damaged(path, offset as u64, reason);
        let Some(end) = bytes.iter().position(|byte| *byte == b'\n') else {
            return Err(damaged(bytes.len(), "it ends too early"));
        };
        let (line, rest) = bytes.split_at(end);
        let expected = format!("\n{{\"xxh3\":\"{:032x}\"}}\n", xxh3_128(line));
        if rest != expected.as_bytes() {
            return Err(damaged(end, "the checksum does not fit"));
        }
        // Whole, so what is not as this version writes it comes from another one.
        let unsupported = |what: String| Error::Unsupported {
            file: path.display().to_string(),
            what,
        };
        let manifest: Self = serde_json::from_slice(line).map_err(|error| unsupported(error.to_string()))?;
        match manifest.schema.as_str() {
            SCHEMA if manifest.partition != 0 => {
                Err(unsupported(format!("partition {}", manifest.partition)))
            }
            SCHEMA => Ok(manifest),
            other => Err(unsupported(other.to_owned())),
        }
    }

    /// Returns every file that the backup needs.
    pub fn files(&self) -> impl Iterator<Item = &StoredFile> {
        std::iter::once(&self.state).chain(&self.packs)
    }
}
