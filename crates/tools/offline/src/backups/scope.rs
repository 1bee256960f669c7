//! Scopes, which select the accounts and queues that a command reads from a backup, and summaries of their contents.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use backup::StoredBackup;
use clap::ArgMatches;
use queue_core::{LossCause, LossSite, Partition, Queue};
use types::{QueueKey, QueueName, Timestamp};

use crate::backups::states::{account_named, read_part};

/// The causes of message loss that a user requested: a purge or a queue deletion. Unlike an accidental data loss, these
/// do not start a new backup history (a run of backups with no data loss or restore in between).
const REMOVALS: [LossCause; 2] = [LossCause::Purged, LossCause::QueueDeleted];
/// Time for which a partition's state remembers which queues have lost messages.
const SITES_LISTED_FOR: Duration = Duration::from_secs(24 * 3_600);

/// A selection within a backup: an account, one queue of an account, or the queues with one name in all accounts.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Scope<'a> {
    /// The account's number or name.
    pub(crate) account: Option<&'a str>,
    pub(crate) queue: Option<&'a str>,
    /// Whether the command is meant to undo a purge or deletion, so that a backup from after that event is useless.
    pub(crate) undoes_removal: bool,
}

/// A summary of the data that one backup holds for a scope.
#[derive(Debug, Default)]
pub(crate) struct ScopeContents {
    /// The partitions that hold the scope, or would hold it.
    pub(crate) homes: BTreeSet<u32>,
    /// The queues in the scope, each with its number of messages.
    pub(crate) queues: BTreeMap<QueueKey, u64>,
    /// Number of messages in the archives of the account's topics. Zero if the scope is a queue.
    archived: u64,
    /// The latest state clock of the partitions in `homes`.
    pub(crate) clock: Timestamp,
    /// The purges and deletions of the last day that may affect the scope, each with its time.
    pub(crate) removals: Vec<(LossSite, Timestamp)>,
    /// Total number of messages that purges and deletions have ever removed from the searched partitions, in any
    /// account.
    pub(crate) removed_total: u64,
}

impl<'a> Scope<'a> {
    /// Returns the scopes that `restore` was asked for: the account, or each named queue. The result is empty for a
    /// full restore, and with `--record-only`, which restores no messages.
    pub(crate) fn for_restore(matches: &'a ArgMatches) -> Vec<Self> {
        let account = matches.get_one::<String>("account").map(String::as_str);
        if account.is_none() || matches.get_flag("record-only") {
            return Vec::new();
        }
        let scope = |queue: Option<&'a str>| Self {
            account,
            queue,
            undoes_removal: queue.is_some(),
        };
        match matches.try_get_raw("queue").ok().flatten() {
            Some(queues) => queues.map(|queue| scope(queue.to_str())).collect(),
            None => vec![scope(None)],
        }
    }

    /// Returns a human-readable description of the scope.
    pub(crate) fn text(&self) -> String {
        let queue = self.queue.map(|name| format!("queue {name}"));
        let account = self.account.map(|name| format!("account {name}"));
        queue.into_iter().chain(account).collect::<Vec<_>>().join(" of ")
    }

    /// Summarizes the scope in a backup, loading one partition's state at a time. Returns `None` if the backup omits
    /// the scope's partition or is unreadable.
    pub(crate) fn summarize(&self, stored: &StoredBackup) -> Option<ScopeContents> {
        let manifest = stored.manifest();
        let first = read_part(stored, &manifest.first).ok()?;
        let operations = first.operations().clone();
        let home = |account| operations.placement.home(account).0;

        let mut holding = ScopeContents::default();
        let account = self.account.map(|named| account_named(&operations, named));
        if account == Some(None) {
            holding.homes.insert(0);
            return Some(holding);
        }
        let account = account.flatten();

        let searched = match account {
            Some(account) => vec![manifest.part(home(account))?],
            None => manifest.parts().collect(),
        };
        let is_in_scope = |site: &LossSite| {
            let names = self.queue.zip(site.queue.as_ref());
            account.zip(site.account).is_none_or(|(own, other)| own == other)
                && names.is_none_or(|(own, other)| own == other.as_str())
        };

        let mut first = Some(first);
        for part in searched {
            let read = first.take().filter(|_| part.partition == 0);
            let state = read.or_else(|| read_part(stored, part).ok())?;
            let queues = queues_named(&state, self.queue).filter(|queue| {
                let key = queue.key();
                home(key.tenant) == part.partition && account.is_none_or(|account| account == key.tenant)
            });
            let withheld = state.withheld_counts();
            for queue in queues {
                let messages = queue.counters().total() + withheld.get(queue.key()).unwrap_or(&0);
                holding.queues.insert(queue.key().clone(), messages);
            }

            if let (Some(account), None) = (account, self.queue) {
                holding.archived += state.archived_messages(account);
            }
            holding.add_removals(&state, is_in_scope);
        }

        let accounts = holding.queues.keys().map(|key| key.tenant).chain(account);
        holding.homes = accounts.map(home).collect();
        Some(holding)
    }
}

/// Returns the queues with this name in all accounts, or all queues of clients if `name` is `None`. Dropped messages are
/// found only by name, so that a backup from after the deletion of all queues counts as empty.
pub(crate) fn queues_named<'a>(
    state: &'a Partition,
    name: Option<&'a str>,
) -> impl Iterator<Item = &'a Queue> {
    let dropped = state.holders().filter_map(move |tenant| {
        let name = QueueName::dropped();
        state.queue(state.queue_id(&QueueKey { tenant, name })?)
    });

    state.queues().chain(dropped).filter(move |queue| match name {
        Some(name) => name == queue.key().name.as_str(),
        None => !queue.is_dropped(),
    })
}

impl ScopeContents {
    fn add_removals(&mut self, state: &Partition, is_in_scope: impl Fn(&LossSite) -> bool) {
        let losses = state.losses();
        let recent = losses.recent(state.clock());
        let own = recent.filter(|loss| REMOVALS.contains(&loss.cause) && is_in_scope(loss.site));
        self.removals
            .extend(own.map(|loss| (loss.site.clone(), loss.last)));
        self.removed_total += REMOVALS.iter().map(|cause| losses.total(*cause)).sum::<u64>();
        self.clock = self.clock.max(state.clock());
    }

    /// Returns the number of messages in the scope, including archived ones.
    pub(crate) fn messages(&self) -> u64 {
        self.queues.values().sum::<u64>() + self.archived
    }

    /// Returns a queue that has messages in this backup, and was purged or deleted before the `later` backup.
    pub(crate) fn removed_before(&self, later: &Self) -> Option<&QueueKey> {
        let may_be_unlisted =
            later.clock.since(self.clock) >= SITES_LISTED_FOR && later.removed_total > self.removed_total;
        let was_removed = |key: &QueueKey| {
            let is_listed = later.removals.iter().any(|(site, at)| {
                *at >= self.clock
                    && site.account.is_none_or(|account| account == key.tenant)
                    && site.queue.as_ref().is_none_or(|name| *name == key.name)
            });
            is_listed || (may_be_unlisted && later.queues.get(key).is_none_or(|messages| *messages == 0))
        };
        let filled = self.queues.iter().filter(|(_, messages)| **messages > 0);
        filled.map(|(key, _)| key).find(|key| was_removed(key))
    }
}
