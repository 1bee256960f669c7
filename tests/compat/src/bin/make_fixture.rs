//! Writes the fixture of a release. `cargo xtask fixture` prepares its arguments and runs it.

use std::env;
use std::path::PathBuf;

use anyhow::{Result, bail};
use harness::release::{Program, make_fixture};

fn main() -> Result<()> {
    let arguments: Vec<_> = env::args_os().skip(1).map(PathBuf::from).collect();
    let [binary, folder] = &arguments[..] else {
        bail!("usage: make-fixture BINARY FIXTURE_FOLDER");
    };
    make_fixture(&Program::at(binary)?, folder)
}
