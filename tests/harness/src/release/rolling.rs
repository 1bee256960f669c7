//! The two binaries of a rolling upgrade, and the checks that encryption begins once the last server is upgraded.

use std::env;
use std::path::PathBuf;

use anyhow::{Result, ensure};

use super::program::Program;
use super::version::Version;
use crate::cluster::LIMIT;
use crate::{Server, holdfast, wait_for};

/// The feature level from which servers with a seal key encrypt by default.
const ENCRYPTING_LEVEL: u32 = 27;

/// An upgrade of servers that have a seal key and do not set `store.encryption`.
#[derive(Debug)]
pub struct RollingUpgrade {
    /// The binary of the release that `cargo xtask upgrade` names in `PREVIOUS_HOLDFAST`, or else that of this build.
    pub old: PathBuf,
    /// The binary of this build.
    pub new: PathBuf,
    old_level: u32,
}

impl RollingUpgrade {
    /// Finds both binaries.
    pub fn from_environment() -> Result<Self> {
        let new = PathBuf::from(holdfast()?.get_program());
        let old = env::var_os("PREVIOUS_HOLDFAST").map_or_else(|| new.clone(), PathBuf::from);
        let old_level = Version::of(&Program::at(&old)?)?.feature_level;
        Ok(Self { old, new, old_level })
    }

    /// Fails if encryption has begun, although an old server that does not encrypt by default is among `servers`.
    pub fn check_unfinished(&self, servers: &[Server]) -> Result<()> {
        if self.old_level < ENCRYPTING_LEVEL {
            for server in servers {
                ensure!(
                    !is_encrypting(server)?,
                    "encryption has begun before the last server was upgraded"
                );
            }
        }
        Ok(())
    }

    /// Waits until all servers encrypt.
    pub fn wait_for_encryption(&self, servers: &[Server]) -> Result<()> {
        servers.iter().try_for_each(|server| {
            wait_for("encryption to begin", LIMIT, || {
                Ok(is_encrypting(server)?.then_some(()))
            })
        })
    }
}

fn is_encrypting(server: &Server) -> Result<bool> {
    let status = server.admin().retrying().get("/seal")?;
    Ok(status["encrypted_since"].is_string())
}
