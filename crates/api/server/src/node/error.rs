//! The error type for starting and stopping a server.

use std::io;
use std::net::SocketAddr;

use journal::JournalError;

use crate::net::TlsError;

/// An error that prevents a server from starting or from stopping cleanly.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// A port could not be bound.
    #[error(
        "cannot listen on {address}: {source}; choose another port (0 for a free one), or an address of this machine"
    )]
    Bind {
        /// The address.
        address: SocketAddr,
        /// The operating system's error.
        source: io::Error,
    },
    /// The data directory cannot be used.
    #[error("cannot use the data directory {path}: {source}")]
    DataDirectory {
        /// The directory.
        path: String,
        /// The operating system's error.
        source: io::Error,
    },
    /// The stored data cannot be read.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// The certificates cannot be loaded.
    #[error("cannot use TLS: {0}")]
    Tls(#[from] TlsError),
    /// The operating system could not provide a thread, a signal handler or a socket.
    #[error("cannot get a thread, a signal or a socket from the system: {0}")]
    System(#[from] io::Error),
    /// The settings of the cluster cannot be used.
    #[error("cannot start as a node of a cluster: {0}")]
    Cluster(String),
    /// The settings for Redis cannot be used.
    #[error("cannot start over Redis: {0}")]
    Redis(String),
    /// The data directory belongs to an instance over Redis, but Redis is not configured.
    #[error(
        "{directory} belongs to an instance over Redis, whose messages would not be served: set redis.url, or use another \
         data directory"
    )]
    IsInstance {
        /// The directory.
        directory: String,
    },
    /// The server would have to create a store, but has no seal key.
    #[error(
        "a new store needs a seal key, which encrypts messages and secrets. Make one outside the data directory, give the same \
         key to all nodes, and keep a copy on another machine:\n  \
         (umask 077; set -C; openssl rand -hex 32 > seal.key); export HOLDFAST_SEAL_KEY=file:$PWD/seal.key\n\
         For development, add --dev instead"
    )]
    NoSealKey,
    /// A development server was started on a data directory that is production's, or that may be.
    #[error(
        "{directory} {verdict} the data directory of production, and --dev lets any caller delete its queues: add \
         `--data-dir ./dev-data`, or leave out --dev. If the directory has only test data, run `{release}`"
    )]
    IsProduction {
        /// The directory.
        directory: String,
        /// The verb that states how certain the server is.
        verdict: &'static str,
        /// The shell command that marks the directory for development.
        release: String,
    },
    /// An interrupted repair may have dropped entries without recording the loss.
    #[error("the repair of {directory} was interrupted: run `holdfast repair` again")]
    IsRepairing {
        /// The directory.
        directory: String,
    },
    /// A new schedule of the configuration file would not tick as it seems to.
    #[error("the schedule \"{name}\" ({origin}) would not tick as it seems to: {reason}")]
    Schedule {
        /// The schedule's name.
        name: String,
        /// The place of the schedule in the file.
        origin: String,
        /// The explanation, with the spellings that are accepted.
        reason: String,
    },
    /// The commit thread ended unexpectedly.
    #[error("the commit thread has ended")]
    CommitThread,
}
