//! The server's state, and the services and caches that all endpoints share. Start reading at `server_state.rs`.

pub(crate) mod account_calls;
pub(crate) mod archives;
pub(crate) mod audit_log;
pub(crate) mod backup_turn;
pub(crate) mod clock;
pub(crate) mod deployment;
pub(crate) mod following;
pub(crate) mod found_jobs;
pub(crate) mod lookups;
pub(crate) mod node_config;
pub(crate) mod operation_notes;
pub(crate) mod recent;
pub(crate) mod resolver;
pub(crate) mod schedule_index;
pub(crate) mod server_state;
pub(crate) mod usage;
pub(crate) mod views;
