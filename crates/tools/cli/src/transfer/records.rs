//! Streaming parser that finds the messages in JSON input: top-level objects on one or several lines, array elements,
//! or the items of a wrapper such as `{"Messages": [...]}`. Only one message is in memory at a time.

use std::cell::Cell;
use std::fmt;
use std::io::{self, BufRead, Read};

use input::{JsonCost, TextError, Transcoder};
use serde::de::{self, DeserializeSeed, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::fields::folded;
use crate::invocation::failure::Failure;

/// Maximum size of one record. A message has at most 1 MiB, and JSON escapes can take six bytes for each byte.
pub(super) const RECORD_BYTES_MAX: u64 = 8 << 20;
/// Fields that hold the list of messages in ReceiveMessage output, SendMessageBatch input and Lambda events, with names
/// normalized by `folded`.
const LISTS: [&str; 3] = ["messages", "entries", "records"];
/// The only field that boto3 returns for an empty queue. An object with this field and no body is treated as an empty
/// list.
const METADATA: &str = "ResponseMetadata";

/// The position at which a message begins in the input.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Position {
    /// Line number, starting at 1.
    #[serde(rename = "lines")]
    pub(super) line: u64,
    /// Number of earlier messages that begin on the same line.
    #[serde(default)]
    pub(super) index: u64,
}

/// The reason why reading ended early.
#[derive(Debug)]
pub(super) enum Stop {
    Text(TextError),
    Json {
        line: u64,
        cause: String,
    },
    /// The caller's callback returned an error.
    Failed(Failure),
}

type Each<'a> = dyn FnMut(Position, Map<String, Value>) -> Result<(), Failure> + 'a;

/// Calls `each` with every message, in order.
pub(super) fn for_each(source: &mut dyn Read, each: &mut Each<'_>) -> Result<(), Stop> {
    let meter = Meter::default();
    let mut source = MeteredReader {
        source: Transcoder::new(source),
        meter: &meter,
    };
    let mut finder = Finder {
        meter: &meter,
        each,
        last: Position::default(),
        failure: None,
    };

    while source.skip_blanks().map_err(|error| Stop::Text(error.into()))? {
        let parsed = finder.deserialize(&mut serde_json::Deserializer::from_reader(&mut source));
        if let Err(error) = parsed {
            return Err(finder.failure.map_or_else(|| source.explain(error), Stop::Failed));
        }
    }
    Ok(())
}

/// Line and byte counters for the consumed input, used for message positions, error reports and the record size limit.
#[derive(Default)]
struct Meter {
    line_ends: Cell<u64>,
    /// Number of bytes read since the current message began.
    bytes: Cell<u64>,
    /// Estimate of the memory that the current message takes.
    cost: Cell<JsonCost>,
    has_nul: Cell<bool>,
    /// The line on which the current message began.
    first_line: Cell<u64>,
}

impl Meter {
    fn line(&self) -> u64 {
        self.line_ends.get() + 1
    }

    fn begin_message(&self) {
        self.bytes.set(0);
        self.cost.set(JsonCost::default());
        self.first_line.set(self.line());
    }

    fn is_over_limit(&self) -> bool {
        self.bytes.get() > RECORD_BYTES_MAX
    }
}

/// Reader that updates the `Meter`, and fails if a record exceeds [`RECORD_BYTES_MAX`] or is too costly to parse.
/// Returns one byte per call, because the parser reads single bytes anyway.
struct MeteredReader<'a> {
    source: Transcoder<&'a mut dyn Read>,
    meter: &'a Meter,
}

impl MeteredReader<'_> {
    /// Skips whitespace and the byte order marks of concatenated files. Returns whether more input follows.
    fn skip_blanks(&mut self) -> io::Result<bool> {
        self.meter.begin_message();
        while let Some(&next) = self.source.fill_buf()?.first() {
            if !next.is_ascii_whitespace() && !"\u{feff}".as_bytes().contains(&next) {
                self.meter.begin_message();
                return Ok(true);
            }
            self.source.consume(1);
            self.meter
                .line_ends
                .update(|ends| ends + u64::from(next == b'\n'));
        }
        Ok(false)
    }

    fn explain(&mut self, error: serde_json::Error) -> Stop {
        let meter = self.meter;
        let at = self.meter.line();
        if let Err(too_costly) = meter.cost.get().check() {
            let line = meter.first_line.get();
            let cause = too_costly.to_string();
            return Stop::Json { line, cause };
        }
        if error.is_io() && !meter.is_over_limit() {
            return Stop::Text(io::Error::from(error).into());
        }

        // Read the rest of the line, because for a binary file, the line length or a NUL byte explains more than the
        // parser's error.
        let mut byte = [0];
        while self.read(&mut byte).is_ok_and(|count| count == 1) && byte != *b"\n" {}

        let line = meter.first_line.get();
        let text = error.to_string();
        let cause = text.rsplit_once(" at line ").map_or(&*text, |(cause, _)| cause);

        Stop::Text(if meter.is_over_limit() {
            let bytes_max = RECORD_BYTES_MAX;
            TextError::LineTooLong { line, bytes_max }
        } else if meter.has_nul.get() || cause == "invalid unicode code point" {
            TextError::Encoding { line: at }
        } else {
            let cause = if at == line {
                cause.to_owned()
            } else {
                format!("{cause}, on line {at}")
            };
            return Stop::Json { line, cause };
        })
    }
}

impl Read for MeteredReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let meter = self.meter;
        let mut cost = meter.cost.get();
        if meter.is_over_limit() || cost.check().is_err() {
            return Err(io::ErrorKind::FileTooLarge.into());
        }

        let (Some(slot), Some(&byte)) = (buffer.first_mut(), self.source.fill_buf()?.first()) else {
            return Ok(0);
        };

        *slot = byte;
        self.source.consume(1);
        meter.bytes.set(meter.bytes.get() + 1);
        cost.push(byte);
        meter.cost.set(cost);

        match byte {
            b'\n' => meter.line_ends.update(|ends| ends + 1),
            0 => meter.has_nul.set(true),
            _ => {}
        }
        Ok(1)
    }
}

/// Serde visitor that descends through lists and passes each message to the callback.
struct Finder<'a, 'b> {
    meter: &'a Meter,
    each: &'a mut Each<'b>,
    last: Position,
    failure: Option<Failure>,
}

impl<'de> DeserializeSeed<'de> for &mut Finder<'_, '_> {
    type Value = ();

    fn deserialize<D: de::Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut Finder<'_, '_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a message or a list of messages")
    }

    /// Accepts `null`, which `jq .Messages` prints for an empty queue.
    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        while items.next_element_seed(&mut *self)?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
        self.meter.begin_message();
        let line = self.meter.line();
        let mut fields = Map::new();
        let mut is_list = false;
        let mut has_body = false;

        while let Some(name) = members.next_key::<String>()? {
            let key = folded(&name);
            if !has_body && LISTS.contains(&&*key) {
                members.next_value_seed(&mut *self)?;
                is_list = true;
            } else {
                has_body |= key == "body" || key == "messagebody";
                is_list |= name == METADATA;
                fields.insert(name, members.next_value()?);
            }
        }

        if is_list && !has_body {
            return Ok(());
        }

        let index = if line == self.last.line {
            self.last.index + 1
        } else {
            0
        };
        self.last = Position { line, index };
        (self.each)(self.last, fields).map_err(|failure| {
            self.failure = Some(failure);
            de::Error::custom("stopped")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(mut source: impl Read) -> Result<Vec<(u64, u64, Value)>, Stop> {
        let mut all = Vec::new();
        for_each(&mut source, &mut |at, fields| {
            all.push((at.line, at.index, fields["Body"].clone()));
            Ok(())
        })?;
        Ok(all)
    }

    #[test]
    fn messages_are_found_in_every_arrangement() {
        let a = r#"{"Body":"a"}"#;
        let b = r#"{"Body":"b"}"#;
        for (text, first, second) in [
            (format!("{a}\n\n{b}"), (1, 0), (3, 0)),
            (format!("\u{feff}{a}\r\n\u{feff}{b}\r\n"), (1, 0), (2, 0)),
            (format!("[{a},{b}]"), (1, 0), (1, 1)),
            (
                format!("{{\n\"Messages\": [\n{a},\n{b}\n], \"x\": 1}}"),
                (3, 0),
                (4, 0),
            ),
            (
                format!("[{{\"Records\":[{a}]}},\nnull,{{\"{METADATA}\":{{}}}},{{\"Entries\":[{b}]}}]"),
                (1, 0),
                (2, 0),
            ),
        ] {
            let expected = [(first.0, first.1, "a".into()), (second.0, second.1, "b".into())];
            assert_eq!(found(text.as_bytes()).unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn a_mistake_is_named_with_the_line_of_its_message() {
        let said = |source: &mut dyn Read| match found(source).unwrap_err() {
            Stop::Text(error) => error.to_string(),
            Stop::Json { line, cause } => format!("{line}: {cause}"),
            Stop::Failed(failure) => failure.what,
        };
        let torn = b"{\"Body\":\"a\"}\n{\"Body\":\"b\"\n{\"Body\":\"c\"}";
        assert_eq!(said(&mut &torn[..]), "2: expected `,` or `}`, on line 3");
        assert!(said(&mut &b"\n{\"Body\":\"caf\xe9\"}"[..]).starts_with("line 2 is not UTF-8"));
        assert!(said(&mut &b"{\0\"\0B\0"[..]).starts_with("line 1 is not UTF-8"));
        let lone_surrogate = b"\xff\xfe{\0\"\0B\0\"\0:\0\"\0\0\xd8\"\0}\0";
        assert!(said(&mut &lone_surrogate[..]).starts_with("line 1 is not UTF-8"));
        let too_long = "line 1 is longer than the limit of 8388608 bytes";
        assert_eq!(said(&mut b"{\"Body\":\"".chain(io::repeat(b'x'))), too_long);
        assert_eq!(said(&mut io::repeat(0)), too_long);
    }
}
