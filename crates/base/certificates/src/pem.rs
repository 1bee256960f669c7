//! Parsing of PEM, as certificate authorities and their tools write it.

use std::borrow::Cow;
use std::fmt;

use thiserror::Error;
use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::pem::{Error as PemError, PemObject};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::sign::CertifiedKey;
use x509_cert::der::Decode;

use crate::lenient_verification::Certificate;

/// Reason why certificates or a key cannot be used.
#[derive(Debug, Error)]
pub enum CertificateError {
    /// The text is not valid PEM.
    #[error("the {what} cannot be read: {reason}")]
    Pem {
        /// Expected content, such as "key".
        what: &'static str,
        /// Description of the problem.
        reason: &'static str,
    },
    /// The text has no section of the expected kind.
    #[error("there is no {0} in the file")]
    Missing(&'static str),
    /// The certificates and the key are unsupported or do not match.
    #[error("the certificates cannot be used: {0}")]
    Unusable(String),
}

/// Parses a certificate and its chain. `what` names the certificate in errors.
///
/// # Errors
///
/// If the text is not PEM, or has no certificate.
pub fn chain(what: &'static str, text: &[u8]) -> Result<Vec<CertificateDer<'static>>, CertificateError> {
    let text = decoded(text);
    let found: Vec<_> = CertificateDer::pem_slice_iter(&text)
        .collect::<Result<_, _>>()
        .map_err(|error| refuse(what, &error))?;

    if found.is_empty() {
        let reason = if has(&text, "PRIVATE KEY-----") {
            "there is no certificate in the file, only a key; the two files may be swapped"
        } else if has(&text, "CERTIFICATE REQUEST-----") {
            "the file holds a signing request; name the certificate that was issued for it"
        } else if is_der(&text) {
            "it is DER or PKCS#12, not PEM; convert it with `openssl x509 -inform der` or `openssl pkcs12 -nokeys`"
        } else {
            return Err(CertificateError::Missing(what));
        };
        return Err(CertificateError::Pem { what, reason });
    }
    Ok(found)
}

/// Returns the start and end of the validity period of each certificate in `text`, as Unix time in seconds.
pub fn validities(text: &[u8]) -> Vec<[u64; 2]> {
    let validity = |der: &CertificateDer<'_>| {
        let certificate = x509_cert::Certificate::from_der(der).ok()?;
        let validity = certificate.tbs_certificate().validity();
        Some([validity.not_before, validity.not_after].map(|time| time.to_unix_duration().as_secs()))
    };
    let chain = chain("certificate", text).unwrap_or_default();
    chain.iter().filter_map(validity).collect()
}

/// Parses an unencrypted private key.
///
/// # Errors
///
/// If the text is not PEM, or has no such key.
pub fn private_key(text: &[u8]) -> Result<PrivateKeyDer<'static>, CertificateError> {
    let what = "key";
    let text = decoded(text);
    PrivateKeyDer::from_pem_slice(&text).map_err(|error| {
        let reason = if has(&text, "ENCRYPTED") {
            "it is encrypted; write a copy without a passphrase with `openssl pkey -in FILE -out COPY`"
        } else if has(&text, "BEGIN CERTIFICATE") && !has(&text, "PRIVATE KEY") {
            "there is no key in the file, only a certificate; the two files may be swapped"
        } else if is_der(&text) {
            "it is DER or PKCS#12, not PEM; convert it with `openssl pkey -inform der` or `openssl pkcs12 -nocerts -nodes`"
        } else {
            return refuse(what, &error);
        };
        CertificateError::Pem { what, reason }
    })
}

/// Pairs a chain with the key of its first certificate, which may be of any X.509 version.
///
/// # Errors
///
/// If the key is of an unsupported kind, or belongs to another certificate.
pub fn identity(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    provider: &CryptoProvider,
) -> Result<CertifiedKey, CertificateError> {
    let key = provider.key_provider.load_private_key(key).map_err(unusable)?;
    let own = chain.first().ok_or(CertificateError::Missing("certificate"))?;

    let certified = Certificate::parse(own).and_then(|own| own.public_key()).ok();
    if certified
        .zip(key.public_key())
        .is_some_and(|(certified, held)| certified != held)
    {
        return Err(unusable("the key belongs to another certificate"));
    }
    Ok(CertifiedKey::new(chain, key))
}

/// Parses the certificates of trusted authorities.
///
/// # Errors
///
/// If the text is not PEM, has no certificate, or has a certificate that cannot be used as a trust anchor.
pub fn roots(text: &[u8]) -> Result<RootCertStore, CertificateError> {
    let mut roots = RootCertStore::empty();
    for root in chain("CA certificate", text)? {
        roots.add(root).map_err(unusable)?;
    }
    Ok(roots)
}

/// Returns the error for certificates and keys that are unsupported or do not match.
pub fn unusable(error: impl fmt::Display) -> CertificateError {
    CertificateError::Unusable(error.to_string())
}

/// Removes a byte order mark and converts UTF-16. Other encodings are left unchanged, since they affect only the
/// comments between sections.
fn decoded(text: &[u8]) -> Cow<'_, [u8]> {
    input::decode(text).map_or(text.into(), |text| text.into_bytes().into())
}

fn has(text: &[u8], marker: &str) -> bool {
    text.windows(marker.len())
        .any(|window| window == marker.as_bytes())
}

/// Returns whether the bytes look like DER, which begins with a sequence tag and is not valid UTF-8.
fn is_der(bytes: &[u8]) -> bool {
    bytes.first() == Some(&0x30) && str::from_utf8(bytes).is_err()
}

/// Converts a parser error to a fixed message. The parser's own message quotes the input, which can be a private key.
fn refuse(what: &'static str, error: &PemError) -> CertificateError {
    let reason = match error {
        PemError::NoItemsFound => return CertificateError::Missing(what),
        PemError::MissingSectionEnd { .. } => "a section has no line \"-----END …-----\"",
        PemError::IllegalSectionStart { .. } => {
            "a line \"-----BEGIN …-----\" is not whole, or not alone on its line"
        }
        PemError::Base64Decode(_) => "a section is not base64",
        PemError::SectionTooLarge | PemError::Io(_) => "it is too long",
        _ => "it is not valid PEM",
    };
    CertificateError::Pem { what, reason }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_wrong_is_said_without_the_text() {
        let check = |text: &str, expected: &str| {
            let error = private_key(text.as_bytes()).unwrap_err();
            assert_eq!(error.to_string(), expected, "{text:?}");
            assert!(!format!("{error:?}").contains("c2VjcmV0"), "{text:?}");
        };
        check("", "there is no key in the file");
        check("c2VjcmV0", "there is no key in the file");
        check(
            "-----BEGIN PRIVATE KEY-----\nc2VjcmV0",
            "the key cannot be read: a section has no line \"-----END …-----\"",
        );
        check(
            "-----BEGIN PRIVATE KEY-----\n!c2VjcmV0\n-----END PRIVATE KEY-----\n",
            "the key cannot be read: a section is not base64",
        );
        // As it looks when the line breaks were lost.
        check(
            "-----BEGIN PRIVATE KEY c2VjcmV0",
            "the key cannot be read: a line \"-----BEGIN …-----\" is not whole, or not alone on its line",
        );
        let error = chain("certificate", b"").unwrap_err();
        assert_eq!(error.to_string(), "there is no certificate in the file");
    }
}
