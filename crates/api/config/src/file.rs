//! Parses the TOML configuration file into strings with line numbers. An unknown key is rejected, and the error
//! suggests the most similar known key.

mod cost;
mod queues;
mod schedules;
mod text_tables;
mod topics;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::declared_option::{DeclaredOption, Kind};
use crate::error::{ConfigError, did_you_mean};
use crate::origin::Origin;
use crate::table::OPTIONS;

pub(crate) use queues::QueueTable;
pub(crate) use schedules::ScheduleTable;
pub(crate) use text_tables::TextTable;
pub(crate) use topics::TopicTable;

/// Names of the sections that hold lists of tables instead of options: one table per access key, queue, topic or
/// schedule.
const KEY_TABLES: &str = "key";
const QUEUE_TABLES: &str = "queue";
const TOPIC_TABLES: &str = "topic";
const SCHEDULE_TABLES: &str = "schedule";
/// The section and key that hold the list of issuer tables.
const ISSUER_TABLES: (&str, &str) = ("auth", "issuers");

/// The contents of a configuration file. This type and its parts do not implement `Debug`, because they may hold
/// secrets.
#[derive(Default)]
pub(crate) struct File {
    /// Options by name.
    pub(crate) options: BTreeMap<&'static str, FileValue>,
    /// The alias variables (names from other programs) that set options in an environment file, keyed by option name.
    pub(crate) aliases: BTreeMap<&'static str, &'static str>,
    /// The tables of access keys.
    pub(crate) keys: Vec<TextTable>,
    /// The tables of issuers.
    pub(crate) issuers: Vec<TextTable>,
    /// The tables of queues.
    pub(crate) queues: Vec<QueueTable>,
    /// The tables of topics.
    pub(crate) topics: Vec<TopicTable>,
    /// The tables of schedules.
    pub(crate) schedules: Vec<ScheduleTable>,
}

/// The fields of a table by their declared names.
pub(crate) type Fields = BTreeMap<&'static str, FileValue>;

/// A value as text, with the location where it was set.
pub(crate) struct FileValue {
    pub(crate) text: String,
    pub(crate) origin: Origin,
}

impl FileValue {
    pub(crate) fn new(text: impl Into<String>, origin: &Origin) -> Self {
        Self {
            text: text.into(),
            origin: origin.clone(),
        }
    }
}

struct Reader<'a> {
    path: &'a Path,
    /// The byte offset of each line's end, in ascending order.
    line_ends: Vec<usize>,
}

impl File {
    pub(crate) fn parse(path: &Path, text: &str) -> Result<Self, ConfigError> {
        cost::check(text).map_err(|error| ConfigError::too_costly(path, error))?;

        let line_ends = text.match_indices('\n').map(|(at, _)| at).collect();
        let reader = Reader { path, line_ends };

        let document = DeTable::parse(text).map_err(|error| {
            let start = error.span().map_or(0, |span| span.start);
            // Report only the parser's message, because an excerpt of the line could reveal a secret.
            let words = error.message().replace('\n', ", ");
            let line = text
                .split('\n')
                .nth(reader.line_ends.partition_point(|end| *end < start));
            let hint = syntax_hint(line.unwrap_or_default());
            ConfigError::new("the configuration file is not valid TOML", words, hint).at(reader.origin(start))
        })?;

        let mut file = Self::default();
        for (section, value) in document.get_ref() {
            if section.get_ref() == KEY_TABLES {
                file.keys = reader.text_tables(&text_tables::KEY, value)?;
            } else if section.get_ref() == QUEUE_TABLES {
                file.queues = reader.queue_tables(value)?;
            } else if section.get_ref() == TOPIC_TABLES {
                file.topics = reader.topic_tables(TOPIC_TABLES, value)?;
            } else if section.get_ref() == SCHEDULE_TABLES {
                file.schedules = reader.schedule_tables(value)?;
            } else {
                reader.section(section, value, &mut file)?;
            }
        }
        Ok(file)
    }
}

impl Reader<'_> {
    fn origin(&self, at: usize) -> Origin {
        Origin::File {
            path: self.path.to_owned(),
            line: 1 + self.line_ends.partition_point(|end| *end < at),
        }
    }

    fn section(
        &self,
        section: &Spanned<impl AsRef<str>>,
        value: &Spanned<DeValue<'_>>,
        file: &mut File,
    ) -> Result<(), ConfigError> {
        let name = section.get_ref().as_ref();
        let sections = || {
            OPTIONS
                .iter()
                .filter_map(|option| option.name.split_once('.'))
                .map(|(section, _)| section)
        };

        let DeValue::Table(table) = value.get_ref() else {
            let error = ConfigError::new(
                format!("unknown key \"{name}\""),
                "each option in the file belongs in a section",
                hint_for_top_key(name),
            );
            return Err(error.at(self.origin(section.span().start)));
        };

        if !sections().any(|known| known == name) {
            let hint = did_you_mean(
                name,
                sections().chain([KEY_TABLES, QUEUE_TABLES, TOPIC_TABLES, SCHEDULE_TABLES]),
            );
            let error = ConfigError::new(
                format!("unknown section \"{name}\""),
                "the configuration reference has no such name",
                hint.unwrap_or_else(|| "remove it".to_owned()),
            );
            return Err(error.at(self.origin(section.span().start)));
        }

        for (key, value) in table {
            if (name, key.get_ref().as_ref()) == ISSUER_TABLES {
                file.issuers = self.text_tables(&text_tables::ISSUER, value)?;
                continue;
            }

            let option = self.known_option(name, key)?;
            let text = self.text_of(option, value)?;
            let origin = self.origin(key.span().start);
            file.options.insert(option.name, FileValue { text, origin });
        }
        Ok(())
    }

    fn known_option(
        &self,
        section: &str,
        key: &Spanned<impl AsRef<str>>,
    ) -> Result<&'static DeclaredOption, ConfigError> {
        let key_name = key.get_ref().as_ref();
        let keys = || {
            OPTIONS
                .iter()
                .filter(|option| option.in_file)
                .filter_map(|option| {
                    let (option_section, option_key) = option.name.split_once('.')?;
                    Some((*option, option_section, option_key))
                })
        };

        keys()
            .find(|(_, option_section, option_key)| *option_section == section && *option_key == key_name)
            .map(|(option, ..)| option)
            .ok_or_else(|| {
                let elsewhere = keys().find(|(_, _, option_key)| *option_key == key_name);
                let hint = match elsewhere {
                    Some((_, right_section, _)) => {
                        Some(format!("\"{key_name}\" belongs under [{right_section}]"))
                    }
                    None => did_you_mean(
                        key_name,
                        keys()
                            .filter(|(_, of, _)| *of == section)
                            .map(|(_, _, option_key)| option_key)
                            .chain((section == ISSUER_TABLES.0).then_some(ISSUER_TABLES.1)),
                    ),
                };
                ConfigError::new(
                    format!("unknown key \"{section}.{key_name}\""),
                    "the configuration reference has no such name",
                    hint.unwrap_or_else(|| "remove it".to_owned()),
                )
                .at(self.origin(key.span().start))
            })
    }

    fn text_of(&self, option: &DeclaredOption, value: &Spanned<DeValue<'_>>) -> Result<String, ConfigError> {
        match (&option.kind, value.get_ref()) {
            (
                Kind::Number { .. } | Kind::Bytes(_) | Kind::Duration(_) | Kind::Boolean,
                DeValue::Integer(number),
            ) if number.radix() == 10 => Ok(number.as_str().to_owned()),
            (Kind::Bytes(_) | Kind::Duration(_), DeValue::Float(number)) => Ok(number.as_str().to_owned()),
            (
                Kind::Text(_)
                | Kind::Number { .. }
                | Kind::Boolean
                | Kind::Choice(_)
                | Kind::Bytes(_)
                | Kind::Duration(_)
                | Kind::NodeAddress
                | Kind::Secret,
                DeValue::String(text),
            ) => Ok(text.to_string()),
            (Kind::Text(_), DeValue::Integer(number)) if *option == crate::table::redis::REPLICAS => {
                Ok(number.as_str().to_owned())
            }
            (Kind::Boolean, DeValue::Boolean(value)) => Ok(value.to_string()),
            (kind, DeValue::Array(list))
                if (matches!(kind, Kind::NodeAddresses) || crate::table::lists_networks(option))
                    && list.iter().all(is_text) =>
            {
                let texts: Vec<&str> = list.iter().filter_map(|item| item.get_ref().as_str()).collect();
                Ok(texts.join(","))
            }
            (_, other) => Err(ConfigError::new(
                format!("{} is of the wrong type", option.name),
                format!("it is {}, but must be {}", type_of(other), option.kind),
                match option.default {
                    Some(default) => format!("give it a value such as the default, {default}"),
                    None => "see the configuration reference".to_owned(),
                },
            )
            .at(self.origin(value.span().start))),
        }
    }
}

/// Returns a hint for a line with a syntax error. Detects lookalike and invisible characters, which come from text
/// copied from a web page or a word processor.
fn syntax_hint(line: &str) -> &'static str {
    if line.trim_end().contains('\r') {
        "save the file with LF or CRLF at the ends of lines, not CR alone"
    } else if line.contains(|c: char| (c.is_whitespace() && !c.is_ascii()) || c == '\u{200b}') {
        "type the line again: it has a no-break space or another invisible character"
    } else if line.contains(['\u{2018}', '\u{2019}', '\u{201c}', '\u{201d}']) {
        "replace the typographic quotes with straight ones"
    } else {
        r#"correct the line; text, and a value with a unit, needs quotes, as in "30s""#
    }
}

/// Returns a hint for a top-level key. Usually the section header is missing, or the option exists only as a flag.
fn hint_for_top_key(key: &str) -> String {
    for option in OPTIONS {
        match option.name.split_once('.') {
            Some((section, option_key)) if option_key == key => {
                return format!("\"{key}\" belongs under [{section}]");
            }
            None if option.name == key => return format!("use the flag --{key} instead"),
            Some(_) | None => {}
        }
    }
    "see the configuration reference".to_owned()
}

fn is_text(value: &Spanned<DeValue<'_>>) -> bool {
    value.get_ref().is_str()
}

fn type_of(value: &DeValue<'_>) -> &'static str {
    match value {
        DeValue::String(_) => "a string",
        DeValue::Integer(_) => "a number",
        DeValue::Float(_) => "a fraction",
        DeValue::Boolean(_) => "true or false",
        DeValue::Datetime(_) => "a date",
        DeValue::Array(_) => "a list",
        DeValue::Table(_) => "a table",
    }
}

/// Returns the paths to search when no configuration file is specified. Development mode skips the system-wide file,
/// because that file belongs to the installed server and may be readable only by root.
pub(crate) fn default_paths(is_dev: bool) -> impl Iterator<Item = PathBuf> {
    let system = (!is_dev).then_some("/etc/holdfast/holdfast.toml");
    ["./holdfast.toml"].into_iter().chain(system).map(PathBuf::from)
}
