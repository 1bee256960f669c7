//! The table `holdfast_outbox`, with every statement that reads or changes it.

use std::sync::Arc;
use std::time::Duration;

use client::jobs::BATCH_JOBS_MAX;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::Notify;

use crate::database::{Connection, Database};
use crate::dialect::Dialect;
use crate::error::Error;
use crate::row::{PAYLOAD_BYTES_MAX, Row};

// Never "id greater than the last one": a transaction can commit late with a lower id.
const PENDING: &str = "published_at is null and refused_at is null";
const REFUSED: &str = "refused_at is not null";
const HELD_BACK: &str = "exists (select 1 from holdfast_outbox r
    where r.refused_at is not null and r.queue = o.queue and r.order_key = o.order_key and r.id < o.id)";

const ROUND_BYTES_MAX: usize = 8 << 20;
const PRUNE_ROWS_MAX: u64 = 1_000;

/// A connection to an outbox table.
#[derive(Debug)]
pub struct Outbox {
    connection: Connection,
    dialect: Dialect,
}

/// The rows that are not published.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backlog {
    pub pending: u64,
    /// The pending rows that wait behind a refused row of their order key.
    pub held_back: u64,
    pub refused: u64,
    /// The first pending row.
    pub oldest: Option<Entry>,
}

/// A row without its payload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub queue: String,
    pub job_id: String,
    pub order_key: Option<String>,
    pub age_seconds: u64,
    pub refusal: Option<String>,
}

/// What an operator can do to rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// Makes refused rows pending again.
    Retry,
    /// Deletes refused rows, and optionally pending ones.
    Drop { pending: bool },
    /// Makes recently published rows pending again.
    Replay { since: Duration },
}

/// Narrows a change to a queue or a job. The default selects all rows.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub struct Selection<'a> {
    pub queue: Option<&'a str>,
    pub job_id: Option<&'a str>,
}

impl Outbox {
    /// Creates the table unless it exists.
    pub async fn init(database: &Database, notify: bool) -> Result<(), Error> {
        let schema = database.dialect().schema(notify)?;
        database.connect(true, None).await?.script(schema).await
    }

    /// Connects to the database.
    pub async fn open(database: &Database) -> Result<Self, Error> {
        Self::connect(database, None).await
    }

    pub(crate) async fn connect(database: &Database, wake: Option<Arc<Notify>>) -> Result<Self, Error> {
        let dialect = database.dialect();
        dialect.check_notify(wake.is_some())?;
        let connection = database.connect(false, wake).await?;
        Ok(Self { connection, dialect })
    }

    /// Counts the rows that are not published.
    pub async fn backlog(&self) -> Result<Backlog, Error> {
        let count = "select count(*) from holdfast_outbox o where";
        let sql =
            format!("select ({count} {PENDING}), ({count} {PENDING} and {HELD_BACK}), ({count} {REFUSED})");
        let (pending, held_back, refused) = self.one(&sql, &[]).await?;
        let oldest = self
            .entries(&format!("{PENDING} order by id limit 1"))
            .await?
            .pop();
        Ok(Backlog {
            pending,
            held_back,
            refused,
            oldest,
        })
    }

    /// Returns every refused row.
    pub async fn refused(&self) -> Result<Vec<Entry>, Error> {
        self.entries(&format!("{REFUSED} order by queue, id")).await
    }

    /// Counts the rows that a change would affect.
    pub async fn count(&self, change: Change, rows: Selection<'_>) -> Result<u64, Error> {
        let sql = format!(
            "select count(*) from holdfast_outbox where {}",
            self.affected_by(change)
        );
        let (count,) = self.one(&sql, &[rows.queue, rows.job_id]).await?;
        Ok(count)
    }

    /// Makes a change, and returns the number of rows affected.
    pub async fn apply(&self, change: Change, rows: Selection<'_>) -> Result<u64, Error> {
        let action = match change {
            Change::Retry => "update holdfast_outbox set refused_at = null, refusal = null",
            Change::Drop { .. } => "delete from holdfast_outbox",
            Change::Replay { .. } => "update holdfast_outbox set published_at = null",
        };
        let sql = format!("{action} where {}", self.affected_by(change));
        self.connection.execute(&sql, &[rows.queue, rows.job_id]).await
    }

    /// Begins a round, which [`Self::commit`] ends. Returns false if another dispatcher is in a round.
    pub(crate) async fn begin(&self) -> Result<bool, Error> {
        // In SQLite, a transaction would block the application's writes for the length of a call.
        if self.dialect == Dialect::Sqlite {
            return Ok(true);
        }
        // The timeouts free the lock if this process hangs.
        let begin = "begin isolation level read committed;
            set local idle_in_transaction_session_timeout = '15s'; set local statement_timeout = '30s';
            set local tcp_user_timeout = '15s'";
        self.connection.script(begin).await?;
        let lock = "select pg_try_advisory_xact_lock(hashtext('holdfast_outbox'))";
        let (has_lock,) = self.one(lock, &[]).await?;
        Ok(has_lock)
    }

    pub(crate) async fn commit(&self) -> Result<(), Error> {
        match self.dialect {
            Dialect::Postgres => self.connection.script("commit").await,
            Dialect::Sqlite => Ok(()),
        }
    }

    /// Returns the next rows to publish, leaving out the `paused` queues.
    pub(crate) async fn pending(&self, paused: Vec<&str>) -> Result<Vec<Row>, Error> {
        let [run_at, created_at] = ["run_at", "created_at"].map(|column| self.dialect.rfc3339(column));
        let list = self.dialect.list();
        let sql = format!(
            "with head as (
                select id, octet_length(payload) as bytes from holdfast_outbox o
                where {PENDING} and cast(queue as text) not in ({list}) and not {HELD_BACK}
                order by id limit {BATCH_JOBS_MAX}
            ), sized as (select id, bytes, sum(bytes) over (order by id) - bytes as bytes_before from head)
            select id, queue, job_id, kind, payload_version, case when bytes <= {PAYLOAD_BYTES_MAX} then payload end,
                order_key, {run_at}, {created_at}
            from sized join holdfast_outbox using (id) where bytes_before < {ROUND_BYTES_MAX} order by id"
        );
        self.connection
            .query(&sql, &[Some(&Value::from(paused).to_string())])
            .await
    }

    pub(crate) async fn mark_published(&self, ids: &[i64]) -> Result<u64, Error> {
        if ids.is_empty() {
            return Ok(0);
        }
        let ids = ids.iter().map(i64::to_string).collect::<Vec<_>>().join(",");
        let now = self.dialect.now();
        let sql = format!(
            "update holdfast_outbox set published_at = {now}, refused_at = null, refusal = null
            where id in ({ids}) and published_at is null"
        );
        self.connection.execute(&sql, &[]).await
    }

    pub(crate) async fn mark_refused(&self, id: i64, refusal: &str) -> Result<(), Error> {
        let now = self.dialect.now();
        let sql = format!(
            "update holdfast_outbox set refused_at = {now}, refusal = $1 where id = {id} and {PENDING}"
        );
        self.connection.execute(&sql, &[Some(refusal)]).await?;
        Ok(())
    }

    /// Deletes some of the rows published more than `keep` ago. Returns whether there may be more.
    pub(crate) async fn prune(&self, keep: Duration) -> Result<bool, Error> {
        // Only the lowest ids are examined, so this needs neither another index nor a table scan.
        let expired = format!(
            "from holdfast_outbox where published_at < {} and id in
                (select id from holdfast_outbox where published_at is not null order by id limit {PRUNE_ROWS_MAX})",
            self.dialect.ago(keep)
        );
        // In SQLite, even a delete that finds nothing takes the write lock.
        let (count,): (u64,) = self.one(&format!("select count(*) {expired}"), &[]).await?;
        if count > 0 {
            self.connection.execute(&format!("delete {expired}"), &[]).await?;
        }
        Ok(count > 0)
    }

    fn affected_by(&self, change: Change) -> String {
        let state = match change {
            Change::Retry | Change::Drop { pending: false } => REFUSED.to_owned(),
            Change::Drop { pending: true } => "published_at is null".to_owned(),
            Change::Replay { since } => format!("published_at >= {}", self.dialect.ago(since)),
        };
        format!("{state} and ($1 is null or queue = $1) and ($2 is null or job_id = $2)")
    }

    async fn entries(&self, clause: &str) -> Result<Vec<Entry>, Error> {
        let age = self.dialect.age();
        let sql =
            format!("select queue, job_id, order_key, {age}, refusal from holdfast_outbox where {clause}");
        self.connection.query(&sql, &[]).await
    }

    async fn one<T: DeserializeOwned>(&self, sql: &str, parameters: &[Option<&str>]) -> Result<T, Error> {
        let row = self.connection.query(sql, parameters).await?.pop();
        row.ok_or_else(|| Error::Failed("a query returned no row".to_owned()))
    }
}
