//! `cargo xtask check-macos`: type-checks the program for macOS from Linux. Nothing is linked or run.
//!
//! Rust's own tools know the target. What dependencies have in C is compiled by Zig, which comes as a package of Python.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use crate::install::python_packages;
use crate::tools::{cargo, run, target_dir};

const TARGET: &str = "aarch64-apple-darwin";
const ZIG: &str = "ziglang==0.17.1";
/// Build scripts name the target in ways that Zig does not know.
const COMPILER: &str = r#"#!/bin/bash
arguments=()
while [ $# -gt 0 ]; do
  case "$1" in
    --target=* | -mmacosx-version-min=*) ;;
    -target | -arch | -isysroot) shift ;;
    *) arguments+=("$1") ;;
  esac
  shift
done
exec "$(dirname "$0")/python/bin/python" -m ziglang cc -target aarch64-macos "${arguments[@]}"
"#;
const ARCHIVER: &str = r#"#!/bin/bash
exec "$(dirname "$0")/python/bin/python" -m ziglang ar "$@"
"#;

/// Runs the verb.
pub(crate) fn run_check() -> Result<()> {
    let home = target_dir().join("macos");
    fs::create_dir_all(&home).with_context(|| format!("cannot make {}", home.display()))?;
    let home = home.canonicalize()?;
    python_packages(&home.join("python"), ZIG)?;
    let (compiler, archiver) = (home.join("cc"), home.join("ar"));
    write_program(&compiler, COMPILER)?;
    write_program(&archiver, ARCHIVER)?;
    run(Command::new("rustup").args(["target", "add", TARGET]))?;
    run(cargo()
        .args(["check", "--locked", "--package", "app", "--target", TARGET])
        .arg("--target-dir")
        .arg(home.join("target"))
        .env("CC_aarch64_apple_darwin", compiler)
        .env("AR_aarch64_apple_darwin", archiver)
        // Otherwise they look for Xcode.
        .env("SDKROOT", &home))
}

fn write_program(path: &Path, text: &str) -> Result<()> {
    fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))?;
    Ok(fs::set_permissions(path, fs::Permissions::from_mode(0o755))?)
}
