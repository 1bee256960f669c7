//! The routes of the control port: health, metrics and, with `--dev`, the test clock and the reset. The routes run on a
//! separate runtime.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use admin_api::{AdminApi, Caller, answer, authorization, json};
use admission::{Meters, Resource};
use axum::extract::{Query, Request, State};
use axum::handler::Handler;
use axum::http::{HeaderMap, Method, StatusCode, Uri, header};
use axum::middleware::{from_fn, map_response};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, any, get, options, post};
use axum::{Extension, Router};
use broker::KnownTopic;
use serde::Deserialize;
use telemetry::{Metrics, QueueSample, TopicSample};
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use types::TenantId;

use super::pages::{ClientAddress, PageScope, Pages};
use crate::node::{Health, METHODS, Port, Reset, drain, reset, web_pages};

/// Maximum length of the `/metrics` query string, which is parsed on the thread that serves probes.
const QUERY_BYTES_MAX: usize = 256;

#[derive(Debug, Clone)]
pub(crate) struct ControlPlane {
    pub(crate) health: Health,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) admin_api: AdminApi,
    pub(crate) region: String,
    pub(crate) is_dev: bool,
    pub(crate) reset: Option<Reset>,
    pub(crate) samples: Arc<Samples>,
    pub(crate) whole_pages: Arc<MetricsPageKinds>,
    /// Separate page caches and limits for operators of some accounts, so that they cannot lock out the monitoring of
    /// the whole server.
    pub(crate) account_pages: Arc<MetricsPageKinds>,
}

/// One [`Pages`] for each kind of metrics page. Each kind has its own memory budget, so that the much longer kinds
/// cannot crowd out the default page.
#[derive(Debug)]
pub(crate) struct MetricsPageKinds {
    metrics: Arc<Pages>,
    /// Metrics pages that list a non-default number of queues.
    sized: Arc<Pages>,
    cloudwatch: Arc<Pages>,
}

impl MetricsPageKinds {
    pub(crate) fn new(memory_bytes: u64, meters: &Meters) -> Arc<Self> {
        let pages = || Pages::new(config::metrics_pages_bytes(memory_bytes), meters);
        Arc::new(Self {
            metrics: pages(),
            sized: pages(),
            cloudwatch: pages(),
        })
    }
}

/// The most recent queue samples. Only one request collects samples at a time, and waiting requests reuse the result,
/// so that many scrapers cannot starve the rest of the port.
#[derive(Debug, Default)]
pub(crate) struct Samples {
    last: Mutex<Option<(Instant, Arc<Vec<QueueSample>>)>>,
    /// Whether the test clock has moved since the last scrape.
    is_clock_advanced: AtomicBool,
}

impl ControlPlane {
    fn pages(&self, caller: &Caller) -> &MetricsPageKinds {
        match caller.accounts() {
            None => &self.whole_pages,
            Some(_) => &self.account_pages,
        }
    }

    /// Renders the default `/metrics` page, as for a request without a query.
    pub(crate) async fn usual_metrics(&self, caller: &Caller) -> String {
        metrics_page(self, caller, queues_max()).await
    }

    pub(crate) fn router(self) -> Router {
        let mut router = Router::new()
            .route("/health", probe(health))
            .route("/healthz", probe(health))
            .route("/ready", probe(ready))
            .route("/api/cluster/status", probe(cluster_status))
            .route("/leader", probe(leader))
            .route(
                drain::PATH,
                any(Health::drain_route).with_state(self.health.clone()),
            )
            .route("/metrics", get(metrics))
            .route("/metrics/cloudwatch", get(cloudwatch));

        if self.is_dev {
            router = router.route("/_holdfast/clock/advance", post(advance));
        }
        if let Some(state) = self.reset.clone() {
            router = router.route(reset::PATH, any(reset).with_state(state));
        }

        let is_dev = self.is_dev;
        let admin_api = self.admin_api.router();
        let router = router.with_state(self).merge(admin_api);
        if is_dev {
            router.layer(from_fn(web_pages::reject_foreign))
        } else {
            router
        }
    }
}

/// Routes `GET` and `OPTIONS` to a health check handler.
fn probe<T: 'static>(page: impl Handler<T, ControlPlane>) -> MethodRouter<ControlPlane> {
    let allow = |response: Response| async { ([(header::ALLOW, METHODS)], response) };
    options(page.clone()).route_layer(map_response(allow)).get(page)
}

async fn health(State(plane): State<ControlPlane>, request: Request) -> Response {
    let named = request.uri().authority().map(|authority| authority.as_str());
    let host = named.or_else(|| request.headers().get(header::HOST)?.to_str().ok());
    let origin = request.extensions().get();
    json(
        plane
            .health
            .health(Port::Control, host.unwrap_or_default(), origin),
    )
}

async fn ready(State(plane): State<ControlPlane>) -> Response {
    json(plane.health.ready())
}

async fn cluster_status(State(plane): State<ControlPlane>) -> Response {
    json(plane.health.cluster_status())
}

async fn leader(State(plane): State<ControlPlane>) -> Response {
    json(plane.health.leader())
}

#[derive(Debug, Deserialize)]
struct MetricsQuery {
    /// Maximum number of queues, and of topics, that get their own time series.
    #[serde(default = "queues_max")]
    queues: usize,
}

fn wanted(uri: &Uri) -> Result<MetricsQuery, (StatusCode, String)> {
    if uri.query().is_some_and(|query| query.len() > QUERY_BYTES_MAX) {
        let text =
            format!("the query is longer than {QUERY_BYTES_MAX} bytes: the only parameter is queues=N\n");
        return Err((StatusCode::URI_TOO_LONG, text));
    }

    let Query(wanted) = Query::try_from_uri(uri).map_err(|error| (error.status(), error.body_text()))?;
    Ok(wanted)
}

const fn queues_max() -> usize {
    telemetry::QUEUES_MAX
}

fn topic_sample(topic: &KnownTopic) -> TopicSample {
    let counts = &topic.counts;
    TopicSample {
        tenant: topic.key.tenant.to_string(),
        topic: topic.key.name.to_string(),
        published: counts.published.load(Relaxed),
        deliveries: [
            ("delivered", counts.delivered.load(Relaxed)),
            ("filtered", counts.filtered.load(Relaxed)),
            ("dead_lettered", counts.dead_lettered.load(Relaxed)),
            ("dropped", counts.dropped.load(Relaxed)),
        ],
    }
}

/// Renders a page from fresh samples of the queues that the caller may see.
async fn queue_page(
    plane: &ControlPlane,
    caller: &Caller,
    render: impl FnOnce(&[QueueSample]) -> String + Send + 'static,
) -> String {
    let asked = Instant::now();
    let mut last = plane.samples.last.lock().await;
    let samples = match &*last {
        Some((began, samples)) if *began >= asked => Arc::clone(samples),
        Some(_) | None => {
            let began = Instant::now();
            let samples = Arc::new(plane.admin_api.queue_samples().await);
            *last = Some((began, Arc::clone(&samples)));
            samples
        }
    };

    // Rendering a long page is slow, so keep it off the control thread.
    let caller = caller.clone();
    let render_visible = move || {
        if caller.accounts().is_none() {
            return render(&samples);
        }

        let visible = samples
            .iter()
            .filter(|sample| sees_label(&caller, &sample.tenant));
        render(&visible.cloned().collect::<Vec<_>>())
    };
    let page = spawn_blocking(render_visible).await;
    drop(last);
    page.unwrap_or_default()
}

async fn cloudwatch(
    State(plane): State<ControlPlane>,
    Extension(client): Extension<ClientAddress>,
    headers: HeaderMap,
) -> Response {
    let caller = match plane.health.gate.identify_scraper(authorization(&headers)).await {
        Ok(caller) => caller,
        Err(rejection) => return answer(rejection),
    };

    let region = plane.region.clone();
    let page = queue_page(&plane, &caller, move |samples| {
        telemetry::render_cloudwatch(samples, &region)
    });
    let scope = PageScope::new(&caller, 0);
    plane.pages(&caller).cloudwatch.answer(client, scope, page).await
}

async fn metrics(
    State(plane): State<ControlPlane>,
    Extension(client): Extension<ClientAddress>,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    let caller = match plane.health.gate.identify_scraper(authorization(&headers)).await {
        Ok(caller) => caller,
        Err(rejection) => return answer(rejection),
    };
    let wanted = match wanted(&uri) {
        Ok(wanted) => wanted,
        Err(refusal) => return refusal.into_response(),
    };

    let page = metrics_page(&plane, &caller, wanted.queues);
    let pages = if wanted.queues == queues_max() {
        &plane.pages(&caller).metrics
    } else {
        &plane.pages(&caller).sized
    };
    pages
        .answer(client, PageScope::new(&caller, wanted.queues), page)
        .await
}

/// Renders the metrics page for the caller's accounts, with separate time series for up to `queues` queues and as many
/// topics.
async fn metrics_page(plane: &ControlPlane, caller: &Caller, queues: usize) -> String {
    // Findings (detected problems) are refreshed on a real-time schedule. After the test clock has advanced, refresh
    // now so that alert tests do not see stale findings.
    if plane.samples.is_clock_advanced.swap(false, Relaxed) {
        plane.admin_api.renew_findings().await;
    }

    let waiting = plane.health.broker.waiting();
    plane
        .metrics
        .inbox_commands
        .set(i64::try_from(waiting).unwrap_or(i64::MAX));
    let connections = plane.metrics.resources.read(Resource::Connections).used;
    plane.metrics.connections_open.set(connections.cast_signed());
    plane.health.deployment.measure(&plane.metrics);
    plane.admin_api.measure_backups();

    let mut archives = plane.admin_api.archive_samples().await;
    archives.retain(|archive| sees_label(caller, &archive.tenant));

    let admin_api = plane.admin_api.clone();
    let viewer = caller.clone();
    let queues = queue_page(plane, caller, move |samples| {
        if viewer.accounts().is_none() {
            admin_api.note_scrape(samples.len(), queues);
        }

        let topics: Vec<_> = admin_api
            .held_topics()
            .iter()
            .filter(|topic| viewer.sees(topic.key.tenant))
            .map(|topic| topic_sample(topic))
            .collect();
        telemetry::render_queues(samples, queues)
            + &telemetry::render_topics(&topics, queues)
            + &telemetry::render_archives(&archives, queues)
    });
    let queues = queues.await;
    let losses = telemetry::render_losses(&plane.admin_api.loss_samples().await);

    visible_series(plane.metrics.render(), caller) + &losses + &queues
}

/// Returns whether the caller may see a series with this value of the label `tenant`.
fn sees_label(caller: &Caller, tenant: &str) -> bool {
    caller.accounts().is_none_or(|own| {
        tenant
            .parse::<TenantId>()
            .is_ok_and(|tenant| own.contains(&tenant))
    })
}

/// Removes the series of the accounts that the caller may not see from a rendered page.
fn visible_series(page: String, caller: &Caller) -> String {
    if caller.accounts().is_none() {
        return page;
    }

    let is_visible = |line: &&str| {
        let tenant = line
            .split_once("tenant=\"")
            .and_then(|(_, rest)| rest.split('"').next());
        tenant.is_none_or(|tenant| sees_label(caller, tenant))
    };
    page.split_inclusive('\n').filter(is_visible).collect()
}

async fn reset(State(reset): State<Reset>, method: Method, uri: Uri, headers: HeaderMap) -> Response {
    let has = |name: &str| headers.contains_key(name);
    answer(reset.answer(method.as_str(), uri.query(), has).await)
}

#[derive(Debug, Deserialize)]
struct Advance {
    by: String,
}

async fn advance(State(plane): State<ControlPlane>, Query(advance): Query<Advance>) -> Response {
    let Some(by) = duration(&advance.by) else {
        let text = format!(
            "by={:?} is not a duration of up to 100 years: try 30s, 500ms, 10m or 2h\n",
            advance.by
        );
        return (StatusCode::BAD_REQUEST, text).into_response();
    };

    let advanced = async {
        // Forecasts count only the time since the first sample, so take that sample before a test advances the clock.
        plane.admin_api.begin_sampling().await?;
        plane.health.broker.advance_clock(by).await
    };

    match advanced.await {
        Ok(()) => {
            plane.samples.is_clock_advanced.store(true, Relaxed);
            let body = format!(r#"{{"advanced_millis":{}}}"#, by.as_millis());
            json((StatusCode::OK, body))
        }
        Err(error) => (StatusCode::SERVICE_UNAVAILABLE, format!("{error}\n")).into_response(),
    }
}

/// Maximum step of the test clock: longer than any duration in the server, yet far from overflowing a timestamp.
const ADVANCE_MAX: Duration = Duration::from_secs(100 * 365 * 86_400);

fn duration(text: &str) -> Option<Duration> {
    let duration = input::duration(text).ok();
    duration.filter(|duration| *duration <= ADVANCE_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_query_is_not_parsed() {
        let with = |pairs| {
            wanted(
                &format!("/metrics?queues=5{}", "&a".repeat(pairs))
                    .parse()
                    .unwrap(),
            )
        };
        assert_eq!(with(124).unwrap().queues, 5);
        assert_eq!(with(125).unwrap_err().0, StatusCode::URI_TOO_LONG);
    }

    #[test]
    fn the_clock_advances_by_at_most_100_years() {
        for (text, millis) in [
            ("30s", Some(30_000)),
            ("500ms", Some(500)),
            ("2h", Some(7_200_000)),
            ("1d", Some(86_400_000)),
            ("30", Some(30_000)),
            ("s", None),
            ("-1s", None),
            ("1.5s", Some(1_500)),
            ("99999999999999999999s", None),
            ("9999999999999999999d", None),
            ("18446744073709551615ms", None),
        ] {
            assert_eq!(duration(text), millis.map(Duration::from_millis), "{text:?}");
        }
    }
}
