//! Keys, operators, sessions and policies: who may do what.

mod access_keys;
mod audit_log;
mod canaries;
mod destructive_calls;
mod dry_run_rights;
mod lagging_rights;
mod metrics;
mod rights;
mod roles;
mod security;
mod sessions;
