//! The only place that builds client TLS configurations: for connections to Holdfast itself, Redis, PostgreSQL and
//! webhooks.

use std::env;
use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use certificates::{CertificateError, Settings, Verify};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::sign::SingleCertAndKey;
use tokio_rustls::rustls::{ClientConfig, DEFAULT_VERSIONS, Error, SupportedProtocolVersion};

/// Environment variables that name the file of trusted authorities. The first variable that is set wins.
const CA_VARIABLES: [&str; 3] = ["HOLDFAST_CA_FILE", "AWS_CA_BUNDLE", "SSL_CERT_FILE"];
/// Paths of the system's CA bundle: on Debian and Alpine, on Red Hat, and on other systems.
const CA_FILES: [&str; 3] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/cert.pem",
];
/// Environment variable that names the client certificate, which is presented if the server requests one.
const CERT_VARIABLE: &str = "HOLDFAST_CLIENT_CERT";
const KEY_VARIABLE: &str = "HOLDFAST_CLIENT_KEY";
pub(crate) const SETTINGS: Settings = Settings {
    ca: CA_VARIABLES[0],
    client_cert: "HOLDFAST_CLIENT_CERT and HOLDFAST_CLIENT_KEY",
    server_name: "",
};
/// Maximum size of a certificate or key file. The list of all public authorities is about 250 KB.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// TLS settings of a client: the trusted authorities, and the certificate to present on request.
#[derive(Debug, Clone)]
pub struct ClientTls {
    /// The file of trusted authorities. If `None`, the system's list is used.
    pub ca_file: Option<String>,
    /// Whether the system's list is trusted in addition to `ca_file`.
    pub also_system: bool,
    /// Checks to apply to the server's certificate.
    pub verify: Verify,
    /// The files of the client's certificate and its key.
    pub identity: Option<(String, String)>,
    /// Names of the configuration settings to mention in error messages.
    pub settings: Settings,
}

impl ClientTls {
    /// Reads the files and builds the configuration. An error names the file or the setting to correct.
    pub fn config(&self) -> Result<Arc<ClientConfig>, String> {
        self.config_for(DEFAULT_VERSIONS)
    }

    /// Builds the configuration like [`config`](Self::config), restricted to these TLS versions.
    pub fn config_for(
        &self,
        versions: &[&'static SupportedProtocolVersion],
    ) -> Result<Arc<ClientConfig>, String> {
        let provider = Arc::new(certificates::full_provider());
        let authorities = match self.verify {
            Verify::Nothing => Vec::new(),
            Verify::Authority | Verify::Host => self.authorities(system_authorities())?,
        };

        let builder = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(versions)
            .map_err(|error| error.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(certificates::trusting(authorities, self.verify, &provider));

        let Some((cert_file, key_file)) = &self.identity else {
            return Ok(Arc::new(builder.with_no_client_auth()));
        };

        let chain = read(cert_file, |text| certificates::chain("certificate", text))?;
        let key = read(key_file, certificates::private_key)?;
        let identity = certificates::identity(chain, key, &provider)
            .map_err(|error| format!("{cert_file} and {key_file}: {error}"))?;
        let resolver = Arc::new(SingleCertAndKey::from(identity));
        Ok(Arc::new(builder.with_client_cert_resolver(resolver)))
    }

    fn authorities(&self, of_system: Option<String>) -> Result<Vec<CertificateDer<'static>>, String> {
        let uses_system = self.also_system || self.ca_file.is_none();
        let of_system = if uses_system { of_system } else { None };

        let mut authorities = Vec::new();
        for file in self.ca_file.iter().chain(&of_system) {
            authorities.extend(read(file, |text| certificates::chain("CA certificate", text))?);
        }

        if authorities.is_empty() {
            return Err(format!(
                "no certificate authority is trusted, because this system has no {}; install ca-certificates, or name a file in {}",
                CA_FILES[0], self.settings.ca
            ));
        }
        Ok(authorities)
    }
}

/// TLS settings whose files are read once, when the first connection needs them.
#[derive(Debug)]
pub struct LazyTls {
    tls: ClientTls,
    config: OnceLock<Result<Arc<ClientConfig>, String>>,
}

impl LazyTls {
    pub const fn new(tls: ClientTls) -> Self {
        Self {
            tls,
            config: OnceLock::new(),
        }
    }

    pub(crate) const fn settings(&self) -> Settings {
        self.tls.settings
    }

    /// Performs the TLS handshake with a host. Permanent errors, which a retry would only repeat, have the kind
    /// `InvalidData`, as in rustls.
    pub(crate) async fn begin(&self, host: &str, tcp: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        let invalid = |cause: String| io::Error::new(io::ErrorKind::InvalidData, cause);
        let name = certificates::name_of(host).map_err(io::Error::other)?;
        let config = self.config.get_or_init(|| self.tls.config());
        let config = config.clone().map_err(invalid)?;
        let begun = TlsConnector::from(config).connect(name, tcp).await;
        begun.map_err(|error| certificates::explain(&error, &self.tls.settings).map_or(error, invalid))
    }
}

/// Returns the path of the CA bundle, if one of `CA_VARIABLES` is set.
pub fn named_authorities() -> Option<String> {
    CA_VARIABLES.into_iter().find_map(variable)
}

/// Performs the TLS handshake with the settings of the environment. The files are read once per process.
pub(crate) async fn begin(host: &str, tcp: TcpStream) -> io::Result<TlsStream<TcpStream>> {
    static CONFIG: OnceLock<Result<Arc<ClientConfig>, String>> = OnceLock::new();
    let config = CONFIG.get_or_init(|| config(variable));
    let config = config.clone().map_err(io::Error::other)?;
    let name = certificates::name_of(host).map_err(io::Error::other)?;
    let begun = TlsConnector::from(config).connect(name, tcp).await;
    begun.map_err(|error| explained(error, &SETTINGS))
}

fn config(variable: impl Fn(&str) -> Option<String>) -> Result<Arc<ClientConfig>, String> {
    let cert = variable(CERT_VARIABLE);
    let key = variable(KEY_VARIABLE);
    if cert.is_some() != key.is_some() {
        return Err(format!(
            "{} belong together: set both or none",
            SETTINGS.client_cert
        ));
    }

    let tls = ClientTls {
        ca_file: CA_VARIABLES.into_iter().find_map(variable),
        also_system: false,
        verify: Verify::Host,
        identity: cert.zip(key),
        settings: SETTINGS,
    };
    tls.config()
}

pub(crate) fn variable(name: &str) -> Option<String> {
    let text = env::var(name).ok()?;
    Some(text.trim().to_owned()).filter(|text| !text.is_empty())
}

/// Returns the path of the system's CA bundle. Falls back to `SSL_CERT_FILE` for systems that keep the bundle
/// elsewhere, such as Nix.
pub fn system_authorities() -> Option<String> {
    let found = CA_FILES.into_iter().find(|path| Path::new(path).exists());
    found.map(str::to_owned).or_else(|| variable("SSL_CERT_FILE"))
}

fn read<T>(path: &str, parse: impl FnOnce(&[u8]) -> Result<T, CertificateError>) -> Result<T, String> {
    let text = input::read_bytes(path, FILE_BYTES_MAX).map_err(|error| {
        format!("cannot read {path}: {error}; name a file that is there and that you may read")
    })?;
    parse(&text).map_err(|error| format!("{path}: {error}"))
}

/// Replaces a common TLS error with a message that explains the fix.
pub(crate) fn explained(error: io::Error, settings: &Settings) -> io::Error {
    if let Some(Error::InvalidMessage(_)) = error.get_ref().and_then(|inner| inner.downcast_ref()) {
        return io::Error::other("it does not speak HTTPS at this port; begin its URL with http://");
    }
    certificates::explain(&error, settings).map_or(error, io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_named_must_be_there_and_whole() {
        let check = |set: &[(&str, &str)], expected: &str| {
            let variable = |name: &str| {
                let found = set.iter().find(|(key, _)| *key == name);
                found.map(|(_, text)| (*text).to_owned())
            };
            let error = config(variable).unwrap_err();
            assert!(error.contains(expected), "{error}");
        };
        check(
            &[("HOLDFAST_CA_FILE", "/nowhere/ca.pem")],
            "cannot read /nowhere/ca.pem",
        );
        check(&[("SSL_CERT_FILE", "/dev/null")], "there is no CA certificate");
        check(&[("HOLDFAST_CLIENT_CERT", "c.pem")], "belong together");
    }

    #[test]
    fn a_system_without_authorities_names_the_setting() {
        let tls = ClientTls {
            ca_file: None,
            also_system: true,
            verify: Verify::Host,
            identity: None,
            settings: Settings {
                ca: "redis.tls_ca",
                ..SETTINGS
            },
        };
        let error = tls.authorities(None).unwrap_err();
        assert!(
            error.ends_with("install ca-certificates, or name a file in redis.tls_ca"),
            "{error}"
        );
    }
}
