//! Times as people write them.

use jiff::Timestamp;
use jiff::civil::DateTime;

pub(crate) use input::seconds;

/// Reads a date and a time of day. The offset from UTC is required: the zone of this machine need not be the one that is meant.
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
