//! Finds init scripts, and builds the command that runs each script.
//!
//! A script that was checked out on Windows has CRLF line ends and no execute permission. LocalStack fails on such
//! scripts, but Holdfast runs them.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

use tracing::{error, warn};

/// Returns the scripts below a directory in LocalStack's order: files sorted by name, then subdirectories sorted by
/// name.
pub(super) fn find(directory: &Path) -> Vec<PathBuf> {
    let listed = fs::read_dir(directory).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = listed.unwrap_or_else(|error: io::Error| {
        if error.kind() != io::ErrorKind::NotFound {
            error!(directory = %directory.display(), %error, "cannot read a directory of init scripts");
        }
        Vec::new()
    });
    paths.sort();

    let mut scripts = Vec::new();
    let mut below = Vec::new();
    for path in paths {
        let is_script = matches!(path.extension().and_then(OsStr::to_str), Some("sh" | "py"));
        // A Kubernetes ConfigMap holds a second copy of each file, in a directory whose name starts with two dots.
        let is_copy = path
            .file_name()
            .is_some_and(|name| name.as_encoded_bytes().starts_with(b".."));

        if is_script && path.is_file() {
            scripts.push(path);
        } else if path.is_dir() && !path.is_symlink() && !is_copy {
            if is_script {
                warn!(
                    script = %path.display(),
                    "an init script is a directory: Docker makes one if the file to mount does not exist"
                );
            }
            below.extend(find(&path));
        }
    }

    scripts.extend(below);
    scripts
}

/// Reads a script of at most 16 MiB. The server keeps several copies of the text while it starts the script.
pub(super) fn read(path: &Path) -> io::Result<Vec<u8>> {
    const SCRIPT_BYTES_MAX: u64 = 16 << 20;
    input::read_bytes(path, SCRIPT_BYTES_MAX).map_err(io::Error::other)
}

/// Returns the command that runs a script: `python3` for Python, and otherwise the `#!` interpreter or a shell.
/// LocalStack sourced scripts in the legacy directory into Bash, so those scripts may use Bash syntax despite
/// `#!/bin/sh`.
pub(super) fn command(path: &Path, is_legacy: bool) -> io::Result<Command> {
    if path.extension().is_some_and(|extension| extension == "py") {
        let with_remedy =
            |error| io::Error::other(format!("{error}; the image holdfast-localstack:4.14-full has it"));
        let mut command = Command::new(program("python3").map_err(with_remedy)?);
        // Unbuffered, so that a line which a tool waits for appears when it is printed.
        command
            .args(["-u", "-c", include_str!("run_python.py")])
            .arg(path);
        return Ok(command);
    }

    let bytes = read(path)?;
    let decoded = input::decode(&bytes).ok();
    let is_recoded = decoded.as_ref().is_some_and(|text| text.as_bytes() != bytes);
    let text = decoded.unwrap_or_else(|| String::from_utf8_lossy(&bytes).into_owned());

    let first_line = text.lines().next().and_then(|line| line.strip_prefix("#!"));
    let mut words = first_line.unwrap_or_default().split_whitespace().peekable();
    if words.next_if(|word| word.ends_with("/env")).is_some() {
        words.next_if_eq(&"-S");
    }

    let interpreter = match words.next() {
        Some(name) if is_legacy && name.ends_with("sh") => program("bash").or_else(|_| program(name))?,
        Some(name) => program(name)?,
        None => program("bash").or_else(|_| program("sh"))?,
    };

    let is_shell = interpreter.as_os_str().as_encoded_bytes().ends_with(b"sh");
    let mut command = Command::new(interpreter);
    command.args(words);
    if is_shell && (is_recoded || text.contains("\r\n")) {
        // The path that follows becomes $0, by which scripts find the files beside them.
        command.arg("-c").arg(text.replace("\r\n", "\n"));
    }

    command.arg(path);
    Ok(command)
}

/// Finds a program at the given path, or else by name on `PATH`, because `/bin/bash` is elsewhere on some systems.
fn program(name: &str) -> io::Result<PathBuf> {
    let named = Path::new(name);
    let file = named.file_name().unwrap_or_default();
    let on_path = search_path().into_iter().map(|directory| directory.join(file));
    let mut candidates = named
        .is_absolute()
        .then(|| named.to_owned())
        .into_iter()
        .chain(on_path);
    let missing = || {
        io::Error::new(
            io::ErrorKind::NotFound,
            format!("it needs {name}, which is not installed"),
        )
    };
    candidates.find(|path| path.is_file()).ok_or_else(missing)
}

pub(super) fn search_path() -> Vec<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_else(|| "/usr/local/bin:/usr/bin:/bin".into());
    env::split_paths(&path).collect()
}
