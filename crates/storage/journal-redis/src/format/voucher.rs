//! Vouchers: statements by a log's owner of the position up to which it has acknowledged writes. Instances share
//! vouchers, so a voucher outlives both the owner and the log's shard.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{Buf, BufMut};
use parking_lot::Mutex;
use types::{LogIndex, Term};
use xxhash_rust::xxh3::xxh3_64;

const VERSION: u8 = 1;

/// The set of Redis servers that are guaranteed to have every write acknowledged after a voucher was issued.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    /// Every server, so the next owner need not check the primary. Applies if writes wait for every replica, if the
    /// term has ended, or if the documented durability already allows the loss.
    Any,
    /// Every server that has received the voucher's term. Writes wait for every replica that has been connected since
    /// the term began.
    Term,
    /// Only the primary whose address has this hash.
    Primary(u64),
}

impl Reach {
    pub(crate) fn only(primary: &str) -> Self {
        Self::Primary(xxh3_64(primary.as_bytes()))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Voucher {
    pub(crate) log: u128,
    /// A counter that orders terms. Term numbers are not enough, because a number is issued again after Redis has lost
    /// the term.
    pub(crate) era: u64,
    /// A counter that orders the vouchers of one term.
    pub(crate) serial: u64,
    pub(crate) owner: u64,
    pub(crate) term: Term,
    /// An entry that the log is known to have reached.
    pub(crate) index: LogIndex,
    /// The hash of the log up to `index`, if the owner has that entry in memory.
    pub(crate) chain: Option<u64>,
    pub(crate) reach: Reach,
    /// Whether the owner has renewed its lease in this term, which proves that Redis had the whole log at that time.
    pub(crate) is_stored: bool,
}

impl Voucher {
    /// Returns whether a primary with this address and term may have missed writes that were acknowledged after the
    /// voucher's `index`.
    pub(crate) fn bypasses(&self, primary: &str, term: Term) -> bool {
        match self.reach {
            Reach::Any => false,
            Reach::Term => term < self.term,
            only @ Reach::Primary(_) => {
                term < self.term || (term == self.term && only != Reach::only(primary))
            }
        }
    }

    /// Returns whether a log has diverged from the voucher, given that log's chain hash at the voucher's `index`.
    pub(crate) fn contradicts(&self, chain: Option<u64>) -> bool {
        self.chain
            .zip(chain)
            .is_some_and(|(vouched, other)| vouched != other)
    }

    fn rank(&self) -> (u64, u64, u64) {
        (self.era, self.owner, self.serial)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let (reach, primary) = match self.reach {
            Reach::Any => (0, 0),
            Reach::Term => (1, 0),
            Reach::Primary(hash) => (2, hash),
        };

        let mut to = vec![VERSION, self.is_stored.into(), reach];
        to.put_u128_le(self.log);
        for number in [
            primary,
            self.era,
            self.serial,
            self.owner,
            self.term.0,
            self.index.0,
            self.chain.unwrap_or(0),
        ] {
            to.put_u64_le(number);
        }
        to
    }

    fn decode(from: &mut &[u8]) -> Option<Self> {
        from.try_get_u8().ok().filter(|version| *version == VERSION)?;
        let is_stored = from.try_get_u8().ok()? != 0;
        let reach = from.try_get_u8().ok()?;
        let log = from.try_get_u128_le().ok()?;
        let mut next = || from.try_get_u64_le().ok();

        Some(Self {
            log,
            is_stored,
            reach: *[Reach::Any, Reach::Term, Reach::Primary(next()?)].get(usize::from(reach))?,
            era: next()?,
            serial: next()?,
            owner: next()?,
            term: Term(next()?),
            index: LogIndex(next()?),
            chain: Some(next()?).filter(|chain| *chain != 0),
        })
    }
}

/// The newest known voucher (acknowledged position) of each log, including logs that this instance does not hold.
/// Clones share the same map.
#[derive(Debug, Clone, Default)]
pub struct Vouchers(Arc<Mutex<BTreeMap<u128, Voucher>>>);

impl Vouchers {
    /// Encodes all vouchers for sending to another instance.
    pub fn encode(&self) -> Vec<u8> {
        self.0.lock().values().flat_map(Voucher::encode).collect()
    }

    /// Merges the output of [`Vouchers::encode`], keeping the newer voucher for each log.
    pub fn merge(&self, mut from: &[u8]) {
        let mut all = self.0.lock();
        while let Some(received) = Voucher::decode(&mut from) {
            if all
                .get(&received.log)
                .is_none_or(|known| known.rank() < received.rank())
            {
                all.insert(received.log, received);
            }
        }
    }

    pub(crate) fn get(&self, log: u128) -> Option<Voucher> {
        self.0.lock().get(&log).copied()
    }

    pub(crate) fn all(&self) -> Vec<Voucher> {
        self.0.lock().values().copied().collect()
    }

    /// Stores a voucher from this instance, ordered after the log's previous voucher. Returns whether the term or the
    /// `Reach` has changed.
    pub(crate) fn issue(&self, mut new: Voucher) -> bool {
        let mut all = self.0.lock();
        let known = all.get(&new.log).copied();

        let own = known.filter(|known| (known.owner, known.term) == (new.owner, new.term));
        let next_era = known.map_or(0, |known| known.era + 1).max(new.term.0);
        (new.era, new.serial) = own.map_or((next_era, 0), |own| (own.era, own.serial));
        new.serial += u64::from(own != Some(new));

        all.insert(new.log, new);
        own.is_none_or(|own| own.reach != new.reach)
    }

    /// Finalizes an owner's voucher at the end of its term, with the last entry that the owner acknowledged. Does
    /// nothing if a successor has issued a voucher since.
    pub(crate) fn close(&self, log: u128, (owner, term): (u64, Term), index: LogIndex, chain: Option<u64>) {
        if let Some(own) = self
            .0
            .lock()
            .get_mut(&log)
            .filter(|known| (known.owner, known.term) == (owner, term))
        {
            own.serial += 1;
            own.reach = Reach::Any;
            if index > own.index {
                own.index = index;
                own.chain = chain;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VOUCHER: Voucher = Voucher {
        log: 1,
        reach: Reach::Primary(2),
        era: 3,
        serial: 4,
        owner: 5,
        term: Term(6),
        index: LogIndex(7),
        chain: Some(8),
        is_stored: true,
    };

    #[test]
    fn the_bytes_are_those_of_the_format() {
        let bytes = [
            &[1, 1, 2],
            [1, 0, 2, 3, 4, 5, 6, 7, 8].map(u64::to_le_bytes).as_flattened(),
        ]
        .concat();
        assert_eq!(VOUCHER.encode(), bytes);
        assert!((0..bytes.len()).all(|cut| Voucher::decode(&mut &bytes[..cut]).is_none()));
        assert_eq!(Voucher::decode(&mut &*bytes), Some(VOUCHER));
    }

    #[test]
    fn a_successor_outranks_a_former_owner_even_with_a_lower_term() {
        let former = Vouchers::default();
        let successor = Vouchers::default();
        former.issue(VOUCHER);
        successor.merge(&former.encode());
        successor.issue(Voucher {
            owner: 1,
            term: Term(2),
            ..VOUCHER
        });
        former.close(1, (5, Term(6)), LogIndex(9), None);
        successor.merge(&former.encode());
        former.merge(&successor.encode());
        assert_eq!((former.get(1).unwrap().owner, former.all()), (1, successor.all()));
    }
}
