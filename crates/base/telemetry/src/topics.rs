//! Per-topic series. Like the per-queue series, they are limited in number and disappear with their topic.

use crate::declared_metric::{DeclaredMetric, Kind, Page};
use crate::queues::shown;

/// Counts of the messages published to a topic through this node.
#[derive(Debug, Clone, Default)]
pub struct TopicSample {
    /// Account that owns the topic.
    pub tenant: String,
    /// Name of the topic.
    pub topic: String,
    /// Messages published.
    pub published: u64,
    /// Copies of the published messages, counted by delivery result.
    pub deliveries: [(&'static str, u64); 4],
}

pub(crate) static DECLARED: [DeclaredMetric; 3] = [
    DeclaredMetric {
        name: "holdfast_topic_published_total",
        kind: Kind::Counter,
        unit: "messages",
        meaning: "Messages published to a topic through this node, without duplicates.",
        labels: &["tenant", "topic"],
    },
    DeclaredMetric {
        name: "holdfast_topic_deliveries_total",
        kind: Kind::Counter,
        unit: "messages",
        meaning: "Messages published through this node, once for each subscription, by result: delivered, filtered, \
                  dead_lettered or dropped.",
        labels: &["tenant", "topic", "result"],
    },
    DeclaredMetric {
        name: "holdfast_metrics_topics_omitted",
        kind: Kind::Gauge,
        unit: "topics",
        meaning: "Topics without their own series because there are too many. `/metrics?queues=N` raises this limit too.",
        labels: &[],
    },
];

/// Renders the topic metrics. At most `topics_max` topics get their own series, shared fairly among accounts.
pub fn render_topics(topics: &[TopicSample], topics_max: usize) -> String {
    let [published, deliveries, omitted] = &DECLARED;
    let shown = shown(topics, topics_max, |topic| &topic.tenant);
    let mut page = Page::default();

    page.head(published);
    for topic in &shown {
        let labels = [("tenant", &*topic.tenant), ("topic", &topic.topic)];
        page.sample(published.name, "", &labels, topic.published);
    }

    page.head(deliveries);
    for topic in &shown {
        for (result, count) in topic.deliveries {
            let labels = [
                ("tenant", &*topic.tenant),
                ("topic", &topic.topic),
                ("result", result),
            ];
            page.sample(deliveries.name, "", &labels, count);
        }
    }

    page.head(omitted);
    page.sample(omitted.name, "", &[], topics.len() - shown.len());
    page.into_text()
}
