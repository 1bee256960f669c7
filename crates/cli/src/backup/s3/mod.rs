//! Backups in S3, through the crate `object_store`. Start reading at `store.rs`.

mod bucket;
mod lease;
mod settings;
mod store;
mod transport;

pub(super) use store::S3Store;
