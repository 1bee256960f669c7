//! Addresses whose clients have proved something before: they do not wait for, or end for, strangers.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use types::TenantId;

use crate::admission::counted_as;

/// Most addresses that are remembered; the one that was seen longest ago is forgotten first.
const KNOWN_MAX: usize = 1_024;
/// Most addresses with a place that anybody can get, and how long one that does not come again keeps it.
const REGULARS_MAX: usize = 128;
const REGULAR_FOR: Duration = Duration::from_secs(120);

/// The addresses, each with when it was last noted.
#[derive(Debug, Default)]
pub(crate) struct KnownAddresses(Mutex<HashMap<IpAddr, Instant>>);

impl KnownAddresses {
    fn lock(&self) -> MutexGuard<'_, HashMap<IpAddr, Instant>> {
        // Every change is whole.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(&self, address: IpAddr) {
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

    /// Adds an address that has proved little. It pushes out none that still comes regularly.
    pub(crate) fn add_regular(&self, address: IpAddr) {
        let (address, now, mut addresses) = (counted_as(address), Instant::now(), self.lock());
        addresses.retain(|_, noted| now - *noted < REGULAR_FOR);
        if addresses.len() < REGULARS_MAX || addresses.contains_key(&address) {
            addresses.insert(address, now);
        }
    }

    /// Returns the addresses, the latest first.
    pub(crate) fn all(&self) -> Vec<IpAddr> {
        let mut all = Vec::from_iter(self.lock().clone());
        all.sort_unstable_by_key(|(_, noted)| Reverse(*noted));
        all.into_iter().map(|(address, _)| address).collect()
    }

    pub(crate) fn has(&self, address: IpAddr) -> bool {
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
    pub(crate) fn all(&self) -> Vec<Vec<IpAddr>> {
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
        let (regulars, accounts) = (KnownAddresses::default(), AccountAddresses::default());
        let address = |number: u32| IpAddr::from(number.to_be_bytes());
        accounts.add(TenantId::DEV, address(0));
        for number in 0..2_000 {
            regulars.add_regular(address(number));
            accounts.add("000000000001".parse().unwrap(), address(number + 1));
        }
        assert!(regulars.has(address(0)) && !regulars.has(address(1_999)));
        assert_eq!(accounts.account_at(address(0)), Some(TenantId::DEV));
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
