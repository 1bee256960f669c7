//! The backup lock for an S3 store that supports conditional writes: a single object that all writers share.
//!
//! The lock is released by emptying the object, which needs no permission to delete.

use std::io;

use bytes::Bytes;
use object_store::{PutMode, UpdateVersion};

use crate::bucket::{Bucket, is_rejection};
use crate::lock_object::{LockObject, NAME, taken};

#[derive(Debug)]
pub(crate) struct ConditionalLock {
    bucket: Bucket,
    id: String,
    writes: u64,
    /// ETag of this writer's last write, or `None` if the writer does not hold the lock.
    e_tag: Option<String>,
}

impl ConditionalLock {
    pub(crate) fn new(bucket: Bucket, id: u64) -> Self {
        Self {
            bucket,
            id: format!("{id:016x}"),
            writes: 0,
            e_tag: None,
        }
    }

    /// Acquires the lock. `e_tag` is the ETag of the free lock object, or `None` if the object does not exist. Returns
    /// false, and leaves the lock free, if the store's conditional writes do not work.
    pub(crate) fn acquire(&mut self, e_tag: Option<String>) -> io::Result<bool> {
        match self.probe(e_tag) {
            Ok(true) => return Ok(true),
            Err(error) if !is_rejection(&error) => return Err(error),
            Ok(false) | Err(_) => {}
        }
        if self.e_tag.take().is_some() {
            self.bucket.put(NAME, Bytes::new(), PutMode::Overwrite)?;
        }
        Ok(false)
    }

    /// Returns whether the store enforces both `If-None-Match` and `If-Match`: writes must fail if the condition is
    /// unmet, and succeed otherwise.
    fn probe(&mut self, e_tag: Option<String>) -> io::Result<bool> {
        let text = self.next_text();
        let tries_if_match = e_tag.is_some();
        if !self.write(text, e_tag)? {
            return Ok(false);
        }

        for unmet in [None, Some(format!("\"{:032}\"", 0))] {
            let text = self.next_text();
            if self.bucket.put(NAME, text, condition(unmet))?.is_some() {
                return Ok(false);
            }
        }

        let text = self.next_text();
        Ok(tries_if_match || self.write(text, self.e_tag.clone())?)
    }

    pub(crate) fn renew(&mut self) -> io::Result<()> {
        let text = self.next_text();
        let e_tag = self.e_tag.clone().ok_or_else(taken)?;
        if self.write(text, Some(e_tag))? {
            Ok(())
        } else {
            Err(taken())
        }
    }

    pub(crate) fn release(&mut self) -> io::Result<()> {
        let Some(e_tag) = self.e_tag.clone() else {
            return Ok(());
        };
        let released = self.write(Bytes::new(), Some(e_tag));
        // Ignore a failed release if another writer has taken over the lock.
        self.e_tag.take().map_or(Ok(()), |_| released.map(drop))
    }

    /// Returns unique contents for the next write. An ETag may be a hash of the contents, so repeated contents could
    /// repeat an ETag.
    fn next_text(&mut self) -> Bytes {
        self.writes += 1;
        format!("{} {}\n", self.id, self.writes).into()
    }

    /// Writes the lock object if its ETag is `expected`, or if the object is missing and `expected` is `None`. Returns
    /// false if the store rejects the write although the condition holds.
    fn write(&mut self, text: Bytes, mut expected: Option<String>) -> io::Result<bool> {
        for _ in 0..2 {
            if let Some(e_tag) = self.bucket.put(NAME, text.clone(), condition(expected.clone()))? {
                self.e_tag = Some(e_tag);
                return Ok(true);
            }

            let found = LockObject::read(&self.bucket, NAME)?;
            if found.as_ref().map(|found| &found.e_tag) == expected.as_ref() {
                return Ok(false);
            }

            // The ETag may also have been changed by one of our own writes whose response was lost: this write, or an
            // earlier one.
            match found {
                Some(found) if found.text == text => {
                    self.e_tag = Some(found.e_tag);
                    return Ok(true);
                }
                Some(found) if found.text.starts_with(self.id.as_bytes()) => expected = Some(found.e_tag),
                _ => break,
            }
        }

        self.e_tag = None;
        Err(taken())
    }
}

fn condition(e_tag: Option<String>) -> PutMode {
    match e_tag {
        None => PutMode::Create,
        e_tag => PutMode::Update(UpdateVersion { e_tag, version: None }),
    }
}
