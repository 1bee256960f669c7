//! The verbs of the command line as a library. A verb speaks to a server over its public HTTP APIs only, so that it
//! works against any server and sees what any client sees; nothing of the server's inside is known here.
//!
//! [`bench_command`] and [`run_bench`] are `holdfast bench`, [`cluster_command`] and [`run_cluster`] `holdfast cluster`,
//! [`health_command`] and [`run_health`] `holdfast health`. Start reading at `bench/mod.rs`; the client is a crate of its own.

#![forbid(unsafe_code)]

mod access;
mod activity;
pub mod aws;
pub mod backup;
pub mod bench;
pub mod check;
pub mod cluster;
pub mod console;
pub mod context;
mod control;
mod definitions;
pub mod docs;
pub mod doctor;
mod dry_run;
pub mod environment;
mod failure;
pub mod find;
mod findings;
pub mod health;
#[cfg(test)]
mod help;
mod interrupt;
pub mod jobs;
pub mod look;
pub mod message;
pub mod messages;
mod operator;
pub mod operator_tokens;
mod outage;
pub mod outbox;
mod output;
pub mod partition;
mod portable;
mod ports;
mod probe;
mod progress;
mod protection;
pub mod push;
mod quantity;
pub mod queue;
mod queue_arg;
mod queue_lookup;
mod quit_key;
pub mod redis;
pub mod redrive;
mod refusal;
mod rehearsal;
pub mod schedule;
mod screen;
pub mod seal;
mod session;
mod shards;
mod shell;
mod suggestion;
mod table;
pub mod tail;
pub mod tenant;
mod terminal;
mod text_source;
mod time;
pub mod tmq;
pub mod top;
pub mod topics;
pub mod transfer;
mod verbatim;

pub use cluster::{JoinFailure, ask_to_join, check_join_url};
pub use dry_run::{begin_dry_run, dry_run_argument, is_dry_run, print_dry_run};
pub use output::{complain, print, print_line};
pub use progress::Progress;
