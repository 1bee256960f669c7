//! Credentials from the HTTP endpoint of a container platform, such as ECS or EKS Pod Identity.

use std::net::{Ipv4Addr, Ipv6Addr};
use std::path::Path;

use async_trait::async_trait;
use backup::Error;
use client::read_token_file;
use url::{Host, Url};

use super::cache::{Issued, Issuer};
use super::error::{CredentialError, Rejection};
use super::fetcher::{Fetcher, parse_url};
use crate::environment::{Environment, invalid};

const RELATIVE_URI: &str = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";
const FULL_URI: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
const TOKEN_FILE: &str = "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE";
const TOKEN: &str = "AWS_CONTAINER_AUTHORIZATION_TOKEN";
pub(super) const VARIABLES: [&str; 4] = [RELATIVE_URI, FULL_URI, TOKEN_FILE, TOKEN];

const ECS_AGENT: Ipv4Addr = Ipv4Addr::new(169, 254, 170, 2);
const EKS_AGENT: Ipv4Addr = Ipv4Addr::new(169, 254, 170, 23);
const EKS_AGENT_IPV6: Ipv6Addr = Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x23);

/// The credential endpoint of a container.
pub(super) struct Container {
    fetcher: Fetcher,
    /// The variable that names the endpoint.
    variable: &'static str,
    url: Url,
    token_file: Option<String>,
    token: Option<String>,
}

impl Container {
    /// Reads the container's variables. `selected_by` is the setting that selects this source.
    pub(super) fn new(
        environment: &Environment<'_>,
        fetcher: &Fetcher,
        selected_by: &str,
    ) -> Result<Self, Rejection> {
        let (variable, url) = endpoint(environment, selected_by)?;

        Ok(Self {
            fetcher: fetcher.direct(),
            variable,
            url,
            token_file: environment.variable(TOKEN_FILE),
            token: environment.variable(TOKEN),
        })
    }

    async fn fetch(&self) -> Result<Issued, CredentialError> {
        // The file is read for each request, because the platform rotates the token.
        let token = match &self.token_file {
            Some(path) => Some(read_token_file(Path::new(path)).map_err(CredentialError::denied)?),
            None => self.token.clone(),
        };

        let header = token.as_deref().map(|token| ("authorization", token));
        self.fetcher
            .credentials(self.url.as_str(), header.as_slice())
            .await
    }
}

#[async_trait]
impl Issuer for Container {
    async fn issue(&self) -> object_store::Result<Issued> {
        let context = format!("cannot get credentials from {}", self.variable);
        self.fetch()
            .await
            .map_err(|error| error.with_context(&context).into())
    }
}

/// Returns the variable that names the endpoint, and the endpoint's validated URL.
fn endpoint(environment: &Environment<'_>, selected_by: &str) -> Result<(&'static str, Url), Rejection> {
    if let Some(path) = environment.variable(RELATIVE_URI) {
        Ok((RELATIVE_URI, relative_url(&path)?))
    } else if let Some(text) = environment.variable(FULL_URI) {
        Ok((FULL_URI, full_url(&text)?))
    } else {
        Err(Rejection::NoCredentials(format!(
            "{selected_by} needs {FULL_URI} or {RELATIVE_URI}"
        )))
    }
}

fn relative_url(path: &str) -> Result<Url, Error> {
    if !path.starts_with('/') {
        return Err(invalid(format!(
            "{RELATIVE_URI} must start with a slash; a whole URL belongs in {FULL_URI}"
        )));
    }
    parse_url(RELATIVE_URI, &format!("http://{ECS_AGENT}{path}"))
}

/// Parses a whole URL. As in the AWS SDKs, credentials must not cross the network in plain text.
fn full_url(text: &str) -> Result<Url, Error> {
    let url = parse_url(FULL_URI, text)?;

    let is_local = match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(address)) => address.is_loopback() || [ECS_AGENT, EKS_AGENT].contains(&address),
        Some(Host::Ipv6(address)) => address.is_loopback() || address == EKS_AGENT_IPV6,
        None => false,
    };
    if url.scheme() == "http" && !is_local {
        return Err(invalid(format!(
            "{FULL_URI} must use https://, a loopback address or the agent of ECS or EKS, got http://{}",
            url.authority()
        )));
    }

    Ok(url)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_relative_uri_cannot_name_another_host() {
        let url = relative_url("/v2/credentials?a=1").unwrap();
        assert_eq!(url.as_str(), format!("http://{ECS_AGENT}/v2/credentials?a=1"));
        assert!(relative_url(".example/credentials").is_err());
    }

    #[test]
    fn plain_http_to_a_remote_host_is_rejected() {
        for (url, is_accepted) in [
            ("http://localhost:8080/key", true),
            ("http://127.0.0.2/key", true),
            ("http://[::1]/key", true),
            ("https://keys.example/key", true),
            ("http://keys.example/key", false),
        ] {
            assert_eq!(full_url(url).is_ok(), is_accepted, "{url}");
        }
    }

    #[test]
    fn a_token_file_does_not_permit_plain_http_to_a_remote_host() {
        let variables = |name: &str| match name {
            FULL_URI => Some("http://keys.example/key".to_owned()),
            TOKEN_FILE => Some("token".to_owned()),
            _ => None,
        };
        let environment = Environment::new(&variables).unwrap();

        let rejection = endpoint(&environment, FULL_URI).unwrap_err();
        assert!(matches!(rejection, Rejection::Invalid(_)), "{rejection:?}");
    }
}
