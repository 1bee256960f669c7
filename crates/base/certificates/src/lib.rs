//! TLS certificates and keys, parsed from PEM, for links between nodes, the server's ports and its clients.
//!
//! Start reading at `pem.rs` ([`chain`], [`private_key`]), then `trust.rs` ([`trusting`]), which decides whether a
//! client trusts a server. The verifiers bound the work that an untrusted peer's certificates can cause. Callers choose
//! the protocol and the peers, and read the files.

#![forbid(unsafe_code)]

mod advice;
mod host;
mod lenient_verification;
mod pem;
mod provider;
mod pruning_verifier;
mod renewable_value;
mod trust;

pub use advice::{Settings, explain};
pub use host::name_of;
pub use pem::{CertificateError, chain, identity, private_key, roots, unusable, validities};
pub use provider::{full_provider, provider};
pub use pruning_verifier::{client_verifier, server_verifier};
pub use renewable_value::RenewableValue;
pub use trust::{Verify, trusting};
