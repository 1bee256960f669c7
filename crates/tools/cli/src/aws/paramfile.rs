//! Reads the file that a parameter names.

use std::env;
use std::path::{Path, PathBuf};

/// Maximum file size, large enough for the largest request even if its text is escaped.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// Returns the contents of the file for a `file://` or `fileb://` argument, and any other argument unchanged.
pub(super) fn file_text(word: &str) -> Result<String, String> {
    let Some(name) = word
        .strip_prefix("file://")
        .or_else(|| word.strip_prefix("fileb://"))
    else {
        return Ok(word.to_owned());
    };
    let path = match (name.strip_prefix("~/"), env::var_os("HOME")) {
        (Some(below), Some(home)) => Path::new(&home).join(below),
        _ => PathBuf::from(name),
    };

    let unloadable = |cause: String| format!("Unable to load paramfile {word}: {cause}");
    let text = input::read_file(path, FILE_BYTES_MAX).map_err(|error| unloadable(error.to_string()))?;
    input::check_json(text.as_bytes()).map_err(|error| unloadable(error.to_string()))?;
    Ok(text)
}
