//! Reads and writes one section of an INI file, by the rules of the AWS CLI.

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use input::TextError;

const FILE_BYTES_MAX: u64 = 1 << 20;

/// A section of an INI file.
pub(crate) struct Section {
    pub(crate) path: Option<PathBuf>,
    pub(crate) header: String,
    /// All lines of the file.
    pub(crate) lines: Vec<String>,
}

impl Section {
    pub(crate) fn read(path: Option<PathBuf>, header: String) -> Result<Self, String> {
        let text = match path
            .as_ref()
            .map(|path| (path, input::read_file(path, FILE_BYTES_MAX)))
        {
            Some((_, Ok(text))) => text,
            None => String::new(),
            // A container that runs under an arbitrary user id may not have access to its home directory.
            Some((path, Err(TextError::Io(_)))) if !path.exists() => String::new(),
            Some((path, Err(error))) => {
                return Err(format!("Unable to read {}: {error}", path.display()));
            }
        };

        // The AWS CLI also ends a line at a lone carriage return.
        let text = text.replace("\r\n", "\n").replace('\r', "\n");

        Ok(Self {
            path,
            header,
            lines: text.lines().map(str::to_owned).collect(),
        })
    }

    /// Describes the section and its file, for a message.
    pub(crate) fn location(&self) -> String {
        match &self.path {
            Some(path) => format!("{} in {}", self.header, path.display()),
            None => format!("{} in a file below HOME (not set)", self.header),
        }
    }

    pub(crate) fn start(&self) -> Option<usize> {
        self.starts().next()
    }

    /// Returns the number of each line that has the section's header.
    pub(crate) fn starts(&self) -> impl Iterator<Item = usize> {
        // A profile name may be quoted: the AWS CLI adds quotes if the name contains a space.
        let plain = |line: &str| {
            let words: Vec<_> = line.split_whitespace().collect();
            words
                .join(" ")
                .replace(['"', '\''], "")
                .replace("[profile default]", "[default]")
        };
        let header = plain(&self.header);
        (0..self.lines.len()).filter(move |at| plain(&self.lines[*at]).starts_with(&header))
    }

    /// Returns the lines of the section that are neither empty nor comments, with their numbers.
    fn entries(&self) -> impl Iterator<Item = (usize, &str)> {
        let first = self.start().map_or(self.lines.len(), |start| start + 1);
        let lines = self.lines.iter().map(String::as_str).enumerate().skip(first);
        lines
            .take_while(|(_, line)| !line.trim().starts_with('['))
            .filter(|(_, line)| !line.trim().is_empty() && !line.trim().starts_with(['#', ';']))
    }

    /// Returns the indentation of the section's first setting, which is the baseline for nesting. A script may have
    /// indented the whole file.
    fn margin(&self) -> &str {
        self.entries()
            .next()
            .map_or("", |(_, line)| &line[..line.len() - line.trim_start().len()])
    }

    /// Returns the line number and value of a setting. Lines that are indented beyond the margin belong to a nested
    /// setting, and are ignored.
    pub(crate) fn find(&self, name: &str) -> Option<(usize, &str)> {
        let margin = self.margin();
        self.entries().find_map(|(at, line)| {
            let (key, value) = line.strip_prefix(margin).unwrap_or(line).split_once(['=', ':'])?;
            key.trim_end()
                .eq_ignore_ascii_case(name)
                .then_some((at, value.trim()))
        })
    }

    /// Returns the first setting that the section has twice.
    pub(crate) fn repeated_key(&self) -> Option<&str> {
        let margin = self.margin();
        let mut seen = BTreeSet::new();
        self.entries()
            .filter_map(|(_, line)| line.strip_prefix(margin).unwrap_or(line).split_once(['=', ':']))
            .map(|(key, _)| key.trim_end())
            .find(|key| !key.starts_with(char::is_whitespace) && !seen.insert(key.to_lowercase()))
    }

    pub(crate) fn find_nested(&self, parent: &str, name: &str) -> Option<&str> {
        let margin = self.margin().len();
        let (start, _) = self.find(parent)?;
        self.entries()
            .skip_while(|(at, _)| *at <= start)
            .take_while(|(_, line)| line.len() - line.trim_start().len() > margin)
            .find_map(|(_, line)| {
                let (key, value) = line.split_once('=')?;
                key.trim().eq_ignore_ascii_case(name).then_some(value.trim())
            })
    }

    pub(crate) fn set(mut self, name: &str, value: &str) -> Result<(), String> {
        let line = format!("{}{name} = {value}", self.margin());
        match (self.find(name).map(|(at, _)| at), self.start()) {
            (Some(at), _) => self.lines[at] = line,
            (None, Some(start)) => self.lines.insert(start + 1, line),
            (None, None) => self.lines.extend([self.header.clone(), line]),
        }

        let path = self
            .path
            .ok_or_else(|| "Unable to save the setting: HOME is not set".to_owned())?;
        let written = write(&path, &(self.lines.join("\n") + "\n"));
        written.map_err(|error| format!("Unable to write {}: {error}", path.display()))
    }
}

fn write(path: &Path, text: &str) -> io::Result<()> {
    fs::create_dir_all(path.parent().ok_or(ErrorKind::InvalidInput)?)?;
    let mut file = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(path)?;
    file.write_all(text.as_bytes())
}
