//! Installs the SDKs of other languages and the servers that tests need under `target/clients`, once per list of versions.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::install::{
    MissingPrerequisite, apt_dependencies, apt_install, apt_unpack, conda_package, home, in_path,
    node_packages, once, python_packages,
};
use crate::tools::{capture, root};

/// Environment variables that tests use to find the installed tools.
pub(crate) type Variables = Vec<(&'static str, PathBuf)>;

/// Returns the path of `redis-server`, with `redis-cli` and `redis-benchmark` in the same directory.
///
/// If the system has no Redis, the distribution's package is unpacked, because installing the package would start a
/// service.
pub fn redis() -> Result<PathBuf> {
    let has_tools = |server: &PathBuf| {
        ["redis-cli", "redis-benchmark"]
            .iter()
            .all(|tool| server.with_file_name(tool).is_file())
    };
    if let Some(server) = in_path("redis-server").filter(has_tools) {
        return Ok(server);
    }

    ensure!(
        in_path("apt-get").is_some(),
        MissingPrerequisite::new("install Redis")
    );

    let folder = home()?.join("redis");
    let programs = [
        "usr/bin/redis-server",
        "usr/bin/redis-cli",
        "usr/bin/redis-benchmark",
    ];
    once(&folder, &programs.join(" "), || {
        apt_unpack("redis-tools", &folder)?;
        // The server and the checker are the same executable, which chooses its mode by the name that it is called
        // with.
        symlink(folder.join("usr/bin/redis-check-rdb"), folder.join(programs[0]))?;
        add_libraries("redis-tools", &folder, &programs)
    })?;

    Ok(folder.join(programs[0]))
}

/// Returns the path of `nginx` or `haproxy`. Unpacks the Debian package of that name if the program is not in `PATH`.
pub(crate) fn proxy(name: &str) -> Result<PathBuf> {
    if let Some(program) = in_path(name) {
        return Ok(program);
    }

    let folder = home()?.join(name);
    let program = format!("usr/sbin/{name}");
    once(&folder, &program, || {
        apt_unpack(name, &folder)?;
        add_libraries(name, &folder, &[&program])
    })?;
    Ok(folder.join(program))
}

/// Unpacks the libraries that `package` needs and the system lacks into `folder`, and replaces `programs` with wrapper
/// scripts that load those libraries.
fn add_libraries(package: &str, folder: &Path, programs: &[&str]) -> Result<()> {
    let mut libraries = absent_libraries(package)?;
    if libraries.is_empty() {
        return Ok(());
    }

    let mut unpacked = Vec::new();
    while let Some(library) = libraries.pop() {
        if !unpacked.contains(&library) {
            apt_unpack(&library, folder)?;
            libraries.extend(absent_libraries(&library)?);
            unpacked.push(library);
        }
    }

    let script = format!(
        r#"#!/bin/sh
at=${{0%/*}}/../..
LD_LIBRARY_PATH=$at/usr/lib/{0}-linux-gnu:$at/lib/{0}-linux-gnu:$at/usr/lib exec "$at/wrapped/${{0##*/}}" "$@"
"#,
        std::env::consts::ARCH
    );

    fs::create_dir(folder.join("wrapped"))?;
    for program in programs.iter().map(|program| folder.join(program)) {
        let name = program.file_name().context("a program has a name")?;
        fs::rename(&program, folder.join("wrapped").join(name))?;
        fs::write(&program, &script)?;
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755))?;
    }
    Ok(())
}

/// Returns the libraries that a package depends on and that are not installed.
fn absent_libraries(package: &str) -> Result<Vec<String>> {
    let is_installed = |name: &str| {
        let status = capture(Command::new("dpkg-query").args(["--status", name]));
        status.is_ok_and(|status| status.contains(" ok installed"))
    };

    let mut needed = apt_dependencies(package)?;
    // LLVM is large, and the tests turn PostgreSQL's JIT compilation off.
    needed.retain(|name| name.starts_with("lib") && !name.starts_with("libllvm") && !is_installed(name));
    Ok(needed)
}

/// Returns the path of `valkey-server`.
pub(crate) fn valkey() -> Result<PathBuf> {
    conda_program("valkey-server", "9.1.0")
}

/// Returns the path of SeaweedFS, an S3 server. A copy in `PATH` is ignored, because the flags change between versions.
pub fn seaweedfs() -> Result<PathBuf> {
    let folder = home()?.join("seaweedfs");
    let package = "seaweedfs=4.18";
    once(&folder, package, || conda_package(&folder, package))?;
    Ok(folder.join("bin/weed"))
}

/// Returns the path of the linter for GitHub workflows.
pub(crate) fn actionlint() -> Result<PathBuf> {
    conda_program("actionlint", "1.7.12")
}

/// Returns the path of the linter for third-party crates.
pub(crate) fn cargo_deny() -> Result<PathBuf> {
    conda_program("cargo-deny", "0.19.0")
}

/// Returns the path of the link checker.
pub(crate) fn lychee() -> Result<PathBuf> {
    conda_program("lychee", "0.23.0")
}

/// Returns a program from `PATH`, or else from conda-forge's package of the same name.
fn conda_program(name: &str, version: &str) -> Result<PathBuf> {
    if let Some(program) = in_path(name) {
        return Ok(program);
    }
    let folder = home()?.join(name);
    let package = format!("{name}={version}");
    once(&folder, &package, || conda_package(&folder, &package))?;
    Ok(folder.join("bin").join(name))
}

/// Returns the installation prefix of PostgreSQL. If the system has no PostgreSQL, the packages are unpacked, because
/// installing them would start a service.
pub fn postgres() -> Result<PathBuf> {
    let mut versions = fs::read_dir("/usr/lib/postgresql")
        .into_iter()
        .flatten()
        .flatten();
    if versions.any(|version| version.path().join("bin/initdb").exists()) {
        return Ok(PathBuf::from("/usr"));
    }

    ensure!(
        in_path("apt-get").is_some(),
        MissingPrerequisite::new("use Debian or Ubuntu")
    );

    let folder = home()?.join("postgres");
    once(&folder, "postgresql", || {
        let servers = apt_dependencies("postgresql")?;
        let version = servers
            .iter()
            .find_map(|name| name.strip_prefix("postgresql-")?.parse().ok());
        let version: u32 = version.ok_or(MissingPrerequisite::new("install postgresql"))?;
        let packages = [
            format!("postgresql-{version}"),
            format!("postgresql-client-{version}"),
        ];

        // PostgreSQL's programs locate each other by their own paths, so wrapper scripts do not work. Missing libraries
        // are installed into the system instead.
        let mut needed = [absent_libraries(&packages[0])?, absent_libraries(&packages[1])?].concat();
        if !Path::new("/usr/share/zoneinfo/UTC").exists() {
            needed.push("tzdata".to_owned());
        }
        if !needed.is_empty() {
            apt_install(&needed.iter().map(String::as_str).collect::<Vec<_>>())?;
        }

        packages
            .iter()
            .try_for_each(|package| apt_unpack(package, &folder))
    })?;
    Ok(folder.join("usr"))
}

/// Returns a program from `PATH`, or else unpacked from a Debian package.
pub(crate) fn debian_program(package: &str, program: &str) -> Result<PathBuf> {
    if let Some(installed) = in_path(program) {
        return Ok(installed);
    }
    let folder = home()?.join(package);
    once(&folder, package, || apt_unpack(package, &folder))?;
    Ok(folder.join("usr/bin").join(program))
}

/// Installs the tests' `requirements{suffix}.txt` into a virtual environment, and returns its interpreter.
pub(crate) fn python(suffix: &str) -> Result<PathBuf> {
    let folder = home()?.join(format!("python{suffix}"));
    let list = fs::read_to_string(clients().join(format!("requirements{suffix}.txt")))?;
    python_packages(&folder, &list)?;
    Ok(folder.join("bin/python"))
}

/// Returns an interpreter with the packages of the full image: moto, boto3 and the AWS CLI, in the versions that it pins.
pub(crate) fn full_image_python() -> Result<PathBuf> {
    let folder = home()?.join("python-full-image");
    let list = fs::read_to_string(root().join("deploy/images/requirements-full.txt"))?;
    python_packages(&folder, &list)?;
    Ok(folder.join("bin/python"))
}

/// Installs Django 6, and returns the interpreter that has it.
pub(crate) fn django() -> Result<PathBuf> {
    let folder = home()?.join("python-django");
    let list = fs::read_to_string(clients().join("requirements-django.txt"))?;
    python_packages(&folder, &list)?;
    Ok(folder.join("bin/python"))
}

/// Installs the SDKs for JavaScript, and returns their `node_modules`.
pub(crate) fn node_modules() -> Result<PathBuf> {
    let folder = home()?.join("node");
    node_packages(&folder, &clients())?;
    Ok(folder.join("node_modules"))
}

fn clients() -> PathBuf {
    root().join("tests/compat/clients")
}
