//! Findings about a server's storage, memory and limits.

use crate::english::{duration, grouped, size};
use crate::findings::entry::Age;
use crate::findings::list::{Finding, FindingLevel, FindingSubject};
use crate::findings::numbers::{FindingLimit, Numbers};
use crate::findings::phrases::{amount, clause, loss};
use crate::findings::remedy::{command, plain};

declare_findings! {
    /// The disk is full within 12 hours, or an account is refused for lack of space
    DiskLow {
        code: "disk_low",
        rank: 180,
        runbook: "disk-full",
        condition: "An account's sends are rejected for lack of space. Or the disk will be full within 12 \
            hours at the rate of the last hour, and either the server's own data is growing or less than \
            three times the reserve is free.",
        sentence: |finding| disk_low(&finding.numbers),
        alert: Some("HoldfastDiskFullSoon"),
        remedy: |_| plain("top --sort bytes --count 1"),
    }

    /// Less than the reserve is free
    DiskFull {
        code: "disk_full",
        rank: 170,
        runbook: "disk-full",
        condition: "Less than the reserve is free, or a node's log waits for space. Critical if sends are \
            rejected.",
        sentence: |finding| Some(disk_full(finding.level).into()),
        alert: Some("HoldfastDiskShort"),
        remedy: |_| plain("top --sort bytes --count 1"),
    }

    /// Syncs take more than 100 ms, or a write hangs
    SlowDisk {
        code: "slow_disk",
        rank: 190,
        runbook: "slow-disk",
        condition: "Syncs took more than 100 ms on average in the last minute. On a node that has no \
            leader or is behind, the last five syncs count. Critical while a write hangs.",
        sentence: |finding| Some(slow_disk(&finding.numbers)),
        alert: Some("HoldfastSyncSlow"),
    }

    /// The node read message bodies with a wrong checksum within the last hour
    ContentsDamaged {
        code: "contents_damaged",
        rank: 90,
        runbook: "damaged-contents",
        condition: "A node read a damaged message body in the last hour.",
        sentence: |Finding { numbers, .. }| {
            Some(format!(
                "{} of message bodies failed the checksum in the last hour",
                amount(numbers.count, "read")?
            ))
        },
        alert: Some("HoldfastContentsDamaged"),
    }

    /// A repair or recovery within the last day may have lost acknowledged writes
    WritesLost {
        code: "writes_lost",
        rank: 780,
        runbook: "writes-lost",
        condition: "A repair or recovery in the last day may have lost acknowledged writes (`held`).",
        sentence: loss,
        age: Age::InSentence,
    }

    /// store.fsync is off, or the shard's settings can lose all its data
    WeakDurability {
        code: "weak_durability",
        rank: 730,
        runbook: "weak-durability",
        condition: "`store.fsync` is off, or a shard's settings can lose all its data (`held`).",
        sentence: |finding| Some(weak_durability(&finding.subject).into()),
        remedy: |finding| finding.subject.shard.as_ref().and(plain("redis status")),
    }

    /// No backup was reported within backup.expect_every
    BackupOverdue {
        code: "backup_overdue",
        rank: 390,
        runbook: "backup-overdue",
        condition: "No backup was reported within `backup.expect_every`.",
        sentence: |finding| Some(backup_overdue(&finding.numbers)),
        alert: Some("HoldfastBackupOverdue"),
    }

    /// The process uses three quarters of its memory limit
    MemoryLow {
        code: "memory_low",
        rank: 210,
        runbook: "memory-low",
        condition: "The process uses three quarters of its memory. Critical from seven eighths. Linux \
            only.",
        sentence: |Finding { numbers, .. }| {
            Some(format!("memory is low: {} of {} used", size(numbers.used?), size(numbers.max?)))
        },
        remedy: |_| plain("tenant list"),
    }

    /// The account uses 95 % of a limit
    AccountLimit {
        code: "account_limit",
        rank: 430,
        runbook: "hot-tenant",
        condition: "An account uses 95% of a quota, not counting its archives.",
        sentence: |finding| quota(&finding.numbers),
        alert: Some("HoldfastThrottled"),
        remedy: |finding| Some(show_account_or_list(finding)),
    }

    /// Requests are refused at a limit of the account, or by a shared resource of the node
    Throttled {
        code: "throttled",
        rank: 440,
        runbook: "hot-tenant",
        condition: "An account's quotas reject at least one request a second. If the finding has \
            `resource`, `option` and `client_option`, a shared resource of a node rejected requests in the \
            last minute.",
        sentence: |finding| throttled(&finding.numbers),
        alert: Some("HoldfastThrottled"),
        remedy: |finding| Some(show_account_or_list(finding)),
    }

    /// The node rejected requests or connections at a server limit within the last minute
    Overloaded {
        code: "overloaded",
        rank: 350,
        runbook: "hot-tenant",
        condition: "A node rejected requests or connections at a server limit in the last minute.",
        sentence: |Finding { numbers, .. }| {
            Some(format!("overloaded, {} rejected in the last minute", amount(numbers.count, "request")?))
        },
        alert: Some("HoldfastBackpressure"),
        remedy: |_| plain("top --count 1"),
    }

    /// More than 1% of the requests of the last 5 minutes failed with a server error
    ServerErrors {
        code: "server_errors",
        rank: 360,
        runbook: "errors",
        condition: "More than 1% of a node's requests in 5 minutes failed with 500 or 503, over more than \
            a minute.",
        sentence: |Finding { numbers, .. }| {
            Some(format!(
                "{} failed with a server error in the last 5 min",
                amount(numbers.count, "request")?
            ))
        },
        alert: Some("HoldfastErrors"),
    }

    /// The last scrape of the metrics left out queues
    QueuesUnwatched {
        code: "queues_unwatched",
        rank: 700,
        runbook: "queues-without-metrics",
        condition: "Every scrape of `/metrics` in the last 5 minutes left out queues.",
        sentence: |Finding { numbers, .. }| {
            Some(format!(
                "{} missing from the metrics; scrape /metrics?queues=N",
                amount(numbers.count, "queue")?
            ))
        },
        alert: Some("HoldfastQueuesUnwatched"),
        remedy: |_| plain("tenant list"),
    }

    /// A node or the queues could not be checked, so findings may be missing
    Incomplete {
        code: "incomplete",
        rank: 380,
        runbook: "incomplete-diagnosis",
        condition: "A node or the queues could not be checked.",
        sentence: |_| Some("did not answer every check, so findings may be missing".into()),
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

fn disk_full(level: FindingLevel) -> &'static str {
    if level == FindingLevel::Critical {
        "storage is full, and sends are rejected"
    } else {
        "the disk is full; the other nodes still accept sends"
    }
}

fn slow_disk(numbers: &Numbers) -> String {
    match numbers.sync_millis {
        Some(millis) => format!("slow writes, {millis:.0} ms on average"),
        None => "a write has been stalled for 3 s or more; check the disk".into(),
    }
}

const fn weak_durability(subject: &FindingSubject) -> &'static str {
    if subject.shard.is_some() {
        "Redis may lose all data; check appendonly and maxmemory-policy"
    } else {
        "store.fsync is off: a power failure can lose accepted messages"
    }
}

fn backup_overdue(numbers: &Numbers) -> String {
    match numbers.backup_age_seconds {
        Some(last) => format!("a backup is overdue: the last one was {} ago", duration(last)),
        None => "a backup is overdue: none has been reported".to_owned(),
    }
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

fn throttled(numbers: &Numbers) -> Option<String> {
    let Some(resource) = &numbers.resource else {
        return Some(format!(
            "{} per second throttled",
            amount(numbers.count, "request")?
        ));
    };
    Some(format!(
        "{} throttled in the last minute by the limit on {resource}{}{}",
        amount(numbers.refusals, "request")?,
        clause("; raise ", numbers.option.as_ref()),
        clause("; for one client, raise ", numbers.client_option.as_ref())
    ))
}

/// Returns the command that shows a managed account, or else lists all accounts.
fn show_account_or_list(finding: &Finding) -> String {
    match finding.subject.tenant.as_deref() {
        Some(name) => command("tenant show", &[name], None),
        None => command("tenant list", &[], None),
    }
}
