//! Backups in S3, through the crate `object_store`. Start reading at `store.rs`.

#![forbid(unsafe_code)]

mod bucket;
mod conditional_lock;
mod correction;
mod credentials;
mod environment;
mod host;
mod lease;
mod listed_lock;
mod lock_object;
mod settings;
mod store;
mod transport;

pub use host::{Host, InterruptCheck};
pub use store::S3Store;
