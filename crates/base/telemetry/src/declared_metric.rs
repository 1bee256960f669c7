//! Metric declarations, and the Prometheus text format for a metric family (all samples of one metric).

use std::fmt::{self, Write};

/// The single declaration of a metric.
#[derive(Debug)]
pub struct DeclaredMetric {
    /// The metric's name, with its unit.
    pub name: &'static str,
    /// Type of the metric.
    pub kind: Kind,
    /// Unit of the metric's values.
    pub unit: &'static str,
    /// Description of the metric, in one or two sentences.
    pub meaning: &'static str,
    /// Names of the metric's labels.
    pub labels: &'static [&'static str],
}

/// The kinds of metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Only grows, from 0 at the start of the process.
    Counter,
    /// Goes up and down.
    Gauge,
    /// Counts observations by size.
    Histogram,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Counter => "counter",
            Self::Gauge => "gauge",
            Self::Histogram => "histogram",
        })
    }
}

/// All samples of one metric.
pub(crate) trait Family {
    /// Returns the metric's declaration.
    fn declared(&self) -> &'static DeclaredMetric;
    /// Writes the samples.
    fn samples(&self, page: &mut Page);
}

/// A page in Prometheus's text format, version 0.0.4.
#[derive(Debug, Default)]
pub(crate) struct Page(String);

impl Page {
    pub(crate) fn into_text(self) -> String {
        self.0
    }

    pub(crate) fn family(&mut self, family: &dyn Family) {
        self.head(family.declared());
        family.samples(self);
    }

    /// Writes the `HELP` and `TYPE` lines that precede a metric's samples.
    pub(crate) fn head(&mut self, declared: &DeclaredMetric) {
        self.push(format_args!("# HELP {} {}\n", declared.name, declared.meaning));
        self.push(format_args!("# TYPE {} {}\n", declared.name, declared.kind));
    }

    /// Writes the `TYPE` line of an untyped metric, for names that another system defines.
    pub(crate) fn untyped(&mut self, name: &str) {
        self.push(format_args!("# TYPE {name} untyped\n"));
    }

    /// Writes a sample. Label values are escaped; names come from the table and need no escaping.
    pub(crate) fn sample(
        &mut self,
        name: &str,
        suffix: &str,
        labels: &[(&str, &str)],
        value: impl fmt::Display,
    ) {
        self.push(format_args!("{name}{suffix}"));

        for (i, (label, text)) in labels.iter().enumerate() {
            let before = if i == 0 { '{' } else { ',' };
            let text = text
                .replace('\\', "\\\\")
                .replace('"', "\\\"")
                .replace('\n', "\\n");
            self.push(format_args!("{before}{label}=\"{text}\""));
        }

        if !labels.is_empty() {
            self.push(format_args!("}}"));
        }
        self.push(format_args!(" {value}\n"));
    }

    fn push(&mut self, text: fmt::Arguments<'_>) {
        self.0.write_fmt(text).expect("a String takes any text");
    }
}
