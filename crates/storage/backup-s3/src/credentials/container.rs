//! Credentials from the HTTP endpoint of a container platform, such as ECS or EKS Pod Identity.

use std::net::{Ipv4Addr, Ipv6Addr};

use backup::Error;
use url::{Host, Url};

use super::connector::{Connector, parse_url};
use super::error::Rejection;
use super::issuer::Issuer;
use super::loader::Loader;
use crate::environment::{Environment, invalid};

const RELATIVE_URI: &str = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";
const FULL_URI: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
const TOKEN_FILE: &str = "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE";
const TOKEN: &str = "AWS_CONTAINER_AUTHORIZATION_TOKEN";
pub(super) const VARIABLES: [&str; 4] = [RELATIVE_URI, FULL_URI, TOKEN_FILE, TOKEN];

const ECS_AGENT: Ipv4Addr = Ipv4Addr::new(169, 254, 170, 2);
const EKS_AGENT: Ipv4Addr = Ipv4Addr::new(169, 254, 170, 23);
const EKS_AGENT_IPV6: Ipv6Addr = Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x23);

/// Returns the issuer of the container's credentials. `selected_by` is the setting that selects this source.
pub(super) fn issuer(
    environment: &Environment<'_>,
    connector: &Connector,
    region: &str,
    selected_by: &str,
) -> Result<Issuer, Rejection> {
    let mut loader = Loader::new(connector.direct(), region);
    loader.set(FULL_URI, endpoint(environment, selected_by)?);

    if let Some(path) = environment.variable(TOKEN_FILE) {
        loader.set_token_file(TOKEN_FILE, path);
    } else if let Some(token) = environment.variable(TOKEN) {
        loader.set(TOKEN, token);
    }

    Ok(Issuer::Container(Box::new(loader)))
}

/// Returns the endpoint's URL. The URL is validated here, so that a usage error is reported before any work starts.
fn endpoint(environment: &Environment<'_>, selected_by: &str) -> Result<Url, Rejection> {
    if let Some(path) = environment.variable(RELATIVE_URI) {
        Ok(relative_url(&path)?)
    } else if let Some(text) = environment.variable(FULL_URI) {
        Ok(full_url(&text)?)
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
