//! Keeps temporary credentials, and renews them before they expire.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use aws_credential_types::Credentials;
use object_store::CredentialProvider;
use object_store::aws::{AwsCredential, AwsCredentialProvider};
use tokio::sync::Mutex;

use super::issuer::Issuer;

/// Time before expiry at which credentials are renewed, so that they stay valid for all retries of a request.
/// Short-lived credentials are still used for at least half of their lifetime.
const RENEWAL_MARGIN: Duration = Duration::from_secs(5 * 60);

/// A credential provider that calls an [`Issuer`] for the first request, and again before the credentials expire.
pub(super) struct Cache {
    issuer: Issuer,
    latest: Mutex<Option<Entry>>,
}

struct Entry {
    credential: Arc<AwsCredential>,
    renew_at: Option<SystemTime>,
}

impl Cache {
    pub(super) fn provider(issuer: Issuer) -> AwsCredentialProvider {
        Arc::new(Self {
            issuer,
            latest: Mutex::default(),
        })
    }
}

impl fmt::Debug for Cache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Cache(redacted)")
    }
}

#[async_trait]
impl CredentialProvider for Cache {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let mut latest = self.latest.lock().await;
        if let Some(entry) = latest.as_ref()
            && entry.renew_at.is_none_or(|time| SystemTime::now() < time)
        {
            return Ok(entry.credential.clone());
        }

        let issued = self.issuer.issue().await?;
        let credential = Arc::new(AwsCredential {
            key_id: issued.access_key_id().to_owned(),
            secret_key: issued.secret_access_key().to_owned(),
            token: issued.session_token().map(str::to_owned),
        });

        *latest = Some(Entry {
            credential: credential.clone(),
            renew_at: renewal_time(&issued, SystemTime::now()),
        });
        Ok(credential)
    }
}

/// Returns the renewal time of credentials that were issued at `now`, or `None` if they do not expire.
fn renewal_time(issued: &Credentials, now: SystemTime) -> Option<SystemTime> {
    let lifetime = issued.expiry()?.duration_since(now).unwrap_or_default();
    Some(now + lifetime.saturating_sub(RENEWAL_MARGIN).max(lifetime / 2))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_renewed_before_they_expire() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000);
        let after = |seconds| now + Duration::from_secs(seconds);

        for (expiry, expected) in [
            (None, None),
            (Some(after(60 * 60)), Some(after(55 * 60))),
            (Some(after(120)), Some(after(60))),
            (Some(now - Duration::from_secs(1)), Some(now)),
        ] {
            let issued = Credentials::new("a", "b", None, expiry, "test");
            assert_eq!(renewal_time(&issued, now), expected, "{expiry:?}");
        }
    }
}
