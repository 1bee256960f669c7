//! `cargo xtask test`: the checks and the first tier of tests, or the suites that need other tools.

mod assignment;
mod changed;
mod first;
mod links;
mod linters;
mod long;
mod notes;
mod options;
mod run;
mod runner;
mod steps;
mod third_party;
mod tier;
mod timings;
mod toolset;

pub use self::run::run;
pub(crate) use self::run::{packaging_tools, run_with};
pub(crate) use self::toolset::network_namespaces;
