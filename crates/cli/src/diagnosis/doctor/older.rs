//! Derives findings from the lists of a server of version 0.1, which reports few of them or none. No rule is added here.

use admin_model::findings::{
    Finding, FindingCode as Code, FindingLevel, FindingLimit, FindingSubject, Numbers, remedy,
};
use serde_json::Value;

use super::check::Check;
use crate::connection::operator::{Operator, items, text};
use crate::invocation::failure::Kind;

/// An account is at a limit when at most one part in so many is left.
const LIMIT_PARTS: u64 = 20;
/// The lists count every rejected request, not only throttled ones, so this is above the server's own threshold.
const REFUSED_PER_SECOND_MIN: f64 = 10.0;

/// Reads the lists. A server that `has_findings` reports pauses, quotas and throttling itself.
pub(super) fn checks(operator: &Operator, has_findings: bool) -> Vec<Check> {
    let mut unread = None;
    let mut list = |path| {
        operator.get(path).unwrap_or_else(|failure| {
            // The first release has no topics.
            if !matches!(failure.kind, Kind::NotFound | Kind::Auth) {
                unread = Some(Check::warning(
                    "findings",
                    format!("cannot read {path}: {}", failure.cause),
                    failure.hint,
                ));
            }
            Value::Null
        })
    };
    let tenants = list("/tenants");
    let suspended = items(&tenants, "tenants").filter(|tenant| tenant["suspended"] == true);
    let mut checks = Vec::from_iter(
        suspended.map(|tenant| stand_in(Code::AccountSuspended, account(tenant), Numbers::default())),
    );
    checks.extend(items(&list("/topics?max=10000"), "topics").flat_map(missing_queues));
    if !has_findings {
        checks.extend(items(&list("/queues?max=10000"), "queues").filter_map(paused));
        checks.extend(items(&tenants, "tenants").flat_map(limits));
        checks.extend(often_refused(&tenants));
    }
    checks.extend(unread);
    checks
}

/// Returns the line for a finding that the server did not report itself.
pub(super) fn stand_in(code: Code, subject: FindingSubject, numbers: Numbers) -> Check {
    let mut finding = Finding {
        code: code.name().to_owned(),
        // The lowest level, because only the server can tell whether this state was chosen.
        level: FindingLevel::Held,
        runbook: code.alert_and_runbook().1.to_owned(),
        subject,
        numbers,
        ..Finding::default()
    };
    finding.remedy = remedy(&finding);
    let chosen = [
        Code::Paused,
        Code::AccountSuspended,
        Code::WeakDurability,
        Code::KeysUnencrypted,
    ];
    if !chosen.contains(&code) {
        finding.level = FindingLevel::Warning;
    }
    Check::of(&finding)
}

fn owner(row: &Value) -> FindingSubject {
    FindingSubject {
        account: Some(text(row, "account")),
        ..FindingSubject::default()
    }
}

fn account(tenant: &Value) -> FindingSubject {
    FindingSubject {
        tenant: tenant["name"].as_str().map(str::to_owned),
        ..owner(tenant)
    }
}

fn paused(queue: &Value) -> Option<Check> {
    let subject = FindingSubject {
        queue: Some(text(queue, "name")),
        ..owner(queue)
    };
    let numbers = Numbers {
        visible: queue["visible"].as_u64(),
        ..Numbers::default()
    };
    (queue["state"] == "paused").then(|| stand_in(Code::Paused, subject, numbers))
}

fn missing_queues(topic: &Value) -> impl Iterator<Item = Check> {
    items(topic, "missing_queues").map(|queue| {
        let subject = FindingSubject {
            topic: Some(text(topic, "name")),
            queue: queue.as_str().map(str::to_owned),
            ..owner(topic)
        };
        let numbers = Numbers {
            loss: Some("delivery_no_queue".to_owned()),
            ..Numbers::default()
        };
        stand_in(Code::MissingQueue, subject, numbers)
    })
}

fn limits(tenant: &Value) -> impl Iterator<Item = Check> {
    let limits = [
        ("queues", FindingLimit::Queues),
        ("messages", FindingLimit::Messages),
        ("bytes", FindingLimit::Bytes),
        ("in_flight", FindingLimit::InFlight),
    ];
    limits.into_iter().filter_map(|(field, limit)| {
        let (used, max) = (tenant["usage"][field].as_u64(), tenant["quotas"][field].as_u64());
        let numbers = Numbers {
            limit: Some(limit),
            used,
            max,
            ..Numbers::default()
        };
        (used? >= max? - max? / LIMIT_PARTS).then(|| stand_in(Code::AccountLimit, account(tenant), numbers))
    })
}

fn often_refused(tenants: &Value) -> impl Iterator<Item = Check> {
    items(tenants, "tenants")
        .chain(items(tenants, "unmanaged"))
        .filter_map(|tenant| {
            let refused = tenant["per_second"]["refused"].as_f64()?;
            let numbers = Numbers {
                count: Some(refused.round() as u64),
                ..Numbers::default()
            };
            (refused >= REFUSED_PER_SECOND_MIN).then(|| stand_in(Code::Throttled, account(tenant), numbers))
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accounts_with_many_refusals_are_named() {
        let tenants = serde_json::json!({
            "tenants": [
                { "account": "111122223333", "name": "shop", "per_second": { "refused": 0.4 } },
                { "account": "444455556666", "name": "batch", "per_second": { "refused": 119.6 } },
            ],
            "unmanaged": [{ "account": "777788889999", "per_second": { "refused": 10 } }],
        });
        let found: Vec<_> = often_refused(&tenants).map(|check| check.found).collect();
        assert_eq!(
            found,
            [
                "account batch: 120 requests per second throttled",
                "account 777788889999: 10 requests per second throttled",
            ]
        );
    }
}
