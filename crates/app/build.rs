//! Tells the binary its commit (`BUILD_COMMIT`, empty if unknown) and its kind of profile (`BUILD_PROFILE`).

use std::env;
use std::path::Path;
use std::process::Command;

/// The workspace's own repository. Git is not left to search, since it would find one that merely encloses a copy of the source.
const GIT_DIR: &str = "../../.git";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // Cargo says "debug" for `dev` and every profile that inherits it, whatever its debug assertions are.
    let profile = env::var("PROFILE").unwrap_or_default();
    println!("cargo::rustc-env=BUILD_PROFILE={profile}");
    let commit = git(&["rev-parse", "--verify", "HEAD"]).unwrap_or_default();
    println!("cargo::rustc-env=BUILD_COMMIT={commit}");
    if !commit.is_empty() {
        watch_head();
    }
}

/// Has Cargo run this script again when HEAD moves. Only existing paths are named: a missing one counts as changed in every build.
fn watch_head() {
    let path_of = |name: &str| git(&["rev-parse", "--git-path", name]);
    for path in ["HEAD", "reftable"].into_iter().filter_map(path_of) {
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    // A packed branch has no file until its next commit, so its folder is watched instead.
    if let Some(branch) = git(&["symbolic-ref", "HEAD"]).and_then(|name| path_of(&name))
        && let Some(path) = Path::new(&branch).ancestors().find(|path| path.exists())
    {
        println!("cargo::rerun-if-changed={}", path.display());
    }
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git")
        .args(["--git-dir", GIT_DIR])
        .args(arguments)
        .output()
        .ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim_end().to_owned())
}
