//! The cipher suites and key exchanges of TLS sessions.

use std::sync::Arc;

use tokio_rustls::rustls::crypto::ring::kx_group::{SECP256R1, X25519};
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};

/// Returns the ciphers and key exchanges of a server. P-384 is excluded: a client can request P-384 at no cost and make
/// the server work four times as long, and every client supports X25519 or P-256.
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(CryptoProvider {
        kx_groups: vec![X25519, SECP256R1],
        ..full_provider()
    })
}

/// Returns all ciphers and key exchanges that ring has, as a client needs them.
#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange, but the alternative, aws-lc-rs, adds a large C library to every build"
)]
pub fn full_provider() -> CryptoProvider {
    ring::default_provider()
}
