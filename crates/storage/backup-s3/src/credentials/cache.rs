//! Keeps temporary credentials, and renews them before they expire.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use jiff::Timestamp;
use object_store::CredentialProvider;
use object_store::aws::{AwsCredential, AwsCredentialProvider};
use tokio::sync::Mutex;

/// Time before expiry at which credentials are renewed, so that they stay valid for all retries of a request.
/// Short-lived credentials are still used for at least half of their lifetime.
const RENEWAL_MARGIN: Duration = Duration::from_secs(5 * 60);

/// A service or program that issues temporary credentials.
#[async_trait]
pub(super) trait Issuer: Send + Sync {
    async fn issue(&self) -> object_store::Result<Issued>;
}

/// Credentials from an [`Issuer`], with their expiry time.
pub(super) struct Issued {
    credential: Arc<AwsCredential>,
    pub(super) expires_at: Option<Timestamp>,
}

impl Issued {
    /// Validates the fields of an issuer's response, where an empty field counts as missing. The error describes the
    /// response without quoting it.
    pub(super) fn new(
        key_id: &str,
        secret_key: &str,
        token: &str,
        expiration: &str,
    ) -> Result<Self, &'static str> {
        if key_id.is_empty() || secret_key.is_empty() {
            return Err("no AccessKeyId or no SecretAccessKey");
        }
        if ![key_id, secret_key, token].into_iter().all(is_header_text) {
            return Err("credentials that are not one line of ASCII");
        }

        let expires_at = match expiration {
            "" => None,
            text => {
                let time = text.parse::<Timestamp>();
                Some(time.map_err(|_| "an Expiration that is not an RFC 3339 timestamp")?)
            }
        };

        let credential = Arc::new(AwsCredential {
            key_id: key_id.to_owned(),
            secret_key: secret_key.to_owned(),
            token: (!token.is_empty()).then(|| token.to_owned()),
        });
        Ok(Self {
            credential,
            expires_at,
        })
    }

    /// Returns the renewal time of credentials that were issued at `now`, or `None` if they do not expire.
    fn renewal_time(&self, now: SystemTime) -> Option<SystemTime> {
        let lifetime = SystemTime::try_from(self.expires_at?)
            .ok()?
            .duration_since(now)
            .unwrap_or_default();
        Some(now + lifetime.saturating_sub(RENEWAL_MARGIN).max(lifetime / 2))
    }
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

        let issued = self.issuer.issue().await?;
        *latest = Some(Entry {
            credential: issued.credential.clone(),
            renew_at: issued.renewal_time(SystemTime::now()),
        });
        Ok(issued.credential)
    }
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
        for (expiration, seconds) in [
            ("", None),
            ("1970-01-01T02:00:00+01:00", Some(55 * 60)),
            ("1970-01-01T00:02:00Z", Some(60)),
            ("1969-12-31T23:59:59Z", Some(0)),
        ] {
            let issued = Issued::new("a", "b", "", expiration).unwrap();
            let expected = seconds.map(|seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds));
            assert_eq!(
                issued.renewal_time(SystemTime::UNIX_EPOCH),
                expected,
                "{expiration}"
            );
        }
    }

    #[test]
    fn unusable_credentials_are_rejected() {
        assert!(Issued::new("a", "", "", "").is_err());
        assert!(Issued::new("a", "b", "two\nlines", "").is_err());
        assert!(Issued::new("a", "b", "", "tomorrow").is_err());
    }
}
