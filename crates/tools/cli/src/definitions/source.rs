//! The definitions file. The server sees only requests derived from the file, so server errors are mapped back to lines
//! of the file here.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;
use serde_json::value::RawValue;

use crate::display::terminal::escape;
use crate::invocation::failure::{Failure, Kind};
use crate::invocation::text_source::{self, STANDARD_INPUT};

/// Maximum size of a definitions file, enough for more than 100,000 queues.
const DEFINITIONS_BYTES_MAX: usize = 64 << 20;
const USE_AN_EXPORT: &str = "use a file written by `holdfast definitions export`";

/// A file of definitions, as the user wrote it.
pub(super) struct Source<'a> {
    name: &'a str,
    text: String,
}

impl<'a> Source<'a> {
    /// Reads a file or standard input, and returns the source together with the parsed document.
    pub(super) fn read(file: &'a str) -> Result<(Self, Value), Failure> {
        let name = if file == STANDARD_INPUT {
            "standard input"
        } else {
            file
        };

        let refuse = |cause: String| {
            Failure::new(
                Kind::Usage,
                format!("{name} cannot be used"),
                cause,
                USE_AN_EXPORT,
            )
        };

        let text = text_source::read_large(Path::new(file), DEFINITIONS_BYTES_MAX)
            .map_err(|error| refuse(error.to_string()))?;
        input::check_json(text.as_bytes()).map_err(|error| Failure {
            hint: format!("{USE_AN_EXPORT}; if it is one, split it or give this command more memory"),
            ..refuse(error.to_string())
        })?;

        let document = serde_json::from_str(&text).map_err(|error| refuse(error.to_string()))?;
        Ok((Self { name, text }, document))
    }

    /// Adds the file name, line and field path to a failure that concerns one field.
    pub(super) fn locate(&self, failure: Failure) -> Failure {
        let (Some(pointer), Ok(mut value)) =
            (field_of(&failure), serde_json::from_str::<&RawValue>(&self.text))
        else {
            return failure;
        };

        let mut path = String::new();
        for step in pointer.split('/').skip(1) {
            let step = step.replace("~1", "/").replace("~0", "~");
            let (child, shown) = if value.get().starts_with('[') {
                (item(value, &step), format!("[{step}]"))
            } else {
                (field(value, &step), format!(".{step}"))
            };
            // Stay at the parent if the file lacks the field. The client adds some fields to the request, such as the
            // account of a queue exported from another server.
            value = child.unwrap_or(value);
            path += &shown;
        }

        let start = value.get().as_ptr().addr() - self.text.as_ptr().addr();
        let line = 1 + self.text[..start].matches('\n').count();
        let path = path.strip_prefix('.').map(|path| format!(", {}", escape(path)));

        let hint = if failure.hint.starts_with("see /api/") {
            format!("correct the field, or {USE_AN_EXPORT}")
        } else {
            failure.hint
        };
        Failure {
            what: format!("{} cannot be used", self.name),
            cause: format!("line {line}{}: {}", path.unwrap_or_default(), failure.cause),
            hint,
            ..failure
        }
    }
}

/// Returns the JSON pointer of the field that a failure is about.
pub(super) fn field_of(failure: &Failure) -> Option<&str> {
    failure.document.as_ref()?["error"]["field"].as_str()
}

/// Sets the JSON pointer of the field that a failure concerns.
pub(super) fn with_field(mut failure: Failure, pointer: &str) -> Failure {
    failure.document.get_or_insert_default()["error"]["field"] = pointer.into();
    failure
}

fn item<'a>(array: &'a RawValue, index: &str) -> Option<&'a RawValue> {
    let items: Vec<&RawValue> = serde_json::from_str(array.get()).ok()?;
    items.get(index.parse::<usize>().ok()?).copied()
}

fn field<'a>(object: &'a RawValue, name: &str) -> Option<&'a RawValue> {
    let mut fields: BTreeMap<String, &RawValue> = serde_json::from_str(object.get()).ok()?;
    fields.remove(name)
}
