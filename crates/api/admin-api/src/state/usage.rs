//! Computes an account's usage, and checks which partition the account is assigned to.

use broker::Broker;
use diagnosis::samples::Sample;
use queue_core::Usage;
use types::TenantId;

/// Returns an account's usage, summed over its topics and its queues in `sample`. Archives are left out, because
/// they make way before a quota rejects anything.
pub(crate) fn usage_in(broker: &Broker, sample: &Sample, tenant: TenantId) -> Usage {
    let topics = broker.topics().page(tenant, None, usize::MAX);
    let of_topics = Usage {
        queues: topics.len() as u64,
        bytes: topics.iter().map(|topic| topic.held_bytes()).sum(),
        ..Usage::default()
    };
    let queues = sample.of_account(tenant).iter().map(|queue| &queue.view);
    queues.fold(of_topics, |sum, queue| Usage {
        queues: sum.queues + 1,
        messages: sum.messages + queue.counters.total() + queue.withheld,
        bytes: sum.bytes + queue.held_bytes,
        in_flight: sum.in_flight + queue.counters.in_flight,
    })
}

/// Returns whether the account is assigned to the partition of `broker`. During a move, a second partition also has a
/// copy of the account.
pub(crate) fn is_home_of(broker: &Broker, account: TenantId) -> bool {
    broker.home(account) == broker.partition_id()
}
