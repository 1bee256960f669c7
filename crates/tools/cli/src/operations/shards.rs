//! The table of shards in `holdfast redis status`.

use admin_model::deployment::redis::{RedisShard, RedisStatus};

use crate::display::output::or_dash;
use crate::display::quantity::size;
use crate::display::table::Table;

/// Maximum number of partitions listed for one shard.
const PARTITIONS_SHOWN: usize = 8;

/// Formats the advice for the shards, followed by a blank line and the table of shards.
pub(crate) fn lines(status: &RedisStatus) -> String {
    let rows: Vec<_> = status.shards.iter().map(row).collect();

    let advice = status.advice.iter();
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

fn row(shard: &RedisShard) -> [String; 7] {
    let mut partitions: Vec<_> = shard.partitions.iter().map(u32::to_string).collect();
    if partitions.len() > PARTITIONS_SHOWN {
        let more = partitions.split_off(PARTITIONS_SHOWN).len();
        partitions.push(format!("and {more} more"));
    }
    [
        or_dash(shard.address.as_ref()),
        if shard.up { "up" } else { "down" }.to_owned(),
        shard.appendfsync.clone(),
        or_dash(shard.replicas),
        shard.waits_for.to_string(),
        or_dash(shard.free_bytes.map(size)),
        partitions.join(" "),
    ]
}
