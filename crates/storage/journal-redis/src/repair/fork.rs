//! Detection and removal of a dead branch: records at the end of the log in Redis that a later owner's log does not
//! include.
//!
//! A primary that is cut off keeps a write that its replicas never confirmed. If a second failover promotes that server
//! before it has resynchronized, the unconfirmed write occupies the position of acknowledged writes.

use tracing::warn;
use types::Term;

use crate::contract::store::{Fence, Head, Store, StoreError};
use crate::format::key::Key;
use crate::format::record::End;
use crate::format::tail::{LogComparison, Tail};
use crate::lease::repair_state::Fork;
use crate::lease::session::Session;
use crate::log::reader::{read_log, read_next};

impl Session {
    /// Reads the head (the log's metadata) as it will be once any dead branch (uncommitted records from a former
    /// primary) is truncated. Callers then see a forked log as a log that is too short.
    pub(crate) fn read_head(&mut self, store: &mut dyn Store) -> Result<Option<Head>, StoreError> {
        let Some(mut head) = store.look()? else {
            return Ok(None);
        };
        let stored = match std::mem::replace(&mut self.fork, Fork::Unknown) {
            Fork::None => None,
            Fork::Dead { stored, .. } if stored.cursor().end == head.end => Some(stored),
            Fork::Dead { .. } | Fork::Unknown if self.may_be_forked(store, &head)? => {
                read_log(store, &head, self.shared.options.tail_bytes)?.map(Box::new)
            }
            Fork::Dead { .. } | Fork::Unknown => None,
        };

        self.fork = Fork::None;
        if let Some(stored) = stored
            && let own = { self.shared.lock().tail.clone() }
            && self.rank(&own) > self.rank(&stored)
            && let Some(common) = self.last_common(&own, &stored)
        {
            head.end = common;
            self.fork = Fork::Dead { stored, common };
        }

        Ok(Some(head))
    }

    /// Returns whether the log in Redis may end in a dead branch (uncommitted records from a former primary). Returns
    /// `false` if both sides of a split can acknowledge writes, because an operator then has to choose.
    fn may_be_forked(&self, store: &mut dyn Store, head: &Head) -> Result<bool, StoreError> {
        let state = self.shared.lock();
        let own = state.tail.cursor();
        let stored = state.tail.compare(head.end);
        drop(state);

        if !self.writer.quorum.is_exclusive() || own.bytes == 0 || self.log() != Some(head.identity.log) {
            return Ok(false);
        }

        Ok(match stored {
            LogComparison::Same | LogComparison::Shorter => false,
            LogComparison::Diverged => true,
            LogComparison::Longer => read_next(store, own, head.end.place)?.is_none(),
            LogComparison::BeyondRepair => self.shared.spill().after(head.end).is_none(),
        })
    }

    /// Returns the sort key for choosing among diverged histories, where the highest key wins. The first element is the
    /// latest term that wrote to `branch` or issued a matching voucher (acknowledged position). The second is the
    /// latest term that wrote to `branch`.
    pub(crate) fn rank(&self, branch: &Tail) -> (Term, Term) {
        let last = branch.cursor();
        let voucher = self.log().and_then(|log| self.shared.options.vouchers.get(log));
        let vouched = voucher.filter(|voucher| {
            last.end.index >= voucher.index && !voucher.contradicts(branch.chain_at(voucher.index))
        });
        (
            vouched.map_or(last.term, |voucher| voucher.term.max(last.term)),
            last.term,
        )
    }

    /// Returns the last position of `stored` that is also in `own` or in the spill file.
    pub(crate) fn last_common(&self, own: &Tail, stored: &Tail) -> Option<End> {
        let first = self.shared.spill().start().unwrap_or(own.start().end).place;
        let is_common = |end| own.has(end) || self.shared.spill().after(end).is_some();
        let last = stored.last_where(|end| end.place < first || is_common(end));
        Some(last.end).filter(|end| is_common(*end))
    }

    /// Truncates the dead branch (uncommitted records from a former primary), if [`Session::read_head`] has found one.
    /// That call must have been made in the term of `fence`.
    pub(crate) fn truncate(
        &mut self,
        store: &mut dyn Store,
        fence: Fence,
        head: &Head,
    ) -> Result<(), StoreError> {
        let Fork::Dead { stored, common } = &self.fork else {
            return Ok(());
        };

        let end = stored.cursor().end;
        store.truncate(fence, common.place)?;
        warn!(
            entries = end.index.0 - common.index.0,
            "Redis has promoted a server with entries that were never committed: truncated its log"
        );

        let later = (common.place.segment + 1..=end.place.segment).map(Key::Segment);
        self.fork = Fork::None;
        store.remove(fence, &head.manifest, &later.collect::<Vec<_>>())
    }
}
