//! The delay of a retry or a snooze, which often comes straight from the response of another service.

use std::time::Duration;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::fmt::rfc2822::DateTimeParser;
use jiff::tz::Offset;
use job_core::limits::WAIT_SECONDS_MAX;

/// The formats of an HTTP date that are obsolete, but that a recipient must accept: RFC 850 and `asctime`.
const OBSOLETE_DATE_FORMATS: [&str; 2] = ["%A, %d-%b-%y %H:%M:%S GMT", "%a %b %e %H:%M:%S %Y"];

/// The delay of a [retry](crate::JobError::retry_after) or a [snooze](crate::JobError::snooze).
///
/// A `Duration` converts into a delay. It is rounded up to whole seconds, and cut to 7 days.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Delay {
    pub(crate) seconds: Option<u32>,
}

impl Delay {
    /// No particular delay. A retry follows the job's backoff, and a snooze takes the first delay of that backoff.
    pub const BACKOFF: Self = Self { seconds: None };

    /// Reads the value of a `Retry-After` header: a number of seconds, or an HTTP date. A date in the past is no wait.
    /// Returns [`Self::BACKOFF`] if the header is missing, negative or unreadable.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use holdfast_worker::Delay;
    /// assert_eq!(Delay::from_header(Some("120")), Duration::from_secs(120).into());
    /// assert_eq!(Delay::from_header(Some("soon")), Delay::BACKOFF);
    /// ```
    pub fn from_header(value: Option<impl AsRef<[u8]>>) -> Self {
        let text = value
            .as_ref()
            .and_then(|value| str::from_utf8(value.as_ref()).ok());
        let seconds = text.and_then(|text| read_seconds(text.trim(), Timestamp::now()));
        seconds.map_or(Self::BACKOFF, Self::from_seconds)
    }

    fn from_seconds(seconds: f64) -> Self {
        let seconds = seconds.ceil().clamp(0.0, WAIT_SECONDS_MAX.into());
        Self {
            seconds: Some(seconds as u32),
        }
    }
}

impl From<Duration> for Delay {
    fn from(duration: Duration) -> Self {
        Self::from_seconds(duration.as_secs_f64())
    }
}

impl From<Option<Duration>> for Delay {
    fn from(duration: Option<Duration>) -> Self {
        duration.map_or(Self::BACKOFF, Self::from)
    }
}

/// Returns the seconds that a header asks for, which are negative for a date in the past.
fn read_seconds(text: &str, now: Timestamp) -> Option<f64> {
    // The parser of floats also accepts a minus sign, `inf` and `NaN`.
    if text
        .trim_start_matches(['+', '.'])
        .starts_with(|first: char| first.is_ascii_digit())
        && let Ok(seconds) = text.parse()
    {
        return Some(seconds);
    }

    let obsolete = |format: &&str| {
        Offset::UTC
            .to_timestamp(DateTime::strptime(*format, text).ok()?)
            .ok()
    };
    let date = DateTimeParser::new()
        .relaxed_weekday(true)
        .parse_timestamp(text)
        .ok();
    let date = date.or_else(|| OBSOLETE_DATE_FORMATS.iter().find_map(obsolete))?;
    Some(date.duration_since(now).as_secs_f64())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_is_used_if_it_can_be_read() {
        for (text, seconds) in [
            ("3", 3),
            (" 3 ", 3),
            ("0", 0),
            ("0.2", 1),
            ("99999999999999999999", WAIT_SECONDS_MAX),
            ("Sun, 06 Nov 1994 08:49:37 GMT", 0),
            ("Fri, 31 Dec 2100 23:59:59 GMT", WAIT_SECONDS_MAX),
        ] {
            assert_eq!(Delay::from_header(Some(text)).seconds, Some(seconds), "{text}");
        }
    }

    #[test]
    fn the_backoff_applies_if_a_header_cannot_be_read() {
        for text in ["", " ", "soon", "-5", "NaN", "inf", "3 s", "3, 4"] {
            assert_eq!(Delay::from_header(Some(text)), Delay::BACKOFF, "{text}");
        }
        assert_eq!(Delay::from_header(Some([0xff_u8])), Delay::BACKOFF);
        assert_eq!(Delay::from_header(None::<&str>), Delay::BACKOFF);
    }

    #[test]
    fn every_format_of_an_http_date_is_read() {
        let now = "1994-11-06T08:49:00Z".parse().unwrap();
        for text in [
            "Sun, 06 Nov 1994 08:49:37 GMT",
            "Sunday, 06-Nov-94 08:49:37 GMT",
            "Sun Nov  6 08:49:37 1994",
        ] {
            assert_eq!(read_seconds(text, now), Some(37.0), "{text}");
        }
    }

    #[test]
    fn a_duration_is_rounded_up_and_cut() {
        assert_eq!(Delay::from(Duration::from_millis(1)).seconds, Some(1));
        assert_eq!(Delay::from(Duration::MAX).seconds, Some(WAIT_SECONDS_MAX));
    }
}
