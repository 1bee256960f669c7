//! The status of all partitions, derived from this instance's logs and the other instances' summaries.

use std::collections::BTreeMap;

use broker::Broker;
use types::PartitionId;

use crate::instance::Instance;
use crate::report::HeldPartition;

/// One instance's view of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionStatus {
    /// The partition's number.
    pub id: PartitionId,
    /// Whether the partition is ready for accounts, and this instance is its owner or reaches its owner.
    pub is_available: bool,
    /// Reason that the partition is unavailable.
    pub reason: Option<String>,
    /// Whether the partition is unavailable because Redis has lost its log.
    pub is_lost: bool,
    /// Name of the instance that owns the partition.
    pub owner: Option<String>,
    /// Names of the other instances that follow the partition's log.
    pub standbys: Vec<String>,
    /// Address of the Redis primary that stores the partition's keys.
    pub shard: Option<String>,
    /// Size of the partition's log and snapshot in Redis.
    pub redis_bytes: u64,
    /// Free space on the partition's shard, which all partitions on that shard share.
    pub free_bytes: Option<u64>,
    /// Whether this instance has loaded the partition.
    pub is_held: bool,
    /// Whether this instance owns the partition.
    pub is_owned: bool,
}

impl Instance {
    /// Returns all partitions in order, without sending requests. Data about other instances comes from their last
    /// status summaries, which are requested about four times a second.
    pub fn partitions(&self) -> Vec<PartitionStatus> {
        let placement = self.0.broker.get().map(Broker::placement).unwrap_or_default();
        let locals = self.local_partitions();
        let others = self.0.others.all();
        let own: BTreeMap<_, _> = locals
            .iter()
            .map(|local| (local.partition, self.holding(local, 0)))
            .collect();

        let status = |id: PartitionId| {
            let mut holders: Vec<_> = own
                .get(&id)
                .map(|holding| (&*self.0.options.name, holding))
                .into_iter()
                .collect();
            holders.extend(
                others
                    .iter()
                    .filter_map(|other| Some((&*other.registration.name, other.holding(id)?))),
            );
            PartitionStatus {
                is_held: self.broker_of(id).is_some(),
                is_owned: own.get(&id).is_some_and(|holding| holding.term.is_some()),
                ..describe(id, placement.is_ready(id), holders)
            }
        };

        placement.ids().map(status).collect()
    }

    /// Returns the likeliest reason why a request for a partition was not served.
    pub(crate) fn cause_of_outage(&self, partition: PartitionId) -> String {
        let local = self.local_partition(partition);
        let others = self.0.others.all();
        let own = local.as_ref().map(|local| self.holding(local, 0));

        let mut holdings = own
            .iter()
            .chain(others.iter().filter_map(|other| other.holding(partition)));
        let problem = holdings
            .find(|holding| !holding.problem.is_empty())
            .map(|holding| &*holding.problem);

        if let Some(problem) = self
            .halted()
            .or(problem)
            .map(str::to_owned)
            .or_else(|| self.problem_of_others(partition))
        {
            return problem;
        }

        let is_loaded = self
            .broker_of(partition)
            .is_some_and(|broker| broker.status() != broker::Status::Recovering);
        match local.map(|local| local.log.status().holder) {
            None => "this instance does not reach its owner".to_owned(),
            Some(_) if !is_loaded => "this instance is still reading the log".to_owned(),
            Some(Some(holder)) if holder.instance != self.id() => {
                format!("the owner {} did not answer", holder.name)
            }
            Some(Some(_)) => "Redis did not answer in time, or the owner has changed".to_owned(),
            Some(None) => "an instance is about to take over".to_owned(),
        }
    }
}

/// Builds a partition's status from the names and reports of its holders.
fn describe(id: PartitionId, is_ready: bool, mut holders: Vec<(&str, &HeldPartition)>) -> PartitionStatus {
    holders.sort_by_key(|(name, holding)| (std::cmp::Reverse((holding.term, holding.follows)), *name));
    let owner = holders.first().filter(|(_, holding)| holding.term.is_some());
    let standbys = holders
        .iter()
        .skip(usize::from(owner.is_some()))
        .filter(|(_, holding)| holding.follows);

    let holdings = || holders.iter().map(|(_, holding)| *holding);
    let informed = holdings().find(|holding| !holding.shard.is_empty());
    let troubled = holdings().find(|holding| !holding.problem.is_empty());

    let reason = match (owner, troubled) {
        (Some(_), _) if is_ready => None,
        (None, Some(troubled)) => Some(&*troubled.problem),
        (_, _) if !is_ready => Some("it is being created"),
        (_, _) if holders.is_empty() => {
            Some("no instance that this one reaches holds it: one is about to load it")
        }
        (_, _) => Some("no instance that this one reaches owns it: one takes over when its lease has ended"),
    };

    PartitionStatus {
        id,
        is_available: reason.is_none(),
        reason: reason.map(str::to_owned),
        is_lost: reason.is_some() && holdings().any(|holding| holding.report.has_lost),
        owner: owner.map(|(name, _)| (*name).to_owned()),
        standbys: standbys.map(|(name, _)| (*name).to_owned()).collect(),
        shard: informed.map(|holding| holding.shard.clone()),
        redis_bytes: informed.map_or(0, |holding| holding.redis_bytes),
        free_bytes: informed.and_then(|holding| holding.free_bytes),
        is_held: false,
        is_owned: false,
    }
}

#[cfg(test)]
mod tests {
    use types::Term;

    use super::*;

    #[test]
    fn the_highest_term_owns_and_a_problem_is_the_reason() {
        let holding = |term: Option<u64>, problem: &str| HeldPartition {
            term: term.map(Term),
            follows: problem.is_empty(),
            problem: problem.to_owned(),
            ..HeldPartition::default()
        };
        let old = holding(Some(1), "");
        let new = holding(Some(2), "");
        let away = holding(None, "away");
        let status = describe(PartitionId(1), true, vec![("a", &away), ("b", &old), ("c", &new)]);
        assert_eq!((status.is_available, status.owner.as_deref()), (true, Some("c")));
        assert_eq!(status.standbys, ["b"]);
        let status = describe(PartitionId(1), true, vec![("a", &away)]);
        assert_eq!(
            (status.is_available, status.reason.as_deref()),
            (false, Some("away"))
        );
        assert!(!describe(PartitionId(1), false, vec![("c", &new)]).is_available);

        let mut lost = holding(None, "lost");
        lost.report.has_lost = true;
        assert!(!status.is_lost && describe(PartitionId(1), true, vec![("a", &lost)]).is_lost);
        assert!(!describe(PartitionId(1), true, vec![("a", &lost), ("c", &new)]).is_lost);
    }
}
