//! Credentials of an EC2 instance's role, from version 2 of the instance metadata service (IMDSv2).

use aws_config::imds::Client;
use aws_config::imds::credentials::ImdsCredentialsProvider;
use aws_config::provider_config::ProviderConfig;
use backup::Error;

use super::connector::{Connector, parse_url};
use super::error::Rejection;
use super::issuer::{ISSUE_TIMEOUT, Issuer};
use crate::environment::{Environment, invalid};

const DISABLED: &str = "AWS_EC2_METADATA_DISABLED";
const ENDPOINT: &str = "AWS_EC2_METADATA_SERVICE_ENDPOINT";
const ENDPOINT_MODE: &str = "AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE";

/// Returns the issuer of the instance's credentials.
pub(super) fn issuer(environment: &Environment<'_>, connector: &Connector) -> Result<Issuer, Rejection> {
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

    // The library's own timeouts would end the connector's retries early.
    let config = ProviderConfig::without_region().with_http_client(connector.direct());
    let client = Client::builder()
        .configure(&config)
        .endpoint(url.as_str())
        .map_err(|error| invalid(format!("{ENDPOINT} is invalid: {error}")))?
        .operation_attempt_timeout(2 * ISSUE_TIMEOUT)
        .operation_timeout(2 * ISSUE_TIMEOUT)
        .build();

    let provider = ImdsCredentialsProvider::builder()
        .configure(&config)
        .imds_client(client);
    Ok(Issuer::Instance(Box::new(provider.build())))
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
