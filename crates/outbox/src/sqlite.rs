//! A connection to SQLite. Every call runs on a blocking thread.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rusqlite::types::ValueRef;
use rusqlite::{Connection, ErrorCode, OpenFlags, params_from_iter};
use serde_json::Value;

use crate::error::Error;

/// How long a statement waits for the application's write transaction.
const BUSY_LIMIT: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(crate) struct Sqlite(Arc<Mutex<Connection>>);

impl Sqlite {
    pub(crate) async fn open(path: PathBuf, create: bool) -> Result<Self, Error> {
        let mut flags = OpenFlags::default();
        flags.set(OpenFlags::SQLITE_OPEN_CREATE, create);
        blocking(move || {
            let connection = Connection::open_with_flags(path, flags)?;
            connection.busy_timeout(BUSY_LIMIT)?;
            Ok(Self(Arc::new(Mutex::new(connection))))
        })
        .await
    }

    pub(crate) async fn script(&self, sql: &'static str) -> Result<(), Error> {
        self.with(|connection| connection.execute_batch(sql)).await
    }

    pub(crate) async fn execute(&self, sql: &str, parameters: &[Option<&str>]) -> Result<u64, Error> {
        let (sql, parameters) = statement(sql, parameters);
        self.with(move |connection| Ok(connection.execute(&sql, params_from_iter(parameters))? as u64))
            .await
    }

    pub(crate) async fn query(&self, sql: &str, parameters: &[Option<&str>]) -> Result<Value, Error> {
        let (sql, parameters) = statement(sql, parameters);
        self.with(move |connection| {
            let mut statement = connection.prepare(&sql)?;
            let columns = statement.column_count();
            let rows = statement.query_map(params_from_iter(parameters), |row| {
                (0..columns)
                    .map(|column| row.get_ref(column).map(cell))
                    .collect::<Result<Value, _>>()
            })?;
            rows.collect()
        })
        .await
    }

    async fn with<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> Result<T, Error> {
        let connection = Arc::clone(&self.0);
        blocking(move || work(&connection.lock().unwrap_or_else(PoisonError::into_inner))).await
    }
}

/// SQLite would treat `$2` as a name, and number it by its first appearance.
fn statement(sql: &str, parameters: &[Option<&str>]) -> (String, Vec<Option<String>>) {
    let parameters = parameters.iter().map(|text| text.map(str::to_owned));
    (sql.replace('$', "?"), parameters.collect())
}

fn cell(value: ValueRef<'_>) -> Value {
    match value {
        ValueRef::Null => Value::Null,
        ValueRef::Integer(number) => number.into(),
        ValueRef::Real(number) => number.into(),
        // Invalid UTF-8 is read as empty, which gets the row refused. An error would hold up all other rows.
        ValueRef::Text(bytes) | ValueRef::Blob(bytes) => str::from_utf8(bytes).unwrap_or_default().into(),
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> rusqlite::Result<T> + Send + 'static,
) -> Result<T, Error> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|error| Error::Failed(error.to_string()))?
        .map_err(|error| classify(&error))
}

fn classify(error: &rusqlite::Error) -> Error {
    let text = error.to_string();
    match error.sqlite_error_code() {
        Some(ErrorCode::DatabaseBusy | ErrorCode::CannotOpen) => Error::Unavailable(text),
        Some(ErrorCode::ReadOnly | ErrorCode::PermissionDenied) => Error::Denied(text),
        _ if text.starts_with("no such table") => Error::NoTable,
        _ => Error::Failed(text),
    }
}
