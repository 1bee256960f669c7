//! Code that all commands share: common arguments, `--dry-run`, Ctrl-C, failures and exit codes.

pub mod docs;
pub(crate) mod dry_run;
pub(crate) mod exit_code;
pub(crate) mod failure;
#[cfg(test)]
pub(crate) mod help;
pub mod hints;
pub(crate) mod interrupt;
pub(crate) mod queue_arg;
pub(crate) mod text_source;
