//! Moves of dead letters that the server performs, for `holdfast redrive` and `holdfast move`.

pub(crate) mod leftovers;
pub(crate) mod move_task;
pub(super) mod shared;
pub(crate) mod sharing;
