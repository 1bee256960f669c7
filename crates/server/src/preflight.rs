//! What is known before a server starts: its options, and the refusals that the files they name foretell.
//!
//! Nothing here writes, locks or listens, so it is safe beside the running server that the new one is to replace.

use std::io;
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
    // In a directory that an instance has used too, REDIS_ADDR is no stray variable.
    let is_local = |disk: OsDisk| has_journal(&disk).unwrap_or(false) && !has_marker(&disk);
    config::load_from_process(flags, &|path| existing(path).is_some_and(is_local)).and_then(check_filters)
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
    check_directory(options, &disk)?;
    if options.redis.is_some() {
        let marker = Marker::read(&disk).map_err(|error| ServeError::Redis(error.to_string()));
        return marker.map(drop);
    }
    let directory = disk.describe("");
    // A running server may remove a segment while it is read, so an error here proves nothing.
    match (Layout::of(&disk).ok().flatten(), &options.cluster) {
        (Some(Layout::Replicated), None) => Err(JournalError::IsReplicated { directory }.into()),
        (Some(Layout::Local), Some(_)) => Err(JournalError::IsLocal { directory }.into()),
        (Some(Layout::Replicated), Some(_)) | (Some(Layout::Local), None) | (None, _) => Ok(()),
    }
}

/// Refuses to hide stored messages behind an empty store of the other kind: a journal behind Redis, or Redis behind a new journal.
pub(crate) fn check_directory(options: &Options, disk: &dyn Disk) -> Result<(), ServeError> {
    let directory = disk.describe("");
    match &options.redis {
        Some(redis) if !redis.is_explicit && has_journal(disk)? => Err(ServeError::Redis(format!(
            "{directory} holds a journal, whose messages would not be served: set store.kind to wal to serve them, or to redis to ignore them"
        ))),
        None if has_marker(disk) && !has_journal(disk)? => Err(ServeError::IsInstance { directory }),
        Some(_) | None => Ok(()),
    }
}

fn has_journal(disk: &dyn Disk) -> io::Result<bool> {
    Ok(disk.list()?.iter().any(|name| journal::is_segment(name)))
}

fn has_marker(disk: &dyn Disk) -> bool {
    matches!(Marker::read(disk), Ok(Some(_)))
}

/// Opens a data directory without creating it.
fn existing(path: &Path) -> Option<OsDisk> {
    path.is_dir().then(|| OsDisk::open(path).ok()).flatten()
}
