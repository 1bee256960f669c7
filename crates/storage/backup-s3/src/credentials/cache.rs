//! Keeps temporary credentials, and renews them before they expire.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use aws_sdk_sts::config::Credentials;
use object_store::CredentialProvider;
use object_store::aws::{AwsCredential, AwsCredentialProvider};
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::error::CredentialError;

/// Time before expiry at which credentials are renewed, so that they stay valid for all retries of a request.
/// Short-lived credentials are still used for at least half of their lifetime.
const RENEWAL_MARGIN: Duration = Duration::from_secs(5 * 60);
/// Timeout for an [`Issuer`], including its retries. It is long enough for the user to confirm a second factor.
const ISSUE_TIMEOUT: Duration = Duration::from_secs(60);

/// A service or program that issues temporary credentials.
#[async_trait]
pub(super) trait Issuer: Send + Sync {
    async fn issue(&self) -> object_store::Result<Credentials>;
}

/// A credential provider that calls an [`Issuer`] for the first request, and again before the credentials expire.
pub(super) struct Cache {
    issuer: Box<dyn Issuer>,
    latest: Mutex<Option<Entry>>,
}

struct Entry {
    credential: Arc<AwsCredential>,
    renew_at: Option<SystemTime>,
}

impl Cache {
    pub(super) fn provider(issuer: impl Issuer + 'static) -> AwsCredentialProvider {
        Arc::new(Self {
            issuer: Box::new(issuer),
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

        let issued = timeout(ISSUE_TIMEOUT, self.issuer.issue()).await.map_err(|_| {
            let seconds = ISSUE_TIMEOUT.as_secs();
            CredentialError::unavailable(format!("no credentials were issued within {seconds} s"))
        })??;

        let credential = Arc::new(signing_credential(&issued)?);
        *latest = Some(Entry {
            credential: credential.clone(),
            renew_at: renewal_time(&issued, SystemTime::now()),
        });
        Ok(credential)
    }
}

/// Converts credentials for `object_store`. An empty session token counts as missing.
fn signing_credential(issued: &Credentials) -> Result<AwsCredential, CredentialError> {
    let key_id = issued.access_key_id();
    let secret_key = issued.secret_access_key();
    let token = issued.session_token().filter(|token| !token.is_empty());

    let is_usable = |text: &str| !text.is_empty() && is_header_text(text);
    if ![key_id, secret_key].into_iter().chain(token).all(is_usable) {
        return Err(CredentialError::denied(
            "an issued key id, secret key or session token is not one line of ASCII",
        ));
    }

    Ok(AwsCredential {
        key_id: key_id.to_owned(),
        secret_key: secret_key.to_owned(),
        token: token.map(str::to_owned),
    })
}

/// Returns the renewal time of credentials that were issued at `now`, or `None` if they do not expire.
fn renewal_time(issued: &Credentials, now: SystemTime) -> Option<SystemTime> {
    let lifetime = issued.expiry()?.duration_since(now).unwrap_or_default();
    Some(now + lifetime.saturating_sub(RENEWAL_MARGIN).max(lifetime / 2))
}

/// Returns whether `text` is valid in an HTTP header. `object_store` panics on invalid header text.
pub(super) fn is_header_text(text: &str) -> bool {
    text.chars().all(|c| c.is_ascii() && !c.is_control())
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

    #[test]
    fn unusable_credentials_are_rejected() {
        for (secret_key, token) in [("", ""), ("b", "two\nlines")] {
            let issued = Credentials::new("a", secret_key, Some(token.to_owned()), None, "test");
            assert!(signing_credential(&issued).is_err(), "{secret_key:?} {token:?}");
        }
    }
}
