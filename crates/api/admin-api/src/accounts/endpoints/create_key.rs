//! `POST /api/v1/tenants/{tenant}/keys`.

pub(crate) use admin_model::accounts::keys::CreateKey;
use admin_model::accounts::keys::{KeyWish, NewKey};
use broker::Broker;

use crate::accounts::keys::{AccessKeys, key_expiry};
use crate::accounts::labels::checked_label;
use crate::accounts::scopes::checked_scopes;
use crate::protocol::refusals::invalid;
use crate::protocol::rule::Rule;
use crate::routing::endpoint::{AdminAnswer, Call, Endpoint, Runs, StatusCode};
use crate::state::resolver::Resolver;

const REFUSED: &str = "the key cannot be created";

impl Endpoint for CreateKey {
    const SUMMARY: &'static str = "Creates an access key; only this response contains its secret";
    const STATUS: StatusCode = StatusCode::CREATED;
    const RUNS: Runs = Runs::Here;
    type Services = (AccessKeys, Resolver, Broker);

    async fn run(
        (access_keys, resolver, broker): &Self::Services,
        call: Call<Self>,
    ) -> Result<NewKey, AdminAnswer> {
        let caller = &call.context.caller;
        let tenant = resolver.own_account(caller, &call.path.tenant)?;
        let KeyWish {
            scopes,
            expires_in_seconds,
            label,
        } = call.body;

        let label = checked_label(label.as_deref())?;
        let scopes = checked_scopes(&scopes, REFUSED).map_err(|error| error.at("/scopes"))?;
        if expires_in_seconds == Some(0) {
            return Err(invalid(
                REFUSED,
                "a key must be valid for at least 1 second",
                "leave out the time for a key that never expires",
            )
            .with_rule(&Rule::new("lifetime").at("/expires_in_seconds")));
        }

        let expires =
            key_expiry(broker, expires_in_seconds).map_err(|error| error.at("/expires_in_seconds"))?;
        access_keys
            .make_key(caller, tenant, scopes, expires, label, &call.query.host)
            .await
    }
}
