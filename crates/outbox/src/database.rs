//! Where the database is, and one way to run statements on either kind.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use tokio::sync::Notify;

use crate::dialect::Dialect;
use crate::error::Error;
use crate::postgres::{self, Postgres};
use crate::sqlite::Sqlite;

/// A parsed database URL: `postgres://USER:PASSWORD@HOST/NAME` or `sqlite:PATH`.
#[derive(Clone)]
pub struct Database(Location);

#[derive(Clone)]
enum Location {
    Postgres(Box<postgres::Settings>),
    Sqlite(PathBuf),
}

impl Database {
    /// Returns its kind.
    pub const fn dialect(&self) -> Dialect {
        match self.0 {
            Location::Postgres(_) => Dialect::Postgres,
            Location::Sqlite(_) => Dialect::Sqlite,
        }
    }

    /// Connects. `create` allows a new SQLite file; `wake` is notified of new rows in PostgreSQL.
    pub(crate) async fn connect(&self, create: bool, wake: Option<Arc<Notify>>) -> Result<Connection, Error> {
        Ok(match &self.0 {
            Location::Postgres(settings) => Connection::Postgres(Postgres::connect(settings, wake).await?),
            Location::Sqlite(path) => Connection::Sqlite(Sqlite::open(path.clone(), create).await?),
        })
    }
}

impl FromStr for Database {
    type Err = Error;

    fn from_str(url: &str) -> Result<Self, Error> {
        let parts = url.split_once(':');
        match parts.map(|(scheme, rest)| (scheme, rest.strip_prefix("//").unwrap_or(rest))) {
            Some(("postgres" | "postgresql", _)) => Ok(Self(Location::Postgres(Box::new(url.parse()?)))),
            Some(("sqlite", path)) if !path.is_empty() => Ok(Self(Location::Sqlite(path.into()))),
            _ => Err(Error::Invalid(
                "the database must be postgres://USER@HOST/NAME or sqlite:PATH".to_owned(),
            )),
        }
    }
}

impl fmt::Debug for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Database({:?})", self.dialect())
    }
}

/// An open connection. Parameters are text, written `$1`, `$2` and so on.
#[derive(Debug)]
pub(crate) enum Connection {
    Postgres(Postgres),
    Sqlite(Sqlite),
}

impl Connection {
    pub(crate) async fn script(&self, sql: &'static str) -> Result<(), Error> {
        match self {
            Self::Postgres(postgres) => postgres.script(sql).await,
            Self::Sqlite(sqlite) => sqlite.script(sql).await,
        }
    }

    /// Returns the number of rows changed.
    pub(crate) async fn execute(&self, sql: &str, parameters: &[Option<&str>]) -> Result<u64, Error> {
        match self {
            Self::Postgres(postgres) => postgres.execute(sql, parameters).await,
            Self::Sqlite(sqlite) => sqlite.execute(sql, parameters).await,
        }
    }

    /// Reads each row into a tuple, or into a struct whose fields are in column order.
    pub(crate) async fn query<T: DeserializeOwned>(
        &self,
        sql: &str,
        parameters: &[Option<&str>],
    ) -> Result<Vec<T>, Error> {
        let rows = match self {
            Self::Postgres(postgres) => postgres.query(sql, parameters).await?,
            Self::Sqlite(sqlite) => sqlite.query(sql, parameters).await?,
        };
        // serde's own message would quote the value.
        serde_json::from_value(rows)
            .map_err(|_| Error::Failed("a column of holdfast_outbox has the wrong type".to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_password_is_never_shown() {
        for (url, is_valid) in [
            (
                "postgres://app:hunter2@db/shop?sslmode=require&application_name=a",
                true,
            ),
            ("postgresql://app:a?hunter2@db/shop", true),
            ("postgres://app:a@b?hunter2=@db/shop", false),
            ("postgres://app:hunter2@db/shop?sslmode=sometimes", false),
            ("mysql://app:hunter2@db/shop", false),
            ("sqlite:", false),
        ] {
            let parsed = url.parse::<Database>();
            assert_eq!(parsed.is_ok(), is_valid, "{url}");
            assert!(!format!("{parsed:?}").contains("hunter2"), "{parsed:?}");
        }
    }
}
