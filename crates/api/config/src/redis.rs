//! Validated options of an instance that stores its messages in Redis.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use crate::cluster::{self, ClusterSecurity, LinkOptions};
use crate::declared_option::DeclaredOption;
use crate::error::ConfigError;
use crate::raw_options::RawOptions;
use crate::redis_url::{PasswordFile, RedisUrl};
use crate::secret;
use crate::sources::{Environment, ReadFile};
use crate::table::{DATA_DIR, DEV, redis as table, secrets::SEAL_KEY};

const PREFIX_BYTES_MAX: usize = 64;

/// Startup options of an instance that uses Redis.
#[derive(Debug, Clone)]
pub struct RedisOptions {
    /// The address of Redis, with credentials.
    pub url: RedisUrl,
    /// Path of the trusted CA certificate. `None` uses the system's CAs.
    pub tls_ca: Option<String>,
    /// The files of a client certificate and its key.
    pub tls_identity: Option<(String, String)>,
    /// The name that the certificate of Redis must be issued for. `None` uses the host name.
    pub tls_server_name: Option<String>,
    /// The memory limit of Redis as configured by the operator. 0 means no limit.
    pub maxmemory_bytes: Option<u64>,
    /// The prefix of all Redis keys.
    pub prefix: String,
    /// Number of replicas that must acknowledge a write. `None` means all responsive replicas.
    pub replicas: Option<u32>,
    /// Whether the primary and its responsive replicas must form a majority.
    pub requires_majority: bool,
    /// Number of standby instances that follow the log of each partition other than the main one, not counting the
    /// owner.
    pub standbys: usize,
    /// Whether `/ready` returns 200 only on an instance that owns a partition.
    pub is_only_owner_ready: bool,
    /// Time after which the owner's lock in Redis (its ownership lease) expires unless renewed.
    pub leader_ttl: Duration,
    /// Interval at which the owner renews its ownership lease in Redis.
    pub leader_interval: Duration,
    /// The timeout of a Redis command.
    pub timeout: Duration,
    /// Maximum size of the log kept on the local disk while Redis has no replica.
    pub spill_bytes_max: u64,
    /// Settings for the links between instances.
    pub links: LinkOptions,
    /// Whether links between instances accept the secret stored in Redis in addition to `cluster.secret`. The stored
    /// secret then takes the place of `cluster.secret_previous`.
    pub accepts_stored_secret: bool,
    /// Whether `store.kind` is explicitly `redis`, in which case a journal in the data directory is not an error.
    pub is_explicit: bool,
    /// Whether a data directory was configured explicitly, in which case the instance must not run without that
    /// directory.
    pub needs_data_dir: bool,
}

/// Detects a Redis address that was set through an alias variable and is probably meant for another program. Returns
/// the variable and the reason for ignoring it.
///
/// `REDIS_ADDR` is a common name, so it is not enough to switch a server from its local disk to Redis.
pub(crate) fn stray_variable(
    raw: &RawOptions,
    has_journal: impl FnOnce() -> bool,
) -> Option<(&'static str, &'static str)> {
    let variable = raw.alias(&table::URL)?;
    if raw.given(&table::STORE).is_some() || raw.is_set(&table::LEADER_ELECTION) {
        return None;
    }

    let reason = if cluster::raft_option(raw).is_some() {
        "this server is a node of a Raft cluster"
    } else if has_journal() {
        "the data directory holds a journal, and its messages are served; set store.kind to redis to use Redis instead, \
         or to wal to say that this is meant"
    } else {
        return None;
    };
    Some((variable, reason))
}

/// Validates the `[redis]` section. Returns `None` if messages are stored in the data directory.
pub(crate) fn check(
    raw: &RawOptions,
    environment: Environment<'_>,
    read_file: ReadFile<'_>,
    warnings: &mut Vec<String>,
) -> Result<Option<RedisOptions>, ConfigError> {
    let chosen = raw
        .given(&table::STORE)
        .map(|_| raw.choice(&table::STORE, [false, true]))
        .transpose()?;
    let is_only_owner_ready =
        raw.boolean(&table::LEADER_ELECTION)? | raw.choice(&table::READY, [false, true])?;

    if !chosen.unwrap_or(raw.given(&table::URL).is_some()) {
        let unused = raw
            .non_default("redis")
            .chain(raw.non_default(table::LEADER_ELECTION.name));
        warnings.extend(unused.map(|option| {
            format!(
                "{} has no effect: messages are stored in store.data_dir, not in Redis",
                option.name
            )
        }));
        return Ok(None);
    }

    let (leader_ttl, leader_interval) = lease_times(raw)?;
    if raw.given(&SEAL_KEY).is_none() && !raw.is_set(&DEV) {
        warnings.push("the secrets of access keys are stored unencrypted in Redis: set auth.seal_key, the same on every instance".to_owned());
    }

    let url = url(raw, environment, read_file)?;
    let links = cluster::check_links(raw, environment, read_file, warnings)?;
    Ok(Some(RedisOptions {
        tls_ca: raw.text(&table::TLS_CA).map(str::to_owned),
        tls_identity: tls_identity(raw, &url)?,
        tls_server_name: tls_server_name(raw)?,
        maxmemory_bytes: raw.optional_number(&table::MAXMEMORY_BYTES)?,
        url,
        prefix: raw.parse(&table::PREFIX, |text| is_prefix(text).then(|| text.to_owned()))?,
        replicas: raw.parse(&table::REPLICAS, |text| {
            match &*text.trim().to_ascii_lowercase() {
                "auto" | "majority" => Some(None),
                number => number.parse::<u8>().ok().map(|count| Some(count.into())),
            }
        })?,
        requires_majority: raw.parse(&table::REPLICAS, |text| {
            Some(text.trim().eq_ignore_ascii_case("majority"))
        })?,
        standbys: raw.number(&table::STANDBYS)?,
        is_only_owner_ready,
        leader_ttl,
        leader_interval,
        timeout: raw.duration(&table::TIMEOUT)?,
        spill_bytes_max: raw.number(&table::SPILL_BYTES_MAX)?,
        accepts_stored_secret: accepts_stored_secret(raw, &links)?,
        links,
        is_explicit: chosen.is_some(),
        needs_data_dir: raw.given(&DATA_DIR).is_some(),
    }))
}

fn accepts_stored_secret(raw: &RawOptions, links: &LinkOptions) -> Result<bool, ConfigError> {
    let accepts = raw.boolean(&table::ACCEPT_STORED_SECRET)?;
    let has_secret = matches!(links.security, Some(ClusterSecurity::Secret { .. }));

    if accepts && (!has_secret || raw.given(&crate::table::cluster::SECRET_PREVIOUS).is_some()) {
        let error = ConfigError::new(
            "redis.accept_stored_secret cannot be used",
            "it takes the place of cluster.secret_previous",
            "set cluster.secret, and neither cluster.secret_previous nor cluster.tls_cert",
        );
        return Err(error.at(raw.origin(&table::ACCEPT_STORED_SECRET)));
    }

    Ok(accepts)
}

/// Returns the lifetime and the renewal interval of the ownership lease in Redis.
fn lease_times(raw: &RawOptions) -> Result<(Duration, Duration), ConfigError> {
    let leader_ttl = raw.duration(&table::LEADER_TTL)?;
    let leader_interval = raw.duration(&table::LEADER_INTERVAL)?;

    if leader_ttl <= 3 * leader_interval {
        let what = "redis.leader_ttl must be more than three times redis.leader_interval";
        let error = ConfigError::new(
            what,
            "otherwise one slow answer costs the owner its lease",
            "use 2.5s and 0.8s, or 10s and 3s",
        );
        return Err(error
            .at(raw.origin(&table::LEADER_TTL))
            .at(raw.origin(&table::LEADER_INTERVAL)));
    }

    Ok((leader_ttl, leader_interval))
}

fn is_prefix(text: &str) -> bool {
    (1..=PREFIX_BYTES_MAX).contains(&text.len())
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"-_.:".contains(&byte))
}

fn url(
    raw: &RawOptions,
    environment: Environment<'_>,
    read_file: ReadFile<'_>,
) -> Result<RedisUrl, ConfigError> {
    let read = |option: &'static DeclaredOption| {
        let read = |text| secret::read(option.name, text, &raw.origin(option), environment, read_file);
        raw.given(option).map(read).transpose()
    };
    let refuse = |cause| {
        let hint = "set it to a URL such as redis://host:6379 or redis://:password@host:6379/0";
        ConfigError::new("redis.url cannot be used", cause, hint).at(raw.origin(&table::URL))
    };

    let text = read(&table::URL)?.ok_or_else(|| refuse("it is not set, and store.kind is redis"))?;
    let mut url = RedisUrl::parse(&text).map_err(refuse)?;

    let file = |option: &'static DeclaredOption| raw.given(option)?.strip_prefix("file:").map(PathBuf::from);
    url.password_file = match url.password {
        Some(_) => file(&table::URL).map(PasswordFile::Url),
        None => file(&table::PASSWORD).map(PasswordFile::Password),
    };
    url.password = url.password.or(read(&table::PASSWORD)?);

    url.sentinel_user = raw.text(&table::SENTINEL_USER).map(str::to_owned);
    url.sentinel_password_file = file(&table::SENTINEL_PASSWORD).map(PasswordFile::Password);
    url.sentinel_password = read(&table::SENTINEL_PASSWORD)?;

    if url.sentinel_user.is_some() && url.sentinel_password.is_none() && url.password.is_none() {
        let error = ConfigError::new(
            "redis.sentinel_user cannot be used",
            "it has no password",
            "set redis.sentinel_password",
        );
        return Err(error.at(raw.origin(&table::SENTINEL_USER)));
    }

    if url.user.is_some() && url.password.is_none() {
        Err(refuse(
            "it names a user without a password, and redis.password is not set",
        ))
    } else {
        Ok(url)
    }
}

fn tls_server_name(raw: &RawOptions) -> Result<Option<String>, ConfigError> {
    let is_label = |label: &str| {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        !label.is_empty() && label.bytes().all(is_allowed)
    };
    let is_name =
        |text: &str| text.parse::<IpAddr>().is_ok() || text.trim_end_matches('.').split('.').all(is_label);
    raw.text(&table::TLS_SERVER_NAME)
        .map(|_| {
            raw.parse(&table::TLS_SERVER_NAME, |text| {
                is_name(text).then(|| text.to_owned())
            })
        })
        .transpose()
}

fn tls_identity(raw: &RawOptions, url: &RedisUrl) -> Result<Option<(String, String)>, ConfigError> {
    let Some(given) = [
        &table::TLS_CERT,
        &table::TLS_KEY,
        &table::TLS_CA,
        &table::TLS_SERVER_NAME,
    ]
    .into_iter()
    .find(|option| raw.text(option).is_some()) else {
        return Ok(None);
    };

    let refuse = |cause, hint| {
        Err(ConfigError::new(format!("{} cannot be used", given.name), cause, hint).at(raw.origin(given)))
    };
    match (raw.text(&table::TLS_CERT), raw.text(&table::TLS_KEY)) {
        _ if !url.is_tls => refuse("redis.url does not use TLS", "begin it with rediss://"),
        (Some(cert), Some(key)) => Ok(Some((cert.to_owned(), key.to_owned()))),
        (None, None) => Ok(None),
        (Some(_), None) | (None, Some(_)) => refuse(
            "a certificate needs its key",
            "set both redis.tls_cert and redis.tls_key",
        ),
    }
}
