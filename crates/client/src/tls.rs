//! TLS to a server: whom it trusts, and what it shows if it is asked.

use std::env;
use std::fs;
use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use certificates::{CertificateError, unusable};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::{
    AlertDescription, CertificateError as Distrust, ClientConfig, Error, RootCertStore, version,
};

/// Variables that name the authorities that are trusted, the first one that is set.
const CA_VARIABLES: [&str; 3] = ["HOLDFAST_CA_FILE", "AWS_CA_BUNDLE", "SSL_CERT_FILE"];
/// Where systems keep the public authorities: Debian and Alpine, Red Hat, others.
const CA_FILES: [&str; 3] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/cert.pem",
];
/// What the client shows of itself to a server that asks for it.
const CERT_VARIABLE: &str = "HOLDFAST_CLIENT_CERT";
const KEY_VARIABLE: &str = "HOLDFAST_CLIENT_KEY";

/// Returns the file of the authorities that are trusted, if one is named.
pub fn named_authorities() -> Option<String> {
    let set = |name| env::var(name).ok().filter(|text| !text.is_empty());
    CA_VARIABLES.into_iter().find_map(set)
}

/// Returns the certificate authorities in a file, or else the system's, for TLS to other kinds of server.
pub fn trusted_roots(file: Option<&str>) -> Result<RootCertStore, String> {
    roots(|_| file.map(str::to_owned))
}

/// Returns the settings for TLS to other kinds of server, from the files of a CA, and of a client certificate and its key.
pub fn tls_config(
    ca: Option<&str>,
    identity: Option<&(String, String)>,
) -> Result<Arc<ClientConfig>, String> {
    config(|name| match name {
        CERT_VARIABLE => identity.map(|(cert, _)| cert.clone()),
        KEY_VARIABLE => identity.map(|(_, key)| key.clone()),
        _ => ca.map(str::to_owned),
    })
}

/// Begins TLS with the server of a host. Files are read once, however many connections there are.
pub(crate) async fn begin(host: &str, tcp: TcpStream) -> io::Result<TlsStream<TcpStream>> {
    static CONFIG: OnceLock<Result<Arc<ClientConfig>, String>> = OnceLock::new();
    let config = CONFIG.get_or_init(|| config(|name| env::var(name).ok().filter(|text| !text.is_empty())));
    let config = config.clone().map_err(io::Error::other)?;
    let name = certificates::name_of(host).map_err(io::Error::other)?;
    let begun = TlsConnector::from(config).connect(name, tcp).await;
    begun.map_err(explained)
}

fn config(variable: impl Fn(&str) -> Option<String>) -> Result<Arc<ClientConfig>, String> {
    let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_protocol_versions(&[&version::TLS13, &version::TLS12])
        .map_err(|error| error.to_string())?
        .with_root_certificates(roots(&variable)?);
    let config = match (variable(CERT_VARIABLE), variable(KEY_VARIABLE)) {
        (None, None) => builder.with_no_client_auth(),
        (Some(cert), Some(key)) => {
            let chain = read(&cert, |text| certificates::chain("certificate", text))?;
            let key = read(&key, certificates::private_key)?;
            let shown = builder.with_client_auth_cert(chain, key);
            shown.map_err(|error| format!("{cert}: {}", unusable(error)))?
        }
        (Some(_), None) | (None, Some(_)) => {
            return Err(format!(
                "{CERT_VARIABLE} and {KEY_VARIABLE} belong together: set both or none"
            ));
        }
    };
    Ok(Arc::new(config))
}

/// Returns whom to trust: those that are named, or the public authorities if the system has a list of them.
fn roots(variable: impl Fn(&str) -> Option<String>) -> Result<RootCertStore, String> {
    let named = CA_VARIABLES.into_iter().find_map(variable);
    let of_system = || CA_FILES.into_iter().find(|path| Path::new(path).exists());
    let mut roots = RootCertStore::empty();
    if let Some(path) = named.or_else(|| of_system().map(str::to_owned)) {
        let found = read(&path, |text| certificates::chain("CA certificate", text))?;
        // Long lists have some of forms that nobody uses any more.
        roots.add_parsable_certificates(found);
    }
    Ok(roots)
}

fn read<T>(path: &str, parse: impl FnOnce(&[u8]) -> Result<T, CertificateError>) -> Result<T, String> {
    let text = fs::read(path).map_err(|error| {
        format!("cannot read {path}: {error}; name a file that is there and that you may read")
    })?;
    parse(&text).map_err(|error| format!("{path}: {error}"))
}

/// Says what to do about a failure that has a usual reason.
pub(crate) fn explained(error: io::Error) -> io::Error {
    let of_tls = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>());
    let text = match of_tls {
        Some(Error::InvalidCertificate(Distrust::UnknownIssuer)) => format!(
            "nobody who is trusted here has signed its certificate; name the file of its authority in {}",
            CA_VARIABLES[0]
        ),
        Some(Error::AlertReceived(AlertDescription::CertificateRequired)) => {
            format!("it wants a certificate of its clients; name yours in {CERT_VARIABLE} and {KEY_VARIABLE}")
        }
        Some(error @ Error::InvalidCertificate(Distrust::Other(_)))
            if error.to_string().contains("CaUsedAsEndEntity") =>
        {
            "its certificate is that of an authority; make it one of a server, with openssl by \
             `-addext basicConstraints=CA:FALSE`"
                .to_owned()
        }
        Some(Error::InvalidMessage(_)) => {
            "it does not speak HTTPS at this port; begin its URL with http://".to_owned()
        }
        Some(_) | None => return error,
    };
    io::Error::other(text)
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
}
