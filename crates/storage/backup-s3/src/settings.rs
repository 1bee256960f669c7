//! Builds the S3 client from the environment, and rebuilds the client if a response calls for other settings (a
//! `Correction`).

use std::net::IpAddr;
use std::time::Duration;

use backup::Error;
use client::{Endpoint, Proxy};
use object_store::aws::{AmazonS3, AmazonS3Builder, Checksum};
use object_store::{BackoffConfig, RetryConfig};
use url::Url;

use crate::correction::{Correction, is_region};
use crate::credentials::{Chain, Rejection};
use crate::environment::{Environment, invalid};
use crate::host::Host;
use crate::transport::Transport;

const ATTEMPTS: usize = 8;
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// Maximum time for retrying a request. It is short enough for a write to finish long before the lock's lease expires.
const RETRY_TIMEOUT: Duration = Duration::from_secs(45);

const ENCRYPTION: &str = "AWS_SERVER_SIDE_ENCRYPTION";
const KMS_KEY: &str = "AWS_SSE_KMS_KEY_ID";
const BUCKET_KEY: &str = "AWS_SSE_BUCKET_KEY_ENABLED";
const CUSTOMER_KEY: &str = "AWS_SSE_CUSTOMER_KEY_BASE64";

/// The settings from which a client is built. `Debug` is not implemented, because the builder would print keys.
pub(crate) struct Settings {
    /// The part of the configuration that no `Correction` changes.
    builder: AmazonS3Builder,
    transport: Transport,
    address: Address,
    region: String,
    sends_checksums: bool,
}

impl Settings {
    /// Reads the settings without sending any request. The inner error explains why there are no credentials.
    pub(crate) fn read(
        bucket: &str,
        environment: &Environment<'_>,
        allows_instance_role: bool,
        host: &dyn Host,
    ) -> Result<Result<Self, String>, Error> {
        let region = region(environment)?;
        let address = Address::read(bucket, environment)?;
        let proxy = Proxy::from_environment().map_err(invalid)?;
        let transport = Transport::new(environment.setting("AWS_CA_BUNDLE"), proxy);
        let retry = retries(environment)?;

        let builder = AmazonS3Builder::new()
            .with_bucket_name(bucket)
            .with_retry(retry.clone())
            .with_disable_bulk_delete(true);
        let builder = with_encryption(builder, environment)?;

        let mut chain = Chain::new(environment, &region, &transport, retry, allows_instance_role);
        let credentials = chain.provider();
        for warning in chain.warnings() {
            host.warn(warning);
        }
        let credentials = match credentials {
            Ok(credentials) => credentials,
            Err(Rejection::NoCredentials(advice)) => return Ok(Err(advice)),
            Err(Rejection::Invalid(error)) => return Err(error),
        };

        let checksums = environment.setting("AWS_REQUEST_CHECKSUM_CALCULATION");
        Ok(Ok(Self {
            builder: builder
                .with_credentials(credentials)
                .with_virtual_hosted_style_request(true),
            transport,
            address,
            region,
            sends_checksums: !checksums.is_some_and(|when| when.eq_ignore_ascii_case("when_required")),
        }))
    }

    pub(crate) fn client(&self) -> Result<AmazonS3, Error> {
        let mut builder = (self.builder.clone())
            .with_region(&self.region)
            // In virtual-hosted mode, `object_store` uses the endpoint unchanged as the bucket URL, so this URL may be
            // in either path style or virtual-hosted style.
            .with_endpoint(self.address.url(&self.region)?)
            .with_http_connector(self.transport.signing_for(&self.region));

        if self.sends_checksums {
            // A bucket with Object Lock requires a checksum, and the signature needs SHA-256 anyway.
            builder = builder.with_checksum_algorithm(Checksum::SHA256);
        }
        builder.build().map_err(|error| invalid(error.to_string()))
    }

    pub(crate) fn correct(&mut self, correction: &Correction) {
        match correction {
            Correction::Region { named, .. } => self.region.clone_from(named),
            Correction::NoChecksums => self.sends_checksums = false,
        }
    }
}

/// The address of a bucket, independent of its region.
struct Address {
    bucket: String,
    /// The custom endpoint, or `None` for AWS.
    endpoint: Option<Endpoint>,
    /// The part of an AWS host name before the region, such as `s3-fips`.
    service: String,
    is_in_host: bool,
}

impl Address {
    fn read(bucket: &str, environment: &Environment<'_>) -> Result<Self, Error> {
        let endpoint = environment
            .endpoint("s3", "AWS_ENDPOINT_URL_S3")?
            .map(|url| Endpoint::typed(&url));
        let endpoint = endpoint
            .transpose()
            .map_err(|error| invalid(format!("the endpoint of S3 is invalid: {error}")))?;

        let mut service = "s3".to_owned();
        for (setting, suffix) in [
            ("AWS_USE_FIPS_ENDPOINT", "-fips"),
            ("AWS_USE_DUALSTACK_ENDPOINT", ".dualstack"),
        ] {
            if endpoint.is_none() && environment.is_on_for_s3(setting)? {
                service.push_str(suffix);
            }
        }

        let is_in_host = match (
            environment.in_s3_section("addressing_style").as_deref(),
            &endpoint,
        ) {
            (Some("path"), _) => false,
            (Some("virtual"), Some(endpoint)) => endpoint.address.0.parse::<IpAddr>().is_err(),
            (_, endpoint) => endpoint.is_none(),
        };

        // Wildcard TLS certificates do not cover a host name whose bucket part contains dots.
        let is_label = !bucket.contains(|c: char| c.is_uppercase() || "._".contains(c));
        Ok(Self {
            bucket: bucket.to_owned(),
            endpoint,
            service,
            is_in_host: is_in_host && is_label,
        })
    }

    /// Returns the bucket's URL. The URL is validated here because `object_store` panics on a URL that it cannot parse.
    fn url(&self, region: &str) -> Result<String, Error> {
        let endpoint = match &self.endpoint {
            Some(endpoint) => endpoint.to_string(),
            None => format!("https://{}.{region}.{}", self.service, aws_domain(region)),
        };

        let url = if self.is_in_host {
            endpoint.replacen("://", &format!("://{}.", self.bucket), 1)
        } else {
            format!("{endpoint}/{}", self.bucket)
        };

        let url =
            Url::parse(&url).map_err(|error| invalid(format!("the endpoint of S3 is invalid: {error}")))?;
        Ok(url.as_str().trim_end_matches('/').to_owned())
    }
}

/// Returns the DNS domain below which a region has its endpoints.
fn aws_domain(region: &str) -> &'static str {
    if region.starts_with("cn-") {
        "amazonaws.com.cn"
    } else if region.starts_with("eusc-") {
        "amazonaws.eu"
    } else {
        "amazonaws.com"
    }
}

fn region(environment: &Environment<'_>) -> Result<String, Error> {
    let region = ["AWS_REGION", "AWS_DEFAULT_REGION"]
        .into_iter()
        .find_map(|name| environment.variable(name))
        .or_else(|| environment.in_profile("region"))
        .unwrap_or_else(|| "us-east-1".to_owned());
    if !is_region(&region) {
        return Err(invalid(format!("{region:?} is not the name of a region")));
    }
    Ok(region)
}

/// Applies the environment variables for server-side encryption. The combination is validated first, because
/// `object_store` would silently ignore a key whose encryption type is wrong or missing.
fn with_encryption(
    mut builder: AmazonS3Builder,
    environment: &Environment<'_>,
) -> Result<AmazonS3Builder, Error> {
    let [kind, kms_key, bucket_key, customer_key] =
        [ENCRYPTION, KMS_KEY, BUCKET_KEY, CUSTOMER_KEY].map(|name| environment.variable(name));
    let kind = kind
        .or_else(|| kms_key.as_ref().map(|_| "aws:kms".to_owned()))
        .or_else(|| customer_key.as_ref().map(|_| "sse-c".to_owned()));

    if !matches!(
        (kind.as_deref(), &kms_key, &customer_key),
        (None | Some("AES256"), None, None)
            | (Some("aws:kms" | "aws:kms:dsse"), _, None)
            | (Some("sse-c"), None, Some(_))
    ) {
        return Err(invalid(format!(
            "{ENCRYPTION} must be AES256 without a key, aws:kms or aws:kms:dsse with an optional {KMS_KEY}, or sse-c with {CUSTOMER_KEY}"
        )));
    }

    for (name, value) in [
        (ENCRYPTION, kind),
        (KMS_KEY, kms_key),
        (BUCKET_KEY, bucket_key),
        (CUSTOMER_KEY, customer_key),
    ] {
        if let Some(value) = value {
            let key = name.to_lowercase().parse();
            builder = builder.with_config(key.expect("the library has this variable"), value);
        }
    }
    Ok(builder)
}

fn retries(environment: &Environment<'_>) -> Result<RetryConfig, Error> {
    let attempts = environment.setting("AWS_MAX_ATTEMPTS");
    let attempts = attempts.map_or(Some(ATTEMPTS), |text| text.parse().ok());
    let retries = attempts.and_then(|attempts| attempts.checked_sub(1));

    Ok(RetryConfig {
        backoff: BackoffConfig {
            init_backoff: PAUSE_MAX / 10,
            max_backoff: PAUSE_MAX,
            base: 3.0,
        },
        max_retries: retries.ok_or_else(|| {
            invalid("AWS_MAX_ATTEMPTS or the profile's max_attempts must be a number of at least 1")
        })?,
        retry_timeout: RETRY_TIMEOUT,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the URL of the bucket `b` under a file of profiles and some variables.
    fn url(config: &str, variables: &[(&str, &str)]) -> Result<String, Error> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, config).unwrap();
        let variables = [variables, &[("AWS_CONFIG_FILE", file.path().to_str().unwrap())]].concat();
        let variable = |name: &str| {
            let found = variables.iter().find(|(known, _)| *known == name);
            found.map(|(_, value)| (*value).to_owned())
        };
        let environment = Environment::new(&variable)?;
        Address::read("b", &environment)?.url(&region(&environment)?)
    }

    #[test]
    fn endpoints_have_the_order_of_the_aws_cli() {
        let config = "[default]\nendpoint_url = http://all\nservices = own\n\
            [services own]\nsqs =\n  endpoint_url = http://sqs\ns3 =\n  endpoint_url = http://s3/\n";
        let variables = [
            ("AWS_ENDPOINT_URL", "http://variable"),
            ("AWS_ENDPOINT_URL_S3", "http://s3-variable/path"),
            ("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "true"),
        ];
        let expected = [
            "http://s3/b",
            "http://variable/b",
            "http://s3-variable/path/b",
            "https://b.s3.us-east-1.amazonaws.com",
        ];
        for (count, expected) in expected.into_iter().enumerate() {
            assert_eq!(url(config, &variables[..count]).unwrap(), expected);
        }
        assert_eq!(
            url(&config.replace("s3 =", "sns ="), &[]).unwrap(),
            "http://all/b"
        );
        let error = url(&config.replace("services own", "services other"), &[]).unwrap_err();
        assert!(error.to_string().contains("[services own]"), "{error}");
    }

    #[test]
    fn the_profile_decides_the_form_of_the_address() {
        let virtual_host = "s3 =\n  addressing_style = virtual\nendpoint_url = https://";
        for (profile, expected) in [
            ("region = cn-north-1", "https://b.s3.cn-north-1.amazonaws.com.cn"),
            (
                "use_fips_endpoint = true",
                "https://b.s3-fips.us-east-1.amazonaws.com",
            ),
            (
                "s3 =\n  use_dualstack_endpoint = true\n  addressing_style = path",
                "https://s3.dualstack.us-east-1.amazonaws.com/b",
            ),
            (&format!("{virtual_host}store.example"), "https://b.store.example"),
            (&format!("{virtual_host}192.0.2.1"), "https://192.0.2.1/b"),
        ] {
            assert_eq!(url(&format!("[default]\n{profile}\n"), &[]).unwrap(), expected);
        }
    }
}
