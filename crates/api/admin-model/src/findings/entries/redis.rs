//! Findings about a deployment over Redis.

use crate::english::{duration, grouped};
use crate::findings::list::Finding;
use crate::findings::numbers::Numbers;
use crate::findings::phrases::{amount, clause};
use crate::findings::remedy::plain;

declare_findings! {
    /// The instance cannot use Redis
    RedisDown {
        code: "redis_down",
        rank: 50,
        runbook: "redis",
        condition: "An instance cannot use Redis.",
        sentence: |_| Some("cannot use Redis; do not restart this instance".into()),
        alert: Some("HoldfastRedisDown"),
        remedy: |_| plain("redis status"),
    }

    /// The shard lost its last replica within the last day
    NoReplica {
        code: "no_replica",
        rank: 110,
        runbook: "redis",
        condition: "A shard lost its last replica in the last day. A replica that has never connected does \
            not count. See [No replica](../operations/runbooks.md#no-replica).",
        sentence: |_| Some("lost its last replica, so a failover can lose writes".into()),
        alert: Some("HoldfastRedisNoReplica"),
        remedy: |_| plain("redis status"),
    }

    /// The instance had entries that Redis lost, and another owner went on without them
    EntriesDropped {
        code: "entries_dropped",
        rank: 80,
        runbook: "entries-dropped",
        condition: "An instance had entries that Redis lost, and another owner went on without them.",
        sentence: |Finding { numbers, .. }| {
            Some(format!(
                "Redis lost {} of its log entries, which may have been acknowledged{}",
                grouped(numbers.count?),
                clause("; see ", numbers.file.as_ref())
            ))
        },
        alert: Some("HoldfastRedisEntriesDropped"),
    }

    /// Writes are acknowledged by fewer than a majority of the shard's copies
    NoMajority {
        code: "no_majority",
        rank: 100,
        runbook: "no-majority",
        condition: "Writes are acknowledged by fewer than a majority of a shard's copies.",
        sentence: |_| Some("writes are acknowledged by fewer than a majority of its copies".into()),
        alert: Some("HoldfastRedisNoMajority"),
        remedy: |_| plain("redis status"),
    }

    /// Nothing can confirm the shard's primary, so a network split can lose writes
    NoWitnesses {
        code: "no_witnesses",
        rank: 120,
        runbook: "no-majority",
        condition: "No Sentinel or Redis Cluster can confirm a shard's primary.",
        sentence: |_| {
            let text = "no Sentinel or Cluster can confirm its primary, so a network split can lose writes";
            Some(text.into())
        },
        remedy: |_| plain("redis status"),
    }

    /// redis.replicas is too low for a majority of the shard's copies
    ReplicasBelowMajority {
        code: "replicas_below_majority",
        rank: 130,
        runbook: "no-majority",
        condition: "`redis.replicas` is too low for the number of replicas.",
        sentence: |_| Some("redis.replicas is below a majority, so a network split can lose writes".into()),
        remedy: |_| plain("redis status"),
    }

    /// The partition has a second copy of the account, which is not served
    SecondCopy {
        code: "second_copy",
        rank: 140,
        runbook: "stray-data",
        condition: "An account also has data in a partition that does not serve it.",
        sentence: |Finding { subject, .. }| {
            Some(format!("has a second copy in partition {}, which is not served", subject.partition?))
        },
        alert: Some("HoldfastSecondCopy"),
        remedy: |_| plain("partition list"),
    }

    /// Redis has logs that belong to no partition
    OrphanLog {
        code: "orphan_log",
        rank: 150,
        runbook: "stray-data",
        condition: "Redis has a log that belongs to no partition.",
        sentence: |Finding { numbers, .. }| {
            Some(format!(
                "Redis has {} whose accounts are not served (tags: {})",
                amount(numbers.count, "orphaned log")?,
                tags(numbers)
            ))
        },
        alert: Some("HoldfastRedisOrphanLog"),
        remedy: |_| plain("partition list"),
    }

    /// The accounts of the partition are not served
    PartitionUnavailable {
        code: "partition_unavailable",
        rank: 60,
        runbook: "partition-unavailable",
        condition: "One of several partitions cannot be served.",
        sentence: |_| Some("unavailable, so its accounts' requests are rejected".into()),
        alert: Some("HoldfastPartitionUnavailable"),
        remedy: |_| plain("partition list"),
    }

    /// The clock of the instance or shard is more than 3 s from the date of the deployment
    ClockSkew {
        code: "clock_skew",
        rank: 160,
        runbook: "clock-skew",
        condition: "The clock of an instance or a shard is more than 3 seconds from the deployment's date.",
        sentence: |finding| Some(clock(finding.numbers.ahead_seconds?)),
        alert: Some("HoldfastClockWrong"),
    }
}

fn tags(numbers: &Numbers) -> String {
    numbers
        .tags
        .iter()
        .flatten()
        .map(u32::to_string)
        .collect::<Vec<_>>()
        .join(", ")
}

fn clock(ahead_seconds: i64) -> String {
    let side = if ahead_seconds > 0 { "ahead of" } else { "behind" };
    format!(
        "its clock is {} {side} the rest of the deployment",
        duration(ahead_seconds.unsigned_abs())
    )
}
