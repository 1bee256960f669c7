//! Connects to one Redis address, verifies the server's certificate if TLS is enabled, and logs in.

use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use certificates::RenewableValue;
use parking_lot::Mutex;
use tokio_rustls::rustls::{ClientConfig, Error as TlsError};

use crate::contract::store::StoreError;
use crate::protocol::address::host_of;
use crate::protocol::password::Password;
use crate::protocol::refusal::{refusal, unreachable};
use crate::protocol::resp::{Command, Connection, Reply};

/// Timeout for each step of connecting, and for each reply until the caller sets another timeout.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The addresses, credentials and connection settings of Redis.
#[derive(Clone, Default)]
pub struct Endpoint {
    /// The `host:port` addresses of standalone servers, Redis Cluster nodes, or Sentinels.
    pub hosts: Vec<String>,
    /// The name under which Sentinel knows the primary.
    pub sentinel: Option<String>,
    /// The ACL user of the Sentinels.
    pub sentinel_user: Option<String>,
    /// The password of the Sentinels, if it differs from the servers' password.
    pub sentinel_password: Option<Password>,
    /// The ACL user.
    pub user: Option<String>,
    /// The password.
    pub password: Option<Password>,
    /// The number of the database.
    pub database: u32,
    /// The TLS configuration, or `None` for plain TCP.
    pub tls: Option<RenewableValue<Arc<ClientConfig>>>,
    /// The name that Redis's certificate must have, or `None` to use the host name.
    pub tls_server_name: Option<String>,
    /// The operator's configured value for Redis's memory limit, or 0 for no limit.
    pub maxmemory_bytes: Option<u64>,
    /// The prefix of all keys.
    pub prefix: String,
    /// The number in the hash tag of the log's keys; 0 for the first partition.
    pub tag: u32,
    /// Timeout for a reply.
    pub timeout: Duration,
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Endpoint")
            .field("hosts", &self.hosts)
            .finish_non_exhaustive()
    }
}

#[derive(Debug)]
pub(crate) struct Dialer {
    pub(crate) endpoint: Endpoint,
    /// The last address whose certificate matched only a fallback name, and that name. The name is tried first on the
    /// next connection to that address.
    certified: Mutex<(String, String)>,
}

/// A connection whose errors name its server.
#[derive(Debug)]
pub(crate) struct ServerConnection {
    pub(crate) address: String,
    pub(crate) connection: Connection,
}

impl ServerConnection {
    pub(crate) fn with<T>(
        &mut self,
        io: impl FnOnce(&mut Connection) -> io::Result<T>,
    ) -> Result<T, StoreError> {
        io(&mut self.connection).map_err(|error| unreachable(&self.address, &error))
    }

    /// Sends commands in one round trip, and returns a reply for each command. Any reply may be an error.
    pub(crate) fn pipeline(&mut self, commands: &[Command]) -> Result<Vec<Reply>, StoreError> {
        self.with(|connection| connection.pipeline(commands))
    }

    pub(crate) fn call(&mut self, command: &Command) -> Result<Reply, StoreError> {
        Ok(self.pipeline(std::slice::from_ref(command))?.remove(0))
    }
}

impl Dialer {
    pub(crate) fn new(endpoint: Endpoint) -> Self {
        Self {
            endpoint,
            certified: Mutex::default(),
        }
    }

    /// Connects to a server, logs in, and selects the database.
    pub(crate) fn server(&self, address: &str) -> Result<ServerConnection, StoreError> {
        let mut remote = ServerConnection {
            connection: self.dial(address, false)?,
            address: address.to_owned(),
        };

        let mut commands = self.login().into_iter().collect::<Vec<_>>();
        let database = self.endpoint.database;
        commands.extend((database != 0).then(|| Command::new("SELECT").text(database)));
        match remote.pipeline(&commands)?.iter().find_map(Reply::error) {
            Some(text) => Err(refusal(address, text)),
            None => Ok(remote),
        }
    }

    /// Connects to a Sentinel without logging in, because a Sentinel may have no password even if the servers do.
    pub(crate) fn sentinel(&self, address: &str) -> Result<ServerConnection, StoreError> {
        Ok(ServerConnection {
            connection: self.dial(address, true)?,
            address: address.to_owned(),
        })
    }

    fn dial(&self, address: &str, is_sentinel: bool) -> Result<Connection, StoreError> {
        let config = self.endpoint.tls.as_ref().map(RenewableValue::current);
        let open = |tls| Connection::open(address, tls, CONNECT_TIMEOUT);
        let Some(config) = &config else {
            return open(None).map_err(|error| unreachable(address, &error));
        };

        let names = self.certificate_names(address, is_sentinel);
        let mut opened = open(Some((config, names[0])));
        for &name in &names[1..] {
            if opened.as_ref().is_err_and(is_certificate_error) {
                opened = open(Some((config, name)));
                if opened.is_ok() {
                    *self.certified.lock() = (address.to_owned(), name.to_owned());
                }
            }
        }
        opened.map_err(|error| unreachable(address, &error))
    }

    /// Returns the acceptable names for the certificate at `address`, most likely first. The list is never empty.
    fn certificate_names<'a>(&'a self, address: &'a str, is_sentinel: bool) -> Vec<&'a str> {
        let own = host_of(address);
        let hosts = &self.endpoint.hosts;
        let mut names = match self.endpoint.tls_server_name.as_deref() {
            Some(name) if is_sentinel => vec![own, name],
            Some(name) => vec![name],
            None if hosts.iter().any(|host| host == address) => vec![own],
            // Try other names too, because Sentinel and `MOVED` identify servers by IP address, which certificates
            // seldom list.
            None => [own]
                .into_iter()
                .chain(hosts.iter().map(|host| host_of(host)))
                .collect(),
        };

        names.dedup();
        let certified = self.certified.lock();
        names.sort_by_key(|name| certified.0 != address || certified.1 != *name);
        names
    }

    fn login(&self) -> Option<Command> {
        Some(login(
            self.endpoint.user.as_ref(),
            self.endpoint.password.as_ref()?,
        ))
    }

    pub(crate) fn sentinel_login(&self) -> Option<Command> {
        let user = self.endpoint.sentinel_user.as_ref();
        let own = self.endpoint.sentinel_password.as_ref();
        if user.is_some() || own.is_some() {
            Some(login(user, own.or(self.endpoint.password.as_ref())?))
        } else {
            self.login()
        }
    }
}

fn login(user: Option<&String>, password: &Password) -> Command {
    Command::new("AUTH")
        .texts(user)
        .bytes(password.current().as_bytes())
}

fn is_certificate_error(error: &io::Error) -> bool {
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref::<TlsError>());
    matches!(inner, Some(TlsError::InvalidCertificate(_)))
}
