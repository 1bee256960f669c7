//! The lock for a store without working conditional writes: each writer writes its own object, and then lists the
//! objects of other writers.
//!
//! Of any two writers, at least one sees the other's object, provided that a listing includes every write that was
//! acknowledged earlier.

use std::time::SystemTime;
use std::{io, mem};

use bytes::Bytes;
use object_store::PutMode;

use crate::bucket::{Bucket, is_rejection};
use crate::lock_object::{EXPIRY, LockObject, RENEWAL, is_unique_name, taken, unique_name};

const TEXT: &str = "held\n";

/// A writer's own lock object. Other writers remove an expired object, so the writer holds the lock for as long as the
/// object exists.
#[derive(Debug, Clone)]
pub(crate) struct ListedLock {
    bucket: Bucket,
    pub(crate) name: String,
    /// Write mode for new objects: conditional on `If-None-Match`, unless the store rejects that header. Some stores
    /// enforce this condition but not `If-Match`.
    pub(crate) mode: PutMode,
    is_written: bool,
    /// The object's modification time, as of the last renewal.
    confirmed: Option<SystemTime>,
}

impl ListedLock {
    pub(crate) fn new(bucket: Bucket, id: u64) -> Self {
        Self {
            bucket,
            name: unique_name(id),
            mode: PutMode::Create,
            is_written: false,
            confirmed: None,
        }
    }

    /// Writes the lock object. The caller must then check for the objects of other writers.
    pub(crate) fn announce(&mut self) -> io::Result<()> {
        match self.bucket.put(&self.name, TEXT.into(), PutMode::Create) {
            Err(error) if !is_rejection(&error) => return Err(error),
            Ok(Some(_)) => {}
            Ok(None) | Err(_) => {
                self.mode = PutMode::Overwrite;
                self.bucket.put(&self.name, TEXT.into(), PutMode::Overwrite)?;
            }
        }
        self.is_written = true;
        Ok(())
    }

    /// Reads this writer's lock object. Fails if the object is missing or empty, which means that the lock is lost.
    pub(crate) fn check(&self) -> io::Result<LockObject> {
        let found = LockObject::read(&self.bucket, &self.name)?;
        found.filter(|found| !found.text.is_empty()).ok_or_else(taken)
    }

    pub(crate) fn renew(&mut self) -> io::Result<()> {
        if !self.is_written {
            return Err(taken());
        }

        // A recently written object is not rewritten, because some stores allow only one write per second to an object.
        if self.confirm()?.age < RENEWAL / 2 {
            return Ok(());
        }

        self.bucket.put(&self.name, TEXT.into(), PutMode::Overwrite)?;
        self.confirm().map(drop)
    }

    /// Returns the lock object, or an error if another writer could have seen the object as expired since the last
    /// confirmation.
    fn confirm(&mut self) -> io::Result<LockObject> {
        let found = self.check()?;

        // After such a long gap between writes, another writer may have removed the object as expired, and a delayed
        // write may have recreated it.
        if self
            .confirmed
            .is_some_and(|last| found.modified > last + (EXPIRY - RENEWAL))
        {
            self.release()?;
            return Err(taken());
        }

        self.confirmed = Some(found.modified);
        Ok(found)
    }

    pub(crate) fn release(&mut self) -> io::Result<()> {
        if mem::take(&mut self.is_written) {
            remove(&self.bucket, &self.name)?;
        }
        Ok(())
    }
}

/// Removes the expired lock objects of other writers. Such a writer detects that it has lost the lock when it finds its
/// object gone.
pub(crate) fn remove_expired(bucket: &Bucket, expired: &[LockObject]) -> io::Result<()> {
    let mut unique = expired.iter().filter(|object| is_unique_name(&object.name));
    unique.try_for_each(|object| remove(bucket, &object.name))
}

/// Deletes an object, or empties it if the credentials may not delete.
fn remove(bucket: &Bucket, name: &str) -> io::Result<()> {
    bucket
        .delete(name)
        .or_else(|_| bucket.put(name, Bytes::new(), PutMode::Overwrite).map(drop))
}
