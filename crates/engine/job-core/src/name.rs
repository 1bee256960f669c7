//! Names that are safe to use in a URL path, with every client and behind every proxy.

use std::fmt;
use std::ops::Deref;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A name of 1 to `BYTES_MAX` ASCII letters, digits, `.`, `_` and `-`. The names `.` and `..` are not allowed. If
/// `IS_WIDE` is set, the name may also contain `@`, `+`, `:` and `=`.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "Box<str>")]
pub struct Name<const BYTES_MAX: usize, const IS_WIDE: bool = false>(Box<str>);

/// The additional characters that a wide [`Name`] may contain.
const WIDE_CHARACTERS: &[u8] = b"@+:=";

/// The id of a job, unique within its queue.
pub type JobId = Name<128>;
/// A short name: a job kind, an error code, or the name of a worker or an outbox.
pub type Word = Name<64>;
/// The name of a step, a child, a signal, a wait or a channel of the inbox.
pub type PartName = Name<128, true>;

/// The error for a text that is not a valid [`Name`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("must have 1 to {bytes_max} letters, digits, {punctuation}, and be neither '.' nor '..'")]
pub struct NotAName {
    bytes_max: usize,
    punctuation: &'static str,
}

impl<const BYTES_MAX: usize, const IS_WIDE: bool> Name<BYTES_MAX, IS_WIDE> {
    /// Creates a name from a literal that is known to be valid.
    ///
    /// # Panics
    /// Panics if `text` is not a valid name.
    pub fn known(text: &'static str) -> Self {
        text.parse().expect("built-in names are valid")
    }

    /// Creates a name from any text: replaces other characters with `_`, and cuts the text to length. Returns `None` if
    /// no valid name is left.
    pub fn lossy(text: &str) -> Option<Self> {
        let is_plain = |character: char| character.is_ascii_alphanumeric() || "._-".contains(character);
        let plain = text
            .chars()
            .map(|character| if is_plain(character) { character } else { '_' });
        plain.take(BYTES_MAX).collect::<String>().parse().ok()
    }

    /// Returns whether the name contains `@`, `+`, `:` or `=`, which require feature level 26.
    pub fn is_wide(&self) -> bool {
        self.0.bytes().any(|byte| WIDE_CHARACTERS.contains(&byte))
    }

    /// Returns the empty name, which no client can use.
    pub(crate) fn none() -> Self {
        Self(Box::default())
    }
}

impl<const BYTES_MAX: usize, const IS_WIDE: bool> TryFrom<Box<str>> for Name<BYTES_MAX, IS_WIDE> {
    type Error = NotAName;

    fn try_from(text: Box<str>) -> Result<Self, NotAName> {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
        let is_allowed = |byte: u8| is_plain(byte) || (IS_WIDE && WIDE_CHARACTERS.contains(&byte));
        let is_name = (1..=BYTES_MAX).contains(&text.len()) && text.bytes().all(is_allowed);
        if is_name && !matches!(&*text, "." | "..") {
            return Ok(Self(text));
        }

        let punctuation = if IS_WIDE {
            "'.', '_', '-', '@', '+', ':' and '='"
        } else {
            "'.', '_' and '-'"
        };
        Err(NotAName {
            bytes_max: BYTES_MAX,
            punctuation,
        })
    }
}

impl<const BYTES_MAX: usize, const IS_WIDE: bool> FromStr for Name<BYTES_MAX, IS_WIDE> {
    type Err = NotAName;

    fn from_str(text: &str) -> Result<Self, NotAName> {
        Self::try_from(Box::from(text))
    }
}

impl<const BYTES_MAX: usize, const IS_WIDE: bool> Deref for Name<BYTES_MAX, IS_WIDE> {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl<const BYTES_MAX: usize, const IS_WIDE: bool> fmt::Display for Name<BYTES_MAX, IS_WIDE> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl<const BYTES_MAX: usize, const IS_WIDE: bool> fmt::Debug for Name<BYTES_MAX, IS_WIDE> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_can_stand_in_a_path() {
        let longest = "a".repeat(64);
        let too_long = "a".repeat(65);
        for (text, is_name) in [
            ("export-42_2020.05", true),
            ("...", true),
            (&longest, true),
            (&too_long, false),
            ("", false),
            (".", false),
            ("..", false),
            ("a/b", false),
            ("a:b", false),
            ("ä", false),
        ] {
            assert_eq!(text.parse::<Word>().is_ok(), is_name, "{text:?}");
            let stored = postcard::to_vec(text).unwrap();
            assert_eq!(postcard::from_bytes::<Word>(&stored).is_ok(), is_name, "{text:?}");
        }
    }

    #[test]
    fn only_the_name_of_a_part_can_be_wide() {
        for text in ["mail-ada@example.org", "a+b", "submit:mail:0", "page=2"] {
            assert!(text.parse::<PartName>().unwrap().is_wide(), "{text}");
            assert!(text.parse::<JobId>().is_err(), "{text}");
        }
        assert!(!PartName::known("charge.0").is_wide());
    }
}
