//! `holdfast restore --redis`: writes a backup into a Redis that holds no Holdfast log under the configured prefix.

use std::fmt::Display;
use std::sync::Arc;

use backup::StoredBackup;
use broker::{IncompleteState, StateInspection};
use cli::Progress;
use config::Flags;
use journal_redis::{Connector, Mode, Replicas, Restore, RestoredPartition};
use queue_core::PayloadId;

use crate::backups::states::{Contents, Parts, pack_bytes};
use crate::failure::Failure;
use crate::restore::notices::Notices;

/// Maximum number of partitions, besides the first, that are written in one pass over the backup's pack files. Each
/// partition needs a connection and memory for one log segment.
const OTHERS_AT_ONCE: usize = 64;

/// The Redis to restore into, with the settings of the servers that will use the restored log.
struct Destination {
    connector: Arc<Connector>,
    /// The amount of memory that a server would keep free in Redis.
    reserve_bytes: Option<u64>,
    mode: Mode,
    replicas: Replicas,
}

/// The states to restore, and the Redis partitions to write them to.
struct Plan<'a> {
    others: Vec<RestoredPartition>,
    /// The states, starting with the first partition, each with its estimated size in Redis.
    states: Vec<(IncompleteState, u64)>,
    contents: Contents<'a>,
}

/// A partition that is being written.
struct Target {
    state: IncompleteState,
    log: Restore,
}

/// Restores a backup into `partitions` partitions in the Redis at `url`. An empty `url` means the Redis from the
/// server's configuration. Returns an inspection of each restored partition.
pub(crate) fn restored(
    stored: &StoredBackup,
    url: &str,
    partitions: usize,
    notices: &mut Notices,
    is_silent: bool,
) -> Result<Vec<StateInspection>, Failure> {
    let destination = destination(url)?;
    let connector = &destination.connector;
    let parts = Parts::read(stored, failed)?;
    Restore::undo_interrupted(connector).map_err(failed)?;
    let Plan {
        others,
        states,
        contents,
    } = plan(stored, parts, &destination, partitions, notices)?;

    let passes = others.len().div_ceil(OTHERS_AT_ONCE).max(1);
    let progress =
        Progress::bytes("restoring", pack_bytes(stored) * passes as u64, is_silent).quiet_in_logs();
    let mut states = states.into_iter();
    let mut found = Vec::new();

    let (state, bytes) = states.next().expect("there is always a first partition");
    let begun = Restore::begin(connector, &others, state.index(), bytes).map_err(failed)?;
    let mut first = Target::new(state, begun, destination.mode)?;

    let mut waiting = others.into_iter().zip(states);
    let place = stored.path().display().to_string();
    for _ in 0..passes {
        let mut targets = Vec::new();
        for (other, (state, bytes)) in waiting.by_ref().take(OTHERS_AT_ONCE) {
            let begun = Restore::begin_other(connector, other, state.index(), bytes).map_err(failed)?;
            targets.push(Target::new(state, begun, destination.mode)?);
        }

        contents.read(&|bytes| progress.add(bytes), &mut |id, bytes| {
            first.content(id, bytes)?;
            targets
                .iter_mut()
                .try_for_each(|target| target.content(id, bytes))
        })?;
        for target in targets {
            found.push(target.finish(&place)?);
        }
    }

    found.insert(0, first.finish(&place)?);
    Ok(found)
}

/// Runs the checks that [`restored`] runs before it writes, and writes nothing.
pub(crate) fn check(
    stored: &StoredBackup,
    url: &str,
    partitions: usize,
    notices: &mut Notices,
) -> Result<(), Failure> {
    let destination = destination(url)?;
    let parts = Parts::read(stored, failed)?;
    plan(stored, parts, &destination, partitions, notices).map(drop)
}

/// Assigns each account to a partition, and checks that Redis can hold and keep the partitions.
fn plan<'a>(
    stored: &'a StoredBackup,
    parts: Parts,
    destination: &Destination,
    partitions: usize,
    notices: &mut Notices,
) -> Result<Plan<'a>, Failure> {
    let connector = &destination.connector;
    let others = RestoredPartition::choose(connector, partitions - 1).map_err(failed)?;
    let layout: Vec<_> = others.iter().map(|other| (other.tag, other.log)).collect();
    let tags: Vec<_> = std::iter::once(0)
        .chain(others.iter().map(|other| other.tag))
        .collect();
    let sites = server::sites_for_restore(connector, &tags, destination.reserve_bytes).map_err(failed)?;

    let (mut states, contents) = parts.arrange(stored, &layout, Some(sites)).map_err(failed)?;
    notices.dropped = contents.drop_lost(&mut states)?;
    notices.prepare_records(states[0].partition_mut())?;
    for state in &mut states {
        notices.prepare(state.partition_mut())?;
    }

    // Assume that the size of a state is proportional to its number of messages.
    let state_bytes: u64 = stored.manifest().parts().map(|part| part.state.bytes).sum();
    let bytes_each = state_bytes / stored.manifest().contents().max(1);
    let with_bytes = |state: IncompleteState| {
        let bytes: u64 = state
            .needed()
            .map(|(_, bytes)| u64::from(bytes) + bytes_each)
            .sum();
        (state, bytes.max(state_bytes / partitions as u64))
    };
    let states: Vec<_> = states.into_iter().map(with_bytes).collect();

    let logs: Vec<_> = tags
        .iter()
        .copied()
        .zip(states.iter().map(|(_, bytes)| *bytes))
        .collect();
    if !Restore::check(connector, &logs).map_err(failed)? {
        return Err(conflict());
    }

    if destination.mode == Mode::Durable
        && let Some(cause) = connector
            .find_weak_shard(&tags, destination.replicas)
            .map_err(failed)?
    {
        return Err(failed(cause));
    }

    Ok(Plan {
        others,
        states,
        contents,
    })
}

impl Target {
    /// Marks a begun log for production or development. `begun` is `None` if Redis already has a log.
    fn new(state: IncompleteState, begun: Option<Restore>, mode: Mode) -> Result<Self, Failure> {
        let mut log = begun.ok_or_else(conflict)?;
        log.mark(mode.purpose()).map_err(failed)?;
        Ok(Self { state, log })
    }

    /// Writes a message's content to the partition's log, if the partition's state refers to that content.
    fn content(&mut self, id: PayloadId, content: &[u8]) -> Result<(), Failure> {
        let slots = self
            .state
            .content(id, u32::try_from(content.len()).unwrap_or(u32::MAX));
        if !slots.is_empty() {
            let place = self.log.content(content).map_err(failed)?;
            self.state.place(slots, content, place);
        }
        Ok(())
    }

    /// Checks that every message has its content, and then commits the partition. `place` is the path of the backup,
    /// for error messages.
    fn finish(self, place: &str) -> Result<StateInspection, Failure> {
        let found = self.state.inspect(place);
        if !found.is_whole() {
            return Err(failed("the backup's state does not match its message bodies"));
        }
        let (snapshot, segments) = self.state.snapshot().map_err(failed)?;
        self.log.finish(&snapshot, &segments).map_err(failed)?;
        Ok(found)
    }
}

/// Reads the settings that a server would have with the Redis at `url`.
fn destination(url: &str) -> Result<Destination, Failure> {
    let mut flags = Flags::default();
    flags.set("store", "redis");
    if !url.is_empty() {
        flags.set("redis", url);
    }
    let options = server::load_options(&flags).map_err(failed)?;
    let redis = options.redis.as_ref().expect("the store is Redis");

    Ok(Destination {
        connector: server::connector(redis).map_err(failed)?,
        reserve_bytes: options.store.reserve_bytes,
        mode: server::redis_mode(&options),
        replicas: server::redis_replicas(redis),
    })
}

fn conflict() -> Failure {
    Failure {
        code: Failure::CONFLICT,
        hint: "use another redis.prefix: this log may be newer than the backup".to_owned(),
        ..failed("it already has a log, and restore overwrites nothing")
    }
}

fn failed(cause: impl Display) -> Failure {
    Failure {
        code: Failure::FAILED,
        what: "cannot restore into Redis".to_owned(),
        cause: cause.to_string(),
        place: "redis.url".to_owned(),
        hint: "fix that and run this again; no instance serves a partial restore".to_owned(),
    }
}
