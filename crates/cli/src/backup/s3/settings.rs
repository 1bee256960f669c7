//! Configures the S3 client from the variables and the profile that the AWS CLI reads.

use std::time::Duration;

use ::backup::{Error, Fault};
use client::Endpoint;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Setting, Checksum};
use object_store::{BackoffConfig, RetryConfig};

use super::transport::Transport;
use crate::aws::Profile;
use crate::connection::access::trimmed;

const ATTEMPTS: usize = 8;
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// No attempt begins later than this, so a change ends long before the lease under which it began.
const RETRY_TIMEOUT: Duration = Duration::from_secs(45);

/// The variables by which a platform lends a role to a pod or a task. The library uses a group only if all of it is set.
const ROLES: [&[(&str, Setting)]; 3] = [
    &[
        ("AWS_WEB_IDENTITY_TOKEN_FILE", Setting::WebIdentityTokenFile),
        ("AWS_ROLE_ARN", Setting::RoleArn),
    ],
    &[(
        "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
        Setting::ContainerCredentialsRelativeUri,
    )],
    &[
        (
            "AWS_CONTAINER_CREDENTIALS_FULL_URI",
            Setting::ContainerCredentialsFullUri,
        ),
        (
            "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
            Setting::ContainerAuthorizationTokenFile,
        ),
    ],
];
const ROLE_OPTIONS: [(&str, Setting); 3] = [
    ("AWS_ROLE_SESSION_NAME", Setting::RoleSessionName),
    ("AWS_ENDPOINT_URL_STS", Setting::StsEndpoint),
    ("AWS_EC2_METADATA_SERVICE_ENDPOINT", Setting::MetadataEndpoint),
];
/// A profile has the same names in lower case.
const ACCESS_KEY: [(&str, Setting); 3] = [
    ("AWS_ACCESS_KEY_ID", Setting::AccessKeyId),
    ("AWS_SECRET_ACCESS_KEY", Setting::SecretAccessKey),
    ("AWS_SESSION_TOKEN", Setting::Token),
];

/// Returns the client of a bucket; none if there are no credentials. It has not sent anything yet.
pub(super) fn client(bucket: &str, allows_instance_role: bool) -> Result<Option<AmazonS3>, Error> {
    let profile = Profile::of_environment(&variable).map_err(invalid)?;
    let setting = |variables: [&str; 2], name| {
        variables
            .into_iter()
            .find_map(variable)
            .or_else(|| trimmed(profile.setting(name)))
    };
    let region =
        setting(["AWS_REGION", "AWS_DEFAULT_REGION"], "region").unwrap_or_else(|| "us-east-1".to_owned());
    if !region
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
    {
        return Err(invalid(format!("{region:?} is not the name of a region")));
    }
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(bucket)
        .with_region(region)
        .with_retry(retries()?)
        // A bucket with Object Lock demands a checksum, and the signature needs this one anyway.
        .with_checksum_algorithm(Checksum::SHA256)
        .with_disable_bulk_delete(true)
        .with_http_connector(Transport::new(
            variable("AWS_CA_BUNDLE").or_else(|| trimmed(profile.setting("ca_bundle"))),
        ));
    builder = match setting(["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"], "endpoint_url") {
        Some(url) => builder.with_endpoint(
            endpoint(&url).map_err(|error| invalid(format!("the endpoint of S3 is invalid: {error}")))?,
        ),
        // The certificates of AWS do not cover a bucket with dots as part of the host name.
        None => builder.with_virtual_hosted_style_request(
            !bucket.contains(|c: char| c.is_uppercase() || "._".contains(c)),
        ),
    };
    let credentials = credentials(&profile)?;
    // Without credentials, the library asks the metadata service.
    if credentials.is_empty() && !allows_instance_role {
        return Ok(None);
    }
    for (setting, value) in credentials.into_iter().chain(values(&ROLE_OPTIONS, variable)) {
        let value = if setting == Setting::MetadataEndpoint {
            value.trim_end_matches('/')
        } else {
            &value
        };
        builder = builder.with_config(setting, value);
    }
    builder
        .build()
        .map(Some)
        .map_err(|error| invalid(error.to_string()))
}

/// Checks a URL with the library's parser too, because the library panics over one that it cannot parse.
fn endpoint(text: &str) -> Result<String, String> {
    let url = url::Url::parse(&Endpoint::typed(text)?.to_string());
    url.map(String::from).map_err(|error| error.to_string())
}

/// Returns the first credentials that are set: a key in the variables, a key in the profile, or a role.
fn credentials(profile: &Profile) -> Result<Vec<(Setting, String)>, Error> {
    let of_profile = values(&ACCESS_KEY, |name| trimmed(profile.setting(&name.to_lowercase())));
    for key in [values(&ACCESS_KEY, variable), of_profile] {
        let is_usable = key
            .iter()
            .all(|(_, value)| value.chars().all(|c| c.is_ascii() && !c.is_control()));
        match key
            .iter()
            .filter(|(setting, _)| *setting != Setting::Token)
            .count()
        {
            0 => {}
            2 if is_usable => return Ok(key),
            _ => {
                return Err(invalid(
                    "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY must both be set, to one line of ASCII"
                        .to_owned(),
                ));
            }
        }
    }
    let role = ROLES
        .into_iter()
        .find(|role| role.iter().all(|(name, _)| variable(name).is_some()));
    Ok(values(role.unwrap_or_default(), variable))
}

fn values(names: &[(&str, Setting)], value: impl Fn(&str) -> Option<String>) -> Vec<(Setting, String)> {
    names
        .iter()
        .filter_map(|(name, setting)| Some((*setting, value(name)?)))
        .collect()
}

fn retries() -> Result<RetryConfig, Error> {
    let attempts = variable("AWS_MAX_ATTEMPTS").map_or(Some(ATTEMPTS), |text| text.parse().ok());
    let retries = attempts.and_then(|attempts| attempts.checked_sub(1));
    Ok(RetryConfig {
        backoff: BackoffConfig {
            init_backoff: PAUSE_MAX / 10,
            max_backoff: PAUSE_MAX,
            base: 3.0,
        },
        max_retries: retries.ok_or_else(|| invalid("AWS_MAX_ATTEMPTS must be a number from 1".to_owned()))?,
        retry_timeout: RETRY_TIMEOUT,
    })
}

fn variable(name: &str) -> Option<String> {
    trimmed(std::env::var(name).ok())
}

fn invalid(cause: String) -> Error {
    Fault::Invalid.because(cause)
}
