//! Credentials from the program that a profile names in `credential_process`.

use std::time::SystemTime;

use async_trait::async_trait;
use aws_config::credential_process::CredentialProcessProvider;
use aws_sdk_sts::config::Credentials;

use super::cache::Issuer;
use super::error::CredentialError;
use super::provided::Provided;

const CONTEXT: &str = "cannot get credentials from the profile's credential_process";

/// A program that prints credentials.
pub(super) struct CredentialProcess(Provided);

impl CredentialProcess {
    pub(super) fn new(line: String) -> Self {
        Self(Provided::new(CredentialProcessProvider::new(line), CONTEXT))
    }
}

#[async_trait]
impl Issuer for CredentialProcess {
    async fn issue(&self) -> object_store::Result<Credentials> {
        let credentials = self.0.issue().await?;

        // Expired credentials are not cached, so the program would run again for each request.
        if credentials
            .expiry()
            .is_some_and(|expiry| expiry < SystemTime::now())
        {
            let error = CredentialError::denied("the credentials have expired");
            return Err(error.with_context(CONTEXT).into());
        }
        Ok(credentials)
    }
}
