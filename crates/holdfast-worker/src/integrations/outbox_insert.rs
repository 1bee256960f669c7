//! Inserts a row into the outbox table, so that the row is stored, is a true repeat, or fails.
//!
//! The table has one row for each queue and id. If the id is taken, the earlier row is compared with the new one. If that
//! does not settle the case, the new row is stored under its id with a suffix, and the server compares the two.

use client::jobs::Refusal;
use serde_json::Value;

use crate::values::error::Error;
use crate::values::new_job::{NewJob, random_id};

/// The reason that a job or a call was not added to the outbox.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum EnqueueError<E> {
    /// The job or call is not valid, or conflicts with a row of the table.
    #[error(transparent)]
    Job(Error),
    /// The insert failed.
    #[error(transparent)]
    Database(E),
}

/// A query for the kind, version and payload of a row, without its condition.
const EARLIER: &str = "select kind || ' ' || payload_version || ' ' || payload from holdfast_outbox";
/// The separator after which the dispatcher ignores the rest of an id.
const AGAIN: &str = " again:";

/// An insert that does nothing if a unique index already has its row.
pub(super) struct Insert {
    sql: String,
    /// The parameters, which begin with the queue, the id, the kind and the payload.
    values: Vec<Option<String>>,
    payload_version: u32,
    replaces: bool,
}

impl Insert {
    pub(super) fn for_job(sql: String, values: Vec<Option<String>>, job: &NewJob) -> Self {
        Self {
            sql,
            values,
            payload_version: job.payload_version.unwrap_or(1),
            replaces: job.replace,
        }
    }

    pub(super) fn for_call(sql: String, values: [String; 4]) -> Self {
        Self {
            sql,
            values: values.map(Some).into(),
            payload_version: 1,
            replaces: false,
        }
    }

    /// Returns whether the row's id was new.
    #[cfg(feature = "postgres")]
    pub(super) async fn run_on_postgres(
        mut self,
        transaction: &impl tokio_postgres::GenericClient,
    ) -> Result<bool, EnqueueError<tokio_postgres::Error>> {
        // Naming the conflict's columns would need the privilege `select`. Without them, a clash of `id` is ignored too.
        let insert = format!("{} returning 1", self.sql);
        if first_row(transaction, &insert, &self.values).await?.is_some() {
            return Ok(true);
        }

        // A query that is not allowed would abort the caller's transaction.
        let may_read = "select 1 where has_table_privilege('holdfast_outbox', 'select')";
        if first_row(transaction, may_read, &[]).await?.is_some() {
            let query = format!("{EARLIER} where queue = $1 and job_id = $2");
            if let Some(row) = first_row(transaction, &query, &self.values[..2]).await?
                && self.repeats(row.get(0)).map_err(EnqueueError::Job)?
            {
                return Ok(false);
            }
        }

        self.add_suffix();
        if first_row(transaction, &insert, &self.values).await?.is_some() {
            return Ok(false);
        }
        let text = "the outbox did not store the row, because the sequence of its ids is behind (try: holdfast outbox init)";
        Err(EnqueueError::Job(Error::Setup(text.to_owned())))
    }

    /// Returns whether the row's id was new.
    #[cfg(feature = "sqlite")]
    pub(super) fn run_on_sqlite(
        mut self,
        transaction: &rusqlite::Connection,
    ) -> Result<bool, EnqueueError<rusqlite::Error>> {
        use rusqlite::{OptionalExtension, params_from_iter};

        let rows = transaction.execute(&self.sql, params_from_iter(&self.values));
        if rows.map_err(EnqueueError::Database)? == 1 {
            return Ok(true);
        }

        let query = format!("{EARLIER} where queue = ?1 and job_id = ?2");
        let earlier = transaction.query_row(&query, params_from_iter(&self.values[..2]), |row| {
            row.get::<_, String>(0)
        });
        if let Some(earlier) = earlier.optional().map_err(EnqueueError::Database)?
            && self.repeats(&earlier).map_err(EnqueueError::Job)?
        {
            return Ok(false);
        }

        self.add_suffix();
        let rows = transaction.execute(&self.sql, params_from_iter(&self.values));
        rows.map(|_| false).map_err(EnqueueError::Database)
    }

    /// Compares the new row with the result of [`EARLIER`]. Returns false if only the server can tell a repeat from a
    /// conflict or a replacement.
    fn repeats(&self, earlier: &str) -> Result<bool, Error> {
        let [queue, id, kind, payload] =
            [0, 1, 2, 3].map(|at| self.values[at].as_deref().unwrap_or_default());
        if self.replaces && earlier.starts_with(&format!("{kind} ")) {
            return Ok(false);
        }

        if let Some(earlier) = earlier.strip_prefix(&format!("{kind} {} ", self.payload_version)) {
            if earlier == payload {
                return Ok(true);
            }
            // Parsing rounds numbers, which the server compares as they are written.
            let [earlier, payload] = [earlier, payload].map(|text| serde_json::from_str::<Value>(text).ok());
            if earlier.is_some() && earlier == payload {
                return Ok(false);
            }
        }

        Err(Error::Refused(Box::new(Refusal {
            code: "job_conflict".to_owned(),
            message: format!("The outbox already has {queue}/{id} with another kind, version or payload."),
            cause: "an id stands for one piece of work".to_owned(),
            hint: "give different work different ids".to_owned(),
            ..Refusal::default()
        })))
    }

    fn add_suffix(&mut self) {
        let id = self.values[1].get_or_insert_default();
        id.push_str(AGAIN);
        id.push_str(&random_id());
    }
}

#[cfg(feature = "postgres")]
async fn first_row(
    transaction: &impl tokio_postgres::GenericClient,
    sql: &str,
    values: &[Option<String>],
) -> Result<Option<tokio_postgres::Row>, EnqueueError<tokio_postgres::Error>> {
    use tokio_postgres::types::Type;

    let parameters: Vec<_> = values.iter().map(|value| (value as _, Type::TEXT)).collect();
    let rows = transaction.query_typed(sql, &parameters).await;
    Ok(rows.map_err(EnqueueError::Database)?.into_iter().next())
}
