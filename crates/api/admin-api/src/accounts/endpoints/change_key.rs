//! `PATCH /api/v1/keys/{key}`.

pub(crate) use admin_model::accounts::keys::ChangeKey;
use admin_model::accounts::keys::{KeyChange, KeyEnd};
use broker::Broker;
use types::WallTime;

use crate::accounts::keys::{AccessKeys, key_expiry};
use crate::accounts::labels::checked_label;
use crate::protocol::refusals::{invalid, refused};
use crate::routing::endpoint::{AdminAnswer, Call, Endpoint};

impl Endpoint for ChangeKey {
    const SUMMARY: &'static str = "Changes the expiry or the label of a key";
    type Services = (AccessKeys, Broker);

    async fn run((access_keys, broker): &Self::Services, call: Call<Self>) -> Result<KeyEnd, AdminAnswer> {
        let caller = &call.context.caller;
        let id = call.path.key;
        let KeyChange {
            expires_in_seconds,
            label,
        } = call.body;

        if expires_in_seconds.is_none() && label.is_none() {
            return Err(invalid(
                "there is nothing to change",
                "neither expires_in_seconds nor label was given",
                r#""label": "billing worker""#,
            ));
        }

        // Catch up first, because a follower may still have the values from before another operator's change.
        broker.current_topics().await.map_err(|error| refused(&error))?;
        let (tenant, key) = access_keys.find_key(&id)?;
        let expires = match expires_in_seconds {
            Some(seconds) => key_expiry(broker, seconds)?,
            None => key.expires,
        };

        if let Some(label) = label {
            let label = checked_label(label.as_deref())?;
            access_keys
                .label_key(caller, tenant, &id, label.as_deref())
                .await?;
        }
        if expires_in_seconds.is_some() {
            access_keys.expire(caller, tenant, &id, expires, None).await?;
        }

        Ok(KeyEnd {
            label: access_keys.label_of(&id),
            access_key_id: id,
            expires: expires.map(WallTime::to_rfc3339),
        })
    }
}
