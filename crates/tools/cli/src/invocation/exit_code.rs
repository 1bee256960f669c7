//! The exit code of a command that has printed its result, although that result is incomplete.
//!
//! The mark is global to the process, so the code that notices a gap need not pass it up to the command.

use std::fmt;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::display::output::{complain, has_lost_output};
use crate::invocation::failure::Kind;

static IS_INCOMPLETE: AtomicBool = AtomicBool::new(false);

/// Marks the result as incomplete, for a command whose output already shows the gap.
pub(crate) fn mark_incomplete() {
    IS_INCOMPLETE.store(true, Ordering::Relaxed);
}

/// Prints a warning about a gap in the result, and marks the result as incomplete.
pub(crate) fn report_incomplete(gap: impl fmt::Display) {
    complain(format_args!("warning: {gap}"));
    mark_incomplete();
}

/// Returns the exit code of the process. A command that otherwise succeeded has failed if it lost part of its output,
/// and is partly done if its result is incomplete.
pub fn final_exit_code(code: ExitCode) -> ExitCode {
    if code != ExitCode::SUCCESS {
        code
    } else if has_lost_output() {
        ExitCode::FAILURE
    } else if IS_INCOMPLETE.load(Ordering::Relaxed) {
        ExitCode::from(Kind::Partial.exit_code())
    } else {
        code
    }
}
