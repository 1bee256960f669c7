//! Resources that the calls of all accounts share on one server.

use admission::{Meters, Permit, Pool, Resource, Shortage};
use api_core::ApiError;
use types::TenantId;

use crate::snapshot_cache::SnapshotCache;

/// Maximum number of open event streams on a node.
const STREAMS_MAX: u64 = 256;

/// State that all calls share, in addition to the state in `api-core`.
#[derive(Debug)]
pub(crate) struct Resources {
    pub(crate) snapshots: SnapshotCache,
    streams: Pool,
}

impl Resources {
    pub(crate) fn new(streams_per_account_max: Option<u32>, meters: &Meters) -> Self {
        let rule = Resource::Streams.rule(STREAMS_MAX);
        let rule = rule.with_account_max(streams_per_account_max.map_or(u64::MAX, u64::from));
        Self {
            snapshots: SnapshotCache::new(),
            streams: Pool::new(Resource::Streams, rule, meters),
        }
    }

    /// Reserves a stream slot for an account. Dropping the permit releases the slot.
    pub(crate) fn acquire_stream(&self, account: TenantId) -> Result<Permit, ApiError> {
        self.streams
            .try_acquire(account, 1)
            .map_err(|shortage| match shortage {
                Shortage::Own => ApiError::TooManyStreams,
                Shortage::All => ApiError::Exhausted(Resource::Streams),
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn acquire_all(resources: &Resources, account: u64) -> Vec<Permit> {
        let account = format!("{account:012}").parse().unwrap();
        std::iter::from_fn(|| resources.acquire_stream(account).ok()).collect()
    }

    #[test]
    fn operators_read_how_many_streams_there_are() {
        let limit = format!("{STREAMS_MAX} on each node");
        assert!(Resource::Streams.row().limit.contains(&limit));
    }

    #[test]
    fn an_account_leaves_streams_for_the_others() {
        let resources = Resources::new(None, &Meters::default());
        let mut open = acquire_all(&resources, 1);
        assert_eq!(open.len() as u64, STREAMS_MAX / 2);
        assert!(!acquire_all(&resources, 2).is_empty());
        open.pop();
        assert_eq!(acquire_all(&resources, 1).len(), 1);
    }

    #[test]
    fn an_account_has_no_more_streams_than_its_limit() {
        let resources = Resources::new(Some(3), &Meters::default());
        let first = acquire_all(&resources, 1);
        let second = acquire_all(&resources, 2);
        assert_eq!((first.len(), second.len()), (3, 3));
    }
}
