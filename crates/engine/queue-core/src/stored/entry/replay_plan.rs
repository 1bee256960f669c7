//! The stored form of the plan in a [`Command::ReplayJobs`](crate::Command::ReplayJobs).

use job_core::ReplayPlan;
use serde::{Deserialize, Serialize};

/// The stored form of an optional plan. The first two variants are encoded like an `Option`, which is the format below
/// feature level 27.
#[derive(Serialize, Deserialize)]
pub(super) enum StoredPlan {
    None,
    Plain(Box<ReplayPlan>),
    AcceptingPath(Box<ReplayPlan>),
    InGroup(Box<ReplayPlan>, bool, Box<str>),
}

/// Returns the stored form of a plan.
pub(super) fn stored(plan: Option<Box<ReplayPlan>>) -> StoredPlan {
    plan.into()
}

impl From<Option<Box<ReplayPlan>>> for StoredPlan {
    fn from(plan: Option<Box<ReplayPlan>>) -> Self {
        match plan {
            None => Self::None,
            Some(plan) if let Some(group) = plan.filter.group.clone() => {
                let accepts_path = plan.accepts_path;
                Self::InGroup(plan, accepts_path, group)
            }
            Some(plan) if plan.accepts_path => Self::AcceptingPath(plan),
            Some(plan) => Self::Plain(plan),
        }
    }
}

impl From<StoredPlan> for Option<Box<ReplayPlan>> {
    fn from(stored: StoredPlan) -> Self {
        match stored {
            StoredPlan::None => None,
            StoredPlan::Plain(plan) => Some(plan),
            StoredPlan::InGroup(mut plan, accepts_path, group) => {
                plan.accepts_path = accepts_path;
                plan.filter.group = Some(group);
                Some(plan)
            }
            StoredPlan::AcceptingPath(mut plan) => {
                plan.accepts_path = true;
                Some(plan)
            }
        }
    }
}
