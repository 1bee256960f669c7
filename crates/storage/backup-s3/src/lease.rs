//! The lock on an S3 prefix: an object that the holder keeps rewriting, and that another writer may take over once it
//! has expired.
//!
//! A probe of the store chooses between two kinds of lock, `conditional_lock.rs` and `listed_lock.rs`. Every writer
//! then checks for lock objects of both kinds, so two writers exclude each other even if their probes disagree.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use std::{io, thread};

use backup::Lock;
use parking_lot::Mutex;

use crate::bucket::Bucket;
use crate::conditional_lock::ConditionalLock;
use crate::host::{Host, InterruptCheck};
use crate::listed_lock::{ListedLock, remove_expired};
use crate::lock_object::{EXPIRY, LockObject, NAME, RENEWAL};

/// Interval at which the renewal thread checks for a signal.
const SIGNAL_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Maximum time that a writer waits for a concurrent writer to back off.
const CONTENTION_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval at which a waiting writer checks whether the other writer has backed off.
const CONTENTION_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A held lock. A background thread renews the lock, and releases it if a signal ends the process.
#[derive(Debug)]
pub(crate) struct Lease {
    bucket_lock: Arc<Mutex<BucketLock>>,
    host: &'static dyn Host,
}

impl Lease {
    pub(crate) fn acquire(bucket: &Bucket, host: &'static dyn Host) -> io::Result<Self> {
        // The listing also detects a missing bucket, which some stores would otherwise create on the first write.
        let listing = bucket.list()?;
        let shared = if listing.contains_key(NAME) {
            LockObject::read(bucket, NAME)?
        } else {
            None
        };
        let others = LockObject::read_listed(bucket, &listing, NAME)?;
        if let Some(held) = shared.iter().chain(&others).find(|object| object.is_held()) {
            return Err(held.refusal());
        }

        let is_interrupted = host.listen_for_interrupt()?;
        let id = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;

        // From here on, dropping `lease` after a failure releases any lock object that was written.
        let bucket_lock = BucketLock::Conditional(ConditionalLock::new(bucket.clone(), id));
        let lease = Self {
            bucket_lock: Arc::new(Mutex::new(bucket_lock)),
            host,
        };
        let name = lease
            .bucket_lock
            .lock()
            .announce(bucket, id, shared.map(|object| object.e_tag))?;
        wait_until_alone(bucket, &name)?;

        let bucket_lock = Arc::downgrade(&lease.bucket_lock);
        thread::spawn(move || renew_until_dropped(&bucket_lock, &is_interrupted, host));
        Ok(lease)
    }

    /// Returns the lock if it is a [`ListedLock`], the kind for stores without conditional writes.
    pub(crate) fn listed(&self) -> Option<ListedLock> {
        match &*self.bucket_lock.lock() {
            BucketLock::Conditional(_) => None,
            BucketLock::Listed(lock) => Some(lock.clone()),
        }
    }
}

impl Lock for Lease {
    fn fenced(&self, change: &dyn Fn() -> io::Result<()>) -> io::Result<()> {
        // Holding the mutex also stops the renewal thread from releasing the lock on a signal while `change` runs.
        let mut bucket_lock = self.bucket_lock.lock();
        bucket_lock.renew()?;
        change()
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.bucket_lock.lock().release(self.host);
    }
}

/// Waits until a listing shows no held lock object other than `own`, or fails after `CONTENTION_TIMEOUT`. If concurrent
/// writers see each other, the writer whose object name sorts last wins, and the others fail at once.
fn wait_until_alone(bucket: &Bucket, own: &str) -> io::Result<()> {
    let begun = Instant::now();
    loop {
        let others = LockObject::others(bucket, own)?;
        match others.iter().rfind(|object| object.is_held()) {
            None => return remove_expired(bucket, &others),
            Some(last) if last.name.as_str() > own || begun.elapsed() >= CONTENTION_TIMEOUT => {
                return Err(last.refusal());
            }
            Some(_) => thread::sleep(CONTENTION_POLL_INTERVAL),
        }
    }
}

fn renew_until_dropped(
    bucket_lock: &Weak<Mutex<BucketLock>>,
    is_interrupted: &InterruptCheck,
    host: &dyn Host,
) {
    let mut renewed = Instant::now();
    while let Some(bucket_lock) = bucket_lock.upgrade() {
        if is_interrupted() {
            let mut bucket_lock = bucket_lock.lock();
            bucket_lock.release(host);
            host.exit_interrupted();
        }
        if renewed.elapsed() >= RENEWAL {
            renewed = Instant::now();
            // An error can be ignored here, because `fenced` renews again before the next change and detects a lost
            // lock.
            let _ = bucket_lock.lock().renew();
        }
        thread::sleep(SIGNAL_POLL_INTERVAL);
    }
}

#[derive(Debug)]
enum BucketLock {
    Conditional(ConditionalLock),
    Listed(ListedLock),
}

impl BucketLock {
    /// Acquires the shared lock object with conditional writes, or falls back to a [`ListedLock`] if those do not work.
    /// `e_tag` is the shared object's ETag, or `None` if the object is missing. Returns the name of the object that was
    /// written.
    fn announce(&mut self, bucket: &Bucket, id: u64, e_tag: Option<String>) -> io::Result<String> {
        if let Self::Conditional(lock) = self
            && lock.acquire(e_tag)?
        {
            return Ok(NAME.to_owned());
        }

        let mut lock = ListedLock::new(bucket.clone(), id);
        lock.announce()?;
        let name = lock.name.clone();
        *self = Self::Listed(lock);
        Ok(name)
    }

    fn renew(&mut self) -> io::Result<()> {
        match self {
            Self::Conditional(lock) => lock.renew(),
            Self::Listed(lock) => lock.renew(),
        }
    }

    fn release(&mut self, host: &dyn Host) {
        let released = match self {
            Self::Conditional(lock) => lock.release(),
            Self::Listed(lock) => lock.release(),
        };
        if let Err(error) = released {
            host.warn(&format!(
                "the lock stays for up to {} s: {error}",
                EXPIRY.as_secs()
            ));
        }
    }
}
