//! A reading of the state clock, stored in a small file beside the log. See `docs/internals/formats/clock.md`.
//!
//! The log records only the time of the last event. This file records a later time, together with the machine's
//! monotonic clock, so that idle time is not lost in a restart. The file is not part of the log. If the file is
//! missing, the only effect is that less time appears to have passed.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use types::Timestamp;

use crate::disk::Disk;
use crate::erasure_file::ErasureFile;

const NAME: &str = "clock";
const MAGIC: &[u8; 7] = b"HFclock";
const VERSION: u8 = 1;
const FIELDS_BYTES: usize = MAGIC.len() + 1 + 4 * 8;
const BYTES: usize = FIELDS_BYTES + 4;

/// A reading of two clocks at the same moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClockReading {
    /// The state clock's time.
    pub at: Timestamp,
    /// The machine's monotonic clock, or `None` if the machine has rebooted since the reading.
    pub monotonic: Option<Duration>,
}

/// The file that stores the latest [`ClockReading`].
#[derive(Debug, Clone)]
pub struct ClockFile(Arc<dyn Disk>);

impl ClockFile {
    /// Creates a handle for the clock file on `disk`.
    pub fn new(disk: Arc<dyn Disk>) -> Self {
        Self(disk)
    }

    /// Returns the file in the same directory that records when contents were last erased.
    pub fn erasure_file(&self) -> ErasureFile {
        ErasureFile(self.0.clone())
    }

    /// Returns the last reading written. Returns `None` if the reading is missing, damaged or from another directory.
    pub fn read(&self) -> Option<ClockReading> {
        let file = self.0.open(NAME).ok()?;
        let mut bytes = [0; BYTES];
        let read = file.read_at(&mut bytes, 0).ok()?;
        let (origin, reading) = decode(&bytes).filter(|_| read == BYTES)?;
        if origin.directory != self.0.directory_id() {
            // The file was copied from another directory, so its time does not apply here.
            return None;
        }
        let is_same_run = origin.boot != 0 && origin.boot == self.0.boot();
        Some(ClockReading {
            monotonic: if is_same_run { reading.monotonic } else { None },
            ..reading
        })
    }

    /// Overwrites the stored reading, and syncs the file.
    pub fn write(&self, reading: &ClockReading) -> io::Result<()> {
        let file = match self.0.open(NAME) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => self.0.create(NAME)?,
            opened => opened?,
        };

        let origin = Origin {
            boot: self.0.boot(),
            directory: self.0.directory_id(),
        };
        let bytes = encode(origin, reading);
        if file.write_at(&bytes, 0)? < bytes.len() {
            return Err(io::ErrorKind::StorageFull.into());
        }

        file.sync_data()?;
        self.0.sync_dir()
    }
}

/// The ids of the machine boot and of the data directory in which a clock reading was taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Origin {
    boot: u64,
    directory: u64,
}

fn encode(origin: Origin, reading: &ClockReading) -> [u8; BYTES] {
    let monotonic = reading.monotonic.unwrap_or_default().as_nanos();
    let monotonic = u64::try_from(monotonic).unwrap_or(u64::MAX);

    let mut bytes = [0; BYTES];
    bytes[..7].copy_from_slice(MAGIC);
    bytes[7] = VERSION;
    bytes[8..16].copy_from_slice(&origin.boot.to_le_bytes());
    bytes[16..24].copy_from_slice(&monotonic.to_le_bytes());
    bytes[24..32].copy_from_slice(&reading.at.as_millis().to_le_bytes());
    bytes[32..40].copy_from_slice(&origin.directory.to_le_bytes());

    let crc = crc32c::crc32c(&bytes[..FIELDS_BYTES]);
    bytes[FIELDS_BYTES..].copy_from_slice(&crc.to_le_bytes());
    bytes
}

fn decode(bytes: &[u8; BYTES]) -> Option<(Origin, ClockReading)> {
    let number = |at: usize| {
        let field = bytes[at..at + 8].try_into().expect("eight bytes");
        u64::from_le_bytes(field)
    };

    let crc = crc32c::crc32c(&bytes[..FIELDS_BYTES]).to_le_bytes();
    let is_whole = bytes[..7] == *MAGIC && bytes[7] == VERSION && bytes[FIELDS_BYTES..] == crc;
    is_whole.then(|| {
        let monotonic = Some(Duration::from_nanos(number(16)));
        let at = Timestamp::from_millis(number(24));
        let origin = Origin {
            boot: number(8),
            directory: number(32),
        };
        (origin, ClockReading { at, monotonic })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORIGIN: Origin = Origin {
        boot: 0x0102_0304_0506_0708,
        directory: 42,
    };
    const READING: ClockReading = ClockReading {
        monotonic: Some(Duration::from_nanos(3_000_000_001)),
        at: Timestamp::from_millis(86_400_000),
    };

    #[test]
    fn a_reading_keeps_its_bytes() {
        let expected = b"HFclock\x01\
            \x08\x07\x06\x05\x04\x03\x02\x01\
            \x01\x5e\xd0\xb2\x00\x00\x00\x00\
            \x00\x5c\x26\x05\x00\x00\x00\x00\
            \x2a\x00\x00\x00\x00\x00\x00\x00";
        let bytes = encode(ORIGIN, &READING);
        assert_eq!(&bytes[..FIELDS_BYTES], expected);
        assert_eq!(decode(&bytes), Some((ORIGIN, READING)));
    }

    #[test]
    fn a_reading_with_a_flipped_bit_is_rejected() {
        let bytes = encode(ORIGIN, &READING);
        for bit in 0..BYTES * 8 {
            let mut changed = bytes;
            changed[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(decode(&changed), None, "bit {bit}");
        }
    }
}
