//! The names that programs rely on, taken from a binary and its source tree.

mod commands;
mod extract;
mod http;
mod libraries;
mod list;
mod references;
mod source;
mod tour;

pub(super) use extract::abilities;
pub use extract::{extract_names, extract_names_without_redis, missing_names};
pub use list::{Kind, Names};
