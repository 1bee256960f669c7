//! `holdfast topic`, `sub` and `group`. The first two use the SNS API, the third `/api/groups`. Start reading at `commands.rs`.

mod commands;
mod group;
mod message;
mod sns;
mod subscription;
mod topic;

pub use commands::{commands, run};
