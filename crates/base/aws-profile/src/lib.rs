//! Reads and writes the AWS profiles in `~/.aws/config` and `~/.aws/credentials`, for `awslocal` and for backups in S3.
//!
//! Start reading at [`Profile`].

#![forbid(unsafe_code)]

mod profile;
mod section;

pub use profile::{DEFAULT_PROFILE, Profile, Variables};
