//! Finds the primary: directly, through Sentinel, or in a Redis Cluster.

use std::collections::BTreeSet;
use std::fmt;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError, Weak};
use std::thread;
use std::time::Duration;

use tokio_rustls::rustls::{ClientConfig, Error as TlsError};
use tracing::{debug, info};

use crate::commands;
use crate::key::Names;
use crate::password::Password;
use crate::redis::{FailoverWatch, Redis};
use crate::refusal::{refusal, unreachable, without_arguments};
use crate::resp::{Command, Connection, Reply};
use crate::store::{Connect, Store, StoreError};
use crate::survey::Survey;
use crate::tags::Shards;

/// How long each step of connecting may take, before the next host is tried.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// How often Sentinel is asked. After a planned failover the old primary goes on taking writes for several seconds.
const SENTINEL_EVERY: Duration = Duration::from_millis(500);
const REDIRECTS_MAX: usize = 4;
/// Most nodes of a Redis Cluster that are remembered beside those in the URL.
const LEARNED_MAX: usize = 4;
/// How many tags are considered for new partitions, and how many more for each. So many miss no shard that has a hundredth of the slots.
const CANDIDATES: (usize, usize) = (1_024, 4);

/// Where Redis is, and how to log in.
#[derive(Clone, Default)]
pub struct Endpoint {
    /// As `host:port`: one server, nodes of a Redis Cluster, or Sentinels.
    pub hosts: Vec<String>,
    /// The name under which Sentinel knows the primary.
    pub sentinel: Option<String>,
    /// The ACL user of the Sentinels.
    pub sentinel_user: Option<String>,
    /// The password of the Sentinels, if it differs.
    pub sentinel_password: Option<Password>,
    /// The ACL user.
    pub user: Option<String>,
    /// The password.
    pub password: Option<Password>,
    /// The number of the database.
    pub database: u32,
    /// None for plain TCP.
    pub tls: Option<Arc<ClientConfig>>,
    /// The name that the certificate of Redis must have; none for that of its host.
    pub tls_server_name: Option<String>,
    /// The memory limit that the operator states; 0 for no limit.
    pub maxmemory_bytes: Option<u64>,
    /// What all keys begin with.
    pub prefix: String,
    /// The number in the hash tag of the log's keys; 0 for the first partition.
    pub tag: u32,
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
    hosts: Arc<Mutex<Vec<String>>>,
    /// The primary that Sentinel named last.
    primary: Arc<Mutex<String>>,
    /// Counts changes of it. Each ends the connections that were opened before.
    failovers: Arc<AtomicU64>,
    /// The address that last needed a second name for its certificate, and that name.
    certified: Mutex<(String, String)>,
    old_keys: Once,
    this: Weak<Self>,
    /// The connector that this one was made from, whose thread watches Sentinel for both.
    _origin: Option<Arc<Self>>,
}

impl Connector {
    /// Makes a connector. With Sentinel, a thread watches for failovers as long as it lives.
    pub fn start(endpoint: Endpoint) -> io::Result<Arc<Self>> {
        let connector = Arc::new_cyclic(|this| Self {
            this: this.clone(),
            hosts: Arc::new(Mutex::new(endpoint.hosts.clone())),
            endpoint,
            primary: Arc::default(),
            failovers: Arc::default(),
            certified: Mutex::default(),
            old_keys: Once::new(),
            _origin: None,
        });
        if connector.endpoint.sentinel.is_some() {
            let weak = Arc::downgrade(&connector);
            thread::Builder::new()
                .name("sentinel".to_owned())
                .spawn(move || {
                    while let Some(connector) = weak.upgrade() {
                        connector.refresh();
                        drop(connector);
                        thread::sleep(SENTINEL_EVERY);
                    }
                })?;
        }
        Ok(connector)
    }

    /// Returns a connector for the log with another tag in the same Redis.
    pub fn for_tag(&self, tag: u32) -> Arc<Self> {
        Arc::new_cyclic(|this| Self {
            this: this.clone(),
            endpoint: Endpoint {
                tag,
                ..self.endpoint.clone()
            },
            hosts: self.hosts.clone(),
            primary: self.primary.clone(),
            failovers: self.failovers.clone(),
            certified: Mutex::new(lock(&self.certified).clone()),
            old_keys: Once::new(),
            _origin: self.this.upgrade(),
        })
    }

    /// Returns tags for new partitions, so that the shards get equal numbers. None is 0, is among `used`, or has a log. It blocks.
    pub fn new_tags(&self, used: &[u32], count: usize) -> Result<Vec<u32>, String> {
        let used = BTreeSet::from_iter(used.iter().copied().chain([0]));
        let unused = (1..=u32::MAX).filter(|tag| !used.contains(tag));
        let candidates = unused.take(CANDIDATES.0 + CANDIDATES.1 * count);
        let tags = Vec::from_iter(used.iter().copied().chain(candidates));
        let addresses = self.shards_of(&tags).map_err(|error| error.to_string())?;
        let mut shards = Shards::default();
        for (tag, address) in tags.into_iter().zip(addresses) {
            if let Some(address) = address {
                shards.add(address, tag, used.contains(&tag));
            }
        }
        let is_vacant = |tag: u32| -> Result<bool, StoreError> {
            let mut redis = self.for_tag(tag).open_primary()?;
            Ok(redis.look()?.is_none() && redis.keys()?.is_empty())
        };
        let choose = |_| {
            let tag = shards.choose(is_vacant).map_err(|error| error.to_string())?;
            tag.ok_or_else(|| {
                "Redis serves too few unused hash slots: check it with CLUSTER INFO, or remove the keys of earlier partitions".to_owned()
            })
        };
        (0..count).map(choose).collect()
    }

    /// Returns the primary of each tag; none while its slot moves or has no node. The redirects of one node say that, which needs no
    /// right to `CLUSTER`, and is right for a single server or a proxy too.
    fn shards_of(&self, tags: &[u32]) -> Result<Vec<Option<String>>, StoreError> {
        let mut redis = self.open_primary()?;
        let lease = |tag: &u32| Names::new(&self.endpoint.prefix, *tag).lease;
        let replies = redis.touch(&Vec::from_iter(tags.iter().map(lease)))?;
        let shard = |reply: Reply| match reply {
            Reply::Error(text) => moved_to(redis.address(), &text),
            Reply::Bytes(_) | Reply::List(_) => Some(redis.address().to_owned()),
        };
        Ok(replies.into_iter().map(shard).collect())
    }

    fn open_primary(&self) -> Result<Redis, StoreError> {
        match &self.endpoint.sentinel {
            Some(name) => self.open(&self.ask_sentinels(name)?, 0),
            None => self.first(|host| self.open(host, 0)),
        }
    }

    /// Tries the hosts until one answers.
    fn first<T>(&self, ask: impl Fn(&str) -> Result<T, StoreError>) -> Result<T, StoreError> {
        let (hosts, mut failures) = (lock(&self.hosts).clone(), Vec::<String>::new());
        for host in hosts {
            match ask(&host) {
                Ok(answer) => {
                    lock(&self.hosts).sort_by_key(|other| *other != host);
                    return Ok(answer);
                }
                // In a Redis Cluster every host redirects to the same node, and so fails in the same words.
                Err(error) if failures.contains(&error.to_string()) => {}
                Err(error) => failures.push(error.to_string()),
            }
        }
        Err(StoreError::Unavailable(match failures.is_empty() {
            true => "redis.url names no host".to_owned(),
            false => failures.join(". Also, "),
        }))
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
        let mut connection = self.dial(host, true)?;
        let mut call = |command| {
            connection
                .call(command)
                .map_err(|error| unreachable(host, &error))
        };
        let question = || Command::new("SENTINEL").texts(["GET-MASTER-ADDR-BY-NAME", name]);
        let mut reply = call(question())?;
        if matches!(&reply, Reply::Error(text) if text.starts_with("NOAUTH") || text.starts_with("NOPERM"))
            && let Some(login) = self.sentinel_login()
        {
            reply = match call(login)? {
                refused @ Reply::Error(_) => refused,
                Reply::Bytes(_) | Reply::List(_) => call(question())?,
            };
        }
        let problem = match reply {
            Reply::Error(text) => {
                let hint = match text.starts_with("NOPERM") {
                    true => "give redis.sentinel_user the right +sentinel|get-master-addr-by-name",
                    false => "check redis.url, redis.sentinel_user and redis.sentinel_password",
                };
                format!("answers \"{}\": {hint}", without_arguments(&text))
            }
            reply @ (Reply::Bytes(_) | Reply::List(_)) => match &*reply.into_texts() {
                [host, port] => return Ok(address(host, port)),
                _ => format!("knows no primary named {name}: check the name at the end of redis.url"),
            },
        };
        Err(StoreError::Unavailable(format!("Sentinel at {host} {problem}")))
    }

    fn dial(&self, address: &str, is_sentinel: bool) -> Result<Connection, StoreError> {
        let open = |tls| Connection::open(address, tls, CONNECT_TIMEOUT);
        let Some(config) = &self.endpoint.tls else {
            return open(None).map_err(|error| unreachable(address, &error));
        };
        let names = self.certificate_names(address, is_sentinel);
        let mut opened = open(Some((config, names[0])));
        for &name in &names[1..] {
            if opened.as_ref().is_err_and(is_about_certificate) {
                opened = open(Some((config, name)));
                if opened.is_ok() {
                    *lock(&self.certified) = (address.to_owned(), name.to_owned());
                }
            }
        }
        opened.map_err(|error| unreachable(address, &error))
    }

    /// Returns the names of which the certificate at an address must have one, the likeliest first. There is at least one.
    fn certificate_names<'a>(&'a self, address: &'a str, is_sentinel: bool) -> Vec<&'a str> {
        let (own, hosts) = (host_of(address), &self.endpoint.hosts);
        let mut names = match self.endpoint.tls_server_name.as_deref() {
            Some(name) if is_sentinel => vec![own, name],
            Some(name) => vec![name],
            None if hosts.iter().any(|host| host == address) => vec![own],
            // Sentinel and MOVED name servers by IP address, which certificates seldom have.
            None => [own]
                .into_iter()
                .chain(hosts.iter().map(|host| host_of(host)))
                .collect(),
        };
        names.dedup();
        let certified = lock(&self.certified);
        names.sort_by_key(|name| certified.0 != address || certified.1 != *name);
        names
    }

    fn login(&self) -> Option<Command> {
        Some(login(
            self.endpoint.user.as_ref(),
            self.endpoint.password.as_ref()?,
        ))
    }

    fn sentinel_login(&self) -> Option<Command> {
        let (user, own) = (
            self.endpoint.sentinel_user.as_ref(),
            self.endpoint.sentinel_password.as_ref(),
        );
        match user.is_some() || own.is_some() {
            true => Some(login(user, own.or(self.endpoint.password.as_ref())?)),
            false => self.login(),
        }
    }

    /// Logs in, at the node that has our hash slot.
    fn open(&self, host: &str, redirects: usize) -> Result<Redis, StoreError> {
        let Endpoint {
            database,
            prefix,
            tag,
            timeout,
            ..
        } = &self.endpoint;
        let (names, failed) = (Names::new(prefix, *tag), |error| unreachable(host, &error));
        let mut connection = self.dial(host, false)?;
        let mut commands = Vec::from_iter(self.login());
        commands.extend((*database != 0).then(|| Command::new("SELECT").text(database)));
        commands.push(commands::probe(&names));
        let mut replies = connection.pipeline(&commands).map_err(failed)?;
        for reply in &replies {
            let Reply::Error(text) = reply else { continue };
            let moved = moved_to(host, text).filter(|_| redirects < REDIRECTS_MAX);
            let moved = moved.ok_or_else(|| refusal(host, text))?;
            self.learn(&moved);
            return self.open(&moved, redirects + 1);
        }
        connection.set_timeout(*timeout).map_err(failed)?;
        let lacks_copy = commands::check(host, replies.pop().expect("the probe has a reply"))?;
        let survey = Survey::new(self.endpoint.maxmemory_bytes, lacks_copy);
        let (failovers, watch) = (&self.failovers, self.this.clone());
        Ok(Redis::new(connection, host, names, survey, failovers, watch))
    }

    fn learn(&self, host: &str) {
        let mut hosts = lock(&self.hosts);
        if hosts.len() < self.endpoint.hosts.len() + LEARNED_MAX && !hosts.iter().any(|known| known == host) {
            hosts.push(host.to_owned());
        }
    }
}

impl FailoverWatch for Connector {
    fn refresh(&self) {
        if let Some(name) = &self.endpoint.sentinel
            && let Err(error) = self.ask_sentinels(name)
        {
            debug!(%error, "no Sentinel answers");
        }
    }
}

impl Connect for Connector {
    fn connect(&self) -> Result<Box<dyn Store>, StoreError> {
        let mut redis = self.open_primary()?;
        if self.endpoint.tag == 0 && !self.old_keys.is_completed() {
            let has_old_keys = redis.has_old_keys()?;
            self.old_keys.call_once(|| {
                if has_old_keys {
                    info!("Redis has keys of shared-sqs: they are neither read nor changed, see `holdfast docs shared-sqs`");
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

fn login(user: Option<&String>, password: &Password) -> Command {
    Command::new("AUTH")
        .texts(user)
        .bytes(password.current().as_bytes())
}

/// Returns the host of `host:port`, without the brackets of an IPv6 address.
fn host_of(address: &str) -> &str {
    address
        .rsplit_once(':')
        .map_or(address, |(host, _)| host)
        .trim_matches(['[', ']'])
}

fn is_about_certificate(error: &io::Error) -> bool {
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref::<TlsError>());
    matches!(inner, Some(TlsError::InvalidCertificate(_)))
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
