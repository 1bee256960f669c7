//! Tests that Clippy limits the length of functions, under each `clippy.toml` of the repository.

use std::path::Path;
use std::process::{self, Command};
use std::{env, fs};

use crate::tools::{root, tracked_files};

const BODY_LINES_MAX: usize = 68;

/// Lints a function with `body_lines` lines of code, at the workspace's lint level and with the `clippy.toml` in
/// `settings`. Returns the warnings.
fn warnings(settings: &Path, body_lines: usize) -> String {
    let manifest: toml::Table = toml::from_str(include_str!("../../../Cargo.toml")).unwrap();
    let level = manifest["workspace"]["lints"]["clippy"]["too_many_lines"]
        .as_str()
        .unwrap();

    let folder = env::temp_dir().join(format!("holdfast-function-length-{}", process::id()));
    let body = "// Comments and blank lines are free.\n\nstep();\n".repeat(body_lines);
    fs::create_dir_all(&folder).unwrap();
    fs::write(
        folder.join("planted.rs"),
        format!("pub fn planted(step: fn()) {{\n{body}}}\n"),
    )
    .unwrap();

    // Rustup selects the toolchain by the working directory.
    let output = Command::new("clippy-driver")
        .args(["--crate-type=lib", "--emit=metadata", "--out-dir"])
        .args([&folder, &folder.join("planted.rs")])
        .arg(format!("--{level}=clippy::too_many_lines"))
        .env("CLIPPY_CONF_DIR", settings)
        .current_dir(root())
        .output()
        .unwrap();
    fs::remove_dir_all(folder).unwrap();
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn a_function_one_line_above_the_limit_is_reported() {
    let files = tracked_files().unwrap();
    for folder in files.iter().filter_map(|path| path.strip_suffix("clippy.toml")) {
        let warnings = warnings(&root().join(folder), BODY_LINES_MAX + 1);
        let expected = format!("too many lines ({}/{BODY_LINES_MAX})", BODY_LINES_MAX + 1);
        assert!(warnings.contains(&expected), "{folder}clippy.toml: {warnings}");
    }
}
