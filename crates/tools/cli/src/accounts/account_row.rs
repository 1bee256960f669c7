//! The row of an account in the table that `holdfast tenant` prints.

use admin_model::accounts::activity::Activity;
use admin_model::accounts::tenants::{Account, AccountUsage, UnmanagedAccount};

use crate::accounts::activity::rate;
use crate::display::output::or_dash;

/// The table row of a managed account (registered through the admin API) or an unmanaged one.
pub(super) struct AccountRow<'a> {
    number: &'a str,
    managed: Option<&'a Account>,
    /// Resource usage, or `None` while the account's partition is unavailable (the server then reports zeros).
    usage: Option<AccountUsage>,
    pub(super) per_second: Activity,
}

impl<'a> From<&'a Account> for AccountRow<'a> {
    fn from(account: &'a Account) -> Self {
        Self {
            number: &account.account,
            managed: Some(account),
            usage: account.missing_partitions.is_empty().then_some(account.usage),
            per_second: account.per_second,
        }
    }
}

impl<'a> From<&'a UnmanagedAccount> for AccountRow<'a> {
    fn from(account: &'a UnmanagedAccount) -> Self {
        Self {
            number: &account.account,
            managed: None,
            usage: account.missing_partitions.is_empty().then_some(account.usage),
            per_second: account.per_second,
        }
    }
}

impl AccountRow<'_> {
    /// Returns the cells of the row, with each usage figure beside its quota.
    pub(super) fn cells(&self) -> [String; 13] {
        let quotas = self.managed.map(|account| account.quotas).unwrap_or_default();
        let beside = |used: String, max: Option<u64>| match max {
            Some(max) => format!("{used}/{max}"),
            None => used,
        };

        let used = |field: fn(AccountUsage) -> u64| {
            self.usage
                .map_or_else(|| "?".to_owned(), |usage| field(usage).to_string())
        };
        let asked = |field: fn(Activity) -> f64| rate(field(self.per_second));

        let state = match self.managed {
            Some(account) if account.suspended => "suspended",
            _ if self.usage.is_none() => "unavailable",
            None => "not managed",
            Some(_) => "ok",
        };

        [
            self.number.to_owned(),
            or_dash(self.managed.map(|account| &account.name)),
            state.to_owned(),
            or_dash(self.managed.map(|account| account.keys)),
            beside(used(|usage| usage.queues), quotas.queues),
            beside(used(|usage| usage.messages), quotas.messages),
            beside(used(|usage| usage.bytes), quotas.bytes),
            beside(used(|usage| usage.in_flight), quotas.in_flight),
            beside(asked(|rates| rates.requests), quotas.requests_per_second),
            asked(|rates| rates.empty_receives),
            asked(|rates| rates.refused),
            asked(|rates| rates.bytes_in),
            asked(|rates| rates.bytes_out),
        ]
    }
}
