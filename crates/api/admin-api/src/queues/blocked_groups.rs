//! Lists the blocked message groups of a FIFO queue, in pages.

use std::sync::Arc;

use admin_model::queues::{BlockedGroup, QueueQuery};
use broker::Broker;
use diagnosis::samples::Sample;
use queue_core::HeadState;
use types::QueueKey;

use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::refused;
use crate::state::recent::RecentResults;
use crate::state::server_state::{FromState, ServerState};

/// Maximum number of groups in a page.
const PAGE_MAX: usize = 100;

/// One page of a queue's blocked groups.
#[derive(Debug, Default)]
pub(crate) struct BlockedGroupPage {
    pub(crate) groups: Vec<BlockedGroup>,
    /// Number of groups on all pages.
    pub(crate) total: usize,
    /// The sequence number after which the next page starts.
    pub(crate) next: Option<u64>,
}

/// A service that finds the blocked groups of queues.
#[derive(Debug, Clone)]
pub(crate) struct BlockedGroupIndex {
    broker: Broker,
    recent: Arc<RecentResults>,
}

impl FromState for BlockedGroupIndex {
    fn from_state(state: &ServerState) -> Self {
        Self {
            broker: state.service(),
            recent: state.service(),
        }
    }
}

impl BlockedGroupIndex {
    /// Returns the page that `query` names. The page is empty for a standard queue.
    pub(crate) async fn page(
        &self,
        sample: &Sample,
        key: &QueueKey,
        query: &QueueQuery,
    ) -> Result<BlockedGroupPage, AdminAnswer> {
        if !key.name.is_fifo() {
            return Ok(BlockedGroupPage::default());
        }

        let search = async {
            let found = self.broker.blocked_groups(key).await;
            found.map_err(|error| refused(&error))
        };
        let cache = &self.recent.blocked_groups;
        let (_, all) = cache
            .get(key.to_string(), query.max_age, |is_young, _| is_young, search)
            .await?;

        let after = query.groups_after.unwrap_or_default();
        let rest = &all[all.partition_point(|group| group.sequence.0 <= after)..];
        let page = rest.iter().take(PAGE_MAX);
        Ok(BlockedGroupPage {
            groups: page.map(|group| document(sample, group)).collect(),
            total: all.len(),
            next: (rest.len() > PAGE_MAX).then(|| rest[PAGE_MAX - 1].sequence.0),
        })
    }
}

fn document(sample: &Sample, blocked: &queue_core::BlockedGroup) -> BlockedGroup {
    let state = match blocked.head {
        HeadState::Leased | HeadState::Renewed => "in_flight",
        HeadState::Visible => "visible",
        HeadState::Retrying => "retrying",
        HeadState::Unsupported => "unsupported",
        HeadState::Asleep => "sleeping",
        HeadState::Quarantined => "quarantined",
    };

    BlockedGroup {
        group: blocked.group.to_string(),
        sequence: blocked.sequence.0,
        state: state.to_owned(),
        failures: blocked.failures,
        waiting: blocked.waiting,
        blocked_seconds: sample.seconds_since(blocked.since),
    }
}
