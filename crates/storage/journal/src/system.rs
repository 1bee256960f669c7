//! Linux-specific system calls, each with a fallback for other systems that uses only the standard library.

#[cfg(target_os = "linux")]
pub(crate) use linux::{allocate, boot, nonce, read_cached_at, start_writeback, write_vectored_at};
#[cfg(not(target_os = "linux"))]
pub(crate) use portable::{allocate, boot, nonce, read_cached_at, start_writeback, write_vectored_at};

#[cfg(target_os = "linux")]
mod linux {
    use std::fs::{self, File};
    use std::io::{self, IoSlice, IoSliceMut};
    use std::num::NonZeroU64;

    use rustix::fs::{Advice, FallocateFlags};
    use rustix::io::{Errno, ReadWriteFlags};
    use rustix::rand::GetRandomFlags;
    use xxhash_rust::xxh3::xxh3_64;

    /// Returns an id for the current boot of the machine, or 0 if unknown.
    pub(crate) fn boot() -> u64 {
        // Include the time namespace's offsets, because a container may have its own monotonic clock.
        let boot = fs::read("/proc/sys/kernel/random/boot_id");
        let offsets = fs::read("/proc/self/timens_offsets").unwrap_or_default();
        boot.map_or(0, |mut boot| {
            boot.extend_from_slice(&offsets);
            xxh3_64(&boot)
        })
    }

    /// Returns a random number.
    pub(crate) fn nonce() -> io::Result<u64> {
        let mut bytes = [0; 8];
        // The call blocks until the entropy pool is ready, and then never returns a short read for up to 256 bytes.
        rustix::rand::getrandom(&mut bytes, GetRandomFlags::empty())?;
        Ok(u64::from_le_bytes(bytes))
    }

    /// Reserves disk space for a file. Returns false if the file system does not support that.
    pub(crate) fn allocate(file: &File, bytes: u64) -> io::Result<bool> {
        match rustix::fs::fallocate(file, FallocateFlags::empty(), 0, bytes) {
            Ok(()) => Ok(true),
            Err(errno @ (Errno::NOSPC | Errno::DQUOT | Errno::IO)) => Err(errno.into()),
            // Fall back on any other error, because file systems and sandboxes reject the call with many different
            // errors. The fallback, writing zeros, detects real faults.
            Err(_) => Ok(false),
        }
    }

    /// Starts writing dirty pages to the disk. On Linux, `DontNeed` starts writeback, and evicts only pages that are
    /// already clean.
    pub(crate) fn start_writeback(file: &File, offset: u64, bytes: u64) {
        // Ignore the result: the next sync reports any failed write.
        let _ = rustix::fs::fadvise(file, offset, NonZeroU64::new(bytes), Advice::DontNeed);
    }

    /// Writes the concatenation of `slices` with one system call.
    pub(crate) fn write_vectored_at(file: &File, slices: &[IoSlice<'_>], offset: u64) -> io::Result<usize> {
        Ok(rustix::io::pwritev(file, slices, offset)?)
    }

    /// Reads from the page cache. Returns `None` if the read would wait for the disk.
    pub(crate) fn read_cached_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<Option<usize>> {
        let buffers = &mut [IoSliceMut::new(buffer)];
        match rustix::io::preadv2(file, buffers, offset, ReadWriteFlags::NOWAIT) {
            Ok(read) => Ok(Some(read)),
            // The data is not cached, or the file system lacks `NOWAIT`. The caller retries on a thread that may block.
            Err(Errno::AGAIN | Errno::OPNOTSUPP | Errno::NOSYS | Errno::INTR) => Ok(None),
            Err(errno) => Err(errno.into()),
        }
    }
}

#[cfg(any(test, not(target_os = "linux")))]
mod portable {
    use std::fs::File;
    use std::io::{self, IoSlice, Read};
    use std::os::unix::fs::FileExt;

    pub(crate) const fn boot() -> u64 {
        0
    }

    pub(crate) fn nonce() -> io::Result<u64> {
        let mut bytes = [0; 8];
        File::open("/dev/urandom")?.read_exact(&mut bytes)?;
        Ok(u64::from_le_bytes(bytes))
    }

    #[expect(clippy::unnecessary_wraps, reason = "as its twin")]
    pub(crate) const fn allocate(_: &File, _: u64) -> io::Result<bool> {
        Ok(false)
    }

    pub(crate) const fn start_writeback(_: &File, _: u64, _: u64) {}

    pub(crate) fn write_vectored_at(file: &File, slices: &[IoSlice<'_>], offset: u64) -> io::Result<usize> {
        let parts: Vec<&[u8]> = slices.iter().map(|slice| &**slice).collect();
        file.write_at(&parts.concat(), offset)
    }

    #[expect(clippy::unnecessary_wraps, reason = "as its twin")]
    pub(crate) const fn read_cached_at(_: &File, _: &mut [u8], _: u64) -> io::Result<Option<usize>> {
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::io::IoSlice;
    use std::os::unix::fs::FileExt;

    use super::portable;

    #[test]
    fn native_and_portable_system_calls_meet_the_same_contract() {
        assert_eq!(super::boot(), super::boot());
        assert_eq!(portable::boot(), 0, "not known");
        for nonce in [super::nonce, portable::nonce] {
            assert_ne!(nonce().unwrap(), nonce().unwrap());
        }
        let file = File::open(std::env::current_exe().unwrap()).unwrap();
        for allocate in [super::allocate, portable::allocate] {
            let file = tempfile::tempfile().unwrap();
            let is_allocated = allocate(&file, 8192).unwrap();
            let bytes = std::io::read_to_string(&file).unwrap();
            assert_eq!(bytes, "\0".repeat(if is_allocated { 8192 } else { 0 }));
        }
        for start_writeback in [super::start_writeback, portable::start_writeback] {
            let file = tempfile::tempfile().unwrap();
            file.write_all_at(&[b'x'; 8192], 0).unwrap();
            start_writeback(&file, 0, 8192);
            assert_eq!(std::io::read_to_string(&file).unwrap(), "x".repeat(8192));
        }
        for write in [super::write_vectored_at, portable::write_vectored_at] {
            let file = tempfile::tempfile().unwrap();
            let slices = ["ab", "", "c"].map(|part| IoSlice::new(part.as_bytes()));
            assert_eq!(write(&file, &slices, 1).unwrap(), 3);
            assert_eq!(std::io::read_to_string(&file).unwrap(), "\0abc");
        }
        for read in [super::read_cached_at, portable::read_cached_at] {
            assert!(matches!(read(&file, &mut [0; 8], 0), Ok(None | Some(8))));
        }
    }
}
