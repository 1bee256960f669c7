//! The table of findings: each code with its alert in `deploy/prometheus/alerts.yaml` and its runbook.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Makes the codes and their table from one list.
macro_rules! codes {
    ($($code:ident: $alert:expr, $runbook:literal, $meaning:literal;)+) => {
        /// What was found
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
        #[serde(rename_all = "snake_case")]
        pub(crate) enum FindingCode {
            $(#[doc = $meaning] $code,)+
        }

        impl FindingCode {
            #[cfg(test)]
            const ALL: &[Self] = &[$(Self::$code,)+];

            /// Returns the alert that reports the same trouble, if there is one, and the heading of the runbook.
            pub(crate) const fn alert_and_runbook(self) -> (Option<&'static str>, &'static str) {
                match self {
                    $(Self::$code => ($alert, $runbook),)+
                }
            }
        }
    };
}

// Among findings of the same level and age, a cause comes before its effects.
codes! {
    RedisDown: Some("HoldfastRedisDown"), "redis", "The instance cannot use Redis";
    PartitionUnavailable: Some("HoldfastPartitionUnavailable"), "partition-unavailable", "The accounts of the partition are not served";
    NoLeader: Some("HoldfastNoLeader"), "no-leader", "No leader answers the node";
    EntriesDropped: Some("HoldfastRedisEntriesDropped"), "entries-dropped", "The instance had entries that Redis lost, and another owner went on without them";
    NoMajority: Some("HoldfastRedisNoMajority"), "no-majority", "Writes are acknowledged by fewer than a majority of the shard's copies";
    NoWitnesses: None, "no-majority", "Nothing can confirm the shard's primary, so a network split can lose writes";
    ReplicasBelowMajority: None, "no-majority", "redis.replicas is too low for a majority of the shard's copies";
    SecondCopy: Some("HoldfastSecondCopy"), "stray-data", "The partition has a second copy of the account, which is not served";
    OrphanLog: Some("HoldfastRedisOrphanLog"), "stray-data", "Redis has logs that belong to no partition";
    ClockSkew: Some("HoldfastClockWrong"), "clock-skew", "The clock of the instance or shard is more than 3 s from the date of the deployment";
    DiskFull: Some("HoldfastDiskShort"), "disk-full", "Less than the reserve is free";
    DiskLow: Some("HoldfastDiskFullSoon"), "disk-full", "The disk is full within 12 hours, or an account is refused for lack of space";
    SlowDisk: Some("HoldfastSyncSlow"), "slow-disk", "Syncs take more than 100 ms, or a write hangs";
    MemoryLow: None, "memory-low", "The process takes three quarters of its memory";
    SealKey: Some("HoldfastKeysRejected"), "keys-rejected", "The node lacks a seal key that is in use";
    NodeDown: Some("HoldfastNodeGone"), "a-node-is-gone-or-behind", "The node is unreachable, cut off, halted or drained";
    NodeBehind: Some("HoldfastNodeBehind"), "a-node-is-gone-or-behind", "The node is starting or catching up";
    NoVote: Some("HoldfastNodeWithoutVote"), "a-node-has-no-vote", "The node is a member without a vote, so it does not protect the cluster";
    BackupOverdue: Some("HoldfastBackupOverdue"), "backup-overdue", "No backup was reported within backup.expect_every";
    Certificate: Some("HoldfastCertificateStale"), "certificate", "The certificate expires soon, or its files are unusable";
    AccountLimit: Some("HoldfastThrottled"), "hot-tenant", "The account uses 95 % of a limit";
    Throttled: Some("HoldfastThrottled"), "hot-tenant", "Requests are refused at a limit of the account, or by a shared resource of the node";
    Unread: Some("HoldfastAgeRising"), "age-rising", "Messages wait, and nobody receives";
    Undeleted: Some("HoldfastAgeRising"), "age-rising", "Messages are received, but not deleted";
    Growing: Some("HoldfastAgeRising"), "age-rising", "Consumers fall behind";
    NewDeadLetters: Some("HoldfastDeadLetters"), "dead-letters", "Dead letters arrived within 10 minutes";
    Quarantine: Some("HoldfastQuarantineGrows"), "quarantine-grows", "Jobs are quarantined";
    BlockedSubmissions: None, "quarantine-grows", "Submissions ran nothing, because quarantined jobs hold their unique keys";
    WebhookFailing: Some("HoldfastWebhooksFailing"), "webhooks-failing", "Requests to a webhook of the topic fail";
    Paused: None, "age-rising", "Delivery is paused";
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    const ALERTS: &str = include_str!("../../../../deploy/prometheus/alerts.yaml");
    const RUNBOOKS: &str = include_str!("../../../../docs/operations/runbooks.md");
    const MONITORING: &str = include_str!("../../../../docs/operations/monitoring.md");

    /// Alerts whose trouble shows as the finding of another alert.
    const COVERED: &[(&str, FindingCode)] = &[
        ("HoldfastCertificateExpiring", FindingCode::Certificate),
        ("HoldfastDiskRefusesAccount", FindingCode::DiskLow),
        ("HoldfastMajorityLost", FindingCode::NoLeader),
        ("HoldfastRedisLogLost", FindingCode::RedisDown),
        ("HoldfastResourceShort", FindingCode::Throttled),
    ];
    /// Alerts without a finding of their own.
    const ALERTS_ONLY: &[&str] = &[
        "HoldfastBackpressure",
        "HoldfastClockSkew",
        "HoldfastContentsDamaged",
        "HoldfastDeliveriesDropped",
        "HoldfastElections",
        "HoldfastErrors",
        "HoldfastJobsDropped",
        "HoldfastLinksInsecure",
        "HoldfastMessagesExpired",
        "HoldfastQueuesUnwatched",
        "HoldfastRedisNoOwner",
        "HoldfastRedisNoReplica",
        "HoldfastScheduleRefused",
    ];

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
    fn every_alert_is_accounted_for_and_has_the_runbook_of_its_finding() {
        let alerts = alerts();
        let own = FindingCode::ALL.iter();
        let own = own.filter_map(|code| Some((code.alert_and_runbook().0?, *code)));
        let mut known = BTreeSet::from_iter(ALERTS_ONLY.iter().copied());
        for (alert, code) in own.chain(COVERED.iter().copied()) {
            assert_eq!(alerts.get(alert), Some(&code.alert_and_runbook().1), "{alert}");
            known.insert(alert);
        }
        assert_eq!(known, alerts.into_keys().collect());
    }

    #[test]
    fn every_code_has_its_runbook_and_is_documented() {
        let headings = RUNBOOKS.lines().filter_map(|line| line.strip_prefix("## "));
        let anchors = Vec::from_iter(headings.map(|heading| heading.to_lowercase().replace(' ', "-")));
        for code in FindingCode::ALL {
            assert!(
                anchors.iter().any(|anchor| anchor == code.alert_and_runbook().1),
                "{code:?}"
            );
            let name = serde_json::to_string(code).unwrap().replace('"', "`");
            assert!(MONITORING.contains(&name), "{name}");
        }
    }
}
