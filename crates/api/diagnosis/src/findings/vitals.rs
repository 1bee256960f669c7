//! The vitals of a node: health data that is available without the commit thread, and so also while that thread hangs.
//!
//! Nodes exchange vitals as JSON. New fields may be added, and a missing field means that the value is unknown.

use std::collections::BTreeSet;
use std::fmt::Debug;

use admin_model::backups::DataDisk;
pub use admin_model::deployment::server::NodeStatus;
use serde::{Deserialize, Serialize};

use super::cluster_vitals::ClusterVitals;
use super::finding::WebhookCause;
use super::meters::Symptoms;

/// Number of failed requests in a row from which a webhook is reported.
const FAILURES_MIN: u64 = 3;
/// Time after its last failure for which a webhook without waiting messages is reported.
const FAILURE_AGE_MAX_SECONDS: u64 = 15 * 60;

/// Interface to the server process that hosts the API, for information that only that process has.
pub trait Host: Debug + Send + Sync {
    /// Returns the name of the machine.
    fn name(&self) -> String;
    /// Returns whether this node serves requests, or the reason that it does not.
    fn status(&self) -> NodeStatus;
    /// Returns the memory usage of the process, if the operating system reports it, and the memory limit.
    fn memory_bytes(&self) -> (Option<u64>, u64);
    /// Returns whether commits are synced to disk before they are acknowledged.
    fn syncs(&self) -> bool;
    /// Returns the options whose secrets are easy to guess.
    fn weak_secrets(&self) -> &[&'static str];
    /// Returns the SQS endpoint URL that SDKs should use, given the `host` at which the client reached the control
    /// port.
    fn sqs_url(&self, host: &str) -> String;
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Vitals {
    pub status: NodeStatus,
    pub version: Option<String>,
    pub disk_used_percent: Option<u8>,
    pub disk_free_bytes: Option<u64>,
    /// Estimated seconds until free space falls to the disk reserve.
    pub disk_seconds_left: Option<u64>,
    /// The file system of the node's data, and the space that backups must leave free there; `None` over Redis.
    pub data_disk: Option<DataDisk>,
    pub is_disk_short: bool,
    pub refuses_sends: bool,
    pub refuses_account: bool,
    pub memory_bytes: Option<u64>,
    pub memory_max_bytes: Option<u64>,
    /// Syncs within the last minute.
    pub syncs: u64,
    pub sync_millis: Option<f64>,
    pub is_certificate_stale: bool,
    pub certificate_seconds_left: Option<u64>,
    pub certificate_lifetime_seconds: u64,
    /// Name of the setting for the certificate that needs attention first. The three fields above describe that
    /// certificate.
    pub certificate_option: Option<String>,
    pub seal: Option<crate::findings::seal_report::SealReport>,
    /// The token issuers configured on the node; `None` if the node did not report.
    pub issuers: Option<Vec<IssuerReport>>,
    pub last_backup_age_seconds: Option<u64>,
    /// Account numbers, each with the account's throttled requests per second.
    pub throttled: Vec<(u64, u64)>,
    /// Names of shared resources, each with the number of requests that the resource rejected within the last minute.
    pub refusals: Vec<(String, u64)>,
    #[serde(rename = "failing_topics")]
    pub failing_webhooks: Vec<FailingWebhook>,
    pub locked_topics: Vec<LockedTopic>,
    /// Milliseconds by which the node's clock is ahead of the shared time of a deployment with Redis.
    pub clock_ahead_millis: i64,
    /// Batches of dropped log entries, each as the file in which the entries were saved (if any) and the number of
    /// entries.
    pub dropped: Vec<(Option<String>, u64)>,
    /// Accounts with an unserved duplicate (second copy) in a partition that the node owns, as pairs of partition and
    /// account.
    pub second_copies: Vec<(u32, types::TenantId)>,
    pub symptoms: Symptoms,
    pub rejected_keys: u64,
    pub unencrypted_keys: u64,
    /// Expired access keys, each with the time at which the node last rejected a request made with the key's secret.
    pub refused_keys: Vec<(Box<str>, types::WallTime)>,
    /// Operators that have an expiry, each with the time of the operator's last request to the node, even if rejected.
    pub token_uses: Vec<(Box<str>, types::WallTime)>,
    /// Whether `store.fsync` is off.
    pub skips_sync: bool,
    /// Whether `store.encryption` is `seal`; `None` if the node did not report.
    pub encrypts: Option<bool>,
    pub has_insecure_links: bool,
    pub jobs_remembered_seconds: Option<u64>,
    /// Number of queues that the last scrape of the node's metrics omitted.
    pub unwatched_queues: u64,
    pub cluster: ClusterVitals,
    /// Whether the node sent no vitals. Set by the node that requested the vitals.
    pub is_unreported: bool,
}

/// The status of a token issuer that is configured on a node.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct IssuerReport {
    pub name: String,
    pub takes_workloads: bool,
    pub takes_people: bool,
    /// Number of the issuer's keys that the node has.
    pub keys: u64,
    /// Whether the last fetch of the issuer's keys failed.
    pub is_failing: bool,
}

/// A webhook to which a request has failed recently.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct FailingWebhook {
    pub account: u64,
    pub topic: String,
    /// Number of failed requests since the last success.
    pub failures: u64,
    pub cause: WebhookCause,
    /// The number of the subscription within its topic.
    #[serde(default)]
    pub subscription: u32,
    /// The URL, with its password masked.
    pub url: Option<String>,
    /// The name of the webhook's queue.
    pub queue: Option<String>,
    /// The status or error of the last failed request.
    pub error: Option<String>,
    /// Seconds since the last failed request.
    #[serde(default)]
    pub age_seconds: u64,
    /// Number of messages in the webhook's queue. The node that collects the vitals fills this in.
    #[serde(skip)]
    pub waiting: Option<u64>,
}

impl FailingWebhook {
    /// Returns whether the failures are too many to be chance. One blocked request is enough, because every retry would
    /// be blocked too.
    pub fn keeps_failing(&self) -> bool {
        self.failures >= FAILURES_MIN || (self.failures > 0 && self.cause == WebhookCause::Blocked)
    }

    /// Returns whether the webhook gets a finding: it keeps failing, and has failed lately or has messages waiting.
    pub(super) fn is_reported(&self) -> bool {
        self.keeps_failing() && (self.age_seconds < FAILURE_AGE_MAX_SECONDS || self.waiting > Some(0))
    }
}

/// A topic with webhooks whose secrets the partition's leader cannot decrypt.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LockedTopic {
    pub account: u64,
    pub topic: String,
    pub webhooks: u64,
    /// The ids of the missing seal keys, where the ids are known.
    pub seal_keys: BTreeSet<String>,
}

/// Converts an account number to an account id.
pub fn account(number: u64) -> Option<types::TenantId> {
    format!("{number:012}").parse().ok()
}
