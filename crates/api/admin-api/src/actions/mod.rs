//! Makes every action conditional and safe to repeat. An action is a request that changes something.
//!
//! `guard.rs` wraps the routes, on the node that the client has called. `catalog.rs` declares each action with its
//! subject. The header `Holdfast-Expect` (`condition.rs`) is compared with the subject's document (`reader.rs`). The
//! header `Idempotency-Key` is looked up in this node's memory (`attempts.rs`) and in the replicated state
//! (`recorder.rs`). An action holds its subject on this node (`locks.rs`) and against other nodes (`lease.rs`).

mod attempts;
mod catalog;
mod condition;
mod errors;
mod fields;
pub(crate) mod guard;
mod lease;
mod locks;
pub(crate) mod openapi;
mod reader;
mod recorder;
mod reply;
mod request;
mod route;
mod subject;
mod terms;

#[cfg(test)]
mod tests;
