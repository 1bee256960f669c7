//! Parses and formats numbers with units.

pub(crate) use admin_model::english::{grouped, size};
pub(crate) use input::size as bytes;

const DAY: f64 = 86_400.0;

/// Parses a positive duration of at most a day, and returns it in seconds.
pub(crate) fn seconds(text: &str) -> Result<f64, String> {
    let seconds = input::duration(text)?.as_secs_f64();
    if seconds > 0.0 && seconds <= DAY {
        return Ok(seconds);
    }
    Err("must be more than 0 and at most 86400 seconds (a day)".to_owned())
}

/// Formats a rate as an integer, or with one decimal if it is below 100.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "rates are small and not negative"
)]
pub(crate) fn rate(per_second: f64) -> String {
    if per_second < 100.0 {
        format!("{per_second:.1}")
    } else {
        grouped(per_second.round() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_positive_and_at_most_a_day() {
        for (text, expected) in [
            ("10", Some(10.0)),
            ("0.5", Some(0.5)),
            ("30s", Some(30.0)),
            ("0", None),
            ("-1", None),
            ("NaN", None),
            ("inf", None),
            ("1m", Some(60.0)),
            ("90000", None),
            ("", None),
        ] {
            assert_eq!(seconds(text).ok(), expected, "{text:?}");
        }
    }

    #[test]
    fn a_small_rate_has_a_decimal_and_a_large_one_has_commas() {
        assert_eq!(
            (rate(0.25), rate(12_345.6)),
            ("0.2".to_owned(), "12,346".to_owned())
        );
    }
}
