//! Builds the example projects in `examples/`.

pub(crate) mod go;
pub(crate) mod spring;
