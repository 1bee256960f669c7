//! The name and checksum of a job's result. The result itself stays in the application's storage.

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// A reference to a job's result in the application's storage.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResultRef {
    /// The result's name in the application's storage, up to 512 bytes.
    pub key: String,
    /// The result's checksum and size. `None` while the key is only reserved.
    #[serde(flatten)]
    pub saved: Option<Saved>,
}

/// The checksum and size of a result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saved {
    sha256: String,
    size: u64,
}

impl Saved {
    /// Creates a value from a checksum that was computed elsewhere, for example while streaming.
    pub fn new(sha256: [u8; 32], size: u64) -> Self {
        let sha256 = hex::encode(sha256);
        Self { sha256, size }
    }

    /// Computes the checksum and size of `content`.
    pub fn of(content: impl AsRef<[u8]>) -> Self {
        let content = content.as_ref();
        Self::new(Sha256::digest(content).into(), content.len() as u64)
    }

    /// Returns the checksum in hexadecimal.
    pub fn sha256(&self) -> &str {
        &self.sha256
    }

    /// Returns the size in bytes.
    pub const fn size(&self) -> u64 {
        self.size
    }
}
