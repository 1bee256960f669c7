//! Checks the two files of `deploy/` that no test can run whole: the Dockerfile's stage that compiles, and the systemd unit.
//!
//! No service manager runs. Paths move below a scratch directory, and the server picks free ports.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};
use harness::cluster::LIMIT;
use harness::{Background, Scratch, holdfast, repository, run_to_end, wait_for};
use rustix::process::Signal;
use serde_json::Value;

use super::deploy;

/// Where the installation guide and the image put the binary.
const PROGRAM: &str = "/usr/bin/holdfast";
/// Where the binary looks for the public certificate authorities.
const AUTHORITIES: &str = "/etc/ssl/certs/ca-certificates.crt";
const DATA_DIR: &str = "/var/lib/holdfast";

#[test]
fn the_image_builds_a_package_that_exists_and_installs_its_binary() -> Result<()> {
    let image = deploy("Dockerfile")?.replace("\\\n", " ");
    let build = image.lines().find(|line| line.starts_with("RUN cargo build "));
    let script: Vec<&str> = build.context("nothing compiles")?.split_whitespace().collect();
    let after = |word: &str| {
        let pair = script.windows(2).find(|pair| pair[0] == word);
        pair.map(|pair| pair[1])
            .with_context(|| format!("RUN has no {word}"))
    };
    // Cargo resolves the package, its features and the lock file as for a build, and compiles nothing.
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["tree", "--offline", "--locked", "--depth", "0"]);
    cargo.args([
        "--package",
        after("--package")?,
        "--features",
        after("--features")?,
    ]);
    let output = run_to_end(cargo.current_dir(repository()), LIMIT)?;
    ensure!(output.status.success(), "{output:?}");

    let profile = after("--profile")?;
    let manifest = fs::read_to_string(repository().join("Cargo.toml"))?;
    ensure!(
        manifest
            .lines()
            .any(|line| line == format!("[profile.{profile}]"))
    );
    let built = format!("target/{profile}/holdfast");
    let staged = after(&built)?;
    let stage = staged
        .strip_suffix(PROGRAM)
        .context("the binary is installed elsewhere")?;
    ensure!(after(AUTHORITIES)? == format!("{stage}{AUTHORITIES}"));
    ensure!(image.contains(&format!("\nCOPY --from=build {stage}/ /\n")));
    Ok(())
}

#[test]
fn the_command_of_the_unit_serves_with_the_sample_settings_and_stops() -> Result<()> {
    let unit = deploy("holdfast.service")?;
    let start = unit.lines().find_map(|line| line.strip_prefix("ExecStart="));
    let root = Scratch::new("unit")?;
    fs::write(root.path().join("holdfast.toml"), deploy("holdfast.toml")?)?;
    let credentials = root.path().display().to_string();
    let words = start.context("no ExecStart")?.split(' ');
    let words: Vec<_> = words
        .map(|word| word.replace("${CREDENTIALS_DIRECTORY}", &credentials))
        .collect();

    let mut service = Background::start(&mut local_command(&words, root.path())?)?;
    let url = url_of(&mut service, Path::new(&relocate(DATA_DIR, root.path())))?;
    wait_for("the server to be ready", LIMIT, || {
        Ok((super::health(&[&url, "--ready"])?.1 == 0).then_some(()))
    })?;
    service.signal(Signal::TERM)?;
    service.finish().map(drop)
}

/// Waits until the server listens, and returns the loopback URL of its SQS port.
fn url_of(service: &mut Background, data_dir: &Path) -> Result<String> {
    let text = wait_for("endpoints.json", LIMIT, || {
        if let Some(status) = service.process.try_wait()? {
            bail!("the server ended with {status}: {}", service.output()?);
        }
        Ok(fs::read(data_dir.join("endpoints.json")).ok())
    })?;
    let endpoints: Value = serde_json::from_slice(&text)?;
    let address = endpoints["sqs"].as_str().and_then(|url| url.rsplit_once(':'));
    Ok(format!("http://127.0.0.1:{}", address.context("no SQS port")?.1))
}

/// Returns the command that runs these words with the binary of this build, on free ports.
fn local_command(words: &[String], root: &Path) -> Result<Command> {
    let (program, arguments) = words.split_first().context("an empty command")?;
    ensure!(program == PROGRAM, "{program} is not installed");
    let mut command = holdfast()?;
    command.args(arguments.iter().map(|word| relocate(word, root)));
    command.envs([("HOLDFAST_PORT", "0"), ("HOLDFAST_CONTROL_PORT", "0")]);
    command.env(
        "HOLDFAST_SEAL_KEY",
        "the seal key in the environment file of the unit",
    );
    command.current_dir(root);
    Ok(command)
}

/// Moves a path under `/var` below `root`, and leaves any other text alone.
fn relocate(text: &str, root: &Path) -> String {
    match text.strip_prefix("/var/") {
        Some(rest) => root.join(rest).display().to_string(),
        None => text.to_owned(),
    }
}
