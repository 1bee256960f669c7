//! The environment of an init script: the AWS CLI, this server's address, and a fallback region and access key.
//!
//! The region and the key are exported only to a script that reads those variables without a default. In other scripts,
//! the variables would override the files that `aws configure` writes, and defaults such as
//! `${AWS_DEFAULT_REGION:-eu-west-1}`. The script would then create queues where the application does not look for
//! them.

use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;
use std::{env, fs, io};

use tempfile::TempDir;
use tracing::warn;

use super::script::{read, search_path};

/// The variable from which `awslocal` and `run_python.py` take the region as a last resort.
const FALLBACK_REGION: &str = "AWSLOCAL_FALLBACK_REGION";
/// The file from which boto3 takes an access key as a last resort.
const BOTO_FILE: &str = "boto.cfg";
const BOTO_KEY: &str = "[Credentials]\naws_access_key_id = test\naws_secret_access_key = test\n";

/// Sets the environment variables of a script. Returns a temporary directory that must outlive the script.
pub(super) fn prepare(
    command: &mut Command,
    script: &Path,
    bound_url: &str,
    region: &str,
) -> io::Result<Option<TempDir>> {
    // A script must reach this server, whichever endpoint the user's own shell names.
    let url = (bound_url.replace("//0.0.0.0:", "//127.0.0.1:")).replace("//[::]:", "//[::1]:");
    command.env("AWS_ENDPOINT_URL", &url);
    for name in [
        "AWS_ENDPOINT_URL_SQS",
        "AWS_ENDPOINT_URL_SNS",
        "AWS_ENDPOINT_URL_STS",
    ] {
        if is_set(name) {
            command.env(name, &url);
        }
    }

    command.env(FALLBACK_REGION, region);
    if !is_set("AWS_EC2_METADATA_DISABLED") {
        command.env("AWS_EC2_METADATA_DISABLED", "true");
    }

    // Compose passes an undefined variable as an empty string, which boto3 would treat as a value.
    for name in ["AWS_DEFAULT_REGION", "AWS_PROFILE"] {
        if !is_set(name) {
            command.env_remove(name);
        }
    }

    let bytes = read(script)?;
    let text = input::decode(&bytes).unwrap_or_else(|_| String::from_utf8_lossy(&bytes).into_owned());
    let key = [("AWS_ACCESS_KEY_ID", "test"), ("AWS_SECRET_ACCESS_KEY", "test")];
    // The key id and the secret are set together, because SDKs reject partial credentials.
    for group in [&[("AWS_DEFAULT_REGION", region)][..], &key] {
        if group.iter().any(|(name, _)| depends_on(&text, name)) {
            command.envs(group.iter().copied().filter(|(name, _)| !is_set(name)));
        }
    }

    let clients = clients().inspect_err(|error| warn!(%error, "cannot add awslocal to PATH"));
    if let Ok(clients) = &clients {
        // Put Holdfast's `aws` and `awslocal` first on `PATH`, because only these commands know the fallback region.
        // They delegate to the real CLI for other services.
        let path = env::join_paths([clients.path().to_owned()].into_iter().chain(search_path()));
        command.env("PATH", path.map_err(io::Error::other)?);
        if !is_set("BOTO_CONFIG") {
            command.env("BOTO_CONFIG", clients.path().join(BOTO_FILE));
        }
    }

    Ok(clients.ok())
}

/// Returns whether a shell or Python script reads the variable `name` without providing a default.
fn depends_on(script: &str, name: &str) -> bool {
    let has = |forms: &[&str]| forms.iter().any(|form| script.contains(&form.replace('#', name)));
    let reads = has(&["$#", "${#}", "[\"#\"]", "['#']", "(\"#\")", "('#')"]);
    reads
        && !has(&[
            "${#:-",
            "${#-",
            "${#:=",
            "${#=",
            "\"#\",",
            "'#',",
            "\"#\") or ",
            "'#') or ",
        ])
}

fn is_set(name: &str) -> bool {
    env::var_os(name).is_some_and(|value| !value.is_empty())
}

/// Creates a temporary directory with `aws` and `awslocal` symlinks to this binary, and the boto configuration file.
fn clients() -> io::Result<TempDir> {
    let directory = TempDir::with_prefix("holdfast-bin-")?;
    let binary = env::current_exe()?;
    for name in ["awslocal", "aws"] {
        symlink(&binary, directory.path().join(name))?;
    }
    fs::write(directory.path().join(BOTO_FILE), BOTO_KEY)?;
    Ok(directory)
}
