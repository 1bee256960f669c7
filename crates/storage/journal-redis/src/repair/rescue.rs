//! Handling of records that Redis lacks: recovering deposits (records that a stopped instance saved), and saving
//! records that have to be dropped.

use std::time::Duration;

use tracing::{error, info, warn};
use types::LogIndex;

use crate::contract::store::{Head, Store};
use crate::format::excerpt::Excerpt;
use crate::format::tail::Tail;
use crate::format::voucher::Reach;
use crate::lease::repair_state::Fork;
use crate::lease::session::{Session, Stop};
use crate::log::reader::read_log;
use crate::server::redis_server::Server;

/// The file in which a stopping instance saves records that Redis may lack, for its own next start.
pub(crate) const DEPOSIT_FILE: &str = "redis-deposit";
/// Interval between searches for deposits (records that stopped instances saved) while entries are missing.
const SEARCH_EVERY: Duration = Duration::from_secs(2);
/// Time for which a healthy Redis must hold a record before the record counts as safe. A stopping instance saves only
/// newer records.
const SETTLES_AFTER: Duration = Duration::from_secs(15);
/// Maximum replica lag at which Redis still counts as healthy during the [`SETTLES_AFTER`] period.
const SETTLED_LAG_BYTES_MAX: u64 = 1 << 20;

impl Session {
    /// Applies excerpts to this instance's log, and returns the highest-ranked resulting history.
    pub(crate) fn best_branch(&self, excerpts: Vec<Excerpt>) -> Tail {
        let own = self.shared.lock().tail.clone();
        let branches = Excerpt::branches(excerpts, own).into_iter().rev();
        let best = branches.max_by_key(|branch| (self.rank(branch), branch.cursor().bytes));
        best.expect("the own log is a branch")
    }

    /// Commits the records of `branch` that continue this instance's log, and returns whether there were any. A
    /// takeover then rewrites the records to Redis.
    pub(crate) fn extend_tail(&mut self, branch: &Tail) -> bool {
        let mut state = self.shared.lock();
        let before = state.tail.cursor();
        if state.must_load || !branch.has(before.end) {
            return false;
        }

        branch
            .after(before.end.place)
            .for_each(|record| state.commit(record));
        let after = state.tail.cursor();
        drop(state);

        if after != before {
            self.fork = Fork::Unknown;
            info!(
                entries = after.end.index.0 - before.end.index.0,
                "took over entries from an instance that has stopped"
            );
        }
        after != before
    }

    /// Searches the data directory and other shards for missing records. Returns whether any were found.
    pub(crate) fn search_deposits(&mut self, store: &mut dyn Store, head: &Head) -> Result<bool, Stop> {
        if self.shared.now() < self.rescue.search_due {
            return Ok(false);
        }

        let mut excerpts = self.shared.options.connect.deposits(head.identity.log)?;
        match self
            .shared
            .options
            .disk
            .as_deref()
            .map(|disk| Excerpt::load(disk, DEPOSIT_FILE))
        {
            Some(Ok(saved)) => excerpts.extend(saved),
            Some(Err(error)) => {
                warn!(%error, "cannot read the entries that this instance saved at its last stop")
            }
            None => {}
        }

        self.rescue.search_due = self.shared.now() + SEARCH_EVERY;
        let branch = self.best_branch(excerpts);
        let own = self.shared.lock().tail.cursor().end;
        if !branch.has(own)
            && self.writer.quorum.is_exclusive()
            && let Some(stored) = read_log(store, head, self.shared.options.tail_bytes)?
            && let Some(end) = self.last_common(&branch, &stored)
        {
            // This instance has applied records that the winning history does not include, so reload the state from
            // before the fork.
            self.shared.lock().acknowledged = end.index;
            self.load(store, &Head { end, ..head.clone() })?;
        }

        if branch.cursor().end != own {
            // The deposited records may include a pending record, which must not be acknowledged before Redis has it.
            self.step_down();
        }
        Ok(self.extend_tail(&branch))
    }

    /// Advances the `settled` position, up to which records count as safe in Redis and a stopping instance need not
    /// save them.
    pub(crate) fn settle(&mut self, server: &Server) {
        let now = self.shared.now();
        let mut state = self.shared.lock();
        let is_whole = state.status.problem.is_none() && state.is_stored;
        if !is_whole
            || server.replicas < server.promotable
            || server.replica_lag_bytes > SETTLED_LAG_BYTES_MAX
        {
            self.rescue.settling = None;
            return;
        }

        let (place, since) = *self
            .rescue
            .settling
            .get_or_insert((state.tail.cursor().end.place, now));
        if now < since + SETTLES_AFTER {
            return;
        }

        state.settled = place;
        self.rescue.settling = None;
        drop(state);

        if !std::mem::replace(&mut self.rescue.is_file_removed, true)
            && let Some(disk) = &self.shared.options.disk
        {
            // The file usually does not exist, so errors are ignored.
            disk.remove(DEPOSIT_FILE).ok();
        }
    }

    /// Updates the last acknowledged index from the newest voucher (the owner's statement of that position). This must
    /// happen on each poll, because the next owner's voucher replaces this one before any entries are dropped.
    pub(crate) fn note_acknowledgements(&self, head: &Head) {
        let Some(voucher) = self.shared.options.vouchers.get(head.identity.log) else {
            return;
        };

        let quorum = &self.writer.quorum;
        let mut state = self.shared.lock();
        // Ignore a voucher from an earlier term, because an owner begins a new term before it continues without
        // replicas.
        state.owner_awaits_replicas = quorum.is_guarded
            && quorum.known > 0
            && voucher.term >= head.fence.term
            && voucher.reach != Reach::only(&quorum.group.primary);

        if voucher.is_stored
            && voucher.index > state.acknowledged
            && voucher
                .chain
                .is_some_and(|chain| state.tail.chain_at(voucher.index) == Some(chain))
        {
            state.acknowledged = voucher.index;
        }
    }

    /// Handles this instance's entries after `common`, which the log in Redis does not have. If any may have been
    /// acknowledged, counts the entries in the status and tries to save them to a file.
    pub(crate) fn drop_entries(&self, own: &Tail, common: LogIndex) {
        let end = own.cursor().end;
        let acknowledged = self.shared.lock().acknowledged;
        let entries = end.index.0.saturating_sub(common.0);
        if entries == 0 {
            return;
        }

        if acknowledged <= common {
            return info!("dropped an entry that a former owner could not commit");
        }

        let name = format!("redis-dropped-{}-{:016x}", end.index, end.chain);
        let file = self.shared.disk_for_records().and_then(|disk| {
            let saved = Excerpt::save(Excerpt::from_records(own.since(common)).into_iter(), disk, &name);
            let saved = saved.inspect_err(|error| warn!(%error, "cannot save the dropped entries"));
            saved.ok().map(|()| disk.describe(&name))
        });

        error!(
            entries,
            file, "Redis lost entries, and another owner went on without them: they are dropped"
        );
        let status = &mut self.shared.lock().status;
        status.entries_dropped += entries;
        status.dropped_file = file;
    }
}
