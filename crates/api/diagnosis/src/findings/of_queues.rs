//! Findings that are derived from a sample of the queues: unhealthy queue outlooks (health summaries), job problems,
//! losses, and accounts near their quotas.

use std::collections::{BTreeMap, BTreeSet};

use admin_model::findings::FindingCode;
use admin_model::queues::SubscriptionState;
use queue_core::{Quotas, Tenants, Usage, WEBHOOK_QUEUE_PREFIX};
use types::{QueueKey, TenantId, WallTime};

use super::finding::{Finding, FindingLevel, FindingLimit, FindingSubject, Numbers, OnsetTimes, lines};
use super::of_jobs::{
    describe_block, describe_growth, describe_holder, describe_stall, of_jobs, of_long_cancel, of_quarantine,
};
use super::of_losses::{of_kept, of_losses};
use super::of_topics::webhooks::name_webhook;
use crate::samples::{OutlookLevel, OutlookState, Sample, SampledQueue};

/// Divisor `N`: an account is reported as near a quota when at most `1/N` of the quota is left.
const QUOTA_HEADROOM_DIVISOR: u64 = 20;

type ByAccount = BTreeMap<(TenantId, bool), Vec<Finding>>;

/// The findings of one sample of the queues. Similar findings are merged once, in advance, so that a request does not
/// iterate over thousands of findings.
#[derive(Debug, Default)]
pub struct QueueFindings {
    all: Vec<Finding>,
    /// Losses that are not attributed to a single account.
    of_partition: Vec<Finding>,
    /// Merged findings, keyed by account and by whether the finding names a webhook's queue. Webhook queues are hidden
    /// from viewers.
    by_account: ByAccount,
    /// The findings of `by_account` before they were merged.
    unmerged: ByAccount,
    /// The unmerged findings of each existing queue, most severe first.
    by_queue: BTreeMap<QueueKey, Vec<Finding>>,
    /// The state of the subscription of each webhook's queue.
    webhooks: BTreeMap<QueueKey, SubscriptionState>,
}

impl QueueFindings {
    /// Collects the findings of a sample. `usage` returns `None` for an account of another partition.
    pub fn new(
        sample: &Sample,
        tenants: &Tenants,
        usage: impl Fn(TenantId) -> Option<Usage>,
        of_subscriptions: Vec<Finding>,
        seen: &mut OnsetTimes,
    ) -> Self {
        // The following findings have no start time of their own, so `seen` supplies the time at which each was first
        // observed.
        let mut findings: Vec<_> = sample
            .queues()
            .iter()
            .flat_map(|queue| of_quarantine(queue, sample.wall).chain(of_long_cancel(queue, sample)))
            .collect();

        let spare = spare_copies(sample);
        for (id, tenant) in tenants
            .iter()
            .filter(|(_, tenant)| tenant.quotas != Quotas::default())
        {
            if let Some(mut usage) = usage(*id) {
                let (messages, bytes) = spare.get(id).copied().unwrap_or_default();
                usage.messages = usage.messages.saturating_sub(messages);
                usage.bytes = usage.bytes.saturating_sub(bytes);
                findings.extend(limits(*id, tenant.quotas, usage, sample.wall));
            }
        }
        findings.extend(of_subscriptions);
        findings.extend(sample.troubled().filter_map(|queue| expiring(queue, sample.wall)));
        findings.extend(
            sample
                .queues()
                .iter()
                .filter_map(|queue| long_wait(queue, sample)),
        );
        findings.extend(of_kept(sample));
        seen.date(&mut findings);

        findings.extend(sample.troubled().filter_map(|queue| outlook(queue, sample)));
        findings.extend(sample.queues().iter().flat_map(|queue| of_jobs(queue, sample)));
        findings.extend(of_losses(sample));

        // Index the findings by queue and by account.
        let mut by_queue = BTreeMap::<_, Vec<_>>::new();
        let mut of_partition = Vec::new();
        let mut unmerged = ByAccount::new();
        for mut finding in findings {
            let key = queue_key(&finding.subject);
            let is_gone = key.as_ref().is_some_and(|key| sample.queue(key).is_none());
            finding.is_subject_gone = is_gone && finding.subject.topic.is_none();

            if let Some(account) = finding.subject.account {
                finding.subject.tenant = tenants.get(&account).map(|managed| managed.name.to_string());
                let is_webhook = finding.subject.queue.as_deref().is_some_and(is_webhook);
                if let Some(key) = key
                    && !is_gone
                {
                    name_webhook(&mut finding, &key, sample);
                    by_queue.entry(key).or_default().push(finding.at(sample.wall));
                }
                unmerged.entry((account, is_webhook)).or_default().push(finding);
            } else {
                of_partition.push(finding);
            }
        }

        let by_account = merged(&unmerged, sample.wall);
        for findings in by_queue.values_mut() {
            findings.sort_by_key(Finding::rank);
        }

        Self {
            by_queue,
            all: lines(by_account.values().flatten().chain(&of_partition), sample.wall),
            of_partition,
            by_account,
            unmerged,
            webhooks: BTreeMap::new(),
        }
    }

    /// Adds the state of the subscription of each webhook's queue.
    #[must_use]
    pub fn with_webhooks(self, webhooks: BTreeMap<QueueKey, SubscriptionState>) -> Self {
        Self { webhooks, ..self }
    }

    /// Adds the number of blocked groups of some queues to their `group_blocked` findings.
    #[must_use]
    pub fn with_blocked_groups(mut self, counts: &BTreeMap<QueueKey, u64>) -> Self {
        let lists = self.by_account.values_mut().chain(self.unmerged.values_mut());
        let findings = lists.chain(self.by_queue.values_mut()).flatten();

        for finding in findings.chain(&mut self.all) {
            if finding.code == FindingCode::GroupBlocked
                && let Some(key) = queue_key(&finding.subject)
            {
                finding.numbers.blocked_groups = counts.get(&key).copied();
            }
        }
        self
    }

    /// Returns the state of the subscription that owns a queue, if the queue belongs to a webhook.
    pub fn webhook_state(&self, key: &QueueKey) -> Option<SubscriptionState> {
        self.webhooks.get(key).copied()
    }

    pub fn all(&self) -> &[Finding] {
        &self.all
    }

    /// Returns all findings about a queue, most severe first.
    pub fn of_queue(&self, key: &QueueKey) -> &[Finding] {
        self.by_queue.get(key).map_or(&[], Vec::as_slice)
    }

    /// Returns the merged findings for a caller who may see the `permitted` accounts (`None` for all), restricted to
    /// the account `only` if given.
    pub fn visible(
        &self,
        permitted: Option<&BTreeSet<TenantId>>,
        sees_webhooks: bool,
        only: Option<TenantId>,
    ) -> Vec<&Finding> {
        if only.is_none() && permitted.is_none() && sees_webhooks {
            return self.all.iter().collect();
        }
        self.select(&self.by_account, permitted, sees_webhooks, only)
    }

    /// Returns the findings of [`Self::visible`] without merging them.
    pub fn visible_unmerged(
        &self,
        permitted: Option<&BTreeSet<TenantId>>,
        sees_webhooks: bool,
        only: Option<TenantId>,
    ) -> Vec<&Finding> {
        self.select(&self.unmerged, permitted, sees_webhooks, only)
    }

    fn select<'a>(
        &'a self,
        findings: &'a ByAccount,
        permitted: Option<&BTreeSet<TenantId>>,
        sees_webhooks: bool,
        only: Option<TenantId>,
    ) -> Vec<&'a Finding> {
        let accounts: BTreeSet<TenantId> = match (only, permitted) {
            (Some(account), _) => BTreeSet::from([account]),
            (None, Some(own)) => own.clone(),
            (None, None) => findings.keys().map(|key| key.0).collect(),
        };

        let of_account = |account| findings.range((account, false)..=(account, sees_webhooks));
        let own = accounts.into_iter().flat_map(of_account);

        // Show partition-wide counts only in the view of all accounts, because such a count includes accounts that the
        // caller may not see or did not request.
        let is_of_all = only.is_none() && permitted.is_none();
        let shared = self
            .of_partition
            .iter()
            .filter(|finding| is_of_all || finding.numbers.count.is_none());

        own.flat_map(|(_, lines)| lines).chain(shared).collect()
    }
}

/// Merges the similar findings of each account.
fn merged(findings: &ByAccount, now: WallTime) -> ByAccount {
    let accounts = findings.iter();
    accounts
        .map(|(key, own)| (*key, lines(own.iter(), now)))
        .collect()
}

/// Returns the number and the bytes of each account's spare copies, which are evicted before a quota rejects anything.
fn spare_copies(sample: &Sample) -> BTreeMap<TenantId, (u64, u64)> {
    let mut accounts = BTreeMap::<_, (u64, u64)>::new();
    for queue in sample.queues().iter().filter(|queue| queue.view.is_spare) {
        let (messages, bytes) = accounts.entry(queue.view.key().tenant).or_default();
        *messages += queue.view.counters.total();
        *bytes += queue.view.held_bytes;
    }
    accounts
}

fn queue_key(subject: &FindingSubject) -> Option<QueueKey> {
    Some(QueueKey {
        tenant: subject.account?,
        name: subject.queue.as_ref()?.parse().ok()?,
    })
}

fn is_webhook(queue: &str) -> bool {
    queue.starts_with(WEBHOOK_QUEUE_PREFIX)
}

const fn finding_level(level: OutlookLevel) -> Option<FindingLevel> {
    match level {
        OutlookLevel::Good => None,
        OutlookLevel::Held => Some(FindingLevel::Held),
        OutlookLevel::Warning => Some(FindingLevel::Warning),
        OutlookLevel::Critical => Some(FindingLevel::Critical),
    }
}

fn outlook(queue: &SampledQueue, sample: &Sample) -> Option<Finding> {
    let outlook = &queue.outlook;
    let counters = &queue.view.counters;
    let level = finding_level(outlook.level?)?;

    let mut numbers = Numbers {
        visible: Some(counters.visible),
        ..Numbers::default()
    };
    let code = match outlook.state {
        OutlookState::Paused => FindingCode::Paused,
        OutlookState::NewDeadLetters => {
            let sources = sample.sources(queue);
            let mut sources = sources.filter(|source| source.view.totals.dead_lettered > 0);
            let only = sources.next().filter(|_| sources.next().is_none());
            numbers.source = only.map(|source| source.view.key().name.to_string());
            numbers.source.take_if(|name| is_webhook(name));
            numbers.count = outlook.number;
            numbers.first_expires_in_seconds = queue.first_expires_in_seconds();
            FindingCode::NewDeadLetters
        }
        OutlookState::DeadLetters => {
            numbers.count = Some(counters.total());
            numbers.first_expires_in_seconds = queue.first_expires_in_seconds();
            FindingCode::DeadLetters
        }
        OutlookState::Blocked => {
            describe_block(queue.view.blocked_group.as_ref()?, &mut numbers);
            FindingCode::GroupBlocked
        }
        OutlookState::Unread => {
            numbers.first_expires_in_seconds = queue.first_expires_in_seconds();
            FindingCode::Unread
        }
        // Webhook failures have a separate finding, which names the topic.
        OutlookState::Undeleted if is_webhook(queue.view.key().name.as_str()) => return None,
        OutlookState::Undeleted => {
            numbers.in_flight = Some(counters.in_flight);
            FindingCode::Undeleted
        }
        // `Draining` is a warning while a backlog that grew has not fallen for long enough to count as recovered.
        OutlookState::Growing | OutlookState::Draining => {
            describe_growth(queue, &mut numbers);
            FindingCode::Growing
        }
        // `long_wait` reports a wait beyond the acceptable one.
        OutlookState::Behind if queue.view.max_wait().is_some() => return None,
        OutlookState::Stalled | OutlookState::Snoozing | OutlookState::Behind => {
            describe_stall(queue, &mut numbers);
            FindingCode::Stalled
        }
        // These findings are produced separately, because they can also accompany other outlooks.
        OutlookState::Expiring
        | OutlookState::CrashLoop
        | OutlookState::Retrying
        | OutlookState::Unsupported
        | OutlookState::Quarantine => return None,
        OutlookState::Unknown
        | OutlookState::Locked
        | OutlookState::Suspended
        | OutlookState::RestorePaused
        | OutlookState::Attention
        | OutlookState::Limited
        | OutlookState::Quiet
        | OutlookState::Idle
        | OutlookState::KeepsUp => return None,
    };

    Some(Finding::new(
        (code, level),
        FindingSubject::from_queue(queue.view.key()),
        sample.to_wall_time(outlook.since),
        numbers,
    ))
}

/// Returns the finding for a wait beyond the queue's acceptable wait, whatever the outlook is.
fn long_wait(queue: &SampledQueue, sample: &Sample) -> Option<Finding> {
    let wait = queue.view.oldest_due?;
    let max_wait = queue.view.max_wait()?;
    if wait <= max_wait {
        return None;
    }

    let mut numbers = Numbers {
        visible: Some(queue.view.counters.visible),
        behind_seconds: Some(wait.as_secs()),
        max_wait_seconds: Some(max_wait.as_secs()),
        ..Numbers::default()
    };
    describe_holder(queue, &mut numbers);

    Some(Finding::new(
        (FindingCode::WaitExceeded, FindingLevel::Warning),
        FindingSubject::from_queue(queue.view.key()),
        sample.to_wall_time(sample.at.minus(wait.saturating_sub(max_wait))),
        numbers,
    ))
}

/// Returns the finding for messages that are near the end of the retention period, unless the finding for the queue's
/// outlook already reports the expiry.
fn expiring(queue: &SampledQueue, now: WallTime) -> Option<Finding> {
    let is_reported = matches!(
        queue.outlook.state,
        OutlookState::DeadLetters | OutlookState::Unread
    );

    (queue.is_expiring() && !is_reported).then(|| {
        let numbers = Numbers {
            visible: Some(queue.view.counters.visible),
            in_flight: Some(queue.view.counters.in_flight),
            first_expires_in_seconds: queue.first_expires_in_seconds(),
            ..Numbers::default()
        };
        Finding::new(
            (FindingCode::Expiring, FindingLevel::Critical),
            FindingSubject::from_queue(queue.view.key()),
            now,
            numbers,
        )
    })
}

fn limits(account: TenantId, quotas: Quotas, usage: Usage, now: WallTime) -> impl Iterator<Item = Finding> {
    let limits = [
        (FindingLimit::Queues, usage.queues, quotas.queues_max),
        (FindingLimit::Messages, usage.messages, quotas.messages_max),
        (FindingLimit::Bytes, usage.bytes, quotas.bytes_max),
        (FindingLimit::InFlight, usage.in_flight, quotas.in_flight_max),
    ];

    limits.into_iter().filter_map(move |(limit, used, max)| {
        let max = max.filter(|max| used >= max - max / QUOTA_HEADROOM_DIVISOR)?;

        let subject = FindingSubject {
            account: Some(account),
            ..FindingSubject::default()
        };
        let numbers = Numbers {
            limit: Some(limit),
            used: Some(used),
            max: Some(max),
            ..Numbers::default()
        };

        let kind = (FindingCode::AccountLimit, FindingLevel::Warning);
        Some(Finding::new(kind, subject, now, numbers))
    })
}
