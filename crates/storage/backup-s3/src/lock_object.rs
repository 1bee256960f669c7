//! A lock object as read from the store. The lock is held while the object is not empty and has not expired by the
//! store's clock.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::time::{Duration, SystemTime};

use backup::{Error, Fault};
use bytes::Bytes;
use object_store::ObjectStoreExt;

use crate::bucket::{Bucket, cause};
use crate::transport::StoreTime;

/// Name of the single object that a `ConditionalLock` uses. Each `ListedLock` has its own object, named `lock-ID`.
pub(crate) const NAME: &str = "lock";
pub(crate) const EXPIRY: Duration = Duration::from_secs(5 * 60);
pub(crate) const RENEWAL: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(crate) struct LockObject {
    pub(crate) name: String,
    pub(crate) e_tag: String,
    pub(crate) modified: SystemTime,
    pub(crate) age: Duration,
    pub(crate) text: Bytes,
}

impl LockObject {
    /// Reads a lock object, or returns `None` if it does not exist.
    pub(crate) fn read(bucket: &Bucket, name: &str) -> io::Result<Option<Self>> {
        let read = bucket.call(name, |client, path| async move {
            let object = client.get(&path).await?;
            let now = object.extensions.get::<StoreTime>();
            let now = now.map_or_else(SystemTime::now, |now| now.0);
            let modified = object.meta.last_modified.into();
            Ok(Self {
                name: path.filename().unwrap_or_default().to_owned(),
                e_tag: object.meta.e_tag.clone().unwrap_or_default(),
                modified,
                age: now.duration_since(modified).unwrap_or_default(),
                text: object.bytes().await?,
            })
        });

        match read {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) if matches!(cause(&error), Some(Error::Archived { .. })) => {
                Self::archived(bucket, name)
            }
            read => read.map(Some),
        }
    }

    /// Builds a lock object from the bucket listing, because an object in an archive storage class (such as Glacier)
    /// cannot be read. Lifecycle rules never archive an object within minutes, so the lock has expired and only the
    /// ETag matters.
    fn archived(bucket: &Bucket, name: &str) -> io::Result<Option<Self>> {
        Ok(bucket.objects()?.remove(name).map(|listed| Self {
            name: name.to_owned(),
            e_tag: listed.e_tag.unwrap_or_default(),
            modified: listed.last_modified.into(),
            age: EXPIRY,
            text: Bytes::new(),
        }))
    }

    /// Lists the prefix, and reads the non-empty lock objects of other writers.
    pub(crate) fn others(bucket: &Bucket, own: &str) -> io::Result<Vec<Self>> {
        Self::read_listed(bucket, &bucket.list()?, own)
    }

    /// Works like [`LockObject::others`], but uses an existing listing.
    pub(crate) fn read_listed(
        bucket: &Bucket,
        listing: &BTreeMap<String, u64>,
        own: &str,
    ) -> io::Result<Vec<Self>> {
        listing
            .iter()
            .filter(|(name, bytes)| (*name == NAME || is_unique_name(name)) && *name != own && **bytes > 0)
            .filter_map(|(name, _)| Self::read(bucket, name).transpose())
            .collect()
    }

    pub(crate) fn is_held(&self) -> bool {
        !self.text.is_empty() && self.age < EXPIRY
    }

    /// Returns the error that reports that another process holds this lock.
    pub(crate) fn refusal(&self) -> io::Error {
        let name = &self.name;
        let left = EXPIRY.saturating_sub(self.age).as_secs();
        let cause = format!(
            "another process holds the lock; if it was killed, the object {name} expires in {left} s"
        );
        Fault::Leased.because(cause).into()
    }
}

/// Returns the name of the object that only the writer with this id writes.
pub(crate) fn unique_name(id: u64) -> String {
    format!("{NAME}-{id:016x}")
}

pub(crate) fn is_unique_name(name: &str) -> bool {
    let id = name
        .rsplit_once('-')
        .and_then(|(_, id)| u64::from_str_radix(id, 16).ok());
    id.is_some_and(|id| unique_name(id) == name)
}

/// Returns the error for a writer that has lost the lock.
pub(crate) fn taken() -> io::Error {
    Fault::Leased.because("another process has taken the lock").into()
}
