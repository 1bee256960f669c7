//! The stack text of a failure report: where an error arose, the error's causes, and a backtrace if `RUST_BACKTRACE`
//! enables backtraces.
//!
//! The parts are in that order because a stack that is too long is truncated at the end.

use std::any::Any;
use std::backtrace::{Backtrace, BacktraceStatus};
use std::cell::Cell;
use std::error::Error;
use std::iter::successors;
use std::panic::{self, Location};
use std::sync::Once;

/// Maximum length of one message in the stack, so that a long message leaves space for the causes.
const MESSAGE_BYTES_MAX: usize = 512;
const CAUSES_MAX: usize = 32;

thread_local! {
    static RECORDS_PANICS: Cell<bool> = const { Cell::new(false) };
    static LAST_PANIC: Cell<Option<String>> = const { Cell::new(None) };
}

#[track_caller]
pub(crate) fn describe_error(message: &str, cause: Option<&dyn Error>) -> String {
    let mut stack = format!("{}\n  at {}", cut(message), Location::caller());
    for cause in successors(cause, |&cause| cause.source()).take(CAUSES_MAX) {
        stack += &format!("\ncaused by: {}", cut(&cause.to_string()));
    }
    stack + &backtrace()
}

/// Describes a panic that this thread has just caught.
pub(crate) fn describe_panic(payload: &(dyn Any + Send)) -> String {
    let message = panic_message(payload);
    // `resume_unwind` does not call the panic hook, so the recorded stack may belong to an earlier panic.
    let recorded = LAST_PANIC.take().filter(|stack| stack.starts_with(message));
    recorded.unwrap_or_else(|| message.to_owned())
}

/// Starts recording the location of panics on this thread, which only a panic hook can see. The application's own hook
/// still runs.
pub(crate) fn record_panics() {
    static HOOK: Once = Once::new();
    RECORDS_PANICS.set(true);
    HOOK.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            if let (true, Some(location)) = (RECORDS_PANICS.get(), panic.location()) {
                let stack = format!(
                    "{}\n  at {location}{}",
                    panic_message(panic.payload()),
                    backtrace()
                );
                let _thread_is_ending = LAST_PANIC.try_with(|last| last.set(Some(stack)));
            }
            previous(panic);
        }));
    });
}

fn panic_message(payload: &(dyn Any + Send)) -> &str {
    let formatted = payload.downcast_ref::<String>().map(String::as_str);
    let literal = payload.downcast_ref::<&str>().copied();
    cut(formatted.or(literal).unwrap_or("a panic without a message"))
}

fn backtrace() -> String {
    let backtrace = Backtrace::capture();
    if backtrace.status() == BacktraceStatus::Captured {
        without_own_frames(&backtrace.to_string())
    } else {
        String::new()
    }
}

/// Removes this crate's frames from a backtrace. A frame is a line `NUMBER: SYMBOL` and the indented lines after it.
fn without_own_frames(backtrace: &str) -> String {
    let mut kept = String::new();
    let mut is_own = false;

    for line in backtrace.lines() {
        if let Some((number, symbol)) = line.trim_start().split_once(": ")
            && number.parse::<u32>().is_ok()
        {
            is_own = is_own_symbol(symbol);
        }
        if !is_own {
            kept.extend(["\n", line]);
        }
    }
    kept
}

/// Returns whether a symbol is a function of this crate, or generic plumbing that was instantiated for this crate.
fn is_own_symbol(symbol: &str) -> bool {
    let crate_name = symbol.trim_start_matches('<').split("::").next();
    let is_plumbing = matches!(
        crate_name,
        Some("holdfast_worker" | "core" | "alloc" | "std" | "tokio")
    );
    is_plumbing && symbol.contains("holdfast_worker::") || symbol.contains("::Into<holdfast_worker::")
}

fn cut(message: &str) -> &str {
    &message[..message.floor_char_boundary(MESSAGE_BYTES_MAX)]
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_backtrace_keeps_only_the_frames_of_others() {
        let backtrace = "   0: holdfast_worker::values::stack::backtrace\n      at src/stack.rs:1\n   \
             1: <holdfast_worker::JobError as core::convert::From<E>>::from\n   2: shop::charge\n      at src/main.rs:7\n   \
             3: std::panic::catch_unwind::<holdfast_worker::replay::pending_call::PendingCall>";
        assert_eq!(
            super::without_own_frames(backtrace),
            "\n   2: shop::charge\n      at src/main.rs:7"
        );
    }
}
