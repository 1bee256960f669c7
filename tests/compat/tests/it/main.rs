//! Real clients and real processes against the `holdfast` binary of this build.
//!
//! `cargo xtask test --rest` runs them: it builds the binary, installs the SDKs of other languages and says where they are.
//! The top folder of a test decides its suite, and the next one is its subject. A subject imports only `harness` and `fixtures`.
#![allow(clippy::too_many_lines, reason = "a test lists its steps or cases in full")]

#[cfg(test)]
mod clients;
#[cfg(test)]
mod fixtures;
#[cfg(test)]
mod packages;
#[cfg(test)]
mod server;
