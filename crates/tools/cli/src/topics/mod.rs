//! `holdfast topic`, `sub` and `group`. `topic` and `sub` use the SNS API, while groups, archives and replays use
//! the plain HTTP API. Start reading in `commands.rs`.

mod archive;
mod commands;
mod deliveries;
mod group;
mod message;
mod new_queues;
mod removal;
mod replay;
mod sns;
mod subscription;
mod subscription_list;
mod topic;

pub use commands::{commands, run};
pub(crate) use group::{GroupList, NewGroup};
