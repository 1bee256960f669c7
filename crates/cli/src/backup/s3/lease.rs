//! The lock of a prefix: an object that its holder keeps rewriting, and that others take over when that has stopped.
//!
//! Every write is conditional, and the object's age is judged by the store's clock. It is released by emptying it, which needs no right to delete.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant, SystemTime};
use std::{io, process, thread};

use ::backup::{Fault, Lock};
use bytes::Bytes;
use object_store::{ObjectStoreExt, PutMode, UpdateVersion};

use super::bucket::Bucket;
use super::transport::StoreTime;
use crate::display::output::complain;
use crate::invocation::failure::Kind;
use crate::invocation::interrupt::Interrupt;

const NAME: &str = "lock";
const EXPIRY: Duration = Duration::from_secs(5 * 60);
const RENEWAL: Duration = Duration::from_secs(60);
/// How soon a signal is noticed.
const TICK: Duration = Duration::from_millis(50);

/// The held lock. A thread renews it, and releases it if a signal ends the process.
#[derive(Debug)]
pub(super) struct Lease(Arc<Mutex<Holder>>);

impl Lease {
    pub(super) fn acquire(bucket: Bucket) -> io::Result<Self> {
        // Listing also finds a missing bucket, which some stores would create on the first write.
        let found = bucket
            .list()?
            .contains_key(NAME)
            .then(|| Found::read(&bucket))
            .transpose()?;
        if let Some(held) = found
            .as_ref()
            .filter(|found| !found.text.is_empty() && found.age < EXPIRY)
        {
            let left = (EXPIRY - held.age).as_secs();
            let cause =
                format!("another process holds the lock; if it was killed, the lock expires in {left} s");
            return Err(Fault::Leased.because(cause).into());
        }
        let interrupt = Interrupt::listen()?;
        let id = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
        let mut holder = Holder {
            bucket,
            id: format!("{id:016x}"),
            writes: 0,
            e_tag: None,
        };
        let text = holder.next_text();
        holder.write(text, found.map_or(PutMode::Create, |found| if_match(found.e_tag)))?;
        let lease = Self(Arc::new(Mutex::new(holder)));
        locked(&lease.0).check_conditions()?;
        let holder = Arc::downgrade(&lease.0);
        thread::spawn(move || keep(&holder, &interrupt));
        Ok(lease)
    }
}

impl Lock for Lease {
    fn fenced(&self, change: &dyn Fn() -> io::Result<()>) -> io::Result<()> {
        // The guard also keeps a signal from releasing the lock during the change.
        let mut holder = locked(&self.0);
        holder.renew()?;
        change()
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        locked(&self.0).release();
    }
}

fn keep(holder: &Weak<Mutex<Holder>>, interrupt: &Interrupt) {
    let mut renewed = Instant::now();
    while let Some(holder) = holder.upgrade() {
        if interrupt.is_heard() {
            let mut holder = locked(&holder);
            holder.release();
            process::exit(i32::from(Kind::Interrupted.exit_code()));
        }
        if renewed.elapsed() >= RENEWAL {
            renewed = Instant::now();
            // The renewal before the next change decides whether the lock is lost.
            let _ = locked(&holder).renew();
        }
        thread::sleep(TICK);
    }
}

fn locked(holder: &Mutex<Holder>) -> MutexGuard<'_, Holder> {
    holder.lock().unwrap_or_else(PoisonError::into_inner)
}

#[derive(Debug)]
struct Holder {
    bucket: Bucket,
    id: String,
    writes: u64,
    /// That of its last write; none if it does not hold the lock.
    e_tag: Option<String>,
}

impl Holder {
    /// Returns a text that the object never had, because an ETag may be a hash of the text.
    fn next_text(&mut self) -> Bytes {
        self.writes += 1;
        format!("{} {}\n", self.id, self.writes).into()
    }

    fn renew(&mut self) -> io::Result<()> {
        let (text, e_tag) = (self.next_text(), self.e_tag.clone().ok_or_else(taken)?);
        self.write(text, if_match(e_tag))
    }

    fn release(&mut self) {
        let Some(e_tag) = self.e_tag.clone() else { return };
        let released = self.write(Bytes::new(), if_match(e_tag));
        if let (Err(error), Some(_)) = (released, self.e_tag.take()) {
            complain(format_args!(
                "warning: the lock stays for up to {} s: {error}",
                EXPIRY.as_secs()
            ));
        }
    }

    fn write(&mut self, text: Bytes, mode: PutMode) -> io::Result<()> {
        let mut e_tag = self.bucket.put(NAME, text.clone(), mode)?;
        if e_tag.is_none() {
            // An own write whose answer was lost has changed the ETag too.
            match Found::read(&self.bucket) {
                Ok(found) if found.text.starts_with(self.id.as_bytes()) => {
                    e_tag = self.bucket.put(NAME, text, if_match(found.e_tag))?
                }
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
        self.e_tag = e_tag;
        self.e_tag.as_ref().map(|_| ()).ok_or_else(taken)
    }

    /// Makes two writes that the store must refuse.
    fn check_conditions(&mut self) -> io::Result<()> {
        let stale = if_match(format!("\"{:032}\"", 0));
        for (header, mode) in [("If-None-Match", PutMode::Create), ("If-Match", stale)] {
            let text = self.next_text();
            if let Some(e_tag) = self.bucket.put(NAME, text, mode)? {
                self.e_tag = Some(e_tag);
                let cause =
                    format!("the store ignores {header}, so two writers could damage each other's backups");
                return Err(Fault::Unconditional.because(cause).into());
            }
        }
        Ok(())
    }
}

/// The object as it is stored.
struct Found {
    e_tag: String,
    age: Duration,
    text: Bytes,
}

impl Found {
    fn read(bucket: &Bucket) -> io::Result<Self> {
        bucket.call(NAME, |client, path| async move {
            let object = client.get(&path).await?;
            let now = object
                .extensions
                .get::<StoreTime>()
                .map_or_else(SystemTime::now, |now| now.0);
            Ok(Self {
                e_tag: object.meta.e_tag.clone().unwrap_or_default(),
                age: now
                    .duration_since(object.meta.last_modified.into())
                    .unwrap_or_default(),
                text: object.bytes().await?,
            })
        })
    }
}

fn if_match(e_tag: String) -> PutMode {
    PutMode::Update(UpdateVersion {
        e_tag: Some(e_tag),
        version: None,
    })
}

fn taken() -> io::Error {
    Fault::Leased.because("another process has taken the lock").into()
}
