//! Parses and formats durations and timestamps.

use jiff::Timestamp;
use jiff::civil::DateTime;

pub(crate) use admin_model::english::duration;
pub(crate) use input::seconds;

const UNITS: [(u64, char); 4] = [(86_400, 'd'), (3_600, 'h'), (60, 'm'), (1, 's')];

/// Formats a duration without rounding, in the form that options accept: `1m30s`.
pub(crate) fn exact(seconds: u64) -> String {
    in_units(seconds, UNITS.len())
}

/// Formats an age in its two largest units: `3d23h`.
pub(crate) fn age(seconds: u64) -> String {
    in_units(seconds, 2)
}

fn in_units(seconds: u64, units_max: usize) -> String {
    if seconds == 0 {
        return "0s".to_owned();
    }

    let mut text = String::new();
    let mut rest = seconds;
    let units = UNITS.into_iter().skip_while(|(size, _)| *size > seconds);
    for (size, unit) in units.take(units_max) {
        if rest >= size {
            text += &format!("{}{unit}", rest / size);
        }
        rest %= size;
    }
    text
}

/// Parses a date and time. The offset from UTC is required, because this machine's time zone may not be the intended
/// one.
pub(crate) fn moment(text: &str) -> Result<Timestamp, String> {
    let text = text
        .trim()
        .replace(" UTC", "Z")
        .replace(" +", "+")
        .replace(" -", "-");
    text.parse().map_err(|_| match text.parse::<DateTime>() {
        Ok(local) => format!("has no time zone: write {local}Z for UTC, or give its offset, as in {local}+01:00"),
        Err(_) => "must be a date and a time with its offset, such as 2030-01-02T08:00:00Z or 2030-01-02T08:00:00+01:00".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_is_exact_and_an_age_has_two_units() {
        for (time, setting, elapsed) in [
            (0, "0s", "0s"),
            (90, "1m30s", "1m30s"),
            (3_601, "1h1s", "1h"),
            (345_000, "3d23h50m", "3d23h"),
            (345_600, "4d", "4d"),
        ] {
            assert_eq!([exact(time), age(time)], [setting, elapsed]);
            assert_eq!(seconds(setting), Ok(time));
        }
    }
}
