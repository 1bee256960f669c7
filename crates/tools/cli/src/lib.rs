//! The client commands of the `holdfast` binary, as a library. Commands use only the server's public HTTP APIs, so they
//! work against any server and know nothing about its internals. The HTTP client itself is in the `client` crate.
//!
//! Most commands are modules that export `command`, which returns the clap definition, and `run`, which returns the
//! exit code: for example [`bench::command`] and [`bench::run`]. The `app` crate lists the commands and dispatches to
//! them.
//!
//! Three modules are shared by all commands:
//! - [`connection`] finds the server and the credentials. Its `Session` calls SQS and SNS, and its `Operator` calls the
//!   admin API.
//! - [`invocation`] has `Failure`, exit codes, `--dry-run` and Ctrl-C handling.
//! - `display` formats tables, quantities and [`Progress`].
//!
//! Start reading at `accounts/audit.rs`, a small but complete command.

#![forbid(unsafe_code)]

pub mod accounts;
pub mod aws;
pub mod backup;
pub mod bench;
pub mod connection;
pub mod definitions;
pub mod diagnosis;
mod display;
pub mod invocation;
pub mod jobs;
pub mod messages;
pub mod operations;
pub mod outbox;
pub mod push;
pub mod queues;
pub mod tmq;
pub mod topics;
pub mod transfer;

pub use display::output::{complain, print, print_line, print_part};
pub use display::progress::Progress;
pub use display::suggestion::suggestion;
pub use invocation::dry_run::{begin_dry_run, dry_run_argument, is_dry_run, print_dry_run};
pub use invocation::exit_code::final_exit_code;
pub use operations::cluster::{JoinFailure, ask_to_join, check_join_url};
