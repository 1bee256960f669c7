//! Builds the example projects in `examples/`, and installs what other projects in the tests need.

pub(crate) mod go;
pub(crate) mod serverless;
pub(crate) mod spring;
pub(crate) mod terraform;
