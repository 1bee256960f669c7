//! Statistics on messages and jobs that disappeared unprocessed ("losses"): totals by cause, and the last day's losses
//! by queue and topic.
//!
//! The record is part of the state since feature level 21, so all nodes have the same record and a replay counts
//! nothing twice. Below that level the record is kept in memory only. No delivery rule reads the record.
//! `rules/messages/losing.rs` adds the losses.

use std::collections::BTreeMap;
use std::time::Duration;

use job_core::Word;
use serde::{Deserialize, Serialize};
use types::{QueueName, TenantId, Timestamp, TopicName};

use crate::LossCause;

/// Time for which a loss is listed as recent.
const LISTED_FOR: Duration = Duration::from_secs(24 * 3_600);
const HOUR_MILLIS: u64 = 3_600_000;
/// Maximum number of loss sites (queue and topic) tracked per account and cause. Losses at further sites are counted
/// for the account only.
const ACCOUNT_ROWS_MAX: usize = 32;
/// Maximum number of loss sites (account, queue and topic) tracked per cause. Losses at further sites are counted in
/// the account's summary row if one exists, and otherwise for the whole partition.
const CAUSE_ROWS_MAX: usize = 256;
/// Maximum number of deleted schedules that are named per queue. Further schedules are only counted.
const SCHEDULE_NAMES_MAX: usize = 10;

/// Counts of the messages and jobs that a partition has lost (removed unprocessed), by cause.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Losses {
    causes: BTreeMap<LossCause, Tally>,
    /// The schedules that were last deleted with each queue, oldest first, with the time of the deletion. A snapshot
    /// stores the names in a section of their own.
    #[serde(skip)]
    pub(crate) schedule_names: BTreeMap<LossSite, Vec<(Timestamp, Word)>>,
    /// The number of dropped messages that are kept, by source and cause. Set only in the copy that readers get.
    #[serde(skip)]
    pub(crate) kept: BTreeMap<(LossSite, LossCause), u64>,
}

/// The account, queue and topic in which a loss happened. The names are kept after the queue or topic is deleted.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LossSite {
    /// The account; `None` for the whole partition.
    pub account: Option<TenantId>,
    /// The queue that held the message, or that the message was destined for.
    pub queue: Option<QueueName>,
    /// The topic that the message was published to.
    pub topic: Option<TopicName>,
}

/// The number of messages or jobs lost in the last day, for one cause and one site (account, queue and topic).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecentLoss<'a> {
    /// The cause of the losses.
    pub cause: LossCause,
    /// The account, queue and topic of the losses.
    pub site: &'a LossSite,
    /// Number of losses. Losses are grouped by hour, so the count can include losses from up to an hour before the day
    /// began.
    pub count: u64,
    /// Time of the most recent loss.
    pub last: Timestamp,
}

/// The losses of one cause.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Tally {
    total: u64,
    /// The hour of the last sweep that removed old entries from `rows`.
    swept_hour: u64,
    /// The losses by site. Each hour with losses has one element: the time of the last loss, and the number of losses.
    rows: BTreeMap<LossSite, Vec<(Timestamp, u64)>>,
}

impl Losses {
    /// Returns the total number of losses with this cause since the record began, including dropped messages that were
    /// kept.
    pub fn total(&self, cause: LossCause) -> u64 {
        self.causes.get(&cause).map_or(0, |tally| tally.total)
    }

    /// Returns the source, the cause and the number of the dropped messages that can still be returned.
    pub fn kept(&self) -> impl Iterator<Item = (&LossSite, LossCause, u64)> {
        self.kept
            .iter()
            .map(|((site, cause), count)| (site, *cause, *count))
    }

    /// Returns the losses of the 24 hours before `now`, without the dropped messages that were kept.
    pub fn recent(&self, now: Timestamp) -> impl Iterator<Item = RecentLoss<'_>> {
        self.causes.iter().flat_map(move |(cause, tally)| {
            tally.rows.iter().filter_map(move |(site, hours)| {
                let mut listed = hours.iter().filter(|(at, _)| now.since(*at) < LISTED_FOR);
                let (last, newest) = *listed.next_back()?;
                Some(RecentLoss {
                    cause: *cause,
                    site,
                    count: listed.fold(newest, |sum, (_, count)| sum.saturating_add(*count)),
                    last,
                })
            })
        })
    }

    /// Returns the names of the schedules that were deleted with the queue of `site` in the 24 hours before `now`. The
    /// list is bounded, and repeats the name of a schedule that was deleted more than once.
    pub fn deleted_schedules(&self, site: &LossSite, now: Timestamp) -> Vec<&Word> {
        let names = self.schedule_names.get(site).into_iter().flatten();
        let recent = names.filter(|(at, _)| now.since(*at) < LISTED_FOR);
        recent.map(|(_, name)| name).collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.causes.is_empty()
    }

    /// Counts a dropped message that is kept.
    pub(crate) fn add_kept(&mut self, cause: LossCause) {
        let tally = self.causes.entry(cause).or_default();
        tally.total = tally.total.saturating_add(1);
    }

    pub(crate) fn add(&mut self, cause: LossCause, site: LossSite, count: u64, now: Timestamp) {
        let tally = self.causes.entry(cause).or_default();
        tally.total = tally.total.saturating_add(count);
        tally.sweep(now);

        let site = tally.site_within_limits(site);
        let hours = tally.rows.entry(site).or_default();
        let same_hour = hours.pop_if(|(at, _)| hour(*at) == hour(now));
        hours.push((now, count.saturating_add(same_hour.map_or(0, |(_, count)| count))));
    }

    /// Records that the schedules `names` were deleted with the queue of `site`.
    pub(crate) fn add_deleted_schedules(&mut self, site: LossSite, names: Vec<Word>, now: Timestamp) {
        self.add(LossCause::ScheduleDeleted, site.clone(), names.len() as u64, now);

        let listed = self.schedule_names.entry(site).or_default();
        listed.extend(names.into_iter().take(SCHEDULE_NAMES_MAX).map(|name| (now, name)));
        let excess = listed.len().saturating_sub(SCHEDULE_NAMES_MAX);
        listed.drain(..excess);

        self.prune_schedule_names();
    }

    /// Removes the schedule names of the sites that have no row, so that the limits on rows also bound the names.
    fn prune_schedule_names(&mut self) {
        let tally = self.causes.get(&LossCause::ScheduleDeleted);
        self.schedule_names
            .retain(|site, _| tally.is_some_and(|tally| tally.rows.contains_key(site)));
    }

    /// Adds the totals and the rows of another record.
    pub(crate) fn absorb(&mut self, other: &Self) {
        for (cause, theirs) in &other.causes {
            let tally = self.causes.entry(*cause).or_default();
            tally.total = tally.total.saturating_add(theirs.total);
            for (site, hours) in &theirs.rows {
                tally.merge(site.clone(), hours);
            }
        }
    }

    /// Moves an account's losses to the row for the whole partition, which names no account.
    pub(crate) fn anonymize(&mut self, account: TenantId) {
        for tally in self.causes.values_mut() {
            let own = tally.rows.extract_if(.., |site, _| site.account == Some(account));
            for (_, hours) in own.collect::<Vec<_>>() {
                tally.merge(LossSite::default(), &hours);
            }
        }
        self.prune_schedule_names();
    }

    /// Removes the rows of one account, or all rows if `account` is `None`. The totals stay, because a counter must
    /// never decrease.
    pub(crate) fn forget(&mut self, account: Option<TenantId>) {
        for tally in self.causes.values_mut() {
            tally
                .rows
                .retain(|site, _| account.is_some() && site.account != account);
        }
        self.prune_schedule_names();
    }
}

impl Tally {
    fn merge(&mut self, site: LossSite, more: &[(Timestamp, u64)]) {
        let hours = self.rows.entry(site).or_default();
        hours.extend(more);
        hours.sort_unstable();
        hours.dedup_by(|later, kept| {
            let is_same_hour = hour(later.0) == hour(kept.0);
            if is_same_hour {
                *kept = (later.0, kept.1.saturating_add(later.1));
            }
            is_same_hour
        });
    }

    fn sweep(&mut self, now: Timestamp) {
        if std::mem::replace(&mut self.swept_hour, hour(now)) != hour(now) {
            self.rows.retain(|_, hours| {
                hours.retain(|(at, _)| now.since(*at) < LISTED_FOR);
                !hours.is_empty()
            });
        }
    }

    /// Returns `site`, or a less specific site if the row limits are reached. Once the record is full, losses are still
    /// counted, but without their queue, topic or account names.
    fn site_within_limits(&self, site: LossSite) -> LossSite {
        if self.rows.contains_key(&site) {
            return site;
        }

        let account = LossSite {
            account: site.account,
            ..LossSite::default()
        };
        let has_room = self.rows.len() < CAUSE_ROWS_MAX;
        let own = self
            .rows
            .range(&account..)
            .take_while(|(other, _)| other.account == site.account);

        if has_room && own.count() < ACCOUNT_ROWS_MAX {
            site
        } else if has_room || self.rows.contains_key(&account) {
            account
        } else {
            LossSite::default()
        }
    }
}

const fn hour(at: Timestamp) -> u64 {
    at.as_millis() / HOUR_MILLIS
}
