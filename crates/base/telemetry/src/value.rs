//! Counters, gauges and info metrics.

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};

use parking_lot::Mutex;

use crate::declared_metric::{DeclaredMetric, Family, Page};

/// A number that only grows.
// On a cache line of its own, so that threads that count different things do not slow each other down.
#[derive(Debug)]
#[repr(align(64))]
pub struct Counter {
    value: AtomicU64,
    declared: &'static DeclaredMetric,
}

impl Counter {
    pub(crate) const fn new(declared: &'static DeclaredMetric) -> Self {
        Self {
            value: AtomicU64::new(0),
            declared,
        }
    }

    /// Adds one.
    pub fn increment(&self) {
        self.add(1);
    }

    /// Adds `count`.
    pub fn add(&self, count: u64) {
        self.value.fetch_add(count, Ordering::Relaxed);
    }

    /// Returns the current count.
    pub fn get(&self) -> u64 {
        self.value.load(Ordering::Relaxed)
    }
}

impl Family for Counter {
    fn declared(&self) -> &'static DeclaredMetric {
        self.declared
    }

    fn samples(&self, page: &mut Page) {
        page.sample(self.declared.name, "", &[], self.get());
    }
}

/// A set of counters that share a metric name and differ in one label with fixed values.
#[derive(Debug)]
pub struct Counters {
    counts: Vec<(&'static str, AtomicU64)>,
    declared: &'static DeclaredMetric,
}

impl Counters {
    pub(crate) fn new(declared: &'static DeclaredMetric, values: &[&'static str]) -> Self {
        let counts = values.iter().map(|value| (*value, AtomicU64::new(0))).collect();
        Self { counts, declared }
    }

    /// Adds one to the counter with this label value.
    pub fn increment(&self, value: &str) {
        self.add(value, 1);
    }

    /// Returns the count for a value of the label.
    pub fn get(&self, value: &str) -> u64 {
        let found = self.counts.iter().find(|(known, _)| *known == value);
        found.map_or(0, |(_, count)| count.load(Ordering::Relaxed))
    }

    /// Adds `more` to the counter with this label value.
    pub fn add(&self, value: &str, more: u64) {
        let found = self.counts.iter().find(|(known, _)| *known == value);
        debug_assert!(found.is_some(), "{} has no {value}", self.declared.name);
        if let Some((_, count)) = found {
            count.fetch_add(more, Ordering::Relaxed);
        }
    }
}

impl Family for Counters {
    fn declared(&self) -> &'static DeclaredMetric {
        self.declared
    }

    fn samples(&self, page: &mut Page) {
        for (value, count) in &self.counts {
            let labels = [(self.declared.labels[0], *value)];
            page.sample(self.declared.name, "", &labels, count.load(Ordering::Relaxed));
        }
    }
}

/// A number that goes up and down.
#[derive(Debug)]
#[repr(align(64))]
pub struct Gauge {
    value: AtomicI64,
    declared: &'static DeclaredMetric,
}

impl Gauge {
    pub(crate) const fn new(declared: &'static DeclaredMetric) -> Self {
        Self {
            value: AtomicI64::new(0),
            declared,
        }
    }

    /// Sets the number.
    pub fn set(&self, value: i64) {
        self.value.store(value, Ordering::Relaxed);
    }

    /// Adds a number, which may be negative.
    pub fn add(&self, change: i64) {
        self.value.fetch_add(change, Ordering::Relaxed);
    }

    /// Adds one.
    pub fn increment(&self) {
        self.value.fetch_add(1, Ordering::Relaxed);
    }

    /// Subtracts one.
    pub fn decrement(&self) {
        self.value.fetch_sub(1, Ordering::Relaxed);
    }

    /// Returns the number.
    pub fn get(&self) -> i64 {
        self.value.load(Ordering::Relaxed)
    }
}

impl Family for Gauge {
    fn declared(&self) -> &'static DeclaredMetric {
        self.declared
    }

    fn samples(&self, page: &mut Page) {
        page.sample(self.declared.name, "", &[], self.get());
    }
}

/// A gauge for a value that not every process has. The gauge has no sample until it is first set.
#[derive(Debug)]
pub struct Reading {
    value: Gauge,
    is_taken: AtomicBool,
}

impl Reading {
    pub(crate) const fn new(declared: &'static DeclaredMetric) -> Self {
        Self {
            value: Gauge::new(declared),
            is_taken: AtomicBool::new(false),
        }
    }

    /// Sets the value, capped at `i64::MAX`.
    pub fn set(&self, value: u64) {
        self.value.set(i64::try_from(value).unwrap_or(i64::MAX));
        self.is_taken.store(true, Ordering::Release);
    }

    /// Returns the last value, or `None` if the value was never set.
    pub fn get(&self) -> Option<u64> {
        let is_taken = self.is_taken.load(Ordering::Acquire);
        is_taken.then(|| self.value.get().unsigned_abs())
    }
}

impl Family for Reading {
    fn declared(&self) -> &'static DeclaredMetric {
        self.value.declared
    }

    fn samples(&self, page: &mut Page) {
        if self.is_taken.load(Ordering::Acquire) {
            self.value.samples(page);
        }
    }
}

/// A set of labelled samples that is replaced as a whole. The set is initially empty.
#[derive(Debug)]
pub struct Info {
    samples: Mutex<Vec<(Vec<String>, u64)>>,
    declared: &'static DeclaredMetric,
}

impl Info {
    pub(crate) const fn new(declared: &'static DeclaredMetric) -> Self {
        Self {
            samples: Mutex::new(Vec::new()),
            declared,
        }
    }

    /// Sets a single sample of value 1, with `text` as the value of the first label.
    pub fn set(&self, text: &str) {
        self.set_all(&[(&[text], 1)]);
    }

    /// Replaces all samples. Each sample has its label values, in declaration order, and its value.
    pub fn set_all(&self, samples: &[(&[&str], u64)]) {
        let owned = samples
            .iter()
            .map(|(texts, value)| (texts.iter().map(ToString::to_string).collect(), *value));
        *self.samples.lock() = owned.collect();
    }
}

impl Family for Info {
    fn declared(&self) -> &'static DeclaredMetric {
        self.declared
    }

    fn samples(&self, page: &mut Page) {
        for (texts, value) in &*self.samples.lock() {
            let labels = self
                .declared
                .labels
                .iter()
                .copied()
                .zip(texts.iter().map(String::as_str));
            page.sample(self.declared.name, "", &labels.collect::<Vec<_>>(), *value);
        }
    }
}

/// The limit that caused a request or connection to be rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RefusalReason {
    /// Too many commands wait for their commit.
    InboxFull,
    /// Too many bytes of request bodies are held.
    RequestBytes,
    /// Too many connections are open.
    Connections,
    /// The client's IP address has too many open connections.
    AddressConnections,
    /// The process has no file descriptors left except the reserved ones.
    OpenFiles,
}

impl RefusalReason {
    const ALL: [Self; 5] = [
        Self::InboxFull,
        Self::RequestBytes,
        Self::Connections,
        Self::AddressConnections,
        Self::OpenFiles,
    ];

    const fn label(self) -> &'static str {
        match self {
            Self::InboxFull => "inbox",
            Self::RequestBytes => "request_bytes",
            Self::Connections => "connections",
            Self::AddressConnections => "address_connections",
            Self::OpenFiles => "open_files",
        }
    }
}

/// Counts of refusals by reason.
#[derive(Debug)]
pub struct Refusals {
    counts: [AtomicU64; RefusalReason::ALL.len()],
    declared: &'static DeclaredMetric,
}

impl Refusals {
    pub(crate) const fn new(declared: &'static DeclaredMetric) -> Self {
        Self {
            counts: [const { AtomicU64::new(0) }; RefusalReason::ALL.len()],
            declared,
        }
    }

    /// Counts one refusal.
    pub fn increment(&self, reason: RefusalReason) {
        self.counts[reason as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the number of refusals for all reasons.
    pub fn total(&self) -> u64 {
        RefusalReason::ALL
            .into_iter()
            .map(|reason| self.get(reason))
            .sum()
    }

    /// Returns the number of refusals for one reason.
    pub fn get(&self, reason: RefusalReason) -> u64 {
        self.counts[reason as usize].load(Ordering::Relaxed)
    }
}

impl Family for Refusals {
    fn declared(&self) -> &'static DeclaredMetric {
        self.declared
    }

    fn samples(&self, page: &mut Page) {
        for reason in RefusalReason::ALL {
            page.sample(
                self.declared.name,
                "",
                &[("reason", reason.label())],
                self.get(reason),
            );
        }
    }
}
