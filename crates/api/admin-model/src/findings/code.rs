//! The table of findings: each code with its alert in `deploy/prometheus/alerts.yaml` and its runbook.
//!
//! A code needs no alert of its own: two catch-all alerts watch the metric `holdfast_findings`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Generates [`FindingCode`] and its lookup methods from one list.
macro_rules! codes {
    ($($code:ident = $name:literal: $alert:expr, $runbook:literal, $meaning:literal;)+) => {
        /// The kind of problem that a finding reports; later versions add codes
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
        #[serde(rename_all = "snake_case")]
        pub enum FindingCode {
            $(#[doc = $meaning] $code,)+
            /// A node of a later version reported a code that this version does not know
            #[serde(other)]
            Unknown,
        }

        impl FindingCode {
            /// All known codes.
            pub const ALL: &[Self] = &[$(Self::$code,)+];

            /// Returns the name of the code in JSON documents and metrics.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$code => $name,)+
                    Self::Unknown => "unknown",
                }
            }

            /// Returns the code's dedicated alert, if any, and the anchor of the code's runbook.
            pub const fn alert_and_runbook(self) -> (Option<&'static str>, &'static str) {
                match self {
                    $(Self::$code => ($alert, $runbook),)+
                    Self::Unknown => (None, "incomplete-diagnosis"),
                }
            }
        }
    };
}

// The order breaks ties between findings of the same level and age, so list a cause before its effects.
codes! {
    LastGoodCopy = "last_good_copy": None, "last-good-copy", "The node has halted because it has acknowledged entries that the other nodes have lost";
    TwoClusters = "two_clusters": None, "two-clusters", "Two clusters serve at one set of seeds";
    NodeIsClone = "node_is_clone": None, "cloned-nodes", "The cluster refuses the node, because it has the id of a member at another address";
    CloneRefused = "clone_refused": None, "cloned-nodes", "A copy of a member dials the node, and is refused";
    RedisDown = "redis_down": Some("HoldfastRedisDown"), "redis", "The instance cannot use Redis";
    PartitionUnavailable = "partition_unavailable": Some("HoldfastPartitionUnavailable"), "partition-unavailable", "The accounts of the partition are not served";
    NoLeader = "no_leader": Some("HoldfastNoLeader"), "no-leader", "No leader answers the node";
    EntriesDropped = "entries_dropped": Some("HoldfastRedisEntriesDropped"), "entries-dropped", "The instance had entries that Redis lost, and another owner went on without them";
    ContentsDamaged = "contents_damaged": Some("HoldfastContentsDamaged"), "damaged-contents", "The node read message bodies with a wrong checksum within the last hour";
    NoMajority = "no_majority": Some("HoldfastRedisNoMajority"), "no-majority", "Writes are acknowledged by fewer than a majority of the shard's copies";
    NoReplica = "no_replica": Some("HoldfastRedisNoReplica"), "redis", "The shard lost its last replica within the last day";
    NoWitnesses = "no_witnesses": None, "no-majority", "Nothing can confirm the shard's primary, so a network split can lose writes";
    ReplicasBelowMajority = "replicas_below_majority": None, "no-majority", "redis.replicas is too low for a majority of the shard's copies";
    SecondCopy = "second_copy": Some("HoldfastSecondCopy"), "stray-data", "The partition has a second copy of the account, which is not served";
    OrphanLog = "orphan_log": Some("HoldfastRedisOrphanLog"), "stray-data", "Redis has logs that belong to no partition";
    ClockSkew = "clock_skew": Some("HoldfastClockWrong"), "clock-skew", "The clock of the instance or shard is more than 3 s from the date of the deployment";
    DiskFull = "disk_full": Some("HoldfastDiskShort"), "disk-full", "Less than the reserve is free";
    DiskLow = "disk_low": Some("HoldfastDiskFullSoon"), "disk-full", "The disk is full within 12 hours, or an account is refused for lack of space";
    SlowDisk = "slow_disk": Some("HoldfastSyncSlow"), "slow-disk", "Syncs take more than 100 ms, or a write hangs";
    SlowLink = "slow_link": None, "slow-links", "Round trips from the node to a majority are too long for it to lead";
    MemoryLow = "memory_low": None, "memory-low", "The process uses three quarters of its memory limit";
    SealKey = "seal_key": Some("HoldfastKeysRejected"), "keys-rejected", "The node lacks a seal key that is in use";
    KeysRejected = "keys_rejected": Some("HoldfastKeysRejected"), "keys-rejected", "The node cannot read some access keys, so it rejects their clients";
    KeyExpired = "key_expired": Some("HoldfastKeyExpired"), "expiring-credentials", "Requests with an expired access key were rejected within the last 5 minutes";
    TokenExpired = "token_expired": None, "expiring-credentials", "Requests with an operator's expired token were rejected within the last 5 minutes";
    WebhookLocked = "webhook_locked": None, "seal-key-missing", "Webhooks of the topic get no messages, because the seal key of their secrets is missing";
    SessionsRefused = "sessions_refused": Some("HoldfastSessionsRefused"), "role-sessions-refused", "The node's seal key differs from another node's, so role sessions do not work on every node";
    IssuerMissing = "issuer_missing": Some("HoldfastIssuerMissing"), "issuer-missing", "Roles or operators name an issuer that the node is not configured for";
    IssuerFailing = "issuer_failing": Some("HoldfastIssuerFailing"), "issuer-failing", "The node cannot fetch the keys of an issuer";
    NodeRemoved = "node_removed": None, "a-node-was-removed", "The node was removed from its cluster, and is still running";
    NodeDown = "node_down": Some("HoldfastNodeGone"), "a-node-is-gone-or-behind", "The node is unreachable, cut off, halted or drained";
    NodeBehind = "node_behind": Some("HoldfastNodeBehind"), "a-node-is-gone-or-behind", "The node is starting or catching up";
    NoVote = "no_vote": Some("HoldfastNodeWithoutVote"), "a-node-has-no-vote", "The node is a member without a vote, or the cluster has too few voters to survive a failure";
    FrequentElections = "frequent_elections": Some("HoldfastElections"), "no-leader", "The cluster held more than three elections within 15 minutes";
    Overloaded = "overloaded": Some("HoldfastBackpressure"), "hot-tenant", "The node rejected requests or connections at a server limit within the last minute";
    ServerErrors = "server_errors": Some("HoldfastErrors"), "errors", "More than 1% of the requests of the last 5 minutes failed with a server error";
    ExpiredSignatures = "expired_signatures": Some("HoldfastClockSkew"), "clock-skew", "Requests were rejected within the last minute because the client's clock differs";
    Incomplete = "incomplete": None, "incomplete-diagnosis", "A node or the queues could not be checked, so findings may be missing";
    BackupOverdue = "backup_overdue": Some("HoldfastBackupOverdue"), "backup-overdue", "No backup was reported within backup.expect_every";
    Certificate = "certificate": Some("HoldfastCertificateStale"), "certificate", "The certificate expires soon, or its files are unusable";
    KeyExpiring = "key_expiring": None, "expiring-credentials", "An access key that is in use expires soon";
    TokenExpiring = "token_expiring": None, "expiring-credentials", "An operator's token that is in use expires soon";
    AccountLimit = "account_limit": Some("HoldfastThrottled"), "hot-tenant", "The account uses 95 % of a limit";
    Throttled = "throttled": Some("HoldfastThrottled"), "hot-tenant", "Requests are refused at a limit of the account, or by a shared resource of the node";
    MissingQueue = "missing_queue": None, "deliveries-dropped", "A subscription's queue does not exist";
    SubscriptionBlocked = "subscription_blocked": None, "deliveries-dropped", "A subscription's queue rejects the topic's messages";
    RestorePaused = "restore_paused": None, "paused-by-a-restore", "A restore has paused webhooks or schedules of the account, and nobody has resumed them";
    ReplayStopped = "replay_stopped": None, "replay-stopped", "A replay of the topic failed within the last day, or has paused its subscription";
    ArchiveTrimmed = "archive_trimmed": None, "archive-trimmed", "The topic's archive is shorter than its retention, because messages were evicted within the last day";
    CrashLoop = "crash_loop": Some("HoldfastCrashLoop"), "crash-loop", "Leases of jobs expire again and again, because workers crash or hang";
    Retrying = "retrying": Some("HoldfastJobsRetrying"), "jobs-retrying", "Most attempts of a kind of job have failed for 3 minutes";
    Unsupported = "unsupported": Some("HoldfastJobsUnsupported"), "unsupported-jobs", "Workers have refused a kind of job as unsupported for 15 minutes";
    GroupBlocked = "group_blocked": Some("HoldfastGroupBlocked"), "group-blocked", "A FIFO message group waits behind a message that keeps failing, or whose consumer is silent";
    Expiring = "expiring": None, "messages-expiring", "The oldest message has used three quarters of the retention period";
    Unread = "unread": Some("HoldfastAgeRising"), "age-rising", "Messages are waiting, and there are no consumers";
    Undeleted = "undeleted": Some("HoldfastAgeRising"), "age-rising", "Messages are received, but not deleted";
    Stalled = "stalled": Some("HoldfastWorkStalled"), "work-stalled", "Work does not get done: nothing finishes, jobs keep snoozing, or consumers stay behind";
    Growing = "growing": Some("HoldfastAgeRising"), "age-rising", "Consumers fall behind";
    NewDeadLetters = "new_dead_letters": Some("HoldfastDeadLetters"), "dead-letters", "Dead letters arrived within 10 minutes";
    DeadLetters = "dead_letters": None, "dead-letters", "A dead-letter queue holds messages, which will expire";
    Quarantine = "quarantine": Some("HoldfastQuarantineGrows"), "quarantine-grows", "Jobs are quarantined";
    BlockedSubmissions = "blocked_submissions": None, "quarantine-grows", "Submissions ran nothing, because quarantined jobs hold their unique keys";
    PathChanged = "path_changed": None, "workflow-path-changed", "Workflows passed over recorded steps or waits, and added new ones";
    WebhookFailing = "webhook_failing": Some("HoldfastWebhooksFailing"), "webhooks-failing", "Requests to a webhook of the topic fail";
    ScheduleRefused = "schedule_refused": Some("HoldfastScheduleRefused"), "schedule-refused", "A schedule cannot submit its job";
    MessagesExpired = "messages_expired": Some("HoldfastMessagesExpired"), "messages-expiring", "Messages expired within the last day";
    DeliveriesDropped = "deliveries_dropped": Some("HoldfastDeliveriesDropped"), "deliveries-dropped", "A topic dropped deliveries within the last day";
    ContentsLost = "contents_lost": Some("HoldfastJobsDropped"), "jobs-dropped", "Messages or jobs were removed within the last day because their bodies were lost";
    JobsForgotten = "jobs_forgotten": None, "jobs-forgotten-early", "Finished jobs are forgotten within a day, so a repeated submission runs again";
    QueuesUnwatched = "queues_unwatched": Some("HoldfastQueuesUnwatched"), "queues-without-metrics", "The last scrape of the metrics left out queues";
    EncryptionLapsed = "encryption_lapsed": None, "encryption-lapsed", "A node is set to encrypt, but another node's setting lets data be stored unencrypted";
    KeysUnencrypted = "keys_unencrypted": None, "unencrypted-keys", "Secrets of access keys are stored unencrypted";
    WeakDurability = "weak_durability": None, "weak-durability", "store.fsync is off, or the shard's settings can lose all its data";
    PublicUrlMissing = "public_url_missing": None, "webhooks-failing", "The URLs in a webhook's envelopes may name a single node, because server.public_url is not set";
    LinksInsecure = "links_insecure": Some("HoldfastLinksInsecure"), "insecure-links", "Links between nodes are neither authenticated nor encrypted";
    AccountSuspended = "account_suspended": None, "account-suspended", "The account is suspended";
    Paused = "paused": None, "age-rising", "Delivery is paused";
    WritesLost = "writes_lost": None, "writes-lost", "A repair or recovery within the last day may have lost acknowledged writes";
    MessagesRemoved = "messages_removed": None, "messages-removed", "Unprocessed messages or jobs were removed on request within the last day";
    RunsSkipped = "runs_skipped": None, "runs-skipped", "Schedules skipped runs, or were deleted with their queue, within the last day";
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    const ALERTS: &str = include_str!("../../../../../deploy/prometheus/alerts.yaml");
    const RUNBOOKS: &str = include_str!("../../../../../docs/operations/runbooks.md");
    const FINDINGS: &str = include_str!("../../../../../docs/reference/findings.md");

    /// Alerts whose trouble shows as the finding of another alert.
    const COVERED: &[(&str, FindingCode)] = &[
        ("HoldfastCertificateExpiring", FindingCode::Certificate),
        ("HoldfastDiskRefusesAccount", FindingCode::DiskLow),
        ("HoldfastMajorityLost", FindingCode::NoLeader),
        ("HoldfastRedisLogLost", FindingCode::RedisDown),
        ("HoldfastRedisNoOwner", FindingCode::NoLeader),
        ("HoldfastResourceShort", FindingCode::Throttled),
    ];
    /// Alerts that fire for any finding, and take the runbook from its labels.
    const CATCH_ALL: [&str; 2] = ["HoldfastFinding", "HoldfastCriticalFinding"];

    /// Returns the runbook of each shipped alert.
    fn alerts() -> BTreeMap<&'static str, &'static str> {
        let values = |key| {
            ALERTS
                .lines()
                .filter_map(move |line| line.trim().strip_prefix(key))
        };
        let runbooks = values("runbook: docs/operations/runbooks.md#");
        values("- alert: ").zip(runbooks).collect()
    }

    #[test]
    fn every_alert_has_a_finding_and_its_runbook() {
        let alerts = alerts();
        let own = FindingCode::ALL.iter();
        let own = own.filter_map(|code| Some((code.alert_and_runbook().0?, *code)));
        let mut known = BTreeSet::from(CATCH_ALL);
        for (alert, code) in own.chain(COVERED.iter().copied()) {
            assert_eq!(alerts.get(alert), Some(&code.alert_and_runbook().1), "{alert}");
            known.insert(alert);
        }
        assert_eq!(known, alerts.into_keys().collect());
    }

    #[test]
    fn every_code_has_its_runbook_and_is_documented() {
        let mut sections = FINDINGS.split("\n## ");
        let index = sections.find(|text| text.starts_with("Conditions\n")).unwrap();
        let headings = RUNBOOKS.lines().filter_map(|line| line.strip_prefix("## "));
        let anchors: Vec<_> = headings
            .map(|heading| heading.to_lowercase().replace(' ', "-"))
            .collect();
        for code in FindingCode::ALL {
            assert!(
                anchors.iter().any(|anchor| anchor == code.alert_and_runbook().1),
                "{code:?}"
            );
            let name = serde_json::to_string(code).unwrap().replace('"', "`");
            assert_eq!(name, format!("`{}`", code.name()));
            assert!(index.contains(&name), "{name}");
        }
    }
}
