//! Per-queue metric series. The series are rebuilt on each scrape, so a deleted queue leaves no series behind.

use std::collections::BTreeMap;

use crate::declared_metric::{DeclaredMetric, Kind, Page};

/// Default maximum number of queues that have their own series.
pub const QUEUES_MAX: usize = 2_000;

/// Current metric values of one queue.
#[derive(Debug, Clone, Default)]
pub struct QueueSample {
    /// Account that owns the queue.
    pub tenant: String,
    /// Name of the queue.
    pub queue: String,
    /// Messages that can be received.
    pub visible: u64,
    /// Messages that were received and not deleted, and whose visibility timeout has not expired.
    pub in_flight: u64,
    /// Messages whose delay has not ended.
    pub delayed: u64,
    /// Total bytes of message contents.
    pub bytes: u64,
    /// Age of the oldest message, or 0 if the queue is empty.
    pub oldest_age_seconds: f64,
    /// Time for which the oldest due (ready for delivery) message has waited, or 0 if no message is due.
    pub oldest_due_age_seconds: f64,
    /// The acceptable wait of a due message, if the queue has one.
    pub max_wait_seconds: Option<u64>,
    /// Messages sent. This counter and the following counters start at 0 when the server starts.
    pub sent: u64,
    /// Messages delivered to receivers.
    pub received: u64,
    /// Messages deleted by clients.
    pub deleted: u64,
    /// Messages moved to the dead-letter queue.
    pub dead_lettered: u64,
    /// Messages deleted because they exceeded the retention period.
    pub expired: u64,
    /// Sends that duplicated an earlier send.
    pub deduplicated: u64,
    /// Attempts that a worker reported as failed, or that timed out.
    pub failed_attempts: u64,
    /// Leases and visibility timeouts that ran out.
    pub expired_leases: u64,
    /// Job counts by state; empty if the queue has no jobs.
    pub jobs: Vec<(&'static str, u64)>,
    /// Counts of queued and waiting jobs by the reason for waiting; empty if the queue has no jobs.
    pub waiting_jobs: Vec<(&'static str, u64)>,
    /// The queue's findings (diagnosed problems): each finding code with its worst severity level.
    pub findings: Vec<(&'static str, &'static str)>,
    /// The queue's concurrency and rate limits by name; empty if the queue has no limits.
    pub limits: Vec<(&'static str, f64)>,
    /// Jobs and messages that count against the queue's concurrency limit.
    pub running: u64,
}

const fn queue_metric(
    name: &'static str,
    kind: Kind,
    unit: &'static str,
    meaning: &'static str,
) -> DeclaredMetric {
    DeclaredMetric {
        name,
        kind,
        unit,
        meaning,
        labels: &["tenant", "queue"],
    }
}

static MESSAGES: DeclaredMetric = DeclaredMetric {
    labels: &["tenant", "queue", "state"],
    ..queue_metric(
        "holdfast_queue_messages",
        Kind::Gauge,
        "messages",
        "Messages of a queue, by state: visible, in_flight or delayed.",
    )
};

static JOBS: DeclaredMetric = DeclaredMetric {
    labels: &["tenant", "queue", "state"],
    ..queue_metric(
        "holdfast_queue_jobs",
        Kind::Gauge,
        "jobs",
        "Jobs of a queue, by state. Absent for a queue without jobs.",
    )
};

static WAITING_JOBS: DeclaredMetric = DeclaredMetric {
    labels: &["tenant", "queue", "reason"],
    ..queue_metric(
        "holdfast_queue_waiting_jobs",
        Kind::Gauge,
        "jobs",
        "Queued and waiting jobs of a queue, by why they wait: due, held (by a pause or a limit), scheduled, retrying, unsupported, snoozed, sleeping, awaiting_signal, awaiting_children or awaiting_room. Absent for a queue without jobs.",
    )
};

static FINDINGS: DeclaredMetric = DeclaredMetric {
    labels: &["tenant", "queue", "code", "level"],
    ..queue_metric(
        "holdfast_queue_findings",
        Kind::Gauge,
        "",
        "1 for each code among the findings about a queue, at its worst level, renewed every 10 s. Absent for a queue without findings.",
    )
};

static LIMIT: DeclaredMetric = DeclaredMetric {
    labels: &["tenant", "queue", "limit"],
    ..queue_metric(
        "holdfast_queue_limit",
        Kind::Gauge,
        "jobs",
        "The limits that are set on a queue: concurrency, concurrency_per_group, rate or rate_per_group. Rates are in jobs a second.",
    )
};

static RUNNING: DeclaredMetric = queue_metric(
    "holdfast_queue_running",
    Kind::Gauge,
    "jobs",
    "Jobs and messages of a queue that count against its concurrency. Absent for a queue without limits.",
);

static MAX_WAIT: DeclaredMetric = queue_metric(
    "holdfast_queue_max_wait_seconds",
    Kind::Gauge,
    "seconds",
    "The acceptable wait of a queue's due messages. Absent for a queue without this setting.",
);

type Reading = fn(&QueueSample) -> f64;

/// Metrics with one sample per queue, each with the function that reads the sample.
static READINGS: [(DeclaredMetric, Reading); 11] = [
    (
        queue_metric(
            "holdfast_queue_bytes",
            Kind::Gauge,
            "bytes",
            "Bytes of the messages in a queue.",
        ),
        |queue| number(queue.bytes),
    ),
    (
        queue_metric(
            "holdfast_queue_oldest_message_age_seconds",
            Kind::Gauge,
            "seconds",
            "Age of the oldest message of a queue; 0 if it has none.",
        ),
        |queue| queue.oldest_age_seconds,
    ),
    (
        queue_metric(
            "holdfast_queue_oldest_due_message_age_seconds",
            Kind::Gauge,
            "seconds",
            "How long the oldest due message of a queue has waited; 0 if it has none. Delayed and in-flight messages are not due, nor jobs that wait or are quarantined, nor those behind such a job in a FIFO group.",
        ),
        |queue| queue.oldest_due_age_seconds,
    ),
    (
        queue_metric(
            "holdfast_queue_sent_total",
            Kind::Counter,
            "messages",
            "Messages accepted into a queue.",
        ),
        |queue| number(queue.sent),
    ),
    (
        queue_metric(
            "holdfast_queue_received_total",
            Kind::Counter,
            "messages",
            "Messages received from a queue; each delivery counts.",
        ),
        |queue| number(queue.received),
    ),
    (
        queue_metric(
            "holdfast_queue_deleted_total",
            Kind::Counter,
            "messages",
            "Messages of a queue deleted by clients.",
        ),
        |queue| number(queue.deleted),
    ),
    (
        queue_metric(
            "holdfast_queue_dead_lettered_total",
            Kind::Counter,
            "messages",
            "Messages that left a queue for its dead-letter queue.",
        ),
        |queue| number(queue.dead_lettered),
    ),
    (
        queue_metric(
            "holdfast_queue_expired_total",
            Kind::Counter,
            "messages",
            "Messages of a queue that expired.",
        ),
        |queue| number(queue.expired),
    ),
    (
        queue_metric(
            "holdfast_queue_deduplicated_total",
            Kind::Counter,
            "messages",
            "Duplicate sends to a FIFO queue.",
        ),
        |queue| number(queue.deduplicated),
    ),
    (
        queue_metric(
            "holdfast_queue_failed_attempts_total",
            Kind::Counter,
            "attempts",
            "Attempts in a queue that failed or timed out. A job that is snoozed or given back as unsupported has not failed.",
        ),
        |queue| number(queue.failed_attempts),
    ),
    (
        queue_metric(
            "holdfast_queue_expired_leases_total",
            Kind::Counter,
            "leases",
            "Leases of jobs and visibility timeouts of messages that ran out in a queue.",
        ),
        |queue| number(queue.expired_leases),
    ),
];

static TENANT_MESSAGES: DeclaredMetric = DeclaredMetric {
    labels: &["tenant", "state"],
    ..queue_metric(
        "holdfast_tenant_messages",
        Kind::Gauge,
        "messages",
        "Messages in all queues of an account, by state, including queues without their own series.",
    )
};

static DROPPED: DeclaredMetric = DeclaredMetric {
    labels: &[],
    ..queue_metric(
        "holdfast_metrics_series_dropped",
        Kind::Gauge,
        "queues",
        "Queues without their own series because there are too many. `/metrics?queues=N` returns more.",
    )
};

/// Returns the declarations of the queue metrics.
pub(crate) fn declared() -> impl Iterator<Item = &'static DeclaredMetric> {
    let readings = READINGS.iter().map(|(declared, _)| declared);
    [
        &MESSAGES,
        &JOBS,
        &WAITING_JOBS,
        &FINDINGS,
        &LIMIT,
        &RUNNING,
        &MAX_WAIT,
    ]
    .into_iter()
    .chain(readings)
    .chain([&TENANT_MESSAGES, &DROPPED])
}

#[expect(clippy::cast_precision_loss, reason = "Prometheus has no other numbers")]
const fn number(count: u64) -> f64 {
    count as f64
}

fn states(queue: &QueueSample) -> [(&'static str, u64); 3] {
    [
        ("visible", queue.visible),
        ("in_flight", queue.in_flight),
        ("delayed", queue.delayed),
    ]
}

/// Renders the queue metrics. At most `queues_max` queues get their own series, shared fairly among accounts.
pub fn render_queues(queues: &[QueueSample], queues_max: usize) -> String {
    let shown = shown(queues, queues_max, |queue| &queue.tenant);
    let dropped = queues.len() - shown.len();
    let mut page = Page::default();

    page.head(&MESSAGES);
    for queue in &shown {
        by_label(&mut page, &MESSAGES, queue, "state", &states(queue));
    }

    page.head(&JOBS);
    for queue in &shown {
        by_label(&mut page, &JOBS, queue, "state", &queue.jobs);
    }

    page.head(&WAITING_JOBS);
    for queue in &shown {
        by_label(&mut page, &WAITING_JOBS, queue, "reason", &queue.waiting_jobs);
    }

    findings(&mut page, &shown);
    limits(&mut page, &shown);
    max_waits(&mut page, &shown);

    for (declared, reading) in &READINGS {
        page.head(declared);
        for queue in &shown {
            let labels = [("tenant", &*queue.tenant), ("queue", &*queue.queue)];
            page.sample(declared.name, "", &labels, reading(queue));
        }
    }

    let mut tenants: BTreeMap<(&str, &str), u64> = BTreeMap::new();
    for queue in queues {
        for (state, count) in states(queue) {
            *tenants.entry((&queue.tenant, state)).or_default() += count;
        }
    }
    page.head(&TENANT_MESSAGES);
    for ((tenant, state), count) in tenants {
        page.sample(
            TENANT_MESSAGES.name,
            "",
            &[("tenant", tenant), ("state", state)],
            count,
        );
    }

    page.head(&DROPPED);
    page.sample(DROPPED.name, "", &[], dropped);
    page.into_text()
}

fn findings(page: &mut Page, queues: &[&QueueSample]) {
    page.head(&FINDINGS);
    for queue in queues {
        for (code, level) in &queue.findings {
            let labels = [
                ("tenant", &*queue.tenant),
                ("queue", &queue.queue),
                ("code", code),
                ("level", level),
            ];
            page.sample(FINDINGS.name, "", &labels, 1);
        }
    }
}

fn limits(page: &mut Page, queues: &[&QueueSample]) {
    let limited = || queues.iter().filter(|queue| !queue.limits.is_empty());
    page.head(&LIMIT);
    for queue in limited() {
        for (name, limit) in &queue.limits {
            let labels = [
                ("tenant", &*queue.tenant),
                ("queue", &queue.queue),
                ("limit", name),
            ];
            page.sample(LIMIT.name, "", &labels, limit);
        }
    }

    page.head(&RUNNING);
    for queue in limited() {
        let labels = [("tenant", &*queue.tenant), ("queue", &*queue.queue)];
        page.sample(RUNNING.name, "", &labels, queue.running);
    }
}

fn max_waits(page: &mut Page, queues: &[&QueueSample]) {
    page.head(&MAX_WAIT);
    for queue in queues {
        if let Some(seconds) = queue.max_wait_seconds {
            let labels = [("tenant", &*queue.tenant), ("queue", &*queue.queue)];
            page.sample(MAX_WAIT.name, "", &labels, seconds);
        }
    }
}

fn by_label(
    page: &mut Page,
    metric: &DeclaredMetric,
    queue: &QueueSample,
    label: &str,
    counts: &[(&str, u64)],
) {
    for (value, count) in counts {
        let labels = [
            ("tenant", &*queue.tenant),
            ("queue", &queue.queue),
            (label, value),
        ];
        page.sample(metric.name, "", &labels, count);
    }
}

/// Selects up to `max` samples, round robin by account, so that no account crowds out another. The original order is
/// kept.
pub(crate) fn shown<T>(samples: &[T], max: usize, tenant: fn(&T) -> &str) -> Vec<&T> {
    let mut of_tenant = BTreeMap::<&str, usize>::new();
    let mut in_turn: Vec<_> = samples
        .iter()
        .enumerate()
        .map(|(at, sample)| {
            let before = of_tenant.entry(tenant(sample)).or_default();
            *before += 1;
            (*before, at)
        })
        .collect();

    in_turn.sort_unstable();
    in_turn.truncate(max);
    in_turn.sort_unstable_by_key(|(_, at)| *at);
    in_turn.into_iter().map(|(_, at)| &samples[at]).collect()
}

/// Renders the queue metrics under the names used by YACE (a Prometheus exporter for CloudWatch), so that dashboards
/// and alerts made for SQS keep working. Sums are totals since the server started, whereas CloudWatch sums by period.
pub fn render_cloudwatch(queues: &[QueueSample], region: &str) -> String {
    let readings: [(&str, Reading); 8] = [
        (
            "aws_sqs_approximate_number_of_messages_visible_maximum",
            |queue| number(queue.visible),
        ),
        (
            "aws_sqs_approximate_number_of_messages_not_visible_maximum",
            |queue| number(queue.in_flight),
        ),
        (
            "aws_sqs_approximate_number_of_messages_delayed_maximum",
            |queue| number(queue.delayed),
        ),
        ("aws_sqs_approximate_age_of_oldest_message_maximum", |queue| {
            queue.oldest_age_seconds
        }),
        ("aws_sqs_number_of_messages_sent_sum", |queue| number(queue.sent)),
        ("aws_sqs_number_of_messages_received_sum", |queue| {
            number(queue.received)
        }),
        ("aws_sqs_number_of_messages_deleted_sum", |queue| {
            number(queue.deleted)
        }),
        ("aws_sqs_number_of_deduplicated_sent_messages_sum", |queue| {
            number(queue.deduplicated)
        }),
    ];

    let mut page = Page::default();
    for (name, reading) in readings {
        page.untyped(name);
        for queue in queues {
            let labels = [
                ("dimension_QueueName", &*queue.queue),
                ("region", region),
                ("account_id", &*queue.tenant),
            ];
            page.sample(name, "", &labels, reading(queue));
        }
    }
    page.into_text()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn samples() -> Vec<QueueSample> {
        let sample = |tenant: &str, queue: &str| QueueSample {
            tenant: tenant.to_owned(),
            queue: queue.to_owned(),
            visible: 3,
            in_flight: 1,
            oldest_age_seconds: 1.5,
            sent: 7,
            ..QueueSample::default()
        };
        vec![
            sample("000000000001", "a"),
            sample("000000000001", "b"),
            sample("000000000002", "a"),
        ]
    }

    #[test]
    fn queues_beyond_the_limit_count_for_their_account() {
        let page = render_queues(&samples(), 1);
        for line in [
            r#"holdfast_queue_messages{tenant="000000000001",queue="a",state="visible"} 3"#,
            r#"holdfast_queue_oldest_message_age_seconds{tenant="000000000001",queue="a"} 1.5"#,
            r#"holdfast_tenant_messages{tenant="000000000001",state="visible"} 6"#,
            "holdfast_metrics_series_dropped 2",
        ] {
            assert!(page.lines().any(|found| found == line), "{line} in\n{page}");
        }
        assert!(!page.contains(r#"queue="b""#), "{page}");
    }

    #[test]
    fn the_names_of_cloudwatch() {
        let page = render_cloudwatch(&samples(), "eu-west-1");
        let line = r#"aws_sqs_number_of_messages_sent_sum{dimension_QueueName="b",region="eu-west-1",account_id="000000000001"} 7"#;
        assert!(page.lines().any(|found| found == line), "{page}");
    }
}
