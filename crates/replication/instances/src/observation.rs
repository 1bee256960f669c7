//! Observations that instances exchange about their clocks and their Redis shards. The deployment's date (the wall time
//! that all instances agree on) and the status table of the shards are derived from these observations.
//!
//! An observation is sent as JSON: fields may be added, and a missing field means unknown. An instance of an earlier
//! version does not respond, and so has no vote.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::{Arc, Once};
use std::time::Duration;

use journal_redis::{Machine, OsMachine};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::date::{Date, Reading, SKEW_MILLIS_MAX};
use crate::shard::Shard;

/// Time for which a silent instance's last clock reading still counts towards the deployment's date, if the reading
/// agrees with that date. Otherwise a restart could let a wrong clock win.
const VOTE_LASTS: Duration = Duration::from_secs(60);

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Observation {
    /// Wall time according to the instance's own clock.
    pub(crate) wall_millis: u64,
    pub(crate) uptime_millis: u64,
    pub(crate) shards: Vec<View>,
}

/// One instance's view of a Redis shard. Partitions on that shard share a view if the instance has the same role (owner
/// or not) and the same problem in each.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct View {
    pub(crate) is_owner: bool,
    /// Reason that the instance cannot use the logs of these partitions.
    pub(crate) problem: Option<String>,
    pub(crate) shard: Shard,
}

/// The observations that an instance has received, and the date derived from them.
#[derive(Debug)]
pub(crate) struct Observations {
    pub(crate) date: Arc<Date>,
    started: Instant,
    pub(crate) first: Once,
    /// The last reading of the Redis clock. All instances read the clock of the shard that stores partition 0.
    pub(crate) redis: Mutex<Option<Reading>>,
    pub(crate) others: Mutex<BTreeMap<u64, (Observation, Reading)>>,
}

impl Observations {
    pub(crate) fn new(date: Arc<Date>) -> Self {
        Self {
            date,
            started: Instant::now(),
            first: Once::new(),
            redis: Mutex::default(),
            others: Mutex::default(),
        }
    }

    pub(crate) fn uptime_millis(&self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }

    pub(crate) fn forget_silent(&self, is_live: impl Fn(u64) -> bool) {
        self.others.lock().retain(|id, (said, clock)| {
            if is_live(*id) {
                return true;
            }

            said.shards.clear();
            let is_right = self.date.ahead_millis(clock).unsigned_abs() <= SKEW_MILLIS_MAX;
            is_right && OsMachine.now() < *clock.1.end() + VOTE_LASTS
        });
    }

    /// Recomputes the deployment's date as the median of all clocks. A tie is decided by the Redis clock or, if Redis
    /// hides its clock, by the longest-running instance.
    pub(crate) fn vote(&self, redis: Option<Reading>) {
        let mut last = self.redis.lock();
        let others = self.others.lock();
        *last = redis.or(last.take());

        let others = others
            .values()
            .map(|(said, clock)| (said.uptime_millis, clock.clone()));
        let mut instances: Vec<_> = others.chain([(self.uptime_millis(), self.date.own())]).collect();
        instances.sort_by_key(|(uptime, _)| Reverse(*uptime));
        let instances = instances.into_iter().map(|(_, clock)| clock);

        self.date
            .agree(&last.iter().cloned().chain(instances).collect::<Vec<_>>());
    }
}
