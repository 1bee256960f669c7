//! Workers against a real server: the Rust library, `holdfast jobs work`, and the kill matrix.

mod blocked_runtime;
mod command;
mod harness;
mod kill_matrix;
mod ledgers;
mod library;
mod outdated_server;
mod proxy_pages;
mod queue_control;
mod queues;
mod results;
mod retries;
mod spans;
mod tasks;
mod timeouts;
mod unique_keys;
mod values;
mod verbs;
mod workflows;
