//! The conditions under which an instance may begin a term, and the steps of a takeover.

use std::time::Duration;

use tracing::info;
use types::{LogIndex, Term};

use crate::contract::store::{Fence, Head, LeaseOwner, LogName, Store, StoreError};
use crate::format::record::Kind;
use crate::format::tail::LogComparison;
use crate::format::voucher::{Reach, Voucher};
use crate::lease::session::{Role, Session, Stop};
use crate::log::shared::Candidacy;

impl Session {
    pub(super) fn may_take_over(
        &self,
        head: &Head,
        is_short: bool,
        is_overruled: bool,
    ) -> Result<bool, Stop> {
        let now = self.shared.now();
        let options = &self.shared.options;
        let holder = head.holder.as_ref().map(|holder| &holder.name);
        if let Some(lease) = head
            .lease
            .as_ref()
            .filter(|lease| Some(*lease) != holder && **lease != options.name)
        {
            return Err(Stop::Blocked(format!(
                "the lease is held by {lease}, which is not an instance of this log: stop it, or use another redis.prefix"
            )));
        }

        // Decide whether the owner is gone from its heartbeat, not from the lease key. The key outlives its owner if
        // the clock of Redis is set back, and can be evicted or deleted while its owner is still serving.
        let silence = now - self.beat.1;
        let is_vacant = holder.is_none() || silence >= options.ttl;

        // After a failover, there is no need to wait for the last owner if its voucher (acknowledged position) already
        // shows whether that owner has more entries.
        let quorum = &self.writer.quorum;
        let is_vouched =
            quorum.is_guarded && quorum.group.primary != self.fenced_on && self.foreign_voucher().is_some();
        let is_whole = (holder.is_none() || is_vouched) && !is_short;
        let is_calm = is_whole || now >= self.disturbed + options.ttl;

        let state = self.shared.lock();
        Ok(match state.candidacy {
            Candidacy::Never => false,
            Candidacy::AtOnce | Candidacy::IfNobodyElse
                if is_overruled || matches!(self.role, Role::Claimant) =>
            {
                true
            }
            Candidacy::AtOnce => is_vacant && is_calm && !state.takeover_delay.waits(now),
            Candidacy::IfNobodyElse => is_calm && silence >= 2 * options.ttl,
        })
    }

    /// Fails if beginning a term on this primary could lose acknowledged entries.
    pub(super) fn check_succession(&mut self, store: &mut dyn Store, head: &Head) -> Result<(), Stop> {
        // Have the witnesses (Sentinels or Cluster primaries) confirm the primary before reading vouchers (acknowledged
        // positions). After that confirmation, no owner can issue a voucher for another primary.
        self.writer
            .quorum
            .confirm_successor(store, &self.fenced_on)
            .map_err(Stop::Unconfirmed)?;
        self.shared.options.peers.exchange_vouchers();
        self.check_peers(store, head)?;

        let Some(voucher) = self.foreign_voucher() else {
            return Ok(());
        };
        let has = self.shared.lock().tip().end.index.max(head.end.index);
        let is_bypassed = self.is_bypassed(head, &voucher);
        if self.has_vouched_entry(head, &voucher) && !is_bypassed {
            return Ok(());
        }

        if self
            .read_head(store)?
            .is_some_and(|now| (now.fence, now.end) != (head.fence, head.end))
        {
            // The head has changed since it was read, so the mismatch is not a loss: the voucher describes the newer
            // log.
            return Err(StoreError::Fenced.into());
        }

        Err(if is_bypassed {
            Stop::Lost(format!(
                "Redis has promoted a replica that writes did not wait for, so entries after {has} may have been acknowledged, and \
                 the instance that has them does not answer. Reconnect that instance, or run `{}` if it is gone for good",
                self.shared.accept_command()
            ))
        } else if has >= voucher.index {
            self.lost(&format!(
                "entry {} in Redis is not the one that was acknowledged",
                voucher.index
            ))
        } else {
            self.lacks(head, voucher.index)
        })
    }

    /// Returns whether the current primary may have missed writes that were acknowledged after `voucher` was issued.
    pub(super) fn is_bypassed(&self, head: &Head, voucher: &Voucher) -> bool {
        voucher.bypasses(&self.writer.quorum.group.primary, head.fence.term)
    }

    /// Returns whether the log would contain the voucher's acknowledged entry if this instance began a term.
    pub(super) fn has_vouched_entry(&self, head: &Head, voucher: &Voucher) -> bool {
        let state = self.shared.lock();
        let mut pending = state.pending.iter().map(|pending| &pending.record);
        let entry =
            pending.find(|record| record.kind == Kind::Entry && record.after.end.index == voucher.index);
        let chain = entry
            .map(|entry| entry.after.end.chain)
            .or_else(|| state.tail.chain_at(voucher.index));

        state.tip().end.index.max(head.end.index) >= voucher.index && !voucher.contradicts(chain)
    }

    /// Returns the log's newest voucher (acknowledged position), if another instance issued that voucher.
    pub(super) fn foreign_voucher(&self) -> Option<Voucher> {
        let voucher = self.shared.options.vouchers.get(self.log()?);
        voucher.filter(|voucher| voucher.owner != self.shared.instance)
    }

    /// Issues a voucher: a statement to the other instances that the log is acknowledged up to `index`.
    ///
    /// Writes may stop waiting for a replica only after two steps: the other instances receive a voucher that announces
    /// this, and then the witnesses confirm the primary.
    pub(super) fn vouch(
        &mut self,
        store: &mut dyn Store,
        term: Term,
        index: LogIndex,
        is_stored: bool,
    ) -> Result<(), Stop> {
        let options = &self.shared.options;
        let reach = self.writer.quorum.reach();
        let log = self.log().ok_or(StoreError::Fenced)?;
        let owner = self.shared.instance;

        self.vouched = Some((term, reach));
        let chain = self.shared.lock().tail.chain_at(index);
        let is_new = options.vouchers.issue(Voucher {
            log,
            era: 0,
            serial: 0,
            owner,
            term,
            index,
            chain,
            reach,
            is_stored,
        });

        if is_new && reach != Reach::Any {
            options.peers.exchange_vouchers();
            self.writer
                .quorum
                .confirm(store, Duration::ZERO)
                .map_err(Stop::Unconfirmed)?;
        }
        Ok(())
    }

    /// Marks this instance's voucher (acknowledged position) as final at the end of the term, so that no successor has
    /// to wait for this instance.
    pub(super) fn close_voucher(&mut self) {
        if let (Some((term, _)), Some(log)) = (self.vouched.take(), self.log()) {
            let index = self.shared.lock().tail.cursor().end.index;
            let chain = self.shared.lock().tail.chain_at(index);
            self.shared
                .options
                .vouchers
                .close(log, (self.shared.instance, term), index, chain);
        }
    }

    pub(super) fn label(&mut self, store: &mut dyn Store, fence: Fence) -> Result<(), StoreError> {
        let deployment = self
            .shared
            .options
            .deployment
            .or(self.log())
            .ok_or(StoreError::Fenced)?;
        let name = LogName {
            deployment,
            partition: self.shared.options.partition,
        };

        let quorum = &mut self.writer.quorum;
        store.label(fence, name, quorum.known, &self.starts)?;
        quorum.recorded = quorum.known;
        Ok(())
    }

    /// Blocks the takeover while a peer has entries that neither Redis nor this instance has.
    fn check_peers(&mut self, store: &mut dyn Store, head: &Head) -> Result<(), Stop> {
        if let Some((index, name)) = self.peer_ahead() {
            self.awaited = Some((name, index, self.shared.now() + self.shared.options.ttl));
        }

        let has = self.shared.lock().tail.cursor().end.index.max(head.end.index);
        self.awaited
            .take_if(|(_, index, until)| *index <= has || self.shared.now() >= *until);
        let Some((name, index, _)) = self.awaited.clone() else {
            return Ok(());
        };

        if self.read_head(store)?.is_some_and(|head| head.end.index >= index) {
            // Redis has the peer's entries after all: the owner wrote them after the head was read.
            return Err(StoreError::Fenced.into());
        }
        Err(Stop::Blocked(format!(
            "the instance {name} has entries that Redis has lost: let it reach Redis, or stop it to go on without them"
        )))
    }

    /// Returns the last entry and the name of a peer that has more entries than this instance.
    pub(crate) fn peer_ahead(&self) -> Option<(LogIndex, String)> {
        let (index, chain, name) = self.shared.options.peers.furthest()?;
        let state = self.shared.lock();

        // A follower may have read a record that is still pending here. Compare chain hashes, because a different entry
        // with the same index may have been acknowledged.
        let is_pending = state
            .pending
            .iter()
            .any(|pending| pending.record.after.end.chain == chain);
        let is_dead = self.fork.end().is_some_and(|end| end.chain == chain);
        (index > state.tail.cursor().end.index && !is_pending && !is_dead).then_some((index, name))
    }

    /// Begins a term by setting a new fencing token, after which no earlier owner can write.
    pub(crate) fn take(&mut self, store: &mut dyn Store, head: &Head) -> Result<Fence, Stop> {
        let options = &self.shared.options;
        let vouched = self.foreign_voucher().map_or(Term(0), |voucher| voucher.term);
        let term = self.term.max(self.shared.lock().tip().term).max(vouched);

        let fence = Fence {
            term: Term(term.0 + 1),
            nonce: options.machine.random(),
        };
        let holder = LeaseOwner {
            instance: self.shared.instance,
            name: options.name.clone(),
            address: self
                .member
                .as_ref()
                .map(|(_, own)| own.address.clone())
                .unwrap_or_default(),
            since_millis: options.machine.wall_millis(),
        };

        self.shared.lock().lease = None;
        self.writer.quorum.begin_term(store)?;
        store.take(head, fence, &holder, options.ttl)?;
        self.term = fence.term;
        self.role = Role::Claimant;
        self.demanded = None;
        self.agreed_millis = holder.since_millis;

        // Wait for the fence to replicate. A promoted replica without the fence would accept writes from a paused
        // former owner.
        self.writer.wait(store)?;

        let index = self.shared.lock().tail.cursor().end.index.max(head.end.index);
        self.vouch(store, fence.term, index, false)?;
        Ok(fence)
    }

    pub(crate) fn take_over(&mut self, store: &mut dyn Store, seen: &Head) -> Result<(), Stop> {
        let fence = self.take(store, seen)?;
        let head = self
            .look(store)?
            .filter(|head| head.fence == fence)
            .ok_or(StoreError::Fenced)?;
        self.truncate(store, fence, &head)?;

        // Release the lease if the log cannot be read, because holding the lease would keep the other instances out.
        let is_lost = |stop: &Stop| matches!(stop, Stop::Lost(_));
        match self.catch_up(store, &head, usize::MAX) {
            Ok(LogComparison::Same) => {}
            Ok(LogComparison::Shorter) => self.writer.write_again(store, fence, head.end)?,
            Ok(LogComparison::Longer | LogComparison::BeyondRepair | LogComparison::Diverged) => {
                return Err(StoreError::Length.into());
            }
            Err(stop) if is_lost(&stop) => {
                return self.release(store, fence).map_err(Stop::Store).and(Err(stop));
            }
            Err(stop) => return Err(stop),
        }

        self.abandon_new_segment();
        self.starts.clone_from(&head.starts);
        self.starts.begin(fence.term, self.shared.lock().tip());
        self.label(store, fence)?;

        while self.writer.flush(store, fence)? {}
        if self.shared.lock().must_load {
            // The state must be reloaded first. Redis has the whole log now, so the next step can load the state.
            return Ok(());
        }

        self.renew(store, fence)?;
        self.adopt(&head);

        let mut state = self.shared.lock();
        state.status.terms += 1;
        state.status.lag_entries = 0;
        let promise = state
            .status
            .server
            .as_ref()
            .map(|server| server.promise(state.status.waits_for));
        drop(state);

        info!(term = fence.term.0, promise, "this instance owns the log");
        self.shared.options.peers.announce();
        Ok(())
    }

    /// Abandons all pending records if one needs a new segment while a slot migration prevents Redis from creating
    /// keys. That record would block all later records.
    fn abandon_new_segment(&self) {
        let mut state = self.shared.lock();
        if state.keeps_segment && state.tip().end.place.segment > state.tail.cursor().end.place.segment {
            state.abandon();
        }
    }
}
