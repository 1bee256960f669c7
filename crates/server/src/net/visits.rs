//! Who is connected to the control port, and whose connection ends when another needs its place.
//!
//! Somebody always has to get in: an orchestrator that is not answered kills the process. So nobody is refused; instead the
//! connection ends that is missed least. Those of operators stay longest, then those of known addresses, by rank. Of the others one
//! of the address that has most of them ends, if possible one that has had an answer, and of these the one that has been quiet for longest.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot;
use tracing::debug;

use super::addresses::{ByRank, Rank};
use super::admission::{FEW, counted_as};

/// Most connections of a regular address that are preferred. All regulars together must leave room for an address that is new.
const REGULAR_MAX: usize = 3;
/// The same for any other address, and for each priority rank as a whole.
const PREFERRED_MAX: usize = 64;

/// The open connections, of which there are only so many.
#[derive(Debug)]
pub(crate) struct Visits {
    max: usize,
    open: Mutex<Open>,
}

#[derive(Debug, Default)]
struct Open {
    /// Counts connections and requests, in the order in which they came.
    last: u64,
    by_id: BTreeMap<u64, Visitor>,
}

#[derive(Debug)]
struct Visitor {
    /// Shared by the visitors of one address, so its reference count is their number.
    address: Arc<IpAddr>,
    rank: Rank,
    is_answered: bool,
    /// Whether the last request was one of an operator, who may wait long for its answer.
    is_operator: bool,
    /// The number of the last request, or of the connection if there was none.
    last: u64,
    /// Dropped, it ends the connection.
    _stays: oneshot::Sender<()>,
}

/// A connection that counts as open until this is dropped.
#[derive(Debug)]
pub(crate) struct Visit {
    visits: Arc<Visits>,
    id: u64,
}

impl Visits {
    pub(crate) fn new(max: usize) -> Self {
        Self {
            max,
            open: Mutex::default(),
        }
    }

    /// Counts a connection as open, for which another may end. It is to end itself when the receiver hears that its place is
    /// needed.
    pub(crate) fn begin(self: &Arc<Self>, address: IpAddr, rank: Rank) -> (Visit, oneshot::Receiver<()>) {
        let mut open = self.lock();
        while open.by_id.len() >= self.max
            && let Some(id) = open.least_missed()
            && let Some(visitor) = open.by_id.remove(&id)
        {
            debug!(address = %visitor.address, "closing a connection to the control port to accept another");
        }
        open.last += 1;
        let id = open.last;
        let (stays, ends) = oneshot::channel();
        let visitor = Visitor {
            address: open.share(counted_as(address)),
            rank,
            is_answered: false,
            is_operator: false,
            last: id,
            _stays: stays,
        };
        open.by_id.insert(id, visitor);
        let visits = self.clone();
        (Visit { visits, id }, ends)
    }

    fn lock(&self) -> MutexGuard<'_, Open> {
        // Every change is whole: a panic elsewhere leaves nothing half done.
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Open {
    fn share(&self, address: IpAddr) -> Arc<IpAddr> {
        let same = self.by_id.values().find(|visitor| *visitor.address == address);
        same.map_or_else(|| Arc::new(address), |visitor| visitor.address.clone())
    }

    fn least_missed(&self) -> Option<u64> {
        let ranks = self.by_id.values().map(|visitor| visitor.rank);
        let is_preferred = ByRank::preferred(ranks, PREFERRED_MAX, self.by_id.len());
        let worth = |visitor: &Visitor| {
            // A few of one address are as good as one: health checks come together.
            let count = Arc::strong_count(&visitor.address);
            let rank = match visitor.rank {
                _ if count > PREFERRED_MAX => Rank::Flooding,
                Rank::Priority { .. } if !is_preferred.of(visitor.rank) => Rank::Flooding,
                Rank::Regular if count > REGULAR_MAX => Rank::Unknown,
                // A shared proxy can look like a flood, so its newest connections get the time to be read.
                Rank::Flooding if self.last - visitor.last < self.by_id.len() as u64 / 4 => Rank::Unknown,
                rank @ (Rank::Flooding
                | Rank::Unknown
                | Rank::Regular
                | Rank::Proved
                | Rank::Priority { .. }) => rank,
            };
            (
                visitor.is_operator,
                rank,
                Reverse(count / FEW),
                !visitor.is_answered,
                visitor.last,
            )
        };
        let least = self.by_id.iter().min_by_key(|(_, visitor)| worth(visitor));
        least.map(|(id, _)| *id)
    }
}

impl Visit {
    /// A request has come.
    pub(crate) fn asks(&self, is_operator: bool) {
        let mut open = self.visits.lock();
        open.last += 1;
        let last = open.last;
        if let Some(visitor) = open.by_id.get_mut(&self.id) {
            (visitor.is_operator, visitor.last) = (is_operator, last);
        }
    }

    /// Counts the connection of a trusted proxy for the client of its latest request.
    pub(crate) fn move_to(&self, address: IpAddr, rank: Rank) {
        let mut open = self.visits.lock();
        let address = open.share(counted_as(address));
        if let Some(visitor) = open.by_id.get_mut(&self.id) {
            (visitor.address, visitor.rank) = (address, rank);
        }
    }

    /// A request has been answered.
    pub(crate) fn answered(&self) {
        if let Some(visitor) = self.visits.lock().by_id.get_mut(&self.id) {
            visitor.is_answered = true;
        }
    }
}

impl Drop for Visit {
    fn drop(&mut self) {
        self.visits.lock().by_id.remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Visited {
        visit: Visit,
        ends: oneshot::Receiver<()>,
    }

    fn visit(visits: &Arc<Visits>, address: &str) -> Visited {
        ranked(visits, address, Rank::Unknown)
    }

    fn ranked(visits: &Arc<Visits>, address: &str, rank: Rank) -> Visited {
        let (visit, ends) = visits.begin(address.parse().unwrap(), rank);
        Visited { visit, ends }
    }

    /// Lets another connection come, and returns which of those before has ended for it.
    fn ended(visits: &Arc<Visits>, before: &mut [&mut Visited]) -> Option<usize> {
        let last = visit(visits, "10.0.0.9");
        let gone = before
            .iter_mut()
            .position(|visited| matches!(visited.ends.try_recv(), Err(oneshot::error::TryRecvError::Closed)));
        drop(last);
        gone
    }

    #[test]
    fn the_quietest_ends_and_operators_stay() {
        let visits = Arc::new(Visits::new(3));
        let [mut first, mut second, mut third] = [(); 3].map(|()| visit(&visits, "10.0.0.1"));
        first.visit.asks(false);
        second.visit.asks(true);
        let before = &mut [&mut first, &mut second, &mut third];
        assert_eq!(ended(&visits, before), Some(2));
        let mut fourth = visit(&visits, "10.0.0.1");
        let before = &mut [&mut first, &mut second, &mut fourth];
        assert_eq!(ended(&visits, before), Some(0));
        let mut fifth = visit(&visits, "10.0.0.1");
        fifth.visit.asks(true);
        fourth.visit.asks(true);
        let before = &mut [&mut second, &mut fourth, &mut fifth];
        assert_eq!(ended(&visits, before), Some(0), "all are of operators");
        drop((first, second, third, fourth, fifth));
        assert!(visits.lock().by_id.is_empty());
    }

    #[test]
    fn a_flood_from_many_addresses_ends_neither_a_regular_nor_a_newcomer_that_waits() {
        let visits = Arc::new(Visits::new(512));
        let (mut flood, mut probes) = (Vec::new(), Vec::new());
        for number in 0..4_000 {
            flood.push(visit(
                &visits,
                &format!("10.1.{}.{}", number % 4, number % 1_000 / 4),
            ));
            flood[number].visit.answered();
            if number == 3_000 {
                probes.extend([
                    ranked(&visits, "10.0.0.1", Rank::Regular),
                    visit(&visits, "10.0.0.2"),
                ]);
                probes[0].visit.answered();
            }
        }
        assert_eq!(ended(&visits, &mut Vec::from_iter(&mut probes)), None);
    }

    #[test]
    fn an_unknown_address_outlasts_those_that_flood() {
        let visits = Arc::new(Visits::new(512));
        let mut probe = visit(&visits, "10.0.0.1");
        let flood =
            (0..2_000).map(|number| ranked(&visits, &format!("10.1.0.{}", number % 140), Rank::Flooding));
        let _flood = Vec::from_iter(flood);
        assert_eq!(ended(&visits, &mut [&mut probe]), None);
    }

    #[test]
    fn priority_networks_that_fill_the_port_replace_only_their_own() {
        let priority = |network| Rank::Priority {
            is_quiet: true,
            network,
        };
        for networks in 1..16_u8 {
            let visits = Arc::new(Visits::new(512));
            let mut probes =
                [Rank::Unknown, Rank::Regular, priority(0)].map(|rank| ranked(&visits, "10.0.0.1", rank));
            let flooder =
                |host: u8| ranked(&visits, &format!("10.1.0.{host}"), priority(1 + host % networks));
            let _flood = Vec::from_iter((0..140).cycle().take(2_000).map(flooder));
            assert_eq!(
                ended(&visits, &mut Vec::from_iter(&mut probes)),
                None,
                "{networks}"
            );
        }
    }

    #[test]
    fn whoever_has_many_ends_before_whoever_has_few() {
        let visits = Arc::new(Visits::new(FEW + 2));
        let mut few = [(); 2].map(|()| visit(&visits, "10.0.0.1"));
        let mut many = [(); FEW].map(|()| visit(&visits, "10.0.0.2"));
        let mut before: Vec<_> = few.iter_mut().chain(&mut many).collect();
        assert_eq!(ended(&visits, &mut before), Some(2));
    }
}
