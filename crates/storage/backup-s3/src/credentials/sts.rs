//! Credentials of a role, from the STS actions `AssumeRole` and `AssumeRoleWithWebIdentity`.

use std::path::PathBuf;

use async_trait::async_trait;
use backup::Error;
use client::{Element, read_token_file};
use http::Method;
use object_store::aws::{AwsAuthorizer, AwsCredentialProvider};
use object_store::client::{HttpRequest, HttpRequestBody};
use url::Url;
use url::form_urlencoded::Serializer;

use super::cache::{Issued, Issuer};
use super::error::CredentialError;
use super::fetcher::{Fetcher, new_request, parse_url};
use crate::aws_domain::AwsDomain;
use crate::environment::Environment;

const ENDPOINT: &str = "AWS_ENDPOINT_URL_STS";
const API_VERSION: &str = "2011-06-15";
/// Default lifetime of a session, which every role allows.
const SESSION_SECONDS: u32 = 3_600;
/// Default session names. A role's trust policy can depend on them.
const ROLE_SESSION_NAME: &str = "holdfast-backup";
const WEB_IDENTITY_SESSION_NAME: &str = "WebIdentitySession";

/// The endpoint of STS.
pub(super) struct Sts {
    fetcher: Fetcher,
    url: Url,
    region: String,
    /// Whether requests go to AWS although an endpoint is configured for all services.
    ignores_generic_endpoint: bool,
}

impl Sts {
    pub(super) fn new(environment: &Environment<'_>, fetcher: &Fetcher, region: &str) -> Result<Self, Error> {
        let configured = environment.endpoint("sts", ENDPOINT)?;
        let ignores_generic_endpoint =
            configured.is_none() && environment.setting("AWS_ENDPOINT_URL").is_some();

        let url = match configured {
            Some(url) => url,
            None => regional_url(
                region,
                environment.is_on("AWS_USE_FIPS_ENDPOINT")?,
                environment.is_on("AWS_USE_DUALSTACK_ENDPOINT")?,
            ),
        };

        Ok(Self {
            fetcher: fetcher.clone(),
            url: parse_url(&format!("{ENDPOINT} or the endpoint_url of sts"), &url)?,
            region: region.to_owned(),
            ignores_generic_endpoint,
        })
    }

    /// Sends a request, and parses the credentials in the response's element `result`.
    async fn call(&self, request: HttpRequest, result: &str) -> Result<Issued, CredentialError> {
        let body = self.fetcher.send(request).await.map_err(|mut error| {
            if self.ignores_generic_endpoint {
                error.cause +=
                    &format!("; AWS_ENDPOINT_URL and endpoint_url do not apply to STS, but {ENDPOINT} does");
            }
            error
        })?;

        let document = Element::parse(&body).unwrap_or_default();
        let credentials = document
            .child(result)
            .and_then(|result| result.child("Credentials"));
        let [key_id, secret_key, token, expiration] =
            ["AccessKeyId", "SecretAccessKey", "SessionToken", "Expiration"].map(|name| {
                let field = credentials.and_then(|credentials| credentials.child(name));
                field.map_or("", |field| field.text.trim())
            });

        Issued::new(key_id, secret_key, token, expiration)
            .map_err(|defect| CredentialError::denied(format!("the response of STS has {defect}")))
    }
}

/// A role that is assumed with the credentials of another identity.
pub(super) struct AssumedRole {
    pub(super) sts: Sts,
    pub(super) source: AwsCredentialProvider,
    pub(super) role_arn: String,
    pub(super) session_name: Option<String>,
    pub(super) external_id: Option<String>,
    pub(super) duration_seconds: Option<u32>,
}

impl AssumedRole {
    fn unsigned_request(&self) -> Result<HttpRequest, CredentialError> {
        let session_name = self.session_name.as_deref().unwrap_or(ROLE_SESSION_NAME);
        let seconds = self.duration_seconds.unwrap_or(SESSION_SECONDS);

        let mut form = Serializer::new(String::new());
        form.append_pair("Action", "AssumeRole")
            .append_pair("Version", API_VERSION)
            .append_pair("RoleArn", &self.role_arn)
            .append_pair("RoleSessionName", session_name)
            .append_pair("DurationSeconds", &seconds.to_string());
        if let Some(external_id) = &self.external_id {
            form.append_pair("ExternalId", external_id);
        }

        let headers = [("content-type", "application/x-www-form-urlencoded")];
        let mut request = new_request(Method::POST, self.sts.url.as_str(), &headers)?;
        *request.body_mut() = HttpRequestBody::from(form.finish());
        Ok(request)
    }
}

#[async_trait]
impl Issuer for AssumedRole {
    async fn issue(&self) -> object_store::Result<Issued> {
        let credential = self.source.get_credential().await?;

        let mut request = self.unsigned_request()?;
        AwsAuthorizer::new(&credential, "sts", &self.sts.region).try_authorize(&mut request, None)?;

        let issued = self.sts.call(request, "AssumeRoleResult").await;
        issued.map_err(|error| role_error(error, &self.role_arn))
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
    fn request(&self, token: &str) -> Result<HttpRequest, CredentialError> {
        let session_name = self.session_name.as_deref().unwrap_or(WEB_IDENTITY_SESSION_NAME);

        let mut url = self.sts.url.clone();
        url.query_pairs_mut()
            .append_pair("Action", "AssumeRoleWithWebIdentity")
            .append_pair("Version", API_VERSION)
            .append_pair("RoleArn", &self.role_arn)
            .append_pair("RoleSessionName", session_name)
            .append_pair("DurationSeconds", &SESSION_SECONDS.to_string())
            .append_pair("WebIdentityToken", token);

        new_request(Method::POST, url.as_str(), &[])
    }

    async fn fetch(&self) -> Result<Issued, CredentialError> {
        // The file is read for each session, because the platform rotates the token.
        let token = read_token_file(&self.token_file).map_err(CredentialError::denied)?;
        let request = self.request(&token)?;

        let issued = self.sts.call(request, "AssumeRoleWithWebIdentityResult").await;
        issued.map_err(|error| CredentialError {
            fault: error.fault,
            cause: error.cause.replace(&token, "TOKEN"),
        })
    }
}

#[async_trait]
impl Issuer for WebIdentityRole {
    async fn issue(&self) -> object_store::Result<Issued> {
        self.fetch()
            .await
            .map_err(|error| role_error(error, &self.role_arn))
    }
}

fn role_error(error: CredentialError, role_arn: &str) -> object_store::Error {
    error
        .with_context(&format!("cannot assume the role {role_arn}"))
        .into()
}

fn regional_url(region: &str, is_fips: bool, is_dual_stack: bool) -> String {
    // In GovCloud, the standard endpoint is the FIPS endpoint.
    let is_always_fips = region.starts_with("us-gov-") && !is_dual_stack;
    let service = if is_fips && !is_always_fips {
        "sts-fips"
    } else {
        "sts"
    };

    let domains = AwsDomain::of(region);
    let domain = if is_dual_stack {
        domains.dual_stack
    } else {
        domains.standard
    };

    format!("https://{service}.{region}.{domain}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_endpoint_of_sts_follows_the_region_and_the_kind_of_endpoint() {
        for (region, is_fips, is_dual_stack, host) in [
            ("eu-west-1", false, false, "sts.eu-west-1.amazonaws.com"),
            ("cn-north-1", false, false, "sts.cn-north-1.amazonaws.com.cn"),
            ("eusc-de-east-1", false, false, "sts.eusc-de-east-1.amazonaws.eu"),
            ("us-east-2", true, false, "sts-fips.us-east-2.amazonaws.com"),
            ("us-gov-west-1", true, false, "sts.us-gov-west-1.amazonaws.com"),
            ("eu-west-1", false, true, "sts.eu-west-1.api.aws"),
        ] {
            assert_eq!(
                regional_url(region, is_fips, is_dual_stack),
                format!("https://{host}")
            );
        }
    }
}
