//! Gives an S3 store the warnings, signals and exit code of the command line.

use std::{io, process};

use backup_s3::{Host, InterruptCheck};

use crate::display::output::complain;
use crate::invocation::failure::Kind;
use crate::invocation::interrupt::Interrupt;

/// The command line, as the [`Host`] of an S3 store.
#[derive(Debug)]
pub(super) struct CommandHost;

impl Host for CommandHost {
    fn warn(&self, warning: &str) {
        complain(format_args!("warning: {warning}"));
    }

    fn listen_for_interrupt(&self) -> io::Result<InterruptCheck> {
        let interrupt = Interrupt::listen()?;
        Ok(Box::new(move || interrupt.is_requested()))
    }

    fn exit_interrupted(&self) -> ! {
        process::exit(i32::from(Kind::Interrupted.exit_code()))
    }
}
