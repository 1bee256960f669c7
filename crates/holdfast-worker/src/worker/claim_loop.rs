//! The worker: its settings, its handlers and the loop that claims jobs.

use std::collections::BTreeSet;
use std::future::ready;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;
use std::{env, fmt, process};

use ::client::jobs::encode;
use job_core::Word;
use job_core::limits::{CRASHES_ALONE, HOOK_KINDS_MAX};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep_until};
use types::BASELINE;
use types::limits::{RECEIVE_MESSAGES_MAX, WAIT_SECONDS};

use crate::client::connection::Client;
use crate::client::handle_scope::HandleSource;
use crate::client::task::Declaration;
use crate::client::transport::Transport;
use crate::replay::call::{Call, Postponement};
use crate::replay::carryover::Carryover;
use crate::replay::job::{Claim, Claimed, Job};
use crate::replay::lease::{Grantor, Halt, Lease};
use crate::replay::phase::Phase;
use crate::values::backoff::Backoff;
use crate::values::error::{Error, JobError, seconds, word};
use crate::values::last_failure::LastFailure;
use crate::worker::attempt::{Attempt, AttemptOutcome};
use crate::worker::breaker::{Breakers, Circuit, Turn};
use crate::worker::event::{Event, Observer};
use crate::worker::handler::{Handler, Middleware, Next};
use crate::worker::ledger::{HttpLedger, Ledger};
use crate::worker::notice::Notice;
use crate::worker::pace::Pace;
use crate::worker::queues::Queues;
use crate::worker::running::Admission;
use crate::worker::steps::Steps;
use crate::worker::supervisor::Supervisor;
use crate::worker::task_handler::TaskHandler;
use crate::worker::watchdog::GIVING_UP;

/// Default grace period. It leaves time to return jobs before Kubernetes kills the process after 30 seconds.
const GRACE: Duration = Duration::from_secs(25);
/// The lease if the queue's visibility timeout is 0 or cannot be read.
const LEASE_SECONDS: u32 = 30;
/// Default limit of abandoned threads (blocked handlers that outlive their attempts) per concurrency slot. The default
/// total is at least [`ABANDONED_LIMIT_MIN`].
const ABANDONED_PER_SLOT: usize = 4;
const ABANDONED_LIMIT_MIN: usize = 32;

/// Claims jobs from its queues and runs their handlers.
#[must_use = "a worker does nothing until `run_until` is awaited"]
pub struct Worker<L = HttpLedger> {
    transport: Transport,
    queues: Queues,
    ledger: Arc<L>,
    routes: Vec<Route<L>>,
    fallback: Option<Arc<Handler<L>>>,
    /// The handler of the failure deliveries of handlers without a hook.
    default_hook: Option<Arc<Handler<L>>>,
    tasks: Vec<Declaration>,
    middleware: Vec<Middleware>,
    observer: Observer,
    carryover: Carryover,
    max_abandoned: Option<usize>,
    name: Word,
    concurrency: usize,
    lease_seconds: Option<u32>,
    grace: Duration,
    stops_when_empty: bool,
    creates_queues: bool,
    health_address: Option<String>,
}

struct Route<L> {
    kind: String,
    versions: RangeInclusive<u32>,
    handler: Arc<Handler<L>>,
}

#[derive(Deserialize)]
struct Claims {
    jobs: Vec<Claim>,
}

impl Worker {
    /// Creates a worker that uses the server as its ledger (the record of which jobs are done).
    pub fn new(client: Client, queue: &str) -> Self {
        Self::with_ledger(client, queue, HttpLedger)
    }
}

impl<L: Ledger> Worker<L> {
    /// Creates a worker with a custom ledger (the record of which jobs are done), such as the application's database.
    pub fn with_ledger(client: Client, queue: &str, ledger: L) -> Self {
        let host = env::var("HOSTNAME").unwrap_or_else(|_| "worker".to_owned());
        let carryover = Carryover::new(HandleSource::new(client.transport.clone()));
        Self {
            transport: client.transport.for_worker(),
            queues: Queues {
                names: vec![queue.to_owned()],
                weights: Vec::new(),
            },
            ledger: Arc::new(ledger),
            routes: Vec::new(),
            fallback: None,
            default_hook: None,
            tasks: Vec::new(),
            middleware: Vec::new(),
            carryover,
            max_abandoned: None,
            observer: Arc::new(|_| {}),
            name: word(&format!("{host}-{}", process::id())),
            concurrency: 1,
            lease_seconds: None,
            grace: GRACE,
            stops_when_empty: false,
            creates_queues: false,
            health_address: None,
        }
    }

    /// Adds the handler for a kind and a range of payload versions. A worker with two handlers for the same kind and
    /// version does not start.
    pub fn on<T, H>(self, kind: &str, versions: RangeInclusive<u32>, handler: H) -> Self
    where
        T: DeserializeOwned + 'static,
        H: AsyncFn(Job<T>, Steps<L>) -> Result<(), JobError> + Send + Sync + 'static,
    {
        self.handle(kind, versions, Handler::new(handler))
    }

    /// Adds a handler like [`Self::on`], but takes a [`Handler`], which can have a timeout, a backoff or an output.
    pub fn handle(mut self, kind: &str, versions: RangeInclusive<u32>, handler: Handler<L>) -> Self {
        let kind = kind.to_owned();
        let handler = Arc::new(handler);
        self.routes.push(Route {
            kind,
            versions,
            handler,
        });
        self
    }

    /// Adds a handler that uses [steps and waits](crate::Workflow). The handler's return value becomes the job's
    /// output.
    ///
    /// A workflow behaves as if it ran in a single process that never crashes, or else stops with an error that names
    /// the step. For a timeout, a backoff or an attempt limit, pass a [`Handler::workflow`] to
    /// [`handle`](Self::handle).
    pub fn workflow<T, O, H>(self, kind: &str, versions: RangeInclusive<u32>, handler: H) -> Self
    where
        T: DeserializeOwned + 'static,
        O: Serialize + 'static,
        H: AsyncFn(Job<T>, Steps<L>) -> Result<O, JobError> + Send + Sync + 'static,
    {
        self.handle(kind, versions, Handler::workflow(handler))
    }

    /// Sets the fallback handler for all other jobs and for plain messages. The handler gets the payload as text.
    pub fn on_any<H>(self, handler: H) -> Self
    where
        H: AsyncFn(Job<String>, Steps<L>) -> Result<(), JobError> + Send + Sync + 'static,
    {
        self.handle_any(Handler::of_text(handler))
    }

    /// Sets the fallback like [`Self::on_any`], but takes a [`Handler`], which can have a timeout, a backoff or an
    /// output.
    pub fn handle_any(mut self, handler: Handler<L>) -> Self {
        self.fallback = Some(Arc::new(handler));
        self
    }

    /// Adds the [handler](crate::Task::handler) of a task, for the task's kind and payload version. A worker that does
    /// not serve the task's queue does not start.
    pub fn handle_task(mut self, TaskHandler { task, handler }: TaskHandler<L>) -> Self {
        if handler.hook.is_some() || self.default_hook.is_some() {
            task.note_hook();
        }

        let version = task.template.payload_version.unwrap_or(1);
        self = self.handle(&task.kind, version..=version, handler);
        self.tasks.push(task);
        self
    }

    /// Sets the [failure hook](Handler::on_failure) for handlers without their own, and for jobs that no worker has
    /// supported.
    pub fn on_failure<T, H>(mut self, hook: H) -> Self
    where
        T: DeserializeOwned + 'static,
        H: AsyncFn(Job<Result<T, String>>, LastFailure) -> Result<(), JobError> + Send + Sync + 'static,
    {
        self.default_hook = Some(Arc::new(Handler::from_hook(hook)));
        self.tasks.iter().for_each(Declaration::note_hook);
        self
    }

    /// Adds middleware that wraps each run of a handler and continues with [`Next::run`]. The middleware added first is
    /// outermost.
    ///
    /// A timeout or a cancel drops the middleware together with the handler. Use [`Worker::observe`] to see those
    /// outcomes too.
    pub fn middleware<M>(mut self, middleware: M) -> Self
    where
        M: AsyncFn(&Claimed, Next) -> Result<(), JobError> + Send + Sync + 'static,
    {
        let middleware = Arc::new(middleware);
        self.middleware.push(Arc::new(move |job, next| {
            let middleware = Arc::clone(&middleware);
            Box::pin(async move { middleware(&job, next).await })
        }));
        self
    }

    /// Adds a queue, up to 16 in total. Without weights, a queue is served only while the queues added earlier have no
    /// job ready.
    pub fn add_queue(mut self, queue: &str) -> Self {
        if !self.queues.names.iter().any(|name| name == queue) {
            self.queues.names.push(queue.to_owned());
        }
        self
    }

    /// Sets a queue's weight, which replaces the strict order. Each claim picks the queue to try first in proportion to
    /// the weights. The default weight is 1.
    pub fn weight(mut self, queue: &str, weight: u32) -> Self {
        self.queues.weights.push((queue.to_owned(), weight));
        self
    }

    /// Creates the worker's queues when it starts, and the queue of a follow-up or child when it is missing, with default settings.
    pub fn create_queues(mut self) -> Self {
        self.creates_queues = true;
        self
    }

    /// Serves `GET /live` and `GET /ready` at `HOST:PORT`. With port 0, [`Notice::HealthListening`] reports the chosen
    /// port.
    pub fn health(mut self, address: &str) -> Self {
        self.health_address = Some(address.to_owned());
        self
    }

    /// Sets how many blocked handlers may keep running after their attempts have ended. Above this limit the worker
    /// stops with an error, because only a restart ends those threads. The default is four times the concurrency, and
    /// at least 32.
    pub fn max_abandoned(mut self, threads: usize) -> Self {
        self.max_abandoned = Some(threads);
        self
    }

    /// Sets how many jobs run at once, each on its own thread. The default and minimum is 1.
    pub fn concurrency(mut self, jobs: usize) -> Self {
        self.concurrency = jobs.max(1);
        self
    }

    /// Sets the worker's name, which appears in job timelines. The default is `$HOSTNAME` with the process id.
    pub fn name(mut self, name: &str) -> Self {
        self.name = word(name);
        self
    }

    /// Sets the lease duration, from 1 second to 12 hours. After a crash, a job runs again when its lease ends. The
    /// default is the first queue's visibility timeout.
    pub fn lease(mut self, lease: Duration) -> Self {
        self.lease_seconds = Some(seconds(lease).max(1));
        self
    }

    /// Sets how long running jobs may continue once the worker begins to stop. The default is 25 seconds.
    pub fn grace(mut self, grace: Duration) -> Self {
        self.grace = grace;
        self
    }

    /// Makes the worker also stop when it is idle and no job is ready to run.
    pub fn until_empty(mut self) -> Self {
        self.stops_when_empty = true;
        self
    }

    /// Sets a function that is called for every [`Event`]. The function must not block, because the heartbeat thread
    /// calls it too.
    pub fn observe(mut self, observer: impl Fn(Event<'_>) + Send + Sync + 'static) -> Self {
        self.observer = Arc::new(observer);
        self
    }

    /// Fails if a setting is out of range, or if two handlers share a kind and version. A later handler may overlap
    /// earlier handlers only as a catch-all, with a wider range of versions. [`Self::run_until`] calls this first.
    pub fn check(&self) -> Result<(), Error> {
        let handlers = self.routes.iter().map(|route| &route.handler);
        let checked = handlers
            .chain(&self.fallback)
            .try_for_each(|handler| handler.check());
        checked.map_err(|text| Error::Setup(text.to_owned()))?;

        for (position, route) in self.routes.iter().enumerate() {
            route.check_after(&self.routes[..position])?;
        }

        let is_unserved = |task: &&Declaration| !self.queues.names.contains(&task.queue);
        if let Some(Declaration { kind, queue, .. }) = self.tasks.iter().find(is_unserved) {
            return Err(Error::Setup(format!(
                "the task {kind:?} is in the queue {queue}, which this worker does not serve; add it with `add_queue`"
            )));
        }

        self.queues.check().map_err(Error::Setup)
    }

    /// Runs jobs until `stop` completes, then stops gracefully.
    ///
    /// The worker waits for an unavailable server, and fails if the queue does not exist, the key is rejected, or the
    /// server's version is below 0.4.0.
    ///
    /// This method cannot return while the runtime is blocked. If the runtime stays blocked for one lease beyond a
    /// job's timeout or the grace period, the worker returns its jobs and ends the process with exit code 1.
    pub async fn run_until(self, stop: impl Future) -> Result<(), Error> {
        self.check()?;
        let supervisor = Supervisor::new(
            self.middleware.clone(),
            Arc::clone(&self.observer),
            self.transport.clone(),
        );
        let mut supervisor = supervisor.map_err(|error| {
            Error::Setup(format!(
                "cannot start the heartbeat thread: {error}; check `ulimit -a`"
            ))
        })?;

        if let Some(address) = &self.health_address {
            let bound = supervisor.serve_health(address, self.transport.clone());
            let address = bound.map_err(|error| {
                Error::Setup(format!(
                    "the health probe cannot listen on {address}: {error}; choose a free HOST:PORT"
                ))
            })?;
            Notice::HealthListening { address }.report(&self.observer);
        }

        let abandoned = supervisor.shared.abandoned.subscribe();
        let phase = supervisor.shared.phase.clone();
        let report = |cause: &str| Notice::RenewalFailed { cause }.report(&self.observer);
        let result = tokio::select! {
            biased;
            never = self.transport.report_failed_renewals(report) => match never {},
            _ = stop => Ok(()),
            () = phase.reached(Phase::Stopping) => Ok(()),
            error = self.too_many_abandoned(abandoned) => Err(error),
            result = Box::pin(self.claim_jobs(&mut supervisor)) => result,
        };

        supervisor.stop(self.grace).await;
        if phase.has_reached(Phase::GivingUp) {
            Err(Error::Setup(GIVING_UP.to_owned()))
        } else {
            result
        }
    }

    async fn too_many_abandoned(&self, mut abandoned: watch::Receiver<usize>) -> Error {
        let by_default = ABANDONED_LIMIT_MIN.max(self.concurrency.saturating_mul(ABANDONED_PER_SLOT));
        let limit = self.max_abandoned.unwrap_or(by_default);
        drop(abandoned.wait_for(|threads| *threads > limit).await);
        let text = format!(
            "more than {limit} handlers still block their threads after their attempts have ended; \
             restart the worker, and give blocking calls a timeout"
        );
        tracing::error!("{text}");
        Error::Setup(text)
    }

    async fn claim_jobs(&self, supervisor: &mut Supervisor) -> Result<(), Error> {
        if self.creates_queues {
            for queue in &self.queues.names {
                self.retry(|| self.transport.create_queue(queue, Duration::ZERO))
                    .await?;
            }
        }

        let lease_seconds = match self.lease_seconds {
            Some(seconds) => Some(seconds),
            None => {
                self.retry(|| self.transport.visibility_seconds(&self.queues.names[0]))
                    .await?
            }
        };

        // `was_served` means that Holdfast has responded before.
        let mut was_served = self.lease_seconds.is_none() && lease_seconds.is_some();
        let lease_seconds = lease_seconds
            .filter(|seconds| *seconds > 0)
            .unwrap_or(LEASE_SECONDS);
        supervisor.start_watchdog(Duration::from_secs(lease_seconds.into()), self.grace);

        let mut pace = Pace::default();
        loop {
            let running = supervisor.at_most(self.concurrency - 1).await;
            if pace.has_met_failures() && supervisor.shared.breakers.open_kinds().is_empty() {
                pace = Pace::default();
            }

            let may_wait = !self.stops_when_empty && !pace.is_yielding(Instant::now());
            let claim = || self.claim(self.concurrency - running, lease_seconds, was_served, may_wait);
            let Claims { jobs } = self.retry(claim).await?;
            was_served = true;
            self.require_baseline(&jobs).await?;

            if jobs.is_empty() && self.stops_when_empty {
                match running {
                    0 => return Ok(()),
                    _ => supervisor.at_most(running - 1).await,
                };
            }

            let was_empty = jobs.is_empty();
            for claim in jobs {
                self.start(supervisor, &mut pace, claim, lease_seconds).await;
            }

            if let Some(pause) = pace.end_claim(was_empty, Instant::now()) {
                sleep_until(Instant::now() + pause).await;
            }
        }
    }

    async fn claim(
        &self,
        free_slots: usize,
        lease_seconds: u32,
        was_served: bool,
        may_wait: bool,
    ) -> Result<Claims, Error> {
        // The first claim and a claim after an outage do not long-poll, so that the worker learns at once that the
        // server is reachable.
        let waits = may_wait && was_served && self.transport.reaches_server();
        let mut body = json!({
            "worker": self.name,
            "max": free_slots.min(RECEIVE_MESSAGES_MAX as usize),
            "wait_seconds": if waits { *WAIT_SECONDS.end() } else { 0 },
            "lease_seconds": lease_seconds,
        });

        let hooked_kinds = self.hooked_kinds();
        if !hooked_kinds.is_empty() {
            body["on_failure"] = json!(hooked_kinds);
        }

        let path = match self.queues.order().as_slice() {
            [queue] => format!("/claims/{}", encode(queue)),
            queues => {
                body["queues"] = queues.into();
                "/claims".to_owned()
            }
        };

        self.transport
            .served(was_served)
            .post(&path, &body, Duration::ZERO)
            .await
    }

    /// Returns the kinds for which this worker has a failure hook, or `*` for all kinds.
    fn hooked_kinds(&self) -> BTreeSet<&str> {
        let hooked = self.routes.iter().filter(|route| route.handler.hook.is_some());
        let kinds: BTreeSet<_> = hooked.map(|route| route.kind.as_str()).collect();

        let has_hooked_fallback = self
            .fallback
            .as_ref()
            .is_some_and(|handler| handler.hook.is_some());
        if self.default_hook.is_some() || has_hooked_fallback || kinds.len() > HOOK_KINDS_MAX {
            BTreeSet::from(["*"])
        } else {
            kinds
        }
    }

    /// Fails if the claims come from a server that is too old for this library. The jobs are snoozed first, so that
    /// other workers get them at once and no attempt is counted.
    async fn require_baseline(&self, claims: &[Claim]) -> Result<(), Error> {
        let Some(outdated) = claims.iter().find(|claim| claim.feature_level < Some(BASELINE)) else {
            return Ok(());
        };

        let snooze = Call::Snooze(Postponement::default());
        for claim in claims {
            let (name, body) = snooze.encode(&claim.lease);
            let path = format!("{}/{name}", claim.path());
            let snoozed = self.transport.post::<IgnoredAny>(&path, &body, Duration::ZERO);
            if let Err(error) = snoozed.await {
                tracing::warn!(job_id = claim.id, %error, "cannot return the job; it runs again after its lease");
            }
        }

        let reported = match outdated.feature_level {
            Some(level) => format!("feature level {level}"),
            None => "no feature level".to_owned(),
        };
        Err(Error::Setup(format!(
            "the server reports {reported}, and this library needs level {BASELINE}; \
             upgrade the server to 0.4.0 or later, on all its nodes"
        )))
    }

    async fn start(
        &self,
        supervisor: &mut Supervisor,
        pace: &mut Pace,
        mut claim: Claim,
        lease_seconds: u32,
    ) {
        let runs_alone = claim.crashes >= CRASHES_ALONE;
        let grantor = Grantor::Server {
            transport: self.transport.served(true),
            path: claim.path(),
            token: claim.lease.clone(),
        };

        let fits = |route: &Route<L>| {
            claim.kind.as_ref() == Some(&route.kind) && route.versions.contains(&claim.payload_version())
        };
        let route = self.routes.iter().position(fits);
        let routed = route
            .map(|route| &self.routes[route].handler)
            .or(self.fallback.as_ref());
        let handler = self.handler_of(&claim, routed);

        claim.backoff = claim.backoff.or(routed.and_then(|handler| handler.backoff));
        let lease = Lease::new(
            grantor,
            lease_seconds,
            claim.attempt_limit_from(handler.max_attempts),
            handler.is_workflow,
        );
        let phase = supervisor.shared.phase.clone();
        let job = Claimed::new(claim, lease, phase, self.carryover.clone());

        let circuit = self.circuit_of(&job, route, &supervisor.shared.breakers);
        let attempt = Attempt {
            job,
            ledger: Arc::clone(&self.ledger),
            observer: Arc::clone(&self.observer),
            queue_creator: self.creates_queues.then(|| self.transport.clone()),
        };

        // Snooze the job if a circuit breaker turns it away. A worker that stops at an empty queue would leave snoozed
        // jobs undone, so such a worker waits for the breaker instead.
        if !runs_alone && !self.stops_when_empty {
            let admission = circuit.as_ref().map_or_else(
                || Ok(Turn::default()),
                |circuit| try_admit(&attempt.job, circuit, &supervisor.shared.breakers, pace),
            );
            return supervisor.start(attempt, handler, circuit, ready(admission));
        }

        let breaker = circuit.as_ref().map(|circuit| Arc::clone(&circuit.of_kind));
        let turn = breaker.unwrap_or_default().admit();
        if !runs_alone {
            return supervisor.start(attempt, handler, circuit, async { Ok(turn.await) });
        }

        // This job may be crashing workers. The server delivers the job alone, and the job runs alone so that a crash
        // affects no other job.
        let (go, may_start) = oneshot::channel();
        supervisor.start(attempt, handler, circuit, async {
            may_start
                .await
                .map_err(|_| AttemptOutcome::Halted(Halt::Stopping))?;
            Ok(turn.await)
        });

        supervisor.at_most(1).await;
        if go.send(()).is_ok() {
            supervisor.at_most(0).await;
        }
    }

    /// Returns the code to run for a claim: the `routed` handler of its kind and version, or a failure hook.
    fn handler_of(&self, claim: &Claim, routed: Option<&Arc<Handler<L>>>) -> Arc<Handler<L>> {
        let unsupported = || Arc::new(Handler::unsupported());
        if !claim.on_failure {
            return routed.cloned().unwrap_or_else(unsupported);
        }

        let default_hook = self.default_hook.clone();
        match routed {
            Some(handler) => {
                let hook = handler.hook.clone().or(default_hook);
                hook.unwrap_or_else(|| Arc::new(Handler::empty_hook()))
            }
            None if claim.last_failure().reason == "unsupported" => default_hook.unwrap_or_else(unsupported),
            // The worker that has the handler may have its hook too.
            None => unsupported(),
        }
    }

    fn circuit_of(&self, job: &Claimed, route: Option<usize>, breakers: &Breakers) -> Option<Circuit> {
        if job.is_failure_delivery() {
            return None;
        }

        // Each snooze of a plain message counts as a receive, so a group's breaker would dead-letter its backlog.
        let group = if job.claim.is_job() { job.group() } else { None };
        // A worker that stops at an empty queue snoozes nothing, and jobs that waited would take the other groups' slots.
        let isolates_group = !self.stops_when_empty;
        Some(breakers.circuit(route, job.kind().unwrap_or_default(), group, isolates_group))
    }

    async fn retry<T, F: Future<Output = Result<T, Error>>>(&self, call: impl Fn() -> F) -> Result<T, Error> {
        let mut backoff = Backoff::default();
        loop {
            match call().await {
                Err(error) if error.is_retryable() => {
                    tracing::warn!(queue = self.queues.names.join(","), %error, "cannot claim jobs; retrying");
                    (self.observer)(Event::Unavailable(&error));
                }
                result => return result,
            }
            backoff.wait().await;
        }
    }
}

/// Returns a permit to run the job now, or the snooze with which the breaker of its group or kind turns it away. Only
/// the kind's breaker slows down claims, because the server already shares deliveries between groups.
fn try_admit(job: &Claimed, circuit: &Circuit, breakers: &Breakers, pace: &mut Pace) -> Admission {
    let now = Instant::now();
    let turned_away = |snooze: Duration| AttemptOutcome::TurnedAway(seconds(snooze));
    let of_group = breakers
        .try_admit_group(circuit, job.attempt(), now)
        .map_err(turned_away)?;

    pace.note(job.id(), circuit.of_kind.is_open(), now);
    match circuit.of_kind.try_admit(job.attempt(), now) {
        Some(of_kind) => Ok(of_kind.and(of_group)),
        None => Err(turned_away(pace.give_back(job.id(), now))),
    }
}

impl<L> Route<L> {
    /// Rejects a route that overlaps an `earlier` route. The first matching route gets a job, so a catch-all may follow
    /// narrower routes if at least one version is left for the catch-all.
    fn check_after(&self, earlier: &[Self]) -> Result<(), Error> {
        let kind = &self.kind;
        let own = &self.versions;
        let rivals: Vec<_> = earlier
            .iter()
            .filter(|route| route.kind == *kind)
            .map(|route| &route.versions)
            .filter(|rival| own.start().max(rival.start()) <= own.end().min(rival.end()))
            .collect();
        let Some(first) = rivals.first() else {
            return Ok(());
        };

        let covers_rivals = rivals
            .iter()
            .all(|rival| own.contains(rival.start()) && own.contains(rival.end()));
        let has_version_left = rivals
            .iter()
            .filter_map(|rival| rival.end().checked_add(1))
            .chain([*own.start()])
            .any(|version| own.contains(&version) && !rivals.iter().any(|rival| rival.contains(&version)));

        if covers_rivals && has_version_left {
            return Ok(());
        }

        let version = own.start().max(first.start());
        Err(Error::Setup(format!(
            "kind {kind:?} has two handlers for payload version {version}; remove one, or give them separate versions"
        )))
    }
}

impl<L> fmt::Debug for Worker<L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Worker({}, queue {})", self.name, self.queues.names.join(","))
    }
}
