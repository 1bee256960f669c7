//! Installs what a verb needs from others: packages of the system, and lists of packages in a folder.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::tools::{capture, works};

/// Does `work` in a new `folder` unless it was done there for the same `list` before.
pub(crate) fn once(folder: &Path, list: &str, work: impl FnOnce() -> Result<()>) -> Result<()> {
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

/// Installs packages of the system; a machine without apt has to bring them itself.
pub(crate) fn apt_install(packages: &[&str]) -> Result<()> {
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
