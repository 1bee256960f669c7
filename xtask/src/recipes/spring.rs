//! Builds a copy of `examples/spring`, and fetches all that Maven needs to run its test without a network.

use std::fs;
use std::process::Command;

use anyhow::{Result, bail};

use crate::clients::Variables;
use crate::install::{MissingPrerequisite, home, in_path, once};
use crate::tools::{capture, root, tracked_files, works};

const PROJECT: &str = "examples/spring/";

/// Builds the project, and returns the environment variables that tests use to find Maven and the project.
pub(crate) fn install() -> Result<Variables> {
    let has_jdk = works(Command::new("javac").args(["--release", "25", "--version"]));
    let maven = if has_jdk { in_path("mvn") } else { None };
    let Some(maven) = maven else {
        bail!(MissingPrerequisite::new("install Maven and a JDK 25 or later"));
    };

    let folder = home()?.join("spring");
    let repository = home()?.join("maven");

    let mut files = Vec::new();
    for path in tracked_files()? {
        if let Some(name) = path.strip_prefix(PROJECT) {
            files.push((name.to_owned(), fs::read_to_string(root().join(&path))?));
        }
    }

    once(&folder, &format!("{files:?}"), || {
        eprintln!("    mvn test-compile in {}", folder.display());
        for (name, text) in &files {
            let path = folder.join(name);
            fs::create_dir_all(path.parent().unwrap_or(&folder))?;
            fs::write(path, text)?;
        }

        fs::create_dir_all(folder.join(".mvn"))?;
        let settings = format!("--batch-mode\n-Dmaven.repo.local={}\n", repository.display());
        fs::write(folder.join(".mvn/maven.config"), settings)?;
        // Maven downloads its test runner only when it runs tests, so run an empty test group.
        capture(
            Command::new(&maven)
                .args(["test", "-Dgroups=empty"])
                .current_dir(&folder),
        )
        .map(drop)
    })?;

    Ok(vec![
        ("HOLDFAST_TEST_MAVEN", maven),
        ("HOLDFAST_TEST_SPRING", folder),
    ])
}
