//! The endpoint and credentials of a call, taken from options, then environment variables, then the profile. The
//! default is the server on this machine.

use std::io::ErrorKind;
use std::net::{IpAddr, TcpStream, ToSocketAddrs};
use std::time::Duration;

use aws_profile::Variables;
use client::{Credentials, Endpoint, Role, SessionToken, TokenSource, WebIdentity};

use super::arguments::Options;
use super::exit::Exit;
use super::profile;

/// The port of LocalStack.
const PORT: &str = "4566";
/// Timeout for connecting to the local server. A server that neither accepts nor refuses in time is assumed to be busy.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// The access key id and secret that `awslocal` uses if no key is configured.
const KEY: &str = "test";
/// Region variables with lower precedence than the profile. The server sets `AWSLOCAL_FALLBACK_REGION` to pass its own
/// region to init scripts.
const FALLBACK_REGIONS: [&str; 3] = [
    "LOCALSTACK_DEFAULT_REGION",
    "DEFAULT_REGION",
    "AWSLOCAL_FALLBACK_REGION",
];

pub(super) struct Settings {
    pub(super) endpoint: Endpoint,
    pub(super) credentials: Credentials,
    /// The session token of a temporary key, or the role that supplies both key and token.
    pub(super) session_token: Option<TokenSource>,
    pub(super) output: Option<String>,
    /// Whether binary values are given in base64, as version 2 of the AWS CLI expects them.
    pub(super) is_base64: bool,
}

impl Settings {
    pub(super) fn resolve(service: &str, globals: &Options, variable: Variables<'_>) -> Result<Self, Exit> {
        let profile = profile::chosen(globals, variable)?;
        let setting = |option: &str, variables: &[&str]| {
            let given = globals.value(option).map(str::to_owned);
            given
                .or_else(|| variables.iter().find_map(|name| variable(name)))
                .or_else(|| profile.setting(&option.replace('-', "_")))
        };

        let own_endpoint = format!("AWS_ENDPOINT_URL_{}", service.to_uppercase().replace('-', "_"));
        let url = setting("endpoint-url", &[&own_endpoint, "AWS_ENDPOINT_URL"])
            .unwrap_or_else(|| default_url(variable));
        let mut endpoint = Endpoint::typed(&url)
            .map_err(|cause| Exit::failed(format!("Invalid endpoint: {url}: {cause}")))?;

        let in_profile = |name: &str| profile.setting(name).filter(|value| !value.is_empty());
        let role_of_variables = WebIdentity::of_aws_variables(&endpoint, variable);
        let role_of_profile = WebIdentity::of_aws_profile(&endpoint, variable, &in_profile);

        // These host names resolve to the loopback address, but only through public DNS, which may be unreachable.
        if format!(".{}", endpoint.address.0).ends_with(".localhost.localstack.cloud") {
            "127.0.0.1".clone_into(&mut endpoint.address.0);
        }

        // A profile that is named on the command line takes precedence over the variables.
        let of_variables = key(&|name| variable(&name.to_uppercase()));
        let of_profile = key(&|name| profile.setting(name));
        let (found, role) = if globals.has("profile") {
            let of_variables = if role_of_profile.is_none() {
                of_variables
            } else {
                None
            };
            (of_profile.or(of_variables), role_of_profile.or(role_of_variables))
        } else {
            (of_variables.or(of_profile), role_of_variables.or(role_of_profile))
        };
        let role = if found.is_none() {
            role.map(Role::new)
        } else {
            None
        };
        let (id, secret, token) = found.unwrap_or_else(|| (KEY.to_owned(), KEY.to_owned(), None));

        let region = setting("region", &["AWS_REGION", "AWS_DEFAULT_REGION"])
            .or_else(|| FALLBACK_REGIONS.into_iter().find_map(variable));
        let credentials = Credentials::new(Some((id, secret)), region);
        let token = token.map(SessionToken::new);
        if !credentials.is_usable() || token == Some(None) {
            return Err(Exit::failed(
                "The region, the access key id and the session token can only have printable ASCII characters, without spaces",
            ));
        }

        Ok(Self {
            endpoint,
            credentials,
            session_token: role
                .map(TokenSource::Role)
                .or(token.flatten().map(TokenSource::Fixed)),
            output: setting("output", &["AWS_DEFAULT_OUTPUT"]),
            is_base64: setting("cli-binary-format", &[]).is_some_and(|format| format == "base64"),
        })
    }
}

/// Reads the access key id, the secret and the session token from one source of settings.
fn key(source: Variables<'_>) -> Option<(String, String, Option<String>)> {
    let token = source("aws_session_token").filter(|token| !token.is_empty());
    Some((
        source("aws_access_key_id")?,
        source("aws_secret_access_key")?,
        token,
    ))
}

/// Returns the URL of the local server, or of `LOCALSTACK_HOST` if nothing listens locally. `LOCALSTACK_HOST` is only a
/// fallback, because it often names a host or mapped port that is unreachable from inside the server's container.
fn default_url(variable: Variables<'_>) -> String {
    let local = local_url(variable);
    match (variable("LOCALSTACK_HOST"), Endpoint::typed(&local)) {
        (Some(host), Ok(endpoint)) if !may_listen(&endpoint) => remote_url(&host, endpoint.address.1),
        _ => local,
    }
}

fn may_listen(endpoint: &Endpoint) -> bool {
    let mut addresses = endpoint.address.to_socket_addrs().into_iter().flatten();
    addresses.any(
        |address| match TcpStream::connect_timeout(&address, PROBE_TIMEOUT) {
            Ok(_) => true,
            Err(error) => error.kind() == ErrorKind::TimedOut,
        },
    )
}

/// Returns the URL for a value of `LOCALSTACK_HOST`, which may have a scheme and a port.
fn remote_url(given: &str, default_port: u16) -> String {
    let (scheme, rest) = given.split_once("://").unwrap_or(("http", given));
    let host = rest.trim_end_matches('/');
    if host.contains(':') && !host.ends_with(']') {
        format!("{scheme}://{host}")
    } else {
        format!("{scheme}://{host}:{default_port}")
    }
}

/// Returns the URL of the local server, from the first address in `GATEWAY_LISTEN` or from `EDGE_PORT`.
fn local_url(variable: Variables<'_>) -> String {
    let variable = |name: &str| variable(&format!("LOCALSTACK_{name}")).or_else(|| variable(name));
    let addresses = variable("GATEWAY_LISTEN").unwrap_or_default();
    let first = addresses.split(',').next().unwrap_or_default().trim();

    let (host, port) = match first.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')) {
        Some((host, port)) => (host, port.to_owned()),
        None => (first, variable("EDGE_PORT").unwrap_or_else(|| PORT.to_owned())),
    };

    let is_any = host.is_empty()
        || host
            .trim_matches(['[', ']'])
            .parse::<IpAddr>()
            .is_ok_and(|ip| ip.is_unspecified());
    format!("http://{}:{port}", if is_any { "localhost" } else { host })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_endpoint_is_on_this_machine() {
        for (set, expected) in [
            (("AWS_REGION", "eu-west-1"), "http://localhost:4566"),
            (("LOCALSTACK_GATEWAY_LISTEN", ":4568"), "http://localhost:4568"),
            (("EDGE_PORT", "4567"), "http://localhost:4567"),
            (("GATEWAY_LISTEN", ":5000,0.0.0.0:443"), "http://localhost:5000"),
            (("GATEWAY_LISTEN", "[::]:5000"), "http://localhost:5000"),
            (("GATEWAY_LISTEN", "0.0.0.0"), "http://localhost:4566"),
            (("GATEWAY_LISTEN", "127.0.0.2:5000"), "http://127.0.0.2:5000"),
        ] {
            let variable = |name: &str| (name == set.0).then(|| set.1.to_owned());
            let settings = Settings::resolve("sqs", &Options::default(), &variable).unwrap();
            assert_eq!(settings.endpoint.to_string(), expected, "{set:?}");
        }
    }

    #[test]
    fn localstack_host_may_have_a_scheme_and_a_port() {
        for (given, expected) in [
            ("localstack", "http://localstack:4566"),
            ("localstack:7000", "http://localstack:7000"),
            ("http://localstack/", "http://localstack:4566"),
            ("https://localstack:443", "https://localstack:443"),
            ("[::1]", "http://[::1]:4566"),
            ("[::1]:7000", "http://[::1]:7000"),
        ] {
            assert_eq!(remote_url(given, 4566), expected);
        }
    }
}
