//! Packages of conda-forge, Python, npm and Cargo. Download caches other than Cargo's are below `target/` too.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::{env, fs};

use anyhow::{Context, Result, ensure};

use super::apt::apt_install;
use super::folder::{home, once};
use super::missing_prerequisite::{MissingPrerequisite, in_path};
use crate::tools::{capture, cargo, works};

const NODE_MAJOR_MIN: u32 = 26;
const PYTHON_MINOR_MIN: u32 = 15;

/// Installs a package of conda-forge, whose programs are then in `folder/bin`.
pub(crate) fn conda_package(folder: &Path, package: &str) -> Result<()> {
    static PACKAGE_CACHE: Mutex<()> = Mutex::new(());
    let mut create =
        Command::new(in_path("micromamba").ok_or(MissingPrerequisite::new("install micromamba"))?);
    let _turn = PACKAGE_CACHE.lock();

    // Micromamba records each environment in the home directory, so it gets a private home directory, but keeps the
    // user's settings.
    for (variable, file) in [("CONDARC", ".condarc"), ("MAMBARC", ".mambarc")] {
        let settings = env::home_dir().map(|home| home.join(file));
        let settings = settings.filter(|file| file.is_file() && env::var_os(variable).is_none());
        create.envs(settings.map(|file| (variable, file)));
    }

    let cache = home()?.join("cache/conda");
    fs::create_dir_all(&cache)?;
    create
        .env("HOME", &cache)
        .env("MAMBA_ROOT_PREFIX", cache.join("root"));

    eprintln!("    installing {package}");
    create
        .args(["create", "--yes", "--quiet", "--prefix"])
        .arg(folder);
    capture(create.args(["--override-channels", "--channel", "conda-forge", package])).map(drop)
}

/// Installs a Cargo subcommand and returns its path. Uses conda-forge's build if possible, and otherwise compiles the
/// tool.
pub(crate) fn cargo_tool(name: &str, version: &str) -> Result<PathBuf> {
    let folder = home()?.join(name);
    once(&folder, version, || {
        conda_package(&folder, &format!("{name}={version}")).or_else(|error| {
            eprintln!(
                "    compiling {name} {version}, which takes minutes; to download it instead: {error:#}"
            );
            let mut install = cargo();
            install.args([
                "install",
                name,
                "--version",
                version,
                "--locked",
                "--debug",
                "--root",
            ]);
            install
                .env("CARGO_PROFILE_DEV_DEBUG", "false")
                .env_remove("CARGO_TARGET_DIR");
            capture(install.arg(&folder)).map(drop)
        })
    })?;
    Ok(folder.join("bin").join(name))
}

/// Creates a virtual environment and installs the packages in `list`, which has one pinned package per line.
pub fn python_packages(folder: &Path, list: &str) -> Result<()> {
    once(folder, list, || {
        capture(Command::new(python()?).args(["-m", "venv"]).arg(folder))?;
        pip_install(folder, list)
    })
}

/// Returns a Python that is recent enough: `python3` if it is, and otherwise conda-forge's.
fn python() -> Result<PathBuf> {
    let check = format!("import ensurepip, sys; sys.exit(sys.version_info < (3, {PYTHON_MINOR_MIN}))");
    if works(Command::new("python3").args(["-c", &check])) {
        return Ok(PathBuf::from("python3"));
    }

    let folder = home()?.join("python-interpreter");
    let package = format!("python=3.{PYTHON_MINOR_MIN}");
    once(&folder, &package, || conda_package(&folder, &package))?;
    Ok(folder.join("bin/python"))
}

fn pip_install(folder: &Path, list: &str) -> Result<()> {
    let packages = list
        .lines()
        .map(|line| line.split('#').next().unwrap_or_default().trim());
    let packages: Vec<_> = packages.filter(|package| !package.is_empty()).collect();
    eprintln!("    installing {}", packages.join(" "));

    let mut pip = Command::new(folder.join("bin/python"));
    pip.args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check"]);
    pip.env("PIP_CACHE_DIR", home()?.join("cache/pip"));
    capture(pip.args(packages)).map(|_| ())
}

/// Installs the npm packages that the lock file in `manifests` lists.
pub fn node_packages(folder: &Path, manifests: &Path) -> Result<()> {
    let lock = fs::read_to_string(manifests.join("package-lock.json"))?;
    once(folder, &lock, || {
        if !works(Command::new("npm").arg("--version")) {
            apt_install(&["nodejs", "npm"])?;
        }
        check_node()?;

        eprintln!("    npm ci in {}", folder.display());
        fs::create_dir_all(folder)?;
        for file in ["package.json", "package-lock.json"] {
            fs::copy(manifests.join(file), folder.join(file))
                .with_context(|| format!("cannot copy {file}"))?;
        }

        let mut npm = Command::new("npm");
        npm.args(["ci", "--no-audit", "--no-fund", "--loglevel", "error"]);
        npm.env("npm_config_cache", home()?.join("cache/npm"));
        capture(npm.current_dir(folder)).map(|_| ())
    })
}

/// Checks that Node.js is recent enough. With an older version, packages install and then fail in the middle of a test.
fn check_node() -> Result<()> {
    let version = capture(Command::new(node()).arg("--version"))?;
    let major = version
        .trim()
        .trim_start_matches('v')
        .split('.')
        .next()
        .and_then(|major| major.parse().ok());
    let major: u32 = major.with_context(|| format!("cannot parse the Node.js version {version:?}"))?;

    ensure!(
        major >= NODE_MAJOR_MIN,
        MissingPrerequisite::new(format!(
            "install Node.js {NODE_MAJOR_MIN} or later in place of {}",
            version.trim()
        ))
    );
    Ok(())
}

/// Returns the path of `node`, or the bare name if `node` is not in `PATH`.
pub fn node() -> PathBuf {
    in_path("node").unwrap_or_else(|| PathBuf::from("node"))
}
