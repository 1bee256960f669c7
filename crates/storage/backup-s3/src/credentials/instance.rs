//! Credentials of an EC2 instance's role, from version 2 of the instance metadata service (IMDSv2).

use async_trait::async_trait;
use backup::Error;
use http::Method;

use super::cache::{Issued, Issuer};
use super::error::{CredentialError, Rejection};
use super::fetcher::{Fetcher, new_request, parse_url};
use crate::environment::{Environment, invalid};

const DISABLED: &str = "AWS_EC2_METADATA_DISABLED";
const ENDPOINT: &str = "AWS_EC2_METADATA_SERVICE_ENDPOINT";
const ENDPOINT_MODE: &str = "AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE";

/// Lifetime of a metadata token, long enough for all retries of the two requests that use the token.
const TOKEN_SECONDS: &str = "600";

/// The metadata service of an EC2 instance.
pub(super) struct Instance {
    fetcher: Fetcher,
    /// The service's URL, without a trailing slash.
    endpoint: String,
}

impl Instance {
    pub(super) fn new(environment: &Environment<'_>, fetcher: &Fetcher) -> Result<Self, Rejection> {
        if let Some(text) = environment.variable(DISABLED)
            && input::boolean(&text).map_err(|cause| invalid(format!("{DISABLED} {cause}")))?
        {
            return Err(Rejection::NoCredentials(format!(
                "{DISABLED} forbids the role of the EC2 instance; unset the variable, or use another source \
                 than --instance-role"
            )));
        }

        let url = match environment.setting(ENDPOINT) {
            Some(url) => url,
            None => default_endpoint(environment.setting(ENDPOINT_MODE).as_deref())?.to_owned(),
        };
        let url = parse_url(ENDPOINT, &url)?;

        Ok(Self {
            fetcher: fetcher.direct(),
            endpoint: url.as_str().trim_end_matches('/').to_owned(),
        })
    }

    async fn fetch(&self) -> Result<Issued, CredentialError> {
        let token_url = format!("{}/latest/api/token", self.endpoint);
        let lifetime = [("x-aws-ec2-metadata-token-ttl-seconds", TOKEN_SECONDS)];
        let token = self.text(Method::PUT, &token_url, &lifetime).await?;
        let headers = [("x-aws-ec2-metadata-token", token.as_str())];

        let roles_url = format!("{}/latest/meta-data/iam/security-credentials/", self.endpoint);
        let role = self.text(Method::GET, &roles_url, &headers).await?;

        let role_url = format!("{roles_url}{role}");
        self.fetcher.credentials(&role_url, &headers).await
    }

    async fn text(
        &self,
        method: Method,
        url: &str,
        headers: &[(&str, &str)],
    ) -> Result<String, CredentialError> {
        let request = new_request(method, url, headers)?;
        let body = self.fetcher.send(request).await?;
        Ok(String::from_utf8_lossy(&body).trim().to_owned())
    }
}

#[async_trait]
impl Issuer for Instance {
    async fn issue(&self) -> object_store::Result<Issued> {
        let context = "cannot get the role of the EC2 instance through IMDSv2";
        self.fetch()
            .await
            .map_err(|error| error.with_context(context).into())
    }
}

fn default_endpoint(mode: Option<&str>) -> Result<&'static str, Error> {
    let mode = mode.unwrap_or("IPv4");
    match mode.to_ascii_lowercase().as_str() {
        "ipv4" => Ok("http://169.254.169.254"),
        "ipv6" => Ok("http://[fd00:ec2::254]"),
        _ => Err(invalid(format!(
            "{ENDPOINT_MODE} or the profile's ec2_metadata_service_endpoint_mode must be IPv4 or IPv6, got {mode:?}"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_endpoint_mode_selects_the_address_family() {
        for (mode, is_ipv6) in [(None, false), (Some("ipv4"), false), (Some("IPv6"), true)] {
            assert_eq!(default_endpoint(mode).unwrap().contains('['), is_ipv6, "{mode:?}");
        }
        assert!(default_endpoint(Some("both")).is_err());
    }
}
