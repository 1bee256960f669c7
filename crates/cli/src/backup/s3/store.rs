//! The store of backups in a bucket. No object is ever replaced, except the lock.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::mem;
use std::ops::Range;

use ::backup::{Error, Fault, Lock, Piece, Store, Upload};
use bytes::Bytes;
use object_store::multipart::{MultipartStore, PartId};
use object_store::{MultipartId, ObjectStoreExt, PutMode};

use super::bucket::Bucket;
use super::lease::Lease;

/// How much of a file is held in memory. A usual pack fits and takes one request; a longer file is uploaded in parts.
const PART_BYTES: usize = 20 << 20;

#[derive(Debug)]
pub(crate) struct S3Store(Bucket);

impl S3Store {
    /// Takes `BUCKET/PREFIX`, and sends nothing yet.
    pub(crate) fn new(address: &str, allows_instance_role: bool) -> Result<Self, Error> {
        Bucket::new(address, allows_instance_role).map(Self)
    }
}

impl Store for S3Store {
    fn list(&self) -> io::Result<BTreeMap<String, u64>> {
        self.0.list()
    }

    fn read(&self, name: &str, range: Range<u64>) -> io::Result<Piece> {
        self.0.read(name, range)
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn Upload>> {
        Ok(Box::new(NewObject {
            bucket: self.0.clone(),
            name: name.to_owned(),
            buffer: Vec::new(),
            multipart: None,
            parts: Vec::new(),
        }))
    }

    fn delete(&self, name: &str) -> io::Result<()> {
        self.0
            .call(name, |client, path| async move { client.delete(&path).await })
    }

    fn lock(&self) -> io::Result<Box<dyn Lock>> {
        Ok(Box::new(Lease::acquire(self.0.clone())?))
    }
}

#[derive(Debug)]
struct NewObject {
    bucket: Bucket,
    name: String,
    buffer: Vec<u8>,
    /// The multipart upload, from the first part until it is complete.
    multipart: Option<MultipartId>,
    parts: Vec<PartId>,
}

impl NewObject {
    fn put_whole(&mut self) -> io::Result<()> {
        let bytes = Bytes::from(mem::take(&mut self.buffer));
        // If the answer to an attempt was lost, the next attempt finds this very object.
        if self
            .bucket
            .put(&self.name, bytes.clone(), PutMode::Create)?
            .is_some()
            || self.bucket.read(&self.name, 0..bytes.len() as u64 + 1)?.bytes == bytes
        {
            return Ok(());
        }
        Err(Fault::Leased
            .because(format!("another process has written {}", self.name))
            .into())
    }

    fn put_part(&mut self) -> io::Result<()> {
        let id = match self.multipart.clone() {
            Some(id) => id,
            None => self.bucket.call(&self.name, |client, path| async move {
                client.create_multipart(&path).await
            })?,
        };
        self.multipart = Some(id.clone());
        let (number, bytes) = (self.parts.len(), mem::take(&mut self.buffer));
        let part = self.bucket.call(&self.name, |client, path| async move {
            client.put_part(&path, &id, number, bytes.into()).await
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
        let room = PART_BYTES - self.buffer.len();
        self.buffer.reserve_exact(room);
        self.buffer.write(&bytes[..bytes.len().min(room)])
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
        let parts = mem::take(&mut self.parts);
        self.bucket.call(&self.name, |client, path| async move {
            client.complete_multipart(&path, &id, parts).await
        })?;
        self.multipart = None;
        Ok(())
    }
}

impl Drop for NewObject {
    fn drop(&mut self) {
        if let Some(id) = self.multipart.take() {
            // Parts that stay are invisible, and the bucket's lifecycle rule removes them.
            let _ = self.bucket.call(&self.name, |client, path| async move {
                client.abort_multipart(&path, &id).await
            });
        }
    }
}
