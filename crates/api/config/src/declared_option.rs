//! The declaration of an option: its name, value type, default and sources.

use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::duration::{parse_number, range_text};
use crate::node_address::NodeAddress;
use crate::secret;

/// The declaration of one option. Each option is declared exactly once.
#[derive(Debug)]
pub struct DeclaredOption {
    /// The option's name, which is also its path in the configuration file: `section.key`.
    pub name: &'static str,
    /// Whether the configuration file may set the option. False for the few options that select the file or the startup
    /// mode.
    pub in_file: bool,
    /// The type of the option's value.
    pub kind: Kind,
    /// The default value, written as it would be in the file or the environment. `None` if there is no default.
    pub default: Option<&'static str>,
    /// The default under `--dev`, if it differs.
    pub default_dev: Option<&'static str>,
    /// The environment variable that sets the option.
    pub variable: Option<&'static str>,
    /// Alternative names of the environment variable.
    pub aliases: &'static [Alias],
    /// The flag that sets the option, without the leading dashes.
    pub flag: Option<&'static str>,
    /// One paragraph of documentation; its first sentence is the flag's help.
    pub doc: &'static str,
}

/// The name of an option's environment variable in another program, accepted to ease migration.
#[derive(Debug)]
pub struct Alias {
    /// The name of the variable.
    pub variable: &'static str,
    /// Values that the other program spells differently, as pairs of its spelling and Holdfast's.
    pub words: &'static [(&'static str, &'static str)],
}

/// The type of an option's value.
#[derive(Debug, Clone)]
pub enum Kind {
    /// A flag that takes no value.
    Switch,
    /// A string. The field describes the expected format.
    Text(&'static str),
    /// A whole number of some unit.
    Number {
        /// The unit of the number, or empty for a plain number.
        unit: &'static str,
        /// The allowed values.
        range: RangeInclusive<u64>,
    },
    /// A number of bytes, also written with a unit such as `MiB` or `MB`.
    Bytes(RangeInclusive<u64>),
    /// One of a few words.
    Choice(&'static [&'static str]),
    /// True or false. The value may be omitted after a flag.
    Boolean,
    /// A duration, such as `500ms` or `1h30m`.
    Duration(RangeInclusive<Duration>),
    /// The address of a node of a cluster.
    NodeAddress,
    /// Node addresses: a list in the configuration file, and a comma-separated string elsewhere.
    NodeAddresses,
    /// A secret that is never displayed, or a `file:` or `env:` reference to a secret.
    Secret,
}

impl Kind {
    /// Parses a number or a byte size. Returns `None` if the text is invalid or out of range, or if this kind is not
    /// numeric.
    pub(crate) fn number<T: TryFrom<u64>>(&self, text: &str) -> Option<T> {
        let (number, range) = match self {
            Self::Number { range, .. } => (parse_number(text.trim())?, range),
            Self::Bytes(range) => (input::size(text).ok()?, range),
            Self::Switch
            | Self::Text(_)
            | Self::Choice(_)
            | Self::Boolean
            | Self::Duration(_)
            | Self::NodeAddress
            | Self::NodeAddresses
            | Self::Secret => return None,
        };
        range.contains(&number).then(|| T::try_from(number).ok())?
    }

    /// Normalises a choice or a boolean to its declared spelling, so that values can be compared. Other text is
    /// returned unchanged.
    pub(crate) fn canonical(&self, text: String) -> String {
        let word = if let Self::Choice(words) = self {
            let word = words.iter().find(|word| word.eq_ignore_ascii_case(text.trim()));
            word.map(ToString::to_string)
        } else if matches!(self, Self::Boolean | Self::Switch) {
            input::boolean(&text).ok().map(|value| value.to_string())
        } else {
            None
        };
        word.unwrap_or(text)
    }

    /// Returns the parser's error for an invalid duration, size or boolean. Returns `None` if the text parses, if this
    /// is another kind, or if the error only restates the expected format.
    pub(crate) fn unreadable(&self, text: &str) -> Option<String> {
        match self {
            Self::Bytes(_) => input::size(text).err().filter(|cause| cause != input::SIZE_FORM),
            Self::Duration(_) => input::duration(text)
                .err()
                .filter(|cause| cause != input::DURATION_FORM),
            Self::Boolean | Self::Switch => input::boolean(text).err(),
            Self::Text(_)
            | Self::Number { .. }
            | Self::Choice(_)
            | Self::NodeAddress
            | Self::NodeAddresses
            | Self::Secret => None,
        }
    }

    /// Returns whether two strings denote the same value of this kind.
    pub(crate) fn is_same(&self, one: &str, other: &str) -> bool {
        fn alike<T: PartialEq>(parse: impl Fn(&str) -> Option<T>, one: &str, other: &str) -> bool {
            parse(one).is_some_and(|value| parse(other) == Some(value))
        }
        one == other
            || match self {
                Self::Duration(_) => alike(|text| input::duration(text).ok(), one, other),
                Self::NodeAddress => alike(NodeAddress::parse, one, other),
                Self::NodeAddresses => alike(NodeAddress::parse_list, one, other),
                Self::Switch
                | Self::Text(_)
                | Self::Number { .. }
                | Self::Bytes(_)
                | Self::Choice(_)
                | Self::Boolean
                | Self::Secret => false,
            }
    }
}

impl DeclaredOption {
    /// Base value for struct update syntax: an option that the file may set, with no default, variable or flag.
    pub(crate) const BLANK: Self = Self {
        name: "",
        in_file: true,
        kind: Kind::Switch,
        default: None,
        default_dev: None,
        variable: None,
        aliases: &[],
        flag: None,
        doc: "",
    };

    /// Returns the environment variables that set the option: Holdfast's own variable first, then the aliases.
    pub(crate) fn variables(&self) -> impl Iterator<Item = &'static str> {
        self.variable
            .into_iter()
            .chain(self.aliases.iter().map(|alias| alias.variable))
    }

    /// Returns a value of this option in a form that is safe to display, with secrets masked.
    pub(crate) fn shown<'a>(&self, text: &'a str) -> &'a str {
        match self.kind {
            Kind::Secret => secret::masked(text),
            Kind::Switch
            | Kind::Text(_)
            | Kind::Number { .. }
            | Kind::Bytes(_)
            | Kind::Choice(_)
            | Kind::Boolean
            | Kind::Duration(_)
            | Kind::NodeAddress
            | Kind::NodeAddresses => text,
        }
    }

    /// Returns the first sentence of the documentation.
    pub(crate) fn summary(&self) -> &'static str {
        self.doc
            .split_inclusive(". ")
            .next()
            .unwrap_or_default()
            .trim_end()
    }
}

/// Declarations are compared by name. A test ensures that names are unique.
impl PartialEq for DeclaredOption {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Switch => f.write_str("none for the flag; true or false for the variable"),
            Self::Text(form) => f.write_str(form),
            Self::Number { unit, range } => {
                let space = if unit.is_empty() { "" } else { " " };
                write!(
                    f,
                    "a number{space}{unit} from {} to {}",
                    range.start(),
                    range.end()
                )
            }
            Self::Bytes(range) => {
                let least = in_units(*range.start());
                let most = in_units(*range.end());
                let usual = [64 << 20, 64 << 10, 1 << 30].into_iter().find(|bytes| range.contains(bytes));
                let bytes = usual.unwrap_or(*range.end());
                write!(f, "a number of bytes from {least} to {most}, such as {bytes} or \"{}\"", in_units(bytes))
            }
            Self::Choice(words) => {
                let quoted: Vec<String> = words.iter().map(|word| format!("\"{word}\"")).collect();
                write!(f, "one of {}", quoted.join(", "))
            }
            Self::Boolean => f.write_str("true or false"),
            Self::Duration(range) => write!(f, "a time {}", range_text(range, &["500ms", "2s", "5m", "1h30m", "2d"])),
            Self::NodeAddress => f.write_str(
                "a host and a port from 1 to 65535, such as \"node-1:7901\"; without a port, 7901",
            ),
            Self::NodeAddresses => f.write_str(
                "hosts with ports: in the file a list such as [\"node-1:7901\", \"node-2:7901\"], elsewhere separated \
                 by commas, such as \"node-1:7901,node-2:7901\"",
            ),
            Self::Secret => f.write_str(
                "a string, \"file:PATH\" to read it from a file, or \"env:NAME\" to read it from a variable",
            ),
        }
    }
}

const UNITS: [(&str, u32); 3] = [("GiB", 30), ("MiB", 20), ("KiB", 10)];

/// Formats a byte count in the largest unit that divides it evenly.
fn in_units(bytes: u64) -> String {
    UNITS
        .into_iter()
        .find(|(_, shift)| bytes > 0 && bytes.trailing_zeros() >= *shift)
        .map_or_else(
            || bytes.to_string(),
            |(unit, shift)| format!("{}{unit}", bytes >> shift),
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_written_as_they_are_read() {
        for text in ["64MiB", "1KiB", "2GiB", "1025", "0"] {
            assert_eq!(in_units(input::size(text).unwrap()), text);
        }
    }
}
