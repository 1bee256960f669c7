//! Fetches credentials from the chosen source.

use std::time::Duration;

use aws_config::imds::credentials::ImdsCredentialsProvider;
use aws_credential_types::Credentials;
use aws_credential_types::provider::ProvideCredentials;
use tokio::time::timeout;

use super::error::CredentialError;
use super::loader::Loader;
use super::process::CredentialProcess;
use super::sts::{AssumedRole, WebIdentityRole};

/// Timeout for an [`Issuer`], including its retries. It is long enough for the user to type a second factor.
pub(super) const ISSUE_TIMEOUT: Duration = Duration::from_secs(60);

/// A source of credentials, with its settings.
pub(super) enum Issuer {
    Key(Credentials),
    Process(CredentialProcess),
    Container(Box<Loader>),
    Instance(Box<ImdsCredentialsProvider>),
    WebIdentity(Box<WebIdentityRole>),
    Role(Box<AssumedRole>),
}

impl Issuer {
    /// Fetches credentials that are fit for signing a request.
    pub(super) async fn issue(&self) -> Result<Credentials, CredentialError> {
        let issued = timeout(ISSUE_TIMEOUT, Box::pin(self.fetch())).await;
        let issued = issued.unwrap_or_else(|_| {
            let seconds = ISSUE_TIMEOUT.as_secs();
            Err(CredentialError::unavailable(format!(
                "no response within {seconds} s"
            )))
        });

        issued
            .and_then(|issued| validate(&issued))
            .map_err(|error| error.with_context(&self.describe_failure()))
    }

    async fn fetch(&self) -> Result<Credentials, CredentialError> {
        match self {
            Self::Key(key) => Ok(key.clone()),
            Self::Process(process) => process.credentials().await,
            Self::Container(loader) => loader.credentials().await,
            Self::Instance(provider) => Ok(provider.provide_credentials().await?),
            Self::WebIdentity(role) => role.credentials().await,
            Self::Role(role) => role.credentials().await,
        }
    }

    fn describe_failure(&self) -> String {
        match self {
            Self::Key(_) => "cannot use the access key".to_owned(),
            Self::Process(_) => "cannot get credentials from the profile's credential_process".to_owned(),
            Self::Container(_) => "cannot get credentials from the container's endpoint".to_owned(),
            Self::Instance(_) => "cannot get the role of the EC2 instance through IMDSv2".to_owned(),
            Self::WebIdentity(role) => format!("cannot assume the role {}", role.arn),
            Self::Role(role) => format!("cannot assume the role {}", role.arn),
        }
    }
}

/// Rejects credentials that do not fit in a header. An empty session token counts as missing.
fn validate(issued: &Credentials) -> Result<Credentials, CredentialError> {
    let key_id = issued.access_key_id();
    let secret_key = issued.secret_access_key();
    let token = issued.session_token().filter(|token| !token.is_empty());

    if ![key_id, secret_key].into_iter().chain(token).all(is_header_text) {
        return Err(CredentialError::denied(
            "the key id, secret key or session token is not one line of ASCII",
        ));
    }

    let token = token.map(str::to_owned);
    Ok(Credentials::new(
        key_id,
        secret_key,
        token,
        issued.expiry(),
        "issuer",
    ))
}

/// Returns whether `text` is one line of ASCII. `object_store` panics on text that is invalid in a header.
pub(super) fn is_header_text(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii() && !c.is_control())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unusable_credentials_are_rejected() {
        for (secret_key, token) in [("", ""), ("b", "two\nlines")] {
            let issued = Credentials::new("a", secret_key, Some(token.to_owned()), None, "test");
            assert!(validate(&issued).is_err(), "{secret_key:?} {token:?}");
        }
    }
}
