//! Credentials of a role, from the STS actions `AssumeRole` and `AssumeRoleWithWebIdentity`.

use std::pin::Pin;
use std::time::Duration;

use aws_config::sts::AssumeRoleProvider;
use aws_credential_types::Credentials;
use aws_credential_types::provider::ProvideCredentials;
use backup::Error;

use super::connector::{Connector, parse_url};
use super::error::CredentialError;
use super::issuer::Issuer;
use super::loader::Loader;
use super::source::{ROLE_VARIABLE, SESSION_NAME_VARIABLE, TOKEN_FILE_VARIABLE};
use crate::environment::Environment;

const ENDPOINT: &str = "AWS_ENDPOINT_URL_STS";
/// Default lifetime of a session, which every role allows.
const SESSION_LIFETIME: Duration = Duration::from_secs(3_600);
/// Default session names. A role's trust policy can depend on them.
const ROLE_SESSION_NAME: &str = "holdfast-backup";
const WEB_IDENTITY_SESSION_NAME: &str = "WebIdentitySession";

/// The settings for calling STS.
pub(super) struct Sts {
    loader: Loader,
    /// Whether requests go to AWS although an endpoint is configured for all services.
    ignores_generic_endpoint: bool,
}

impl Sts {
    pub(super) fn new(
        environment: &Environment<'_>,
        connector: &Connector,
        region: &str,
    ) -> Result<Self, Error> {
        let mut loader = Loader::new(connector.clone(), region);
        let configured = environment.endpoint("sts", ENDPOINT)?;

        if let Some(url) = &configured {
            loader.set(
                ENDPOINT,
                parse_url(&format!("{ENDPOINT} or the endpoint_url of sts"), url)?,
            );
        } else {
            for variable in ["AWS_USE_FIPS_ENDPOINT", "AWS_USE_DUALSTACK_ENDPOINT"] {
                loader.set(variable, environment.is_on(variable)?.to_string());
            }
        }

        Ok(Self {
            loader,
            ignores_generic_endpoint: configured.is_none()
                && environment.setting("AWS_ENDPOINT_URL").is_some(),
        })
    }

    fn add_hint(&self, mut error: CredentialError) -> CredentialError {
        if self.ignores_generic_endpoint {
            error.cause +=
                &format!("; AWS_ENDPOINT_URL and endpoint_url do not apply to STS, but {ENDPOINT} does");
        }
        error
    }
}

/// A role that is assumed with the credentials of another identity.
pub(super) struct AssumedRole {
    pub(super) sts: Sts,
    pub(super) source: Issuer,
    pub(super) arn: String,
    pub(super) session_name: Option<String>,
    pub(super) external_id: Option<String>,
    pub(super) lifetime: Option<Duration>,
}

/// A boxed future. The compiler needs its type written out, because the source of a role can be another role.
type Issuing<'a> = Pin<Box<dyn Future<Output = Result<Credentials, CredentialError>> + Send + 'a>>;

impl AssumedRole {
    pub(super) fn credentials(&self) -> Issuing<'_> {
        Box::pin(async move {
            let source = self.source.issue().await?;
            let config = Box::pin(self.sts.loader.config().credentials_provider(source).load()).await;

            let mut builder = AssumeRoleProvider::builder(&self.arn)
                .configure(&config)
                .session_name(self.session_name.as_deref().unwrap_or(ROLE_SESSION_NAME))
                .session_length(self.lifetime.unwrap_or(SESSION_LIFETIME));
            if let Some(id) = &self.external_id {
                builder = builder.external_id(id);
            }
            let provider = Box::pin(builder.build()).await;

            let session = provider.provide_credentials().await;
            session.map_err(|error| self.sts.add_hint(error.into()))
        })
    }
}

/// A role that is assumed with an OpenID Connect token.
pub(super) struct WebIdentityRole {
    sts: Sts,
    pub(super) arn: String,
}

impl WebIdentityRole {
    pub(super) fn new(mut sts: Sts, arn: String, token_file: String, session_name: Option<&str>) -> Self {
        let session_name = session_name.unwrap_or(WEB_IDENTITY_SESSION_NAME);

        sts.loader.set(ROLE_VARIABLE, &arn);
        sts.loader.set(SESSION_NAME_VARIABLE, session_name);
        sts.loader.set_token_file(TOKEN_FILE_VARIABLE, token_file);
        Self { sts, arn }
    }

    pub(super) async fn credentials(&self) -> Result<Credentials, CredentialError> {
        let session = self.sts.loader.credentials().await;
        session.map_err(|error| self.sts.add_hint(error))
    }
}
