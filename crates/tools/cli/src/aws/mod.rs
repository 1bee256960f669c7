//! `awslocal` and `aws`: an AWS CLI for SQS, SNS and STS, which the binary acts as when it is invoked under one of
//! these names.
//!
//! It follows AWS CLI v1, which LocalStack's image ships, and also accepts the global options of v2. Each action is
//! fully described by a row in `operations.rs`. Commands for other services are passed to the real CLI. Start reading
//! at `command.rs`.

mod api;
mod arguments;
mod command;
pub mod environment;
mod exit;
mod operations;
mod pages;
mod parameters;
mod paramfile;
mod printer;
mod profile;
mod real_cli;
mod settings;
mod shape;
mod shorthand;

pub(crate) use api::Api;
pub use command::run;
pub(crate) use operations::{SNS, SQS, Service};
