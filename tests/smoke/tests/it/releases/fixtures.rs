//! Finds the fixtures of all releases.

use std::fs;
use std::path::PathBuf;

use anyhow::{Result, ensure};

/// Why a test of clusters or Redis is skipped.
pub(super) const NEEDS_ADDRESSES: &str = "needs 127.251.0.1 to 127.251.0.4 on the loopback interface";

/// Returns the root of the repository.
pub(super) fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Returns the folder of each release.
pub(super) fn all() -> Result<Vec<PathBuf>> {
    let entries = fs::read_dir(root().join("tests/releases"))?;
    let mut folders = entries
        .map(|entry| Ok(entry?.path()))
        .collect::<Result<Vec<_>>>()?;
    folders.retain(|path| path.is_dir());
    folders.sort();
    ensure!(!folders.is_empty(), "tests/releases has no fixture");
    Ok(folders)
}
