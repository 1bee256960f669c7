//! A connection to PostgreSQL. It prepares no named statements, which a transaction pooler would lose.

use std::future::poll_fn;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use percent_encoding::percent_decode_str;
use serde_json::Value;
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{AsyncMessage, Client, Config, Row};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::error::Error;
use crate::tls;

/// For one host. A URL can name several.
const HOST_LIMIT: Duration = Duration::from_secs(5);
const CONNECT_LIMIT: Duration = Duration::from_secs(20);

/// What a URL says.
#[derive(Clone)]
pub(crate) struct Settings {
    config: Config,
    tls: MakeRustlsConnect,
}

impl FromStr for Settings {
    type Err = Error;

    fn from_str(url: &str) -> Result<Self, Error> {
        // The driver does not know libpq's options for verifying certificates.
        let (base, query) = url.rsplit_once('?').unwrap_or((url, ""));
        let (mut others, mut verify, mut ca_file) = (Vec::new(), false, None);
        for option in query.split('&') {
            match option.split_once('=') {
                Some(("sslmode", "verify-ca" | "verify-full")) => verify = true,
                Some(("sslrootcert", "system")) => verify = true,
                Some(("sslrootcert", path)) => {
                    verify = true;
                    ca_file = Some(percent_decode_str(path).decode_utf8_lossy());
                }
                _ => others.push(option),
            }
        }
        if verify {
            others.push("sslmode=require");
        }
        // The driver's message can quote a part of a password that was not percent-encoded.
        let invalid = "the PostgreSQL URL has an unsupported option, or a special character that is not percent-encoded";
        let config = format!("{base}?{}", others.join("&")).parse();
        let mut config: Config = config.map_err(|_| Error::Invalid(invalid.to_owned()))?;
        if config.get_application_name().is_none() {
            config.application_name("holdfast-outbox");
        }
        if config.get_connect_timeout().is_none() {
            config.connect_timeout(HOST_LIMIT);
        }
        let roots = verify.then(|| client::trusted_roots(ca_file.as_deref()));
        let tls = MakeRustlsConnect::new(tls::config(roots.transpose().map_err(Error::Invalid)?));
        Ok(Self { config, tls })
    }
}

/// Dropping it closes the socket, which rolls back an open transaction.
#[derive(Debug)]
pub(crate) struct Postgres {
    client: Box<Client>,
    socket: JoinHandle<()>,
}

impl Postgres {
    pub(crate) async fn connect(settings: &Settings, wake: Option<Arc<Notify>>) -> Result<Self, Error> {
        let connected = timeout(
            CONNECT_LIMIT,
            Box::pin(settings.config.connect(settings.tls.clone())),
        )
        .await;
        let connected = connected.map_err(|_| Error::Unavailable("connecting timed out".to_owned()))?;
        let (client, mut connection) = connected.map_err(classify)?;
        let listens = wake.is_some();
        let wake = wake.unwrap_or_default();
        let socket = tokio::spawn(async move {
            while let Some(Ok(message)) = poll_fn(|context| connection.poll_message(context)).await {
                if matches!(message, AsyncMessage::Notification(_)) {
                    wake.notify_one();
                }
            }
            // The next statement reports the broken connection.
            wake.notify_one();
        });
        let postgres = Self {
            client: Box::new(client),
            socket,
        };
        if listens {
            postgres.script("listen holdfast_outbox").await?;
        }
        Ok(postgres)
    }

    pub(crate) async fn script(&self, sql: &str) -> Result<(), Error> {
        self.client.batch_execute(sql).await.map_err(classify)
    }

    pub(crate) async fn execute(&self, sql: &str, parameters: &[Option<&str>]) -> Result<u64, Error> {
        self.client
            .execute_typed(sql, &typed(parameters))
            .await
            .map_err(classify)
    }

    pub(crate) async fn query(&self, sql: &str, parameters: &[Option<&str>]) -> Result<Value, Error> {
        let rows = self.client.query_typed(sql, &typed(parameters)).await;
        let cells = |row: &Row| {
            (0..row.len())
                .map(|column| cell(row, column))
                .collect::<Result<Value, _>>()
        };
        rows.and_then(|rows| rows.iter().map(cells).collect())
            .map_err(classify)
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        self.socket.abort();
    }
}

fn typed<'a>(parameters: &'a [Option<&str>]) -> Vec<(&'a (dyn ToSql + Sync), Type)> {
    parameters.iter().map(|text| (text as _, Type::TEXT)).collect()
}

fn cell(row: &Row, column: usize) -> Result<Value, tokio_postgres::Error> {
    Ok(match *row.columns()[column].type_() {
        Type::BOOL => row.try_get::<_, bool>(column)?.into(),
        Type::INT4 => row.try_get::<_, Option<i32>>(column)?.into(),
        Type::INT8 => row.try_get::<_, Option<i64>>(column)?.into(),
        _ => row.try_get::<_, Option<String>>(column)?.into(),
    })
}

fn classify(error: tokio_postgres::Error) -> Error {
    let Some(error) = error.as_db_error() else {
        return Error::Unavailable(client::full_text(&error));
    };
    // Only the message: the detail can quote a whole row.
    let (code, text) = (error.code().code(), error.message().to_owned());
    match (code, code.get(..2)) {
        ("42P01", _) => Error::NoTable,
        ("3D000", _) => Error::Invalid(text),
        ("42501", _) | (_, Some("28")) => Error::Denied(text),
        (_, Some("08" | "53" | "57")) => Error::Unavailable(text),
        _ => Error::Failed(text),
    }
}
