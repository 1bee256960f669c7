//! Assigns each client address a trust level, its [`Rank`], before the first request. New connections that must wait
//! are queued separately for each rank.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use admission::{Client, HashedRateLimits, Proof, Rank, counted_as};
use ipnet::IpNet;
use listen_queue::KnownClients;
use parking_lot::Mutex;
use types::TenantId;

use super::proxies::Proxies;

/// Maximum number of remembered addresses in one set. The least recently seen address is evicted first.
const KNOWN_MAX: usize = 1_024;
/// Maximum number of regular addresses: addresses that recently got a response and do not flood, such as health probes.
/// An address loses that rank after [`REGULAR_FOR`] of inactivity.
const REGULARS_MAX: usize = 128;
const REGULAR_FOR: Duration = Duration::from_secs(120);
/// Minimum average interval between connections from one address. After a burst of [`CONNECTION_BURST`], a faster
/// address counts as flooding.
const CONNECTION_INTERVAL: Duration = Duration::from_millis(100);
const CONNECTION_BURST: u32 = 50;
/// Maximum time that an address counts as flooding after the flood has stopped.
const FLOODING_FOR: Duration = Duration::from_secs(60);
/// Number of ranks for addresses outside the priority networks.
const UNLISTED_RANKS: usize = 4;
const RANKS: usize = UNLISTED_RANKS + 2 * config::PRIORITY_NETWORKS_MAX;

/// Maps a rank to a unique index below [`RANKS`].
const fn index(rank: Rank) -> usize {
    match rank {
        Rank::Flooding => 0,
        Rank::Unknown => 1,
        Rank::Regular => 2,
        Rank::Proved => 3,
        Rank::Priority { is_quiet, network } => UNLISTED_RANKS + 2 * network as usize + is_quiet as usize,
    }
}

/// One value for each rank.
#[derive(Debug)]
pub(crate) struct ByRank<T>([T; RANKS]);

impl<T> ByRank<T> {
    pub(crate) fn new(value: impl Fn() -> T) -> Self {
        Self(std::array::from_fn(|_| value()))
    }

    pub(crate) const fn of(&self, rank: Rank) -> &T {
        &self.0[index(rank)]
    }
}

impl ByRank<bool> {
    /// Computes which ranks stay protected from eviction on a full port with `open` connections. A rank is protected if
    /// it has at most `each_max` connections. A priority rank must also be among the priority ranks with the fewest
    /// connections, which together may hold a quarter of `open`.
    pub(crate) fn preferred(ranks: impl Iterator<Item = Rank>, each_max: usize, open: usize) -> Self {
        let mut counts = [0; RANKS];
        ranks.for_each(|rank| counts[index(rank)] += 1);
        let priority = &counts[UNLISTED_RANKS..];
        let with_smaller = |count| priority.iter().filter(|other| **other <= count).sum::<usize>();
        Self(std::array::from_fn(|index| match counts[index] {
            0 => true,
            count => count <= each_max && (index < UNLISTED_RANKS || with_smaller(count) <= open / 4),
        }))
    }
}

/// Per-address history of one port's clients, from which each address's `Rank` is derived.
#[derive(Debug)]
pub(crate) struct Addresses {
    priority: Vec<IpNet>,
    pub(crate) proxies: Arc<Proxies>,
    pub(crate) accounts: AccountAddresses,
    proved: KnownAddresses,
    regulars: KnownAddresses,
    connection_rates: HashedRateLimits,
    started: Instant,
}

impl Addresses {
    pub(crate) fn new(priority: Vec<IpNet>, proxies: Arc<Proxies>) -> Self {
        Self {
            priority,
            proxies,
            accounts: AccountAddresses::default(),
            proved: KnownAddresses::default(),
            regulars: KnownAddresses::default(),
            connection_rates: HashedRateLimits::new(
                CONNECTION_BURST * CONNECTION_INTERVAL,
                FLOODING_FOR,
                1 << 16,
            ),
            started: Instant::now(),
        }
    }

    /// Guesses a client from its address alone: the address's rank, and an account that has used the address.
    pub(crate) fn presume(&self, address: IpAddr) -> Client {
        let account = self.accounts.account_at(address);
        Client {
            account,
            proof: account.map_or(Proof::Pending, |_| Proof::KnownAddress),
            address,
            rank: self.rank(address),
        }
    }

    fn floods(&self, address: IpAddr, now: Instant) -> bool {
        self.connection_rates.paused_until(counted_as(address)) > now - self.started
    }

    /// Returns the rank of an address in a priority network. If networks overlap, the smallest network wins.
    fn priority_rank(&self, address: IpAddr) -> Option<Rank> {
        let (network, _) = (0..config::PRIORITY_NETWORKS_MAX as u8)
            .zip(&self.priority)
            .filter(|(_, network)| network.contains(&address.to_canonical()))
            .max_by_key(|(_, network)| network.prefix_len())?;
        let is_quiet = !self.floods(address, Instant::now());
        Some(Rank::Priority { is_quiet, network })
    }

    pub(crate) fn rank(&self, address: IpAddr) -> Rank {
        if let Some(rank) = self.priority_rank(address) {
            rank
        } else if self.proxies.trusts(address) || self.proved.has(address) {
            Rank::Proved
        } else if self.regulars.has(address) {
            Rank::Regular
        } else if self.floods(address, Instant::now()) {
            Rank::Flooding
        } else {
            Rank::Unknown
        }
    }

    /// Records a new connection. A flooding address loses its regular rank. Trusted proxies connect for many clients,
    /// so they never count as flooding.
    pub(crate) fn connected(&self, address: IpAddr, now: Instant) {
        if self.proxies.trusts(address) {
            return;
        }
        self.connection_rates
            .charge(counted_as(address), now - self.started, CONNECTION_INTERVAL);
        if self.floods(address, now) {
            self.regulars.remove(address);
        }
    }

    /// Records that an address got a response, and promotes the address to `Rank::Regular` if that set has space.
    /// Active regular addresses are never displaced.
    pub(crate) fn answered(&self, address: IpAddr, now: Instant) {
        if self.floods(address, now) {
            return;
        }

        let address = counted_as(address);
        let mut regulars = self.regulars.0.lock();
        regulars.retain(|_, noted| now - *noted < REGULAR_FOR);
        if regulars.len() < REGULARS_MAX || regulars.contains_key(&address) {
            regulars.insert(address, now);
        }
    }

    pub(crate) fn add_proved(&self, address: IpAddr) {
        self.proved.add(address);
        // The TLS handshake added the address to `regulars`. Free that entry, which a health probe may need.
        self.regulars.remove(address);
    }

    pub(crate) fn known(&self) -> KnownClients {
        let mut owners = self.accounts.all();
        if owners.is_empty() {
            // No accounts are known, as on the control port, so treat all authenticated addresses (the operators) as
            // one group.
            owners.push(self.proved.all());
        }
        KnownClients {
            owners,
            regulars: self.regulars.all(),
        }
    }
}

/// A bounded set of addresses, each with the time at which the address was last seen.
#[derive(Debug, Default)]
struct KnownAddresses(Mutex<HashMap<IpAddr, Instant>>);

impl KnownAddresses {
    fn add(&self, address: IpAddr) {
        let address = counted_as(address);
        let mut addresses = self.0.lock();
        if addresses.len() >= KNOWN_MAX && !addresses.contains_key(&address) {
            let oldest = addresses.iter().min_by_key(|(_, noted)| **noted);
            if let Some(oldest) = oldest.map(|(address, _)| *address) {
                addresses.remove(&oldest);
            }
        }
        addresses.insert(address, Instant::now());
    }

    /// Returns the addresses, most recently seen first.
    fn all(&self) -> Vec<IpAddr> {
        let mut all: Vec<_> = self.0.lock().clone().into_iter().collect();
        all.sort_unstable_by_key(|(_, noted)| Reverse(*noted));
        all.into_iter().map(|(address, _)| address).collect()
    }

    fn remove(&self, address: IpAddr) {
        self.0.lock().remove(&counted_as(address));
    }

    fn has(&self, address: IpAddr) -> bool {
        self.0.lock().contains_key(&counted_as(address))
    }
}

/// The known addresses of each account, stored separately so that one account cannot displace another account's
/// addresses.
#[derive(Debug, Default)]
pub(crate) struct AccountAddresses(Mutex<HashMap<TenantId, KnownAddresses>>);

impl AccountAddresses {
    pub(crate) fn add(&self, account: TenantId, address: IpAddr) {
        self.0.lock().entry(account).or_default().add(address);
    }

    /// Returns the addresses of each account.
    fn all(&self) -> Vec<Vec<IpAddr>> {
        self.0.lock().values().map(KnownAddresses::all).collect()
    }

    /// Returns an account that has used an address.
    fn account_at(&self, address: IpAddr) -> Option<TenantId> {
        let accounts = self.0.lock();
        accounts
            .iter()
            .find(|(_, known)| known.has(address))
            .map(|(account, _)| *account)
    }

    pub(crate) fn has(&self, account: TenantId, address: IpAddr) -> bool {
        let accounts = self.0.lock();
        accounts.get(&account).is_some_and(|known| known.has(address))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Default for Addresses {
        fn default() -> Self {
            Self::new(Vec::new(), Arc::default())
        }
    }

    #[test]
    fn a_flood_from_hundreds_of_addresses_is_not_blamed_on_others() {
        let addresses = Addresses::default();
        let now = Instant::now();
        let address = |number: u32| IpAddr::from(number.to_be_bytes());
        (0..60_000).for_each(|number| addresses.connected(address(number % 600), now));
        let blamed = (0..10_000)
            .filter(|number| addresses.floods(address(*number), now))
            .count();
        // Chance adds one in 60 runs.
        assert!((600..610).contains(&blamed), "{blamed}");
    }

    #[test]
    fn an_address_floods_above_the_documented_rate_and_for_a_minute_at_most() {
        let page = include_str!("../../../../../docs/internals/overload.md");
        let rate = 1_000 / CONNECTION_INTERVAL.as_millis();
        assert!(page.contains(&format!(
            "more than {rate} connections a second, after a burst of {CONNECTION_BURST}"
        )));
        for (per_second, floods) in [(10, false), (11, true), (1_000, true)] {
            let addresses = Addresses::default();
            let address = [10, 0, 0, 1].into();
            let at = |second| addresses.started + Duration::from_secs(second);
            (0..100 * per_second).for_each(|number| addresses.connected(address, at(number / per_second)));
            assert_eq!(
                [100, 160].map(|second| addresses.floods(address, at(second))),
                [floods, false]
            );
        }
    }

    #[test]
    fn thousands_of_addresses_push_out_neither_a_regular_nor_another_account() {
        let regulars = Addresses::default();
        let accounts = AccountAddresses::default();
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
        let addresses = Addresses::default();
        let start = Instant::now();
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
            Arc::default(),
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
        let addresses = Addresses::new(Vec::new(), Arc::new(proxies));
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
