//! [`FindingCode`], which is generated from the entries of all subjects.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::entries::SUBJECTS;
use super::entry::FindingEntry;

/// Passes a list of codes through the `append_codes` macro of each subject, and then to `define_codes`.
macro_rules! collect_codes {
    ([$next:ident $($subjects:ident)*] [$($codes:tt)*] $($appended:tt)*) => {
        crate::findings::entries::$next::append_codes! { [$($subjects)*] [$($codes)* $($appended)*] }
    };
    ([] [$($codes:tt)*] $($appended:tt)*) => {
        define_codes! { $($codes)* $($appended)* }
    };
}

/// Generates [`FindingCode`]. The ranks are the discriminants, so they order the codes and cannot repeat.
macro_rules! define_codes {
    ($($variant:ident = $name:literal, $rank:literal;)+) => {
        /// The kind of problem that a finding reports; later versions add codes
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
        #[serde(rename_all = "snake_case")]
        pub enum FindingCode {
            $(#[schemars(description = without_links(FindingCode::$variant.entry().condition))] $variant = $rank,)+
            /// A node of a later version reported a code that this version does not know
            #[serde(other)]
            Unknown = 10_000,
        }

        impl FindingCode {
            /// All known codes.
            pub const ALL: &[Self] = &[$(Self::$variant,)+];

            /// Returns the name of the code in JSON documents and metrics.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                    Self::Unknown => "unknown",
                }
            }
        }
    };
}

collect_codes! { [queues topics jobs server access cluster redis] [] }

impl FindingCode {
    /// Returns the entry that declares the code. The entry of an unknown code has only defaults.
    pub fn entry(self) -> &'static FindingEntry {
        let mut entries = SUBJECTS.iter().flat_map(|(_, entries)| entries.iter());
        let entry = entries.find(|entry| entry.code == self);
        entry.unwrap_or(&FindingEntry::UNKNOWN)
    }

    /// Returns the code's dedicated alert, if any, and the anchor of the code's runbook.
    pub fn alert_and_runbook(self) -> (Option<&'static str>, &'static str) {
        let entry = self.entry();
        (entry.alert, entry.runbook)
    }
}

/// Replaces the links of a condition with their labels, because the targets are relative to the reference.
fn without_links(mut markdown: &str) -> String {
    let mut text = String::new();
    while let Some((before, link)) = markdown.split_once('[')
        && let Some((label, target)) = link.split_once("](")
        && let Some((_, after)) = target.split_once(')')
    {
        text.extend([before, label]);
        markdown = after;
    }
    text + markdown
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    const ALERTS: &str = include_str!("../../../../../deploy/prometheus/alerts.yaml");

    /// Alerts whose trouble shows as the finding of another alert.
    const COVERED: &[(&str, FindingCode)] = &[
        ("HoldfastCertificateExpiring", FindingCode::Certificate),
        ("HoldfastDiskRefusesAccount", FindingCode::DiskLow),
        ("HoldfastMajorityLost", FindingCode::NoLeader),
        ("HoldfastRedisLogLost", FindingCode::RedisDown),
        ("HoldfastRedisNoOwner", FindingCode::NoLeader),
        ("HoldfastResourceShort", FindingCode::Throttled),
    ];
    /// Alerts that fire for any finding, and take the runbook from its labels.
    const CATCH_ALL: [&str; 2] = ["HoldfastFinding", "HoldfastCriticalFinding"];

    /// Returns the runbook of each shipped alert.
    fn alerts() -> BTreeMap<&'static str, &'static str> {
        let values = |key| {
            ALERTS
                .lines()
                .filter_map(move |line| line.trim().strip_prefix(key))
        };
        let runbooks = values("runbook: docs/operations/runbooks.md#");
        values("- alert: ").zip(runbooks).collect()
    }

    #[test]
    fn every_alert_has_a_finding_and_its_runbook() {
        let alerts = alerts();
        let own = FindingCode::ALL.iter();
        let own = own.filter_map(|code| Some((code.alert_and_runbook().0?, *code)));
        let mut known = BTreeSet::from(CATCH_ALL);
        for (alert, code) in own.chain(COVERED.iter().copied()) {
            assert_eq!(alerts.get(alert), Some(&code.alert_and_runbook().1), "{alert}");
            known.insert(alert);
        }
        assert_eq!(known, alerts.into_keys().collect());
    }

    #[test]
    fn every_code_is_serialized_under_its_name() {
        for code in FindingCode::ALL {
            assert_eq!(serde_json::to_value(code).unwrap(), code.name());
        }
    }

    #[test]
    fn the_schema_describes_a_code_by_its_condition_without_links() {
        let schema = schemars::schema_for!(FindingCode).to_value().to_string();
        assert!(schema.contains("\"The backlog clearly grows.\""), "{schema}");
    }

    #[test]
    fn codes_are_ordered_by_rank_across_subjects() {
        assert!(FindingCode::RedisDown < FindingCode::NoLeader);
        assert!(FindingCode::NoLeader < FindingCode::Unread);
        assert!(FindingCode::ALL.iter().all(|code| *code < FindingCode::Unknown));
    }
}
