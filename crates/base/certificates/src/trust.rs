//! Decides whether a client trusts a server's certificate.

use std::sync::Arc;

use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
    verify_tls13_signature_with_raw_key,
};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use crate::lenient_verification::{self, Certificate};
use crate::pruning_verifier::prune;

/// Checks that a client applies to a server's certificate. In every mode, the server must prove that it holds the
/// certificate's key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verify {
    /// No checks: the session is encrypted, but the server is not authenticated.
    Nothing,
    /// A trusted authority must have signed the certificate, and the certificate must be valid now.
    Authority,
    /// Like `Authority`, and the certificate must also be issued for the host.
    Host,
}

/// Returns a verifier that trusts these authorities, and also accepts each listed certificate as a server's own
/// certificate.
pub fn trusting(
    authorities: Vec<CertificateDer<'static>>,
    verify: Verify,
    provider: &CryptoProvider,
) -> Arc<dyn ServerCertVerifier> {
    let mut roots = RootCertStore::empty();
    // System trust stores contain a few certificates in obsolete formats, which are skipped.
    roots.add_parsable_certificates(authorities.iter().cloned());
    Arc::new(Trust {
        authorities,
        roots,
        verify,
        algorithms: provider.signature_verification_algorithms,
    })
}

#[derive(Debug)]
struct Trust {
    authorities: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
    verify: Verify,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let host = match self.verify {
            Verify::Nothing => return Ok(ServerCertVerified::assertion()),
            Verify::Authority => None,
            Verify::Host => Some(host),
        };

        let sent = prune(intermediates)?;
        let algorithms = self.algorithms.all;
        let strictly = ParsedCertificate::try_from(own).and_then(|parsed| {
            verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, &sent, now, algorithms)?;
            host.map_or(Ok(()), |host| verify_server_name(&parsed, host))
        });

        // Fall back to the lenient checks if the certificate is explicitly trusted, or breaks only Web PKI rules
        // that OpenSSL does not enforce.
        if let Err(refusal) = strictly {
            let is_listed = self.authorities.iter().any(|listed| listed == own);
            let own = Certificate::parse(own).ok();
            let own = own.filter(|own| is_listed || own.breaks_web_pki_rules(host));
            let own = own.ok_or(refusal)?;
            own.check_for_servers(now)?;
            if !is_listed {
                lenient_verification::check_chain(&own, &sent, &self.authorities, algorithms, now)?;
            }
            host.map_or(Ok(()), |host| own.check_host(host))?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if ParsedCertificate::try_from(own).is_ok() {
            return verify_tls12_signature(message, own, signed, &self.algorithms);
        }

        let schemes = self.algorithms.mapping.iter();
        let of_scheme = schemes.filter(|(scheme, _)| *scheme == signed.scheme);
        let algorithms = of_scheme.flat_map(|(_, algorithms)| algorithms.iter().copied());
        Certificate::parse(own)?.check_signature(algorithms, message, signed.signature())?;
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if ParsedCertificate::try_from(own).is_ok() {
            return verify_tls13_signature(message, own, signed, &self.algorithms);
        }
        let key = Certificate::parse(own)?.public_key()?;
        verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
