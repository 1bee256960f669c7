//! Directories for one test, on the disk that holds the build (a memory file system would make every sync free).

use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::process;
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Context, Result};

static NEXT: AtomicU32 = AtomicU32::new(0);

/// Owns a directory under `target/tmp` and removes it when dropped.
#[derive(Debug)]
pub struct Scratch {
    path: PathBuf,
}

impl Scratch {
    /// Creates an empty directory with `label` in the name.
    pub fn new(label: &str) -> Result<Self> {
        Self::below(&profile_dir()?.join("../tmp"), label)
    }

    /// Creates an empty directory in `parent`, with `label` in the name.
    pub(crate) fn below(parent: &Path, label: &str) -> Result<Self> {
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let path = parent.join(format!("compat-{label}-{}-{number}", process::id()));
        // A test that was killed leaves its directory behind, and process ids are reused.
        let _ = fs::remove_dir_all(&path);
        fs::create_dir_all(&path).with_context(|| format!("cannot make {}", path.display()))?;
        let path = path
            .canonicalize()
            .with_context(|| format!("cannot resolve {}", path.display()))?;
        Ok(Self { path })
    }

    /// Returns the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // A leftover directory is harmless, and a panic here would hide the test's own panic.
        let _ = fs::remove_dir_all(&self.path);
    }
}

/// Returns the root of the repository.
pub fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Returns the folder of the build profile that this test executable belongs to (`target/debug`).
pub(crate) fn profile_dir() -> Result<PathBuf> {
    let executable = env::current_exe().context("cannot find the test executable")?;
    // Cargo decides how deep a test executable lies, but keeps its lock file in the profile folder.
    let mut folders = executable.ancestors().skip(1);
    let profile = folders.find(|folder| folder.join(".cargo-lock").exists());
    let profile = profile.context("the executable is not under target")?;
    Ok(profile.to_path_buf())
}
