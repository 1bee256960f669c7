//! Agreement on the plan that assigns partitions to instances. One instance, the coordinator, computes the plan, and
//! the other instances adopt it from the coordinator's status summary.
//!
//! Instances that cannot reach each other follow different plans for a while. That only costs handovers, since leases
//! decide ownership.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, TryGetError};
use partitions::{Assignment, Plan};
use tokio::time::Instant;
use types::PartitionId;

/// Maximum time that the first plan waits for instances that are still starting.
const FIRST_WAIT: Duration = Duration::from_secs(1);

/// An instance's ability to hold partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fitness {
    /// The instance can hold partitions. The flag is `false` if the instance does not follow the first partition, and
    /// so may not know all other instances.
    Fit(bool),
    /// The instance is starting, or cannot reach Redis.
    Unfit,
    Silent,
    Leaving,
}

/// The planner's input: one instance's view of the deployment at one moment.
#[derive(Debug, Default)]
pub(crate) struct View {
    /// All instances, including this instance, with their fitness and encoded plans.
    pub(crate) instances: BTreeMap<u64, (Fitness, Bytes)>,
    /// The lease holder of each partition.
    pub(crate) owners: BTreeMap<PartitionId, u64>,
    /// Number of partitions.
    pub(crate) partitions: u32,
}

#[derive(Debug)]
pub(crate) struct Planner {
    own: u64,
    standbys: usize,
    /// Time for which an unfit or silent instance keeps its assigned partitions. Each reassignment costs a read of the
    /// partition's whole state from Redis.
    grace: Duration,
    plan: Plan,
    /// The plan and its number, encoded for other instances. Empty before the first plan.
    encoded: Bytes,
    /// The inputs from which this instance last computed the plan: the set of instances, and the number of partitions.
    computed_for: Option<(BTreeSet<u64>, u32)>,
    last_fit: BTreeMap<u64, Instant>,
    began: Option<Instant>,
}

impl Planner {
    pub(crate) fn new(own: u64, standbys: usize, grace: Duration) -> Self {
        Self {
            own,
            standbys,
            grace,
            plan: Plan::default(),
            encoded: Bytes::new(),
            computed_for: None,
            last_fit: BTreeMap::new(),
            began: None,
        }
    }

    pub(crate) fn plan(&self) -> &Plan {
        &self.plan
    }

    pub(crate) fn encoded(&self) -> Bytes {
        self.encoded.clone()
    }

    /// Adopts the coordinator's plan, or computes the next plan if this instance is the coordinator.
    pub(crate) fn update(&mut self, view: &View, now: Instant) {
        let is_early = now < *self.began.get_or_insert(now) + FIRST_WAIT;
        let fit = view
            .instances
            .iter()
            .filter_map(|(id, (fitness, _))| match fitness {
                Fitness::Fit(knows_all) => Some((!*knows_all, *id)),
                Fitness::Unfit | Fitness::Silent | Fitness::Leaving => None,
            });

        let Some((_, coordinator)) = fit.min() else {
            // No instance reaches Redis. Restart the grace periods, so that the first instance to reconnect does not
            // get every partition.
            return self.last_fit.values_mut().for_each(|at| *at = now);
        };

        let members = self.members(view, now);
        if coordinator != self.own {
            return self.adopt(&view.instances[&coordinator].1);
        }

        let plans = view.instances.values().map(|(_, plan)| plan);
        if let Some(newest) = plans.max_by_key(|plan| number(plan))
            && number(newest) > number(&self.encoded)
        {
            self.adopt(newest);
        }

        let is_starting = view
            .instances
            .values()
            .any(|(fitness, _)| *fitness == Fitness::Unfit);
        if !(self.encoded.is_empty() && is_early && is_starting) {
            self.compute(members, view);
        }
    }

    /// Returns the instances to which the plan may assign partitions.
    fn members(&mut self, view: &View, now: Instant) -> BTreeSet<u64> {
        let fitness = |id: u64| {
            view.instances
                .get(&id)
                .map_or(Fitness::Silent, |(fitness, _)| *fitness)
        };
        let is_deserted = |assignment: &Assignment| {
            let mut holders = assignment.standbys.iter().chain([&assignment.owner]);
            holders.all(|id| fitness(*id) == Fitness::Silent)
        };

        let mut further = self.plan.assignments.range(PartitionId::FIRST.next()..);
        let is_urgent = further.any(|(_, assignment)| is_deserted(assignment));

        let fit = view
            .instances
            .keys()
            .filter(|id| matches!(fitness(**id), Fitness::Fit(_)));
        self.last_fit.extend(fit.map(|id| (*id, now)));

        let grace = self.grace;
        self.last_fit.retain(|id, at| match fitness(*id) {
            Fitness::Fit(_) => true,
            Fitness::Unfit => now < *at + grace,
            Fitness::Silent => now < *at + grace && !is_urgent,
            Fitness::Leaving => false,
        });
        self.last_fit.keys().copied().collect()
    }

    fn adopt(&mut self, encoded: &Bytes) {
        if *encoded != self.encoded
            && number(encoded) >= number(&self.encoded)
            && let Ok(plan) = decode(encoded)
        {
            self.plan = plan;
            self.encoded = encoded.clone();
            self.computed_for = None;
        }
    }

    fn compute(&mut self, members: BTreeSet<u64>, view: &View) {
        let inputs = (members, view.partitions);
        if self.computed_for.as_ref() == Some(&inputs) {
            return;
        }

        // Where the planned owner is gone, prefer the instance that has taken over.
        let mut last = self.plan.clone();
        for (partition, owner) in &view.owners {
            let assignment = last.assignments.entry(*partition).or_default();
            if !inputs.0.contains(&assignment.owner) {
                assignment.owner = *owner;
            }
        }

        let next = last.next(&inputs.0, (0..view.partitions).map(PartitionId), self.standbys);
        if next != self.plan {
            self.encoded = encode(number(&self.encoded) + 1, &next);
            self.plan = next;
        }
        self.computed_for = Some(inputs);
    }
}

/// Returns the version number of an encoded plan, which grows with each change, or 0 if there is no plan.
fn number(encoded: &[u8]) -> u64 {
    encoded
        .first_chunk()
        .map_or(0, |bytes| u64::from_le_bytes(*bytes))
}

fn encode(number: u64, plan: &Plan) -> Bytes {
    let mut to = Vec::new();
    to.put_u64_le(number);
    to.put_u32_le(plan.assignments.len() as u32);
    for (partition, assignment) in &plan.assignments {
        to.put_u32_le(partition.0);
        to.put_u64_le(assignment.owner);
        to.put_u8(assignment.standbys.len() as u8);
        assignment
            .standbys
            .iter()
            .for_each(|standby| to.put_u64_le(*standby));
    }
    to.into()
}

fn decode(mut from: &[u8]) -> Result<Plan, TryGetError> {
    from.try_get_u64_le()?;
    let mut plan = Plan::default();
    for _ in 0..from.try_get_u32_le()? {
        let partition = PartitionId(from.try_get_u32_le()?);
        let owner = from.try_get_u64_le()?;
        let count = from.try_get_u8()?;
        let standbys = (0..count)
            .map(|_| from.try_get_u64_le())
            .collect::<Result<_, _>>()?;
        plan.assignments.insert(partition, Assignment { owner, standbys });
    }
    Ok(plan)
}

#[cfg(test)]
mod tests {
    use super::*;

    const GRACE: Duration = Duration::from_secs(3);
    const FIT: Fitness = Fitness::Fit(true);

    /// Instances that all hear each other.
    struct Fleet {
        planners: BTreeMap<u64, (Fitness, Planner)>,
        standbys: usize,
        now: Instant,
    }

    impl Fleet {
        fn new(ids: &[u64], standbys: usize) -> Self {
            let mut fleet = Self {
                planners: BTreeMap::new(),
                standbys,
                now: Instant::now(),
            };
            ids.iter().for_each(|id| fleet.set(*id, FIT));
            fleet
        }

        fn set(&mut self, id: u64, fitness: Fitness) {
            let new = (fitness, Planner::new(id, self.standbys, GRACE));
            self.planners.entry(id).or_insert(new).0 = fitness;
        }

        /// Runs for some seconds, and returns the plan that all fit instances follow then.
        fn run(&mut self, seconds: u32) -> Plan {
            for _ in 0..4 * seconds {
                self.now += Duration::from_millis(250);
                let heard = self.planners.iter();
                let view = View {
                    instances: heard
                        .map(|(id, (fitness, planner))| (*id, (*fitness, planner.encoded())))
                        .collect(),
                    owners: BTreeMap::new(),
                    partitions: 12,
                };
                for (_, planner) in self.planners.values_mut() {
                    planner.update(&view, self.now);
                }
            }
            let mut plans = self.planners.values().map(|(_, planner)| planner.plan());
            let first = plans.next().unwrap();
            assert!(plans.all(|plan| plan == first));
            first.clone()
        }
    }

    fn owned(plan: &Plan, id: u64) -> usize {
        plan.assignments
            .values()
            .filter(|assignment| assignment.owner == id)
            .count()
    }

    #[test]
    fn a_new_coordinator_goes_on_from_the_plan_that_it_hears() {
        let mut fleet = Fleet::new(&[5, 6], 1);
        let before = fleet.run(1);
        fleet.set(1, FIT);
        let after = fleet.run(1);
        assert_eq!([1, 5, 6].map(|id| owned(&after, id)), [4, 4, 4]);
        let stays = |(partition, assignment): (&PartitionId, &Assignment)| {
            [1, before.assignments[partition].owner].contains(&assignment.owner)
        };
        assert!(after.assignments.iter().all(stays));
    }

    #[test]
    fn assignments_outlast_a_short_silence_and_an_outage_of_redis_but_not_a_stop() {
        let mut fleet = Fleet::new(&[1, 2, 3], 1);
        let before = fleet.run(1);
        fleet.set(1, Fitness::Silent);
        assert_eq!(fleet.run(2), before);
        (1..=3).for_each(|id| fleet.set(id, Fitness::Unfit));
        fleet.run(60);
        fleet.set(3, FIT);
        assert_eq!(fleet.run(2), before);
        fleet.set(2, FIT);
        assert_eq!(owned(&fleet.run(2), 1), 0);
        fleet.set(2, Fitness::Leaving);
        assert_eq!(owned(&fleet.run(1), 3), 12);
    }

    #[test]
    fn a_partition_without_any_holder_gets_one_at_once() {
        let mut fleet = Fleet::new(&[1, 2], 0);
        assert_eq!(owned(&fleet.run(1), 1), 6);
        fleet.set(2, Fitness::Silent);
        assert_eq!(owned(&fleet.run(1), 1), 12);
    }

    #[test]
    fn a_plan_keeps_its_bytes() {
        let assignment = Assignment {
            owner: 2,
            standbys: vec![3],
        };
        let plan = Plan {
            assignments: BTreeMap::from([(PartitionId(1), assignment)]),
        };
        let bytes = b"\x07\0\0\0\0\0\0\0\x01\0\0\0\x01\0\0\0\x02\0\0\0\0\0\0\0\x01\x03\0\0\0\0\0\0\0";
        assert_eq!(&*encode(7, &plan), bytes);
        assert!((0..bytes.len()).all(|cut| decode(&bytes[..cut]).is_err()));
        assert_eq!((number(bytes), decode(bytes)), (7, Ok(plan)));
    }
}
