//! Findings about a deployment over Redis.

use crate::english::{duration, grouped};
use crate::findings::phrases::{amount, clause};
use crate::findings::remedy::plain;

declare_findings! {
    /// An instance cannot use Redis.
    RedisDown: "redis_down", rank 50, runbook "redis" {
        sentence: |_| "cannot use Redis; do not restart this instance",
        remedy: |_| plain("redis status"),
        alert: "HoldfastRedisDown",
    }

    /// A shard lost its last replica in the last day. A replica that has never connected does not count. See
    /// [No replica](../operations/runbooks.md#no-replica).
    NoReplica: "no_replica", rank 110, runbook "redis" {
        sentence: |_| "lost its last replica, so a failover can lose writes",
        remedy: |_| plain("redis status"),
        alert: "HoldfastRedisNoReplica",
    }

    /// An instance had entries that Redis lost, and another owner went on without them.
    EntriesDropped: "entries_dropped", rank 80, runbook "entries-dropped" {
        sentence: |numbers| format!(
            "Redis lost {} of its log entries, which may have been acknowledged{}",
            grouped(numbers.count?),
            clause("; see ", numbers.file.as_ref())
        ),
        alert: "HoldfastRedisEntriesDropped",
        check: "durability",
    }

    /// Writes are acknowledged by fewer than a majority of a shard's copies.
    NoMajority: "no_majority", rank 100, runbook "no-majority" {
        sentence: |_| "writes are acknowledged by fewer than a majority of its copies",
        remedy: |_| plain("redis status"),
        alert: "HoldfastRedisNoMajority",
    }

    /// No Sentinel or Redis Cluster can confirm a shard's primary.
    NoWitnesses: "no_witnesses", rank 120, runbook "no-majority" {
        sentence: |_| "no Sentinel or Cluster can confirm its primary, so a network split can lose writes",
        remedy: |_| plain("redis status"),
    }

    /// `redis.replicas` is too low for the number of replicas.
    ReplicasBelowMajority: "replicas_below_majority", rank 130, runbook "no-majority" {
        sentence: |_| "redis.replicas is below a majority, so a network split can lose writes",
        remedy: |_| plain("redis status"),
    }

    /// An account also has data in a partition that does not serve it.
    SecondCopy: "second_copy", rank 140, runbook "stray-data" {
        sentence: |_, finding| format!(
            "has a second copy in partition {}, which is not served",
            finding.subject.partition?
        ),
        remedy: |_| plain("partition list"),
        alert: "HoldfastSecondCopy",
        check: "partitions",
    }

    /// Redis has a log that belongs to no partition.
    OrphanLog: "orphan_log", rank 150, runbook "stray-data" {
        sentence: |numbers| format!(
            "Redis has {} whose accounts are not served (tags: {})",
            amount(numbers.count, "orphaned log")?,
            numbers.tags.iter().flatten().map(u32::to_string).collect::<Vec<_>>().join(", ")
        ),
        remedy: |_| plain("partition list"),
        alert: "HoldfastRedisOrphanLog",
        check: "partitions",
    }

    /// One of several partitions cannot be served.
    PartitionUnavailable: "partition_unavailable", rank 60, runbook "partition-unavailable" {
        sentence: |_| "unavailable, so its accounts' requests are rejected",
        remedy: |_| plain("partition list"),
        alert: "HoldfastPartitionUnavailable",
        check: "partitions",
    }

    /// The clock of an instance or a shard is more than 3 seconds from the deployment's date.
    ClockSkew: "clock_skew", rank 160, runbook "clock-skew" {
        sentence: |numbers| format!(
            "its clock is {} {} the rest of the deployment",
            duration(numbers.ahead_seconds?.unsigned_abs()),
            if numbers.ahead_seconds? > 0 { "ahead of" } else { "behind" }
        ),
        alert: "HoldfastClockWrong",
        check: "clock",
    }
}
