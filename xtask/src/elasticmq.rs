//! `cargo xtask elasticmq`: compares the preset with real ElasticMQ, from Maven Central, on the files in `tests/compat/clients/elasticmq`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, bail, ensure};

use crate::build;
use crate::install::{home, in_path, once};
use crate::tools::{capture, root, run as run_command, target_dir};

/// ElasticMQ versions to compare with. The older version still has the statistics port.
const VERSIONS: [&str; 2] = ["1.7.1", "1.6.14"];

/// Runs `cargo xtask elasticmq`.
pub fn run(options: &[&str]) -> Result<()> {
    for program in ["mvn", "java", "python3"] {
        ensure!(
            in_path(program).is_some(),
            "{program} is missing: install Maven, Java 25 or later, and Python 3"
        );
    }

    let binary = match options {
        [] => {
            build::all()?;
            target_dir().join("debug/holdfast")
        }
        ["--binary", file] => PathBuf::from(file),
        [..] => bail!("usage: cargo xtask elasticmq [--binary FILE]"),
    };
    ensure!(binary.is_file(), "{} is not a file", binary.display());

    let jars = home()?.join("elasticmq");
    fs::create_dir_all(&jars)?;
    for version in VERSIONS {
        install(&jars.join(version), version)?;
    }

    let script = root().join("tests/compat/clients/elasticmq/compare.py");
    run_command(Command::new("python3").args([script, binary, jars]))
}

/// Puts the server and its libraries into `folder/lib`.
fn install(folder: &Path, version: &str) -> Result<()> {
    let project = format!(
        "<project><modelVersion>4.0.0</modelVersion>\
         <groupId>holdfast</groupId><artifactId>comparison</artifactId><version>1</version><dependencies><dependency>\
         <groupId>org.elasticmq</groupId><artifactId>elasticmq-server_2.13</artifactId><version>{version}</version>\
         </dependency></dependencies></project>"
    );

    once(folder, &project, || {
        eprintln!("    installing ElasticMQ {version}");
        fs::create_dir_all(folder)?;
        fs::write(folder.join("pom.xml"), &project)?;

        let mut maven = Command::new("mvn");
        maven.args([
            "--batch-mode",
            "dependency:copy-dependencies",
            "-DoutputDirectory=lib",
        ]);
        maven.arg(format!("-Dmaven.repo.local={}", home()?.join("maven").display()));
        capture(maven.current_dir(folder)).map(drop)
    })
}
