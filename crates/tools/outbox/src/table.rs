//! The table `holdfast_outbox`, with every statement that reads or changes it.

mod legacy;
mod replacing;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use client::jobs::BATCH_JOBS_MAX;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::Notify;

use crate::call;
use crate::cells::Cells;
use crate::database::{Connection, Database};
use crate::dialect::Dialect;
use crate::error::Error;
use crate::row::{AGAIN, OPTIONS_BYTES_MAX, Row, STORED_BYTES_MAX};
use crate::row_security::{self, Command};
use crate::sequence::{self, SequenceProblem};

// Pending rows are never selected by "id greater than the last id", because a transaction can commit late with a lower
// id.
const PENDING: &str = "published_at is null and refused_at is null";
const REFUSED: &str = "refused_at is not null";
const HELD_BACK: &str = "exists (select 1 from holdfast_outbox r
    where r.refused_at is not null and r.queue = o.queue and r.order_key = o.order_key and r.id < o.id)";

/// A query that takes the dispatcher's per-table advisory lock.
const LOCK: &str = "select pg_try_advisory_xact_lock(hashtext('holdfast_outbox'), 'holdfast_outbox'::regclass::oid::integer)";
/// Statements that change no row, but need the same privileges as the dispatcher's real changes.
const EMPTY_CHANGES: &str =
    "update holdfast_outbox set published_at = null, refused_at = null, refusal = null where false;
    delete from holdfast_outbox where false";

const ROUND_BYTES_MAX: usize = 8 << 20;
const PRUNE_ROWS_MAX: u64 = 1_000;

/// A connection to an outbox table.
#[derive(Debug)]
pub struct Outbox {
    connection: Connection,
    dialect: Dialect,
    /// Whether the column `options` is known to exist. See [`legacy`].
    has_options: AtomicBool,
}

/// A summary of the rows that are not published.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backlog {
    pub pending: u64,
    /// Number of pending rows that wait behind a refused row: one with the same order key, or their job's.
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

/// A change that an operator can make to rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// Makes refused rows pending again. A row whose job a later row has replaced counts as published instead.
    Retry,
    /// Deletes refused rows, and optionally pending ones.
    Drop { pending: bool },
    /// Makes recently published rows pending again, except those whose jobs later rows have replaced.
    Replay { since: Duration },
}

/// A filter that narrows a change to a queue, a job with its repeats and calls, or one row. The default selects all rows.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub struct Selection<'a> {
    pub queue: Option<&'a str>,
    pub job_id: Option<&'a str>,
}

/// The form in which a query returns text.
#[derive(Clone, Copy)]
enum Form {
    Text,
    /// The bytes as PostgreSQL stores them, which can be read even if conversion to UTF-8 fails.
    Bytes,
}

impl Form {
    fn expression(self, column: &str) -> String {
        match self {
            Self::Text => column.to_owned(),
            Self::Bytes => format!("convert_to({column}, getdatabaseencoding())"),
        }
    }
}

impl Outbox {
    /// Creates the table unless it exists, adds any missing columns, and advances a sequence that is behind.
    pub async fn init(database: &Database, notify: bool) -> Result<(), Error> {
        let schema = database.dialect().schema(notify)?;
        let outbox = Self::new(database.connect(true, None).await?, database.dialect());
        outbox.connection.script(schema).await?;
        outbox.add_options().await
    }

    const fn new(connection: Connection, dialect: Dialect) -> Self {
        Self {
            connection,
            dialect,
            has_options: AtomicBool::new(false),
        }
    }

    /// Checks that [`Self::init`] would succeed, without changing anything.
    pub async fn rehearse_init(database: &Database, notify: bool) -> Result<(), Error> {
        database.rehearse(database.dialect().schema(notify)?).await
    }

    /// Connects to the database. Fails if row security hides every row.
    pub async fn open(database: &Database) -> Result<Self, Error> {
        let outbox = Self::connect(database, None).await?;
        outbox.check_row_security(&[Command::Select]).await?;
        Ok(outbox)
    }

    /// Returns a warning if row security may hide some rows, or block `change` for some rows. Fails if every row is
    /// affected.
    pub async fn hidden_rows(&self, change: Option<Change>) -> Result<Option<String>, Error> {
        let commands: &[Command] = match change {
            None => &[Command::Select],
            Some(Change::Retry | Change::Replay { .. }) => &[Command::Select, Command::Update],
            Some(Change::Drop { .. }) => &[Command::Select, Command::Delete],
        };
        self.check_row_security(commands).await
    }

    pub(crate) async fn check_row_security(&self, commands: &[Command]) -> Result<Option<String>, Error> {
        row_security::check(&self.connection, commands).await
    }

    /// Compares the sequence of the column `id` with the table.
    pub async fn check_sequence(&self) -> Result<Option<SequenceProblem>, Error> {
        sequence::check(&self.connection).await
    }

    /// Fails unless a dispatcher can read, mark and delete rows.
    pub(crate) async fn check_access(&self) -> Result<(), Error> {
        self.find_options().await?;
        let read = format!(
            "select {} from holdfast_outbox where false",
            self.row_columns(Form::Text)
        );
        self.connection.cells(&read, &[]).await?;

        self.check_row_security(&[Command::Select, Command::Update, Command::Delete])
            .await?;
        self.try_writing(EMPTY_CHANGES)
            .await
            .map_err(|error| match error {
                Error::Denied(text) if !text.contains("; ") => Error::Denied(format!(
                    "{text}; grant select, update and delete on holdfast_outbox"
                )),
                Error::Denied(_)
                | Error::Invalid(_)
                | Error::NoTable
                | Error::Unavailable(_)
                | Error::Failed(_) => error,
            })
    }

    /// Checks that the database would allow a change, without changing anything.
    pub async fn rehearse(&self, change: Change) -> Result<(), Error> {
        self.try_writing(&format!("{} where false", action(change))).await
    }

    async fn try_writing(&self, statements: &str) -> Result<(), Error> {
        match &self.connection {
            Connection::Postgres(postgres) => {
                postgres.script(&format!("begin; {statements}; rollback")).await
            }
            Connection::Sqlite(sqlite) => sqlite.try_writing(statements).await,
        }
    }

    pub(crate) async fn connect(database: &Database, wake: Option<Arc<Notify>>) -> Result<Self, Error> {
        let dialect = database.dialect();
        dialect.check_notify(wake.is_some())?;
        let connection = database.connect(false, wake).await?;
        Ok(Self::new(connection, dialect))
    }

    /// Counts the rows that are not published.
    pub async fn backlog(&self) -> Result<Backlog, Error> {
        let count = "select count(*) from holdfast_outbox o where";
        let is_call = is_call();
        let job_is_refused = self.of_the_jobs_row(REFUSED);
        let sql = format!(
            "select ({count} {PENDING}),
                ({count} {PENDING} and {HELD_BACK})
                    + ({count} {PENDING} and {is_call} and {job_is_refused} and not {HELD_BACK}),
                ({count} {REFUSED})"
        );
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
        self.entries(&format!("{REFUSED} order by o.queue, id")).await
    }

    /// Counts the rows that a change would affect.
    pub async fn count(&self, change: Change, rows: Selection<'_>) -> Result<u64, Error> {
        let affected = self.affected_by(change).await?;
        let sql = format!("select count(*) from holdfast_outbox where {affected}");
        let (count,) = self.one(&sql, &[rows.queue, rows.job_id]).await?;
        Ok(count)
    }

    /// Makes a change, and returns the number of rows affected.
    pub async fn apply(&self, change: Change, rows: Selection<'_>) -> Result<u64, Error> {
        let affected = self.affected_by(change).await?;
        let parameters = [rows.queue, rows.job_id];

        let mut skipped = 0;
        if change == Change::Retry {
            let is_replaced = self.is_replaced().await?;
            let sql = format!("{} where {affected} and {is_replaced}", self.publishing());
            skipped = self.connection.execute(&sql, &parameters).await?;
        }

        let sql = format!("{} where {affected}", action(change));
        Ok(skipped + self.connection.execute(&sql, &parameters).await?)
    }

    /// Begins a dispatch round, which [`Self::commit`] ends. On PostgreSQL, returns false if another dispatcher holds
    /// the lock. On SQLite, always returns true.
    pub(crate) async fn begin(&self) -> Result<bool, Error> {
        // SQLite uses no transaction here, because one would block the application's writes during each call to the
        // server.
        if self.dialect == Dialect::Sqlite {
            return Ok(true);
        }
        // The timeouts free the lock if this process hangs.
        let begin = "begin isolation level read committed;
            set local idle_in_transaction_session_timeout = '15s'; set local statement_timeout = '30s';
            set local tcp_user_timeout = '15s'";
        self.connection.script(begin).await?;
        let (has_lock,) = self.one(LOCK, &[]).await?;
        Ok(has_lock)
    }

    pub(crate) async fn commit(&self) -> Result<(), Error> {
        match self.dialect {
            Dialect::Postgres => self.connection.script("commit").await,
            Dialect::Sqlite => Ok(()),
        }
    }

    /// Returns the next rows to publish, leaving out the `paused` queues and scopes of delayed calls. It runs inside a
    /// round.
    async fn pending(&self, paused: &[&str]) -> Result<Vec<Row>, Error> {
        let paused = Value::from(paused).to_string();
        let mut rows = self.read_pending(&paused).await?;

        // The check follows the read, because a job's later calls must not overtake a call that was refused meanwhile.
        if self.reclaim_calls().await? {
            rows = self.read_pending(&paused).await?;
        }

        // The `options` column may be added at any time, so check for it after the read, and read again if it has
        // appeared.
        if self.has_options.load(Ordering::Relaxed) || rows.is_empty() || !self.find_options().await? {
            return Ok(rows);
        }
        self.read_pending(&paused).await
    }

    /// Returns a condition on the call `o`: whether its job has a row that meets `condition`.
    fn of_the_jobs_row(&self, condition: &str) -> String {
        // PostgreSQL may answer `exists` by hashing the whole table. A scalar subquery always uses the unique index.
        let job_id = self.dialect.first_segment("o.job_id");
        format!(
            "coalesce((select {condition} from holdfast_outbox j where j.queue = o.queue and j.job_id = {job_id} limit 1), false)"
        )
    }

    /// Returns a condition on the row `o`: whether it is a call that waits for its job's row, or whose scope is in the
    /// list in `$1`.
    fn is_waiting_call(&self) -> String {
        let list = self.dialect.list();
        let job_id = self.dialect.first_segment("o.job_id");
        let job = format!("o.queue || '/' || {job_id}");
        format!(
            "case when {} then {} or {job} in ({list})
                or (substr(o.job_id, length({job_id}) + 1, 7) = '/inbox/' and {job} || '/inbox' in ({list}))
            else false end",
            is_call(),
            self.of_the_jobs_row("published_at is null")
        )
    }

    async fn read_pending(&self, paused: &str) -> Result<Vec<Row>, Error> {
        let list = self.dialect.list();
        let is_waiting_call = self.is_waiting_call();
        let query = |form| {
            format!(
                "with head as (
                    select id, octet_length(payload) as bytes from holdfast_outbox o
                    where {PENDING} and cast(queue as text) not in ({list}) and not {HELD_BACK}
                        and not {is_waiting_call}
                    order by id limit {BATCH_JOBS_MAX}
                ), sized as (select id, sum(bytes) over (order by id) - bytes as bytes_before from head)
                select {} from sized join holdfast_outbox using (id)
                where coalesce(bytes_before, 0) < {ROUND_BYTES_MAX} order by id",
                self.row_columns(form)
            )
        };

        if let Some(rows) = self.convertible_rows(&query(Form::Text), &[Some(paused)]).await? {
            return Ok(rows);
        }

        // Some row cannot be converted to UTF-8. Only PostgreSQL knows which, so read the rows one at a time.
        let mut rows = Vec::new();
        let columns = self.row_columns(Form::Text);
        for stored in self
            .connection
            .cells(&query(Form::Bytes), &[Some(paused)])
            .await?
        {
            let mut row = Row::read(stored)?;
            let alone = format!("select {columns} from holdfast_outbox where id = {}", row.id);
            match self.convertible_rows(&alone, &[]).await? {
                Some(converted) => rows.extend(converted),
                None => {
                    row.defect
                        .get_or_insert_with(|| "The row cannot be converted to UTF-8.".to_owned());
                    rows.push(row);
                }
            }
        }
        Ok(rows)
    }

    /// Reads rows. Returns `None` if some text cannot be converted to UTF-8, without aborting the round's transaction.
    async fn convertible_rows(
        &self,
        sql: &str,
        parameters: &[Option<&str>],
    ) -> Result<Option<Vec<Row>>, Error> {
        let cells = if self.connection.converts_text() {
            self.connection.script("savepoint reading").await?;
            let cells = self.connection.cells_if_convertible(sql, parameters).await?;
            self.connection
                .script("rollback to reading; release reading")
                .await?;
            cells
        } else {
            Some(self.connection.cells(sql, parameters).await?)
        };
        cells
            .map(|cells| cells.into_iter().map(Row::read).collect())
            .transpose()
    }

    fn row_columns(&self, form: Form) -> String {
        let [run_at, created_at] = ["run_at", "created_at"].map(|column| self.dialect.rfc3339(column));
        let [queue, job_id, kind, payload, order_key] =
            ["queue", "job_id", "kind", "coalesce(payload, '')", "order_key"]
                .map(|column| form.expression(column));

        // Options that are too large are read as empty text, which is later rejected as invalid JSON.
        let options = form.expression(&if self.has_options.load(Ordering::Relaxed) {
            format!(
                "case when octet_length(cast(options as text)) > {OPTIONS_BYTES_MAX} then '' else cast(options as text) end"
            )
        } else {
            "cast(null as text)".to_owned()
        });

        format!(
            "id, {queue}, {job_id}, {kind}, payload_version,
            case when coalesce(octet_length(payload), 0) <= {STORED_BYTES_MAX} then {payload} end,
            {order_key}, {run_at}, {created_at}, {options}"
        )
    }

    pub(crate) async fn mark_published(&self, ids: &[i64]) -> Result<u64, Error> {
        if ids.is_empty() {
            return Ok(0);
        }
        let ids = joined(ids);
        let sql = format!(
            "{} where id in ({ids}) and published_at is null",
            self.publishing()
        );
        self.connection.execute(&sql, &[]).await
    }

    /// Returns a statement that marks rows as published, without its condition.
    fn publishing(&self) -> String {
        let now = self.dialect.now();
        format!("update holdfast_outbox set published_at = {now}, refused_at = null, refusal = null")
    }

    /// Fails if any of these rows is still pending after being marked. Such a row would be published again forever.
    pub(crate) async fn check_marked(&self, ids: &[i64]) -> Result<(), Error> {
        let sql = format!(
            "select count(*) from holdfast_outbox where id in ({}) and {PENDING}",
            joined(ids)
        );
        match self.one(&sql, &[]).await? {
            (0_u64,) => Ok(()),
            (rows,) => Err(Error::Denied(format!(
                "row security or a trigger on holdfast_outbox keeps {rows} of its rows from being updated"
            ))),
        }
    }

    pub(crate) async fn mark_refused(&self, id: i64, refusal: &str) -> Result<u64, Error> {
        // The server's message may contain characters that the database's encoding lacks.
        let refusal = refusal.replace(|c: char| self.connection.converts_text() && !c.is_ascii(), "?");
        let now = self.dialect.now();
        let sql = format!(
            "update holdfast_outbox set refused_at = {now}, refusal = $1 where id = {id} and {PENDING}"
        );
        self.connection.execute(&sql, &[Some(&refusal)]).await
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
        Ok(count > 0 && self.connection.execute(&format!("delete {expired}"), &[]).await? > 0)
    }

    async fn affected_by(&self, change: Change) -> Result<String, Error> {
        let state = match change {
            Change::Retry | Change::Drop { pending: false } => REFUSED.to_owned(),
            Change::Drop { pending: true } => "published_at is null".to_owned(),
            Change::Replay { since } => {
                let is_replaced = self.is_replaced().await?;
                format!(
                    "published_at >= {} and not {is_replaced}",
                    self.dialect.ago(since)
                )
            }
        };

        let is_its_call = format!("{} and {} = $2", is_call(), self.dialect.first_segment("job_id"));
        let is_its_repeat = format!(
            "substr(job_id, 1, length($2) + {}) = $2 || '{AGAIN}'",
            AGAIN.len()
        );
        Ok(format!(
            "{state} and ($1 is null or queue = $1) and ($2 is null or job_id = $2 or {is_its_repeat} or ({is_its_call}))"
        ))
    }

    async fn entries(&self, clause: &str) -> Result<Vec<Entry>, Error> {
        let age = self.dialect.age();
        let query = |form: Form| {
            let names = [
                "coalesce(cast(queue as text), '')",
                "coalesce(cast(job_id as text), '')",
            ];
            let [queue, job_id] = names.map(|column| form.expression(column));
            let [order_key, refusal] =
                ["cast(order_key as text)", "refusal"].map(|column| form.expression(column));
            format!(
                "select {queue}, {job_id}, {order_key}, {age}, {refusal} from holdfast_outbox o where {clause}"
            )
        };

        match self
            .connection
            .cells_if_convertible(&query(Form::Text), &[])
            .await?
        {
            Some(rows) => rows.into_iter().map(Cells::parse).collect(),
            None => self.connection.query(&query(Form::Bytes), &[]).await,
        }
    }

    async fn one<T: DeserializeOwned>(&self, sql: &str, parameters: &[Option<&str>]) -> Result<T, Error> {
        let row = self.connection.query(sql, parameters).await?.pop();
        row.ok_or_else(|| Error::Failed("a query returned no row".to_owned()))
    }
}

fn is_call() -> String {
    format!("cast(kind as text) = '{}'", call::KIND)
}

const fn action(change: Change) -> &'static str {
    match change {
        Change::Retry => "update holdfast_outbox set refused_at = null, refusal = null",
        Change::Drop { .. } => "delete from holdfast_outbox",
        Change::Replay { .. } => "update holdfast_outbox set published_at = null",
    }
}

fn joined(ids: &[i64]) -> String {
    ids.iter().map(i64::to_string).collect::<Vec<_>>().join(",")
}
