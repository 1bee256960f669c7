//! Where options are read from, as functions: tests bring their own.

use std::io;
use std::path::Path;

/// Looks up an environment variable.
pub type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;
/// Reads a file as text.
pub type ReadFile<'a> = &'a dyn Fn(&Path) -> io::Result<String>;
/// Says whether a data directory holds a journal.
pub type HasJournal<'a> = &'a dyn Fn(&Path) -> bool;
