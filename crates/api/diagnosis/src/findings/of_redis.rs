//! Findings that only a deployment with Redis can have.

use std::collections::{BTreeMap, BTreeSet};

use admin_model::findings::FindingCode;
use instances::{OrphanLog, SKEW_MILLIS_MAX, Shard};
use queue_core::Tenants;
use types::WallTime;

use super::finding::FindingLevel::{Critical, Held, Warning};
use super::finding::{Finding, FindingSubject, Numbers};
use super::nodes::Node;
use super::of_nodes::{Verdict, disk};

/// Time without a replica after which a shard is assumed to run without a replica on purpose.
const REPLICA_MISSED_SECONDS: u64 = 86_400;

/// The time at which the shard of each partition last had a replica. Keyed by partition, because a failover changes the
/// shard's address.
#[derive(Debug, Default)]
pub struct ReplicaHistory(BTreeMap<u32, WallTime>);

impl ReplicaHistory {
    /// Records whether a shard has replicas, and returns a finding if the shard recently lost its last replica.
    pub fn observe(&mut self, shard: &Shard, now: WallTime) -> Option<Finding> {
        if !shard.is_up {
            return None;
        }

        if shard.replicas? > 0 {
            self.0
                .extend(shard.partitions.iter().map(|partition| (*partition, now)));
            return None;
        }

        let last = shard
            .partitions
            .iter()
            .filter_map(|partition| self.0.get(partition))
            .max()?;
        let is_recent = now.as_seconds() < last.as_seconds() + REPLICA_MISSED_SECONDS;

        let subject = FindingSubject {
            shard: Some(shard.address.clone()),
            ..FindingSubject::default()
        };
        is_recent.then(|| {
            Finding::new(
                (FindingCode::NoReplica, Warning),
                subject,
                now,
                Numbers::default(),
            )
        })
    }
}

/// Returns the findings about the shards that respond. A shard that is down is reported through its partitions, or as
/// `redis_down`.
pub fn of_shards(shards: &[Shard], nodes: &[Node], now: WallTime) -> Vec<Finding> {
    let mut findings = Vec::new();
    for shard in shards.iter().filter(|shard| shard.is_up) {
        let warning = |code, applies: bool| applies.then(|| ((code, Warning), Numbers::default()));
        let found = [
            memory(shard).or_else(|| memory_by_vitals(shard, shards, nodes)),
            warning(FindingCode::NoMajority, shard.lacks_majority),
            warning(FindingCode::NoWitnesses, shard.lacks_witnesses),
            warning(FindingCode::ReplicasBelowMajority, shard.waits_for_too_few),
            (shard.is_described() && shard.may_lose_everything())
                .then(|| ((FindingCode::WeakDurability, Held), Numbers::default())),
            clock(shard.clock_ahead_millis),
        ];

        let subject = FindingSubject {
            shard: Some(shard.address.clone()),
            ..FindingSubject::default()
        };
        findings.extend(
            found
                .into_iter()
                .flatten()
                .map(|(kind, numbers)| Finding::new(kind, subject.clone(), now, numbers)),
        );
    }
    findings
}

/// Returns the findings about the instances: clock skew, dropped log entries, and accounts that have data in two
/// partitions.
pub fn of_instances(nodes: &[Node], tenants: &Tenants, now: WallTime) -> Vec<Finding> {
    let mut findings = Vec::new();
    for node in nodes {
        let dropped = node.vitals.dropped.iter().map(|(file, count)| {
            let numbers = Numbers {
                count: Some(*count),
                file: file.clone(),
                ..Numbers::default()
            };
            ((FindingCode::EntriesDropped, Critical), numbers)
        });
        let found = dropped.chain(clock(node.vitals.clock_ahead_millis));

        let subject = FindingSubject {
            node: node.name.clone(),
            ..FindingSubject::default()
        };
        findings.extend(found.map(|(kind, numbers)| Finding::new(kind, subject.clone(), now, numbers)));
    }

    for (partition, account) in nodes
        .iter()
        .flat_map(|node| &node.vitals.second_copies)
        .collect::<BTreeSet<_>>()
    {
        let subject = FindingSubject {
            account: Some(*account),
            tenant: tenants.get(account).map(|managed| managed.name.to_string()),
            partition: Some(*partition),
            ..FindingSubject::default()
        };
        findings.push(Finding::new(
            (FindingCode::SecondCopy, Warning),
            subject,
            now,
            Numbers::default(),
        ));
    }
    findings
}

/// Returns the finding for logs that belong to no partition, if there are any.
pub fn of_orphans(logs: &[OrphanLog], now: WallTime) -> Option<Finding> {
    let numbers = Numbers {
        count: Some(logs.len() as u64),
        tags: Some(logs.iter().map(|log| log.tag).collect()),
        ..Numbers::default()
    };
    (!logs.is_empty()).then(|| {
        Finding::new(
            (FindingCode::OrphanLog, Warning),
            FindingSubject::default(),
            now,
            numbers,
        )
    })
}

fn memory(shard: &Shard) -> Verdict {
    let kind = match (shard.refuses_sends, shard.refuses_account) {
        (true, _) => (FindingCode::DiskFull, Critical),
        (false, true) => (FindingCode::DiskLow, Warning),
        (false, false) => return None,
    };

    Some((
        kind,
        Numbers {
            free_bytes: shard.available_bytes,
            ..Numbers::default()
        },
    ))
}

/// Checks a shard's memory using the instances' vitals. Unlike the shard's own report, vitals include the fill rate.
///
/// An instance's vitals describe its fullest shard. That shard is identified as the shard with the closest amount of
/// free memory.
fn memory_by_vitals(shard: &Shard, shards: &[Shard], nodes: &[Node]) -> Verdict {
    let describes_shard = |node: &&Node| {
        let gap = |shard: &&Shard| {
            let both = shard.available_bytes.zip(node.vitals.disk_free_bytes);
            both.map_or(u64::MAX, |(one, other)| one.abs_diff(other))
        };
        shards.iter().min_by_key(gap) == Some(shard)
    };

    // The instance's vitals and the shard's own report are taken at different times. Just after a shard has filled up
    // or freed memory, the closest match can be the wrong shard. So if the vitals report a shortage, rely on the
    // shard's own report where one exists.
    let is_left_to_row =
        |node: &Node| shard.is_described() && (node.vitals.is_disk_short || node.vitals.refuses_account);

    nodes
        .iter()
        .filter(|node| describes_shard(node) && !is_left_to_row(node))
        .filter_map(|node| disk(&node.vitals))
        .min_by_key(|(kind, _)| *kind)
}

fn clock(ahead_millis: i64) -> Verdict {
    let numbers = Numbers {
        ahead_seconds: Some(ahead_millis.saturating_add(500).div_euclid(1_000)),
        ..Numbers::default()
    };
    (ahead_millis.unsigned_abs() > SKEW_MILLIS_MAX).then_some(((FindingCode::ClockSkew, Warning), numbers))
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_lost_replica_is_missed_for_a_day() {
        let mut history = ReplicaHistory::default();
        for (hour, replicas, expected) in [
            (0, 0, false),
            (1, 1, false),
            (2, 0, true),
            (24, 0, true),
            (25, 0, false),
        ] {
            let shard =
                from_value(json!({ "is_up": true, "partitions": [0], "replicas": replicas })).unwrap();
            assert_eq!(
                history
                    .observe(&shard, WallTime::from_millis(hour * 3_600_000))
                    .is_some(),
                expected,
                "{hour}"
            );
        }
    }

    #[test]
    fn each_shard_is_named_once_for_its_memory() {
        let shards: Vec<Shard> = from_value(json!([
            { "address": "a", "is_up": true, "storage": "synced", "available_bytes": 900 },
            { "address": "b", "is_up": true, "storage": "synced", "available_bytes": 10, "refuses_sends": true },
            { "address": "c", "is_up": true, "storage": "synced", "available_bytes": 400 },
        ]))
        .unwrap();
        let full = json!({ "disk_free_bytes": 11, "is_disk_short": true, "refuses_sends": true });
        let filling = json!({ "disk_free_bytes": 410, "disk_seconds_left": 60 });
        let nodes = [full.clone(), full, filling].map(|vitals| Node {
            vitals: from_value(vitals).unwrap(),
            ..Node::default()
        });
        let found = of_shards(&shards, &nodes, WallTime::default());
        let found: Vec<_> = found.iter().map(|one| (one.code, &one.subject.shard)).collect();
        assert_eq!(json!(found), json!([["disk_full", "b"], ["disk_low", "c"]]));
    }

    #[test]
    fn vitals_call_only_a_shard_full_that_nobody_has_described() {
        let full = json!({ "disk_free_bytes": 0, "is_disk_short": true, "refuses_sends": true });
        let nodes = [Node {
            vitals: from_value(full).unwrap(),
            ..Node::default()
        }];
        for (grades, count) in [([0; 4], 0), ([u8::MAX; 4], 1)] {
            let row = json!({ "is_up": true, "storage": "synced", "available_bytes": 900, "grades": grades });
            let shard: Shard = from_value(row).unwrap();
            assert_eq!(of_shards(&[shard], &nodes, WallTime::default()).len(), count);
        }
    }
}
