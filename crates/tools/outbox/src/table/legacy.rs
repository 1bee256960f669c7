//! Tables that earlier releases left: without the column `options`, or with calls that a dispatcher took for jobs.

use std::sync::atomic::Ordering;

use super::{Change, Outbox, action, is_call};
use crate::error::Error;

/// The condition for a call that a dispatcher without calls took for an invalid job. This version never gives a call
/// that code: see [`crate::call::INVALID`].
const MISTAKEN_FOR_A_JOB: &str = "refused_at is not null and refusal like 'invalid:%'";

impl Outbox {
    /// Checks whether the table has the column `options`, and caches the result.
    pub(super) async fn find_options(&self) -> Result<bool, Error> {
        let (columns,): (u64,) = self.one(self.dialect.options_columns(), &[]).await?;
        self.has_options.store(columns > 0, Ordering::Relaxed);
        Ok(columns > 0)
    }

    /// Adds the column `options` unless the table has it.
    pub(super) async fn add_options(&self) -> Result<(), Error> {
        // SQLite has no `add column if not exists`. Check first, and again after a failure in case another process
        // added the column.
        let add = "alter table holdfast_outbox add column options text";
        if !self.find_options().await?
            && let Err(error) = self.connection.script(add).await
            && !self.find_options().await?
        {
            return Err(error);
        }
        Ok(())
    }

    /// Makes the calls pending again that were refused as invalid jobs. Returns whether there were any.
    pub(super) async fn reclaim_calls(&self) -> Result<bool, Error> {
        let mistaken = format!("where {MISTAKEN_FOR_A_JOB} and {}", is_call());

        // In SQLite, even an update that finds nothing takes the write lock.
        let count = format!("select count(*) from holdfast_outbox {mistaken}");
        let (count,): (u64,) = self.one(&count, &[]).await?;
        let retry = format!("{} {mistaken}", action(Change::Retry));
        Ok(count > 0 && self.connection.execute(&retry, &[]).await? > 0)
    }
}
