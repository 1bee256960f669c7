//! The table of metrics. To add a metric, add an entry here and update its handle where the event happens.

use admission::{Meters, Resource};

use crate::accounts::Accounts;
use crate::declared_metric::{DeclaredMetric, Kind, Page};
use crate::histogram::{BACKGROUND_NANOS, COMMANDS, FSYNC_NANOS, Histogram, WAIT_MILLIS};
use crate::requests::Requests;
use crate::value::{Counter, Counters, Gauge, Info, Reading, Refusals};
use crate::webhooks::FailingWebhooks;

const fn metric(name: &'static str, kind: Kind, unit: &'static str, meaning: &'static str) -> DeclaredMetric {
    DeclaredMetric {
        name,
        kind,
        unit,
        meaning,
        labels: &[],
    }
}

pub(crate) static REQUESTS: DeclaredMetric = DeclaredMetric {
    labels: &["action", "code"],
    ..metric(
        "holdfast_requests_total",
        Kind::Counter,
        "requests",
        "Requests answered, by action and error code; `ok` is success.",
    )
};

pub(crate) static REQUEST_DURATION: DeclaredMetric = DeclaredMetric {
    labels: &["action"],
    ..metric(
        "holdfast_request_duration_seconds",
        Kind::Histogram,
        "seconds",
        "Time from receiving the whole request to answering it, by action, including the wait of a long poll.",
    )
};

pub(crate) static ACCOUNT_REQUESTS: DeclaredMetric = DeclaredMetric {
    labels: &["tenant", "kind"],
    ..metric(
        "holdfast_tenant_requests_total",
        Kind::Counter,
        "requests",
        "Requests of an account to this node, by kind: send, receive, empty_receive, refused, and other for the rest.",
    )
};

pub(crate) static ACCOUNT_BYTES: DeclaredMetric = DeclaredMetric {
    labels: &["tenant", "direction"],
    ..metric(
        "holdfast_tenant_bytes_total",
        Kind::Counter,
        "bytes",
        "Bytes of request bodies (in) and answers (out) of an account on this node.",
    )
};

pub(crate) static THROTTLED: DeclaredMetric = DeclaredMetric {
    labels: &["tenant"],
    ..metric(
        "holdfast_throttled_requests_total",
        Kind::Counter,
        "requests",
        "Requests refused because their account is at one of its limits, by account.",
    )
};

static RESOURCE_USED: DeclaredMetric = DeclaredMetric {
    labels: &["resource"],
    ..metric(
        "holdfast_resource_used",
        Kind::Gauge,
        "",
        "What all accounts hold of a shared resource, in the unit of that resource.",
    )
};

static RESOURCE_CAPACITY: DeclaredMetric = DeclaredMetric {
    labels: &["resource"],
    ..metric(
        "holdfast_resource_capacity",
        Kind::Gauge,
        "",
        "What all accounts may hold of a shared resource together. Absent if it has no such limit, or that is not known.",
    )
};

static RESOURCE_REFUSALS: DeclaredMetric = DeclaredMetric {
    labels: &["resource"],
    ..metric(
        "holdfast_resource_refusals_total",
        Kind::Counter,
        "requests",
        "Requests or connections that a shared resource refused or evicted on this node.",
    )
};

/// Generates [`METRICS`] and [`Metrics`] from one list. Each entry has the form `field: Handle as Kind, name, unit,
/// [labels], description;`.
macro_rules! metrics {
    ($($field:ident: $handle:ident $(($buckets:expr))? as $kind:ident, $name:literal, $unit:literal, [$($label:literal),*],
        $meaning:literal;)+) => {
        /// Every metric.
        pub static METRICS: &[&DeclaredMetric] = &[
            &REQUESTS,
            &REQUEST_DURATION,
            &ACCOUNT_REQUESTS,
            &ACCOUNT_BYTES,
            &THROTTLED,
            &RESOURCE_USED,
            &RESOURCE_CAPACITY,
            &RESOURCE_REFUSALS,
            $(&DeclaredMetric { labels: &[$($label),*], ..metric($name, Kind::$kind, $unit, $meaning) },)+
        ];

        /// All metrics of a process.
        #[derive(Debug)]
        pub struct Metrics {
            /// Request counts by action and code, and request durations.
            pub requests: Requests,
            /// Request counts per account.
            pub accounts: Accounts,
            /// Webhooks whose last request failed.
            pub failing_webhooks: FailingWebhooks,
            /// Usage of each shared resource.
            pub resources: Meters,
            $(#[doc = $meaning] pub $field: $handle,)+
        }

        impl Metrics {
            /// Creates the metrics of a process that serves these actions, all at zero.
            pub fn new(actions: &'static [&'static str]) -> Self {
                Self {
                    requests: Requests::new(actions),
                    accounts: Accounts::default(),
                    failing_webhooks: FailingWebhooks::default(),
                    resources: Meters::default(),
                    $($field: $handle::new(
                        const { &DeclaredMetric { labels: &[$($label),*], ..metric($name, Kind::$kind, $unit, $meaning) } }
                        $(, $buckets)?
                    ),)+
                }
            }

            /// Writes the metrics that are generated from the list.
            fn write_all(&self, page: &mut Page) {
                $(page.family(&self.$field);)+
            }
        }
    };
}

metrics! {
    build: Info as Gauge, "holdfast_build_info", "1", ["version"],
        "Which build this is.";
    durability: Info as Gauge, "holdfast_durability_info", "1", ["fsync", "promise"],
        "Whether requests are answered after the disk has stored them (always) or before (off). With Redis (redis), `promise` says what can be lost on the weakest shard.";
    encryption: Info as Gauge, "holdfast_encryption_info", "1", ["mode"],
        "The setting `store.encryption`. Absent if it is off on a development server.";
    findings: Info as Gauge, "holdfast_findings", "findings", ["code", "level", "runbook", "alert"],
        "Findings by code, at their worst level, renewed every 10 s. `alert` is the code's own alert, if it has one. Covers all nodes, and the queues of the partitions that this node holds.";
    findings_complete: Reading as Gauge, "holdfast_findings_complete", "", [],
        "1 if `holdfast_findings` covers all those nodes and queues, 0 if some did not answer. Absent for the first 10 s.";
    backup_last_success: Reading as Gauge, "holdfast_backup_last_success_seconds", "seconds", [],
        "When `holdfast backup create` last reported a complete backup, in Unix time; 0 if it never has.";
    backup_overdue: Reading as Gauge, "holdfast_backup_overdue", "", [],
        "1 if `backup.expect_every` has passed since the last backup or, without one, since this node started, else 0. Absent without that setting.";
    connections_open: Gauge as Gauge, "holdfast_connections_open", "connections", [],
        "Open client connections.";
    tls_stale: Reading as Gauge, "holdfast_tls_certificate_stale", "", [],
        "1 while the certificate files are unusable and the previous certificate is still served, else 0. Absent without TLS.";
    tls_not_before: Reading as Gauge, "holdfast_tls_certificate_not_before_seconds", "seconds", [],
        "When the certificate that is served became valid, in Unix time. Absent without TLS.";
    tls_not_after: Reading as Gauge, "holdfast_tls_certificate_not_after_seconds", "seconds", [],
        "When the certificate that is served expires, in Unix time. Absent without TLS.";
    certificate_stale: Info as Gauge, "holdfast_certificate_stale", "", ["setting"],
        "1 while the certificate files of a setting are unusable and the previous ones are still in use, else 0.";
    certificate_not_before: Info as Gauge, "holdfast_certificate_not_before_seconds", "seconds", ["setting"],
        "When the certificate of a setting became valid, in Unix time.";
    certificate_not_after: Info as Gauge, "holdfast_certificate_not_after_seconds", "seconds", ["setting"],
        "When the certificate of a setting expires, in Unix time: the first expiry in a chain, and the last in a file of authorities.";
    access_keys_unsealed: Gauge as Gauge, "holdfast_access_keys_unsealed", "keys", [],
        "Access keys whose secrets are stored unencrypted, because `auth.seal_key` was not set when they were created.";
    access_keys_rejected: Gauge as Gauge, "holdfast_access_keys_rejected", "keys", [],
        "Access keys that this node rejects because it cannot read them, usually because `auth.seal_key` has changed.";
    long_polls_parked: Gauge as Gauge, "holdfast_long_polls_parked", "requests", [],
        "Receives that wait for a message, and requests that wait for a job.";
    messages_sent: Counter as Counter, "holdfast_messages_sent_total", "messages", [],
        "Messages accepted into a queue, without FIFO duplicates.";
    messages_received: Counter as Counter, "holdfast_messages_received_total", "messages", [],
        "Messages received; each delivery counts.";
    messages_deleted: Counter as Counter, "holdfast_messages_deleted_total", "messages", [],
        "Messages deleted by clients, without purged and expired ones.";
    messages_dead_lettered: Counter as Counter, "holdfast_messages_dead_lettered_total", "messages", [],
        "Messages moved to a dead-letter queue.";
    empty_receives: Counter as Counter, "holdfast_empty_receives_total", "requests", [],
        "Receives answered without a message.";
    send_to_receive: Histogram(&WAIT_MILLIS) as Histogram, "holdfast_send_to_receive_seconds", "seconds", [],
        "Time from sending a message to its first receive, including its delay.";
    takes_given_back: Counter as Counter, "holdfast_takes_given_back_total", "messages", [],
        "Messages returned to their queue because the answer to the receive could not be delivered.";
    jobs_ended: Counters(&["succeeded", "cancelled", "discarded"]) as Counter, "holdfast_jobs_ended_total", "jobs", ["state"],
        "Jobs that ended, by state: succeeded, cancelled or discarded.";
    jobs_quarantined: Counters(&["max_attempts", "worker_crashed", "unsupported", "expired", "worker"]) as Counter,
        "holdfast_jobs_quarantined_total", "jobs", ["reason"],
        "Jobs that were quarantined, by reason: max_attempts, worker_crashed, unsupported, expired, or worker for a permanent error.";
    jobs_dropped: Counters(&["content_lost"]) as Counter, "holdfast_jobs_dropped_total", "jobs", ["reason"],
        "Jobs that were discarded although nobody asked for it, by reason: content_lost.";
    jobs_timed_out: Counter as Counter, "holdfast_jobs_timed_out_total", "attempts", [],
        "Attempts of jobs that failed with the code timeout.";
    jobs_repeated: Counter as Counter, "holdfast_jobs_repeated_total", "submissions", [],
        "Submissions that were recognised as duplicates.";
    jobs_late_calls: Counter as Counter, "holdfast_jobs_late_calls_total", "requests", [],
        "Calls that were rejected because the worker had lost its lease.";
    job_parts: Counters(&["step", "child", "signal", "message"]) as Counter, "holdfast_job_parts_total", "parts", ["type"],
        "Steps that workflows recorded, children that they added, and signals and messages that they were sent.";
    job_waits: Counters(&["time", "signal", "children", "room", "retry", "message", "select"]) as Counter,
        "holdfast_job_waits_total", "waits", ["for"],
        "Waits for which a job gave up its worker.";
    job_path_changes: Counter as Counter, "holdfast_job_path_changes_total", "changes", [],
        "Times that a workflow passed over a recorded step or wait, and added a new one.";
    job_run: Histogram(&WAIT_MILLIS) as Histogram, "holdfast_job_run_seconds", "seconds", [],
        "Time from the delivery of a job until its worker reported success or failure.";
    schedule_ticks: Counters(&["submitted", "missed", "overlap", "refused"]) as Counter,
        "holdfast_schedule_ticks_total", "ticks", ["outcome"],
        "Ticks of schedules, by outcome: submitted, missed, overlap (another job was in the way), or refused (counted for each try).";
    jobs_memory: Reading as Gauge, "holdfast_jobs_memory_bytes", "bytes", [],
        "Memory used by jobs, including those that have ended.";
    jobs_remembered: Reading as Gauge, "holdfast_jobs_remembered_seconds", "seconds", [],
        "How long after its end a job is still recognised: 14 days, or less if `jobs.memory_bytes` is short.";
    webhook_requests: Counters(&["delivered", "rejected", "timeout", "failed", "blocked"]) as Counter,
        "holdfast_webhook_requests_total", "requests", ["result"],
        "Requests to webhooks, by result: delivered (2xx), rejected (another status), timeout, failed (DNS, connection, TLS or HTTP), blocked (address not allowed).";
    webhook_request: Histogram(&WAIT_MILLIS) as Histogram, "holdfast_webhook_request_seconds", "seconds", [],
        "Time that a request to a webhook took, including the name lookup.";
    webhook_undelivered: Counters(&["dropped", "kept"]) as Counter, "holdfast_webhook_undelivered_total", "messages", ["result"],
        "Messages that reached neither their webhook nor a dead-letter queue: dropped, or kept for later (counted at each attempt).";
    backpressure_refusals: Refusals as Counter, "holdfast_backpressure_refusals_total", "requests", ["reason"],
        "Requests or connections refused because a limit was reached, by the limit.";
    inbox_commands: Gauge as Gauge, "holdfast_inbox_commands", "commands", [],
        "Commands that wait for their commit, as of the last commit.";
    commit_batch_commands: Histogram(&COMMANDS) as Histogram, "holdfast_commit_batch_commands", "commands", [],
        "Commands committed together; the count is the number of commits.";
    fsync: Histogram(&FSYNC_NANOS) as Histogram, "holdfast_wal_fsync_seconds", "seconds", [],
        "Time that the disk took to sync a commit; the count is the number of syncs.";
    written_bytes: Counter as Counter, "holdfast_wal_written_bytes_total", "bytes", [],
        "Bytes written to the journal, including headers and padding.";
    segment_waits: Counter as Counter, "holdfast_wal_segment_waits_total", "waits", [],
        "Commits that had to wait because the journal's next segment was not ready.";
    snapshot: Histogram(&BACKGROUND_NANOS) as Histogram, "holdfast_snapshot_seconds", "seconds", [],
        "Time from the start of a snapshot until it was durable; the count is the number of snapshots.";
    snapshot_pause: Histogram(&FSYNC_NANOS) as Histogram, "holdfast_snapshot_pause_seconds", "seconds", [],
        "Time that starting a snapshot blocked commits.";
    copied_bytes: Counter as Counter, "holdfast_store_copied_bytes_total", "bytes", [],
        "Message bodies copied to a new journal file so that an old one could be deleted.";
    damaged_contents: Counter as Counter, "holdfast_store_damaged_contents_total", "contents", [],
        "Message bodies that failed their checksum when read. Each time a message is left out of an answer counts.";
    payload_cache: Gauge as Gauge, "holdfast_payload_cache_bytes", "bytes", [],
        "Memory used to cache message bodies, as of the last check.";
    disk_available: Reading as Gauge, "holdfast_disk_available_bytes", "bytes", [],
        "Free space on the file system of the data directory, or free memory of Redis (of the fullest shard with a held partition). Absent if that is not known.";
    disk_size: Reading as Gauge, "holdfast_disk_size_bytes", "bytes", [],
        "Size of the file system of the data directory, or the memory limit of Redis. Absent if that is not known.";
    disk_reserve: Reading as Gauge, "holdfast_disk_reserve_bytes", "bytes", [],
        "The free space that is kept in reserve: `store.reserve_bytes` or its default. Sends are refused below it, plus room for a snapshot.";
    disk_short: Gauge as Gauge, "holdfast_disk_short", "", [],
        "1 while less than the reserve is free on this node, else 0.";
    disk_refuses_sends: Gauge as Gauge, "holdfast_disk_refuses_sends", "", [],
        "1 while all sends are refused for lack of space, on this server or on most nodes of its cluster, else 0.";
    disk_refuses_account: Gauge as Gauge, "holdfast_disk_refuses_account", "", [],
        "1 while the sends of an account are refused to keep the last space for the others, else 0. Only the leader reports it.";
    cluster_is_leader: Reading as Gauge, "holdfast_cluster_is_leader", "", [],
        "1 while this node leads its cluster and a quorum answers it, else 0. Absent without a cluster.";
    cluster_term: Reading as Gauge, "holdfast_cluster_term", "terms", [],
        "The Raft term that this node knows. Each election raises it.";
    cluster_applied_index: Reading as Gauge, "holdfast_cluster_applied_index", "entries", [],
        "The last log entry that this node has applied. The difference to the leader's is its lag.";
    cluster_peers_reachable: Reading as Gauge, "holdfast_cluster_peers_reachable", "nodes", [],
        "Other nodes, voting or not, that this node has heard from within two seconds.";
    cluster_nodes_without_vote: Reading as Gauge, "holdfast_cluster_nodes_without_vote", "nodes", [],
        "Members of the cluster that have no vote, as this node knows them. At least 1 while there are two voters, or this node is the only voter among several seeds.";
    cluster_insecure: Reading as Gauge, "holdfast_cluster_insecure", "", [],
        "1 if links between nodes are neither encrypted nor authenticated, else 0.";
    cluster_feature_level: Reading as Gauge, "holdfast_cluster_feature_level", "levels", [],
        "The feature level of the cluster: nodes of a lower one are refused. 0 until this node has heard of one.";
    cluster_link_sent_bytes: Reading as Counter, "holdfast_cluster_link_sent_bytes_total", "bytes", [],
        "Bytes that this node has written to the links with other nodes.";
    cluster_link_received_bytes: Reading as Counter, "holdfast_cluster_link_received_bytes_total", "bytes", [],
        "Bytes that this node has read from the links with other nodes.";
    cluster_links_lost: Reading as Counter, "holdfast_cluster_links_lost_total", "connections", [],
        "Connections with other nodes that ended, for any reason.";
    cluster_links_refused: Reading as Counter, "holdfast_cluster_links_refused_total", "connections", [],
        "Connections refused by this node or another one because of a different secret, cluster or version, or a duplicate node id.";
    redis_up: Reading as Gauge, "holdfast_redis_up", "", [],
        "1 if Redis has shown this instance each log that it holds within the time of the lease, else 0. Absent without Redis.";
    redis_is_owner: Reading as Gauge, "holdfast_redis_is_owner", "", [],
        "1 while this instance owns a log in Redis, else 0.";
    redis_terms: Reading as Counter, "holdfast_redis_terms_total", "terms", [],
        "Terms that this instance has begun: by taking over, or after losing its connection to Redis.";
    redis_append: Histogram(&FSYNC_NANOS) as Histogram, "holdfast_redis_append_seconds", "seconds", [],
        "Time that Redis took to store a commit, including the wait for replicas.";
    redis_replicas: Reading as Gauge, "holdfast_redis_replicas", "replicas", [],
        "Replicas of Redis that are connected and answer; the fewest of any shard. Absent if Redis does not list them.";
    redis_lag: Reading as Gauge, "holdfast_redis_lag_entries", "entries", [],
        "Entries that this instance had not read yet when it last looked at its logs.";
    redis_written_again: Reading as Counter, "holdfast_redis_entries_written_again_total", "entries", [],
        "Entries that Redis had lost and this instance wrote again.";
    redis_dropped: Reading as Counter, "holdfast_redis_entries_dropped_total", "entries", [],
        "Entries that this instance dropped because Redis had lost them and another owner went on without them.";
    redis_shard_free: Info as Gauge, "holdfast_redis_shard_free_bytes", "bytes", ["shard"],
        "What a shard takes before all its sends are refused. Absent if that is not known.";
    redis_shard_risk: Info as Gauge, "holdfast_redis_shard_risk", "", ["shard", "risk"],
        "1 while a shard has the finding no_majority, no_witnesses or replicas_below_majority, else 0.";
    redis_orphan_logs: Reading as Gauge, "holdfast_redis_orphan_logs", "logs", [],
        "Logs under this prefix in Redis that belong to no partition.";
    clock_skew: Info as Gauge, "holdfast_clock_skew_seconds", "seconds", ["clock"],
        "How far a clock is from the date of the deployment: instance, or redis for the shard that is furthest off. Absent without Redis.";
    second_copies: Reading as Gauge, "holdfast_second_copies", "accounts", [],
        "Second copies of accounts in the partitions that this instance owns. Absent without Redis.";
    redis_log_lost: Reading as Gauge, "holdfast_redis_log_lost", "", [],
        "1 while this instance has stopped serving a partition because Redis lost entries that it cannot write again, else 0.";
    redis_bytes: Info as Gauge, "holdfast_redis_bytes", "bytes", ["part"],
        "What a start needs from Redis for the partitions that this instance holds, by part: log or snapshot.";
    partitions: Reading as Gauge, "holdfast_partitions", "partitions", [],
        "How many partitions there are. Absent while there is only one, as are the metrics of each partition.";
    partition_available: Info as Gauge, "holdfast_partition_available", "", ["partition"],
        "1 while this instance owns the partition or reaches its owner, else 0.";
    partition_owned: Info as Gauge, "holdfast_partition_owned", "", ["partition"],
        "1 while this instance owns the partition, else 0.";
    partition_held: Info as Gauge, "holdfast_partition_held", "", ["partition"],
        "1 while this instance has the state of the partition in memory, else 0.";
    partition_bytes: Info as Gauge, "holdfast_partition_bytes", "bytes", ["partition"],
        "What the log and the snapshot of the partition take in Redis.";
    relayed_requests: Counter as Counter, "holdfast_relayed_requests_total", "requests", [],
        "Requests that this instance passed to another one, because it does not hold their partition or cannot reach Redis.";
}

impl Metrics {
    /// The content type of [`Metrics::render`].
    pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

    /// Returns all metrics in Prometheus's text format.
    pub fn render(&self) -> String {
        let mut page = Page::default();
        page.family(&self.requests.counts());
        page.family(&self.requests.durations());
        page.family(&self.accounts.requests());
        page.family(&self.accounts.bytes());
        page.family(&self.accounts.throttled());
        write_resources(&self.resources, &mut page);
        self.write_all(&mut page);
        page.into_text()
    }
}

/// Writes the metrics of shared resources. Each resource is read only once, because a read locks the resource's pools.
fn write_resources(meters: &Meters, page: &mut Page) {
    let readings: Vec<_> = Resource::all()
        .map(|resource| (resource.row().name, meters.read(resource)))
        .collect();

    let mut family = |declared: &DeclaredMetric, value: fn(&admission::Reading) -> Option<u64>| {
        page.head(declared);
        for (name, reading) in &readings {
            if let Some(value) = value(reading) {
                page.sample(declared.name, "", &[("resource", name)], value);
            }
        }
    };

    family(&RESOURCE_USED, |reading| Some(reading.used));
    family(&RESOURCE_CAPACITY, |reading| reading.capacity);
    family(&RESOURCE_REFUSALS, |reading| Some(reading.refusals));
}
