//! The server around the API: HTTP of both ports, limits, health, and the order of start and stop.
//!
//! [`serve`] runs one server until it is told to stop. The data plane (HTTP/1.1 of its own, one reactor on a small machine) and the
//! control plane (axum, a runtime of its own) share nothing but the broker and the metrics, so that a slow disk or a
//! flood of requests never hides the health of the process. What a request means is not known here (`sqs-api`).
//!
//! Start reading at `serve.rs`, then `data_plane.rs` and `exchange.rs`.

#![forbid(unsafe_code)]

mod admission;
mod body_room;
mod cluster;
mod connection;
mod connection_rates;
mod console_pages;
mod control_plane;
mod control_port;
mod cpu_share;
mod data_plane;
mod declared_limits;
mod declared_queues;
mod declared_topics;
mod departure;
mod deployment;
mod drain;
mod emulation;
mod endpoints;
mod error;
mod event_stream;
mod exchange;
mod extra_pages;
mod faults;
mod health;
mod http1;
mod init_scripts;
mod known_addresses;
mod leadership;
mod listener;
mod localstack;
mod observer;
mod open_files;
mod own_node;
mod own_page;
mod pages;
mod preflight;
mod process;
mod proxied;
mod proxies;
mod read_allowance;
mod record_pace;
mod redis;
mod refused;
mod reset;
mod serve;
mod service;
#[cfg(test)]
mod slow_clients_tests;
mod tls;
mod tries;
mod visits;
mod watched_reader;
mod web_pages;
mod webhook_sender;
mod writable;

pub use declared_limits::check_declared;
pub use error::ServeError;
pub use preflight::{check_start, load_options};
pub use process::resident_bytes;
pub use redis::connector;
pub use serve::serve;
pub use tls::TlsError;
pub use writable::check_writable;
