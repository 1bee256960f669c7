//! How many requests of each tenant are worked on, so that one that floods or polls leaves room for the others.
//!
//! Requests are counted, and not connections: a connection belongs to nobody before a request on it is signed, one that is
//! idle costs little and is closed in time, and a proxy may send the requests of all tenants through the same ones.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use types::TenantId;

/// Counts what is worked on.
#[derive(Debug)]
pub(crate) struct TenantRequests {
    /// Most of one tenant.
    per_tenant_max: u32,
    /// Most of all together: none has more of them than it leaves free.
    max: u32,
    at_work: Mutex<Counts>,
}

#[derive(Debug, Default)]
struct Counts {
    all: u32,
    /// Tenants of which something is worked on.
    by_tenant: BTreeMap<TenantId, u32>,
}

/// A request that is worked on until this is dropped.
#[derive(Debug)]
pub struct AtWork<'a> {
    requests: &'a TenantRequests,
    tenant: TenantId,
}

impl TenantRequests {
    /// `None` is any number.
    pub(crate) fn new(per_tenant_max: Option<u32>, max: Option<u32>) -> Self {
        Self {
            per_tenant_max: per_tenant_max.unwrap_or(u32::MAX),
            max: max.unwrap_or(u32::MAX),
            at_work: Mutex::default(),
        }
    }

    /// Counts a request, unless its tenant has too many already.
    pub(crate) fn begin(&self, tenant: TenantId) -> Option<AtWork<'_>> {
        let mut at_work = self.lock();
        let own = at_work.by_tenant.get(&tenant).copied().unwrap_or(0);
        let free = self.max.saturating_sub(at_work.all);
        if own >= self.per_tenant_max || (own > 0 && own >= free) {
            return None;
        }
        at_work.all += 1;
        at_work.by_tenant.insert(tenant, own + 1);
        drop(at_work);
        Some(AtWork {
            requests: self,
            tenant,
        })
    }

    fn lock(&self) -> MutexGuard<'_, Counts> {
        // Every change is whole: a panic elsewhere leaves the counts as they were.
        self.at_work.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for AtWork<'_> {
    fn drop(&mut self) {
        let mut at_work = self.requests.lock();
        at_work.all -= 1;
        if let Some(own) = at_work.by_tenant.get_mut(&self.tenant) {
            *own -= 1;
            if *own == 0 {
                at_work.by_tenant.remove(&self.tenant);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_tenant_leaves_room_for_the_others() {
        let requests = TenantRequests::new(Some(2), None);
        let [a, b]: [TenantId; 2] = ["000000000001", "000000000002"].map(|digits| digits.parse().unwrap());
        let first = requests.begin(a).unwrap();
        let second = requests.begin(a).unwrap();
        assert!(requests.begin(a).is_none());
        let other = requests.begin(b).unwrap();
        drop(first);
        let third = requests.begin(a).unwrap();
        drop((second, third, other));
        assert!(requests.lock().by_tenant.is_empty());
    }

    #[test]
    fn however_many_tenants_flood_there_is_room_for_the_next() {
        let requests = TenantRequests::new(None, Some(1_000));
        let mut held = Vec::new();
        for tenant in 1..=8_u32 {
            let tenant: TenantId = format!("{tenant:012}").parse().unwrap();
            let before = held.len();
            held.extend(std::iter::from_fn(|| requests.begin(tenant)));
            let own = held.len() - before;
            assert_eq!(own, (1_000 - before).div_ceil(2), "{tenant}");
        }
        assert!(held.len() < 1_000);
    }
}
