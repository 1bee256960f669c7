//! Finds the primary: directly, through Sentinel, or in a Redis Cluster.

use std::fmt;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError};
use std::thread;
use std::time::Duration;

use tokio_rustls::rustls::ClientConfig;
use tracing::{debug, info};
use zeroize::Zeroizing;

use crate::key::Names;
use crate::redis::{Redis, refusal, unreachable};
use crate::resp::{Command, Connection, Reply};
use crate::store::{Connect, Store, StoreError};

/// How long each step of connecting may take, before the next host is tried.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// How often Sentinel is asked. After a planned failover the old primary goes on taking writes for several seconds.
const SENTINEL_EVERY: Duration = Duration::from_millis(500);
const REDIRECTS_MAX: usize = 4;
/// Most nodes of a Redis Cluster that are remembered beside those in the URL.
const LEARNED_MAX: usize = 4;

/// Where Redis is, and how to log in.
#[derive(Clone, Default)]
pub struct Endpoint {
    /// As `host:port`: one server, nodes of a Redis Cluster, or Sentinels.
    pub hosts: Vec<String>,
    /// The name under which Sentinel knows the primary.
    pub sentinel: Option<String>,
    /// The password of the Sentinels, if it differs.
    pub sentinel_password: Option<Zeroizing<String>>,
    /// The ACL user.
    pub user: Option<String>,
    /// The password.
    pub password: Option<Zeroizing<String>>,
    /// The number of the database.
    pub database: u32,
    /// None for plain TCP.
    pub tls: Option<Arc<ClientConfig>>,
    /// What all keys begin with.
    pub prefix: String,
    /// The partition whose log it is.
    pub partition: u32,
    /// How long a reply may take.
    pub timeout: Duration,
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Endpoint")
            .field("hosts", &self.hosts)
            .finish_non_exhaustive()
    }
}

/// Opens connections to the primary of an [`Endpoint`].
#[derive(Debug)]
pub struct Connector {
    endpoint: Endpoint,
    /// The hosts to try, the one that answered last first.
    hosts: Mutex<Vec<String>>,
    /// The primary that Sentinel named last.
    primary: Mutex<String>,
    /// Counts changes of it. Each ends the connections that were opened before.
    failovers: Arc<AtomicU64>,
    old_keys: Once,
}

impl Connector {
    /// Makes a connector. With Sentinel, a thread watches for failovers as long as it lives.
    pub fn start(endpoint: Endpoint) -> io::Result<Arc<Self>> {
        let connector = Arc::new(Self {
            hosts: Mutex::new(endpoint.hosts.clone()),
            endpoint,
            primary: Mutex::default(),
            failovers: Arc::default(),
            old_keys: Once::new(),
        });
        if let Some(name) = connector.endpoint.sentinel.clone() {
            let weak = Arc::downgrade(&connector);
            thread::Builder::new()
                .name("sentinel".to_owned())
                .spawn(move || {
                    while let Some(asked) = weak.upgrade().map(|connector| connector.ask_sentinels(&name)) {
                        if let Err(error) = asked {
                            debug!(%error, "no Sentinel answers");
                        }
                        thread::sleep(SENTINEL_EVERY);
                    }
                })?;
        }
        Ok(connector)
    }

    /// Tries the hosts until one answers.
    fn first<T>(&self, ask: impl Fn(&str) -> Result<T, StoreError>) -> Result<T, StoreError> {
        let (hosts, mut failure) = (lock(&self.hosts).clone(), None);
        for host in hosts {
            match ask(&host) {
                Ok(answer) => {
                    lock(&self.hosts).sort_by_key(|other| *other != host);
                    return Ok(answer);
                }
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        Err(failure.unwrap_or_else(|| StoreError::Unavailable("redis.url names no host".to_owned())))
    }

    fn ask_sentinels(&self, name: &str) -> Result<String, StoreError> {
        let address = self.first(|host| self.ask_sentinel(host, name))?;
        if std::mem::replace(&mut *lock(&self.primary), address.clone()) != address {
            info!(address, "Sentinel names the primary");
            self.failovers.fetch_add(1, Ordering::Relaxed);
        }
        Ok(address)
    }

    fn ask_sentinel(&self, host: &str, name: &str) -> Result<String, StoreError> {
        let mut connection = self.dial(host)?;
        let mut call = |command| {
            connection
                .call(command)
                .map_err(|error| unreachable(host, &error))
        };
        let question = || Command::new("SENTINEL").texts(["GET-MASTER-ADDR-BY-NAME", name]);
        let mut reply = call(question())?;
        let own = self
            .endpoint
            .sentinel_password
            .as_ref()
            .map(|password| Command::new("AUTH").text(&**password));
        if matches!(&reply, Reply::Error(text) if text.starts_with("NOAUTH"))
            && let Some(login) = own.or_else(|| self.login())
        {
            // If it fails, so does the question.
            call(login)?;
            reply = call(question())?;
        }
        let problem = match reply {
            Reply::Error(text) => format!("answers \"{text}\": check redis.url and redis.sentinel_password"),
            reply @ (Reply::Bytes(_) | Reply::List(_)) => match &*reply.into_texts() {
                [host, port] => return Ok(address(host, port)),
                _ => format!("knows no primary named {name}: check the name at the end of redis.url"),
            },
        };
        Err(StoreError::Unavailable(format!("Sentinel at {host} {problem}")))
    }

    fn dial(&self, host: &str) -> Result<Connection, StoreError> {
        Connection::open(host, self.endpoint.tls.as_ref(), CONNECT_TIMEOUT)
            .map_err(|error| unreachable(host, &error))
    }

    fn login(&self) -> Option<Command> {
        let password = self.endpoint.password.as_ref()?;
        Some(Command::new("AUTH").texts(&self.endpoint.user).text(&**password))
    }

    /// Logs in, at the node that has our hash slot.
    fn open(&self, host: &str, redirects: usize) -> Result<Redis, StoreError> {
        let Endpoint {
            database,
            prefix,
            partition,
            timeout,
            ..
        } = &self.endpoint;
        let (names, failed) = (Names::new(prefix, *partition), |error| unreachable(host, &error));
        let mut connection = self.dial(host)?;
        let mut commands = Vec::from_iter(self.login());
        commands.extend((*database != 0).then(|| Command::new("SELECT").text(database)));
        commands.push(Command::new("EXISTS").text(names.of("head")));
        for reply in connection.pipeline(&commands).map_err(failed)? {
            let Reply::Error(text) = reply else { continue };
            let moved = moved_to(host, &text).filter(|_| redirects < REDIRECTS_MAX);
            let moved = moved.ok_or_else(|| refusal(host, &text))?;
            self.learn(&moved);
            return self.open(&moved, redirects + 1);
        }
        connection.set_timeout(*timeout).map_err(failed)?;
        Ok(Redis::new(connection, host, names, &self.failovers))
    }

    fn learn(&self, host: &str) {
        let mut hosts = lock(&self.hosts);
        if hosts.len() < self.endpoint.hosts.len() + LEARNED_MAX && !hosts.iter().any(|known| known == host) {
            hosts.push(host.to_owned());
        }
    }
}

impl Connect for Connector {
    fn connect(&self) -> Result<Box<dyn Store>, StoreError> {
        let mut redis = match &self.endpoint.sentinel {
            Some(name) => self.open(&self.ask_sentinels(name)?, 0)?,
            None => self.first(|host| self.open(host, 0))?,
        };
        if !self.old_keys.is_completed() {
            let has_old_keys = redis.has_old_keys()?;
            self.old_keys.call_once(|| {
                if has_old_keys {
                    info!("Redis has keys of shared-sqs: they are neither read nor changed, see docs/operations/redis.md");
                }
            });
        }
        Ok(Box::new(redis))
    }
}

/// Reads `MOVED 3999 host:port`. Without a host it means the one that was asked.
fn moved_to(asked: &str, error: &str) -> Option<String> {
    let (_slot, to) = error.strip_prefix("MOVED ")?.split_once(' ')?;
    match to.rsplit_once(':')? {
        ("", port) => Some(address(asked.rsplit_once(':')?.0, port)),
        (host, port) => Some(address(host, port)),
    }
}

fn address(host: &str, port: &str) -> String {
    match host.contains(':') && !host.starts_with('[') {
        true => format!("[{host}]:{port}"),
        false => format!("{host}:{port}"),
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Every change is whole.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redirects_name_a_node() {
        for (error, expected) in [
            ("MOVED 1 b:2", Some("b:2")),
            ("MOVED 1 :2", Some("a:2")),
            ("MOVED 1 ::1:2", Some("[::1]:2")),
            ("ASK 1 b:2", None),
        ] {
            assert_eq!(moved_to("a:1", error).as_deref(), expected);
        }
    }
}
