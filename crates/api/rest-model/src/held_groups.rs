//! The groups of a queue that may start no job now.

use std::borrow::Cow;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::time::Time;

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct HeldGroupsQuery {
    /// The `next` of the page before
    pub after: Option<String>,
    /// From 1 to 100; 100 if it is not given
    pub max: Option<usize>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
#[schemars(rename = "HeldGroups")]
pub struct HeldGroupPage {
    /// The groups by name
    pub groups: Vec<HeldGroupView>,
    /// Number of held groups on all pages
    pub total: u64,
    /// The `after` of the next page; null on the last
    pub next: Option<String>,
}

/// A group that may start no job now
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
#[schemars(rename = "HeldGroup")]
pub struct HeldGroupView {
    /// Null for the jobs without a group
    pub group: Option<String>,
    /// `hold` if a worker has held the group back, and `rate` if the group is at its `rate_per_group`
    #[schemars(extend("enum" = ["hold", "rate"]))]
    pub reason: Cow<'static, str>,
    /// The time at which the group may start a job
    pub until: Time,
    /// Number of the group's jobs and messages in the queue that are not running; null if the server does not count
    /// them, which can be the case for those without a group
    pub waiting: Option<u64>,
}
