//! The credentials for S3, from the settings of AWS's standard credential providers.
//!
//! Start reading at `source.rs`, which orders the sources. `chain.rs` builds the provider for the first source.
//! Only the choice of the source is made here: `aws-config` and `aws-sdk-sts` fetch the credentials. The default chain
//! of `aws-config` is not used, because that chain skips a missing profile and ends at the instance metadata service.

mod cache;
mod chain;
mod connector;
mod container;
mod error;
mod instance;
mod process;
mod provided;
mod source;
mod sts;

pub(crate) use chain::Chain;
pub(crate) use error::{CredentialError, Rejection};
