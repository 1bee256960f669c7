//! Findings about a server's storage, memory and limits.

use crate::english::{duration, grouped, size};
use crate::findings::entry::Age;
use crate::findings::list::{Finding, FindingLevel};
use crate::findings::numbers::{FindingLimit, Numbers};
use crate::findings::phrases::{Sentence, amount, clause, loss, variant};
use crate::findings::remedy::{command, plain};

declare_findings! {
    /// An account's sends are rejected for lack of space. Or the disk will be full within 12 hours at the
    /// rate of the last hour, and either the server's own data is growing or less than three times the
    /// reserve is free.
    DiskLow: "disk_low", rank 180, runbook "disk-full" {
        sentence: |numbers| disk_low(numbers)?,
        remedy: |_| plain("top --sort bytes --count 1"),
        alert: "HoldfastDiskFullSoon",
    }

    /// Less than the reserve is free, or a node's log waits for space. Critical if sends are rejected.
    DiskFull: "disk_full", rank 170, runbook "disk-full" {
        sentence: |_, finding| if finding.level == FindingLevel::Critical {
            "storage is full, and sends are rejected"
        } else {
            "the disk is full; the other nodes still accept sends"
        },
        remedy: |_| plain("top --sort bytes --count 1"),
        alert: "HoldfastDiskShort",
    }

    /// Syncs took more than 100 ms on average in the last minute. On a node that has no leader or is behind,
    /// the last five syncs count. Critical while a write hangs.
    SlowDisk: "slow_disk", rank 190, runbook "slow-disk" {
        sentence: |numbers| match numbers.sync_millis {
            Some(millis) => format!("slow writes, {millis:.0} ms on average"),
            None => "a write has been stalled for 3 s or more; check the disk".to_owned(),
        },
        alert: "HoldfastSyncSlow",
    }

    /// A node read a damaged message body in the last hour.
    ContentsDamaged: "contents_damaged", rank 90, runbook "damaged-contents" {
        sentence: |numbers| format!(
            "{} of message bodies failed the checksum in the last hour",
            amount(numbers.count, "read")?
        ),
        alert: "HoldfastContentsDamaged",
    }

    /// A repair or recovery in the last day may have lost acknowledged writes (`held`).
    WritesLost: "writes_lost", rank 780, runbook "writes-lost" {
        sentence: |_, finding| loss(finding)?,
        age: Age::InSentence,
        check: "durability",
    }

    /// `store.fsync` is off, or a shard's settings can lose all its data (`held`).
    WeakDurability: "weak_durability", rank 730, runbook "weak-durability" {
        sentence: |_, finding| match finding.subject.shard {
            Some(_) => variant("shard", "Redis may lose all data; check appendonly and maxmemory-policy"),
            None => "store.fsync is off: a power failure can lose accepted messages".into(),
        },
        remedy: |finding| finding.subject.shard.as_ref().and(plain("redis status")),
        check: "durability",
    }

    /// No backup was reported within `backup.expect_every`.
    BackupOverdue: "backup_overdue", rank 390, runbook "backup-overdue" {
        sentence: |numbers| match numbers.backup_age_seconds {
            Some(last) => format!("a backup is overdue: the last one was {} ago", duration(last)),
            None => "a backup is overdue: none has been reported".to_owned(),
        },
        alert: "HoldfastBackupOverdue",
        check: "backups",
    }

    /// The process uses three quarters of its memory. Critical from seven eighths. Linux only.
    MemoryLow: "memory_low", rank 210, runbook "memory-low" {
        sentence: |numbers| format!("memory is low: {} of {} used", size(numbers.used?), size(numbers.max?)),
        remedy: |_| plain("tenant list"),
    }

    /// An account uses 95% of a quota, not counting its archives.
    AccountLimit: "account_limit", rank 430, runbook "hot-tenant" {
        sentence: |numbers| quota(numbers)?,
        remedy: show_account_or_list,
        alert: "HoldfastThrottled",
    }

    /// An account's quotas reject at least one request a second. If the finding has `resource`, `option` and
    /// `client_option`, a shared resource of a node rejected requests in the last minute.
    Throttled: "throttled", rank 440, runbook "hot-tenant" {
        sentence: |numbers| throttled(numbers)?,
        remedy: show_account_or_list,
        alert: "HoldfastThrottled",
    }

    /// A node rejected requests or connections at a server limit in the last minute.
    Overloaded: "overloaded", rank 350, runbook "hot-tenant" {
        sentence: |numbers| format!(
            "overloaded, {} rejected in the last minute",
            amount(numbers.count, "request")?
        ),
        remedy: |_| plain("top --count 1"),
        alert: "HoldfastBackpressure",
    }

    /// More than 1% of a node's requests in 5 minutes failed with 500 or 503, over more than a minute.
    ServerErrors: "server_errors", rank 360, runbook "errors" {
        sentence: |numbers| format!(
            "{} failed with a server error in the last 5 min",
            amount(numbers.count, "request")?
        ),
        alert: "HoldfastErrors",
    }

    /// Every scrape of `/metrics` in the last 5 minutes left out queues.
    QueuesUnwatched: "queues_unwatched", rank 700, runbook "queues-without-metrics" {
        sentence: |numbers| format!(
            "{} missing from the metrics; scrape /metrics?queues=N",
            amount(numbers.count, "queue")?
        ),
        remedy: |_| plain("tenant list"),
        alert: "HoldfastQueuesUnwatched",
    }

    /// A node or the queues could not be checked.
    Incomplete: "incomplete", rank 380, runbook "incomplete-diagnosis" {
        sentence: |_| "did not answer every check, so findings may be missing",
        check: "findings",
    }
}

fn disk_low(numbers: &Numbers) -> Option<String> {
    let outlook = match numbers.seconds_left {
        Some(left) => format!("full in {} at this rate", duration(left)),
        None => "and an account's sends are rejected".to_owned(),
    };
    Some(format!(
        "storage is low: {} free, {outlook}",
        size(numbers.free_bytes?)
    ))
}

fn quota(numbers: &Numbers) -> Option<String> {
    let (unit, option, shown): (_, _, fn(u64) -> String) = match numbers.limit? {
        FindingLimit::Queues => (" queues", "--max-queues", grouped),
        FindingLimit::Messages => (" messages", "--max-messages", grouped),
        FindingLimit::InFlight => (" messages in flight", "--max-in-flight", grouped),
        FindingLimit::Bytes => ("", "--max-bytes", size),
        FindingLimit::Other => return None,
    };

    let used = shown(numbers.used?);
    let max = shown(numbers.max?);
    Some(format!(
        "using {used} of {max}{unit}; tenant set-quota {option} raises the limit"
    ))
}

fn throttled(numbers: &Numbers) -> Option<Sentence> {
    let Some(resource) = &numbers.resource else {
        return Some(format!("{} per second throttled", amount(numbers.count, "request")?).into());
    };

    let text = format!(
        "{} throttled in the last minute by the limit on {resource}{}{}",
        amount(numbers.refusals, "request")?,
        clause("; raise ", numbers.option.as_ref()),
        clause("; for one client, raise ", numbers.client_option.as_ref())
    );
    Some(variant("resource", text))
}

/// Returns the command that shows a managed account, or else lists all accounts.
fn show_account_or_list(finding: &Finding) -> Option<String> {
    match finding.subject.tenant.as_deref() {
        Some(name) => Some(command("tenant show", &[name], None)),
        None => plain("tenant list"),
    }
}
