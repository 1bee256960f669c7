//! The services that a store needs from the program that uses it.

use std::{fmt, io};

/// A function that returns whether the user has interrupted the program.
pub type InterruptCheck = Box<dyn Fn() -> bool + Send>;

/// The program that uses a store. The host owns the terminal, the signals and the exit code.
pub trait Host: fmt::Debug + Sync {
    /// Shows a warning to the user.
    fn warn(&self, warning: &str);

    /// Starts catching the signals that would end the process, so that the store can release its lock first.
    fn listen_for_interrupt(&self) -> io::Result<InterruptCheck>;

    /// Ends the process after an interrupt.
    fn exit_interrupted(&self) -> !;
}
