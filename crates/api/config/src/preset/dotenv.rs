//! Parser for environment files in the format of shells, Compose and systemd: one `NAME=value` per line.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::Path;

use input::check_memory;

use crate::error::ConfigError;
use crate::origin::Origin;
use crate::sources::{BYTE_ORDER_MARK, Environment};

/// Memory for each byte of the text or of an expanded reference, which is copied into strings that grow.
const BYTES_PER_BYTE: u64 = 6;
/// Memory of an [`Entry`] and of the note that it may cause, without their texts.
const ENTRY_BYTES: u64 = 1_024;

/// The value of a variable, and the line that sets it.
pub(super) struct Entry {
    /// The value, or the name of an unset variable that it references with `${…}`. The error matters only if Holdfast
    /// uses this entry.
    pub(super) value: Result<String, String>,
    pub(super) origin: Origin,
}

/// Returns the variables by name. If a variable is set twice, the last line wins.
pub(super) fn parse(
    path: &Path,
    text: &str,
    environment: Environment<'_>,
) -> Result<BTreeMap<String, Entry>, ConfigError> {
    let estimate = Cell::new(0);
    let charge = |bytes: u64| {
        estimate.set(estimate.get() + bytes);
        check_memory(estimate.get()).map_err(|error| ConfigError::too_costly(path, error))
    };
    charge(BYTES_PER_BYTE * text.len() as u64)?;

    let text = text
        .trim_start_matches(BYTE_ORDER_MARK)
        .replace("\r\n", "\n")
        .replace('\r', "\n");

    let mut entries: BTreeMap<String, Entry> = BTreeMap::new();
    let mut lines = (1..).zip(text.lines());
    while let Some((line, content)) = lines.next() {
        let origin = Origin::File {
            path: path.to_owned(),
            line,
        };
        let content = content.trim_start();
        if content.is_empty() || content.starts_with(['#', ';']) {
            continue;
        }

        // The error shows no part of the line, which may be a secret.
        let refuse =
            |what: String, cause| ConfigError::new(what, cause, "correct the line").at(origin.clone());
        let content = content.strip_prefix("export ").unwrap_or(content);
        let (name, rest) = content.split_once(['=', ':']).unwrap_or_default();
        let name = name.trim();
        if !is_name(name) {
            let what = "a line of the environment file sets no variable".to_owned();
            return Err(refuse(
                what,
                "each line must be NAME=value, or a comment that starts with #",
            ));
        }

        let quote = rest
            .trim_start()
            .chars()
            .next()
            .filter(|c| ['"', '\''].contains(c));
        let value = match quote {
            Some(quote) => quoted(
                &rest.trim_start()[1..],
                quote,
                lines.by_ref().map(|(_, line)| line),
            ),
            None => Some(unquoted(rest).to_owned()),
        };
        let value = value.ok_or_else(|| {
            refuse(
                format!("the value of {name} cannot be read"),
                "it must end with the quote that it starts with",
            )
        })?;

        // References can double a value on each line. Past the limit they count as unset, and the next charge fails.
        let lookup = |name: &str| -> Option<String> {
            charge(0).ok()?;
            let value = environment(name).or_else(|| entries.get(name)?.value.clone().ok())?;
            charge(BYTES_PER_BYTE * value.len() as u64).ok()?;
            Some(value)
        };
        let value = if quote == Some('\'') {
            Ok(value)
        } else {
            expand(&value, &lookup)
        };

        charge(ENTRY_BYTES)?;
        entries.insert(name.to_owned(), Entry { value, origin });
    }

    Ok(entries)
}

fn is_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte);
    !name.is_empty() && name.bytes().all(is_allowed)
}

/// Strips a trailing comment from an unquoted value. A comment must follow whitespace, because `#` is common in
/// passwords.
fn unquoted(text: &str) -> &str {
    let comment = text
        .match_indices('#')
        .find(|(at, _)| text[..*at].ends_with(char::is_whitespace));
    comment.map_or(text, |(at, _)| &text[..at]).trim()
}

/// Reads up to the closing quote, which may be on a later line.
fn quoted<'a>(first: &'a str, quote: char, later: impl Iterator<Item = &'a str>) -> Option<String> {
    let mut value = String::new();
    for line in [first].into_iter().chain(later) {
        let mut characters = line.chars();
        while let Some(character) = characters.next() {
            if character == quote {
                let rest = characters.as_str().trim();
                return (rest.is_empty() || rest.starts_with('#')).then_some(value);
            }
            let is_escape = character == '\\' && quote == '"' && characters.as_str().starts_with(['"', '\\']);
            value.push(if is_escape { characters.next()? } else { character });
        }
        value.push('\n');
    }
    None
}

/// Expands `${NAME}` and `${NAME:-default}`. A dollar sign without braces is kept, as in systemd.
fn expand(text: &str, lookup: Environment<'_>) -> Result<String, String> {
    let mut expanded = String::new();
    let mut rest = text;
    while let Some((before, inner)) = rest.split_once("${")
        && let Some((reference, after)) = inner.split_once('}')
    {
        let (name, default) = reference
            .split_once('-')
            .map_or((reference, None), |(name, default)| (name, Some(default)));
        let value =
            lookup(name.trim_end_matches(':')).filter(|value| !value.is_empty() || !name.ends_with(':'));
        expanded += before;
        expanded += value.as_deref().or(default).ok_or_else(|| name.to_owned())?;
        rest = after;
    }
    Ok(expanded + rest)
}
