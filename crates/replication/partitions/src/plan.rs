//! The plan that assigns an owner and standbys to each partition.
//!
//! Each plan is derived from the previous plan, because an instance that is assigned a new partition must read the
//! whole state from Redis. The plan only determines which instance tries to take a lease. The lease decides ownership,
//! so instances that follow different plans for a while do no harm.

use std::collections::{BTreeMap, BTreeSet};

use types::PartitionId;

/// The instance ids of one partition's owner and standbys.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Assignment {
    /// The instance that should own the partition.
    pub owner: u64,
    /// The instances that follow the partition's log, ready to take over at once. Empty for the first partition, which
    /// every instance follows.
    pub standbys: Vec<u64>,
}

impl Assignment {
    /// Returns whether an instance is the owner or a standby.
    pub fn has(&self, instance: u64) -> bool {
        self.owner == instance || self.standbys.contains(&instance)
    }
}

/// The assignment of an owner and standbys to each partition. The initial plan can be built from the instances that
/// currently hold the partitions. Owner id 0 means that there is no owner.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Plan {
    /// The owner and standbys of each partition.
    pub assignments: BTreeMap<PartitionId, Assignment>,
}

/// Number of partitions that each instance holds in one role (owner or standby), by instance id.
type Counts = BTreeMap<u64, usize>;

impl Plan {
    /// Returns the plan for these instances and partitions, keeping current assignments where possible.
    ///
    /// The numbers of partitions per owner differ by at most one. Calling `next` on the result with the same arguments
    /// changes nothing.
    #[must_use]
    pub fn next(
        &self,
        instances: &BTreeSet<u64>,
        partitions: impl IntoIterator<Item = PartitionId>,
        standbys: usize,
    ) -> Self {
        if instances.is_empty() {
            return Self::default();
        }

        let living = |partition| {
            let mut assignment = self.assignments.get(&partition).cloned().unwrap_or_default();
            let mut seen = BTreeSet::from([assignment.owner]);
            assignment
                .standbys
                .retain(|standby| instances.contains(standby) && seen.insert(*standby));
            (partition, assignment)
        };

        let mut plan = Self {
            assignments: partitions.into_iter().map(living).collect(),
        };
        plan.assign_owners(instances);
        plan.assign_standbys(instances, standbys.min(instances.len() - 1));
        plan
    }

    fn assign_owners(&mut self, instances: &BTreeSet<u64>) {
        let mut owned: Counts = instances.iter().map(|instance| (*instance, 0)).collect();
        for assignment in self.assignments.values() {
            owned.entry(assignment.owner).and_modify(|count| *count += 1);
        }

        for assignment in self.assignments.values_mut() {
            if !instances.contains(&assignment.owner) {
                // The owner is gone. Prefer a standby, which has taken the lease by now or is about to.
                let standby = assignment.standbys.iter().min_by_key(|standby| owned[*standby]);
                assignment.owner = standby.copied().unwrap_or_else(|| extremes(&owned).0);
                assignment.standbys.retain(|standby| *standby != assignment.owner);
                owned.entry(assignment.owner).and_modify(|count| *count += 1);
            }
        }

        loop {
            let (fewest, most) = extremes(&owned);
            if owned[&most] <= owned[&fewest] + 1 {
                return;
            }

            // Reassign the first partition last, because changes to accounts and keys are blocked during its handover.
            let given = self
                .assignments
                .iter_mut()
                .filter(|(_, assignment)| assignment.owner == most);
            let given = given.max_by_key(|(partition, assignment)| (assignment.has(fewest), **partition));
            let Some((_, assignment)) = given else { return };
            assignment.owner = fewest;
            // The former owner already has the state, so it is the cheapest choice if another standby is needed.
            assignment.standbys.retain(|standby| *standby != fewest);
            assignment.standbys.push(most);
            shift(&mut owned, most, fewest);
        }
    }

    fn assign_standbys(&mut self, instances: &BTreeSet<u64>, wanted: usize) {
        let mut standing: Counts = instances.iter().map(|instance| (*instance, 0)).collect();

        // Also spread each owner's standbys over different instances, so that no single instance inherits all the work
        // of a failed owner.
        let mut pairs = BTreeMap::<(u64, u64), usize>::new();
        for (partition, assignment) in &mut self.assignments {
            assignment.standbys.truncate(if *partition == PartitionId::FIRST {
                0
            } else {
                wanted
            });
            for standby in &assignment.standbys {
                *standing.entry(*standby).or_default() += 1;
                *pairs.entry((assignment.owner, *standby)).or_default() += 1;
            }
        }

        for (_, assignment) in self.assignments.range_mut(PartitionId::FIRST.next()..) {
            while assignment.standbys.len() < wanted {
                let free = instances
                    .iter()
                    .copied()
                    .filter(|instance| !assignment.has(*instance));
                let shared = |instance| pairs.get(&(assignment.owner, instance)).copied();
                let Some(standby) = free.min_by_key(|instance| (shared(*instance), standing[instance]))
                else {
                    break;
                };
                assignment.standbys.push(standby);
                *standing.entry(standby).or_default() += 1;
                *pairs.entry((assignment.owner, standby)).or_default() += 1;
            }
        }

        while self.level_standbys(&mut standing) {}
    }

    /// Moves one standby role to an instance that has at least two fewer standby roles than the current holder. Returns
    /// whether a role was moved.
    fn level_standbys(&mut self, standing: &mut Counts) -> bool {
        let mut order: Vec<_> = standing
            .iter()
            .map(|(instance, count)| (*count, *instance))
            .collect();
        order.sort_unstable();

        for (few, taker) in &order {
            for (_, giver) in order.iter().rev().take_while(|(many, _)| *many > few + 1) {
                let open = self
                    .assignments
                    .values_mut()
                    .filter(|assignment| !assignment.has(*taker));
                if let Some(standby) = open
                    .flat_map(|assignment| &mut assignment.standbys)
                    .find(|standby| **standby == *giver)
                {
                    *standby = *taker;
                    shift(standing, *giver, *taker);
                    return true;
                }
            }
        }
        false
    }
}

/// Returns the instances with the lowest and the highest count.
fn extremes(counts: &Counts) -> (u64, u64) {
    let order = || counts.iter().map(|(instance, count)| (*count, *instance));
    (
        order().min().unwrap_or_default().1,
        order().max().unwrap_or_default().1,
    )
}

fn shift(counts: &mut Counts, from: u64, to: u64) {
    counts.entry(from).and_modify(|count| *count -= 1);
    counts.entry(to).and_modify(|count| *count += 1);
}
