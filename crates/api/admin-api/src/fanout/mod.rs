//! Presents several partitions as one system, even though an instance holds only some of the partitions.
//!
//! A request about one account or partition runs on an instance that holds the partition (`target.rs`). A request about
//! all accounts sends a query ([`Question`]) to each partition and merges the results, called parts (`gather.rs`). Both
//! kinds reach other instances through `relay.rs`. With a single partition, both are plain function calls.

mod gather;
mod question;
mod relay;
mod target;

pub(crate) use gather::{Partitions, numbers};
pub(crate) use question::{Lines, PendingAnswer, Question, answer_relayed};
pub(crate) use relay::{
    Envelope, Head, REGION, RelayedAdmission, RelayedCall, misdirected, pack, pause, unpack,
};
pub(crate) use target::{Runs, carry_out, numbered_partition};
