//! The feature levels of the releases, for the rules by which their logs are replayed.
//!
//! A clean stop writes no snapshot, so a data directory of any release can hold a log. Replaying that log must produce
//! the state that the release had, and so the state machines keep each old rule behind a comparison with one of these
//! levels. A server raises the level to [`BASELINE`](types::BASELINE) before it serves: only the state machines and
//! offline tools need this module.
//!
//! `docs/internals/formats/README.md` lists what each level changed.

/// The feature level of 0.1.0 at commit `111d1fa`, which has queues and accounts.
pub const LEVEL_2: u32 = 2;

/// The feature level of 0.1.0 at commit `9852436`, which added jobs and topics.
pub const LEVEL_11: u32 = 11;

/// The feature level of 0.1.0 at commit `0dca145e`, which added schedules, limits of jobs and partitions.
pub const LEVEL_15: u32 = 15;

/// The feature level of 0.2.0, which added encryption, the record of losses, workflows and roles.
pub const LEVEL_21: u32 = 21;

/// The feature level of 0.3.0, which added restores of queues, encrypted texts, wait sets and continuations.
pub const LEVEL_23: u32 = 23;

/// The feature level of 0.4.0, which added archives, inboxes, retries of steps and unread default queues.
pub const LEVEL_26: u32 = 26;
