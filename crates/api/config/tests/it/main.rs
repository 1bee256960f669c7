//! Options read from flags, a made-up environment and made-up files; and the reference page.
#![allow(clippy::unwrap_used, reason = "a helper of a test is part of the test")]
#![allow(clippy::too_many_lines, reason = "a test lists its steps or cases in full")]

mod cluster;
mod declared_topics;
mod elasticmq;
mod examples;
mod foreign;
mod issuers;
mod large_files;
mod migrate;
mod other_services;
mod precedence;
mod presets;
mod process;
mod queues;
mod redis;
mod reference;
mod refusals;
mod spellings;
mod traces;
mod values;
