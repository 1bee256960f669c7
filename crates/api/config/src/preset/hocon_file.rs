//! Parses a HOCON file, or a JSON file (a subset of HOCON), into values with line numbers.

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};

use hocon::parser::AstNode;
use hocon::resolver::{InternalResolveOptions, resolve};
use hocon::{HoconError, HoconValue};

use super::bad_value;
use super::hocon_cost;
use super::hocon_merge::merged;
use crate::error::ConfigError;
use crate::origin::Origin;
use crate::sources::BYTE_ORDER_MARK;

/// A file with its includes and substitutions resolved.
pub(super) struct HoconFile {
    path: PathBuf,
    root: HoconValue,
    /// The last line that sets each key.
    lines: BTreeMap<Vec<String>, usize>,
    /// The keys that are overridden by Java properties (`-D`).
    properties: Vec<String>,
}

/// A value in a [`HoconFile`], with its key path.
#[derive(Clone)]
pub(super) struct Node<'a> {
    file: &'a HoconFile,
    keys: Vec<String>,
    value: &'a HoconValue,
}

impl HoconFile {
    /// Parses and resolves a file. `properties` override the file, as in Java. Includes are read from the local file
    /// system, and `${VARIABLE}` from the process environment. `defaults` are used only in substitutions.
    pub(super) fn parse(
        path: &Path,
        text: &str,
        properties: &[(String, String)],
        defaults: &[(&str, &str)],
    ) -> Result<Self, ConfigError> {
        hocon_cost::check_text(path, text)?;

        // Normalise line endings: with bare CRs, a comment would swallow the rest of the file.
        let text = text.replace("\r\n", "\n").replace('\r', "\n");
        let text = without_classpath(text.trim_start_matches(BYTE_ORDER_MARK));

        let refuse = |error: HoconError| refusal(path, error);
        let tree_of = |text: &str| {
            let tree = hocon::tokenize(text).and_then(|tokens| hocon::parser::parse_tokens(&tokens));
            tree.map_err(|error| refuse(HoconError::Parse(error)))
        };

        let mut tree = tree_of(&text)?;
        hocon_cost::check_tree(path, &tree)?;

        let mut lines = BTreeMap::new();
        note_lines(&tree, &[], &mut lines);
        let AstNode::Object { fields, .. } = &mut tree else {
            let what = format!("{} cannot be parsed", path.display());
            return Err(ConfigError::new(
                what,
                "it is a list",
                "write the settings as an object",
            ));
        };

        for (key, value) in properties {
            let keys: Vec<String> = key.split('.').map(quoted).collect();
            if let AstNode::Object { fields: more, .. } =
                tree_of(&format!("{} = {}", keys.join("."), quoted(value)))?
            {
                fields.extend(more);
            }
        }

        let defaults = defaults
            .iter()
            .map(|&(key, value)| (key.to_owned(), value.to_owned()));
        let options = InternalResolveOptions::new(variables_of_process().chain(defaults).collect())
            .with_base_dir(path.parent().unwrap_or(path).to_owned());

        Ok(Self {
            path: path.to_owned(),
            root: resolve(merged(tree), &options).map_err(|error| refuse(HoconError::Resolve(error)))?,
            lines,
            properties: properties.iter().map(|(key, _)| key.clone()).collect(),
        })
    }

    pub(super) fn root(&self) -> Node<'_> {
        Node {
            file: self,
            keys: Vec::new(),
            value: &self.root,
        }
    }
}

impl<'a> Node<'a> {
    /// Returns the last part of the setting's name.
    pub(super) fn key(&self) -> &str {
        self.keys.last().map_or("", String::as_str)
    }

    pub(super) fn name(&self) -> String {
        self.keys.join(".").escape_debug().to_string()
    }

    /// Returns the line that sets the value. A value from an included file has no line, so the nearest enclosing
    /// object's line is used.
    pub(super) fn origin(&self) -> Origin {
        if self.file.properties.contains(&self.keys.join(".")) {
            return Origin::Flag("property");
        }
        let mut lines = (1..=self.keys.len())
            .rev()
            .filter_map(|depth| self.file.lines.get(&self.keys[..depth]));
        Origin::File {
            path: self.file.path.clone(),
            line: lines.next().copied().unwrap_or(0),
        }
    }

    fn child(&self, key: String, value: &'a HoconValue) -> Self {
        let keys = self.keys.iter().cloned().chain([key]).collect();
        Self {
            file: self.file,
            keys,
            value,
        }
    }

    /// Returns the fields of an object, skipping null fields.
    pub(super) fn fields(&self) -> Result<Vec<Self>, ConfigError> {
        let fields = self
            .value
            .as_object()
            .ok_or_else(|| self.wrong_type("an object in braces"))?;
        let fields = fields.iter().filter(|(_, value)| !value.is_null());
        Ok(fields
            .map(|(key, value)| self.child(key.clone(), value))
            .collect())
    }

    pub(super) fn field(&self, key: &str) -> Option<Self> {
        let value = self
            .value
            .as_object()?
            .get(key)
            .filter(|value| !value.is_null())?;
        Some(self.child(key.to_owned(), value))
    }

    pub(super) fn required(&self, key: &str) -> Result<Self, ConfigError> {
        self.field(key).ok_or_else(|| {
            let what = format!("{} is not complete", self.name());
            ConfigError::new(what, format!("it has no {key}"), "add it").at(self.origin())
        })
    }

    pub(super) fn items(&self) -> Result<Vec<Self>, ConfigError> {
        let items = self
            .value
            .as_array()
            .ok_or_else(|| self.wrong_type("a list in brackets"))?;
        Ok(items
            .iter()
            .enumerate()
            .map(|(index, value)| self.child(index.to_string(), value))
            .collect())
    }

    pub(super) fn text(&self) -> Result<&'a str, ConfigError> {
        if let HoconValue::Scalar(scalar) = self.value {
            return Ok(&scalar.raw);
        }
        Err(self.wrong_type("a single value"))
    }

    /// Parses the value with `parse`. If that returns `None`, fails with an error that describes the `expected` form.
    pub(super) fn parse<T>(
        &self,
        expected: impl std::fmt::Display,
        parse: impl FnOnce(&'a str) -> Option<T>,
    ) -> Result<T, ConfigError> {
        let text = self.text()?;
        parse(text).ok_or_else(|| bad_value(&self.name(), text, expected, &self.origin()))
    }

    pub(super) fn boolean(&self) -> Result<bool, ConfigError> {
        self.parse("true or false", |text| input::boolean(text).ok())
    }

    /// Returns whether the object's field `key` is present and true.
    pub(super) fn is_on(&self, key: &str) -> Result<bool, ConfigError> {
        self.field(key).map_or(Ok(false), |field| field.boolean())
    }

    /// Returns a duration in whole seconds, which may be negative.
    pub(super) fn seconds(&self) -> Result<i64, ConfigError> {
        self.parse("a time such as 10 seconds", |text| {
            let (sign, text) = text.strip_prefix('-').map_or((1, text), |rest| (-1, rest));
            let alone = hocon::parse_with_env(&format!("time = {}", quoted(text)), &HashMap::new());
            let time = alone.ok()?.get_duration("time").ok()?;
            Some(sign * i64::try_from(time.as_secs()).unwrap_or(i64::MAX))
        })
    }

    fn wrong_type(&self, expected: &str) -> ConfigError {
        let what = format!("{} is of the wrong type", self.name());
        let hint = "correct it; a name with a dot needs quotes, as in \"orders.fifo\"";
        ConfigError::new(what, format!("it must be {expected}"), hint).at(self.origin())
    }
}

fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// Returns the environment variables of this process that are valid Unicode.
pub(super) fn variables_of_process() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()))
}

/// Removes `include classpath(…)`, which refers to the defaults in ElasticMQ's jar. Line numbers are preserved.
fn without_classpath(text: &str) -> String {
    let rest_of = |line: &str| {
        let (before, target) = line
            .split_once("include")
            .filter(|(before, _)| matches!(before.trim(), "" | "{"))?;
        let target = target.trim_start();
        let target = target.strip_prefix("required(").unwrap_or(target).trim_start();
        let (_, rest) = target.strip_prefix("classpath(")?.split_once(')')?;
        Some(before.to_owned() + rest.trim_start_matches([')', ',', ' ']))
    };

    let lines: Vec<String> = text
        .lines()
        .map(|line| rest_of(line).unwrap_or_else(|| line.to_owned()))
        .collect();
    lines.join("\n")
}

fn note_lines(node: &AstNode, keys: &[String], lines: &mut BTreeMap<Vec<String>, usize>) {
    if let AstNode::Object { fields, .. } = node {
        for field in fields {
            let mut keys = keys.to_vec();
            for key in &field.key {
                keys.push(key.clone());
                lines.insert(keys.clone(), field.pos.line);
            }
            note_lines(&field.value, &keys, lines);
        }
    } else if let AstNode::Array { items, .. } = node {
        for (index, item) in items.iter().enumerate() {
            let keys = [keys, &[index.to_string()]].concat();
            if let AstNode::Object { pos, .. } = item {
                lines.insert(keys.clone(), pos.line);
            }
            note_lines(item, &keys, lines);
        }
    }
}

fn refusal(path: &Path, error: HoconError) -> ConfigError {
    let (cause, line) = if let HoconError::Parse(error) = error {
        (error.message, error.line)
    } else if let HoconError::Resolve(error) = error {
        (error.message, error.line)
    } else {
        (error.to_string(), 0)
    };

    let hint = "correct the line; check the braces, and put a value with : or * in straight quotes";
    ConfigError::new(format!("{} cannot be parsed", path.display()), cause, hint).at(Origin::File {
        path: path.to_owned(),
        line,
    })
}
