//! An export writer whose output is recognizably incomplete until the export finishes, even if the process is killed.
//!
//! A new file is renamed to its final name only at the end. That is impossible for a pipe or an appended file, so the
//! last line stays unterminated until the end: `import` rejects such a line, and `--append` replaces it.

use std::collections::HashSet;
use std::fs::File;
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};

use ::backup::Reserve;
use serde_json::json;
use tempfile::TempPath;

use super::archive::{folder, is_stdout, open_file, stdout};
use super::jobs::record::Record;
use crate::display::terminal::escape_lines;

const LINE_END: &str = "}\n";

pub(super) struct Draft {
    file: File,
    /// Temporary and final path of a new file.
    names: Option<(TempPath, PathBuf)>,
    /// IDs of the messages that an appended file already has.
    known: HashSet<String>,
    /// The free space that must remain, if a server has its data on the same file system.
    reserve: Option<Reserve>,
    is_terminal: bool,
    has_open_line: bool,
    is_finished: bool,
}

impl Draft {
    pub(super) fn open(path: &Path, is_appending: bool, reserve: Option<Reserve>) -> io::Result<Self> {
        let ((file, known), names) = if is_stdout(path) {
            ((stdout()?, HashSet::new()), None)
        } else if is_appending {
            (open_file(path, true)?, None)
        } else {
            let temporary = tempfile::Builder::new()
                .prefix("export-")
                .suffix(".partial")
                .tempfile_in(folder(path))?;
            let (file, name) = temporary.into_parts();
            ((file, HashSet::new()), Some((name, path.to_owned())))
        };

        Ok(Self {
            is_terminal: file.is_terminal(),
            file,
            names,
            known,
            reserve,
            has_open_line: false,
            is_finished: false,
        })
    }

    /// Writes a record unless the file has its message, and returns whether it was written.
    pub(super) fn add(&mut self, record: &Record) -> io::Result<bool> {
        if self.known.contains(record.message.message_id.text()) {
            return Ok(false);
        }

        // Write each message separately and without its closing `}` and newline, so that an interrupted output never
        // ends with a complete line. One write for several messages could be cut exactly between two lines.
        let mut text = format!(
            "{}{}",
            if self.has_open_line { LINE_END } else { "" },
            json!(record)
        );
        text.pop();
        if self.is_terminal {
            text = escape_lines(&text).into_owned();
        }

        if let Some(reserve) = self.reserve {
            reserve.check(&self.file, text.len())?;
        }

        self.has_open_line = true;
        self.file.write_all(text.as_bytes())?;
        Ok(true)
    }

    pub(super) fn finish(mut self) -> io::Result<()> {
        if self.has_open_line {
            self.file.write_all(LINE_END.as_bytes())?;
        }
        self.is_finished = true;

        if self.file.metadata()?.is_file() {
            self.file.sync_data()?;
        }

        if let Some((temporary, path)) = self.names.take() {
            temporary.persist_noclobber(&path)?;
            File::open(folder(&path))?.sync_all()?;
        }
        Ok(())
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        if !self.is_finished && !self.has_open_line {
            // Write a lone `{` to mark the output as incomplete. A write error is ignored, so that the failure that
            // ended the export is reported instead.
            drop(self.file.write_all(b"{"));
        }
    }
}
