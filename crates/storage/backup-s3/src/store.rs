//! A backup store in an S3 bucket. No object is ever overwritten, except the lock.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Write};
use std::mem;
use std::ops::Range;

use backup::{Error, Fault, Lock, Piece, Store, Upload};
use bytes::Bytes;
use object_store::multipart::{MultipartStore, PartId};
use object_store::{MultipartId, PutMode};
use parking_lot::Mutex;

use crate::bucket::Bucket;
use crate::host::Host;
use crate::lease::Lease;
use crate::listed_lock::ListedLock;

/// Maximum number of bytes of a file that are buffered in memory. A typical pack (a backup file of message bodies) fits
/// and takes one request; a larger file uses a multipart upload.
const PART_BYTES: usize = 20 << 20;

/// A backup store below a prefix of an S3 bucket.
#[derive(Debug)]
pub struct S3Store {
    bucket: Bucket,
    host: &'static dyn Host,
    /// The most recently acquired lock, if the store turned out to have no working conditional writes.
    listed_lock: Mutex<Option<ListedLock>>,
}

impl S3Store {
    /// Creates a store from an address of the form `BUCKET/PREFIX`, without sending any request.
    pub fn new(address: &str, allows_instance_role: bool, host: &'static dyn Host) -> Result<Self, Error> {
        Ok(Self {
            bucket: Bucket::new(address, allows_instance_role, host)?,
            host,
            listed_lock: Mutex::default(),
        })
    }
}

impl Store for S3Store {
    fn list(&self) -> io::Result<BTreeMap<String, u64>> {
        self.bucket.list()
    }

    fn read(&self, name: &str, range: Range<u64>) -> io::Result<Piece> {
        self.bucket.read(name, range)
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn Upload>> {
        Ok(Box::new(NewObject {
            bucket: self.bucket.clone(),
            listed_lock: self.listed_lock.lock().clone(),
            name: name.to_owned(),
            buffer: Vec::new(),
            multipart: None,
            parts: Vec::new(),
        }))
    }

    fn delete(&self, name: &str) -> io::Result<()> {
        self.bucket.delete(name)
    }

    fn lock(&self) -> io::Result<Box<dyn Lock>> {
        let lease = Lease::acquire(&self.bucket, self.host)?;
        *self.listed_lock.lock() = lease.listed();
        Ok(Box::new(lease))
    }
}

#[derive(Debug)]
struct NewObject {
    bucket: Bucket,
    listed_lock: Option<ListedLock>,
    name: String,
    buffer: Vec<u8>,
    /// Id of the multipart upload in progress, if any.
    multipart: Option<MultipartId>,
    parts: Vec<PartId>,
}

impl NewObject {
    fn put_whole(&mut self) -> io::Result<()> {
        self.check_unconditional()?;
        let bytes = Bytes::from(mem::take(&mut self.buffer));
        let mode = self
            .listed_lock
            .as_ref()
            .map_or(PutMode::Create, |lock| lock.mode.clone());

        // If the response to an attempt was lost, the retry finds our own object, so identical contents count as
        // success.
        if self.bucket.put(&self.name, bytes.clone(), mode)?.is_some()
            || self.bucket.read(&self.name, 0..bytes.len() as u64 + 1)?.bytes == bytes
        {
            return Ok(());
        }
        Err(self.name_in_use())
    }

    /// Emulates a conditional write for a store that may not enforce conditions: checks that the lock is still held and
    /// that the object name is unused. Does nothing unless the lock is a `ListedLock`.
    fn check_unconditional(&self) -> io::Result<()> {
        let Some(lock) = &self.listed_lock else {
            return Ok(());
        };
        lock.check()?;
        match self.bucket.read(&self.name, 0..1) {
            Ok(_) => Err(self.name_in_use()),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn name_in_use(&self) -> io::Error {
        let cause = format!("another process has written {}", self.name);
        Fault::Leased.because(cause).into()
    }

    fn put_part(&mut self) -> io::Result<()> {
        let id = match self.multipart.clone() {
            Some(id) => id,
            None => self.bucket.call(&self.name, |client, path| async move {
                client.create_multipart(&path).await
            })?,
        };
        self.multipart = Some(id.clone());

        let number = self.parts.len();
        let bytes = Bytes::from(mem::take(&mut self.buffer));
        let part = self.bucket.call(&self.name, |client, path| {
            let id = id.clone();
            let bytes = bytes.clone();
            async move { client.put_part(&path, &id, number, bytes.into()).await }
        })?;
        self.parts.push(part);
        Ok(())
    }
}

impl Write for NewObject {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.buffer.len() == PART_BYTES {
            self.put_part()?;
        }
        let free = PART_BYTES - self.buffer.len();
        self.buffer.reserve_exact(free);
        self.buffer.write(&bytes[..bytes.len().min(free)])
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Upload for NewObject {
    fn finish(mut self: Box<Self>) -> io::Result<()> {
        let Some(id) = self.multipart.clone() else {
            return self.put_whole();
        };

        self.put_part()?;
        self.check_unconditional()?;
        self.bucket.call(&self.name, |client, path| {
            let id = id.clone();
            let parts = self.parts.clone();
            async move { client.complete_multipart(&path, &id, parts).await }
        })?;
        self.multipart = None;
        Ok(())
    }
}

impl Drop for NewObject {
    fn drop(&mut self) {
        if let Some(id) = self.multipart.take() {
            // Ignore an error: leftover parts do not appear in listings, and a lifecycle rule on the bucket can remove
            // them.
            let _ = self.bucket.call(&self.name, |client, path| {
                let id = id.clone();
                async move { client.abort_multipart(&path, &id).await }
            });
        }
    }
}
