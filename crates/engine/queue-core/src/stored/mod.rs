//! Stored formats: journal entries, snapshots and account images. They are described in `docs/internals/formats`.

pub(crate) mod account_image;
pub mod entry;
mod hosting;
mod job_holds;
mod legacy;
mod renumbering;
mod sections;
pub(crate) mod snapshot;
mod stored_header;
mod worker_states;
