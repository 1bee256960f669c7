//! The Criterion benchmarks in `benches/`, which print their own figures.

use anyhow::Result;
use xtask::tools::{self, cargo};

use crate::Bench;
use crate::report::Report;

pub(super) fn run(_: &Bench, _: &mut Report) -> Result<()> {
    tools::run(cargo().args(["bench", "--package", "bench", "--bench", "*"]))
}
