//! An account's record in a backup (name, quotas, keys and roles), and the text that `holdfast restore --account`
//! prints about the record.

use admin_model::backups::RestoredRecord;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The name, quotas, keys and roles of a managed account, as the backup stores them.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct AccountRecord {
    name: String,
    keys: Map<String, Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    roles: Option<Map<String, Value>>,
    /// All other fields, which are passed to the server unchanged.
    #[serde(flatten)]
    others: Map<String, Value>,
}

impl AccountRecord {
    pub(super) fn read(record: &Value) -> Self {
        Self::deserialize(record).expect("the account record was serialized by this binary")
    }

    pub(super) fn without_credentials(self) -> Self {
        Self {
            keys: Map::new(),
            roles: Some(Map::new()),
            ..self
        }
    }

    /// Describes the result of restoring the name, the quotas and the keys.
    pub(super) fn text(&self, restored: &RestoredRecord) -> String {
        let name = &restored.name;
        let mut lines = if restored.created {
            format!("  its name {name}, its quotas and any suspension are back\n")
        } else {
            format!("  it keeps its present name {name}, its quotas and its keys\n")
        };

        if self.name != *name {
            lines += &format!("  in the backup it is named {}\n", self.name);
        }
        if !restored.keys.is_empty() {
            lines += &format!(
                "  these keys are back; revoke any that were revoked after the newest backup: {}\n",
                restored.keys.join(" ")
            );
        } else if restored.created && !self.keys.is_empty() {
            lines += "  it has no keys: create new ones, or run this with --record-only --with-keys\n";
        }
        lines
    }

    /// Describes the result of restoring the roles, if the backup has any.
    pub(super) fn roles_text(&self, restored: &RestoredRecord, with_keys: bool) -> String {
        let Some(roles) = &self.roles else {
            return String::new();
        };

        let is_back = |name: &&str| restored.roles.iter().any(|role| role == name);
        let (back, others): (Vec<_>, Vec<_>) = roles.keys().map(String::as_str).partition(is_back);

        let mut lines = String::new();
        if !back.is_empty() {
            lines += &format!(
                "  these roles are back; delete any that were deleted after the newest backup: {}\n",
                back.join(" ")
            );
        }
        if with_keys && !others.is_empty() {
            lines += &format!(
                "  these roles were not restored, because they exist or were deleted: {}\n",
                others.join(" ")
            );
        } else if !with_keys && restored.created {
            lines += "  it has no roles: create them again, or run this with --record-only --with-keys\n";
        }
        lines
    }
}
