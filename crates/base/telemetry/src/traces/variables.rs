//! OpenTelemetry's standard variables for sampling, batching and describing spans.
//!
//! The SDK reads these variables too, but departs from the specification: it does not treat every empty value as unset,
//! does not decode resource attributes, and allocates a queue of any size, which can abort the process.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use opentelemetry::KeyValue;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::resource::TelemetryResourceDetector;
use opentelemetry_sdk::trace::{BatchConfig, BatchConfigBuilder, Sampler};
use percent_encoding::percent_decode_str;

/// Valid numbers of spans in the queue or in a batch. The SDK allocates both in full at startup.
const SPANS: RangeInclusive<u32> = 1..=65_536;
/// Longest time in milliseconds that the specification requires support for.
const MILLIS_MAX: u32 = i32::MAX.unsigned_abs();
const QUEUE_SPANS_DEFAULT: u32 = 2_048;
const BATCH_SPANS_DEFAULT: u32 = 512;
const DELAY_MILLIS_DEFAULT: u32 = 5_000;
const TIMEOUT_MILLIS_DEFAULT: u32 = 10_000;

/// The variables of an environment. An invalid value is logged, and then treated as unset.
pub(super) struct Variables<F>(pub(super) F);

impl<F: Fn(&str) -> Option<String>> Variables<F> {
    /// Returns the description of this process that accompanies its spans.
    pub(super) fn resource(&self) -> Resource {
        let attributes = self.parse(
            "OTEL_RESOURCE_ATTRIBUTES",
            "a list of key=value pairs",
            resource_attributes,
        );
        let name = self.text("OTEL_SERVICE_NAME");

        // Each step overrides the earlier ones.
        Resource::builder_empty()
            .with_detector(Box::new(TelemetryResourceDetector))
            .with_service_name("holdfast")
            .with_attributes(attributes.unwrap_or_default())
            .with_attributes(name.map(|name| KeyValue::new("service.name", name)))
            .with_attribute(KeyValue::new("service.version", env!("CARGO_PKG_VERSION")))
            .build()
    }

    pub(super) fn sampler(&self) -> Sampler {
        let parent_based = |root: Sampler| Sampler::ParentBased(Box::new(root));
        let by_ratio = || {
            let ratio = self.parse("OTEL_TRACES_SAMPLER_ARG", "a number from 0 to 1", |text| {
                text.parse::<f64>()
                    .ok()
                    .filter(|ratio| (0.0..=1.0).contains(ratio))
            });
            Sampler::TraceIdRatioBased(ratio.unwrap_or(1.0))
        };

        let expected = "always_on, always_off or traceidratio, with or without the prefix parentbased_";
        let sampler = self.parse("OTEL_TRACES_SAMPLER", expected, |text| {
            match text.to_ascii_lowercase().as_str() {
                "always_on" => Some(Sampler::AlwaysOn),
                "always_off" => Some(Sampler::AlwaysOff),
                "traceidratio" => Some(by_ratio()),
                "parentbased_always_on" => Some(parent_based(Sampler::AlwaysOn)),
                "parentbased_always_off" => Some(parent_based(Sampler::AlwaysOff)),
                "parentbased_traceidratio" => Some(parent_based(by_ratio())),
                _ => None,
            }
        });
        sampler.unwrap_or_else(|| parent_based(Sampler::AlwaysOn))
    }

    pub(super) fn batches(&self) -> BatchConfig {
        let queue = self
            .number("OTEL_BSP_MAX_QUEUE_SIZE", SPANS)
            .unwrap_or(QUEUE_SPANS_DEFAULT);
        let batch = self
            .number("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", SPANS)
            .unwrap_or(BATCH_SPANS_DEFAULT);
        let delay = self
            .number("OTEL_BSP_SCHEDULE_DELAY", 0..=MILLIS_MAX)
            .unwrap_or(DELAY_MILLIS_DEFAULT);

        BatchConfigBuilder::default()
            .with_max_queue_size(queue as usize)
            .with_max_export_batch_size(batch as usize)
            // Without any delay, the exporter's thread would spin.
            .with_scheduled_delay(Duration::from_millis(u64::from(delay.max(1))))
            .build()
    }

    /// Returns the timeout for exporting one batch. A value of 0 means no limit.
    pub(super) fn timeout(&self) -> Duration {
        let millis = ["OTEL_EXPORTER_OTLP_TRACES_TIMEOUT", "OTEL_EXPORTER_OTLP_TIMEOUT"]
            .into_iter()
            .find_map(|variable| self.number(variable, 0..=MILLIS_MAX))
            .unwrap_or(TIMEOUT_MILLIS_DEFAULT);
        Duration::from_millis(u64::from(if millis == 0 { MILLIS_MAX } else { millis }))
    }

    /// Returns the headers for the collector. The values stay percent-encoded, because the exporter decodes them.
    pub(super) fn headers(&self) -> HashMap<String, String> {
        let text = self
            .text("OTEL_EXPORTER_OTLP_TRACES_HEADERS")
            .or_else(|| self.text("OTEL_EXPORTER_OTLP_HEADERS"))
            .unwrap_or_default();
        text.split(',')
            .filter_map(pair)
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect()
    }

    fn text(&self, variable: &str) -> Option<String> {
        (self.0)(variable)
            .map(|text| text.trim().to_owned())
            .filter(|text| !text.is_empty())
    }

    fn parse<T>(&self, variable: &str, expected: &str, parse: impl FnOnce(&str) -> Option<T>) -> Option<T> {
        let text = self.text(variable)?;
        let value = parse(&text);
        if value.is_none() {
            tracing::warn!("{variable} has no effect: it must be {expected}, got {text:?}");
        }
        value
    }

    fn number(&self, variable: &str, range: RangeInclusive<u32>) -> Option<u32> {
        let expected = format!("a whole number from {} to {}", range.start(), range.end());
        self.parse(variable, &expected, |text| {
            text.parse::<u32>().ok().filter(|number| range.contains(number))
        })
    }
}

/// Parses a list of resource attributes. One malformed entry invalidates the whole list.
fn resource_attributes(text: &str) -> Option<Vec<KeyValue>> {
    text.split_terminator(',')
        .map(|entry| {
            let (key, value) = pair(entry)?;
            Some(KeyValue::new(percent_decode(key)?, percent_decode(value)?))
        })
        .collect()
}

fn pair(entry: &str) -> Option<(&str, &str)> {
    let (key, value) = entry.split_once('=')?;
    Some((key.trim(), value.trim()))
}

/// Decodes a key or a value. The specification treats a `%` without two hexadecimal digits as an error.
fn percent_decode(text: &str) -> Option<String> {
    let decoded = percent_decode_str(text).decode_utf8().ok()?;
    let is_well_formed = decoded.len() + 2 * text.matches('%').count() == text.len();
    is_well_formed.then(|| decoded.into_owned())
}

#[cfg(test)]
mod tests {
    use opentelemetry::Key;

    use super::*;

    fn variables(pairs: &[(&str, &str)]) -> Variables<impl Fn(&str) -> Option<String> + use<>> {
        let values: HashMap<String, String> = pairs
            .iter()
            .map(|(name, text)| ((*name).to_owned(), (*text).to_owned()))
            .collect();
        Variables(move |name: &str| values.get(name).cloned())
    }

    #[test]
    fn the_service_is_named_by_its_variable_or_else_by_the_resource_attributes() {
        for (name, attributes, expected) in [
            ("", "", "holdfast"),
            ("", "team=a, service.name=my%20queue", "my queue"),
            ("broker", "service.name=queue", "broker"),
            ("", "service.name=queue,broken", "holdfast"),
            ("", "service.name=100%", "holdfast"),
        ] {
            let given = [
                ("OTEL_SERVICE_NAME", name),
                ("OTEL_RESOURCE_ATTRIBUTES", attributes),
            ];
            let found = variables(&given).resource().get(&Key::new("service.name"));
            assert_eq!(found.unwrap().to_string(), expected, "{given:?}");
        }
    }

    #[test]
    fn an_invalid_sampler_or_ratio_is_unset() {
        for (name, ratio, expected) in [
            ("", "0.5", "ParentBased(AlwaysOn)"),
            ("xray", "", "ParentBased(AlwaysOn)"),
            ("ALWAYS_OFF", "", "AlwaysOff"),
            (
                "parentbased_traceidratio",
                "0.25",
                "ParentBased(TraceIdRatioBased(0.25))",
            ),
            ("traceidratio", "-1", "TraceIdRatioBased(1.0)"),
            ("traceidratio", "NaN", "TraceIdRatioBased(1.0)"),
        ] {
            let given = [("OTEL_TRACES_SAMPLER", name), ("OTEL_TRACES_SAMPLER_ARG", ratio)];
            assert_eq!(format!("{:?}", variables(&given).sampler()), expected);
        }
    }

    #[test]
    fn a_size_outside_its_range_is_unset() {
        let default = format!("{:?}", variables(&[]).batches());
        for variable in ["OTEL_BSP_MAX_QUEUE_SIZE", "OTEL_BSP_MAX_EXPORT_BATCH_SIZE"] {
            for text in ["0", "-1", "many", "2147483647"] {
                assert_eq!(format!("{:?}", variables(&[(variable, text)]).batches()), default);
            }
        }
    }

    #[test]
    fn the_timeout_for_traces_overrides_the_general_timeout() {
        for (text, millis) in [("20", 20), ("", 30), ("5s", 30), ("0", MILLIS_MAX)] {
            let given = [
                ("OTEL_EXPORTER_OTLP_TRACES_TIMEOUT", text),
                ("OTEL_EXPORTER_OTLP_TIMEOUT", "30"),
            ];
            assert_eq!(variables(&given).timeout().as_millis(), u128::from(millis));
        }
    }

    #[test]
    fn the_headers_for_traces_replace_the_general_headers_unless_empty() {
        for (text, name) in [("own=1", "own"), ("", "general")] {
            let given = [
                ("OTEL_EXPORTER_OTLP_TRACES_HEADERS", text),
                ("OTEL_EXPORTER_OTLP_HEADERS", "general=1"),
            ];
            assert_eq!(
                variables(&given).headers(),
                HashMap::from([(name.to_owned(), "1".to_owned())])
            );
        }
    }
}
