//! Installs what a verb needs from others: packages of the system, of conda-forge, of Python and of npm.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::tools::{capture, target_dir, works};

const NODE_MAJOR_MIN: u32 = 20;

/// Returns the folder below which everything is installed.
pub fn home() -> Result<PathBuf> {
    let home = target_dir().join("clients");
    fs::create_dir_all(&home).with_context(|| format!("cannot make {}", home.display()))?;
    Ok(home.canonicalize()?)
}

/// Does `work` in a new `folder` unless it was done there for the same `list` before.
pub fn once(folder: &Path, list: &str, work: impl FnOnce() -> Result<()>) -> Result<()> {
    let done = folder.join("installed.txt");
    if fs::read_to_string(&done).is_ok_and(|installed| installed == list) {
        return Ok(());
    }
    remove(folder)?;
    work()?;
    fs::write(&done, list).with_context(|| format!("cannot write {}", done.display()))
}

/// Removes a folder if it is there.
pub(crate) fn remove(folder: &Path) -> Result<()> {
    if folder.exists() {
        fs::remove_dir_all(folder).with_context(|| format!("cannot remove {}", folder.display()))?;
    }
    Ok(())
}

/// Unpacks a package of the system below `folder`: its services would start if it were installed.
pub(crate) fn apt_unpack(package: &str, folder: &Path) -> Result<()> {
    fs::create_dir_all(folder)?;
    eprintln!("    apt-get download {package}");
    let download = || {
        let mut command = Command::new("apt-get");
        command.args(["download", "--quiet", package]).current_dir(folder);
        capture(&mut command)
    };
    // Without lists of packages there is nothing to find.
    if download().is_err() {
        apt_install(&[])?;
        download()?;
    }
    for file in fs::read_dir(folder)? {
        let path = file?.path();
        if path.extension().is_some_and(|extension| extension == "deb") {
            capture(Command::new("dpkg-deb").arg("--extract").args([&path, folder]))?;
            fs::remove_file(path)?;
        }
    }
    Ok(())
}

/// Returns the packages that a package depends on directly.
pub(crate) fn apt_dependencies(package: &str) -> Result<Vec<String>> {
    let listed = capture(
        Command::new("apt-cache")
            .args(["depends", package])
            .env("LC_ALL", "C"),
    )?;
    let names = listed
        .lines()
        .filter_map(|line| line.trim().strip_prefix("Depends: "));
    Ok(names.map(str::to_owned).collect())
}

/// Returns true where [`apt_install`] has apt and the rights that it needs.
pub(crate) fn can_apt_install() -> bool {
    let is_root = rustix::process::geteuid().is_root();
    in_path("apt-get").is_some()
        && (is_root || works(Command::new("sudo").args(["--non-interactive", "true"])))
}

/// Installs packages of the system; a machine without apt has to bring them itself.
pub fn apt_install(packages: &[&str]) -> Result<()> {
    let wanted = packages.join(" ");
    ensure!(
        works(Command::new("apt-get").arg("--version")),
        "please install {wanted}"
    );
    eprintln!("    apt-get install {wanted}");
    let as_root = capture(Command::new("id").arg("-u"))?.trim() == "0";
    let apt = || {
        let mut command = Command::new(if as_root { "apt-get" } else { "sudo" });
        if !as_root {
            command.args(["--non-interactive", "apt-get"]);
        }
        command.env("DEBIAN_FRONTEND", "noninteractive");
        command
    };
    capture(apt().args(["update", "--quiet"]))?;
    let mut install = apt();
    install
        .args([
            "install",
            "--yes",
            "--quiet",
            "--no-install-recommends",
            "--no-upgrade",
        ])
        .args(packages);
    let advice = || match packages {
        [] => "apt-get does not work here".to_owned(),
        _ => format!("please install {wanted}"),
    };
    capture(&mut install).with_context(advice).map(|_| ())
}

/// Installs a package of conda-forge, whose programs are then in `folder/bin`.
pub(crate) fn conda_package(folder: &Path, package: &str) -> Result<()> {
    let mut create = Command::new(in_path("micromamba").context("micromamba is not installed")?);
    eprintln!("    installing {package}");
    create
        .args(["create", "--yes", "--quiet", "--prefix"])
        .arg(folder);
    capture(create.args(["--override-channels", "--channel", "conda-forge", package])).map(drop)
}

/// Makes a virtual environment and installs a list of packages in it, each with its version on a line of its own.
pub fn python_packages(folder: &Path, list: &str) -> Result<()> {
    once(folder, list, || {
        let packages = list
            .lines()
            .map(|line| line.split('#').next().unwrap_or_default().trim());
        let packages: Vec<_> = packages.filter(|package| !package.is_empty()).collect();
        eprintln!("    installing {}", packages.join(" "));
        if !works(python_module("venv").arg(folder)) {
            apt_install(&["python3", "python3-venv"])?;
            // What a failed attempt left behind would stand in the way.
            remove(folder)?;
            capture(python_module("venv").arg(folder))?;
        }
        let mut pip = Command::new(folder.join("bin/python"));
        pip.args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check"]);
        capture(pip.args(packages)).map(|_| ())
    })
}

/// Installs the npm packages that the lock file in `manifests` lists.
pub fn node_packages(folder: &Path, manifests: &Path) -> Result<()> {
    let lock = fs::read_to_string(manifests.join("package-lock.json"))?;
    once(folder, &lock, || {
        eprintln!("    npm ci in {}", folder.display());
        if !works(Command::new("npm").arg("--version")) {
            apt_install(&["nodejs", "npm"])?;
        }
        check_node()?;
        fs::create_dir_all(folder)?;
        for file in ["package.json", "package-lock.json"] {
            fs::copy(manifests.join(file), folder.join(file))
                .with_context(|| format!("cannot copy {file}"))?;
        }
        let mut npm = Command::new("npm");
        npm.args(["ci", "--no-audit", "--no-fund", "--loglevel", "error"]);
        capture(npm.current_dir(folder)).map(|_| ())
    })
}

/// Checks that node is recent enough: with an older one, packages install and then fail in the middle of a test.
fn check_node() -> Result<()> {
    let version = capture(Command::new(node()).arg("--version"))?;
    let major = version
        .trim()
        .trim_start_matches('v')
        .split('.')
        .next()
        .and_then(|major| major.parse().ok());
    let major: u32 = major.with_context(|| format!("node says that its version is {version:?}"))?;
    ensure!(
        major >= NODE_MAJOR_MIN,
        "the tests need node {NODE_MAJOR_MIN}; this is {version}"
    );
    Ok(())
}

fn python_module(module: &str) -> Command {
    let mut command = Command::new("python3");
    command.args(["-m", module]);
    command
}

/// Returns the path of node; a name alone stays one when it is nowhere in `PATH`.
pub fn node() -> PathBuf {
    in_path("node").unwrap_or_else(|| PathBuf::from("node"))
}

/// Looks a program up in `PATH`.
pub fn in_path(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path)
        .map(|folder| folder.join(program))
        .find(|file| file.is_file())
}
