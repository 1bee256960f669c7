//! Stands in for `cores.rs` on systems without `sched_setaffinity`, so that the package compiles there.

use anyhow::{Result, bail};

pub(crate) fn share() -> Result<()> {
    bail!("choosing cores needs Linux")
}

pub(crate) fn on_one<T>(_: &[u32], _: impl FnOnce() -> Result<T>) -> Result<T> {
    bail!("choosing cores needs Linux")
}
