//! Formats each finding as an English sentence.

use admin_model::findings::{
    Finding, FindingCode as Code, FindingLevel, FindingLimit, FindingSubject, LinkFault, Numbers,
    WebhookCause, seal_keys_text,
};

use crate::display::output::{counted, name_list};
use crate::display::quantity::{grouped, size};
use crate::display::terminal::escape;
use crate::display::time::duration;

/// Formats a finding's subject and problem as one line.
pub(super) fn sentence(finding: &Finding) -> String {
    let others = match finding.total {
        0 | 1 => String::new(),
        total => format!(" (and {} more like it)", grouped(total - 1)),
    };
    // A newer server may send an unknown code, or different details for a known code.
    let problem = problem(finding).unwrap_or_else(|| finding.code.replace('_', " "));
    escape(&format!("{}: {problem}{others}", subject(&finding.subject))).into_owned()
}

fn stalled(numbers: &Numbers, age: &str) -> Option<String> {
    let waiting = amount(numbers.visible, "message")?;
    if let Some(seconds) = numbers.behind_seconds {
        return Some(format!(
            "{} behind, {waiting} waiting; add consumers",
            duration(seconds)
        ));
    }
    if let Some(count) = numbers.count {
        let jobs = if count == 1 { "job keeps" } else { "jobs keep" };
        return Some(format!(
            "{} {jobs} snoozing; none has finished for {age}",
            grouped(count)
        ));
    }

    let worker = numbers
        .worker
        .as_ref()
        .map_or("a worker".to_owned(), |name| format!("worker {name}"));
    let holder = match &numbers.jobs[..] {
        [] => String::new(),
        jobs => format!("; {worker} holds {}", jobs.join(", ")),
    };
    Some(format!(
        "nothing has finished for {age}, {waiting} waiting{holder}; if handlers hang, give them a timeout"
    ))
}

fn subject(subject: &FindingSubject) -> String {
    match subject.account_name() {
        Some(account) if let Some(topic) = &subject.topic => format!("topic {topic} of account {account}"),
        Some(account) if let Some(queue) = &subject.queue => format!("queue {queue} of account {account}"),
        Some(account) => format!("account {account}"),
        None if let Some(shard) = &subject.shard => format!("shard {shard}"),
        None if let Some(node) = &subject.node => format!("node {node}"),
        None if let Some(partition) = subject.partition => format!("partition {partition}"),
        None => "server".to_owned(),
    }
}

/// Describes the problem, or returns `None` if the code is unknown or a detail is missing. The match has no wildcard,
/// so a new code does not compile without a sentence.
#[rustfmt::skip]
fn problem(finding: &Finding) -> Option<String> {
    let Finding { numbers, subject, level, .. } = finding;
    let count = |noun| amount(numbers.count, noun);
    let visible = amount(numbers.visible, "message");
    let age = duration(finding.age_seconds);
    let expiry = clause("; the first expires in ", numbers.first_expires_in_seconds.map(duration));

    Some(match finding.known_code() {
        Code::Paused => format!("paused, {} waiting", visible?),
        Code::Unread => format!("no consumers, {} waiting{expiry}", visible?),
        Code::Undeleted => "messages are being received but not deleted".into(),
        Code::Stalled => stalled(numbers, &age)?,
        Code::Growing => format!("backlog growing by {}/min, {} waiting", grouped(numbers.per_minute?), visible?),
        Code::Expiring => format!("the oldest message expires in {}", duration(numbers.first_expires_in_seconds?)),
        Code::GroupBlocked => format!("group{} blocked for {age}, {} waiting{}", clause(" ", numbers.group.as_ref()), count("message")?, blocking_head(numbers)),
        Code::Retrying | Code::Unsupported | Code::CrashLoop | Code::Quarantine | Code::BlockedSubmissions | Code::PathChanged | Code::ScheduleRefused | Code::JobsForgotten => problem_of_jobs(finding)?,
        Code::NewDeadLetters => format!("{}{} in the last 10 min{}{expiry}", count("new dead letter")?, clause(" from ", numbers.source.as_ref()), clause(", ", numbers.visible.map(|all| grouped(all) + " waiting in total"))),
        Code::DeadLetters => format!("{}{expiry}", count("dead letter")?),
        Code::MissingQueue | Code::SubscriptionBlocked => blocked_subscription(finding)?,
        Code::DeliveriesDropped => dropped_deliveries(finding)?,
        Code::RestorePaused => format!("a restore has paused {} of its webhooks and schedules; resume them unless this is a trial", grouped(numbers.count?)),
        Code::ReplayStopped => stopped_replay(finding)?,
        Code::ArchiveTrimmed => trimmed_archive(numbers)?,
        Code::WebhookFailing => failing_webhook(numbers)?,
        Code::WebhookLocked => locked_webhooks(numbers)?,
        Code::PublicUrlMissing => "its envelopes may name a single node; set server.public_url to an address that outlasts any node".into(),
        Code::MessagesExpired | Code::ContentsLost | Code::MessagesRemoved | Code::RunsSkipped | Code::WritesLost => loss(numbers, &age)?,
        Code::AccountSuspended => "suspended, so all its requests are rejected".into(),
        Code::AccountLimit => quota(numbers)?,
        Code::Throttled => throttled(numbers)?,
        Code::Overloaded => format!("overloaded, {} rejected in the last minute", count("request")?),
        Code::ServerErrors => format!("{} failed with a server error in the last 5 min", count("request")?),
        Code::ExpiredSignatures => format!("{} rejected in the last minute: client and server clocks differ", count("request")?),
        Code::DiskFull => disk_full(*level).into(),
        Code::DiskLow => disk_low(numbers)?,
        Code::SlowDisk => slow_disk(numbers),
        Code::ContentsDamaged => format!("{} of message bodies failed the checksum in the last hour", count("read")?),
        Code::MemoryLow => format!("memory is low: {} of {} used", size(numbers.used?), size(numbers.max?)),
        Code::NoLeader => "no leader, so requests are rejected".into(),
        Code::FrequentElections => format!("{} in the last 15 min", count("leader election")?),
        Code::NodeDown => node_down(*level, numbers),
        Code::SlowLink => format!("round trips to a majority take {:.0} ms, so it cannot lead; raise {}", numbers.round_trip_millis?, numbers.option.as_ref()?),
        Code::LastGoodCopy | Code::TwoClusters | Code::NodeIsClone | Code::CloneRefused | Code::NodeRemoved | Code::NoVote => problem_of_members(finding)?,
        Code::EncryptionLapsed => "store.encryption is not seal, unlike on other nodes, so messages are stored unencrypted when it leads".into(),
        Code::NodeBehind => "catching up".into(),
        Code::Incomplete => "did not answer every check, so findings may be missing".into(),
        Code::QueuesUnwatched => format!("{} missing from the metrics; scrape /metrics?queues=N", count("queue")?),
        Code::BackupOverdue => backup_overdue(numbers),
        Code::SealKey => format!("lacks a seal key that is in use{}", clause("; it needs ", (!numbers.seal_keys.is_empty()).then(|| seal_keys_text(&numbers.seal_keys)))),
        Code::KeysRejected => format!("rejects {} that it cannot read; restart it with the original HOLDFAST_SEAL_KEY", count("access key")?),
        Code::KeyExpiring | Code::KeyExpired => credential("access key", numbers)?,
        Code::TokenExpiring | Code::TokenExpired => credential("the token of operator", numbers)?,
        Code::SessionsRefused => "its seal key differs from another node's, so role sessions do not work on every node".into(),
        Code::IssuerMissing => format!("is not configured for issuer {}, which is named by {}", numbers.issuer.as_ref()?, dependents(numbers)),
        Code::IssuerFailing => issuer_failing(numbers)?,
        Code::KeysUnencrypted => format!("{} stored unencrypted", count("access key")?),
        Code::Certificate => certificate(numbers),
        Code::LinksInsecure => "traffic between nodes is neither authenticated nor encrypted; set cluster.secret".into(),
        Code::WeakDurability => weak_durability(subject).into(),
        Code::PartitionUnavailable => "unavailable, so its accounts' requests are rejected".into(),
        Code::RedisDown => "cannot use Redis; do not restart this instance".into(),
        Code::EntriesDropped => format!("Redis lost {} of its log entries, which may have been acknowledged{}", grouped(numbers.count?), clause("; see ", numbers.file.as_ref())),
        Code::NoMajority | Code::NoReplica | Code::NoWitnesses | Code::ReplicasBelowMajority => problem_of_copies(finding.known_code())?.into(),
        Code::SecondCopy => format!("has a second copy in partition {}, which is not served", subject.partition?),
        Code::OrphanLog => format!("Redis has {} whose accounts are not served (tags: {})", count("orphaned log")?, tags(numbers)),
        Code::ClockSkew => clock(numbers.ahead_seconds?),
        Code::Unknown => return None,
    })
}

#[rustfmt::skip]
#[expect(clippy::wildcard_enum_match_arm, reason = "`problem` lists every code")]
const fn problem_of_copies(code: Code) -> Option<&'static str> {
    Some(match code {
        Code::NoMajority => "writes are acknowledged by fewer than a majority of its copies",
        Code::NoReplica => "lost its last replica, so a failover can lose writes",
        Code::NoWitnesses => "no Sentinel or Cluster can confirm its primary, so a network split can lose writes",
        Code::ReplicasBelowMajority => "redis.replicas is below a majority, so a network split can lose writes",
        _ => return None,
    })
}

#[rustfmt::skip]
#[expect(clippy::wildcard_enum_match_arm, reason = "`problem` lists every code")]
fn problem_of_members(finding: &Finding) -> Option<String> {
    let Finding { numbers, subject, .. } = finding;
    Some(match finding.known_code() {
        Code::LastGoodCopy => "halted with acknowledged messages that the other nodes have lost; keep its data directory, and never start it empty".into(),
        Code::TwoClusters => format!("two clusters serve at the same seeds, and {} belongs to the other one; stop one of them", numbers.peer.as_ref()?),
        Code::NodeIsClone => format!("refused by its cluster: it is a copy of the member at {}, or has moved from there", numbers.peer.as_ref()?),
        Code::CloneRefused => format!("refuses a copy of a member, which advertises {}; find and stop that copy", numbers.peer.as_ref()?),
        Code::NodeRemoved => "was removed from its cluster; stop it, or start it with an empty data directory to join again".into(),
        Code::NoVote => format!("{}has no vote, so the cluster tolerates fewer failures", if subject.node.is_none() { "a node is missing or " } else { "" }),
        _ => return None,
    })
}

#[rustfmt::skip]
#[expect(clippy::wildcard_enum_match_arm, reason = "`problem` lists every code")]
fn problem_of_jobs(finding: &Finding) -> Option<String> {
    let numbers = &finding.numbers;
    let count = |noun| amount(numbers.count, noun);
    Some(match finding.known_code() {
        Code::Retrying => retrying(numbers)?,
        Code::Unsupported => unsupported(numbers)?,
        Code::CrashLoop => format!("workers are crashing or hanging{}: {} expired", clause(" on jobs of kind ", numbers.kind.as_ref()), count("lease")?),
        Code::Quarantine => format!("{} in quarantine{}", count("job")?, clause(" after ", numbers.error_code.as_ref())),
        Code::BlockedSubmissions => format!("{} skipped: a quarantined job holds the unique key", count("submission")?),
        Code::PathChanged => format!("workflows left their recorded path {}: a deploy has renamed or replaced a step or a wait", count("time")?),
        Code::ScheduleRefused => "a schedule cannot submit its job; `holdfast schedule list` shows which and why".into(),
        Code::JobsForgotten => format!("finished jobs are forgotten after {}, so a later duplicate runs again; raise jobs.memory_bytes", duration(numbers.remembered_seconds?)),
        _ => return None,
    })
}

fn blocking_head(numbers: &Numbers) -> String {
    let code = numbers.error_code.as_ref();
    if numbers.job_state.as_deref() == Some("quarantined") {
        return format!("; its first job is quarantined{}", clause(" after ", code));
    }
    match amount(numbers.failures, "time") {
        Some(times) => format!("; its first message has failed {times}{}", clause(" with ", code)),
        None => String::new(),
    }
}

fn retrying(numbers: &Numbers) -> Option<String> {
    let verb = if numbers.count == Some(1) { "is" } else { "are" };
    let kind = numbers
        .kind
        .as_ref()
        .map_or_else(String::new, |kind| format!(" (kind {kind})"));
    let cause = clause(" after ", numbers.error_code.as_ref());
    Some(format!(
        "{} {verb} retrying{cause}{kind}",
        amount(numbers.count, "job")?
    ))
}

fn unsupported(numbers: &Numbers) -> Option<String> {
    let kind = numbers.kind.as_deref().unwrap_or("jobs without a kind");
    Some(format!(
        "no worker supports {kind}: {} waiting",
        amount(numbers.count, "job")?
    ))
}

fn deliveries(count: u64) -> String {
    let noun = if count == 1 { "delivery" } else { "deliveries" };
    format!("{} {noun}", grouped(count))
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

fn node_down(level: FindingLevel, numbers: &Numbers) -> String {
    if level == FindingLevel::Held {
        return "drained, not serving requests".into();
    }
    let fault = clause(": ", numbers.link_fault.map(LinkFault::words));
    format!("not serving requests{fault}")
}

fn amount(number: Option<u64>, noun: &str) -> Option<String> {
    Some(counted(grouped(number?), noun))
}

fn clause(lead: &str, value: Option<impl AsRef<str>>) -> String {
    value.map_or_else(String::new, |value| [lead, value.as_ref()].concat())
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

fn backup_overdue(numbers: &Numbers) -> String {
    match numbers.backup_age_seconds {
        Some(last) => format!("a backup is overdue: the last one was {} ago", duration(last)),
        None => "a backup is overdue: none has been reported".to_owned(),
    }
}

fn issuer_failing(numbers: &Numbers) -> Option<String> {
    let effect = match numbers.count? {
        0 => "so it refuses its tokens",
        _ => "and still uses the last ones",
    };
    let issuer = numbers.issuer.as_ref()?;
    Some(format!("cannot fetch the keys of issuer {issuer}, {effect}"))
}

fn dependents(numbers: &Numbers) -> String {
    let kinds = [(numbers.roles, "role"), (numbers.operators, "operator")].into_iter();
    let amounts = kinds.filter_map(|(count, noun)| amount(count.filter(|count| *count > 0), noun));
    amounts.collect::<Vec<_>>().join(" and ")
}

fn obstacle(numbers: &Numbers) -> Option<&str> {
    Some(match numbers.loss.as_deref()? {
        "delivery_denied" => "denied by its policy",
        "delivery_no_queue" => "the queue does not exist",
        "delivery_invalid" => "the queue does not accept this kind of message",
        "webhook_failed" => "the webhook failed every retry",
        other => other,
    })
}

fn loss(numbers: &Numbers, age: &str) -> Option<String> {
    let writes = |event| Some(format!("{event} {age} ago; acknowledged writes may be missing"));

    let (noun, fate) = match numbers.loss.as_deref()? {
        "expired" => ("message", "expired"),
        "content_lost" => ("message", "lost to damaged storage"),
        "purged" => ("message", "purged"),
        "queue_deleted" => ("message", "deleted with the queue"),
        "unsubscribed" => ("message", "deleted with a webhook subscription"),
        "deleted" => ("message", "deleted by an operator"),
        "job_cancelled" => ("job", "cancelled"),
        "job_discarded" => ("job", "discarded"),
        "inbox_unread" => ("message", "left unread by ended jobs"),
        "tick_missed" => ("scheduled run", "missed"),
        "tick_overlap" => ("overlapping run", "skipped"),
        "schedule_deleted" => return deleted_schedules(numbers, age),
        "log_repaired" => return writes("a repair truncated the log"),
        "cluster_recovered" => return writes("the cluster was recovered from one node"),
        "redis_loss_accepted" => return writes("data loss in Redis was accepted"),
        _ => return None,
    };

    Some(format!("{} {fate} {age} ago", amount(numbers.count, noun)?))
}

fn deleted_schedules(numbers: &Numbers, age: &str) -> Option<String> {
    let schedules = amount(numbers.count, "schedule")?;
    let names = if numbers.schedules.is_empty() {
        String::new()
    } else {
        format!(" ({})", name_list(&numbers.schedules, numbers.count?))
    };
    Some(format!(
        "{schedules}{names} deleted with the queue {age} ago; to resume the runs, set the schedules again or restore the queue"
    ))
}

const fn weak_durability(subject: &FindingSubject) -> &'static str {
    if subject.shard.is_some() {
        "Redis may lose all data; check appendonly and maxmemory-policy"
    } else {
        "store.fsync is off: a power failure can lose accepted messages"
    }
}

fn blocked_subscription(finding: &Finding) -> Option<String> {
    let to = clause(" to ", finding.subject.queue.as_ref());
    Some(format!("cannot deliver{to}: {}", obstacle(&finding.numbers)?))
}

fn dropped_deliveries(Finding { subject, numbers, .. }: &Finding) -> Option<String> {
    let to = clause(" to ", subject.queue.as_ref());
    Some(format!(
        "{}{to} dropped: {}",
        deliveries(numbers.count?),
        obstacle(numbers)?
    ))
}

fn stopped_replay(Finding { subject, numbers, .. }: &Finding) -> Option<String> {
    let subscriber = subject.queue.as_deref().unwrap_or("a webhook");
    Some(match &numbers.paused_since {
        Some(end) => format!(
            "{subscriber} gets no new messages after the EndingPoint of its replay; to resume it, replay from {end}"
        ),
        None => format!(
            "the replay to {subscriber} failed: {}",
            numbers.last_error.as_ref()?
        ),
    })
}

fn trimmed_archive(numbers: &Numbers) -> Option<String> {
    Some(format!(
        "the archive reaches back {} instead of {}, for lack of quota, memory or disk space",
        duration(numbers.archived_seconds?),
        duration(numbers.retention_seconds?)
    ))
}

fn locked_webhooks(numbers: &Numbers) -> Option<String> {
    let webhooks = counted(numbers.count?, "webhook");
    let keys = seal_keys_text(&numbers.seal_keys);
    Some(format!(
        "{webhooks} cannot be called without {keys}; the messages are kept"
    ))
}

fn failing_webhook(numbers: &Numbers) -> Option<String> {
    let requests = counted(numbers.count?, "webhook request");
    let url = clause(" to ", numbers.url.as_ref());
    let reason = numbers.last_error.as_deref().unwrap_or(webhook(numbers.cause?));
    let waiting = numbers
        .waiting
        .map(|messages| format!("{} waiting", counted(messages, "message")));

    Some(format!(
        "{requests}{url} failed: {reason}{}",
        clause("; ", waiting)
    ))
}

const fn webhook(cause: WebhookCause) -> &'static str {
    match cause {
        WebhookCause::Rejected => "the endpoint returns an error",
        WebhookCause::Timeout => "the endpoint times out",
        WebhookCause::Blocked => "the address is not public; see topics.webhook_allow",
        WebhookCause::Failed => "the endpoint is unreachable",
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

fn certificate(numbers: &Numbers) -> String {
    let setting = clause(" in ", numbers.option.as_ref());
    match numbers.seconds_left {
        Some(0) => format!("the certificate{setting} has expired"),
        Some(seconds) => format!("the certificate{setting} expires in {}", duration(seconds)),
        None => format!("the new certificate{setting} is unusable, so the previous one is still served"),
    }
}

fn credential(kind: &str, numbers: &Numbers) -> Option<String> {
    let credential = numbers.credential.as_ref()?;
    let label = credential.label.as_ref().map(|label| format!("({label})"));
    let state = match numbers.seconds_left? {
        0 => "has expired, so its requests are rejected".to_owned(),
        seconds => format!("is in use and expires in {}", duration(seconds)),
    };
    let next = clause("; switch its clients to ", credential.replaced_by.as_ref());

    Some(format!(
        "{kind} {}{} {state}{next}",
        credential.name,
        clause(" ", label)
    ))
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_sentence_names_the_subject_and_leaves_out_what_is_unknown() {
        let queue = json!({ "account": "200000000001", "tenant": "shop", "queue": "invoices" });
        for (finding, expected) in [
            (
                json!({ "code": "unread", "subject": queue, "visible": 18_402, "first_expires_in_seconds": 6_358, "total": 1 }),
                "queue invoices of account shop: no consumers, 18,402 messages waiting; the first expires in 1 h 45 min",
            ),
            (
                json!({ "code": "new_dead_letters", "subject": queue, "count": 1, "total": 4 }),
                "queue invoices of account shop: 1 new dead letter in the last 10 min (and 3 more like it)",
            ),
            (
                json!({ "code": "retrying", "subject": queue, "count": 220, "kind": "charge", "error_code": "ConnectionError" }),
                "queue invoices of account shop: 220 jobs are retrying after ConnectionError (kind charge)",
            ),
            (
                json!({ "code": "unsupported", "subject": queue, "count": 30, "kind": "send_invoce" }),
                "queue invoices of account shop: no worker supports send_invoce: 30 jobs waiting",
            ),
            (
                json!({ "code": "group_blocked", "subject": queue, "group": "g", "count": 2, "failures": 5, "error_code": "KeyError", "age_seconds": 200 }),
                "queue invoices of account shop: group g blocked for 3 min, 2 messages waiting; its first message has failed 5 times with KeyError",
            ),
            (
                json!({ "code": "runs_skipped", "subject": queue, "loss": "schedule_deleted", "count": 5, "schedules": ["b", "a", "b"], "age_seconds": 200 }),
                "queue invoices of account shop: 5 schedules (a, b and 2 more) deleted with the queue 3 min ago; to resume the runs, set the schedules again or restore the queue",
            ),
            (
                json!({ "code": "disk_low", "level": "warning", "subject": { "node": "n3:7901" }, "free_bytes": 1 << 30, "seconds_left": 32_400 }),
                "node n3:7901: storage is low: 1.0 GiB free, full in 9 h at this rate",
            ),
            (
                json!({ "code": "throttled", "resource": "streams", "refusals": 1 }),
                "server: 1 request throttled in the last minute by the limit on streams",
            ),
            (
                json!({ "code": "of_a_later_server", "level": "later", "limit": "later", "later": 1 }),
                "server: of a later server",
            ),
        ] {
            let mut whole = json!(Finding::default());
            whole
                .as_object_mut()
                .unwrap()
                .extend(finding.as_object().unwrap().clone());
            assert_eq!(sentence(&serde_json::from_value(whole).unwrap()), expected);
        }
    }
}
