//! Credentials from one of the providers of `aws-config`.

use async_trait::async_trait;
use aws_sdk_sts::config::{Credentials, ProvideCredentials, SharedCredentialsProvider};

use super::cache::Issuer;
use super::error::CredentialError;

/// A provider of `aws-config`, as an [`Issuer`].
pub(super) struct Provided {
    provider: SharedCredentialsProvider,
    /// The beginning of an error message, which names the source.
    context: String,
}

impl Provided {
    pub(super) fn new(provider: impl ProvideCredentials + 'static, context: impl Into<String>) -> Self {
        Self {
            provider: SharedCredentialsProvider::new(provider),
            context: context.into(),
        }
    }
}

#[async_trait]
impl Issuer for Provided {
    async fn issue(&self) -> object_store::Result<Credentials> {
        let provided = self.provider.provide_credentials().await;
        provided.map_err(|error| {
            CredentialError::from_library(&error)
                .with_context(&self.context)
                .into()
        })
    }
}
