//! Formats numbers, sizes, durations and lists for English text. Findings and the command line share these formats.

use std::fmt;

/// Formats an integer with commas between thousands.
pub fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (i, digit) in digits.chars().enumerate() {
        if i > 0 && (digits.len() - i).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats a byte count with a binary unit, such as `1.5 MiB`.
pub fn size(bytes: u64) -> String {
    const UNITS: [&str; 5] = ["B", "KiB", "MiB", "GiB", "TiB"];
    let mut whole = bytes;
    let mut tenths = 0;
    let mut unit = 0;

    while whole >= 1024 && unit + 1 < UNITS.len() {
        (whole, tenths) = (whole / 1024, whole % 1024 * 10 / 1024);
        unit += 1;
    }

    match unit {
        0 => format!("{bytes} B"),
        _ => format!("{whole}.{tenths} {}", UNITS[unit]),
    }
}

/// Formats a duration for use in a sentence, such as `1 h 45 min`.
pub fn duration(seconds: u64) -> String {
    let minutes = seconds / 60;
    let hours = seconds / 3_600;
    match seconds {
        0..60 => format!("{seconds} s"),
        60..3_600 => format!("{minutes} min"),
        3_600..172_800 if !minutes.is_multiple_of(60) => format!("{hours} h {} min", minutes % 60),
        3_600..172_800 => format!("{hours} h"),
        _ if !hours.is_multiple_of(24) => format!("{} days {} h", hours / 24, hours % 24),
        _ => format!("{} days", hours / 24),
    }
}

/// Formats a count with a noun, which is passed in the singular: `1 queue`, `2 queues`.
pub fn counted(count: impl fmt::Display, one: &str) -> String {
    match &*count.to_string() {
        "1" => format!("1 {one}"),
        several => format!("{several} {one}s"),
    }
}

/// Lists the distinct `names` in order, and counts the rest of `total` items: `a, b and 3 more`.
pub fn name_list(names: &[String], total: u64) -> String {
    let mut distinct = names.to_vec();
    distinct.sort_unstable();
    distinct.dedup();

    let listed = distinct.join(", ");
    match total.saturating_sub(names.len() as u64) {
        0 => listed,
        more => format!("{listed} and {more} more"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_a_unit_that_fits() {
        for (bytes, text) in [
            (0, "0 B"),
            (1_023, "1023 B"),
            (1_536, "1.5 KiB"),
            (1 << 30, "1.0 GiB"),
            (u64::MAX, "16777215.9 TiB"),
        ] {
            assert_eq!(size(bytes), text);
        }
    }

    #[test]
    fn numbers_are_written_for_people() {
        for (number, expected) in [(0, "0"), (999, "999"), (1_000, "1,000"), (1_234_567, "1,234,567")] {
            assert_eq!(grouped(number), expected);
        }
    }
}
