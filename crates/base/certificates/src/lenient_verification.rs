//! Verification of certificates that OpenSSL accepts but the Web PKI rules reject.
//!
//! The recipes in the PostgreSQL and Redis manuals produce such certificates: X.509 version 1, a host named only in the
//! common name, or a server certificate marked as a certificate authority. A chain is rejected if it uses any feature
//! that this code does not enforce, such as name constraints.

use std::net::IpAddr;

use tokio_rustls::rustls::client::verify_server_name;
use tokio_rustls::rustls::pki_types::{
    CertificateDer, ServerName, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, UnixTime,
};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{CertificateError as Distrust, Error};
use x509_cert::der::oid::db::rfc4519::COMMON_NAME;
use x509_cert::der::oid::db::rfc5280::ID_KP_SERVER_AUTH;
use x509_cert::der::oid::{AssociatedOid, ObjectIdentifier};
use x509_cert::der::{AnyRef, Decode, Encode, Reader, SliceReader};
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{BasicConstraints, ExtendedKeyUsage, KeyUsage, NameConstraints, SubjectAltName};
use x509_cert::spki::AlgorithmIdentifierOwned;
use x509_cert::{TbsCertificate, Version};

/// The X.509 extensions that this module enforces. Only these extensions may be marked critical.
const ENFORCED: [ObjectIdentifier; 4] = [
    BasicConstraints::OID,
    KeyUsage::OID,
    ExtendedKeyUsage::OID,
    SubjectAltName::OID,
];

type Algorithm = &'static dyn SignatureVerificationAlgorithm;

/// A certificate of any version.
#[derive(Debug)]
pub(crate) struct Certificate<'a> {
    der: &'a CertificateDer<'a>,
    parsed: x509_cert::Certificate,
}

impl<'a> Certificate<'a> {
    pub(crate) fn parse(der: &'a CertificateDer<'a>) -> Result<Self, Error> {
        let parsed = x509_cert::Certificate::from_der(der).map_err(malformed)?;
        Ok(Self { der, parsed })
    }

    /// Returns whether the certificate itself breaks the Web PKI rules: it is not version 3, is marked as an authority,
    /// or has no subject alternative name of the host's kind.
    pub(crate) fn breaks_web_pki_rules(&self, host: Option<&ServerName<'_>>) -> bool {
        let is_authority = matches!(self.extension(), Ok(Some(BasicConstraints { ca: true, .. })));
        self.fields().version() != Version::V3
            || is_authority
            || host.is_some_and(|host| !self.has_names_like(host))
    }

    pub(crate) fn public_key(&self) -> Result<SubjectPublicKeyInfoDer<'static>, Error> {
        let key = self.fields().subject_public_key_info().to_der();
        key.map(Into::into).map_err(malformed)
    }

    /// Checks the requirements on every certificate in a server's chain: validity period, purpose and extensions.
    pub(crate) fn check_for_servers(&self, now: UnixTime) -> Result<(), Error> {
        let validity = self.fields().validity();
        if now.as_secs() < validity.not_before.to_unix_duration().as_secs() {
            return Err(Distrust::NotValidYet.into());
        }
        if now.as_secs() > validity.not_after.to_unix_duration().as_secs() {
            return Err(Distrust::Expired.into());
        }

        let purposes = self.extension::<ExtendedKeyUsage>()?;
        if purposes.is_some_and(|purposes| !purposes.0.contains(&ID_KP_SERVER_AUTH)) {
            return Err(Distrust::InvalidPurpose.into());
        }

        let mut extensions = self.fields().extensions().into_iter().flatten();
        if extensions.any(|one| {
            one.extn_id == NameConstraints::OID || one.critical && !ENFORCED.contains(&one.extn_id)
        }) {
            return Err(Distrust::UnhandledCriticalExtension.into());
        }
        Ok(())
    }

    /// Checks that the certificate is issued for `host`. As in libpq, the common name is used only if no subject
    /// alternative name is of the host's kind (DNS name or IP address).
    pub(crate) fn check_host(&self, host: &ServerName<'_>) -> Result<(), Error> {
        if self.has_names_like(host) {
            return verify_server_name(&ParsedCertificate::try_from(self.der)?, host);
        }

        let attributes = self.fields().subject().iter();
        let common_names = attributes.filter(|attribute| attribute.oid == COMMON_NAME);
        let presented: Vec<_> = common_names
            .map(|name| String::from_utf8_lossy(name.value.value()).into_owned())
            .collect();
        if presented.iter().any(|name| names_host(name, host)) {
            return Ok(());
        }

        let expected = host.to_owned();
        Err(Distrust::NotValidForNameContext { expected, presented }.into())
    }

    /// Checks that the certificate's key made a signature, using any of `algorithms` that fits the key type.
    pub(crate) fn check_signature(
        &self,
        mut algorithms: impl Iterator<Item = Algorithm>,
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), Error> {
        let key = self.fields().subject_public_key_info();
        let is_valid = algorithms.any(|algorithm| {
            identifies(&key.algorithm, &algorithm.public_key_alg_id())
                && algorithm
                    .verify_signature(key.subject_public_key.raw_bytes(), message, signature)
                    .is_ok()
        });
        is_valid.then_some(()).ok_or(Distrust::BadSignature.into())
    }

    fn has_issued(&self, other: &Self, algorithms: &[Algorithm]) -> bool {
        let named = algorithms.iter().copied();
        let named =
            named.filter(|one| identifies(other.parsed.signature_algorithm(), &one.signature_alg_id()));
        self.fields().subject() == other.fields().issuer()
            && other.signed_bytes().is_ok_and(|signed| {
                self.check_signature(named, signed, other.parsed.signature().raw_bytes())
                    .is_ok()
            })
    }

    /// Returns whether this certificate may sign certificates, with `below` intermediate authorities between it and the
    /// server.
    fn may_issue(&self, below: usize, is_trusted: bool) -> bool {
        let is_authority = match self.extension::<BasicConstraints>() {
            Ok(Some(limits)) => {
                limits.ca && limits.path_len_constraint.is_none_or(|most| below <= most.into())
            }
            Ok(None) => is_trusted,
            Err(_) => false,
        };
        let usage = self.extension::<KeyUsage>();
        is_authority && usage.is_ok_and(|usage| usage.is_none_or(|usage| usage.key_cert_sign()))
    }

    fn has_names_like(&self, host: &ServerName<'_>) -> bool {
        let is_address = matches!(host, ServerName::IpAddress(_));
        match self.extension::<SubjectAltName>() {
            Ok(names) => names.iter().flat_map(|names| &names.0).any(|name| {
                if is_address {
                    matches!(name, GeneralName::IpAddress(_))
                } else {
                    matches!(name, GeneralName::DnsName(_))
                }
            }),
            Err(_) => true,
        }
    }

    fn extension<T: for<'b> Decode<'b, Error = x509_cert::der::Error> + AssociatedOid>(
        &self,
    ) -> Result<Option<T>, Error> {
        let found = self.fields().get_extension::<T>().map_err(malformed)?;
        Ok(found.map(|(_is_critical, extension)| extension))
    }

    /// Returns the bytes that the issuer signed. Encoding the parsed fields again could change the format of the dates.
    fn signed_bytes(&self) -> x509_cert::der::Result<&'a [u8]> {
        let contents = AnyRef::from_der(self.der)?.value();
        SliceReader::new(contents)?.tlv_bytes()
    }

    fn fields(&self) -> &TbsCertificate {
        self.parsed.tbs_certificate()
    }
}

/// Checks that a chain of signatures leads from the server's certificate, through the `sent` intermediates, to a
/// `trusted` certificate.
pub(crate) fn check_chain(
    own: &Certificate<'_>,
    sent: &[CertificateDer<'_>],
    trusted: &[CertificateDer<'_>],
    algorithms: &[Algorithm],
    now: UnixTime,
) -> Result<(), Error> {
    let sent: Vec<_> = sent.iter().flat_map(Certificate::parse).collect();
    let trusted: Vec<_> = trusted.iter().flat_map(Certificate::parse).collect();

    let mut last = own;
    for below in 0..=sent.len() {
        let issued_by = |issuer: &Certificate<'_>, is_trusted| {
            issuer.may_issue(below, is_trusted) && issuer.has_issued(last, algorithms)
        };
        let roots = trusted.iter().filter(|root| issued_by(root, true));
        // A file can hold both an expired authority and its renewal, so any valid root is enough.
        if let Some(verdict) = roots.map(|root| root.check_for_servers(now)).reduce(Result::or) {
            return verdict;
        }

        last = sent
            .iter()
            .find(|issuer| issued_by(issuer, false))
            .ok_or(Distrust::UnknownIssuer)?;
        last.check_for_servers(now)?;
    }
    Err(Distrust::UnknownIssuer.into())
}

/// Returns whether a common name matches the host. A leading `*` matches one label.
fn names_host(name: &str, host: &ServerName<'_>) -> bool {
    if let ServerName::IpAddress(address) = host {
        return name.parse() == Ok(IpAddr::from(*address));
    }
    let host = host.to_str();
    match (name.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((_, rest))) => domain.eq_ignore_ascii_case(rest),
        _ => name.eq_ignore_ascii_case(&host),
    }
}

/// Compares an algorithm identifier with rustls's encoding of an identifier, which omits the enclosing sequence.
fn identifies(identifier: &AlgorithmIdentifierOwned, contents: &[u8]) -> bool {
    let encoded = identifier.to_der().unwrap_or_default();
    AnyRef::from_der(&encoded).is_ok_and(|sequence| sequence.value() == contents)
}

fn malformed(_: x509_cert::der::Error) -> Error {
    Distrust::BadEncoding.into()
}
