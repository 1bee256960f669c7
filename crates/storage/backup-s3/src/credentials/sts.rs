//! Credentials of a role, from the STS actions `AssumeRole` and `AssumeRoleWithWebIdentity`.
//!
//! The SDK's client is called directly. The web identity provider of `aws-config` would send the token to
//! `AWS_ENDPOINT_URL`, which may name a queue server.

use std::error::Error as StdError;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use aws_sdk_sts::config::retry::RetryConfig;
use aws_sdk_sts::config::{BehaviorVersion, Credentials, IdentityCache, Region};
use aws_sdk_sts::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_sts::types::Credentials as Session;
use aws_sdk_sts::{Client, Config};
use backup::Error;
use client::read_token_file;
use object_store::aws::AwsCredentialProvider;

use super::cache::Issuer;
use super::connector::{Connector, parse_url};
use super::error::CredentialError;
use crate::environment::Environment;

const ENDPOINT: &str = "AWS_ENDPOINT_URL_STS";
/// Maximum delay between two attempts.
const BACKOFF_MAX: Duration = Duration::from_secs(5);
/// Default lifetime of a session, which every role allows.
const SESSION_SECONDS: i32 = 3_600;
/// Default session names. A role's trust policy can depend on them.
const ROLE_SESSION_NAME: &str = "holdfast-backup";
const WEB_IDENTITY_SESSION_NAME: &str = "WebIdentitySession";

/// The settings for calling STS.
pub(super) struct Sts {
    config: Config,
    /// Whether requests go to AWS although an endpoint is configured for all services.
    ignores_generic_endpoint: bool,
}

impl Sts {
    pub(super) fn new(
        environment: &Environment<'_>,
        connector: &Connector,
        region: &str,
        attempts: u32,
    ) -> Result<Self, Error> {
        let configured = environment.endpoint("sts", ENDPOINT)?;
        let ignores_generic_endpoint =
            configured.is_none() && environment.setting("AWS_ENDPOINT_URL").is_some();

        let retry = RetryConfig::standard()
            .with_max_attempts(attempts)
            .with_max_backoff(BACKOFF_MAX);
        let builder = Config::builder()
            .behavior_version(BehaviorVersion::latest())
            .region(Region::new(region.to_owned()))
            .http_client(connector.clone())
            .retry_config(retry)
            .identity_cache(IdentityCache::no_cache());

        let builder = match configured {
            Some(url) => {
                let url = parse_url(&format!("{ENDPOINT} or the endpoint_url of sts"), &url)?;
                builder.endpoint_url(url.as_str())
            }
            None => builder
                .use_fips(environment.is_on("AWS_USE_FIPS_ENDPOINT")?)
                .use_dual_stack(environment.is_on("AWS_USE_DUALSTACK_ENDPOINT")?),
        };

        Ok(Self {
            config: builder.build(),
            ignores_generic_endpoint,
        })
    }

    /// Describes a failed call. Only the code and message of a response are shown, because other text can quote the
    /// request with its token.
    fn describe<E>(&self, error: &SdkError<E>) -> CredentialError
    where
        E: StdError + ProvideErrorMetadata + 'static,
    {
        let mut described = match (error.raw_response(), error.code()) {
            (Some(response), Some(code)) => {
                let status = response.status().as_u16();
                let cause = format!(
                    "STS returns {status} {code}: {}",
                    error.message().unwrap_or_default()
                );
                if matches!(code, "Throttling" | "IDPCommunicationError") {
                    CredentialError::unavailable(cause)
                } else {
                    CredentialError::denied(cause)
                }
            }
            (Some(response), None) => {
                let status = response.status().as_u16();
                CredentialError::denied(format!("STS returns {status} without credentials"))
            }
            (None, _) => CredentialError::from_library(error),
        };

        if self.ignores_generic_endpoint {
            described.cause +=
                &format!("; AWS_ENDPOINT_URL and endpoint_url do not apply to STS, but {ENDPOINT} does");
        }
        described
    }
}

/// A role that is assumed with the credentials of another identity.
pub(super) struct AssumedRole {
    pub(super) sts: Sts,
    pub(super) source: AwsCredentialProvider,
    pub(super) role_arn: String,
    pub(super) session_name: Option<String>,
    pub(super) external_id: Option<String>,
    pub(super) duration_seconds: Option<i32>,
}

#[async_trait]
impl Issuer for AssumedRole {
    async fn issue(&self) -> object_store::Result<Credentials> {
        let source = self.source.get_credential().await?;
        let source = Credentials::new(
            &source.key_id,
            &source.secret_key,
            source.token.clone(),
            None,
            "source",
        );
        let config = self.sts.config.to_builder().credentials_provider(source).build();

        let call = Client::from_conf(config)
            .assume_role()
            .role_arn(&self.role_arn)
            .role_session_name(self.session_name.as_deref().unwrap_or(ROLE_SESSION_NAME))
            .duration_seconds(self.duration_seconds.unwrap_or(SESSION_SECONDS))
            .set_external_id(self.external_id.clone());

        Box::pin(call.send())
            .await
            .map_err(|error| self.sts.describe(&error))
            .and_then(|output| session_credentials(output.credentials))
            .map_err(|error| role_error(error, &self.role_arn))
    }
}

/// A role that is assumed with an OpenID Connect token.
pub(super) struct WebIdentityRole {
    pub(super) sts: Sts,
    pub(super) token_file: PathBuf,
    pub(super) role_arn: String,
    pub(super) session_name: Option<String>,
}

impl WebIdentityRole {
    async fn fetch(&self) -> Result<Credentials, CredentialError> {
        // The file is read for each session, because the platform rotates the token.
        let token = read_token_file(&self.token_file).map_err(CredentialError::denied)?;

        let call = Client::from_conf(self.sts.config.clone())
            .assume_role_with_web_identity()
            .role_arn(&self.role_arn)
            .role_session_name(self.session_name.as_deref().unwrap_or(WEB_IDENTITY_SESSION_NAME))
            .duration_seconds(SESSION_SECONDS)
            .web_identity_token(&token);

        let output = Box::pin(call.send()).await.map_err(|error| {
            let mut described = self.sts.describe(&error);
            described.cause = described.cause.replace(&token, "TOKEN");
            described
        })?;
        session_credentials(output.credentials)
    }
}

#[async_trait]
impl Issuer for WebIdentityRole {
    async fn issue(&self) -> object_store::Result<Credentials> {
        self.fetch()
            .await
            .map_err(|error| role_error(error, &self.role_arn))
    }
}

fn session_credentials(session: Option<Session>) -> Result<Credentials, CredentialError> {
    let session = session.ok_or_else(|| CredentialError::denied("the response of STS has no credentials"))?;
    let expiry = SystemTime::try_from(session.expiration)
        .map_err(|_| CredentialError::denied("the response of STS has an invalid Expiration"))?;

    Ok(Credentials::new(
        session.access_key_id,
        session.secret_access_key,
        Some(session.session_token),
        Some(expiry),
        "STS",
    ))
}

fn role_error(error: CredentialError, role_arn: &str) -> object_store::Error {
    error
        .with_context(&format!("cannot assume the role {role_arn}"))
        .into()
}
