//! The credentials for S3, from the settings of AWS's standard credential providers.
//!
//! Start reading at `source.rs`, which orders the sources. `chain.rs` builds the provider for the first source.

mod cache;
mod chain;
mod container;
mod error;
mod fetcher;
mod instance;
mod process;
mod source;
mod sts;

pub(crate) use chain::Chain;
pub(crate) use error::{CredentialError, Rejection};
