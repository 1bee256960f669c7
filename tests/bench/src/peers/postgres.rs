//! A PostgreSQL that syncs each commit, on the disk that holds the measured server's data.
//!
//! That of the harness is for tests: it does not sync, and its folder may be in memory.

use std::fmt;
use std::fs;
use std::os::unix::fs::chown;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};
use harness::Scratch;
use rustix::process::geteuid;
use xtask::clients;
use xtask::tools::capture;

/// PostgreSQL refuses to run as root.
const NOBODY: u32 = 65_534;
const SETTINGS: &str = "-c listen_addresses= -c fsync=on -c synchronous_commit=on -c jit=off";

/// A running server on a Unix socket. It is displayed as its version and durability.
#[derive(Debug)]
pub(crate) struct Postgres {
    home: Scratch,
    programs: PathBuf,
    version: String,
}

impl Postgres {
    /// Installs PostgreSQL if need be, and starts an empty one.
    pub(crate) fn start() -> Result<Self> {
        let versions = fs::read_dir(clients::postgres()?.join("lib/postgresql"))?.flatten();
        let folders = versions.map(|version| version.path().join("bin"));
        let newest = folders.filter(|folder| folder.join("initdb").exists()).max();
        let mut postgres = Self {
            home: Scratch::new("pg")?,
            programs: newest.context("PostgreSQL has no initdb")?,
            version: String::new(),
        };
        let home = postgres.home.path();
        if geteuid().is_root() {
            chown(home, Some(NOBODY), Some(NOBODY))?;
        }
        let options = "--auth=trust --username=postgres --encoding=UTF8 --locale=C data";
        capture(postgres.command("initdb").args(options.split(' '))).with_context(|| {
            format!(
                "under root, the user nobody must be able to reach {}",
                home.display()
            )
        })?;
        let settings = format!("{SETTINGS} -k '{}'", home.display());
        capture(
            postgres
                .command("pg_ctl")
                .args(["start", "-D", "data", "-l", "log", "-o", &settings]),
        )?;
        postgres.version = fs::read_to_string(home.join("data/PG_VERSION"))?;
        Ok(postgres)
    }

    pub(crate) fn url(&self) -> String {
        format!(
            "postgresql://postgres@/postgres?host={}",
            self.home.path().display()
        )
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(self.programs.join(program));
        command.env_clear().env("TZ", "UTC").current_dir(self.home.path());
        if geteuid().is_root() {
            command.uid(NOBODY).gid(NOBODY);
        }
        command
    }
}

impl fmt::Display for Postgres {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "PostgreSQL {}, fsync and synchronous_commit on",
            self.version.trim()
        )
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        let stopped = capture(
            self.command("pg_ctl")
                .args(["stop", "-D", "data", "-m", "immediate"]),
        );
        if let Err(error) = stopped {
            eprintln!("cannot stop PostgreSQL: {error:#}");
        }
    }
}
