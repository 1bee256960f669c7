//! The entries of all findings, in one file for each subject.

use super::entry::FindingEntry;

/// Declares the findings of one subject. [`FindingEntry`] describes the fields, which must be in the order below.
///
/// - The doc comment is the condition, which the reference and the OpenAPI document show.
/// - The string after the name is the code in JSON documents and metrics.
/// - `rank` is a unique number that breaks ties between findings of the same level and age. Give a cause a lower rank
///   than its effects.
/// - `sentence` takes the finding's numbers and, if needed, the finding. It returns a string or a `variant`, and uses `?`
///   on the details that it needs.
macro_rules! declare_findings {
    ($(
        $(#[doc = $condition:literal])+
        $variant:ident: $name:literal, rank $rank:literal, runbook $runbook:literal {
            sentence: |$numbers:pat_param $(, $finding:pat_param)?| $sentence:expr,
            $(remedy: $remedy:expr,)?
            $(page: $page:expr,)?
            $(age: $age:expr,)?
            $(alert: $alert:literal,)?
            $(check: $check:literal,)?
        }
    )+) => {
        pub(super) const ENTRIES: &[super::FindingEntry] = &[$(
            super::FindingEntry {
                code: $crate::findings::FindingCode::$variant,
                condition: concat!($($condition),+).trim_ascii(),
                runbook: $runbook,
                sentence: |finding| {
                    let $numbers = &finding.numbers;
                    $(let $finding = finding;)?
                    Some($crate::findings::phrases::Sentence::from($sentence))
                },
                $(remedy: $remedy,)?
                $(page: $page,)?
                $(age: $age,)?
                $(alert: Some($alert),)?
                $(check: Some($check),)?
                ..super::FindingEntry::UNKNOWN
            },
        )+];

        // An enum cannot be declared in parts, so `collect_codes` in `code.rs` calls this macro of each subject.
        macro_rules! append_codes {
            ($subjects:tt $codes:tt) => {
                collect_codes! { $subjects $codes $($variant = $name, $rank;)+ }
            };
        }
        pub(in crate::findings) use append_codes;
    };
}

pub(super) mod access;
pub(super) mod cluster;
pub(super) mod jobs;
pub(super) mod queues;
pub(super) mod redis;
pub(super) mod server;
pub(super) mod topics;

/// The title and the entries of each subject, in the order of `docs/reference/findings.md`.
pub(super) const SUBJECTS: &[(&str, &[FindingEntry])] = &[
    ("queues", queues::ENTRIES),
    ("topics", topics::ENTRIES),
    ("jobs and schedules", jobs::ENTRIES),
    ("the server", server::ENTRIES),
    ("access", access::ENTRIES),
    ("a cluster", cluster::ENTRIES),
    ("over Redis", redis::ENTRIES),
];
