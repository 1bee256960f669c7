//! What a port knows about a client before its first request. Each [`Rank`] has its own line wherever new connections wait.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use ipnet::IpNet;
use listen_queue::Known;
use types::TenantId;

use super::admission::counted_as;
use super::connection_rates::ConnectionRates;
use super::proxies::Proxies;

/// Most addresses that are remembered; the one that was seen longest ago is forgotten first.
const KNOWN_MAX: usize = 1_024;
/// Most addresses with a place that anybody can get, and how long one that does not come again keeps it.
const REGULARS_MAX: usize = 128;
const REGULAR_FOR: Duration = Duration::from_secs(120);

/// How much is known about an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Rank {
    /// It opens many connections, and has proved nothing.
    Flooding,
    Unknown,
    /// It was answered lately and does not flood, like a health probe.
    Regular,
    /// It has sent a valid key or the operator token, or is a trusted proxy.
    Proved,
    /// It is in that entry of `server.priority_networks`. Neither another entry nor a neighbour that floods shares its line.
    Priority {
        is_quiet: bool,
        network: u8,
    },
}

impl Rank {
    /// How many ranks there are below those of the priority networks.
    const UNLISTED: usize = 4;
    const COUNT: usize = Self::UNLISTED + 2 * config::PRIORITY_NETWORKS_MAX;

    /// Returns a number below [`Rank::COUNT`] that no other rank has.
    const fn index(self) -> usize {
        match self {
            Self::Flooding => 0,
            Self::Unknown => 1,
            Self::Regular => 2,
            Self::Proved => 3,
            Self::Priority { is_quiet, network } => Self::UNLISTED + 2 * network as usize + is_quiet as usize,
        }
    }
}

/// One value for each rank.
#[derive(Debug)]
pub(crate) struct ByRank<T>([T; Rank::COUNT]);

impl<T> ByRank<T> {
    pub(crate) fn new(value: impl Fn() -> T) -> Self {
        Self(std::array::from_fn(|_| value()))
    }

    pub(crate) const fn of(&self, rank: Rank) -> &T {
        &self.0[rank.index()]
    }
}

impl ByRank<bool> {
    /// Says which ranks keep their advantage on a port that is full with `open` connections: those with up to `each_max`. Of the
    /// priority ranks, only the smallest do, up to a quarter of the port together.
    pub(crate) fn preferred(ranks: impl Iterator<Item = Rank>, each_max: usize, open: usize) -> Self {
        let mut counts = [0; Rank::COUNT];
        ranks.for_each(|rank| counts[rank.index()] += 1);
        let priority = &counts[Rank::UNLISTED..];
        let with_smaller = |count| priority.iter().filter(|other| **other <= count).sum::<usize>();
        Self(std::array::from_fn(|index| match counts[index] {
            0 => true,
            count => count <= each_max && (index < Rank::UNLISTED || with_smaller(count) <= open / 4),
        }))
    }
}

/// The ranks of the clients of one port.
#[derive(Debug, Default)]
pub(crate) struct Addresses {
    priority: Vec<IpNet>,
    pub(crate) proxies: Arc<Proxies>,
    pub(crate) accounts: AccountAddresses,
    proved: KnownAddresses,
    regulars: KnownAddresses,
    rates: ConnectionRates,
}

impl Addresses {
    pub(crate) fn new(priority: Vec<IpNet>) -> Self {
        Self {
            priority,
            ..Self::default()
        }
    }

    /// Lets these peers speak for their clients.
    pub(crate) fn trusting(self, proxies: Arc<Proxies>) -> Self {
        Self { proxies, ..self }
    }

    /// Returns the rank of an address in a priority network. Of networks that overlap, the smallest counts.
    fn priority_rank(&self, address: IpAddr) -> Option<Rank> {
        let (network, _) = (0..config::PRIORITY_NETWORKS_MAX as u8)
            .zip(&self.priority)
            .filter(|(_, network)| network.contains(&address.to_canonical()))
            .max_by_key(|(_, network)| network.prefix_len())?;
        let is_quiet = !self.rates.floods(address, Instant::now());
        Some(Rank::Priority { is_quiet, network })
    }

    pub(crate) fn rank(&self, address: IpAddr) -> Rank {
        if let Some(rank) = self.priority_rank(address) {
            rank
        } else if self.proxies.trusts(address) || self.proved.has(address) {
            Rank::Proved
        } else if self.regulars.has(address) {
            Rank::Regular
        } else if self.rates.floods(address, Instant::now()) {
            Rank::Flooding
        } else {
            Rank::Unknown
        }
    }

    /// Counts a new connection. A regular that floods loses its place. A trusted proxy connects for many clients, and never floods.
    pub(crate) fn connected(&self, address: IpAddr, now: Instant) {
        if self.proxies.trusts(address) {
            return;
        }
        self.rates.count(address, now);
        if self.rates.floods(address, now) {
            self.regulars.remove(address);
        }
    }

    /// Makes an address a regular if a place is free. It pushes out none that still comes.
    pub(crate) fn answered(&self, address: IpAddr, now: Instant) {
        if self.rates.floods(address, now) {
            return;
        }
        let (address, mut regulars) = (counted_as(address), self.regulars.lock());
        regulars.retain(|_, noted| now - *noted < REGULAR_FOR);
        if regulars.len() < REGULARS_MAX || regulars.contains_key(&address) {
            regulars.insert(address, now);
        }
    }

    pub(crate) fn add_proved(&self, address: IpAddr) {
        self.proved.add(address);
        // Its TLS handshake has taken a place that a probe may need.
        self.regulars.remove(address);
    }

    pub(crate) fn known(&self) -> Known {
        let mut owners = self.accounts.all();
        if owners.is_empty() {
            // On the control port, all operators are one owner.
            owners.push(self.proved.all());
        }
        Known {
            owners,
            regulars: self.regulars.all(),
        }
    }
}

/// The addresses, each with when it was last noted.
#[derive(Debug, Default)]
struct KnownAddresses(Mutex<HashMap<IpAddr, Instant>>);

impl KnownAddresses {
    fn lock(&self) -> MutexGuard<'_, HashMap<IpAddr, Instant>> {
        // Every change is whole.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add(&self, address: IpAddr) {
        let address = counted_as(address);
        let mut addresses = self.lock();
        if addresses.len() >= KNOWN_MAX && !addresses.contains_key(&address) {
            let oldest = addresses.iter().min_by_key(|(_, noted)| **noted);
            if let Some(oldest) = oldest.map(|(address, _)| *address) {
                addresses.remove(&oldest);
            }
        }
        addresses.insert(address, Instant::now());
    }

    /// Returns the addresses, the latest first.
    fn all(&self) -> Vec<IpAddr> {
        let mut all = Vec::from_iter(self.lock().clone());
        all.sort_unstable_by_key(|(_, noted)| Reverse(*noted));
        all.into_iter().map(|(address, _)| address).collect()
    }

    fn remove(&self, address: IpAddr) {
        self.lock().remove(&counted_as(address));
    }

    fn has(&self, address: IpAddr) -> bool {
        self.lock().contains_key(&counted_as(address))
    }
}

/// The same for each account, so that no account pushes out the addresses of another.
#[derive(Debug, Default)]
pub(crate) struct AccountAddresses(Mutex<HashMap<TenantId, KnownAddresses>>);

impl AccountAddresses {
    pub(crate) fn add(&self, account: TenantId, address: IpAddr) {
        let mut accounts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        accounts.entry(account).or_default().add(address);
    }

    /// Returns the addresses of each account.
    fn all(&self) -> Vec<Vec<IpAddr>> {
        let accounts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        accounts.values().map(KnownAddresses::all).collect()
    }

    /// Returns an account that has used an address.
    pub(crate) fn account_at(&self, address: IpAddr) -> Option<TenantId> {
        let accounts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        accounts
            .iter()
            .find(|(_, known)| known.has(address))
            .map(|(account, _)| *account)
    }

    pub(crate) fn has(&self, account: TenantId, address: IpAddr) -> bool {
        let accounts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        accounts.get(&account).is_some_and(|known| known.has(address))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thousands_of_addresses_push_out_neither_a_regular_nor_another_account() {
        let (regulars, accounts) = (Addresses::default(), AccountAddresses::default());
        let address = |number: u32| IpAddr::from(number.to_be_bytes());
        accounts.add(TenantId::DEV, address(0));
        for number in 0..2_000 {
            regulars.answered(address(number), Instant::now());
            accounts.add("000000000001".parse().unwrap(), address(number + 1));
        }
        assert_eq!(
            [0, 1_999].map(|number| regulars.rank(address(number))),
            [Rank::Regular, Rank::Unknown]
        );
        assert_eq!(accounts.account_at(address(0)), Some(TenantId::DEV));
    }

    #[test]
    fn a_regular_that_floods_loses_its_place() {
        let (addresses, start) = (Addresses::default(), Instant::now());
        let address = |number: usize| IpAddr::from([10, 0, 0, number as u8]);
        (0..REGULARS_MAX).for_each(|number| addresses.answered(address(number), start));
        for _ in 0..1_000 {
            addresses.connected(address(1), start);
            addresses.answered(address(1), start);
        }
        assert_eq!(
            [0, 1].map(|number| addresses.rank(address(number))),
            [Rank::Regular, Rank::Flooding]
        );
        assert_eq!(addresses.known().regulars.len(), REGULARS_MAX - 1);
    }

    #[test]
    fn a_priority_address_that_floods_shares_no_line_with_its_neighbour_or_another_network() {
        let addresses = Addresses::new(
            ["10.0.0.0/8", "10.0.0.3/32"]
                .map(|text| text.parse().unwrap())
                .into(),
        );
        let hosts = [1, 2, 3].map(|host| IpAddr::from([10, 0, 0, host]));
        (0..1_000).for_each(|_| addresses.connected(hosts[0], Instant::now()));
        let ranks = hosts.map(|host| addresses.rank(host));
        assert!(ranks[0] < ranks[1]);
        let is_alone = ByRank::preferred(ranks.into_iter(), 1, 100);
        assert!(
            ranks
                .iter()
                .all(|rank| *rank > Rank::Proved && *is_alone.of(*rank))
        );
    }

    #[test]
    fn a_trusted_proxy_never_floods() {
        let proxies = Proxies::new(vec!["10.0.0.1/32".parse().unwrap()]);
        let addresses = Addresses::default().trusting(Arc::new(proxies));
        let ranks = [1, 2].map(|host| {
            let address = IpAddr::from([10, 0, 0, host]);
            (0..1_000).for_each(|_| addresses.connected(address, Instant::now()));
            addresses.rank(address)
        });
        assert_eq!(ranks, [Rank::Proved, Rank::Flooding]);
    }

    #[test]
    fn the_oldest_is_forgotten_and_one_that_comes_again_is_not() {
        let known = KnownAddresses::default();
        let address = |number: usize| IpAddr::from([10, 0, (number >> 8) as u8, number as u8]);
        (0..KNOWN_MAX).for_each(|number| known.add(address(number)));
        known.add(address(0));
        known.add(address(KNOWN_MAX));
        assert!(known.has(address(0)) && known.has(address(KNOWN_MAX)));
        assert!(!known.has(address(1)));
    }
}
