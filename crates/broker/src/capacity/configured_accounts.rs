//! The accounts that have keys in the configuration. The state knows nothing of them until they create a queue.

use types::TenantId;

/// Which accounts have keys in the configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfiguredAccounts {
    /// There are no such keys.
    None,
    /// All keys belong to this account.
    One(TenantId),
    /// They belong to more than one.
    Several,
}

impl ConfiguredAccounts {
    pub(crate) fn has_other_than(self, tenant: TenantId) -> bool {
        self != Self::None && self != Self::One(tenant)
    }
}

impl FromIterator<TenantId> for ConfiguredAccounts {
    fn from_iter<I: IntoIterator<Item = TenantId>>(tenants: I) -> Self {
        let add = |known: Self, tenant| match known.has_other_than(tenant) {
            true => Self::Several,
            false => Self::One(tenant),
        };
        tenants.into_iter().fold(Self::None, add)
    }
}
