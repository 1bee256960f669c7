//! `POST /api/v1/keys/{key}/rotate`.

use admin_model::accounts::keys::NewKey;
pub(crate) use admin_model::accounts::keys::RotateKey;
use admin_model::english::duration;
use broker::Broker;

use crate::accounts::keys::{AccessKeys, key_expiry};
use crate::protocol::refusals::invalid_field;
use crate::protocol::rule::Rule;
use crate::routing::endpoint::{AdminAnswer, Call, Endpoint, StatusCode};

impl Endpoint for RotateKey {
    const SUMMARY: &'static str =
        "Replaces a key; the old one stays valid for a while, but no longer than before";
    const STATUS: StatusCode = StatusCode::CREATED;
    type Services = (AccessKeys, Broker);

    async fn run((access_keys, broker): &Self::Services, call: Call<Self>) -> Result<NewKey, AdminAnswer> {
        let caller = &call.context.caller;
        let id = call.path.key;
        let (tenant, old) = access_keys.find_key(&id)?;

        let now = broker.wall_now();
        let grace =
            key_expiry(broker, Some(call.body.grace_seconds)).map_err(|error| error.at("/grace_seconds"))?;
        let chosen = call.body.expires_in_seconds;
        let expires = key_expiry(broker, chosen).map_err(|error| error.at("/expires_in_seconds"))?;
        // Without a chosen lifetime, no key lives longer than somebody said.
        let expires = expires.or(old.expires);

        if let Some(end) = expires.filter(|end| chosen == Some(0) || *end <= now) {
            return Err(invalid_field(
                "/expires_in_seconds",
                "The lifetime of the new key must be at least 1 second.",
                format!(
                    "the new key would expire at {}, which has passed",
                    end.to_rfc3339()
                ),
                "give the new key a lifetime: --expires 90d, or expires_in_seconds in the API",
            )
            .with_rule(&Rule::new("lifetime")));
        }

        // A chosen lifetime must outlast the grace period. An expired key has no grace period.
        let grace_seconds = call.body.grace_seconds;
        let has_expired = old.expires.is_some_and(|end| end <= now);
        if let Some(seconds) = chosen
            && seconds <= grace_seconds
            && !has_expired
        {
            return Err(invalid_field(
                "/expires_in_seconds",
                format!(
                    "The lifetime of the new key must be longer than the grace period of {}, got {}.",
                    duration(grace_seconds),
                    duration(seconds)
                ),
                "the new key would expire before the grace period ends",
                "make --expires longer than --grace, which is 1d by default; in the API, expires_in_seconds and grace_seconds",
            ).with_rule(&Rule::new("grace_period")));
        }

        // Rotation never extends the lifetime of the old key.
        let until = [grace, old.expires].into_iter().flatten().min();

        // Create the new key first, so that the account still has a working key if the second change fails.
        let made = access_keys
            .make_key(
                caller,
                tenant,
                old.scopes,
                expires,
                access_keys.label_of(&id),
                &call.query.host,
            )
            .await?;
        access_keys
            .expire(caller, tenant, &id, until, Some(&made))
            .await?;

        Ok(made)
    }
}
