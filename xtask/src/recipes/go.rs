//! Fetches the modules of `examples/go` and fills Go's build cache, so that its test needs no network and little time.

use std::fs;
use std::process::Command;

use anyhow::{Result, bail};

use crate::clients::Variables;
use crate::install::{MissingPrerequisite, home, in_path, once};
use crate::tools::{capture, root, works};

/// The version of Go that `go.mod` requires.
const MINOR_VERSION_MIN: u32 = 27;

/// Fetches the modules and warms the build cache. Returns the environment variables that tests use to find Go and its
/// caches.
pub(crate) fn install() -> Result<Variables> {
    let Some(program) = in_path("go") else {
        bail!(MissingPrerequisite::new(format!(
            "install Go 1.{MINOR_VERSION_MIN} or later"
        )));
    };
    let version = capture(Command::new(&program).args(["env", "GOVERSION"])).unwrap_or_default();
    if minor_version(&version).is_none_or(|minor| minor < MINOR_VERSION_MIN) {
        bail!(MissingPrerequisite::new(format!(
            "install Go 1.{MINOR_VERSION_MIN} or later"
        )));
    }

    let project = root().join("examples/go").canonicalize()?;
    let caches = home()?.join("go");
    let go = || {
        let mut command = Command::new(&program);
        command.current_dir(&project).env("CGO_ENABLED", "0");
        command.env("GOMODCACHE", caches.join("modules"));
        command.env("GOCACHE", caches.join("build"));
        command
    };

    let list = version + &fs::read_to_string(project.join("go.sum"))?;
    once(&caches, &list, || {
        eprintln!("    go mod download");
        // Without the flag the files are read-only, and `cargo clean` fails on them.
        capture(go().args(["mod", "download", "-modcacherw"])).map(drop)
    })?;

    // Go evicts unused cache entries after a few days, so these commands run every time. Failures are ignored here,
    // because the test reports them.
    works(go().args(["build", "-o", "/dev/null", "."]));
    works(go().args(["vet", "."]));
    Ok(vec![
        ("HOLDFAST_TEST_GO", program),
        ("HOLDFAST_TEST_GO_CACHES", caches),
    ])
}

/// Parses the minor version, such as the 24 in `go1.24.3` or `go1.24rc1`.
fn minor_version(version: &str) -> Option<u32> {
    let rest = version.split_once("go1.")?.1;
    rest.split(|letter: char| !letter.is_ascii_digit())
        .next()?
        .parse()
        .ok()
}
