//! The AWS SDKs and CLI, and libraries built on them.

pub(crate) mod addresses;
pub(crate) mod aws_cli;
mod extended_client;
pub(crate) mod flows;
pub(crate) mod go;
pub(crate) mod https;
pub(crate) mod rust;
pub(crate) mod sandboxes;
pub(crate) mod signatures;
pub(crate) mod sns;
mod sns_replay;
mod standard_webhooks;
pub(crate) mod task_queues;
mod tmq;
