//! Reading of text files and parsing of values, in the forms that people save and type. Flags, variables, settings and
//! imports all use this crate, so they all accept the same input.
//!
//! [`read_file`] and [`Lines`] read text, and [`duration()`], [`size()`] and [`boolean()`] parse values.
//! [`check_memory`] rejects a file that is too costly to parse. Start reading at `text.rs`.

#![forbid(unsafe_code)]

mod boolean;
mod bytes;
mod duration;
mod encoding;
mod json_cost;
mod memory;
mod number;
mod secret_source;
mod size;
mod text;

pub use boolean::boolean;
pub use bytes::read_bytes;
pub use duration::{DURATION_FORM, duration, seconds};
pub use encoding::Transcoder;
pub use json_cost::{JsonCost, check_json};
pub use memory::{TooCostly, check_memory, detect_memory};
pub use secret_source::{SecretSource, trim_secret};
pub use size::{SIZE_FORM, size};
pub use text::{Lines, TextError, decode, read, read_file};
