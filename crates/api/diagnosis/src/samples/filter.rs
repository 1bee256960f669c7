//! Filters for the queue list, and a per-sample cache of the queues that each filter selects. `selection.rs` applies
//! the filters.

use std::collections::VecDeque;
use std::sync::Arc;

use admin_model::queues::{Order, QueueCounts, QueueSums, Show, Sort};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use types::TenantId;

use super::track::rounded;

/// Maximum number of filter results cached per sample.
const REMEMBERED_MAX: usize = 32;

/// The filter and sort order of a queue list.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Filter {
    /// The accounts to include, sorted; `None` for all accounts.
    pub accounts: Option<Vec<TenantId>>,
    pub hides_webhooks: bool,
    pub prefix: String,
    /// Text that the queue name must contain, ignoring case.
    pub text: String,
    pub show: Show,
    pub sort: Sort,
    /// Whether `sort` stands for [`Sort::OldestDue`]. Only an instance of 0.4.0 sets this field.
    pub is_by_due_age: bool,
    pub order: Option<Order>,
}

#[derive(Debug)]
pub struct Selection {
    /// Indexes of the selected queues in the sample, in the requested order.
    pub places: Vec<usize>,
    pub counts: QueueCounts,
    pub sums: QueueSums,
}

/// Cache of one sample's most recent filter results, keyed by filter.
#[derive(Debug, Default)]
pub(super) struct Selections(Mutex<VecDeque<(Filter, Arc<Selection>)>>);

impl Filter {
    /// Returns the effective sort key.
    pub const fn sorted_by(&self) -> Sort {
        if self.is_by_due_age {
            Sort::OldestDue
        } else {
            self.sort
        }
    }
}

impl Selections {
    pub(super) fn find_or_make(&self, filter: &Filter, make: impl FnOnce() -> Selection) -> Arc<Selection> {
        let mut known = self.0.lock();
        if let Some((_, selection)) = known.iter().find(|(asked, _)| asked == filter) {
            return Arc::clone(selection);
        }

        let selection = Arc::new(make());
        known.truncate(REMEMBERED_MAX - 1);
        known.push_front((filter.clone(), Arc::clone(&selection)));
        selection
    }
}

/// Adds the queue totals of two partitions.
pub fn add_sums(one: QueueSums, other: QueueSums) -> QueueSums {
    let rate = |one: Option<f64>, other: Option<f64>| {
        one.into_iter()
            .chain(other)
            .reduce(|one, other| rounded(one + other))
    };

    QueueSums {
        queues: one.queues + other.queues,
        visible: one.visible + other.visible,
        in_flight: one.in_flight + other.in_flight,
        delayed: one.delayed + other.delayed,
        sent_per_second: rate(one.sent_per_second, other.sent_per_second),
        received_per_second: rate(one.received_per_second, other.received_per_second),
        deleted_per_second: rate(one.deleted_per_second, other.deleted_per_second),
    }
}
