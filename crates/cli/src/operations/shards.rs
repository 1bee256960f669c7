//! The table of shards in `holdfast redis status`.

use serde_json::Value;

use crate::connection::operator::{items, text};
use crate::display::quantity::size;
use crate::display::table::Table;

/// A longer list of partitions is cut off.
const PARTITIONS_SHOWN: usize = 8;

/// Returns the advice for the shards, and their table after an empty line; nothing from an older server.
pub(crate) fn lines(status: &Value) -> String {
    let rows = Vec::from_iter(items(status, "shards").map(row));
    if rows.is_empty() {
        return String::new();
    }
    let advice = items(status, "advice").filter_map(Value::as_str);
    let advice: String = advice.map(|advice| format!("advice   {advice}\n")).collect();
    let heads = [
        "SHARD",
        "STATE",
        "APPENDFSYNC",
        "REPLICAS",
        "WAITS FOR",
        "FREE",
        "PARTITIONS",
    ];
    format!(
        "{advice}\n{}",
        Table::new(heads, &rows).optional(&["WAITS FOR"]).text()
    )
}

fn row(shard: &Value) -> [String; 7] {
    let mut partitions = Vec::from_iter(items(shard, "partitions").map(Value::to_string));
    if partitions.len() > PARTITIONS_SHOWN {
        let more = partitions.split_off(PARTITIONS_SHOWN).len();
        partitions.push(format!("and {more} more"));
    }
    [
        text(shard, "address"),
        if shard["up"] == true { "up" } else { "down" }.to_owned(),
        text(shard, "appendfsync"),
        text(shard, "replicas"),
        text(shard, "waits_for"),
        shard["free_bytes"].as_u64().map_or_else(|| "-".to_owned(), size),
        partitions.join(" "),
    ]
}
