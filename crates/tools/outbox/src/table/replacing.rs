//! Rows with the option `replace`. Of those with one queue, kind and unique key, the last must be published last.

use std::collections::BTreeSet;
use std::fs::{File, TryLockError};
use std::io::{self, ErrorKind};

use super::{Outbox, joined};
use crate::dialect::Dialect;
use crate::error::Error;
use crate::row::{Row, replaced_key};

/// Suffix of the file, next to a SQLite database, that its dispatchers lock. The database file itself cannot be used,
/// because closing it would release SQLite's own locks.
const LOCK_SUFFIX: &str = "-outbox-lock";

/// A query for the published and refused rows that may have the option `replace`, the latest first.
const REPLACING: &str = r#"select id, cast(queue as text), cast(kind as text), cast(options as text),
        case when published_at is null then 0 else 1 end
    from holdfast_outbox
    where (published_at is not null or refused_at is not null) and cast(options as text) like '%"replace"%'
    order by id desc"#;

impl Outbox {
    /// Returns the next rows to publish, as [`Self::pending`] does, and any lock that must be held until they are marked.
    ///
    /// On SQLite, several dispatchers may publish the same rows at once, and a slow one would restore an old payload. So
    /// they take turns for rows with `replace`, and one that does not have the turn gets no rows.
    pub(crate) async fn pending_in_turn(&self, paused: &[&str]) -> Result<(Vec<Row>, Option<File>), Error> {
        let rows = self.pending(paused).await?;
        if self.dialect == Dialect::Postgres || rows.iter().all(|row| row.replaced_key.is_none()) {
            return Ok((rows, None));
        }

        let database = "select file from pragma_database_list where name = 'main'";
        let (database,): (String,) = self.one(database, &[]).await?;
        let path = database + LOCK_SUFFIX;
        let lock = try_lock(&path).map_err(|error| Error::Denied(format!("cannot lock {path}: {error}")))?;

        // The rows are read again, because the previous holder of the lock may have published them.
        match lock {
            Some(lock) => Ok((self.pending(paused).await?, Some(lock))),
            None => Ok((Vec::new(), None)),
        }
    }

    /// Returns a condition on a published or refused row: whether a later, published row has replaced its job.
    pub(super) async fn is_replaced(&self) -> Result<String, Error> {
        let mut rows = None;
        if self.find_options().await? {
            rows = self.connection.cells_if_convertible(REPLACING, &[]).await?;
        }

        let mut published = BTreeSet::new();
        let mut replaced = Vec::new();
        for cells in rows.unwrap_or_default() {
            let (id, queue, kind, options, is_published): (i64, String, String, String, u8) =
                cells.parse()?;
            let Some(key) = replaced_key(&options) else {
                continue;
            };

            let job = (queue, kind, key);
            if published.contains(&job) {
                replaced.push(id);
            } else if is_published == 1 {
                published.insert(job);
            }
        }

        Ok(if replaced.is_empty() {
            "false".to_owned()
        } else {
            format!("id in ({})", joined(&replaced))
        })
    }
}

/// Locks a file, and creates it if necessary. Returns `None` if another dispatcher has the lock.
fn try_lock(path: &str) -> io::Result<Option<File>> {
    // Reading is enough for a lock, so a file that another user has created works too.
    let file = match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => File::create(path)?,
        opened => opened?,
    };

    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => Err(error),
    }
}
