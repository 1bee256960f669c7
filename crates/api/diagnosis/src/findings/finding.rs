//! The internal form of a finding (a problem that needs attention), and the merging of many findings into a short list.

use std::collections::BTreeMap;
use std::ops::Range;

use admin_model::findings::{self as model, FindingCode};
pub use admin_model::findings::{FindingLevel, WebhookCause};
pub(crate) use admin_model::findings::{FindingLimit, Numbers};
use serde::{Deserialize, Serialize};
use types::{QueueKey, TenantId, WallTime};

/// Number of findings of the same kind above which the findings are merged into a single list entry (a line).
const LINES_PER_CODE_MAX: u64 = 3;

/// A finding with typed ids and times. [`model::Finding`] is the public form, and documents the fields.
#[derive(Debug, Clone, PartialEq)]
pub struct Finding {
    pub code: FindingCode,
    pub level: FindingLevel,
    pub subject: FindingSubject,
    pub since: WallTime,
    age_seconds: u64,
    pub total: u64,
    pub numbers: Numbers,
    /// Whether the finding's queue has been deleted, in which case no command to inspect the queue is suggested.
    pub is_subject_gone: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct FindingSubject {
    pub account: Option<TenantId>,
    pub tenant: Option<String>,
    pub queue: Option<String>,
    pub topic: Option<String>,
    pub node: Option<String>,
    pub partition: Option<u32>,
    pub shard: Option<String>,
}

/// The time at which each ongoing finding was first seen.
#[derive(Debug, Default)]
pub struct OnsetTimes(BTreeMap<Identity, WallTime>);

/// The key that identifies a finding: code, subject, limit, and the name of the resource, issuer, peer, operation,
/// cause of loss or credential.
type Identity = (FindingCode, FindingSubject, Option<FindingLimit>, Option<String>);

impl Finding {
    pub fn new(
        (code, level): (FindingCode, FindingLevel),
        subject: FindingSubject,
        since: WallTime,
        numbers: Numbers,
    ) -> Self {
        Self {
            code,
            level,
            subject,
            since,
            age_seconds: 0,
            total: 1,
            numbers,
            is_subject_gone: false,
        }
    }

    /// Returns a copy of the finding with its age at `now`.
    pub(super) fn at(&self, now: WallTime) -> Self {
        Self {
            age_seconds: now.as_seconds().saturating_sub(self.since.as_seconds()),
            ..self.clone()
        }
    }

    /// Returns a sort key that puts the most severe findings first, then the oldest.
    pub(super) const fn rank(&self) -> (FindingLevel, WallTime, FindingCode) {
        (self.level, self.since, self.code)
    }

    pub fn alert_and_runbook(&self) -> (Option<&'static str>, &'static str) {
        match self.numbers.resource.as_deref() {
            Some("disk") => (Some("HoldfastDiskRefusesAccount"), "disk-full"),
            Some(_) => (Some("HoldfastResourceShort"), "hot-tenant"),
            None => self.code.alert_and_runbook(),
        }
    }

    /// Returns the public form of the finding, including the message, the remedy and the console page.
    pub fn document(&self) -> model::Finding {
        let (alert, runbook) = self.alert_and_runbook();
        let subject = self.subject.clone();

        let mut document = model::Finding {
            code: self.code.name().to_owned(),
            level: self.level,
            subject: model::FindingSubject {
                account: subject.account.map(|account| account.to_string()),
                tenant: subject.tenant,
                queue: subject.queue,
                topic: subject.topic,
                node: subject.node,
                partition: subject.partition,
                shard: subject.shard,
            },
            since: self.since.to_rfc3339(),
            age_seconds: self.age_seconds,
            total: self.total,
            alert: alert.map(str::to_owned),
            runbook: runbook.to_owned(),
            numbers: self.numbers.clone(),
            ..model::Finding::default()
        };

        // A deleted queue has no remedy, unless the remedy shows the audit log or returns kept messages.
        let outlasts_queue = self.code == FindingCode::MessagesRemoved || self.numbers.kept == Some(true);
        if !self.is_subject_gone || outlasts_queue {
            document.remedy = document.build_remedy();
        }

        document.describe();
        document
    }
}

impl FindingSubject {
    pub(super) fn from_queue(key: &QueueKey) -> Self {
        Self {
            account: Some(key.tenant),
            queue: Some(key.name.to_string()),
            ..Self::default()
        }
    }
}

/// The wire form of a finding about a queue or an account, as sent by the partition that holds the account.
#[derive(Debug, Serialize, Deserialize)]
pub struct SentFinding {
    kind: (FindingCode, FindingLevel),
    account: Option<TenantId>,
    tenant: Option<String>,
    queue: Option<String>,
    topic: Option<String>,
    partition: Option<u32>,
    is_subject_gone: bool,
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
            topic: finding.subject.topic.clone(),
            partition: finding.subject.partition,
            is_subject_gone: finding.is_subject_gone,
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
            topic: sent.topic,
            partition: sent.partition,
            ..FindingSubject::default()
        };
        Self {
            total: sent.total,
            is_subject_gone: sent.is_subject_gone,
            ..Self::new(sent.kind, subject, sent.since, sent.numbers)
        }
    }
}

impl OnsetTimes {
    /// Sets `since` of each finding to the time at which the finding was first seen, and forgets findings that are no
    /// longer present.
    pub fn date(&mut self, findings: &mut [Finding]) {
        let before = std::mem::take(&mut self.0);
        for finding in findings {
            let numbers = &finding.numbers;
            let name = [
                &numbers.resource,
                &numbers.issuer,
                &numbers.peer,
                &numbers.operation,
                &numbers.loss,
            ]
            .into_iter()
            .find_map(Clone::clone);
            let name = name.or_else(|| Some(numbers.credential.as_ref()?.name.clone()));
            let key = (finding.code, finding.subject.clone(), numbers.limit, name);

            finding.since = before.get(&key).copied().unwrap_or(finding.since);
            self.0.insert(key, finding.since);
        }
    }
}

/// Returns the list entries (lines) that display `findings` at `now`, most severe first, then oldest first.
///
/// More than `LINES_PER_CODE_MAX` findings of the same kind are merged into one line. The input may already contain
/// merged lines.
pub fn lines<'a>(findings: impl Iterator<Item = &'a Finding>, now: WallTime) -> Vec<Finding> {
    let mut findings: Vec<_> = findings.collect();
    findings.sort_by_key(|finding| finding.rank());

    // Each resource, issuer, cause of loss, and kind of stall or of stopped replay keeps its own line,
    // so that a frequent kind cannot hide a rare kind. So do kept and lost messages.
    let kind = |finding: &Finding| {
        let is_stalled = finding.code == FindingCode::Stalled;
        (
            finding.code,
            is_stalled.then(|| {
                [
                    finding.numbers.count.is_some(),
                    finding.numbers.behind_seconds.is_some(),
                ]
            }),
            finding.numbers.resource.clone(),
            finding.numbers.issuer.clone(),
            finding.numbers.loss.clone(),
            finding.numbers.kept.map(|is_kept| (is_kept, finding.level)),
            finding.numbers.paused_since.is_some(),
        )
    };

    let mut totals = BTreeMap::<_, u64>::new();
    for finding in &findings {
        *totals.entry(kind(finding)).or_default() += finding.total;
    }

    let line = |finding: &Finding| {
        let total = if *totals.get(&kind(finding))? > LINES_PER_CODE_MAX {
            totals.remove(&kind(finding))?
        } else {
            1
        };
        Some(Finding {
            total,
            ..finding.at(now)
        })
    };
    findings.into_iter().filter_map(line).collect()
}

/// Returns a page of the unmerged findings with `code`, in the order of [`lines`], and whether more findings follow.
pub fn page_of<'a>(
    findings: impl Iterator<Item = &'a Finding>,
    code: FindingCode,
    page: Range<usize>,
    now: WallTime,
) -> (Vec<Finding>, bool) {
    let mut findings: Vec<_> = findings.filter(|finding| finding.code == code).collect();
    findings.sort_by_key(|finding| finding.rank());

    let has_more = findings.len() > page.end;
    let wanted = findings.into_iter().take(page.end).skip(page.start);
    (wanted.map(|finding| finding.at(now)).collect(), has_more)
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
        let shown: Vec<_> = all
            .iter()
            .map(|line| (line.code, line.age_seconds, line.total))
            .collect();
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
    fn the_pages_of_a_code_have_every_finding_of_a_merged_line() {
        let mut findings = [5, 4, 3, 2, 1]
            .map(|since| finding((Unread, Warning, since)))
            .to_vec();
        findings.push(finding((Paused, Held, 0)));
        let ages = |page| {
            let (found, has_more) = page_of(findings.iter(), Unread, page, at(10));
            let ages: Vec<_> = found.iter().map(|finding| finding.age_seconds).collect();
            (ages, has_more)
        };

        assert_eq!(ages(0..3), (vec![9, 8, 7], true));
        assert_eq!(ages(3..6), (vec![6, 5], false));
    }

    #[test]
    fn many_throttled_accounts_do_not_hide_the_resource() {
        let mut findings = [1, 2, 3, 4, 5].map(|since| finding((Throttled, Warning, since)));
        findings[4].numbers.resource = Some("queues".to_owned());
        let all = lines(findings.iter(), at(10));
        let shown = all
            .iter()
            .map(|line| (line.numbers.resource.as_deref(), line.total));
        assert_eq!(shown.collect::<Vec<_>>(), [(None, 4), (Some("queues"), 1)]);
    }

    #[test]
    fn a_finding_from_another_node_gets_its_message_and_page() {
        let mut original = finding((Quarantine, Warning, 1));
        original.numbers.count = Some(2);
        let sent = serde_json::to_string(&SentFinding::from(&original)).unwrap();

        let received: SentFinding = serde_json::from_str(&sent).unwrap();
        let document = Finding::from(received).document();

        assert_eq!(document.message.as_deref(), Some("2 jobs in quarantine"));
        assert_eq!(document.page.unwrap().screen, "jobs");
    }

    #[test]
    fn a_finding_keeps_its_date_while_it_lasts() {
        let mut seen = OnsetTimes::default();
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
