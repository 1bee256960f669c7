//! Checks that are based on the server's metrics.

use admin_model::findings::{Finding, FindingCode as Code, FindingLevel, Numbers};

use super::check::{Check, Level, Scope};
use crate::connection::probe::Page;
use crate::diagnosis::findings::Diagnosis;

const DAY_SECONDS: u64 = 86_400;

/// Returns checks for the problems that the metrics reveal. Some checks run only if the server's findings (`diagnosis`)
/// are unavailable.
pub(super) fn checks(metrics: &Page, diagnosis: &Diagnosis) -> Vec<Check> {
    let read = |name| metrics.metric(name).map(|value| value as u64);
    let if_any = |code, name| {
        let count = read(name);
        (count > Some(0)).then(|| {
            derived_check(
                code,
                Numbers {
                    count,
                    ..Numbers::default()
                },
            )
        })
    };

    let mut checks: Vec<_> = unencrypted(metrics.label("holdfast_encryption_info"))
        .into_iter()
        .collect();

    // Rejected access keys lock clients out, so this is a failure even if the findings are unavailable.
    checks.extend(
        if_any(Code::KeysRejected, "holdfast_access_keys_rejected").map(|check| check.at(Level::Failure)),
    );

    if diagnosis.list.is_err() {
        checks.extend(if_any(Code::NoVote, "holdfast_cluster_nodes_without_vote"));
        checks.extend(if_any(Code::KeysUnencrypted, "holdfast_access_keys_unsealed"));
        let remembered_seconds = read("holdfast_jobs_remembered_seconds");
        if remembered_seconds.is_some_and(|seconds| seconds < DAY_SECONDS) {
            checks.push(derived_check(
                Code::JobsForgotten,
                Numbers {
                    remembered_seconds,
                    ..Numbers::default()
                },
            ));
        }
    }

    checks
}

/// Builds the check for a finding that is derived from the metrics.
fn derived_check(code: Code, numbers: Numbers) -> Check {
    // Only the server knows whether unencrypted keys are intentional, so they are a notice.
    let level = if code == Code::KeysUnencrypted {
        FindingLevel::Held
    } else {
        FindingLevel::Warning
    };

    let mut finding = Finding {
        code: code.name().to_owned(),
        level,
        runbook: code.alert_and_runbook().1.to_owned(),
        numbers,
        ..Finding::default()
    };
    finding.remedy = finding.build_remedy();
    finding.describe();

    Check::from_finding(&finding).covering(&[code], &Scope::Probed)
}

/// Returns a note if message bodies are stored unencrypted. This is not a warning, because the disks may be encrypted.
fn unencrypted(mode: Option<&str>) -> Option<Check> {
    let found = "store.encryption is off: message bodies are stored unencrypted";
    let next = "set auth.seal_key and leave it at its default, or set it to external if the disks are encrypted: holdfast docs encryption";
    (mode? == "off").then(|| Check::warning("encryption", found, next).at(Level::Note))
}
