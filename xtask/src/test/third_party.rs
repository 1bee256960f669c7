//! Checks the licences, sources and bans of third-party crates with `cargo deny`, by the rules in `deny.toml`.

use std::fs;
use std::path::Path;
use std::process::{self, Command};

use anyhow::Result;

use crate::tools::{capture, host_metadata, root, temporary_dir};

/// Checks the crates that the workspace in `folder` uses on this platform.
pub(super) fn check(cargo_deny: &Path, folder: &Path) -> Result<()> {
    // On its own, `cargo deny` needs the crates of every platform. With this file and `--frozen`, it only logs that it
    // cannot fetch them.
    let metadata = temporary_dir()?.join(format!("cargo-metadata-{}.json", process::id()));
    fs::write(&metadata, host_metadata(folder, &["--all-features"])?)?;

    let mut deny = Command::new(cargo_deny);
    deny.args([
        "--frozen",
        "--color=never",
        "check",
        "licenses",
        "sources",
        "bans",
    ]);
    deny.arg("--config").arg(root().join("deny.toml"));
    deny.arg("--metadata-path").arg(&metadata);
    let checked = capture(deny.current_dir(folder));

    fs::remove_file(metadata)?;
    checked.map(drop)
}

#[cfg(test)]
mod tests {
    use std::env;

    use super::*;

    /// Checks a workspace whose only dependency has this name and licence.
    fn check_dependency(cargo_deny: &Path, name: &str, licence: &str) -> Result<()> {
        let folder = env::temp_dir().join(format!("holdfast-third-party-{}", process::id()));
        let packages = [
            (
                "user",
                "MIT",
                format!("[workspace]\n[dependencies]\n{name}.path = '../{name}'"),
            ),
            (name, licence, String::new()),
        ];
        for (name, licence, tables) in packages {
            let package = format!("[package]\nname = '{name}'\nedition = '2024'\nlicense = '{licence}'");
            fs::create_dir_all(folder.join(name).join("src"))?;
            fs::write(folder.join(name).join("src/lib.rs"), "")?;
            fs::write(
                folder.join(name).join("Cargo.toml"),
                format!("{package}\n{tables}"),
            )?;
        }

        let checked = check(cargo_deny, &folder.join("user"));
        fs::remove_dir_all(folder)?;
        checked
    }

    #[test]
    fn a_forbidden_licence_and_a_banned_crate_are_rejected() {
        // The test run has already reported the missing linter, or has failed with `--strict`.
        let Some(program) = env::var_os("HOLDFAST_TEST_CARGO_DENY") else {
            return;
        };
        let program = Path::new(&program);

        check_dependency(program, "planted", "GPL-3.0-only OR MIT").unwrap();

        let error = check_dependency(program, "planted", "GPL-3.0-only").unwrap_err();
        assert!(error.to_string().contains("licenses FAILED"), "{error}");

        let error = check_dependency(program, "openssl-sys", "MIT").unwrap_err();
        assert!(error.to_string().contains("bans FAILED"), "{error}");
    }
}
