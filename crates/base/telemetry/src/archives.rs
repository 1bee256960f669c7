//! Per-archive series. Like the per-topic series, they are limited in number and disappear with their archive.

use crate::declared_metric::{DeclaredMetric, Kind, Page};
use crate::queues::shown;

/// The size and age of a topic's archive.
#[derive(Debug, Clone, Default)]
pub struct ArchiveSample {
    /// Account that owns the topic.
    pub tenant: String,
    /// Name of the topic.
    pub topic: String,
    /// Number of archived messages.
    pub messages: u64,
    /// Bytes that the messages count towards the account's byte quota.
    pub bytes: u64,
    /// Age of the oldest message in seconds, or 0 if the archive is empty.
    pub oldest_age_seconds: u64,
    /// Seconds for which the archive should keep a message.
    pub retention_seconds: u64,
    /// Number of messages that were removed before the end of their retention.
    pub evicted: u64,
}

pub(crate) static DECLARED: [DeclaredMetric; 5] = [
    DeclaredMetric {
        name: "holdfast_archive_messages",
        kind: Kind::Gauge,
        unit: "messages",
        meaning: "Messages in a topic's archive.",
        labels: &["tenant", "topic"],
    },
    DeclaredMetric {
        name: "holdfast_archive_bytes",
        kind: Kind::Gauge,
        unit: "bytes",
        meaning: "Size of a topic's archive, as the account's byte quota counts it.",
        labels: &["tenant", "topic"],
    },
    DeclaredMetric {
        name: "holdfast_archive_oldest_message_age_seconds",
        kind: Kind::Gauge,
        unit: "seconds",
        meaning: "Age of the oldest message in a topic's archive, or 0 if the archive is empty.",
        labels: &["tenant", "topic"],
    },
    DeclaredMetric {
        name: "holdfast_archive_retention_seconds",
        kind: Kind::Gauge,
        unit: "seconds",
        meaning: "Time for which a topic's archive should keep a message.",
        labels: &["tenant", "topic"],
    },
    DeclaredMetric {
        name: "holdfast_archive_evicted_total",
        kind: Kind::Counter,
        unit: "messages",
        meaning: "Messages that left a topic's archive early, for lack of quota, memory or disk space.",
        labels: &["tenant", "topic"],
    },
];

/// Renders the archive metrics. At most `archives_max` archives get their own series, shared fairly among accounts.
pub fn render_archives(archives: &[ArchiveSample], archives_max: usize) -> String {
    let [messages, bytes, oldest_age, retention, evicted] = &DECLARED;
    let shown = shown(archives, archives_max, |archive| &archive.tenant);
    let mut page = Page::default();

    let mut render = |metric: &DeclaredMetric, value: fn(&ArchiveSample) -> u64| {
        page.head(metric);
        for &archive in &shown {
            let labels = [("tenant", &*archive.tenant), ("topic", &*archive.topic)];
            page.sample(metric.name, "", &labels, value(archive));
        }
    };
    render(messages, |archive| archive.messages);
    render(bytes, |archive| archive.bytes);
    render(oldest_age, |archive| archive.oldest_age_seconds);
    render(retention, |archive| archive.retention_seconds);
    render(evicted, |archive| archive.evicted);

    page.into_text()
}
