//! The repository's paths, and functions that run external programs.

use std::env;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

/// Returns the root of the repository.
pub fn root() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
}

/// Returns cargo's target directory.
pub fn target_dir() -> PathBuf {
    env::var_os("CARGO_TARGET_DIR").map_or_else(|| root().join("target"), PathBuf::from)
}

/// Returns the folder for temporary files, which is below `target/` so that a run leaves nothing elsewhere.
pub(crate) fn temporary_dir() -> Result<PathBuf> {
    let folder = target_dir().join("tmp");
    std::fs::create_dir_all(&folder).with_context(|| format!("cannot make {}", folder.display()))?;
    Ok(folder.canonicalize()?)
}

/// Returns a command for the cargo that runs xtask, with the repository root as its working directory.
pub fn cargo() -> Command {
    let mut command = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.current_dir(root());

    // `cargo run` sets these variables for xtask, and a child cargo must not inherit them.
    for (name, _) in env::vars_os() {
        if name
            .to_str()
            .is_some_and(|name| name.starts_with("CARGO_PKG_") || name == "CARGO_MANIFEST_DIR")
        {
            command.env_remove(name);
        }
    }
    command
}

/// Returns the JSON of `cargo metadata` for the workspace in `folder`. It omits the crates of other platforms, which a
/// build does not download.
pub(crate) fn host_metadata(folder: &Path, options: &[&str]) -> Result<String> {
    let version = capture(cargo().arg("-vV"))?;
    let host = version
        .lines()
        .find_map(|line| line.strip_prefix("host: "))
        .context("cargo names no host")?;

    let mut metadata = cargo();
    metadata.args(["metadata", "--format-version", "1", "--filter-platform", host]);
    capture(metadata.args(options).current_dir(folder))
}

/// Runs git in the repository and returns its stdout.
pub(crate) fn git(arguments: &[&str]) -> Result<String> {
    capture(Command::new("git").args(arguments).current_dir(root()))
}

/// Returns the repository's files: the tracked files, and new files that git does not ignore.
pub(crate) fn tracked_files() -> Result<Vec<String>> {
    let mut files: Vec<String> = git(&["ls-files", "-z", "--cached", "--others", "--exclude-standard"])?
        .split('\0')
        // A file can be deleted in the working tree but still tracked.
        .filter(|path| !path.is_empty() && root().join(path).is_file())
        .map(str::to_owned)
        .collect();

    files.sort();
    files.dedup();
    Ok(files)
}

/// Runs a command with inherited stdout and stderr, and fails unless the command succeeds.
pub fn run(command: &mut Command) -> Result<()> {
    let shown = show(command);
    eprintln!("    {shown}");
    let status = command
        .status()
        .with_context(|| format!("cannot start `{shown}`"))?;
    ensure!(status.success(), "`{shown}` ended with {status}");
    Ok(())
}

/// Runs a command and returns its stdout. Fails unless the command succeeds.
pub fn capture(command: &mut Command) -> Result<String> {
    let shown = show(command);
    let output = command
        .stdin(Stdio::null())
        .output()
        .with_context(|| format!("cannot start `{shown}`"))?;

    ensure!(
        output.status.success(),
        "`{shown}` ended with {}:\n{}{}",
        output.status,
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).with_context(|| format!("`{shown}` printed invalid UTF-8"))
}

/// Runs a command and forwards its output to stderr. Returns whether the command succeeded, and the lines that match
/// `wanted`.
pub(crate) fn run_and_keep(
    command: &mut Command,
    wanted: impl Fn(&str) -> bool + Sync,
) -> Result<(bool, Vec<String>)> {
    let shown = show(command);
    eprintln!("    {shown}");

    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .with_context(|| format!("cannot start `{shown}`"))?;
    let stdout = child.stdout.take().context("no stdout")?;
    let stderr = child.stderr.take().context("no stderr")?;

    let wanted = &wanted;
    let mut kept = Vec::new();
    std::thread::scope(|scope| -> Result<()> {
        let other = scope.spawn(move || forward_lines(stderr, wanted));
        kept = forward_lines(stdout, wanted)?;
        kept.extend(other.join().expect("passing lines on does not panic")?);
        Ok(())
    })?;

    let status = child
        .wait()
        .with_context(|| format!("cannot wait for `{shown}`"))?;
    Ok((status.success(), kept))
}

fn forward_lines(from: impl Read, wanted: impl Fn(&str) -> bool) -> Result<Vec<String>> {
    let mut kept = Vec::new();
    let mut reader = BufReader::new(from);
    let mut line = Vec::new();
    while reader.read_until(b'\n', &mut line)? > 0 {
        let text = String::from_utf8_lossy(&line);
        eprint!("{text}");
        if wanted(&text) {
            kept.push(text.trim_end().to_owned());
        }
        line.clear();
    }
    Ok(kept)
}

/// Returns true when a program can be started and ends with success.
pub fn works(command: &mut Command) -> bool {
    let quiet = command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    quiet.status().is_ok_and(|status| status.success())
}

fn show(command: &Command) -> String {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    let words: Vec<_> = words.map(|word| word.to_string_lossy()).collect();
    words.join(" ")
}
