//! A connection to SQLite. Every call runs on a blocking thread.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rusqlite::types::ValueRef;
use rusqlite::{Connection, ErrorCode, OpenFlags, Row, params_from_iter};
use rustix::fs::{Access, access};
use serde_json::Value;

use crate::cells::Cells;
use crate::error::Error;
use crate::sqlite_file::SqliteFile;

/// Maximum time that a statement waits for the application's write transaction.
const BUSY_LIMIT: Duration = Duration::from_secs(5);
/// A statement that changes a page, for test transactions that are rolled back. Only a changed page makes SQLite create
/// its journal, which needs a writable directory.
const CHANGE_A_PAGE: &str = "pragma user_version = 0;";

#[derive(Debug)]
pub(crate) struct Sqlite(Arc<Mutex<Connection>>);

impl Sqlite {
    pub(crate) async fn open(file: SqliteFile, create: bool) -> Result<Self, Error> {
        let mut flags = OpenFlags::default();
        let path = file.path();
        // SQLite rejects a URI whose mode requests more access than the flags allow.
        let may_create = create || (file.has("mode=rwc") && path.exists());

        if file.has("mode=rwc") && !may_create {
            return Err(Error::Unavailable(format!(
                "unable to open database file: {}",
                path.display()
            )));
        }
        flags.set(OpenFlags::SQLITE_OPEN_CREATE, may_create);

        let name = file.name().to_owned();
        let opened = blocking(move || {
            let connection = Connection::open_with_flags(name, flags)?;
            connection.busy_timeout(BUSY_LIMIT)?;
            Ok(Self(Arc::new(Mutex::new(connection))))
        });

        let shown = |text: String| text.replace(file.name(), &path.to_string_lossy());
        opened.await.map_err(|error| match error {
            Error::Unavailable(text) => Error::Unavailable(shown(text)),
            Error::Denied(text) => Error::Denied(shown(text)),
            Error::Failed(text) | Error::Invalid(text) => Error::Invalid(shown(text)),
            Error::NoTable => Error::NoTable,
        })
    }

    /// Runs the schema's statements in a transaction that is rolled back. If the file is missing, only checks that the
    /// file could be created.
    pub(crate) async fn rehearse(file: SqliteFile, schema: &'static str) -> Result<(), Error> {
        let path = file.path();
        let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
        let may_create = !file.has("mode=ro") && !file.has("mode=rw");
        if may_create
            && !path.exists()
            && access(directory.unwrap_or(Path::new(".")), Access::WRITE_OK).is_ok()
        {
            return Ok(());
        }

        // The journal mode cannot change inside a transaction.
        let statements: Vec<_> = schema
            .lines()
            .filter(|line| !line.starts_with("pragma"))
            .collect();
        let statements = statements.join("\n");

        let sqlite = Self::open(file, false).await?;
        sqlite
            .with(move |connection| {
                let mode: String = connection.query_row("pragma journal_mode", [], |row| row.get(0))?;
                let mode_change = if mode == "wal" { "" } else { CHANGE_A_PAGE };
                connection.execute_batch(&format!("begin; {statements} {mode_change} rollback"))
            })
            .await
    }

    /// Runs statements in a transaction that is rolled back, to see whether the database can be written.
    pub(crate) async fn try_writing(&self, statements: &str) -> Result<(), Error> {
        let sql = format!("begin immediate; {statements}; {CHANGE_A_PAGE} rollback");
        self.with(move |connection| match connection.execute_batch(&sql) {
            // A busy database passes the check, because SQLite reports a read-only database before it tries to take a
            // lock.
            Err(error)
                if error.sqlite_error_code() == Some(ErrorCode::DatabaseBusy)
                    && connection.is_autocommit() =>
            {
                Ok(())
            }
            result => result,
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

    pub(crate) async fn query(&self, sql: &str, parameters: &[Option<&str>]) -> Result<Vec<Cells>, Error> {
        let (sql, parameters) = statement(sql, parameters);
        self.with(move |connection| {
            let mut statement = connection.prepare(&sql)?;
            let columns = statement.column_count();
            let rows = statement.query_map(params_from_iter(parameters), |row| cells(row, columns))?;
            rows.collect()
        })
        .await
    }

    async fn with<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> Result<T, Error> {
        let connection = Arc::clone(&self.0);
        blocking(move || work(&connection.lock())).await
    }
}

/// Rewrites `$N` placeholders to `?N`, and copies the parameters. SQLite would treat `$2` as a name, numbered by first
/// appearance.
fn statement(sql: &str, parameters: &[Option<&str>]) -> (String, Vec<Option<String>>) {
    let parameters = parameters.iter().map(|text| text.map(str::to_owned));
    (sql.replace('$', "?"), parameters.collect())
}

fn cells(row: &Row<'_>, columns: usize) -> rusqlite::Result<Cells> {
    let mut cells = Cells::default();
    for column in 0..columns {
        match row.get_ref(column)? {
            ValueRef::Null => cells.push(Value::Null),
            ValueRef::Integer(number) => cells.push(number),
            ValueRef::Real(number) => cells.push(number),
            ValueRef::Text(bytes) | ValueRef::Blob(bytes) => cells.push_text(bytes),
        }
    }
    Ok(cells)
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
        Some(ErrorCode::DatabaseBusy | ErrorCode::DatabaseLocked | ErrorCode::CannotOpen) => {
            Error::Unavailable(text)
        }
        Some(ErrorCode::ReadOnly | ErrorCode::PermissionDenied) => Error::Denied(format!(
            "{text}; check the permissions of the file and its directory, and leave out mode=ro and immutable=1"
        )),
        Some(ErrorCode::NotADatabase) => {
            Error::Failed(format!("{text}; name a SQLite file that is not encrypted"))
        }
        _ if text.starts_with("no such table") => Error::NoTable,
        _ => Error::Failed(text),
    }
}
