//! The label and the last use of access keys.
//!
//! They are stored apart from the accounts: every change of those makes each node decrypt all keys again.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use types::{TenantId, WallTime};

use crate::{Operations, QueueError};

/// What is recorded about an access key, apart from its rights.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyDetails {
    /// What the key is for.
    pub label: Option<Box<str>>,
    /// The latest use that any node has reported.
    pub last_used: Option<WallTime>,
}

/// When a node last accepted an access key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyUse {
    /// The account.
    pub tenant: TenantId,
    /// The id of the key.
    pub id: Box<str>,
    /// The time by that node's clock.
    pub at: WallTime,
}

impl Operations {
    pub(crate) fn label_key(
        &mut self,
        tenant: TenantId,
        id: &str,
        label: Option<&str>,
    ) -> Result<(), QueueError> {
        self.details_mut(tenant, id).ok_or(QueueError::NoSuchKey)?.label = label.map(Box::from);
        Ok(())
    }

    /// Skips keys that were revoked in the meantime.
    pub(crate) fn record_key_uses(&mut self, uses: &[KeyUse], now: WallTime) {
        for used in uses {
            if let Some(details) = self.details_mut(used.tenant, &used.id) {
                // A time in the future, from a wrong clock, would hide all later uses.
                details.last_used = details.last_used.max(Some(used.at)).min(Some(now));
            }
        }
    }

    pub(crate) fn forget_key(&mut self, id: &str) {
        Arc::make_mut(&mut self.key_details).remove(id);
    }

    fn details_mut(&mut self, tenant: TenantId, id: &str) -> Option<&mut KeyDetails> {
        self.tenants.get(&tenant)?.keys.get(id)?;
        Some(Arc::make_mut(&mut self.key_details).entry(id.into()).or_default())
    }
}
