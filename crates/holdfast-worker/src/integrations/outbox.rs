//! Adds a job, or a [`Call`] for a job, to the table `holdfast_outbox` inside the application's own transaction.
//! `holdfast outbox run` then publishes the row.
//!
//! The guide is `docs/guides/outbox.md`.

use jiff::Timestamp;
use jiff::civil::DateTime;
use job_core::options::{InvalidOption, Options, RUN_AT, outbox_row};
use serde_json::{Value, json};
use types::{QueueName, WallTime};

pub use super::outbox_call::Call;
pub use super::outbox_insert::EnqueueError;
use super::outbox_insert::Insert;
use crate::client::trace;
use crate::values::error::Error;
use crate::values::new_job::{NewJob, without_nulls};

const INSERT: &str =
    "insert into holdfast_outbox (queue, job_id, kind, payload, order_key, payload_version, run_at";
const INSERT_CALL: &str = "insert into holdfast_outbox (queue, job_id, kind, payload)";

/// Adds a job to the outbox in PostgreSQL, without committing. Returns false if the table already has a row with this
/// queue and id.
///
/// If that row has another kind, version or payload, the error's code is `job_conflict`, and the transaction stays usable.
/// If the role cannot read the row, the job is stored for the server to compare.
#[cfg(feature = "postgres")]
pub async fn enqueue_postgres(
    transaction: &impl tokio_postgres::GenericClient,
    queue: &str,
    job: &NewJob,
) -> Result<bool, EnqueueError<tokio_postgres::Error>> {
    let values = "$1, $2, $3, $4, $5, $6::integer,
        coalesce($7::timestamptz, clock_timestamp() + $8::bigint * interval '1 second')";
    let (sql, values) = statement(values, "$9", queue, job).map_err(EnqueueError::Job)?;
    Insert::for_job(sql, values, job)
        .run_on_postgres(transaction)
        .await
}

/// Adds a signal, message or cancel to the outbox in PostgreSQL, without committing. Returns false if the table already
/// has this call with the same [id](Call::id). Another value is a conflict, as in [`enqueue_postgres`].
#[cfg(feature = "postgres")]
pub async fn enqueue_call_postgres(
    transaction: &impl tokio_postgres::GenericClient,
    queue: &str,
    call: &Call,
) -> Result<bool, EnqueueError<tokio_postgres::Error>> {
    let values = call.row(queue).map_err(EnqueueError::Job)?;
    let sql = format!("{INSERT_CALL} values ($1, $2, $3, $4) on conflict do nothing");
    Insert::for_call(sql, values).run_on_postgres(transaction).await
}

/// Adds a job to the outbox in SQLite, without committing. Returns false if the table already has a row with this queue
/// and id.
///
/// If that row has another kind, version or payload, the error's code is `job_conflict`, and the transaction stays usable.
#[cfg(feature = "sqlite")]
pub fn enqueue_sqlite(
    transaction: &rusqlite::Connection,
    queue: &str,
    job: &NewJob,
) -> Result<bool, EnqueueError<rusqlite::Error>> {
    let values = "?1, ?2, ?3, ?4, ?5, cast(?6 as integer),
        coalesce(?7, strftime('%Y-%m-%dT%H:%M:%fZ', 'now', '+' || ?8 || ' seconds'))";
    let (sql, values) = statement(values, "?9", queue, job).map_err(EnqueueError::Job)?;
    Insert::for_job(sql, values, job).run_on_sqlite(transaction)
}

/// Adds a signal, message or cancel to the outbox in SQLite, without committing. Returns false if the table already has
/// this call with the same [id](Call::id). Another value is a conflict, as in [`enqueue_sqlite`].
#[cfg(feature = "sqlite")]
pub fn enqueue_call_sqlite(
    transaction: &rusqlite::Connection,
    queue: &str,
    call: &Call,
) -> Result<bool, EnqueueError<rusqlite::Error>> {
    let values = call.row(queue).map_err(EnqueueError::Job)?;
    let sql = format!("{INSERT_CALL} values (?1, ?2, ?3, ?4) on conflict do nothing");
    Insert::for_call(sql, values).run_on_sqlite(transaction)
}

/// Returns the insert statement and its parameters. The column `options` is named only if the job needs it, because
/// older tables lack that column.
fn statement(
    values: &str,
    options_value: &str,
    queue: &str,
    job: &NewJob,
) -> Result<(String, Vec<Option<String>>), Error> {
    if job.kind.is_none() || (job.run_at.is_some() && job.delay_seconds.is_some()) {
        let text = "a job in the outbox needs a kind, and takes either run_at or a delay";
        return Err(Error::Setup(text.to_owned()));
    }

    let name: QueueName = queue
        .parse()
        .map_err(|error| Error::Setup(format!("queue {queue:?} is not valid: {error}")))?;

    let mut job = job.clone();
    trace::inject_current(&mut job);
    let fields = job.encode()?;

    let mut options = json!({});
    for option in outbox_row::option_names().filter(|option| !name.is_fifo() || *option != "group") {
        options[option] = fields[option].clone();
    }
    let options: Value = without_nulls(options);
    check(&name, &job, &options).map_err(|invalid| Error::Setup(described(&invalid)))?;

    let order_key = job.group.take_if(|_| name.is_fifo());
    let mut parameters = vec![
        Some(queue.to_owned()),
        Some(job.id),
        job.kind,
        Some(job.body),
        order_key,
        Some(job.payload_version.unwrap_or(1).to_string()),
        job.run_at,
        job.delay_seconds
            .filter(|seconds| *seconds > 0)
            .map(|seconds| seconds.to_string()),
    ];

    let mut sql = format!("{INSERT}) values ({values})");
    if options != json!({}) {
        sql = format!("{INSERT}, options) values ({values}, {options_value})");
        parameters.push(Some(options.to_string()));
    }
    Ok((sql + " on conflict do nothing", parameters))
}

/// Rejects a job that the server would reject. The server sees the job only after the transaction has committed, when
/// the caller can no longer get the error.
fn check(queue: &QueueName, job: &NewJob, column: &Value) -> Result<(), InvalidOption> {
    let run_at = job.run_at.as_deref();
    let run_at = run_at.map(|text| wall_time(text).ok_or_else(|| RUN_AT.refusal()));

    let options = Options {
        id: &job.id,
        kind: job.kind.as_deref(),
        max_attempts: job.max_attempts,
        run_at: run_at.transpose()?,
        delay_seconds: job.delay_seconds,
        timeout_seconds: job.timeout_seconds,
        backoff: job.backoff.map(Into::into),
        unique_key: job.unique_key.as_deref(),
        unique_until: column["unique_until"].as_str(),
        replace: job.replace.then_some(true),
        expires_seconds: job.expires_seconds,
        metadata: Some(&job.metadata),
        // On a FIFO queue, the dispatcher uses the job id as the group of a row that has no group.
        group: job.group.as_deref().or(queue.is_fifo().then_some(&job.id)),
    };
    let now = WallTime::from_millis(Timestamp::now().as_millisecond().unsigned_abs());
    options.check(queue, now)?;

    let version = job.payload_version.unwrap_or(1);
    outbox_row::check(&options, &job.body, version, column.to_string().len())
}

/// Parses a time as leniently as the databases do. RFC 3339 is tried first, then a time without an offset as UTC, and
/// then only the leading date.
fn wall_time(text: &str) -> Option<WallTime> {
    let utc = |text: &str| {
        jiff::tz::Offset::UTC
            .to_timestamp(text.parse::<DateTime>().ok()?)
            .ok()
    };
    let time = text
        .parse()
        .ok()
        .or_else(|| utc(text))
        .or_else(|| utc(text.get(..10)?))?;
    Some(WallTime::from_millis(time.as_millisecond().try_into().ok()?))
}

/// Returns the server's error message, prefixed with the field's name unless the message starts with that name.
fn described(InvalidOption { field, sentence }: &InvalidOption) -> String {
    if sentence.starts_with(field) {
        sentence.clone()
    } else {
        format!("{field}: {sentence}")
    }
}
