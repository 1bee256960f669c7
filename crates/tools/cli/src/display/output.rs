//! Prints the output of commands: unchanged for programs, and escaped for a terminal.
//!
//! A closed pipe, as after `| head -1`, is not treated as an error.

use std::fmt;
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::ops::ControlFlow;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::Value;

use crate::display::progress::suspend;
use crate::display::terminal::escape_lines;

pub(crate) use admin_model::english::{counted, name_list};

/// ANSI escape sequence that moves the cursor to the top left corner and clears the screen.
const CLEAR: &str = "\x1b[H\x1b[J";

/// Whether a write to standard output has failed for another reason than a closed pipe.
static HAS_LOST_OUTPUT: AtomicBool = AtomicBool::new(false);

/// Returns whether part of the output was lost, which makes the command fail when it ends.
pub(crate) fn has_lost_output() -> bool {
    HAS_LOST_OUTPUT.load(Ordering::Relaxed)
}

/// Writes text to standard output for a command that goes on. The exit code accounts for a write error.
pub fn print_part(text: impl fmt::Display) {
    let _ = print_on(text);
}

/// Writes text to standard output, and returns the exit code for a finished command.
///
/// Any write error other than a closed pipe, such as a full disk, is a failure.
pub fn print(text: impl fmt::Display) -> ExitCode {
    print_on(text).break_value().unwrap_or(ExitCode::SUCCESS)
}

/// Works like [`print()`] for a command that keeps running. Returns `Break` with the exit code once output can no
/// longer be written.
pub(crate) fn print_on(text: impl fmt::Display) -> ControlFlow<ExitCode> {
    print_after("", text)
}

/// Works like [`print_on`], but first clears the terminal.
pub(crate) fn print_screen(text: impl fmt::Display) -> ControlFlow<ExitCode> {
    print_after(CLEAR, text)
}

fn print_after(command: &str, text: impl fmt::Display) -> ControlFlow<ExitCode> {
    match suspend(|| write(io::stdout().lock(), command, text)) {
        Ok(()) => ControlFlow::Continue(()),
        Err(error) if error.kind() == ErrorKind::BrokenPipe => ControlFlow::Break(ExitCode::SUCCESS),
        Err(error) => {
            if !HAS_LOST_OUTPUT.swap(true, Ordering::Relaxed) {
                complain(format_args!("error: cannot write the output: {error}"));
            }
            ControlFlow::Break(ExitCode::FAILURE)
        }
    }
}

/// Writes `text`, escaped if the output is a terminal. The control sequence `command` is written only to a terminal,
/// unescaped.
fn write(mut output: impl Write + IsTerminal, command: &str, text: impl fmt::Display) -> io::Result<()> {
    let text = text.to_string();
    if output.is_terminal() {
        output.write_all([command, &escape_lines(&text)].concat().as_bytes())?;
    } else {
        output.write_all(text.as_bytes())?;
    }
    output.flush()
}

/// Writes a line to standard output, and returns the exit code for a finished command.
pub fn print_line(text: impl fmt::Display) -> ExitCode {
    print(format_args!("{text}\n"))
}

/// Formats a value, or returns `-` if there is none.
pub(crate) fn or_dash(value: Option<impl fmt::Display>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// Returns the JSON document if `as_json` is set, and otherwise the human-readable text.
pub(crate) fn text_or_json(as_json: bool, document: &Value, text: String) -> String {
    if as_json { format!("{document}\n") } else { text }
}

/// Writes a line to standard error. A write error is ignored, because there is nowhere to report it.
pub fn complain(text: impl fmt::Display) {
    let _ = suspend(|| write(io::stderr().lock(), "", format_args!("{text}\n")));
}

/// Writes a formatted line to standard output. Unlike `println!`, it does not panic if the pipe is closed.
#[macro_export]
macro_rules! say {
    ($($text:tt)*) => {
        $crate::print_part(format_args!("{}\n", format_args!($($text)*)))
    };
}
