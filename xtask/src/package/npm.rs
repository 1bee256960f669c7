//! The npm package, in two forms.
//!
//! The registry form is a main package with one optional dependency for each platform. The file form is the main
//! package with one binary inside, because npm would fetch the optional dependencies from the registry, where anybody
//! could own their names.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::tree::{copy, timestamp};
use super::{Arch, Binary, Job, Os, PACKAGE, Target, VERSION, notices};
use crate::clients::Variables;
use crate::install::{home, node_packages};
use crate::tools::{capture, root};

const SOURCE: &str = "clients/typescript";
const LAUNCHER: &str = "bin/holdfast.cjs";
const PROGRAM: &str = "bin/holdfast";

pub(crate) fn install() -> Result<Variables> {
    let folder = home()?.join("node-runners");
    node_packages(&folder, &root().join("tests/compat/clients/runners"))?;
    Ok(vec![("HOLDFAST_TEST_NODE_RUNNERS", folder.join("node_modules"))])
}

pub(super) fn pack(job: &Job) -> Result<()> {
    let manifest = manifest()?;
    let main = job.scratch("npm-main")?;
    let platform = job.scratch("npm-platform")?;
    let source = root().join(SOURCE);
    capture(Command::new("cp").arg("-R").arg(source.join("src")).arg(&main))?;
    copy(&source.join(LAUNCHER), &main.join(LAUNCHER), 0o755)?;
    copy(&source.join("README.md"), &main.join("README.md"), 0o644)?;
    copy(&root().join("LICENSE"), &main.join("LICENSE"), 0o644)?;

    let mut for_registry = manifest.clone();
    let dependencies = job
        .binaries
        .iter()
        .map(|binary| (platform_package(binary.target), VERSION));
    for_registry["optionalDependencies"] = dependencies.collect();
    write_tarball(
        job,
        &main,
        &for_registry,
        &format!("registry-{PACKAGE}-{VERSION}"),
    )?;

    notices::write(&platform)?;
    let third_party = notices::THIRD_PARTY;
    copy(&platform.join(third_party), &main.join(third_party), 0o644)?;
    for Binary { target, path } in &job.binaries {
        let name = platform_package(*target);
        let (os, cpu) = node_names(*target);
        let binary_only = json!({
            "name": name,
            "version": VERSION,
            "description": format!("The holdfast program for {os}-{cpu}, which {PACKAGE} installs"),
            "license": manifest["license"],
            "os": [os],
            "cpu": [cpu],
            "preferUnplugged": true,
        });
        copy(path, &platform.join(PROGRAM), 0o755)?;
        write_tarball(
            job,
            &platform,
            &binary_only,
            &format!("registry-{name}-{VERSION}"),
        )?;

        let mut complete = manifest.clone();
        (complete["os"], complete["cpu"]) = (json!([os]), json!([cpu]));
        fs::rename(platform.join(PROGRAM), main.join(PROGRAM))?;
        write_tarball(job, &main, &complete, &format!("{PACKAGE}-{VERSION}-{os}-{cpu}"))?;
    }
    Ok(())
}

/// Returns the manifest of the main package.
fn manifest() -> Result<Value> {
    let file = format!("{SOURCE}/package.json");
    let mut manifest: Value = serde_json::from_slice(&fs::read(root().join(&file))?)?;
    ensure!(
        manifest["version"] == VERSION,
        "{file} must have the version {VERSION}"
    );

    let fields = manifest
        .as_object_mut()
        .context("the manifest is not a JSON object")?;
    fields.retain(|name, _| name != "private" && name != "files");
    // Yarn would otherwise leave the package in a zip file, from which nothing can be run.
    manifest["preferUnplugged"] = true.into();
    Ok(manifest)
}

fn platform_package(target: Target) -> String {
    let (os, cpu) = node_names(target);
    format!("{PACKAGE}-{os}-{cpu}")
}

/// Returns the values of `process.platform` and `process.arch`.
fn node_names(target: Target) -> (&'static str, &'static str) {
    let os = match target.os {
        Os::Linux => "linux",
        Os::MacOs => "darwin",
    };
    match target.arch {
        Arch::X86_64 => (os, "x64"),
        Arch::Aarch64 => (os, "arm64"),
    }
}

/// Writes the same tarball as `npm pack`. That command always uses maximum compression, which would take most of a
/// minute for a test build.
fn write_tarball(job: &Job, tree: &Path, manifest: &Value, stem: &str) -> Result<()> {
    fs::write(tree.join("package.json"), format!("{manifest:#}\n"))?;
    let mut tar = Command::new("tar");
    tar.env_remove("TAR_OPTIONS").env_remove("GZIP").current_dir(tree);
    tar.args([
        "--create",
        "--format=ustar",
        "--sort=name",
        "--mode=u=rwX,go=rX,a-s",
    ]);
    tar.args(["--owner=0", "--group=0", "--numeric-owner"]);
    tar.arg(format!("--mtime=@{}", timestamp()?));
    // npm also accepts an uncompressed tarball, which takes half the time.
    if !job.is_quick() {
        tar.arg("--use-compress-program=gzip --no-name -9");
    }
    tar.args(["--transform=s,^\\.,package,", "--file"]);
    capture(tar.arg(job.out.join(format!("{stem}.tgz"))).arg(".")).map(drop)
}
