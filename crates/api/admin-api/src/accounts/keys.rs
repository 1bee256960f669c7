//! Creation, listing, labelling and expiry of access keys.

use std::sync::Arc;

use admin_model::accounts::keys::{Key, NewKey};
use api_core::ApiCore;
use broker::{Broker, OsRandom, Random};
use diagnosis::findings::{REPLACED_BY, Watch};
use queue_core::{AccessKey, Credential, NewCredential, OperatorChange, Tenant};
use types::{TenantId, WallTime};

use crate::access::directory::Directory;
use crate::access::secret_box::SecretBox;
use crate::accounts::origins::grant;
use crate::checkup::SealKeyCheck;
use crate::protocol::answer::AdminAnswer;
use crate::protocol::caller::Caller;
use crate::protocol::refusals::{invalid, not_found};
use crate::protocol::rule::Rule;
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::clock::seconds_until;
use crate::state::resolver::Resolver;
use crate::state::server_state::{FromState, ServerState};

/// Prefix of every generated access key id.
const PREFIX: &str = "HFAK";
/// Number of random characters after the prefix (80 bits).
const ID_CHARACTERS: usize = 16;
/// Number of random characters in a secret (200 bits).
pub(crate) const SECRET_CHARACTERS: usize = 40;
/// Maximum lifetime of a key or an operator that has an expiry.
const LIFE_SECONDS_MAX: u64 = 10 * 365 * 86_400;
/// Alphabet of ids and secrets. The characters are hard to confuse and never need escaping.
const ALPHABET: &[u8; 32] = b"ABCDEFGHJKLMNPQRSTUVWXYZ23456789";

/// Service that creates, lists and changes the access keys of managed accounts.
#[derive(Debug, Clone)]
pub(crate) struct AccessKeys {
    key_check: SealKeyCheck,
    resolver: Resolver,
    audit: AuditLog,
    broker: Broker,
    directory: Arc<Directory>,
    watch: Arc<Watch>,
    core: ApiCore,
}

impl FromState for AccessKeys {
    fn from_state(state: &ServerState) -> Self {
        Self {
            key_check: state.service(),
            resolver: state.service(),
            audit: state.service(),
            broker: state.service(),
            directory: state.service(),
            watch: state.service(),
            core: state.service(),
        }
    }
}

impl AccessKeys {
    pub(crate) async fn make_key(
        &self,
        caller: &Caller,
        tenant: TenantId,
        scopes: Vec<Box<str>>,
        expires: Option<WallTime>,
        label: Option<Box<str>>,
        host: &str,
    ) -> Result<NewKey, AdminAnswer> {
        Box::pin(self.key_check.require_shared_seal_key()).await?;

        let id = format!("{PREFIX}{}", random_text(ID_CHARACTERS));
        let secret = random_text(SECRET_CHARACTERS);

        let mut detail = format!("{id} {}", scopes.join(" ")).trim_end().to_owned();
        detail.extend(expires.map(|at| format!(", expires {}", at.to_rfc3339())));
        let note = AuditNote {
            action: "key.create",
            target: &tenant.to_string(),
            detail: &detail,
        };

        let key = AccessKey {
            secret: self.directory.secrets.seal(&id, &secret),
            scopes: scopes.clone(),
            created: self.broker.wall_now(),
            expires,
        };
        let credential = NewCredential::Key {
            tenant,
            id: id.as_str().into(),
            key,
        };

        self.audit
            .change(caller, note, grant(caller, credential, None))
            .await?;
        if label.is_some() {
            self.label_key(caller, tenant, &id, label.as_deref()).await?;
        }

        Ok(NewKey {
            label,
            endpoint: self.watch.host.sqs_url(host),
            region: self.core.options().region.to_string(),
            access_key_id: id,
            secret_access_key: secret,
            account: tenant.to_string(),
            scopes,
            expires: expires.map(WallTime::to_rfc3339),
        })
    }

    /// Returns the keys of a managed account.
    pub(crate) fn keys_of(&self, id: TenantId, tenant: &Tenant) -> Vec<Key> {
        let now = self.broker.wall_now();
        let records = self.directory.records();
        let last_used = |id: &str| self.directory.last_used(&records, id);

        let keys = tenant.keys.iter().map(|(key_id, key)| Key {
            access_key_id: key_id.to_string(),
            account: id.to_string(),
            scopes: key.scopes.clone(),
            label: records
                .key_details
                .get(key_id)
                .and_then(|details| details.label.clone()),
            last_used: last_used(key_id).map(WallTime::to_rfc3339),
            last_used_seconds: last_used(key_id).map(|at| now.as_seconds().saturating_sub(at.as_seconds())),
            created: key.created.to_rfc3339(),
            created_by: records
                .creator(&Credential::Key(id, key_id.clone()))
                .map(str::to_owned),
            expires: key.expires.map(WallTime::to_rfc3339),
            expires_in_seconds: key.expires.map(|expires| seconds_until(&self.broker, expires)),
            lifetime_seconds: lifetime_seconds(key),
            expired: key.expires.is_some_and(|expires| expires <= now),
            readable: self.directory.secrets.open(key_id, &key.secret).is_some(),
            encrypted: !SecretBox::is_plain(&key.secret),
        });
        keys.collect()
    }

    pub(crate) fn find_key(&self, id: &str) -> Result<(TenantId, AccessKey), AdminAnswer> {
        let found = self.resolver.look_up(|records| {
            let mut tenants = records.tenants.iter();
            tenants.find_map(|(tenant, managed)| Some((*tenant, managed.keys.get(id)?.clone())))
        })?;
        found.ok_or_else(|| {
            let hint = "list them: GET /api/v1/tenants/ACCOUNT/keys; to revoke a key of the configuration file, remove it there and restart";
            not_found("key", id, Some(hint.to_owned()))
        })
    }

    /// Sets or removes the expiry of a key. The audit note also names the `replacement` key, if there is one.
    pub(crate) async fn expire(
        &self,
        caller: &Caller,
        tenant: TenantId,
        id: &str,
        expires: Option<WallTime>,
        replacement: Option<&NewKey>,
    ) -> Result<(), AdminAnswer> {
        let mut until = expires.map_or_else(|| "never".to_owned(), WallTime::to_rfc3339);
        until.extend(replacement.map(|new| format!("{REPLACED_BY}{}", new.access_key_id)));

        let note = AuditNote {
            action: "key.expire",
            target: id,
            detail: &until,
        };
        let change = OperatorChange::ExpireKey {
            tenant,
            id: id.into(),
            expires,
        };
        self.audit.change(caller, note, change).await
    }

    pub(crate) fn label_of(&self, id: &str) -> Option<Box<str>> {
        self.directory.records().key_details.get(id)?.label.clone()
    }

    /// Sets or removes the label of a key.
    pub(crate) async fn label_key(
        &self,
        caller: &Caller,
        tenant: TenantId,
        id: &str,
        label: Option<&str>,
    ) -> Result<(), AdminAnswer> {
        let old = self.label_of(id);
        let [from, to] = [old.as_deref(), label].map(|label| label.unwrap_or("no label"));
        let note = AuditNote {
            action: "key.label",
            target: id,
            detail: &format!("from {from} to {to}"),
        };
        let change = OperatorChange::LabelKey {
            tenant,
            id: id.into(),
            label: label.map(Box::from),
        };
        let differs = old.as_deref() != label;
        self.audit.change_setting(caller, note, change, differs).await
    }
}

/// Returns the time from a key's creation to its expiry, or `None` if the key never expires.
fn lifetime_seconds(key: &AccessKey) -> Option<u64> {
    let millis = key.expires?.as_millis().saturating_sub(key.created.as_millis());

    // Round up, because the expiry is computed a moment before the time of creation.
    Some(millis.div_ceil(1_000).min(LIFE_SECONDS_MAX))
}

/// Returns the expiry of a key that is valid for `seconds` from now.
pub(crate) fn key_expiry(broker: &Broker, seconds: Option<u64>) -> Result<Option<WallTime>, AdminAnswer> {
    expiry_after(broker, "key", seconds)
}

/// Returns the expiry of a credential that is valid for `seconds` from now. `kind` names the credential in the error
/// for a lifetime that is too long.
pub(crate) fn expiry_after(
    broker: &Broker,
    kind: &str,
    seconds: Option<u64>,
) -> Result<Option<WallTime>, AdminAnswer> {
    let Some(seconds) = seconds else { return Ok(None) };
    if seconds > LIFE_SECONDS_MAX {
        return Err(invalid(
            format!("the lifetime of the {kind} is too long"),
            format!("{seconds} seconds are more than {LIFE_SECONDS_MAX}"),
            format!("leave out the time, and the {kind} never expires"),
        )
        .with_rule(&Rule::new("lifetime")));
    }

    let now = broker.wall_now().as_millis();
    Ok(Some(WallTime::from_millis(now + 1_000 * seconds)))
}

/// Returns a random string. The characters are uniformly distributed, because the length of the alphabet divides 256.
pub(crate) fn random_text(characters: usize) -> String {
    let mut bytes = vec![0; characters];
    OsRandom.fill(&mut bytes);
    let character = |byte: &u8| char::from(ALPHABET[usize::from(byte % 32)]);
    bytes.iter().map(character).collect()
}
