//! The credentials for S3, from the settings of AWS's standard credential providers.
//!
//! Start reading at `source.rs`, which orders the sources. `chain.rs` builds the issuer for the first source, and
//! `issuer.rs` calls the matching provider of `aws-config`. Decision 0019 explains why the library does not choose the
//! source.

mod cache;
mod chain;
mod connector;
mod container;
mod error;
mod instance;
mod issuer;
mod loader;
mod process;
mod source;
mod sts;

pub(crate) use chain::Chain;
pub(crate) use error::{CredentialError, Rejection};
