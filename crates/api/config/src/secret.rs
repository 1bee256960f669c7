//! Reading of secrets, and wrapper types that keep them from being printed.

use std::fmt;
use std::path::Path;

use input::{SecretSource, trim_secret};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use crate::error::ConfigError;
use crate::origin::Origin;
use crate::sources::{Environment, ReadFile, read_hint};

/// The secret that the nodes of a cluster share. Redacted in `Debug` output, and zeroed on drop.
#[derive(Clone)]
pub struct ClusterSecret(Zeroizing<String>);

impl ClusterSecret {
    pub(crate) fn new(text: Zeroizing<String>) -> Self {
        Self(text)
    }

    /// Returns the secret's bytes. Use only to derive keys.
    pub fn expose(&self) -> &[u8] {
        self.0.as_bytes()
    }
}

impl fmt::Debug for ClusterSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterSecret(redacted)")
    }
}

/// The token with which operators authenticate on the control API. Redacted in `Debug` output, and zeroed on drop.
#[derive(Clone)]
pub struct AdminToken(Zeroizing<String>);

impl AdminToken {
    pub(crate) fn new(text: Zeroizing<String>) -> Self {
        Self(text)
    }

    /// Returns the token's bytes, to derive a key that must change with the token.
    pub fn expose(&self) -> &[u8] {
        self.0.as_bytes()
    }

    /// Returns whether `given` equals the token. The comparison is constant-time, so timing reveals at most the token's
    /// length.
    pub fn is(&self, given: &[u8]) -> bool {
        self.0.as_bytes().ct_eq(given).into()
    }
}

impl fmt::Debug for AdminToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AdminToken(redacted)")
    }
}

/// The key that encrypts stored secrets, such as those of access keys. Redacted in `Debug` output, and zeroed on drop.
#[derive(Clone)]
pub struct SealKey(Text);

impl SealKey {
    /// Creates a seal key from text, without trimming it.
    pub fn new(text: Zeroizing<String>) -> Self {
        Self(Text {
            trimmed: text,
            untrimmed: None,
        })
    }

    pub(crate) fn from_text(text: Text) -> Self {
        Self(text)
    }

    /// Returns the seal key's bytes. Use only to derive a key.
    pub fn expose(&self) -> &[u8] {
        self.0.trimmed.as_bytes()
    }

    /// Returns the untrimmed bytes, if they differ. Older versions did not trim the key, so stored secrets may be
    /// sealed with these bytes.
    pub fn expose_untrimmed(&self) -> Option<&[u8]> {
        self.0.untrimmed.as_ref().map(|text| text.as_bytes())
    }
}

impl fmt::Debug for SealKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SealKey(redacted)")
    }
}

/// The text of a secret, in trimmed and untrimmed form.
#[derive(Clone)]
pub(crate) struct Text {
    pub(crate) trimmed: Zeroizing<String>,
    /// The text with its byte order mark and surrounding whitespace, if it has any. Older versions treat those as part
    /// of the secret.
    pub(crate) untrimmed: Option<Zeroizing<String>>,
}

/// Reads a secret given as a literal, as `file:PATH` or as `env:NAME`. Errors refer to the secret by `name`, and never
/// include its value.
pub(crate) fn read(
    name: &str,
    text: &str,
    origin: &Origin,
    environment: Environment<'_>,
    read_file: ReadFile<'_>,
) -> Result<Zeroizing<String>, ConfigError> {
    read_text(name, text, origin, environment, read_file).map(|text| text.trimmed)
}

/// Like [`read`], but also returns the untrimmed text, on which stored data may depend.
pub(crate) fn read_text(
    name: &str,
    text: &str,
    origin: &Origin,
    environment: Environment<'_>,
    read_file: ReadFile<'_>,
) -> Result<Text, ConfigError> {
    let refuse = |cause: String, hint: &str| {
        ConfigError::new(format!("{name} cannot be read"), cause, hint).at(origin.clone())
    };

    let source = SecretSource::parse(text);
    let whole = Zeroizing::new(match source {
        SecretSource::File(path) => read_file(Path::new(path))
            .map_err(|error| refuse(format!("{path}: {error}"), read_hint(&error)))?,
        SecretSource::Variable(variable) => environment(variable).ok_or_else(|| {
            refuse(
                format!("the environment variable {variable} is not set"),
                "set the variable",
            )
        })?,
        SecretSource::Literal(text) => text.to_owned(),
    });

    let line = whole.trim_end_matches(['\r', '\n']);
    let trimmed = match source {
        SecretSource::Literal(_) => line,
        SecretSource::File(_) | SecretSource::Variable(_) => trim_secret(line),
    };
    if trimmed.is_empty() {
        return Err(refuse("it is empty".to_owned(), "give it a value"));
    }

    Ok(Text {
        trimmed: Zeroizing::new(trimmed.to_owned()),
        untrimmed: (line != trimmed).then(|| Zeroizing::new(line.to_owned())),
    })
}

/// Masks a literal secret for display. A `file:` or `env:` reference is returned unchanged.
pub(crate) fn masked(text: &str) -> &str {
    if text.is_empty() || !matches!(SecretSource::parse(text), SecretSource::Literal(_)) {
        text
    } else {
        "(secret)"
    }
}
