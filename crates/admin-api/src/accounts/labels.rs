//! Labels, which say what an access key is for.

use broker::BrokerError;
use queue_core::{DIAGNOSIS_LEVEL, OperatorChange, QueueError};
use types::TenantId;

use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::{invalid, refused};
use crate::state::api::{AdminApi, Said};

/// Longest label.
const LABEL_CHARACTERS_MAX: usize = 100;

impl AdminApi {
    /// Returns a label as it is stored; none for a blank one. Call it before any change, so that a refusal leaves nothing half done.
    pub(crate) fn checked_label(&self, label: Option<&str>) -> Result<Option<Box<str>>, AdminAnswer> {
        let Some(label) = label.map(str::trim).filter(|label| !label.is_empty()) else {
            return Ok(None);
        };
        if label.chars().count() > LABEL_CHARACTERS_MAX || label.contains(char::is_control) {
            return Err(invalid(
                "the label is invalid",
                format!("a label has at most {LABEL_CHARACTERS_MAX} characters, and no control characters"),
                "use one short line, such as \"billing worker\"",
            ));
        }
        if self.broker.feature_level() < DIAGNOSIS_LEVEL {
            return Err(refused(&BrokerError::Queue(QueueError::LevelTooLow)));
        }
        Ok(Some(label.into()))
    }

    pub(crate) fn label_of(&self, id: &str) -> Option<Box<str>> {
        self.directory.said().key_details.get(id)?.label.clone()
    }

    /// Sets or removes the label of a key.
    pub(crate) async fn label_key(
        &self,
        actor: &str,
        tenant: TenantId,
        id: &str,
        label: Option<&str>,
    ) -> Result<(), AdminAnswer> {
        let said = Said {
            action: "key.label",
            target: id,
            detail: label.unwrap_or_default(),
        };
        let change = OperatorChange::LabelKey {
            tenant,
            id: id.into(),
            label: label.map(Box::from),
        };
        self.change(actor, said, change).await
    }
}
