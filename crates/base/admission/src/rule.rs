//! The rule for dividing a resource's capacity: an account may hold at most as much as remains free afterwards.
//!
//! This leaves capacity for the next account, and the number of accounts need not be configured.

/// Reason why an account's request for more of a resource is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shortage {
    /// The account has reached its share or its maximum, or the request would use capacity that is reserved for small
    /// accounts.
    Own,
    /// Other accounts have used up the resource.
    All,
}

/// Parameters for sharing one resource. [`crate::Resource::rule`] returns the rule of each resource.
#[derive(Debug, Clone, Copy)]
pub struct Rule {
    pub(crate) capacity: u64,
    /// Maximum amount that one account may hold. Not checked for an account that holds nothing, so a single request may
    /// exceed this amount.
    pub(crate) account_max: u64,
    /// Size up to which a request skips the share and capacity checks. Only `account_max` applies to such a request.
    pub(crate) small_request: Option<u64>,
    /// Amount that any account may hold, regardless of its share.
    pub(crate) floor: u64,
    /// Maximum size of a first request (from an account that holds nothing) that may exceed the account's share.
    pub(crate) first_request_max: u64,
    /// Idle threshold: a first request larger than `first_request_max` skips the share check if total usage is at most
    /// this amount.
    pub(crate) idle_max: u64,
    /// Whether an account's share (half of the available amount) is rounded up instead of down.
    pub(crate) rounds_up: bool,
    pub(crate) reserve: Reserve,
}

/// Capacity set aside for small accounts: only accounts that hold at most `holding` may use the last `amount` of a
/// resource.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Reserve {
    pub(crate) amount: u64,
    pub(crate) holding: u64,
    /// Factor that limits a small account's use of the reserve: the account must leave this many times its own usage
    /// free. Otherwise a dozen small accounts could take the whole reserve.
    pub(crate) leave_times: u64,
    /// Whether the request that takes an account beyond `holding` may still use the reserve.
    pub(crate) admits_crossing: bool,
}

impl Rule {
    /// Returns the basic rule: the first account can take half of the capacity, the second account half of the rest,
    /// and so on.
    pub(crate) fn shared(capacity: u64) -> Self {
        Self {
            capacity,
            account_max: u64::MAX,
            small_request: None,
            floor: 0,
            first_request_max: u64::MAX,
            idle_max: 0,
            rounds_up: false,
            reserve: Reserve::default(),
        }
    }

    /// Returns a rule that limits each account, but not the total.
    pub(crate) fn per_account(account_max: u64) -> Self {
        Self::shared(u64::MAX).with_account_max(account_max)
    }

    /// Returns a plain limit per key, without fair shares. Used for resources that are kept fair by eviction, whose
    /// callers count all usage under one key.
    pub(crate) fn unshared(max: u64) -> Self {
        Self {
            floor: max,
            ..Self::shared(max).with_account_max(max)
        }
    }

    pub(crate) fn with_reserve(self, amount: u64, holding: u64) -> Self {
        let reserve = Reserve {
            amount,
            holding,
            ..Reserve::default()
        };
        Self { reserve, ..self }
    }

    /// Sets a maximum for each account, which applies in addition to the account's share.
    pub const fn with_account_max(self, account_max: u64) -> Self {
        Self { account_max, ..self }
    }

    /// Returns the maximum total amount that all accounts may hold.
    pub const fn capacity(&self) -> u64 {
        self.capacity
    }

    /// Decides whether an account that holds `own` may take `more`, while all accounts together hold `all`.
    ///
    /// An empty pool admits one request of any size.
    #[inline]
    pub fn admit(&self, all: u64, own: u64, more: u64) -> Result<(), Shortage> {
        self.admit_beside(0, all, own, more)
    }

    /// Returns the amount that other accounts must free before [`Self::admit`] admits `more`, or 0 if it does already.
    /// The result assumes that the request is within the account's maximum.
    pub fn lacking(&self, all: u64, own: u64, more: u64) -> u64 {
        if self.admit(all, own, more).is_ok() {
            return 0;
        }

        let wanted = own + more;
        let kept_free = wanted.max(self.reserve.kept_from(own, wanted));
        (all + more + kept_free).saturating_sub(self.capacity)
    }

    /// Decides like [`Self::admit`], but also considers `unread`: the amount that other accounts hold for responses
    /// that clients have not read yet. A client controls how long reading takes, so `unread` counts only against an
    /// account that would hold more than `first_request_max`.
    #[inline]
    pub(crate) fn admit_beside(&self, unread: u64, all: u64, own: u64, more: u64) -> Result<(), Shortage> {
        let wanted = own + more;
        if own > 0 && wanted > self.account_max {
            return Err(Shortage::Own);
        }

        let is_large = wanted > self.first_request_max;
        let is_idle = if is_large {
            all + unread <= self.idle_max
        } else {
            all == 0
        };
        if Some(more) <= self.small_request || wanted <= self.floor || (own == 0 && is_idle) {
            return Ok(());
        }

        let used = all + more + if is_large && own > 0 { unread } else { 0 };
        let free = self.capacity.saturating_sub(used);
        let exceeds_share = wanted - u64::from(self.rounds_up) > free && (own > 0 || is_large);
        if exceeds_share || self.reserve.kept_from(own, wanted) > free {
            Err(Shortage::Own)
        } else if used > self.capacity {
            Err(Shortage::All)
        } else {
            Ok(())
        }
    }

    /// Returns the maximum amount that an account can hold while the other accounts hold `others`.
    pub(crate) fn share(&self, others: u64) -> u64 {
        let left = self.capacity.saturating_sub(others);
        (left / 2).min(left.saturating_sub(self.reserve.amount).max(self.reserve.holding))
    }
}

impl Reserve {
    /// Returns the amount that must stay free when an account grows from `own` to `wanted`.
    #[inline]
    fn kept_from(self, own: u64, wanted: u64) -> u64 {
        let held = if self.admits_crossing { own } else { wanted };
        if held > self.holding {
            self.amount
        } else {
            self.amount.min(own * self.leave_times)
        }
    }
}
