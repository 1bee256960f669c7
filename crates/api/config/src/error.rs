//! The error reported when invalid options prevent the server from starting.

use std::fmt;
use std::path::Path;

use crate::origin::Origin;

/// An invalid configuration, displayed in up to four lines: the problem, its cause, its location and a suggested fix.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigError {
    /// Summary of the problem.
    pub what: String,
    /// The reason that the setting is invalid.
    pub cause: String,
    /// The locations of the offending settings. May be empty.
    pub origins: Vec<Origin>,
    /// A suggested fix.
    pub hint: String,
}

impl ConfigError {
    /// The exit code of a process that stops because of a configuration error.
    pub const EXIT_CODE: u8 = 2;

    pub(crate) fn new(what: impl Into<String>, cause: impl Into<String>, hint: impl Into<String>) -> Self {
        Self {
            what: what.into(),
            cause: cause.into(),
            origins: Vec::new(),
            hint: hint.into(),
        }
    }

    /// Returns the error for a file that would take too much memory to parse or to expand.
    pub(crate) fn too_costly(path: &Path, cause: impl fmt::Display) -> Self {
        Self::new(
            format!("{} is too costly to read", path.display()),
            cause.to_string(),
            "check that the path names the right file; if it does, make the file simpler or give the process more memory",
        )
    }

    pub(crate) fn at(mut self, origin: Origin) -> Self {
        self.origins.push(origin);
        self
    }
}

impl std::error::Error for ConfigError {}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "error: {}", self.what)?;
        writeln!(f, "  cause: {}", self.cause)?;

        for (i, origin) in self.origins.iter().enumerate() {
            let before = if i > 0 { "; " } else { "  where: " };
            write!(f, "{before}{origin}")?;
        }
        if !self.origins.is_empty() {
            writeln!(f)?;
        }

        write!(f, "  try:   {}", self.hint)
    }
}

/// Returns a hint that names the known word most similar to `word`, if any is similar enough.
pub(crate) fn did_you_mean<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> Option<String> {
    known
        .into_iter()
        .map(|candidate| (strsim::jaro_winkler(word, candidate), candidate))
        .filter(|(likeness, _)| *likeness > 0.75)
        .max_by(|(a, _), (b, _)| a.total_cmp(b))
        .map(|(_, candidate)| format!("did you mean \"{candidate}\"?"))
}
