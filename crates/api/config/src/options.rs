//! Validated, typed options, which are the only form of configuration that other crates see.

use std::fmt;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use auth::Key;
use ipnet::IpNet;
use types::Region;

use crate::base_url::base_url;
use crate::cluster::{self, ClusterOptions};
use crate::compat::{CompatOptions, Preset};
use crate::declared_option::DeclaredOption;
use crate::declared_schedules::{self, DeclaredSchedule};
use crate::declared_topics::{self, DeclaredTopic};
use crate::delivery::{self, DeliveryOptions};
use crate::error::ConfigError;
use crate::file::{self, File};
use crate::flags::Flags;
use crate::foreign;
use crate::issuers;
use crate::keys;
use crate::log_level;
use crate::memory;
use crate::misspelt;
use crate::networks;
use crate::node_file;
use crate::origin::Origin;
use crate::other_services::{self, OtherServicesUrl};
use crate::preset::{self, Layer};
use crate::queues::{self, QueueOptions};
use crate::raw_options::RawOptions;
use crate::redis::{self, RedisOptions};
use crate::secret::{self, AdminToken, SealKey};
use crate::setting::Setting;
use crate::sources::{self, Environment, HasJournal, ReadFile};
use crate::table::{self, secrets};
use crate::tls::{self, TlsOptions};
use crate::traces::{self, TracesOptions};

/// All startup options of a server.
#[derive(Debug)]
pub struct Options {
    /// Ports, names, and limits on clients.
    pub server: ServerOptions,
    /// Settings for compatibility with the program that the server replaces.
    pub compat: CompatOptions,
    /// The server to which requests for other AWS services are forwarded. Only set under the LocalStack preset.
    pub other_services_url: Option<OtherServicesUrl>,
    /// Storage options.
    pub store: StoreOptions,
    /// The expected frequency of backups.
    pub backup: BackupOptions,
    /// Limits that the broker enforces on queues, messages and memory.
    pub broker: BrokerOptions,
    /// Options for the delivery of topic messages.
    pub delivery: DeliveryOptions,
    /// The cluster that the server belongs to, or `None` if the server is not a cluster node.
    pub cluster: Option<ClusterOptions>,
    /// The Redis that stores all state, or `None` if state is stored in the data directory.
    pub redis: Option<RedisOptions>,
    /// Client authentication.
    pub auth: AuthOptions,
    /// Operator authentication.
    pub admin: AdminOptions,
    /// Logging options.
    pub log: LogOptions,
    /// Tracing options.
    pub traces: TracesOptions,
    /// Queues that are created at startup if they are missing. Each queue is listed after its dead-letter queue.
    pub queues: Vec<QueueOptions>,
    /// Topics that are created after the queues, if they are missing.
    pub declared_topics: Vec<DeclaredTopic>,
    /// Schedules that are stored after the queues are created.
    pub declared_schedules: Vec<DeclaredSchedule>,
    /// The file that configures injected disk and clock faults. Only allowed under `--dev`.
    pub faults: Option<PathBuf>,
    /// Warnings to log at startup about settings that are allowed but probably unintended.
    pub warnings: Vec<String>,
    settings: Vec<Setting>,
}

/// Ports, names, and limits on clients.
#[derive(Debug, Clone)]
pub struct ServerOptions {
    /// The IP address that both ports listen on.
    pub bind: IpAddr,
    /// The port of the data plane (the SQS and SNS APIs). 0 selects a free port.
    pub port: u16,
    /// The port of the control plane (the admin API and the console). 0 selects a free port.
    pub control_port: u16,
    /// The region that ARNs and signatures carry.
    pub region: Region,
    /// The base of queue URLs, without a trailing slash. `None` uses the request's `Host` header.
    pub public_url: Option<String>,
    /// The proxies whose forwarded headers are trusted.
    pub trusted_proxies: Vec<IpNet>,
    /// Maximum time that a connection stays open without a request.
    pub idle_timeout: Duration,
    /// Time for which the server keeps serving after SIGTERM or a request to drain.
    pub stop_delay: Duration,
    /// The certificates of both ports; `None` for plain HTTP.
    pub tls: Option<TlsOptions>,
    /// Whether SQS's 60-second waits after purging or deleting a queue are enforced.
    pub limits: Limits,
    /// Maximum memory that the process may use.
    pub memory_bytes: u64,
    /// Number of threads that serve clients. `None` selects a number that suits the machine.
    pub reactors: Option<usize>,
    /// Maximum number of open client connections.
    pub connections_max: u32,
    /// Maximum number of connections from one IP address, or `None` for no separate limit.
    pub connections_per_address_max: Option<u32>,
    /// Networks whose connections get priority during a connection flood.
    pub priority_networks: Vec<IpNet>,
    /// Maximum number of concurrent requests of one tenant, or `None` for no fixed limit.
    pub requests_per_tenant_max: Option<u32>,
    /// Number of concurrent requests that all tenants share. One tenant may use at most half of the capacity that the
    /// other tenants leave free. `None` under `--dev`, or if the per-tenant limit is set explicitly.
    pub requests_max: Option<u32>,
    /// Maximum total size of the request bodies held in memory.
    pub request_bytes_in_flight_max: u64,
    /// Maximum memory for the recorded history of queue statistics.
    pub history_bytes: u64,
}

/// Storage options.
#[derive(Debug, Clone)]
pub struct StoreOptions {
    /// The data directory.
    pub data_dir: PathBuf,
    /// Whether writes are synced to disk before a request is acknowledged.
    pub fsync: Fsync,
    /// The size of a journal segment file.
    pub segment_bytes: u64,
    /// Number of journal bytes written between two snapshots.
    pub snapshot_log_bytes: u64,
    /// Disk space to keep free. `None` reserves a fraction of the disk.
    pub reserve_bytes: Option<u64>,
    /// Size of the in-memory cache of message contents.
    pub cache_bytes: u64,
    /// The encryption of message contents at rest.
    pub encryption: Encryption,
    /// Whether [`StoreOptions::encryption`] has its default value, because the operator has set none.
    pub is_encryption_default: bool,
    /// Whether the server may create a store. Otherwise it lacks a seal key, and only opens or joins an existing store.
    pub may_create: bool,
    /// Maximum time that the contents of a deleted message remain in the journal.
    pub erase_after: Duration,
}

/// The encryption of message contents at rest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encryption {
    /// Contents are not encrypted.
    Off,
    /// The operator states that the disks are encrypted.
    External,
    /// The server encrypts contents. Requires a seal key.
    Seal,
}

/// The expected frequency of backups.
#[derive(Debug, Clone)]
pub struct BackupOptions {
    /// The age at which the last backup is overdue, or `None` if no backups are expected.
    pub expect_every: Option<Duration>,
}

/// Limits that the broker enforces on queues, messages and memory.
#[derive(Debug, Clone)]
pub struct BrokerOptions {
    /// Maximum number of commands waiting to be committed, per partition.
    pub inbox_commands_max: u32,
    /// Maximum number of in-flight messages per queue.
    pub in_flight_max: u32,
    /// Time for which dropped messages are kept.
    pub keep_dropped: Duration,
    /// Maximum number of queues and topics.
    pub queues_max: u64,
    /// Maximum number of stored deduplication ids.
    pub deduplication_ids_max: u64,
    /// Maximum memory for queues and messages.
    pub state_memory_max: u64,
    /// Memory use of jobs above which finished jobs are removed early.
    pub jobs_memory_bytes: u64,
    /// Maximum total size of the message contents in flight inside the server.
    pub bytes_in_flight_max: u64,
    /// Maximum size of one tenant's message contents in flight inside the server.
    pub tenant_bytes_in_flight_max: u64,
}

/// Options for client authentication.
#[derive(Debug, Clone)]
pub struct AuthOptions {
    /// Whether any credentials are accepted.
    pub dev: bool,
    /// The configured access keys, which have distinct ids.
    pub keys: Vec<Key>,
    /// The seal key, which encrypts stored secrets such as those of access keys created at runtime.
    pub seal_key: Option<SealKey>,
    /// The seal key that is being replaced.
    pub seal_key_previous: Option<SealKey>,
    /// The previous API bearer token, which is still accepted during a rotation. Except under `--dev`, the current
    /// token is in `keys`.
    pub api_key_previous: Option<auth::Secret>,
    /// The trusted token issuers. Workloads and users can authenticate with their tokens.
    pub issuers: Vec<auth::IssuerSettings>,
}

/// Options for operator authentication.
#[derive(Debug, Clone)]
pub struct AdminOptions {
    /// The token that operators authenticate with. Without a token, operator access is open to everyone under `--dev`,
    /// and closed otherwise.
    pub token: Option<AdminToken>,
    /// The token that is being replaced, which is accepted too.
    pub token_previous: Option<AdminToken>,
    /// The token that has the role `viewer` for all accounts.
    pub viewer_token: Option<AdminToken>,
}

/// Logging options.
#[derive(Debug, Clone)]
pub struct LogOptions {
    /// A log level, or a list of levels by component.
    pub level: String,
    /// The format of log lines.
    pub format: LogFormat,
}

/// Enforcement mode for SQS's 60-second waits after purging or deleting a queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Limits {
    /// As in SQS, 60 seconds must pass between purges, and before the name of a deleted queue is reused.
    Strict,
    /// No waiting periods.
    Relaxed,
}

/// The durability that a write must reach before its request is acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fsync {
    /// The write is synced to disk.
    Always,
    /// The write is handed to the operating system, without a sync.
    Off,
}

/// The format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogFormat {
    /// Human-readable text.
    Text,
    /// One JSON object per line.
    Json,
}

impl Options {
    /// Returns the value and origin of every option. Access keys are not included.
    pub fn origins(&self) -> impl Iterator<Item = &Setting> {
        self.settings.iter()
    }

    /// Returns the settings and the declared queues, topics and schedules as a JSON document, with secrets masked.
    pub fn document(&self) -> String {
        let item = |setting: &Setting| {
            let Setting { option, text, origin } = setting;
            serde_json::json!({ "name": option.name, "value": text, "origin": origin.to_string() })
        };
        let items: Vec<_> = self.settings.iter().map(item).collect();

        let queue = |queue: &QueueOptions| {
            let QueueOptions { key, origin, .. } = queue;
            serde_json::json!({ "account": key.tenant.to_string(), "name": key.name.as_str(), "origin": origin.to_string() })
        };
        let queues: Vec<_> = self.queues.iter().map(queue).collect();

        let topic = |DeclaredTopic { key, origin, .. }: &DeclaredTopic| serde_json::json!({ "account": key.tenant.to_string(), "name": key.name.as_str(), "origin": origin.to_string() });
        let topics: Vec<_> = self.declared_topics.iter().map(topic).collect();

        let schedule = |DeclaredSchedule {
                            key, name, origin, ..
                        }: &DeclaredSchedule| serde_json::json!({ "account": key.tenant.to_string(), "queue": key.name.as_str(), "name": name, "origin": origin.to_string() });
        let schedules: Vec<_> = self.declared_schedules.iter().map(schedule).collect();

        serde_json::json!({ "schema": "holdfast.config.show/v1", "settings": items, "queues": queues, "topics": topics, "schedules": schedules })
            .to_string()
    }
}

/// Merges and validates flags, environment and configuration file, assuming that the data directory has no journal yet.
pub fn load(
    flags: &Flags,
    environment: Environment<'_>,
    read_file: ReadFile<'_>,
) -> Result<Options, ConfigError> {
    load_with_journal_check(flags, environment, read_file, &|_| false)
}

fn load_with_journal_check(
    flags: &Flags,
    environment: Environment<'_>,
    read_file: ReadFile<'_>,
    has_journal: HasJournal<'_>,
) -> Result<Options, ConfigError> {
    let preset = preset::chosen(flags, environment)?;
    let environment: Environment<'_> = &|name| {
        if preset::ignores(preset, name) {
            None
        } else {
            environment(name)
        }
    };
    let (file, layer, data_dir) = read_files(preset, flags, environment, read_file)?;

    let mut raw = RawOptions::merge(flags, environment, &file)?;
    let stray = redis::stray_variable(&raw, || has_journal(&data_dir));
    if let Some((variable, _)) = stray {
        let without = |name: &str| if name == variable { None } else { environment(name) };
        raw = RawOptions::merge(flags, &without, &file)?;
    }

    let memory_bytes = memory::fit(&mut raw, read_file)?;
    let auth = auth_options(&raw, &file, environment, read_file)?;
    let server = server_options(&raw, auth.dev, memory_bytes)?;
    let admin = admin_options(&raw, environment, read_file)?;
    check_exposure(&raw, server.bind, &auth, &admin)?;
    let store = store_options(&mut raw, data_dir, &auth, layer.compat.preset)?;
    let broker = broker_options(&raw)?;

    let faults = raw.text(&table::FAULTS).map(PathBuf::from);
    if faults.is_some() && !auth.dev {
        return Err(ConfigError::new(
            "a file of faults works only with --dev",
            "it makes the disk and the clock fail",
            "leave it out, or start with --dev",
        )
        .at(raw.origin(&table::FAULTS)));
    }

    let mut warnings = warnings(&server, &auth, &admin, &store, &layer);
    foreign::check(environment, &mut warnings);
    warnings.extend(stray.map(|(variable, reason)| format!("{variable} has no effect: {reason}")));

    let redis = redis::check(&raw, environment, read_file, &mut warnings)?;
    let cluster = match redis {
        Some(_) => None,
        None => cluster::check(&raw, environment, read_file, &mut warnings)?,
    };

    let traces = traces::check(&mut raw, environment, &mut warnings)?;
    let mut queues = queues::gather(&file, &layer.file, layer.compat.account, &raw, &mut warnings)?;
    Ok(Options {
        warnings,
        other_services_url: other_services::check(&raw, layer.compat.preset, auth.dev)?,
        compat: layer.compat,
        server,
        store,
        backup: backup_options(&raw)?,
        broker,
        cluster,
        redis,
        auth,
        admin,
        delivery: delivery::check(&raw)?,
        log: log_options(&raw)?,
        traces,
        declared_topics: declared_topics::check(&file.topics, &mut queues)?,
        declared_schedules: declared_schedules::check(&file.schedules, &mut queues)?,
        queues,
        faults,
        settings: raw.into_settings(),
    })
}

/// Runs [`load`] with the environment, files and data directory of this process, and also warns about misspelt
/// variables.
pub fn load_from_process(flags: &Flags, has_journal: HasJournal<'_>) -> Result<Options, ConfigError> {
    let environment = |name: &str| std::env::var_os(name).map(|value| value.to_string_lossy().into_owned());
    let mut options = load_with_journal_check(flags, &environment, &sources::read_file, has_journal)?;

    let names = std::env::vars_os().map(|(name, _)| name.to_string_lossy().into_owned());
    options
        .warnings
        .extend(names.filter_map(|name| misspelt::check(&name)));
    Ok(options)
}

/// Reads `auth.seal_key` and `auth.seal_key_previous` from this process's environment and configuration file, for a
/// command that starts no server. Other settings are not validated.
pub fn load_seal_keys() -> Result<[Option<SealKey>; 2], ConfigError> {
    let pair = [&secrets::SEAL_KEY, &secrets::SEAL_KEY_PREVIOUS];
    let flags = Flags::default();
    let environment = |name: &str| std::env::var_os(name).map(|value| value.to_string_lossy().into_owned());
    let relevant = |name: &str| {
        let mut options = pair.into_iter().chain([&table::CONFIG, &table::DEV]);
        let is_relevant = options.any(|option| option.variable == Some(name));
        is_relevant.then(|| environment(name)).flatten()
    };

    let without_file = RawOptions::merge(&flags, &relevant, &File::default())?;
    let raw = match find_file(
        &without_file,
        without_file.is_set(&table::DEV),
        &sources::read_file,
    ) {
        Ok(file) => RawOptions::merge(&flags, &relevant, &file)?,
        // The variable would override the file's key anyway.
        Err(_) if without_file.given(&secrets::SEAL_KEY).is_some() => without_file,
        Err(error) => return Err(error),
    };

    let texts = secret_pair(pair, &raw, &environment, &sources::read_file)?;
    Ok(texts.map(|text| text.map(SealKey::from_text)))
}

/// Reads the configuration file, the preset and the node file. Returns their merged options, the preset's other
/// settings, and the path of the data directory.
pub(crate) fn read_files(
    preset: Option<Preset>,
    flags: &Flags,
    environment: Environment<'_>,
    read_file: ReadFile<'_>,
) -> Result<(File, Layer, PathBuf), ConfigError> {
    let raw = RawOptions::merge(flags, environment, &File::default())?;
    let is_dev = raw.parse_given(&table::DEV, |text| text.parse().ok())? == Some(true);
    let mut file = find_file(&raw, is_dev || preset.is_some_and(Preset::is_emulator), read_file)?;

    let layer = preset::apply(preset, &mut file, flags, environment, read_file)?;

    let data_dir = RawOptions::merge(flags, environment, &file)?
        .parse(&table::DATA_DIR, |text| Some(PathBuf::from(text)))?;
    if !layer.compat.is_temporary {
        node_file::add(&mut file, &data_dir, read_file)?;
    }
    Ok((file, layer, data_dir))
}

/// Reads the specified configuration file, or else the first file found in the default locations.
fn find_file(raw: &RawOptions, is_dev: bool, read_file: ReadFile<'_>) -> Result<File, ConfigError> {
    let refuse = |path: &Path, error: &io::Error, origin| {
        let what = format!("the configuration file {} cannot be read", path.display());
        Err(ConfigError::new(what, error.to_string(), sources::read_hint(error)).at(origin))
    };

    if raw.text(&table::CONFIG) == Some("none") {
        return Ok(File::default());
    }
    if let Some(path) = raw.text(&table::CONFIG).map(Path::new) {
        return match read_file(path) {
            Ok(text) => File::parse(path, &text),
            Err(error) => refuse(path, &error, raw.origin(&table::CONFIG)),
        };
    }

    for path in file::default_paths(is_dev) {
        match read_file(&path) {
            Ok(text) => return File::parse(&path, &text),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            // Fail instead of skipping an unreadable file, because the file may hold the access keys.
            Err(error) => {
                return refuse(
                    &path,
                    &error,
                    Origin::File {
                        path: path.clone(),
                        line: 0,
                    },
                );
            }
        }
    }

    Ok(File::default())
}

fn store_options(
    raw: &mut RawOptions,
    data_dir: PathBuf,
    auth: &AuthOptions,
    preset: Option<Preset>,
) -> Result<StoreOptions, ConfigError> {
    if auth.seal_key.is_none() {
        raw.replace_default(&table::ENCRYPTION, "off".to_owned());
    }
    let encryption = raw.choice(
        &table::ENCRYPTION,
        [Encryption::Off, Encryption::External, Encryption::Seal],
    )?;
    if encryption == Encryption::Seal && auth.seal_key.is_none() {
        let error = ConfigError::new(
            "store.encryption is seal, and auth.seal_key is not set",
            "the seal key protects the keys that encrypt bodies",
            "set HOLDFAST_SEAL_KEY, the same on all nodes, for example to the output of `openssl rand -hex 32`, and keep a copy",
        );
        return Err(error.at(raw.origin(&table::ENCRYPTION)));
    }

    // TinyMQ and shared-sqs have no seal key, and their settings must work unchanged.
    let replaces_program = preset.is_some() || raw.has_variable_of_replaced_program();

    Ok(StoreOptions {
        is_encryption_default: raw.given(&table::ENCRYPTION).is_none(),
        may_create: auth.seal_key.is_some() || auth.dev || replaces_program,
        data_dir,
        fsync: raw.choice(&table::FSYNC, [Fsync::Always, Fsync::Off])?,
        segment_bytes: raw.number(&table::SEGMENT_BYTES)?,
        snapshot_log_bytes: raw.number(&table::SNAPSHOT_LOG_BYTES)?,
        reserve_bytes: raw.optional_number(&table::RESERVE_BYTES)?,
        cache_bytes: raw.number(&table::CACHE_BYTES)?,
        encryption,
        erase_after: raw.duration(&table::ERASE_AFTER)?,
    })
}

fn backup_options(raw: &RawOptions) -> Result<BackupOptions, ConfigError> {
    let option = &table::BACKUP_EXPECT_EVERY;
    let expect_every = raw.text(option).map(|_| raw.duration(option)).transpose()?;
    Ok(BackupOptions { expect_every })
}

fn broker_options(raw: &RawOptions) -> Result<BrokerOptions, ConfigError> {
    let state_memory_max = raw.optional_number(&table::STATE_MEMORY_MAX)?;
    Ok(BrokerOptions {
        inbox_commands_max: raw.number(&table::INBOX_COMMANDS_MAX)?,
        in_flight_max: raw.number(&table::IN_FLIGHT_MAX)?,
        keep_dropped: raw.duration(&table::KEEP_DROPPED)?,
        queues_max: raw.number(&table::QUEUES_MAX)?,
        deduplication_ids_max: raw.number(&table::DEDUPLICATION_IDS_MAX)?,
        state_memory_max: state_memory_max.unwrap_or(u64::MAX),
        jobs_memory_bytes: raw.number(&table::JOBS_MEMORY_BYTES)?,
        bytes_in_flight_max: raw.number(&table::BYTES_IN_FLIGHT_MAX)?,
        tenant_bytes_in_flight_max: raw.number(&table::TENANT_BYTES_IN_FLIGHT_MAX)?,
    })
}

fn log_options(raw: &RawOptions) -> Result<LogOptions, ConfigError> {
    Ok(LogOptions {
        level: raw.parse(&table::LOG_LEVEL, log_level::parse)?,
        format: raw.choice(&table::LOG_FORMAT, [LogFormat::Text, LogFormat::Json])?,
    })
}

fn server_options(raw: &RawOptions, is_dev: bool, memory_bytes: u64) -> Result<ServerOptions, ConfigError> {
    let port = raw.number(&table::PORT)?;
    let control_port = raw.number(&table::CONTROL_PORT)?;
    if port == control_port && port != 0 {
        return Err(ConfigError::new(
            format!("server.port and server.control_port are both {port}"),
            "each needs its own port",
            "choose another port for one of them, or 0 for a free one",
        )
        .at(raw.origin(&table::PORT))
        .at(raw.origin(&table::CONTROL_PORT)));
    }

    let public_url = match raw.text(&table::PUBLIC_URL) {
        Some(_) => Some(raw.parse(&table::PUBLIC_URL, base_url)?),
        None => None,
    };

    let connections_max = raw.number(&table::CONNECTIONS_MAX)?;
    let share = connections_max - connections_max / 10;

    Ok(ServerOptions {
        bind: raw.parse(&table::BIND, networks::bind_address)?,
        port,
        control_port,
        region: raw.parse(&table::REGION, |text| text.parse().ok())?,
        public_url,
        trusted_proxies: networks::check(raw, &table::TRUSTED_PROXIES, usize::MAX)?,
        idle_timeout: raw.duration(&table::IDLE_TIMEOUT)?,
        stop_delay: raw.duration(&table::STOP_DELAY)?,
        tls: tls::check(raw)?,
        limits: raw.choice(&table::LIMITS, [Limits::Strict, Limits::Relaxed])?,
        memory_bytes,
        reactors: raw.optional_number(&table::REACTORS)?,
        connections_max,
        connections_per_address_max: per_client_limit(raw, &table::CONNECTIONS_PER_ADDRESS_MAX, share)?,
        priority_networks: networks::check(raw, &table::PRIORITY_NETWORKS, networks::PRIORITY_NETWORKS_MAX)?,
        requests_per_tenant_max: per_client_limit(raw, &table::REQUESTS_PER_TENANT_MAX, 0)?,
        // Under `--dev` all clients are trusted, so tenants need no fair share of the concurrent requests.
        requests_max: (!is_dev && raw.text(&table::REQUESTS_PER_TENANT_MAX).is_none())
            .then_some(connections_max),
        request_bytes_in_flight_max: raw.number(&table::REQUEST_BYTES_IN_FLIGHT_MAX)?,
        history_bytes: raw.number(&table::HISTORY_BYTES)?,
    })
}

/// Reads a per-client limit, which defaults to `otherwise`. Returns `None` for 0, which means unlimited.
fn per_client_limit(
    raw: &RawOptions,
    option: &DeclaredOption,
    otherwise: u32,
) -> Result<Option<u32>, ConfigError> {
    let most = match raw.text(option) {
        Some(_) => raw.number(option)?,
        None => otherwise,
    };
    Ok(Some(most).filter(|most| *most > 0))
}

/// Reads a secret and the previous secret that it replaces.
fn secret_pair(
    [current, previous]: [&'static DeclaredOption; 2],
    raw: &RawOptions,
    environment: Environment<'_>,
    read_file: ReadFile<'_>,
) -> Result<[Option<secret::Text>; 2], ConfigError> {
    if raw.given(previous).is_some() && raw.given(current).is_none() {
        let error = ConfigError::new(
            format!("{} is set and {} is not", previous.name, current.name),
            "the previous secret only works together with a new one",
            format!("set {} to the new secret", current.name),
        );
        return Err(error.at(raw.origin(previous)));
    }

    let read = |option: &'static DeclaredOption| {
        let read = |text| secret::read_text(option.name, text, &raw.origin(option), environment, read_file);
        raw.given(option).map(read).transpose()
    };
    Ok([read(current)?, read(previous)?])
}

fn admin_options(
    raw: &RawOptions,
    environment: Environment<'_>,
    read_file: ReadFile<'_>,
) -> Result<AdminOptions, ConfigError> {
    let options = [&secrets::ADMIN_TOKEN, &secrets::ADMIN_TOKEN_PREVIOUS];
    let texts = secret_pair(options, raw, environment, read_file)?;
    let [token, token_previous] = texts.map(|text| Some(AdminToken::new(text?.trimmed)));

    let option = &secrets::VIEWER_TOKEN;
    let read = |text| secret::read_text(option.name, text, &raw.origin(option), environment, read_file);
    let viewer_text = raw.given(option).map(read).transpose()?;
    let viewer_token = viewer_text.map(|text| AdminToken::new(text.trimmed));

    let mut admin_tokens = token.iter().chain(&token_previous);
    if let Some(viewer) = &viewer_token
        && admin_tokens.any(|admin| admin.is(viewer.expose()))
    {
        let error = ConfigError::new(
            "admin.viewer_token is the same as an admin token",
            "its users would have the role admin",
            "set HOLDFAST_VIEWER_TOKEN to the output of `openssl rand -hex 32`",
        );
        return Err(error.at(raw.origin(option)));
    }

    Ok(AdminOptions {
        token,
        token_previous,
        viewer_token,
    })
}

/// Rejects a non-loopback listen address unless exposure is intended: `server.open` must be set under `--dev`, and an
/// operator token otherwise.
fn check_exposure(
    raw: &RawOptions,
    bind: IpAddr,
    auth: &AuthOptions,
    admin: &AdminOptions,
) -> Result<(), ConfigError> {
    let is_meant = if auth.dev {
        raw.boolean(&table::OPEN)?
    } else {
        admin.token.is_some()
    };
    if bind.to_canonical().is_loopback() {
        return Ok(());
    }

    // An environment variable is easily inherited or left over, so `HOLDFAST_DEV` alone must not disable the keys of a
    // server that other machines can reach. A seal key implies that the data directory may hold keys.
    let has_keys = !auth.keys.is_empty()
        || !auth.issuers.is_empty()
        || auth.seal_key.is_some()
        || raw.given(&secrets::API_KEY).is_some();
    if is_meant && auth.dev && has_keys && matches!(raw.origin(&table::DEV), Origin::Environment(_)) {
        let error = ConfigError::new(
            format!("listening on {bind} would open a server that has access keys or a seal key"),
            "HOLDFAST_DEV accepts any credentials",
            "unset HOLDFAST_DEV to check the keys; to ignore them, remove them or use the flag --dev",
        );
        return Err(error.at(raw.origin(&table::DEV)));
    }

    if is_meant {
        return Ok(());
    }

    let error = if auth.dev {
        ConfigError::new(
            format!("listening on {bind} would give other machines full access"),
            "--dev accepts any credentials",
            "use --bind 127.0.0.1, leave out --dev, or set HOLDFAST_OPEN=true to allow it, as in a container",
        )
    } else {
        ConfigError::new(
            format!("listening on {bind} needs an operator token"),
            "other machines can reach it, and there is no admin.token",
            "for production, set HOLDFAST_ADMIN_TOKEN, for example to the output of `openssl rand -hex 32`; for development \
             and tests, set HOLDFAST_DEV=true and HOLDFAST_OPEN=true, which give anyone full access",
        )
    };

    let error = error.at(raw.origin(&table::BIND));
    Err(if auth.dev {
        error.at(raw.origin(&table::DEV))
    } else {
        error
    })
}

fn auth_options(
    raw: &RawOptions,
    file: &File,
    environment: Environment<'_>,
    read_file: ReadFile<'_>,
) -> Result<AuthOptions, ConfigError> {
    let dev = raw.is_set(&table::DEV);
    let mut keys = keys::check(&file.keys, environment, read_file)?;

    let read = |options| secret_pair(options, raw, environment, read_file);
    let [api_key, api_key_previous] = read([&secrets::API_KEY, &secrets::API_KEY_PREVIOUS])?;
    let [seal_key, seal_key_previous] = read([&secrets::SEAL_KEY, &secrets::SEAL_KEY_PREVIOUS])?;

    if let Some(token) = api_key
        && !dev
    {
        keys.push(Key {
            tenant: types::TenantId::DEV,
            access_key_id: auth::BEARER_KEY_ID.to_owned(),
            secret: auth::Secret::new(token.trimmed.as_str()),
        });
    }

    Ok(AuthOptions {
        dev,
        keys,
        issuers: issuers::check(&file.issuers, dev || seal_key.is_some(), environment, read_file)?,
        seal_key: seal_key.map(SealKey::from_text),
        seal_key_previous: seal_key_previous.map(SealKey::from_text),
        api_key_previous: api_key_previous.map(|token| auth::Secret::new(token.trimmed.as_str())),
    })
}

fn warnings(
    server: &ServerOptions,
    auth: &AuthOptions,
    admin: &AdminOptions,
    store: &StoreOptions,
    layer: &Layer,
) -> Vec<String> {
    let mut warnings = Vec::new();
    if auth.dev && !server.bind.to_canonical().is_loopback() {
        warnings.push(format!(
            "anyone who can reach {} has full access, because server.open is set and --dev accepts any credentials",
            server.bind
        ));
    }

    if !auth.dev && auth.keys.is_empty() && auth.issuers.is_empty() && admin.token.is_none() {
        warnings.push(
            "every request will be refused, because there is no access key: set HOLDFAST_ADMIN_TOKEN and create keys with \
             `holdfast key create --tenant ACCOUNT`, add a [[key]] to the configuration file, or start with --dev"
                .to_owned(),
        );
    }

    if auth.dev && !auth.keys.is_empty() {
        warnings.push(
            "the access keys of the configuration file are not checked, because --dev accepts any credentials: \
             leave out --dev to check them"
                .to_owned(),
        );
    }

    for (option, is_set) in [
        (&secrets::ADMIN_TOKEN_PREVIOUS, admin.token_previous.is_some()),
        (&secrets::API_KEY_PREVIOUS, auth.api_key_previous.is_some()),
    ] {
        warnings.extend(is_set.then(|| {
            format!(
                "{} is still accepted: leave it out once all its users have the new secret",
                option.name
            )
        }));
    }

    if store.fsync == Fsync::Off && !layer.compat.is_temporary {
        warnings.push(
            "store.fsync is off, so a power cut can lose requests that were answered: set it to always to keep them"
                .to_owned(),
        );
    }

    if !auth.dev {
        warnings.extend(memory::warning(server.memory_bytes));
    }
    warnings.extend(layer.warnings());
    warnings
}

impl fmt::Display for Fsync {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Always => "always",
            Self::Off => "off",
        })
    }
}
