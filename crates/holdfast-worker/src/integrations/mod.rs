//! Integrations with an application's database and tests.

#[cfg(any(feature = "postgres", feature = "sqlite"))]
pub mod outbox;
#[cfg(any(feature = "postgres", feature = "sqlite"))]
mod outbox_call;
#[cfg(any(feature = "postgres", feature = "sqlite"))]
mod outbox_insert;
#[cfg(feature = "postgres")]
pub(crate) mod postgres;
#[cfg(feature = "sqlite")]
pub(crate) mod sqlite;
pub mod testing;
pub(crate) mod workflow_test;
