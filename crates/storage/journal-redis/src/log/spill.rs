//! The spill file: a temporary file that holds the records trimmed from the tail while Redis has no replica.
//!
//! A failover promotes the lost replica with its old data, so all later records must be rewritten. The tail alone is
//! not enough, because one account can overwrite the whole tail in seconds.

use std::io;
use std::sync::Arc;

use journal::{Disk, File, LogLocation};
use tracing::{info, warn};

use crate::contract::options::Options;
use crate::format::record::{End, Record};
use crate::format::tail::{Run, TrimmedRuns};
use crate::server::redis_server::Server;

/// Name of the spill file, which is unlinked immediately after its creation.
const NAME: &str = "redis-spill";
/// Size up to which adjacent runs (groups of consecutive records) are merged, so that the list of runs stays short.
const RUN_BYTES: u64 = 1 << 20;

#[derive(Debug, Default)]
pub(crate) enum Spill {
    /// No spill file is needed, because Redis has never had a replica.
    #[default]
    Unneeded,
    /// A replica is keeping up, so no file is needed.
    Replicated,
    Active(SpilledRecords),
    /// The file was abandoned after an error. Spilling can start again only after a replica has caught up.
    Failed,
}

/// The records in the spill file, from the position `start` up to the beginning of the in-memory tail.
#[derive(Debug)]
pub(crate) struct SpilledRecords {
    file: Arc<dyn File>,
    bytes_max: u64,
    start: Option<End>,
    runs: Vec<Run>,
}

impl Spill {
    /// Starts spilling when Redis has lost its last replica.
    pub(crate) fn watch(&mut self, server: &Server, options: &Options) {
        if options.spill_bytes_max == 0 {
            return;
        }
        let Some(disk) = options.disk.as_deref() else {
            return;
        };

        match self {
            Self::Unneeded | Self::Replicated if server.replicas > 0 => *self = Self::Replicated,
            Self::Unneeded if server.copy_buffer_bytes.is_none() => {}
            Self::Unneeded | Self::Replicated => {
                // The promoted replica must have memory for all spilled records in addition to its old data.
                let memory = [server.space.map(|space| space.total), server.spare_bytes];
                let fits = memory.into_iter().flatten().min().unwrap_or(u64::MAX) / 2;
                match SpilledRecords::create(disk, fits.min(options.spill_bytes_max)) {
                    Ok(spilled) => *self = Self::Active(spilled),
                    Err(error) => self.fail(&error),
                }
            }
            Self::Active(_) | Self::Failed => {}
        }
    }

    /// Frees the file, because a replica has the log.
    pub(crate) fn release(&mut self) {
        *self = Self::Replicated;
    }

    pub(crate) fn is_active(&self) -> bool {
        matches!(self, Self::Active(_))
    }

    /// Returns the position before the first spilled record.
    pub(crate) fn start(&self) -> Option<End> {
        let Self::Active(spilled) = self else { return None };
        spilled.start
    }

    /// Appends the records trimmed from the in-memory tail. `None` means that the tail was replaced, so the spilled
    /// records no longer connect to the tail and are discarded.
    pub(crate) fn append(&mut self, trimmed: Option<TrimmedRuns>) {
        let Self::Active(spilled) = self else { return };
        match trimmed.map(|trimmed| spilled.append(trimmed)) {
            None => {
                if !spilled.runs.is_empty() {
                    warn!(
                        "this instance has read its state from Redis again, so it drops the log that it kept on disk"
                    );
                }
                spilled.start = None;
                spilled.runs = Vec::new();
            }
            Some(Ok(())) => {}
            Some(Err(error)) => self.fail(&error),
        }
    }

    /// Returns the next spilled records after `end`, or `None` if `end` does not match a position in the spill file.
    pub(crate) fn after(&mut self, end: End) -> Option<Vec<Record>> {
        let (before, mut records) = self.run_at(end.place)?;
        let skipped = records.partition_point(|record| record.after.end.place <= end.place);
        let last = records.drain(..skipped).next_back();
        (last.map_or(before, |record| record.after.end) == end).then_some(records)
    }

    /// Returns the bytes at `place`, if the whole range is within one record.
    pub(crate) fn slice(&mut self, place: LogLocation, bytes: usize) -> Option<Vec<u8>> {
        let (_, records) = self.run_at(place)?;
        records.iter().find_map(|record| record.slice(place, bytes))
    }

    fn run_at(&mut self, place: LogLocation) -> Option<(End, Vec<Record>)> {
        let Self::Active(spilled) = self else { return None };

        let start = spilled.start.filter(|start| start.place <= place)?;
        let at = spilled.runs.partition_point(|run| run.after.end.place <= place);
        let before = spilled.runs[..at].last().map_or(start, |run| run.after.end);
        let records = spilled.read(spilled.runs.get(at)?);
        Some((before, records.inspect_err(|error| self.fail(error)).ok()?))
    }

    fn fail(&mut self, error: &io::Error) {
        warn!(%error, "cannot keep the log on disk: a failover of Redis before a replica has caught up can lose messages");
        *self = Self::Failed;
    }
}

impl SpilledRecords {
    fn create(disk: &dyn Disk, bytes_max: u64) -> io::Result<Self> {
        let file = match disk.create(NAME) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => disk.open(NAME)?,
            created => created?,
        };
        // Unlink the file now, so that the operating system frees the space however the process ends.
        disk.remove(NAME)?;

        let bytes_max = disk
            .space()?
            .map_or(bytes_max, |space| bytes_max.min(space.available / 2));
        info!(
            bytes_max,
            "keeping the log on disk until a replica of Redis has caught up"
        );

        Ok(Self {
            file,
            bytes_max,
            start: None,
            runs: Vec::new(),
        })
    }

    fn offset(&self, run: &Run) -> u64 {
        run.before.bytes - self.runs.first().unwrap_or(run).before.bytes
    }

    fn append(&mut self, trimmed: TrimmedRuns) -> io::Result<()> {
        self.start.get_or_insert(trimmed.start);
        for (run, bytes) in trimmed.runs {
            let offset = self.offset(&run);
            if offset + run.bytes() > self.bytes_max {
                return Err(io::Error::other(format!(
                    "it has reached {} bytes, the least of redis.spill_bytes_max, half of Redis's memory, half of the RAM that Redis does not use, and half of the free disk space",
                    self.bytes_max
                )));
            }

            if self.file.write_at(&bytes, offset)? < bytes.len() {
                return Err(io::ErrorKind::StorageFull.into());
            }

            match self.runs.last_mut() {
                Some(last) if last.after == run.before && last.bytes() < RUN_BYTES => last.after = run.after,
                Some(_) | None => self.runs.push(run),
            }
        }
        Ok(())
    }

    fn read(&self, run: &Run) -> io::Result<Vec<Record>> {
        let mut bytes = vec![0; run.bytes() as usize];
        let length = self.file.read_at(&mut bytes, self.offset(run))?;
        bytes.truncate(length);

        let mut at = run.before;
        let mut rest = bytes.into();
        let mut records = Vec::new();

        while at != run.after {
            let Ok(Some(record)) = Record::take(at, &mut rest) else {
                return Err(io::Error::other("the file is damaged"));
            };
            at = record.after;
            records.push(record);
        }
        Ok(records)
    }
}
