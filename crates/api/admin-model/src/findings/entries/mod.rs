//! The entries of all findings, in one file for each subject.

use super::entry::FindingEntry;

/// Declares the findings of one subject. The doc comment of an entry describes its code in the OpenAPI document.
///
/// `code` is the name in JSON documents and metrics. `rank` is a unique number that breaks ties between findings of the
/// same level and age, so give a cause a lower rank than its effects. [`FindingEntry`] describes the other fields, of
/// which those after `sentence` are optional.
macro_rules! declare_findings {
    ($(
        $(#[$doc:meta])*
        $variant:ident {
            code: $name:literal,
            rank: $rank:literal,
            runbook: $runbook:literal,
            condition: $condition:expr,
            sentence: $sentence:expr,
            $($field:ident: $value:expr,)*
        }
    )+) => {
        pub(super) const ENTRIES: &[$crate::findings::FindingEntry] = &[$(
            $crate::findings::FindingEntry {
                $($field: $value,)*
                ..$crate::findings::FindingEntry::new(
                    $crate::findings::FindingCode::$variant,
                    $runbook,
                    $condition,
                    $sentence,
                )
            },
        )+];

        // An enum cannot be declared in parts, so `collect_codes` in `code.rs` calls this macro of each subject.
        macro_rules! append_codes {
            ($subjects:tt $codes:tt) => {
                collect_codes! { $subjects $codes $($(#[$doc])* $variant = $name, $rank;)+ }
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
