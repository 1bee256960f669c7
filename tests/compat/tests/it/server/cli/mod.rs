//! The command line: its arguments, output and errors.

pub(crate) mod bench;
pub(crate) mod contexts;
pub(crate) mod costly_files;
pub(crate) mod error_reasons;
pub(crate) mod followed_hints;
pub(crate) mod job_control;
pub(crate) mod malformed_input;
pub(crate) mod mapped_ports;
pub(crate) mod older_programs;
pub(crate) mod printed_text;
pub(crate) mod shared_settings;
pub(crate) mod terminal;
pub(crate) mod typed_values;
pub(crate) mod unknown_paths;
pub(crate) mod verb_arguments;
pub(crate) mod verbs;
