//! Receives that wait for a message, and answers that have not reached their clients yet.

mod forwarded;
mod repeated;
mod tracker;
mod unconfirmed;
mod waiters;

pub(crate) use forwarded::{Arrived, ForwardedReceives};
pub(crate) use tracker::{Deliveries, PEEK_PATIENCE};
pub(crate) use unconfirmed::Unconfirmed;
pub(crate) use waiters::Waiter;
