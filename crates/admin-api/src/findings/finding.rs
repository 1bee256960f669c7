//! One finding, and how many of them become a short list.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize, Serializer};
use types::{TenantId, WallTime};

use super::code::FindingCode;

/// More findings of one code than this are one line.
const LINES_PER_CODE_MAX: u64 = 3;

/// Something that needs attention
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
pub(crate) struct Finding {
    pub(crate) code: FindingCode,
    pub(crate) level: FindingLevel,
    pub(crate) subject: FindingSubject,
    /// Since when this node has seen it
    #[serde(serialize_with = "rfc3339")]
    #[schemars(with = "String")]
    pub(crate) since: WallTime,
    age_seconds: u64,
    /// How many findings this line stands for. More than three with one code are one line: the worst and oldest of them
    total: u64,
    /// The Prometheus alert for the same trouble
    alert: Option<&'static str>,
    /// Anchor in docs/operations/runbooks.md
    runbook: &'static str,
    #[serde(flatten)]
    pub(crate) numbers: Numbers,
}

/// critical: requests are refused, or messages are about to be lost; held: an operator has stopped something
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FindingLevel {
    Critical,
    Warning,
    Held,
}

/// What a finding is about; empty for a single server, and for a whole deployment
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
pub(crate) struct FindingSubject {
    /// Account number, 12 digits
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "digits")]
    #[schemars(with = "Option<String>")]
    pub(crate) account: Option<TenantId>,
    /// The name of the account, if it is managed
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tenant: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) queue: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) topic: Option<String>,
    /// The address of a node, or the name of an instance over Redis
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) node: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) partition: Option<u32>,
    /// The address of a primary of Redis
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) shard: Option<String>,
}

// Each code has a few of these.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Numbers {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) visible: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) in_flight: Option<u64>,
    /// Until the oldest message reaches the retention
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) first_expires_in_seconds: Option<u64>,
    /// Growth of the visible messages
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) per_minute: Option<u64>,
    /// New dead letters, quarantined jobs, blocked submissions, failed requests in a row, throttled requests per second, dropped entries, or logs
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) count: Option<u64>,
    /// The queue that dead letters came from, if it is only one
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) source: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) free_bytes: Option<u64>,
    /// Until the disk is full at this pace, or the certificate expires
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) seconds_left: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) sync_millis: Option<f64>,
    /// Usage of a limit, or bytes of memory
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) used: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) max: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) limit: Option<FindingLimit>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cause: Option<WebhookCause>,
    /// A shared resource, as in docs/reference/resources.md
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) resource: Option<String>,
    /// The option that raises its capacity, or that names the certificate
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) option: Option<String>,
    /// The option that raises the limit of one account or address
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) client_option: Option<String>,
    /// Requests that it refused within the last minute
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) refusals: Option<u64>,
    /// Where the node has saved dropped entries
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) file: Option<String>,
    /// How far a clock is ahead; negative if it is behind
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ahead_seconds: Option<i64>,
    /// The numbers in the hash tags of logs
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tags: Option<Vec<u32>>,
    /// Since the last backup was reported; absent if none was
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) backup_age_seconds: Option<u64>,
}

/// A limit on what an account holds
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FindingLimit {
    Queues,
    Messages,
    Bytes,
    InFlight,
}

/// Why the last request to a webhook failed
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum WebhookCause {
    Rejected,
    Timeout,
    Blocked,
    #[serde(other)]
    Failed,
}

/// When each finding was first seen, for those that last.
#[derive(Debug, Default)]
pub(crate) struct FirstSeen(BTreeMap<Identity, WallTime>);

/// What tells one finding from another: code, subject, limit and resource.
type Identity = (FindingCode, FindingSubject, Option<FindingLimit>, Option<String>);

impl Finding {
    pub(crate) fn new(
        (code, level): (FindingCode, FindingLevel),
        subject: FindingSubject,
        since: WallTime,
        numbers: Numbers,
    ) -> Self {
        let (alert, runbook) = match numbers.resource.as_deref() {
            Some("disk") => (Some("HoldfastDiskRefusesAccount"), "disk-full"),
            Some(_) => (Some("HoldfastResourceShort"), "hot-tenant"),
            None => code.alert_and_runbook(),
        };
        Self {
            code,
            level,
            subject,
            since,
            age_seconds: 0,
            total: 1,
            alert,
            runbook,
            numbers,
        }
    }
}

/// A finding about a queue or an account, on its way from the partition that has it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SentFinding {
    kind: (FindingCode, FindingLevel),
    account: Option<TenantId>,
    tenant: Option<String>,
    queue: Option<String>,
    since: WallTime,
    total: u64,
    numbers: Numbers,
}

impl From<&Finding> for SentFinding {
    fn from(finding: &Finding) -> Self {
        Self {
            kind: (finding.code, finding.level),
            account: finding.subject.account,
            tenant: finding.subject.tenant.clone(),
            queue: finding.subject.queue.clone(),
            since: finding.since,
            total: finding.total,
            numbers: finding.numbers.clone(),
        }
    }
}

impl From<SentFinding> for Finding {
    fn from(sent: SentFinding) -> Self {
        let subject = FindingSubject {
            account: sent.account,
            tenant: sent.tenant,
            queue: sent.queue,
            ..FindingSubject::default()
        };
        Self {
            total: sent.total,
            ..Self::new(sent.kind, subject, sent.since, sent.numbers)
        }
    }
}

impl FirstSeen {
    /// Dates the findings back to when they were first seen, and forgets all others.
    pub(crate) fn date(&mut self, findings: &mut [Finding]) {
        let before = std::mem::take(&mut self.0);
        for finding in findings {
            let (limit, resource) = (finding.numbers.limit, finding.numbers.resource.clone());
            let key = (finding.code, finding.subject.clone(), limit, resource);
            finding.since = before.get(&key).copied().unwrap_or(finding.since);
            self.0.insert(key, finding.since);
        }
    }
}

/// Returns the lines that show these findings at `now`: the worst first, then the oldest. Some of the findings may be such lines already.
pub(crate) fn lines<'a>(findings: impl Iterator<Item = &'a Finding>, now: WallTime) -> Vec<Finding> {
    let mut findings = Vec::from_iter(findings);
    findings.sort_by_key(|finding| (finding.level, finding.since, finding.code));
    // Each resource keeps its own line, so that a list of throttled accounts cannot hide the cause.
    let kind = |finding: &Finding| (finding.code, finding.numbers.resource.clone());
    let mut totals = BTreeMap::<_, u64>::new();
    for finding in &findings {
        *totals.entry(kind(finding)).or_default() += finding.total;
    }
    let line = |finding: &Finding| {
        let total = match *totals.get(&kind(finding))? > LINES_PER_CODE_MAX {
            true => totals.remove(&kind(finding))?,
            false => 1,
        };
        Some(Finding {
            total,
            age_seconds: now.as_seconds().saturating_sub(finding.since.as_seconds()),
            ..finding.clone()
        })
    };
    findings.into_iter().filter_map(line).collect()
}

fn rfc3339<S: Serializer>(time: &WallTime, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(&time.to_rfc3339())
}

fn digits<S: Serializer>(account: &Option<TenantId>, to: S) -> Result<S::Ok, S::Error> {
    account.map(|account| account.to_string()).serialize(to)
}

#[cfg(test)]
mod tests {
    use super::FindingCode::{Paused, Quarantine, Throttled, Unread};
    use super::FindingLevel::{Critical, Held, Warning};
    use super::*;

    fn at(seconds: u64) -> WallTime {
        WallTime::from_millis(1_000 * seconds)
    }

    fn finding((code, level, since): (FindingCode, FindingLevel, u64)) -> Finding {
        Finding::new(
            (code, level),
            FindingSubject::default(),
            at(since),
            Numbers::default(),
        )
    }

    #[test]
    fn the_worst_and_oldest_come_first_and_many_of_a_kind_are_one_line() {
        let findings = [
            (Unread, Warning, 1),
            (Unread, Warning, 2),
            (Unread, Critical, 9),
            (Unread, Warning, 3),
            (Paused, Held, 0),
            (Quarantine, Warning, 8),
            (Quarantine, Warning, 6),
            (Quarantine, Warning, 7),
            (Unread, Warning, 4),
        ]
        .map(finding);
        let all = lines(findings.iter(), at(10));
        let shown = Vec::from_iter(all.iter().map(|line| (line.code, line.age_seconds, line.total)));
        let quarantine = [4, 3, 2].map(|age| (Quarantine, age, 1));
        assert_eq!(
            shown,
            [&[(Unread, 1, 5)], &quarantine[..], &[(Paused, 10, 1)]].concat()
        );
        for cut in 0..findings.len() {
            let parts = [&findings[..cut], &findings[cut..]].map(|part| lines(part.iter(), at(9)));
            assert_eq!(lines(parts.iter().flatten(), at(10)), all, "{cut}");
        }
    }

    #[test]
    fn many_throttled_accounts_do_not_hide_the_resource() {
        let mut findings = [1, 2, 3, 4, 5].map(|since| finding((Throttled, Warning, since)));
        findings[4].numbers.resource = Some("queues".to_owned());
        let all = lines(findings.iter(), at(10));
        let shown = all
            .iter()
            .map(|line| (line.numbers.resource.as_deref(), line.total));
        assert_eq!(Vec::from_iter(shown), [(None, 4), (Some("queues"), 1)]);
    }

    #[test]
    fn a_finding_keeps_its_date_while_it_lasts() {
        let mut seen = FirstSeen::default();
        let mut look = |code, now| {
            let mut findings = [finding((code, Warning, now))];
            seen.date(&mut findings);
            findings[0].since.as_seconds()
        };
        let dates = [
            look(Quarantine, 1),
            look(Quarantine, 2),
            look(Paused, 3),
            look(Quarantine, 4),
        ];
        assert_eq!(dates, [1, 1, 3, 4]);
    }
}
