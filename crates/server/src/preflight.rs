//! What is known before a server starts: its options, and the refusals that the files they name foretell.
//!
//! Nothing here writes, locks or listens, so it is safe beside the running server that the new one is to replace.

use std::path::Path;

use config::{ConfigError, Flags, Options};
use journal::{Disk, JournalError, Layout, OsDisk};
use journal_redis::Marker;

use crate::declared_topics::check_filters;
use crate::error::ServeError;
use crate::tls::Tls;
use crate::{cluster, redis};

/// Returns the options that a server started by this process would have.
pub fn load_options(flags: &Flags) -> Result<Options, ConfigError> {
    let has_journal = |path: &Path| {
        let names = existing(path).and_then(|disk| disk.list().ok());
        names.iter().flatten().any(|name| journal::is_segment(name))
    };
    config::load_from_process(flags, &has_journal).and_then(check_filters)
}

/// Returns the error with which [`serve`](crate::serve) would refuse the certificates, or a data directory of another kind.
pub fn check_start(options: &Options) -> Result<(), ServeError> {
    options.server.tls.as_ref().map(Tls::open).transpose()?;
    let of_node = options.cluster.as_ref().map(|node| &node.security);
    let of_instance = options
        .redis
        .as_ref()
        .and_then(|redis| redis.links.security.as_ref());
    of_node.or(of_instance).map(cluster::security).transpose()?;
    options.redis.as_ref().map(redis::endpoint).transpose()?;
    let Some(disk) = existing(&options.store.data_dir) else {
        return Ok(());
    };
    if let Some(redis) = &options.redis {
        Marker::read(&disk).map_err(|error| ServeError::Redis(error.to_string()))?;
        return redis::check_directory(redis, &disk);
    }
    let directory = disk.describe("");
    // A running server may remove a segment while it is read, so an error here proves nothing.
    match (Layout::of(&disk).ok().flatten(), &options.cluster) {
        (Some(Layout::Replicated), None) => Err(JournalError::IsReplicated { directory }.into()),
        (Some(Layout::Local), Some(_)) => Err(JournalError::IsLocal { directory }.into()),
        (Some(Layout::Replicated), Some(_)) | (Some(Layout::Local), None) | (None, _) => Ok(()),
    }
}

/// Opens a data directory without creating it.
fn existing(path: &Path) -> Option<OsDisk> {
    path.is_dir().then(|| OsDisk::open(path).ok()).flatten()
}
