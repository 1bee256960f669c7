//! The manifest, which lists the files of a backup. A backup exists once its manifest is written, so the manifest is
//! written last.

use std::collections::BTreeSet;
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use xxhash_rust::xxh3::xxh3_128;

use crate::error::{Error, Fault};
use crate::key::Key;

/// Extension of manifest files, whose names start with the backup id.
pub(crate) const EXTENSION: &str = "manifest";
const SCHEMA: &str = "holdfast.backup/1";
/// Schema of a backup with several partitions. Versions that would restore only the first partition reject this schema.
const SCHEMA_OF_PARTITIONS: &str = "holdfast.backup/2";
/// Schema of an encrypted backup, which wraps a manifest with one of the other schemas.
const SCHEMA_ENCRYPTED: &str = "holdfast.backup/3";
/// HTTP response header with the partition's history id, which changes when the partition loses data or is rolled back.
pub const HISTORY_HEADER: &str = "holdfast-history";
/// HTTP response header with the comma-separated ids of the seal keys, which are needed to decrypt the secrets in the
/// state.
pub const SEAL_KEYS_HEADER: &str = "holdfast-seal-keys";

/// The source of a partition's state: the server, and the headers of its response.
#[derive(Debug, Clone, Default)]
pub struct Origin {
    /// The URL of the server.
    pub source: String,
    /// The value of [`HISTORY_HEADER`].
    pub history: Option<String>,
    /// The seal key ids from [`SEAL_KEYS_HEADER`].
    pub seal_keys: BTreeSet<String>,
}

/// The description of one backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub(crate) schema: String,
    /// The backup's id: the time when the backup started, such as `20261130T235959Z`.
    pub id: String,
    /// The URL of the server that was backed up.
    pub source: String,
    /// The id of the encryption key, if the backup is encrypted.
    #[serde(skip)]
    pub key_id: Option<String>,
    /// The first partition's share of the backup.
    #[serde(flatten)]
    pub first: Part,
    /// The other partitions' shares of the backup, in partition order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) others: Vec<Part>,
    /// The partitions that were unavailable, and so are missing from the backup.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub left_out: BTreeSet<u32>,
    /// Whether the operator chose to keep the bodies in this directory without any key. Never set in a directory that
    /// version 0.4.0 or an earlier one began.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) unencrypted: bool,
}

/// The portion of a backup that belongs to one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The partition.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub partition: u32,
    /// The partition's history id, which changes when the partition loses data or is rolled back. Earlier Holdfast
    /// versions record no id, or only the first partition's id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history: Option<String>,
    /// Ids of the seal keys needed to decrypt the secrets in the state. Earlier Holdfast versions record none.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub seal_keys: BTreeSet<String>,
    /// The last journal entry in the state.
    pub entry: u64,
    /// Upper bound on the entry numbers in the ids of the partition's own contents. With a single partition, this is 0
    /// unless the bound exceeds the last journal entry.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) through: u64,
    /// The wall time of the last entry, in milliseconds since 1970.
    pub wall_millis: u64,
    /// Number of message contents in this part, excluding contents already counted for a lower-numbered partition of
    /// the same backup.
    pub contents: u64,
    /// Total size of those contents, in bytes.
    pub content_bytes: u64,
    /// The state file.
    pub state: StoredFile,
    /// The packs that hold the part's contents, including packs shared with other backups and parts.
    pub packs: Vec<StoredFile>,
}

impl Part {
    /// Records the history and seal keys that the server reported for the state.
    pub(crate) fn describe(&mut self, origin: &Origin) {
        self.history.clone_from(&origin.history);
        self.seal_keys.clone_from(&origin.seal_keys);
    }
}

fn is_zero<T: Default + PartialEq>(number: &T) -> bool {
    *number == T::default()
}

/// A file of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredFile {
    /// The file's name in the backup directory.
    pub file: String,
    /// The file's length.
    pub bytes: u64,
    /// The hash in the file's last frame, in hexadecimal.
    pub hash: String,
    /// For a reused pack, the number of consecutive backups that skipped verifying the pack, including this backup. 0
    /// if this backup verified the pack.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) unread: Option<u32>,
}

impl StoredFile {
    pub(crate) fn new(file: String, bytes: u64, hash: u128) -> Self {
        let hash = format!("{hash:032x}");
        Self {
            file,
            bytes,
            hash,
            unread: None,
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Checksum {
    xxh3: String,
}

/// The manifest of an encrypted backup, with an HMAC that proves that a holder of the key wrote the manifest.
#[derive(Serialize, Deserialize)]
struct SignedManifest {
    schema: String,
    key_id: String,
    hmac: String,
    backup: Box<RawValue>,
}

impl SignedManifest {
    fn verified(&self, path: &Path, key: Option<&Key>) -> Result<&[u8], Error> {
        let Some(key) = key.filter(|key| key.id() == self.key_id) else {
            let given = key.map_or("no key was given".to_owned(), |key| {
                format!("the given key is {}", key.id())
            });
            let cause = format!(
                "{} is encrypted with key {}, and {given}",
                path.display(),
                self.key_id.escape_debug()
            );
            return Err(Fault::WrongKey.because(cause));
        };

        if key.has_signed(self.backup.get(), &self.hmac) {
            Ok(self.backup.get().as_bytes())
        } else {
            Err(Error::damaged(path, 0, "its HMAC does not match"))
        }
    }
}

impl Manifest {
    /// Creates the manifest for a server with one partition.
    pub(crate) fn new(id: &str, source: &str, first: Part) -> Self {
        Self {
            schema: SCHEMA.to_owned(),
            id: id.to_owned(),
            source: source.to_owned(),
            key_id: None,
            first,
            others: Vec::new(),
            left_out: BTreeSet::new(),
            unencrypted: false,
        }
    }

    /// Creates the manifest for a server with several partitions.
    pub(crate) fn with_partitions(id: &str, source: &str, first: Part, others: Vec<Part>) -> Self {
        Self {
            schema: SCHEMA_OF_PARTITIONS.to_owned(),
            others,
            ..Self::new(id, source, first)
        }
    }

    /// Encodes the manifest file: one line of JSON, then a line with the hash of the first line.
    pub(crate) fn encode(&self, key: Option<&Key>) -> Vec<u8> {
        let line = serde_json::value::to_raw_value(self).and_then(|backup| match key {
            None => serde_json::to_vec(&backup),
            Some(key) => serde_json::to_vec(&SignedManifest {
                schema: SCHEMA_ENCRYPTED.to_owned(),
                key_id: key.id(),
                hmac: key.sign(backup.get()),
                backup,
            }),
        });
        let mut bytes = line.expect("plain values always encode");

        let checksum = Checksum {
            xxh3: format!("{:032x}", xxh3_128(&bytes)),
        };
        bytes.push(b'\n');
        serde_json::to_writer(&mut bytes, &checksum).expect("plain values always encode");
        bytes.push(b'\n');
        bytes
    }

    pub(crate) fn decode(bytes: &[u8], path: &Path, key: Option<&Key>) -> Result<Self, Error> {
        let damaged = |offset: usize, reason: &str| Error::damaged(path, offset as u64, reason);
        let Some(end) = bytes.iter().position(|byte| *byte == b'\n') else {
            return Err(damaged(bytes.len(), "it ends too early"));
        };

        let (line, rest) = bytes.split_at(end);
        let expected = format!("\n{{\"xxh3\":\"{:032x}\"}}\n", xxh3_128(line));
        if rest != expected.as_bytes() {
            return Err(damaged(end, "the checksum does not match"));
        }

        // The checksum is valid, so any unexpected content was written by another version.
        let unsupported = |what: String| Error::Unsupported {
            file: path.display().to_string(),
            what,
        };

        let signed = serde_json::from_slice::<SignedManifest>(line).ok();
        let line = match &signed {
            Some(signed) if signed.schema == SCHEMA_ENCRYPTED => signed.verified(path, key)?,
            Some(signed) => return Err(unsupported(signed.schema.clone())),
            None => line,
        };

        let mut manifest: Self =
            serde_json::from_slice(line).map_err(|error| unsupported(error.to_string()))?;
        manifest.key_id = signed.map(|signed| signed.key_id);

        match manifest.schema.as_str() {
            SCHEMA | SCHEMA_OF_PARTITIONS if manifest.first.partition != 0 => {
                Err(unsupported(format!("partition {}", manifest.first.partition)))
            }
            SCHEMA | SCHEMA_OF_PARTITIONS => Ok(manifest),
            other => Err(unsupported(other.to_owned())),
        }
    }

    /// Returns whether the server had several partitions. Partitions that were not initialized yet have no part.
    pub fn is_partitioned(&self) -> bool {
        self.schema == SCHEMA_OF_PARTITIONS
    }

    /// Returns the parts, ordered by partition.
    pub fn parts(&self) -> impl Iterator<Item = &Part> {
        std::iter::once(&self.first).chain(&self.others)
    }

    /// Returns the part of a partition.
    pub fn part(&self, partition: u32) -> Option<&Part> {
        self.parts().find(|part| part.partition == partition)
    }

    /// Returns a human-readable list of the omitted partitions, or `None` if the backup is complete.
    pub fn left_out_text(&self) -> Option<String> {
        let names: Vec<_> = self
            .left_out
            .iter()
            .map(|number| format!("partition {number}"))
            .collect();
        (!names.is_empty()).then(|| names.join(" and "))
    }

    /// Returns the ids of the seal keys that any part needs.
    pub fn seal_keys(&self) -> BTreeSet<String> {
        self.parts().flat_map(|part| &part.seal_keys).cloned().collect()
    }

    /// Returns the number of contents in all parts.
    pub fn contents(&self) -> u64 {
        self.parts().map(|part| part.contents).sum()
    }

    /// Returns the total size of the contents in all parts, in bytes.
    pub fn content_bytes(&self) -> u64 {
        self.parts().map(|part| part.content_bytes).sum()
    }

    /// Returns every file that the backup needs, each once.
    pub fn files(&self) -> impl Iterator<Item = &StoredFile> {
        let mut seen = BTreeSet::new();
        self.parts()
            .flat_map(|part| std::iter::once(&part.state).chain(&part.packs))
            .filter(move |file| seen.insert(file.file.clone()))
    }
}
