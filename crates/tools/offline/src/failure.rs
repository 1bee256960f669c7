//! The error type of the offline commands, with their exit codes.

use std::fmt;
use std::process::ExitCode;

use journal::JournalError;
use serde_json::json;

/// The hint printed for a cluster node's data directory that is damaged or that this command cannot process.
pub(crate) const NODE_ADVICE: &str = "if the other nodes have a leader, move the directory aside and let the node join again; \
    otherwise keep it, because it may be the last copy, and if most nodes are lost for good, see `holdfast cluster recover --help`";

/// The hint printed for a single node's data directory where a cluster node's is expected. `cluster init` always creates
/// a new cluster, so the hint starts with the case in which the cluster still exists.
pub(crate) const SINGLE_NODE_ADVICE: &str = "if other nodes of the cluster still serve, move the directory aside and start this node \
    with an empty one and the cluster's settings; only if the cluster is lost or does not exist yet, run `holdfast cluster init \
    --data-dir DIR --advertise HOST:PORT`, on one node only";

/// The failure of a command, printed as up to four lines: error, cause, location and hint.
#[derive(Debug)]
pub struct Failure {
    /// The exit code.
    pub code: u8,
    /// A summary of the error.
    pub what: String,
    /// The cause of the error.
    pub cause: String,
    /// The directory, file or setting at fault.
    pub place: String,
    /// A suggested fix.
    pub hint: String,
}

impl Failure {
    /// Exit code for an invalid argument.
    pub const USAGE: u8 = 2;
    /// Exit code for a general failure that has no more specific code.
    pub const FAILED: u8 = 1;
    /// Exit code for a command that has finished with an incomplete result.
    pub const PARTIAL: u8 = 3;
    /// Exit code for a missing directory, backup, account or queue.
    pub const NOT_FOUND: u8 = 4;
    /// Exit code for a conflict, such as a running server or a missing confirmation.
    pub const CONFLICT: u8 = 5;
    /// Exit code for damaged data.
    pub const DAMAGED: u8 = 8;

    /// Converts a journal error into a failure with advice for the operator.
    pub fn from_journal(directory: &str, error: JournalError) -> Self {
        let (code, what, hint) = match &error {
            JournalError::Locked { .. } => (Self::CONFLICT, "is in use", "stop the server first"),
            JournalError::Unsupported { .. } => (
                Self::FAILED,
                "cannot be read",
                "use the version of holdfast that wrote it",
            ),
            JournalError::IsReplicated { .. } | JournalError::NotRepaired { .. } => {
                (Self::CONFLICT, "belongs to a node of a cluster", NODE_ADVICE)
            }
            JournalError::IsRestoring { .. } => (
                Self::CONFLICT,
                "has only part of a backup",
                "empty it, and run `holdfast restore` again",
            ),
            JournalError::IsLocal { .. } => (Self::CONFLICT, "belongs to a single node", SINGLE_NODE_ADVICE),
            JournalError::Full { .. } => (
                Self::FAILED,
                "has no free disk space",
                "free some disk space and run this again; existing data is not affected",
            ),
            JournalError::NodeCorruption(_) => (Self::DAMAGED, "is damaged", NODE_ADVICE),
            JournalError::Corruption(_)
            | JournalError::SyncFailed { .. }
            | JournalError::Poisoned
            | JournalError::Io { .. }
            | JournalError::SnapshotIndex { .. }
            | JournalError::Order { .. }
            | JournalError::TooLarge { .. }
            | JournalError::NothingToReplay
            | JournalError::Replay { .. } => (
                Self::FAILED,
                "cannot be read or written",
                "check the disk, and run this again; if the disk is failing, use a copy of the directory",
            ),
        };

        Self {
            code,
            what: format!("{directory} {what}"),
            cause: error.to_string(),
            place: directory.to_owned(),
            hint: hint.to_owned(),
        }
    }

    /// Writes the failure to the error output and returns the exit code.
    pub fn report(&self, is_json: bool) -> ExitCode {
        if is_json {
            let error = json!({
                "code": self.code,
                "message": self.what,
                "cause": self.cause,
                "place": self.place,
                "hint": self.hint,
            });
            cli::complain(json!({ "error": error }));
        } else {
            cli::complain(self);
        }
        ExitCode::from(self.code)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "error: {}", self.what)?;
        writeln!(f, "  cause: {}", self.cause)?;
        if !self.place.is_empty() {
            writeln!(f, "  where: {}", self.place)?;
        }
        write!(f, "  try:   {}", self.hint)
    }
}
