//! Lenient reading of the responses of servers that users run, such as webhooks.

use std::time::{Duration, SystemTime};

use http::header::{DATE, RETRY_AFTER};
use http::{HeaderMap, HeaderName, StatusCode};
use hyper::client::conn::http1;
use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;

/// Maximum number of headers in a response.
const HEADERS_MAX: usize = 1_000;
/// The names of time zones whose offset is defined. The parser would take any other name, such as `CET`, for UTC.
const ZONES: [&str; 12] = [
    "GMT", "UTC", "UT", "Z", "EST", "EDT", "CST", "CDT", "MST", "MDT", "PST", "PDT",
];

/// Returns the settings of an HTTP/1.1 connection that accepts malformed headers in responses. Rejecting such a
/// response would repeat a request that the server has already carried out.
pub fn lenient_http1() -> http1::Builder {
    let mut builder = http1::Builder::new();
    builder
        .allow_obsolete_multiline_headers_in_responses(true)
        .allow_spaces_after_header_name_in_responses(true)
        .ignore_invalid_headers_in_responses(true)
        .max_headers(HEADERS_MAX);
    builder
}

/// Formats the status of a failed request for an error message.
pub fn describe_status(status: StatusCode) -> String {
    if status.is_redirection() {
        format!("{status} (redirects are not followed, so use the final URL)")
    } else {
        status.to_string()
    }
}

/// Returns the pause that `Retry-After` requests, in whole seconds and at most `max`. The header holds a number of
/// seconds or a date.
pub fn retry_after(headers: &HeaderMap, now: SystemTime, max: Duration) -> Option<Duration> {
    let text = |name: HeaderName| Some(headers.get(name)?.to_str().ok()?.trim());
    let value = text(RETRY_AFTER)?;

    // The standard allows only whole seconds, but some servers send fractions.
    let seconds = match value.parse::<f64>() {
        Ok(seconds) => seconds,
        Err(_) => {
            // Compare with the server's own date if it sent one, because its clock may differ from ours.
            let now = text(DATE).and_then(parse_date).unwrap_or(now);
            let pause = parse_date(value)?.duration_since(now).unwrap_or_default();
            pause.as_secs_f64()
        }
    };
    Duration::try_from_secs_f64(seconds.ceil().clamp(0.0, max.as_secs_f64())).ok()
}

/// Parses a date in one of the three forms of HTTP, or in the form of RFC 5322 or RFC 3339.
fn parse_date(text: &str) -> Option<SystemTime> {
    if let Ok(date) = httpdate::parse_http_date(&text.replace("UTC", "GMT")) {
        return Some(date);
    }

    let zone = text.rsplit(' ').next()?.to_ascii_uppercase();
    if zone.bytes().all(|byte| byte.is_ascii_alphabetic()) && !ZONES.contains(&zone.as_str()) {
        return None;
    }

    let parser = DateTimeParser::new().relaxed_weekday(true);
    let date = parser.parse_timestamp(text).ok();
    let date = date.or_else(|| text.parse::<Timestamp>().ok())?;
    SystemTime::try_from(date).ok()
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date_in_any_common_form_and_has_a_limit() {
        let now = httpdate::parse_http_date("Sun, 06 Nov 1994 08:49:37 GMT").unwrap();
        let max = Duration::from_secs(900);

        for (text, seconds) in [
            ("7", Some(7)),
            ("1.5", Some(2)),
            ("18446744073709551616", Some(900)),
            ("Sun, 06 Nov 1994 08:50:37 GMT", Some(60)),
            ("Sun, 06 Nov 1994 08:50:37 UTC", Some(60)),
            ("Sunday, 06-Nov-94 08:50:37 UTC", Some(60)),
            ("Sun Nov  6 08:50:37 1994", Some(60)),
            ("Sun, 6 Nov 1994 09:50:37 +0100", Some(60)),
            ("06 Nov 1994 03:50:37 EST", Some(60)),
            ("1994-11-06T08:50:37Z", Some(60)),
            ("Sun, 06 Nov 1994 08:00:00 GMT", Some(0)),
            ("Sun, 06 Nov 1994 09:50:37 CET", None),
            ("soon", None),
            ("", None),
        ] {
            let headers = HeaderMap::from_iter([(RETRY_AFTER, HeaderValue::from_static(text))]);
            let expected = seconds.map(Duration::from_secs);
            assert_eq!(retry_after(&headers, now, max), expected, "{text}");
        }
    }
}
