//! The order in which a server starts and stops.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use ::cluster::Cluster;
use admin_api::{AdminApi, Dependencies, Directory, NodeConfig};
use api_core::ApiOptions;
use api_router::Api;
use broker::{Broker, BudgetLimits, Clock, InboxLimits, JournalOpener, OsRandom};
use config::Options;
use journal::{Disk, Fsync, Journal, JournalError, LocalJournal, LocalOptions, Lock, TornTail};
use telemetry::{Metrics, Traces};
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;
use tracing::{info, warn};

use super::faults::Machine;
use super::observer::MetricsObserver;
use super::preflight::{check_directory, check_seal_key};
use super::purpose;
use super::service::{self, State};
use super::webhook_sender;
use crate::control::{ControlPlane, ControlPort, MetricsPageKinds};
use crate::data::{DataPlane, DataPort, Recorder, ServerPages};
use crate::net::{
    Addresses, BoundPort, CONTROL_RECEIVE_BUFFER_BYTES, CertificateWatch, OpenFiles, Proxies,
    RECEIVE_BUFFER_BYTES, Tls,
};
use crate::node::health::durability;
use crate::node::{
    Deployment, Endpoints, Health, MeasuredProcess, Reset, ServeError, Visitor, cluster, declared_queues,
    declared_schedules, emulation, secrets,
};

/// Maximum time to finish accepted requests during a shutdown.
const STOP_TIMEOUT: Duration = Duration::from_secs(25);
/// Time for which calls in progress may still submit commands during a shutdown. Without this limit, thousands of
/// multi-step calls would use up [`STOP_TIMEOUT`].
const STOP_GRACE: Duration = Duration::from_secs(2);
/// Time allowed for writing the last responses after [`STOP_GRACE`].
const LAST_RESPONSES_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Maximum time to wait for a previous, killed server process to release its files and ports.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(1);
/// Interval between attempts to acquire the files and ports that a previous server process still holds.
const RELEASE_CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// Lower bound for the segment size on a small disk.
const SEGMENT_BYTES_MIN: u64 = 256 * 1024;
/// Maximum bytes of message contents that may wait for the commit thread.
const INBOX_BYTES_MAX: usize = 128 * 1024 * 1024;
/// Divisor of `store.cache_bytes` that gives the cache size of each additional partition. A process holds many
/// partitions, and each keeps the tail of its log in memory.
const PARTITION_CACHE_DIVISOR: usize = 8;

/// Disables transparent huge pages. The kernel zeroes a whole huge page on first use, which can stall a reactor for
/// milliseconds.
#[cfg(target_os = "linux")]
fn use_small_pages() {
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
        tracing::debug!(%error, "cannot disable transparent huge pages");
    }
}

/// Does nothing, because only Linux has transparent huge pages.
#[cfg(not(target_os = "linux"))]
const fn use_small_pages() {}

/// Runs a server until SIGTERM or SIGINT arrives.
pub fn serve(options: &Options, actions: &'static [&'static str]) -> Result<(), ServeError> {
    let networks = options.server.priority_networks.len();
    let open_files = OpenFiles::raise(options.server.connections_max, networks);
    use_small_pages();

    let files = options.server.tls.as_ref();
    let mut certificates = CertificateWatch::default();
    let tls = files.map(|pem| Tls::open(pem, &mut certificates)).transpose()?;

    // Take the data directory and the ports.
    check_seal_key(options)?;
    let machine = Machine::new(options);
    let mut data_dir = open_data_dir(options, &machine)?;
    let disk = data_dir.as_ref().map(|(disk, _)| disk.clone());

    let sqs = bind(options, options.server.port, RECEIVE_BUFFER_BYTES)?;
    let control = bind(options, options.server.control_port, CONTROL_RECEIVE_BUFFER_BYTES)?;
    let endpoints = Endpoints::new(sqs.address, control.address, tls.is_some());
    announce(options, &endpoints, data_dir.is_some())?;

    // Start the broker. The commit thread opens the journal in the background.
    let metrics = metrics(options, actions);
    let data_runtime = data_runtime(options)?;
    let (deployment, node_runtime) =
        Deployment::prepare(options, &machine.clock, disk, &data_runtime, &mut certificates)?;
    let links = node_runtime.as_ref();
    let links = links.or(deployment.redis().map(|_| &data_runtime));

    let (verifier, directory) = secrets::directory(options);
    let observer = MetricsObserver::start(options, &metrics, &directory, deployment.cluster());
    let clock = deployment.clock(machine.clock);
    let first = broker_options(
        options,
        clock,
        observer.clone(),
        &metrics,
        &deployment,
        &directory,
    );

    let open = opener(options, &deployment, &mut data_dir);
    // The receiver is dropped only if startup has failed, and that failure is reported separately.
    let (opened, is_open) = oneshot::channel();
    let (broker, commit_thread) = Broker::start(first.clone(), open, |result| drop(opened.send(result)))?;
    deployment.serve(&broker, move || further_options(&first, &observer));

    // Build the APIs, and start the control port.
    let health = Health::new(options, &broker, endpoints, &deployment, &directory, links);
    let api_options = api_options(options, &health, open_files);
    let api = Api::new(broker.clone(), verifier.clone(), api_options, &metrics.resources);
    let api = secrets::with_issuers(api, options, &directory);

    let host = sqs.address.to_string();
    let plane = control_plane(options, &api, &certificates, host, &health, &metrics);
    let pages = ServerPages::new(options, &plane);
    let [addresses, operators] = addresses(options);
    let control_runtime = control_runtime(options, control, plane, tls.clone(), open_files, operators)?;

    // Start the background tasks.
    data_runtime.spawn(broker.clone().drive());
    let traces = traces(options, &control_runtime).map(Arc::new);
    // Without TLS, SIGHUP keeps its default effect, so that closing the terminal stops the server.
    let handles_hangup = !certificates.is_empty();
    let transport = webhook_sender::transport(options, open_files, &mut certificates);
    certificates.start(&control_runtime, metrics.clone(), handles_hangup)?;

    let drain = &health.drain;
    let webhooks = webhook_sender::task(options, &api, drain, &metrics, verifier, open_files, transport);
    control_runtime.spawn(webhooks);
    let publisher = api.core.publisher().for_operators();
    control_runtime.spawn(topics::run_replays(publisher, drain.webhooks_stop()));

    // Serve the data port until a signal arrives.
    let recorder = Recorder::new(metrics, actions, traces.clone());
    let plane = DataPlane::new(options, api.clone(), pages, recorder, addresses, open_files);
    let port = DataPort::new(plane, tls, open_files, options.server.idle_timeout);
    let served = data_runtime.block_on(run(port, sqs, &api, &health, options, is_open));

    traces.inspect(|traces| traces.end());
    stop(&broker, commit_thread, &deployment, links)?;
    node_runtime.into_iter().for_each(Runtime::shutdown_background);
    data_runtime.shutdown_background();
    control_runtime.shutdown_background();
    served
}

/// Publishes the server's addresses on standard output, and in the data directory if there is one.
fn announce(options: &Options, endpoints: &Endpoints, has_data_dir: bool) -> Result<(), ServeError> {
    if has_data_dir {
        endpoints
            .write(&options.store.data_dir)
            .map_err(unusable(options))?;
    }
    let sqs_url = &endpoints.sqs;
    let control_url = &endpoints.control;
    println!("holdfast: SQS on {sqs_url}, control on {control_url}");
    endpoints.print_console();
    Ok(())
}

/// Stops the commit threads, and then closes the links to other servers.
fn stop(
    broker: &Broker,
    commit_thread: thread::JoinHandle<()>,
    deployment: &Deployment,
    link_runtime: Option<&Runtime>,
) -> Result<(), ServeError> {
    let instance = deployment.instance();
    if let Some(instance) = instance {
        instance.close();
    }

    broker.stop();
    commit_thread.join().map_err(|_| ServeError::CommitThread)?;
    if let Some(instance) = instance {
        instance.join().map_err(|_| ServeError::CommitThread)?;
    }

    if let Some(runtime) = link_runtime {
        runtime.block_on(deployment.end());
    }
    Ok(())
}

/// The data directory, with its lock.
type DataDir = (Arc<dyn Disk>, Box<dyn Lock>);

/// Opens and locks the data directory. Only an instance over Redis may run without one, and only if no directory was
/// configured.
fn open_data_dir(options: &Options, machine: &Machine) -> Result<Option<DataDir>, ServeError> {
    let open = || {
        let disk = machine.disk(options).map_err(unusable(options))?;
        check_directory(options, &*disk)?;
        let is_held = |error: &JournalError| matches!(error, JournalError::Locked { .. });
        let lock = retry_while_held(|| LocalJournal::lock(&*disk), is_held)?;
        Endpoints::remove(&options.store.data_dir).map_err(unusable(options))?;
        Ok((disk, lock))
    };

    let is_optional = options.redis.as_ref().is_some_and(|redis| !redis.needs_data_dir);
    match open() {
        Err(reason @ (ServeError::DataDirectory { .. } | ServeError::Journal(_))) if is_optional => {
            warn!(%reason, "running without a data directory: if this instance starts alone, it cannot tell an emptied Redis from a new one");
            Ok(None)
        }
        opened => opened.map(Some),
    }
}

fn unusable(options: &Options) -> impl Fn(io::Error) -> ServeError {
    |source| ServeError::DataDirectory {
        path: options.store.data_dir.display().to_string(),
        source,
    }
}

fn metrics(options: &Options, actions: &'static [&'static str]) -> Arc<Metrics> {
    let metrics = Arc::new(Metrics::new(actions));
    metrics.build.set(env!("CARGO_PKG_VERSION"));
    metrics.durability.set(durability(options));
    match options.store.encryption {
        // Leave the metric unset under `--dev`, so that `doctor` does not report disabled encryption there.
        config::Encryption::Off if options.auth.dev => {}
        config::Encryption::Off => metrics.encryption.set("off"),
        config::Encryption::External => metrics.encryption.set("external"),
        config::Encryption::Seal => metrics.encryption.set("seal"),
    }
    metrics
}

fn control_plane(
    options: &Options,
    api: &Api,
    certificates: &CertificateWatch,
    host: String,
    health: &Health,
    metrics: &Arc<Metrics>,
) -> ControlPlane {
    let cluster = health.deployment.cluster();
    let instance = health.deployment.instance();
    let accounts = options.auth.keys.iter().map(|key| key.tenant).collect();

    let admin_api = AdminApi::new(Dependencies {
        broker: health.broker.for_operators(),
        apis: api.for_operators(),
        gate: health.gate.clone(),
        directory: Arc::clone(&health.directory),
        metrics: Arc::clone(metrics),
        watch: crate::control::watch(options, health),
        deployment: admin_api::Deployment::new(cluster.cloned(), instance.cloned(), Arc::new(health.clone())),
        config: Arc::new(NodeConfig::new(
            host,
            options.document(),
            accounts,
            certificates.statuses(),
            instance.is_none().then_some(options.store.data_dir.as_path()),
        )),
        history_bytes: options.server.history_bytes,
        rhythms: Arc::new(super::rhythms::open(&options.store.data_dir)),
    });

    let reset = Reset::new(options, api, health.deployment.instance());
    ControlPlane {
        admin_api,
        region: options.server.region.to_string(),
        health: health.clone(),
        is_dev: options.auth.dev,
        reset,
        samples: Arc::default(),
        whole_pages: MetricsPageKinds::new(options.server.memory_bytes, &metrics.resources),
        account_pages: MetricsPageKinds::new(options.server.memory_bytes, &metrics.resources),
        metrics: Arc::clone(metrics),
    }
}

/// Returns the closure that opens the journal on the commit thread. A journal on disk takes ownership of `data_dir`.
fn opener(options: &Options, deployment: &Deployment, data_dir: &mut Option<DataDir>) -> JournalOpener {
    if let Some(instance) = deployment.instance().cloned() {
        return Box::new(move |recovered: &mut broker::RecoveredPartition| {
            Ok(Box::new(instance.log().open(recovered)?))
        });
    }
    let (disk, lock) = data_dir
        .take()
        .expect("only an instance over Redis has no data directory");
    journal_opener(options, disk, lock, deployment.cluster().cloned())
}

/// Returns the closure that opens a journal on disk and logs the recovery report.
fn journal_opener(
    options: &Options,
    disk: Arc<dyn Disk>,
    lock: Box<dyn Lock>,
    node: Option<Cluster>,
) -> JournalOpener {
    let store = &options.store;
    let fsync = match store.fsync {
        config::Fsync::Always => Fsync::Always,
        config::Fsync::Off => Fsync::Off,
    };
    let mut journal = LocalOptions {
        segment_bytes: store.segment_bytes,
        fsync,
        ..LocalOptions::default()
    };
    let reserve_bytes = store.reserve_bytes;

    Box::new(move |recovered: &mut broker::RecoveredPartition| {
        fit_to_disk(&mut journal, reserve_bytes, disk.as_ref());
        let (journal, report) = match node {
            Some(node) => cluster::open(&node, disk, lock, journal, recovered)?,
            None => {
                let (journal, report) = LocalJournal::open_locked(disk, lock, journal, recovered)?;
                (Box::new(journal) as Box<dyn Journal>, report)
            }
        };

        info!(
            entries = report.entries_replayed,
            log_bytes = report.log_bytes,
            last_index = %report.last_index,
            snapshot = report.snapshot.map(|index| index.0),
            "state recovered"
        );

        if let Some(tail) = report.torn_tail {
            let TornTail { file, offset, bytes } = tail;
            warn!(
                file,
                offset,
                bytes,
                "removed an incomplete write from the end of the log; it was never acknowledged"
            );
        }
        for damage in report.damaged_snapshots {
            warn!(%damage, "skipped a damaged snapshot");
        }
        Ok(journal)
    })
}

/// Shrinks the segment size on a small disk, because the reserved space must hold many segments.
fn fit_to_disk(journal: &mut LocalOptions, reserve_bytes: Option<u64>, disk: &dyn Disk) {
    match disk.space() {
        Ok(Some(space)) => {
            let reserve = broker::reserve_bytes(reserve_bytes, space.total);
            let most = broker::segment_bytes_max(reserve).max(SEGMENT_BYTES_MIN);
            journal.segment_bytes = journal.segment_bytes.min(most);
            journal.first_segment_bytes = journal.first_segment_bytes.min(journal.segment_bytes);
        }
        Ok(None) => {}
        Err(error) => warn!(%error, "cannot read the size of the file system"),
    }
}

/// Serves until a signal arrives. Then ends long polls, finishes accepted requests, and closes the connections.
async fn run(
    port: DataPort,
    bound: BoundPort,
    api: &Api,
    health: &Health,
    options: &Options,
    is_open: oneshot::Receiver<Result<(), JournalError>>,
) -> Result<(), ServeError> {
    let broker = health.broker.clone();
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;

    let listener = bound.listen("sqs")?;
    let (stop, is_stopping) = watch::channel(false);
    let (open, mut all_closed) = mpsc::channel::<()>(1);
    let accepting = tokio::spawn(port.run(listener, is_stopping, open));

    tokio::select! {
        opened = is_open => opened.unwrap_or(Err(JournalError::Poisoned))?,
        _ = terminate.recv() => return Ok(()),
        _ = interrupt.recv() => return Ok(()),
    }
    purpose::record(options);

    let visitor = Visitor::new(&broker, health.deployment.instance());
    declared_schedules::check_timings(api, &visitor, options).await?;
    declared_queues::make(api, &broker, visitor, options, &health.queues).await;

    let serving = async {
        health.deployment.wait_for_complete_log().await;
        info!("ready");
        service::notify(State::Ready);
        health.scripts.start();
        std::future::pending::<()>().await;
    };
    let terminated = async {
        terminate.recv().await;
        health.drain.wait_for_stop_delay().await;
    };
    tokio::select! {
        biased;
        () = serving => {}
        () = terminated => info!("SIGTERM: stopping"),
        _ = interrupt.recv() => info!("SIGINT: stopping"),
        () = broker.ended() => return Err(ServeError::CommitThread),
        () = health.deployment.declined_to_form() => return Err(ServeError::NoSealKey),
    }

    service::notify(State::Stopping);
    health.scripts.stop().await;
    health.drain.stop_webhooks().await;
    health.directory.report_last_key_uses(&broker).await;
    broker.flush_client_notes().await;
    health.deployment.stop_leading().await;
    if let Err(error) = broker.end_polls().await {
        warn!(%error, "cannot end long polls");
    }

    // Sending fails only if the accept loop has already ended.
    let _ = stop.send(true);
    let closed = timeout(STOP_TIMEOUT, async {
        // Ends when the last connection drops its sender; nothing is ever sent.
        if timeout(STOP_GRACE, all_closed.recv()).await.is_err() {
            broker.refuse_clients().await;
            // Giving up after this timeout is safe: each remaining connection either has made no change to the state,
            // or has a client that does not read its response.
            timeout(LAST_RESPONSES_TIMEOUT, all_closed.recv()).await?;
        }
        Ok(())
    });
    if closed.await.flatten().is_err() {
        warn!("connections were still open when the shutdown timeout ended");
    }

    accepting.abort();
    info!("stopped");
    Ok(())
}

/// Retries `take` briefly while a previous server still holds the resource. A killed process keeps its files and ports
/// until the kernel has released its memory.
fn retry_while_held<T, E>(
    mut take: impl FnMut() -> Result<T, E>,
    is_held: impl Fn(&E) -> bool,
) -> Result<T, E> {
    let since = Instant::now();
    loop {
        match take() {
            Err(error) if is_held(&error) && since.elapsed() < RELEASE_TIMEOUT => {
                thread::sleep(RELEASE_CHECK_INTERVAL)
            }
            result => return result,
        }
    }
}

fn bind(options: &Options, port: u16, scarce_receive_bytes: usize) -> Result<BoundPort, ServeError> {
    let address = SocketAddr::new(options.server.bind, port);
    let is_held = |error: &io::Error| error.kind() == io::ErrorKind::AddrInUse;
    let bound = retry_while_held(|| TcpListener::bind(address), is_held).and_then(|listener| {
        let bytes_each = options.server.memory_bytes / u64::from(options.server.connections_max);
        BoundPort::new(
            listener,
            &options.server.priority_networks,
            bytes_each,
            scarce_receive_bytes,
        )
    });
    bound.map_err(|source| ServeError::Bind { address, source })
}

/// Derives the broker options of an additional partition from the options of the first partition.
fn further_options(first: &broker::BrokerOptions, observer: &MetricsObserver) -> broker::BrokerOptions {
    broker::BrokerOptions {
        cache_bytes: first.cache_bytes / PARTITION_CACHE_DIVISOR,
        observer: Arc::new(observer.further()),
        ..first.clone()
    }
}

fn broker_options(
    options: &Options,
    clock: Arc<dyn Clock>,
    observer: Arc<MetricsObserver>,
    metrics: &Metrics,
    deployment: &Deployment,
    directory: &Directory,
) -> broker::BrokerOptions {
    broker::BrokerOptions {
        limits: match options.server.limits {
            config::Limits::Strict => broker::Limits::STRICT,
            config::Limits::Relaxed => broker::Limits::RELAXED,
        },
        inbox: InboxLimits {
            requests_max: options.broker.inbox_commands_max as usize,
            bytes_max: INBOX_BYTES_MAX,
        },
        budget: BudgetLimits {
            bytes_max: options.broker.bytes_in_flight_max,
            tenant_bytes_max: options.broker.tenant_bytes_in_flight_max,
        },
        in_flight_max: u64::from(options.broker.in_flight_max),
        dropped_seconds: u32::try_from(options.broker.keep_dropped.as_secs()).unwrap_or(u32::MAX),
        held: broker::HeldLimits {
            queues_max: options.broker.queues_max,
            ids_max: options.broker.deduplication_ids_max,
            memory_max: options.broker.state_memory_max,
            process_memory_max: options.server.memory_bytes,
            jobs_memory_max: options.broker.jobs_memory_bytes,
            configured: options.auth.keys.iter().map(|key| key.tenant).collect(),
        },
        kick_on_push: false,
        inline: reactors(options) == 1,
        erase_after: Some(options.store.erase_after),
        snapshot_log_bytes: options.store.snapshot_log_bytes,
        cache_bytes: usize::try_from(options.store.cache_bytes).unwrap_or(usize::MAX),
        reserve_bytes: options.store.reserve_bytes,
        clock,
        random: Arc::new(OsRandom),
        process: Arc::new(MeasuredProcess),
        meters: metrics.resources.clone(),
        observer,
        forwarder: deployment.forwarder(),
        peers: deployment.peers(),
        encryption: secrets::encryption(options, directory),
    }
}

fn api_options(options: &Options, health: &Health, open_files: OpenFiles) -> ApiOptions {
    let port = health.endpoints.data_address().port();
    ApiOptions {
        region: options.server.region.clone(),
        public_url: options.server.public_url.clone(),
        is_https: options.server.tls.is_some(),
        requests_per_tenant_max: options.server.requests_per_tenant_max,
        requests_max: options
            .server
            .requests_max
            .map(|max| open_files.for_connections(max)),
        is_dev: options.auth.dev,
        assumes_encryption: options.auth.dev || options.store.encryption == config::Encryption::External,
        emulation: emulation::api_emulation(options, port, health.scripts.takeover()),
        topics: webhook_sender::topic_options(options, health.directory.secrets.clone()),
    }
}

/// Creates the address tables of the two ports. Both tables share one [`Proxies`], so that each proxy warning is logged
/// once.
fn addresses(options: &Options) -> [Addresses; 2] {
    let proxies = Arc::new(Proxies::new(options.server.trusted_proxies.clone()));
    [proxies.clone(), proxies]
        .map(|proxies| Addresses::new(options.server.priority_networks.clone(), proxies))
}

/// Starts exporting traces if a collector is configured. A failure is logged, and does not stop the server.
fn traces(options: &Options, runtime: &Runtime) -> Option<Traces> {
    let url = options.traces.url.as_deref()?;
    // A query may contain a token, so the log omits the query.
    let collector = url.split_once('?').map_or(url, |(collector, _)| collector);

    Traces::start(url, runtime.handle())
        .inspect(|_| info!(collector, "sending traces"))
        .inspect_err(|error| warn!(%error, collector, "cannot send traces"))
        .ok()
}

/// Returns how many reactors the data plane has.
fn reactors(options: &Options) -> usize {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    options.server.reactors.unwrap_or((cores / 2).max(1))
}

/// Builds the reactors' runtime. A small machine gets one reactor: in measurements, the wake-ups of a second reactor
/// cost more than it gained.
fn data_runtime(options: &Options) -> io::Result<Runtime> {
    Builder::new_multi_thread()
        .worker_threads(reactors(options))
        .max_blocking_threads(turns::aside_threads_max())
        .thread_name("reactor")
        .on_thread_park(crate::net::note_idle)
        .enable_all()
        .build()
}

fn control_runtime(
    options: &Options,
    port: BoundPort,
    plane: ControlPlane,
    tls: Option<Tls>,
    open_files: OpenFiles,
    addresses: Addresses,
) -> io::Result<Runtime> {
    let runtime = crate::control::runtime()?;
    let listener = {
        let _context = runtime.enter();
        port.listen("control")?
    };

    plane.admin_api.spawn_tasks(&runtime);
    runtime.spawn(plane.health.broker.for_operators().keep_data_keys());
    runtime.spawn(partitions::drop_abandoned_restores(
        plane.health.broker.for_operators(),
    ));
    if let Some(instance) = plane.health.deployment.instance().cloned() {
        let log_of = move |partition| Some(instance.log_of(partition)?.status().marker?.log);
        runtime.spawn(partitions::keep(plane.health.broker.for_operators(), log_of));
    }

    let tls = tls.as_ref().map(Tls::for_other_port);
    let gate = plane.health.gate.clone();
    let idle_timeout = options.server.idle_timeout;
    let connections_max = open_files.for_operators();
    let meters = plane.metrics.resources.clone();
    let router = crate::control::console_pages::add_to(plane.clone().router());
    let router = crate::control::elasticmq_pages::add_to(router, plane.admin_api, options);

    let port = ControlPort::new(
        gate,
        router,
        tls,
        addresses,
        idle_timeout,
        connections_max,
        &meters,
    );
    runtime.spawn(port.run(listener));
    Ok(runtime)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operators_read_how_much_may_wait_for_its_commit() {
        let contents = format!("with {} MiB of contents", INBOX_BYTES_MAX >> 20);
        assert!(
            include_str!("../../../../../docs/reference/resources.md").contains(&contents),
            "{contents}"
        );
    }
}
