//! Runs the server as an instance over Redis: setup from the options, readiness, and metrics.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use broker::{Broker, Clock};
use certificates::{RenewableValue, Verify};
use client::ClientTls;
use config::{Fsync, Options, PasswordFile, RedisOptions};
use http::StatusCode;
use instances::{Instance, PartitionStatus, Settings, Shard, Shards};
use journal::Disk;
use journal_redis::{Connector, Endpoint, Marker, Mode, Password, Problem, Replicas, Status, TLS_SETTINGS};
use serde::Serialize;
use serde_json::json;
use telemetry::{Info, Metrics};
use tokio::runtime::Runtime;
use tokio::time::interval;
use tokio_rustls::rustls::ClientConfig;

use super::cluster;
use super::error::ServeError;
use crate::net::{CertificateWatch, Pem};

/// The durability mode in `/ready` and in the metrics.
pub(crate) const DURABILITY: &str = "redis";

/// Interval at which a starting instance checks whether its log is complete.
const LOG_CHECK_INTERVAL: Duration = Duration::from_millis(20);

const STANDBY: (&str, &str) = (
    "standby",
    "redis.ready is owner, and this instance is not the owner; it serves requests all the same",
);

#[derive(Debug, Clone)]
pub(crate) struct OverRedis {
    pub(crate) instance: Instance,
    is_only_owner_ready: bool,
}

/// The fields that an instance over Redis adds to `/ready`.
#[derive(Serialize)]
pub(crate) struct Readiness {
    role: &'static str,
    owner: Option<String>,
    redis: Option<Server>,
    promise: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unavailable_partitions: Vec<u32>,
    /// Whether the instance can serve at least one partition, locally or by relaying. This can be true even if the
    /// first partition has no owner, or if this instance cannot follow that partition's log.
    #[serde(skip)]
    pub(crate) serves_any: bool,
    /// A problem to report although the instance is serving.
    #[serde(skip)]
    pub(crate) trouble: Option<String>,
    /// The status and the reason, if the instance is not ready.
    #[serde(skip)]
    pub(crate) refusal: Option<(&'static str, String)>,
}

/// The status of the weakest Redis shard, with the warnings of all shards.
#[derive(Serialize)]
struct Server {
    /// The shard's address, if there are several shards.
    #[serde(skip_serializing_if = "Option::is_none")]
    shard: Option<String>,
    version: String,
    appendfsync: String,
    replicas: u32,
    waits_for: u32,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

impl OverRedis {
    /// Creates an instance, which starts when its journal is opened.
    pub(crate) fn prepare(
        options: &Options,
        redis: &RedisOptions,
        (clock, disk): (Arc<dyn Clock>, Option<Arc<dyn Disk>>),
        runtime: &Runtime,
        watch: &mut CertificateWatch,
    ) -> Result<Self, ServeError> {
        let host = rustix::system::uname()
            .nodename()
            .to_string_lossy()
            .replace(' ', "-");
        let connector = Connector::start(endpoint(redis, watch)?)?;
        let usual = journal_redis::Options::new(connector.clone(), &format!("{host}-{}", std::process::id()));

        let marker = disk.as_deref().map(Marker::read).transpose();
        let log = journal_redis::Options {
            ttl: redis.leader_ttl,
            interval: redis.leader_interval,
            timeout: redis.timeout,
            replicas: redis_replicas(redis),
            mode: redis_mode(options),
            creation_ban: (!options.store.may_create).then(|| ServeError::NoSealKey.to_string()),
            segment_bytes: options.store.segment_bytes.min(usual.segment_bytes.into()) as u32,
            marker: marker
                .map_err(|error| ServeError::Redis(error.to_string()))?
                .flatten(),
            spill_bytes_max: redis.spill_bytes_max,
            disk,
            ..usual
        };

        let security = redis.links.security.as_ref();
        let settings = Settings {
            connector,
            standbys: redis.standbys,
            reserve_bytes: options.store.reserve_bytes,
            listen: redis.links.listen.as_ref().map(ToString::to_string),
            advertise: redis.links.advertise.as_ref().map(ToString::to_string),
            security: security
                .map(|named| cluster::security(named, watch))
                .transpose()?,
            accepts_stored_secret: redis.accepts_stored_secret,
            is_dev: options.auth.dev,
            clock,
            runtime: runtime.handle().clone(),
        };

        let instance = Instance::new(log, settings);
        crate::net::http1::set_clock(instance.clock());
        Ok(Self {
            instance,
            is_only_owner_ready: redis.is_only_owner_ready,
        })
    }

    /// Waits until the log is known to be complete. A log is readable even if Redis has lost its last entries, so the
    /// log counts as complete only once its owner has appended to the log, or is able to.
    pub(crate) async fn wait_for_complete_log(&self) {
        let mut checks = interval(LOG_CHECK_INTERVAL);
        while self.instance.log().status().problem.is_some() {
            checks.tick().await;
        }
    }

    /// Returns the instance's readiness. `is_answered` is whether an owner has responded recently, or `None` during
    /// startup.
    pub(crate) fn readiness(&self, broker: &Broker, is_answered: Option<bool>) -> Readiness {
        let status = self.instance.log().status();
        let partitions = if broker.is_partitioned() {
            self.instance.partitions()
        } else {
            Vec::new()
        };

        let verifies = broker.knows_keys().is_ok() && broker.require_fresh_keys().is_ok();
        let serves_any = if partitions.is_empty() {
            broker.is_cut_off() && !is_lost(&status)
        } else {
            (verifies || broker.is_cut_off()) && partitions.iter().any(|partition| partition.is_available)
        };

        let is_standby = self.is_only_owner_ready && !partitions.iter().any(|partition| partition.is_owned);
        let unavailable: Vec<_> = partitions
            .iter()
            .filter(|partition| !partition.is_available)
            .collect();
        let trouble = match unavailable.first() {
            Some(PartitionStatus { id, reason: Some(reason), .. }) => Some(format!("partition {id} is unavailable: {reason}")),
            Some(_) | None => broker.is_cut_off().then(|| {
                "this instance cannot follow the log in Redis, and passes requests to the owner: check its connection to Redis".to_owned()
            }),
        };

        let shards = self.instance.shards();
        let are_several = shards.all().len() > 1;
        let trouble = trouble.or_else(|| shards.shortage().filter(|_| are_several));

        Readiness {
            unavailable_partitions: unavailable.iter().map(|partition| partition.id.0).collect(),
            serves_any,
            trouble: if serves_any { trouble } else { None },
            refusal: if serves_any {
                is_standby.then(|| (STANDBY.0, STANDBY.1.to_owned()))
            } else {
                self.refusal(&status, is_answered)
            },
            role: if status.is_owner { "owner" } else { "follower" },
            owner: status.holder.map(|holder| holder.name),
            promise: shards.promise(),
            redis: shards.weakest().map(|weakest| Server {
                shard: Some(weakest.address.clone()).filter(|address| are_several && !address.is_empty()),
                warnings: shards.warnings(),
                version: weakest.version.clone(),
                appendfsync: weakest.appendfsync.clone(),
                replicas: weakest.replicas.unwrap_or(0),
                waits_for: weakest.waits_for,
            }),
        }
    }

    fn refusal(&self, status: &Status, is_answered: Option<bool>) -> Option<(&'static str, String)> {
        // A recent response from the owner normally makes this instance ready, unless this instance was itself that
        // owner and can no longer write.
        let is_stuck =
            status.problem.is_some() && !status.is_owner && self.instance.log().other_owner().is_none();
        let serves = status.is_up && is_answered == Some(true) && !is_stuck;

        let (word, reason) = match (&status.problem, &status.holder) {
            (Some(Problem::Lost(reason)), _) => ("log lost", &**reason),
            (_, _) if serves && (status.is_owner || !self.is_only_owner_ready) => return None,
            (Some(Problem::Waiting(reason)), _) => ("waiting for redis", &**reason),
            (None, _) if is_answered.is_none() => return None,
            (None, _) if serves => STANDBY,
            (None, _) if !status.is_up => (
                "waiting for redis",
                "Redis does not answer: check it, and the network",
            ),
            (None, Some(holder)) if holder.instance != self.instance.log().instance() => {
                let reason = format!(
                    "the owner {} does not answer at {}: if it is running, check the firewall, or set its cluster.listen and \
                     cluster.advertise",
                    holder.name, holder.address
                );
                return Some(("no leader", reason));
            }
            (None, _) => ("no leader", "an instance is about to take over"),
        };
        Some((word, reason.to_owned()))
    }

    /// Serves `GET /leader`: the owner of the log, if that owner responds to this instance.
    pub(crate) fn leader(&self, is_answered: bool) -> (StatusCode, String) {
        let status = self.instance.log().status();
        let Some(holder) = status.holder.filter(|_| is_answered && status.is_up) else {
            return (StatusCode::SERVICE_UNAVAILABLE, r#"{"leader":null}"#.to_owned());
        };
        let leader = json!({ "id": holder.name, "address": holder.address, "term": status.term.0, "since": holder.since_millis });
        (StatusCode::OK, leader.to_string())
    }

    pub(crate) fn measure(&self, metrics: &Metrics) {
        let logs = self.instance.logs();
        let totals = self.instance.totals();
        let all = || logs.iter().map(|(_, status)| status);
        let sum = |figure: fn(&Status) -> u64| all().map(figure).sum::<u64>();

        // An additional log that has only just been opened has no information about Redis yet.
        let is_opening = |status: &Status| status.server.is_none() && status.problem.is_none();
        let first = self.instance.log().status();
        let is_up = first.is_up && all().all(|status| status.is_up || is_opening(status));
        metrics.redis_up.set(is_up.into());
        metrics
            .redis_is_owner
            .set(all().any(|status| status.is_owner).into());

        metrics.redis_terms.set(totals.terms);
        metrics.redis_lag.set(sum(|status| status.lag_entries));
        metrics.redis_written_again.set(totals.entries_written_again);
        metrics.redis_log_lost.set(all().any(is_lost).into());
        metrics.redis_bytes.set_all(&[
            (&["log"], sum(|status| status.log_bytes)),
            (&["snapshot"], sum(|status| status.snapshot_bytes)),
        ]);
        metrics
            .redis_orphan_logs
            .set(self.instance.orphan_logs().len() as u64);
        metrics.redis_dropped.set(totals.entries_dropped.values().sum());

        let shards = self.instance.shards();
        let skews = shards
            .all()
            .iter()
            .map(|shard| shard.clock_ahead_millis.unsigned_abs());
        metrics.clock_skew.set_all(&[
            (
                &["instance"],
                self.instance.clock_ahead_millis().unsigned_abs() / 1_000,
            ),
            (&["redis"], skews.max().unwrap_or(0) / 1_000),
        ]);

        measure_shards(&shards, metrics);
        measure_partitions(&self.instance.partitions(), metrics);
    }
}

fn measure_shards(shards: &Shards, metrics: &Metrics) {
    let named = || shards.all().iter().filter(|shard| !shard.address.is_empty());
    if let Some(replicas) = named().filter_map(|shard| shard.replicas).min() {
        metrics.redis_replicas.set(replicas.into());
    }

    if let Some(promise) = shards.promise() {
        metrics
            .durability
            .set_all(&[(&[DURABILITY, promise.as_str()], 1)]);
    }

    let free = named().filter_map(|shard| Some(([&*shard.address], shard.free_bytes()?)));
    set_samples(&metrics.redis_shard_free, &free.collect::<Vec<_>>());
    set_samples(
        &metrics.redis_shard_risk,
        &named().flat_map(risks).collect::<Vec<_>>(),
    );
}

fn risks(shard: &Shard) -> [([&str; 2], u64); 3] {
    let risks = [
        ("no_majority", shard.lacks_majority),
        ("no_witnesses", shard.lacks_witnesses),
        ("replicas_below_majority", shard.waits_for_too_few),
    ];
    risks.map(|(risk, applies)| ([&*shard.address, risk], applies.into()))
}

fn set_samples<const LABELS: usize>(metric: &Info, samples: &[([&str; LABELS], u64)]) {
    metric.set_all(
        &samples
            .iter()
            .map(|(labels, value)| (labels.as_slice(), *value))
            .collect::<Vec<_>>(),
    );
}

fn is_lost(status: &Status) -> bool {
    matches!(status.problem, Some(Problem::Lost(_)))
}

fn measure_partitions(partitions: &[PartitionStatus], metrics: &Metrics) {
    if partitions.len() < 2 {
        return;
    }

    let numbers: Vec<_> = partitions
        .iter()
        .map(|partition| partition.id.to_string())
        .collect();
    let labels: Vec<_> = numbers.iter().map(|number| [number.as_str()]).collect();
    let set = |metric: &Info, figure: fn(&PartitionStatus) -> u64| {
        let samples = labels
            .iter()
            .map(|label| label.as_slice())
            .zip(partitions.iter().map(figure));
        metric.set_all(&samples.collect::<Vec<_>>());
    };

    metrics.partitions.set(partitions.len() as u64);
    set(&metrics.partition_available, |partition| {
        partition.is_available.into()
    });
    set(&metrics.partition_owned, |partition| partition.is_owned.into());
    set(&metrics.partition_held, |partition| partition.is_held.into());
    set(&metrics.partition_bytes, |partition| partition.redis_bytes);
}

/// Returns the conditions under which a server with these options joins a log in Redis.
pub const fn redis_mode(options: &Options) -> Mode {
    match options.store.fsync {
        _ if options.auth.dev => Mode::Development,
        Fsync::Always => Mode::Durable,
        Fsync::Off => Mode::Production,
    }
}

/// Returns the number of replicas that must confirm a write.
pub const fn redis_replicas(redis: &RedisOptions) -> Replicas {
    match redis.replicas {
        Some(count) => Replicas::Exactly(count),
        None if redis.requires_majority => Replicas::Majority,
        None => Replicas::Auto,
    }
}

/// Starts a [`Connector`] for the Redis that the options name.
pub fn connector(redis: &RedisOptions) -> Result<Arc<Connector>, ServeError> {
    Ok(Connector::start(endpoint(
        redis,
        &mut CertificateWatch::default(),
    )?)?)
}

pub(crate) fn endpoint(redis: &RedisOptions, watch: &mut CertificateWatch) -> Result<Endpoint, ServeError> {
    let url = redis.url.clone();
    let tls = url.is_tls.then(|| tls(redis, watch));
    let reread = |file: Option<PasswordFile>| move || file.as_ref()?.read();
    Ok(Endpoint {
        hosts: url.hosts.iter().map(ToString::to_string).collect(),
        sentinel: url.sentinel,
        sentinel_user: url.sentinel_user,
        sentinel_password: url
            .sentinel_password
            .map(|first| Password::new(first, reread(url.sentinel_password_file))),
        user: url.user,
        password: url
            .password
            .map(|first| Password::new(first, reread(url.password_file))),
        database: url.database,
        tls: tls.transpose().map_err(ServeError::Redis)?,
        tls_server_name: redis.tls_server_name.clone(),
        maxmemory_bytes: redis.maxmemory_bytes,
        prefix: redis.prefix.clone(),
        tag: 0,
        timeout: redis.timeout,
    })
}

/// Loads the certificates for Redis, and registers the files for reloading.
fn tls(
    redis: &RedisOptions,
    watch: &mut CertificateWatch,
) -> Result<RenewableValue<Arc<ClientConfig>>, String> {
    let tls = ClientTls {
        ca_file: redis.tls_ca.clone(),
        also_system: false,
        verify: Verify::Host,
        identity: redis.tls_identity.clone(),
        settings: TLS_SETTINGS,
    };

    let mut files: Vec<(Pem, PathBuf)> = Vec::new();
    if let Some((cert, key)) = &redis.tls_identity {
        files.extend([
            (Pem::Chain("redis.tls_cert"), cert.into()),
            (Pem::Key, key.into()),
        ]);
    }
    files.extend(match &redis.tls_ca {
        Some(path) => Some((Pem::Authorities("redis.tls_ca"), path.into())),
        None => client::system_authorities().map(|path| (Pem::SystemAuthorities, path.into())),
    });

    let config = RenewableValue::new(tls.config()?);
    let shared = config.clone();
    watch.add(files, move || tls.config().map(|next| shared.renew(next)));
    Ok(config)
}
