//! `POST /api/v1/backup/report`. The client reports success, because only the client knows whether the backup was
//! stored.

use std::sync::Arc;

pub(crate) use admin_model::backups::ReportBackup;
use admin_model::route::Nothing;
use broker::Broker;
use queue_core::OperatorChange;

use crate::access::directory::Directory;
use crate::protocol::refusals::{invalid, refused};
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};

/// Maximum length of a backup id.
const ID_BYTES_MAX: usize = 64;

impl Endpoint for ReportBackup {
    const SUMMARY: &'static str = "Records that a backup has been stored completely";
    const ACCESS: Access = Access::Backup;
    type Services = (Broker, Arc<Directory>);

    async fn run((broker, directory): &Self::Services, call: Call<Self>) -> Result<Nothing, AdminAnswer> {
        let id = call.body.backup;
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
        if !(1..=ID_BYTES_MAX).contains(&id.len()) || !id.bytes().all(is_plain) {
            return Err(invalid(
                "this is not the id of a backup",
                format!("an id has 1 to {ID_BYTES_MAX} letters, digits and hyphens"),
                "use the id that `holdfast backup list` shows",
            ));
        }

        broker.has_state().await.map_err(|error| refused(&error))?;
        let change = OperatorChange::ReportBackup {
            id: id.as_str().into(),
        };
        broker
            .operate(change.clone())
            .await
            .map_err(|error| refused(&error))?;
        directory.wait_until_applied(&change).await;

        tracing::info!(
            actor = call.context.caller.actor,
            backup = id,
            "a backup was stored"
        );
        Ok(Nothing {})
    }
}
