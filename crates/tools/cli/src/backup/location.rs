//! Turns command-line arguments into a backup location with its encryption key.

use std::env;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ::backup::{Directory, Error, Fault, Key, Location};
use backup_s3::S3Store;
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches};

use super::command_host::CommandHost;
use crate::display::output::complain;

const KEY: &str = "backup-key";
const INSTANCE_ROLE: &str = "instance-role";
const KEY_FILE_BYTES_MAX: u64 = 64 << 10;

/// Returns the options that [`open_location`] reads.
pub fn location_arguments() -> [Arg; 2] {
    let key = Arg::new(KEY)
        .long("key")
        .value_name("file:PATH")
        .env("HOLDFAST_BACKUP_KEY")
        .hide_env_values(true)
        .help("Key of encrypted backups, at least 32 bytes; the variable may also hold the key itself");
    let instance_role = Arg::new(INSTANCE_ROLE)
        .long("instance-role")
        .action(ArgAction::SetTrue)
        .help("Asks the EC2 metadata service for S3 credentials if no key or role is set");
    [key, instance_role]
}

/// Returns whether an argument is a URL or a directory of backups, as opposed to a data directory.
pub fn is_location(path: &Path) -> bool {
    url(path).is_some() || Directory::holds_backups(path)
}

/// Parses the path of a directory that will be created. Rejects URLs, which would otherwise silently be treated as
/// paths.
pub fn local_path(text: &str) -> Result<PathBuf, String> {
    if text.is_empty() || url(Path::new(text)).is_some() {
        Err("expected a local path".to_owned())
    } else {
        Ok(text.into())
    }
}

/// Opens a directory or `s3://BUCKET/PREFIX` to read backups from it.
pub fn open_location(path: &Path, matches: &ArgMatches) -> Result<Location, Error> {
    let location = locate(path, matches)?;
    if location.is_local() && location.has_key() {
        let mut intact = Directory::list(&location)?
            .into_iter()
            .filter_map(|(_, manifest)| manifest.ok());
        if let Err(error) = intact.try_for_each(|manifest| location.check_key_of(&manifest)) {
            complain(format_args!("warning: {error}"));
        }
    }
    Ok(location)
}

/// Builds the location from the arguments without accessing it, so the location need not exist.
pub(super) fn locate(path: &Path, matches: &ArgMatches) -> Result<Location, Error> {
    let key = key(matches).map_err(|cause| Fault::Invalid.because(cause))?;
    let Some(url) = url(path) else {
        return Ok(Location::local(path).with_key(key));
    };

    let Some((_, address)) = url
        .split_once("://")
        .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("s3"))
    else {
        return Err(Fault::Invalid.because("backups are kept in a local directory or at s3://BUCKET/PREFIX"));
    };

    let store = S3Store::new(address, matches.get_flag(INSTANCE_ROLE), &CommandHost)?;
    Ok(Location::remote(url, Arc::new(store)).with_key(key))
}

/// Returns the path as text if it looks like a URL. That includes an S3 URL with a missing slash, and a URL still
/// wrapped in quotes from an environment file.
fn url(path: &Path) -> Option<&str> {
    let text = path.to_str()?.trim();
    let (scheme, rest) = text.split_once(':')?;
    (scheme.eq_ignore_ascii_case("s3") || (rest.starts_with("//") && !scheme.contains('/'))).then_some(text)
}

/// Reads the encryption key. Error messages never contain the key.
fn key(matches: &ArgMatches) -> Result<Option<Key>, String> {
    let is_typed = matches.value_source(KEY) == Some(ValueSource::CommandLine);
    let given = matches.get_one::<String>(KEY).map_or("", |text| text.trim());

    let secret = if let Some(path) = given.strip_prefix("file:") {
        let bytes = input::read_bytes(path, KEY_FILE_BYTES_MAX);
        let bytes = bytes.map_err(|error| format!("cannot read the key in {path}: {error}"))?;
        // Editors and `echo` add a line break or a byte order mark, so text is trimmed. A binary key is used unchanged.
        input::decode(&bytes).map_or(bytes, |text| text.trim().into())
    } else if let Some(name) = given.strip_prefix("env:") {
        let text = env::var(name).map_err(|_| format!("the variable {name} holds no key"))?;
        text.trim().into()
    } else if is_typed || Path::new(given).is_file() {
        // Reject the value: otherwise a long file name that lacks `file:` would be used as the key itself.
        return Err("name the file of the key as file:PATH".to_owned());
    } else if given.is_empty() {
        return Ok(None);
    } else {
        given.trim_start_matches('\u{feff}').into()
    };

    let short = || {
        format!(
            "the key has {} bytes, and needs at least {}",
            secret.len(),
            Key::BYTES_MIN
        )
    };
    Key::new(&secret).map(Some).ok_or_else(short)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_never_a_local_path() {
        for text in [
            "s3://b/p",
            "S3://b",
            " s3://b",
            "s3:/b",
            "s3:b",
            "\"s3://b\"",
            "gs://b",
            "file:///b",
            "://b",
        ] {
            assert!(local_path(text).is_err(), "{text}");
        }
        for text in ["backups", "./s3:/b", "/mnt/a://b", "12:30", "s3"] {
            assert!(local_path(text).is_ok(), "{text}");
        }
    }
}
