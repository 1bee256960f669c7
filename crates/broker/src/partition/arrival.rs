//! Counts the leader's answer to a receive as soon as it has arrived.
//!
//! The connection that asked may have to wait for its account's turn before it looks at the answer, and the link does not wait for it.

use std::sync::Arc;

use bytes::Bytes;
use types::TenantId;

use crate::partition::budget::{Budget, Reserved};
use crate::protocol::forwarder::Arrival;

/// Shorter answers are not counted: each connection waits for one at most.
const COUNTED_BYTES_MIN: usize = 16 << 10;

struct Counted {
    answer: Bytes,
    _reserved: Reserved,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.answer
    }
}

/// Returns a callback that counts an answer as in flight until it is dropped, or empties it if the account is at its limit.
pub(crate) fn counting(budget: Arc<Budget>, tenant: TenantId) -> Arrival {
    Arc::new(move |answer: Bytes| {
        if answer.len() < COUNTED_BYTES_MIN {
            return answer;
        }
        match budget.reserve(tenant, answer.len() as u64) {
            Ok(reserved) => Bytes::from_owner(Counted {
                answer,
                _reserved: reserved,
            }),
            Err(_) => {
                budget.refused_whole(tenant, answer.len() as u64);
                Bytes::new()
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::partition::budget::BudgetLimits;

    #[test]
    fn answers_that_wait_take_no_more_than_the_share_of_their_account() {
        let budget = Arc::new(Budget::new(BudgetLimits {
            bytes_max: 8 << 20,
            tenant_bytes_max: 2 << 20,
        }));
        let arrive = |tenant: &str| {
            let (budget, tenant) = (budget.clone(), tenant.parse().unwrap());
            counting(budget, tenant)(vec![1; 1 << 20].into())
        };
        let waiting = ["000000000001", "000000000001", "000000000001", "000000000002"].map(arrive);
        assert_eq!(
            waiting.each_ref().map(Bytes::is_empty),
            [false, false, true, false]
        );
        drop(waiting);
        assert!(!arrive("000000000001").is_empty());
    }
}
