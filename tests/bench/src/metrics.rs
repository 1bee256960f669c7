//! The page of metrics of a server.

use anyhow::{Context, Result};

const SYNC_SECONDS: &str = "holdfast_wal_fsync_seconds_sum";
const SYNCS: &str = "holdfast_wal_fsync_seconds_count";
const MESSAGES_SENT: &str = "holdfast_messages_sent_total";

/// What `/metrics` answered at one moment.
#[derive(Debug)]
pub(crate) struct Page(String);

/// Counters of the journal at one moment, or what was added between two.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Syncs {
    messages: f64,
    count: f64,
    seconds: f64,
}

impl Page {
    pub(crate) fn new(text: String) -> Self {
        Self(text)
    }

    /// Adds up a metric over its labels.
    pub(crate) fn sum(&self, name: &str) -> Result<f64> {
        let found = self
            .samples(name)
            .map(|(_, value)| value)
            .reduce(|sum, value| sum + value);
        found.with_context(|| format!("/metrics has no {name}"))
    }

    /// Returns the value of a metric that has this label, such as `resource="connections"`.
    pub(crate) fn labelled(&self, name: &str, label: &str) -> Result<f64> {
        let found = self.samples(name).find(|(labels, _)| labels.contains(label));
        Ok(found
            .with_context(|| format!("/metrics has no {name} with {label}"))?
            .1)
    }

    /// Returns the buckets of a histogram: the upper bound of each, and how many observations are at most that.
    pub(crate) fn buckets(&self, name: &str) -> Vec<(String, f64)> {
        let bound = |labels: &str| {
            let (_, rest) = labels.split_once("le=\"")?;
            rest.split('"').next().map(str::to_owned)
        };
        self.samples(&format!("{name}_bucket"))
            .filter_map(|(labels, value)| Some((bound(labels)?, value)))
            .collect()
    }

    /// Returns what was added to the journal's counters since the start of the process.
    pub(crate) fn syncs(&self) -> Result<Syncs> {
        Ok(Syncs {
            messages: self.sum(MESSAGES_SENT)?,
            count: self.sum(SYNCS)?,
            seconds: self.sum(SYNC_SECONDS)?,
        })
    }

    /// Returns the labels and the value of every sample of a metric.
    fn samples<'a>(&'a self, name: &'a str) -> impl Iterator<Item = (&'a str, f64)> {
        self.0.lines().filter_map(move |line| {
            let rest = line.strip_prefix(name)?;
            let (labels, value) = rest.rsplit_once(' ')?;
            let is_this = labels.is_empty() || labels.starts_with('{');
            is_this.then(|| value.trim().parse().ok().map(|value| (labels, value)))?
        })
    }
}

impl Syncs {
    /// Returns what was added since `before`.
    pub(crate) fn since(self, before: Self) -> Self {
        Self {
            messages: self.messages - before.messages,
            count: self.count - before.count,
            seconds: self.seconds - before.seconds,
        }
    }

    pub(crate) fn messages_per_sync(self) -> f64 {
        self.messages / self.count
    }

    pub(crate) fn mean_millis(self) -> f64 {
        self.seconds / self.count * 1e3
    }
}

#[cfg(test)]
mod tests {
    use super::Page;

    #[test]
    fn a_metric_is_summed_over_its_labels() {
        let page = Page::new("# TYPE a counter\na{x=\"1\"} 2\na{x=\"2\"} 3.5\nab 7\nb 1\n".to_owned());
        assert!((page.sum("a").unwrap() - 5.5).abs() < 1e-9);
        assert!((page.sum("b").unwrap() - 1.0).abs() < 1e-9);
        assert!(page.sum("c").is_err());
    }

    #[test]
    fn buckets_have_their_bounds() {
        let page =
            Page::new("h_bucket{le=\"0.001\"} 2\nh_bucket{le=\"+Inf\"} 3\nh_sum 1\nh_count 3\n".to_owned());
        let expected = [("0.001".to_owned(), 2.0), ("+Inf".to_owned(), 3.0)];
        assert_eq!(page.buckets("h"), expected);
        assert!(page.buckets("g").is_empty());
    }
}
