//! `holdfast doctor`, in three parts: this shell and machine (`machine.rs`), probes that need no token (`probes.rs`, `measured.rs`),
//! and the server's findings (`reported.rs`).
//!
//! A new rule about the server belongs in `diagnosis/findings`, so that the console and the alerts report it too.

mod check;
mod cluster_settings;
mod command;
mod machine;
mod measured;
mod probes;
mod reported;
mod retention;
mod version;

pub use command::{command, run};
