//! Who owns and stands by, as instances and partitions come and go.

use std::collections::BTreeSet;

use partitions::Plan;
use types::PartitionId;

use crate::Numbers;

/// Returns the next plan, after checking what holds for every plan.
fn next(plan: &Plan, instances: &BTreeSet<u64>, partitions: u32, standbys: usize) -> Plan {
    let ids = || (0..partitions).map(PartitionId);
    let next = plan.next(instances, ids(), standbys);
    assert!(next.assignments.keys().copied().eq(ids()));
    for (partition, assignment) in &next.assignments {
        let holders: BTreeSet<_> = assignment
            .standbys
            .iter()
            .copied()
            .chain([assignment.owner])
            .collect();
        let wanted = if partition.0 == 0 {
            1
        } else {
            instances.len().min(1 + standbys)
        };
        assert_eq!(
            (holders.len(), 1 + assignment.standbys.len()),
            (wanted, wanted),
            "{assignment:?}"
        );
        assert!(holders.is_subset(instances), "{assignment:?}");
    }
    let counts: BTreeSet<_> = instances.iter().map(|instance| owned(&next, *instance)).collect();
    assert!(
        counts.last().unwrap() - counts.first().unwrap() <= 1,
        "{counts:?}"
    );
    assert_eq!(
        next.next(instances, ids(), standbys),
        next,
        "a plan is its own successor"
    );
    next
}

fn owned(plan: &Plan, instance: u64) -> usize {
    plan.assignments
        .values()
        .filter(|assignment| assignment.owner == instance)
        .count()
}

fn handovers(before: &Plan, after: &Plan) -> usize {
    let pairs = before.assignments.values().zip(after.assignments.values());
    pairs
        .filter(|(before, after)| before.owner != after.owner)
        .count()
}

/// Returns how many states have to be read from Redis.
fn loads(before: &Plan, after: &Plan) -> usize {
    let pairs = before
        .assignments
        .values()
        .zip(after.assignments.values())
        .skip(1);
    let new = pairs.map(|(before, after)| {
        let holders = after.standbys.iter().chain([&after.owner]);
        holders.filter(|holder| !before.has(**holder)).count()
    });
    new.sum()
}

#[test]
fn ownership_stays_within_one_of_equal_whatever_comes_and_goes() {
    for seed in 0..40 {
        let mut numbers = Numbers(seed);
        let mut plan = Plan::default();
        let mut instances = BTreeSet::from([1]);
        let mut partitions = 1;
        let standbys = numbers.below(3) as usize;
        for _ in 0..40 {
            let instance = 1 + numbers.below(9);
            if numbers.below(4) == 0 {
                partitions += numbers.below(6) as u32;
            } else if !instances.insert(instance) && instances.len() > 1 {
                instances.remove(&instance);
            }
            plan = next(&plan, &instances, partitions, standbys);
        }
    }
}

#[test]
fn the_hundredth_instance_takes_only_its_share_of_1024_partitions() {
    let mut instances: BTreeSet<_> = (1..100).collect();
    let before = next(&Plan::default(), &instances, 1_024, 1);
    instances.insert(100);
    let after = next(&before, &instances, 1_024, 1);
    assert_eq!((owned(&after, 100), handovers(&before, &after)), (10, 10));
    // Its ten partitions, and the ten that it stands by for.
    assert!(loads(&before, &after) <= 21, "{}", loads(&before, &after));
}

#[test]
fn the_partitions_of_a_dead_instance_go_to_their_standbys() {
    let mut instances: BTreeSet<_> = (1..=4).collect();
    let before = next(&Plan::default(), &instances, 32, 1);
    instances.remove(&4);
    let after = next(&before, &instances, 32, 1);
    let pairs = before.assignments.values().zip(after.assignments.values());
    let orphans: Vec<_> = pairs.filter(|(before, _)| before.owner == 4).collect();
    assert_eq!(orphans.len(), 8);
    assert!(orphans.iter().all(|(before, after)| before.has(after.owner)));
}

#[test]
fn no_instances_have_no_plan() {
    assert_eq!(
        Plan::default().next(&BTreeSet::new(), [PartitionId::FIRST], 1),
        Plan::default()
    );
}
