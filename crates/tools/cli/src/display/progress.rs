//! Progress of long operations on standard error: a bar on a terminal, and occasional plain lines otherwise.

use std::fmt;
use std::io::{self, Write};
use std::time::{Duration, Instant};

use indicatif::{
    HumanDuration, ProgressBar, ProgressDrawTarget, ProgressState, ProgressStyle, WeakProgressBar,
};
use parking_lot::Mutex;

use crate::display::quantity::{grouped, rate, size};

/// Interval at which the bar is redrawn, so that the displayed rate falls while work is stuck.
const REDRAW: Duration = Duration::from_millis(100);
/// Interval after which another plain progress line is written (when there is no bar), even if little progress was
/// made.
const LOG_EVERY: Duration = Duration::from_secs(10);

/// The bar currently on the screen, which [`suspend`] hides while other output is written.
static SHOWN: Mutex<Option<WeakProgressBar>> = Mutex::new(None);

/// A progress display with a bar, the count, the rate and the remaining time. It can be shared between threads.
/// Dropping it erases the bar.
#[derive(Debug)]
pub struct Progress {
    bar: ProgressBar,
    unit: Unit,
    /// The state of plain-line output, which is used if there is no bar and the display is not silent.
    log: Option<Mutex<Log>>,
}

#[derive(Debug, Clone, Copy)]
enum Unit {
    Items,
    Bytes,
}

#[derive(Debug)]
struct Log {
    written: Instant,
    /// Progress at the last printed line, in tenths of the total. `None` if lines are printed only at time intervals.
    tenths: Option<u64>,
}

impl Progress {
    /// Starts a display for `total` messages or other items. Pass 0 if the total is unknown.
    pub(crate) fn new(doing: &'static str, total: u64, is_silent: bool) -> Self {
        Self::begin(doing, Unit::Items, (0, total), is_silent)
    }

    /// Starts a display for work that is already partly done. The finished part does not affect the rate.
    pub(crate) fn resumed(doing: &'static str, done: u64, total: u64, is_silent: bool) -> Self {
        Self::begin(doing, Unit::Items, (done, total), is_silent)
    }

    /// Starts a display for `total` bytes. Pass 0 if the total is unknown.
    pub fn bytes(doing: &'static str, total: u64, is_silent: bool) -> Self {
        Self::begin(doing, Unit::Bytes, (0, total), is_silent)
    }

    fn begin(doing: &'static str, unit: Unit, (done, total): (u64, u64), is_silent: bool) -> Self {
        let target = if is_silent {
            ProgressDrawTarget::hidden()
        } else {
            ProgressDrawTarget::stderr()
        };
        let bar = ProgressBar::with_draw_target((total > 0).then_some(total), target)
            .with_style(style(unit, total > 0))
            .with_prefix(doing)
            .with_position(done);
        bar.tick();
        bar.reset_eta();

        if !bar.is_hidden() {
            bar.enable_steady_tick(REDRAW);
            *SHOWN.lock() = Some(bar.downgrade());
        }

        let log = Log {
            written: Instant::now(),
            tenths: Some(0),
        };
        let log = (bar.is_hidden() && !is_silent).then_some(Mutex::new(log));
        Self { bar, unit, log }
    }

    /// Delays plain progress lines (the output without a terminal) to one per `LOG_EVERY`. Short work then prints
    /// nothing, which matters because cron mails any output of a nightly job.
    #[must_use]
    pub fn quiet_in_logs(self) -> Self {
        if let Some(log) = &self.log {
            log.lock().tenths = None;
        }
        self
    }

    /// Sets the total, for work whose size becomes known only after the start.
    pub(crate) fn set_total(&self, total: u64) {
        if self.bar.length().is_none() {
            self.bar.set_style(style(self.unit, true));
        }
        self.bar.set_length(total);
    }

    /// Sets the amount of work that is done.
    pub(crate) fn set_done(&self, done: u64) {
        self.bar.set_position(done);
        self.log();
    }

    /// Adds to the amount of work that is done.
    pub fn add(&self, more: u64) {
        self.bar.inc(more);
        self.log();
    }

    fn log(&self) {
        let Some(log) = &self.log else { return };
        let mut log = log.lock();

        let done = self.bar.position();
        let of = self.bar.length();
        let tenths = of.map_or(0, |of| percent(done, of) / 10);
        if log.tenths.is_none_or(|last| tenths <= last) && log.written.elapsed() < LOG_EVERY {
            return;
        }

        log.written = Instant::now();
        log.tenths = log.tenths.and(Some(tenths));
        self.bar.tick();
        let figures = self.unit.figures(done, of, self.bar.per_sec(), self.bar.eta());
        // A failure to write progress must not fail the work.
        let _ = writeln!(io::stderr().lock(), "{}  {figures}", self.bar.prefix());
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

/// Hides the bar while `write` runs, so that the bar and the output do not share a line.
pub(crate) fn suspend<T>(write: impl FnOnce() -> T) -> T {
    let shown = SHOWN.lock().clone();
    match shown.and_then(|bar| bar.upgrade()) {
        Some(bar) => bar.suspend(write),
        None => write(),
    }
}

fn style(unit: Unit, has_total: bool) -> ProgressStyle {
    // The figures are padded, so that the bar keeps its width as they change.
    let template = if has_total {
        "{prefix} [{wide_bar}] {figures:46}"
    } else {
        "{prefix}  {figures}"
    };
    let figures = move |state: &ProgressState, line: &mut dyn fmt::Write| {
        let _ = line.write_str(&unit.figures(state.pos(), state.len(), state.per_sec(), state.eta()));
    };
    ProgressStyle::with_template(template)
        .expect("the template is valid")
        .progress_chars("=> ")
        .with_key("figures", figures)
}

fn percent(done: u64, of: u64) -> u64 {
    done.min(of).saturating_mul(100).checked_div(of).unwrap_or(100)
}

impl Unit {
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "rates are small and not negative"
    )]
    fn figures(self, done: u64, of: Option<u64>, per_second: f64, left: Duration) -> String {
        // There is no rate before any time has passed.
        let per_second = if per_second.is_finite() { per_second } else { 0.0 };
        let (amount, rate): (fn(u64) -> String, _) = match self {
            Self::Items => (grouped, rate(per_second)),
            Self::Bytes => (size, size(per_second as u64)),
        };

        let Some(of) = of else {
            return format!("{}  {rate}/s", amount(done));
        };

        // The total may be an estimate that the count exceeds.
        let of = of.max(done);
        let left = if per_second > 0.0 && done < of {
            format!("  {:#} left", HumanDuration(left))
        } else {
            String::new()
        };

        let percent = percent(done, of);
        let done = amount(done);
        let of = amount(of);
        format!("{done} ({percent} % of {of})  {rate}/s{left}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_say_how_much_how_fast_and_how_long() {
        let left = Duration::from_secs(2);
        for (unit, done, of, expected) in [
            (
                Unit::Items,
                500,
                Some(1_000),
                "500 (50 % of 1,000)  250/s  2s left",
            ),
            (Unit::Items, 500, None, "500  250/s"),
            (
                Unit::Bytes,
                1_536,
                Some(1_536),
                "1.5 KiB (100 % of 1.5 KiB)  250 B/s",
            ),
            (Unit::Bytes, 0, Some(0), "0 B (100 % of 0 B)  250 B/s"),
        ] {
            assert_eq!(unit.figures(done, of, 250.0, left), expected);
        }
    }
}
