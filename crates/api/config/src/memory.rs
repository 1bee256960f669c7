//! Detects the memory available to the process, and divides it among its consumers.

use std::path::Path;

use input::detect_memory;

use crate::declared_option::{DeclaredOption, Kind};
use crate::error::ConfigError;
use crate::raw_options::RawOptions;
use crate::sources::ReadFile;
use crate::table;

const MIB: u64 = 1 << 20;
/// Memory size below which a flood of requests can make the process run out of memory, because buffers cannot be
/// smaller than the largest request.
const SHARED_BYTES_MIN: u64 = 512 * MIB;

/// Number of equal parts into which the memory is divided. Each consumer's budget is a number of these parts.
const PARTS: u64 = 64;
const STATE_PARTS: u64 = 48;
const POOL_PARTS: u64 = 4;
const HISTORY_PARTS: u64 = 1;
const METRICS_PAGES_PARTS: u64 = 2;

/// Sum of the parts that all consumers may use. The sum exceeds [`PARTS`] because consumers do not peak at the same
/// time: the broker measures the process's memory use, and throttles accounts based on the memory that is actually
/// free.
const ALL_PARTS: u64 = STATE_PARTS // queues and messages, without their contents
    + POOL_PARTS // request bodies
    + POOL_PARTS // unread responses
    + POOL_PARTS // message contents in flight
    + POOL_PARTS // the cache of contents
    + POOL_PARTS // jobs
    + HISTORY_PARTS // the history of queues
    + 6 * METRICS_PAGES_PARTS; // three kinds of metrics pages, for operators and for others
const _: () = assert!(ALL_PARTS == 81, "a new consumer takes its parts from another");

/// Options whose defaults scale with memory, as `(option, divisor, minimum)`. Each default is capped at the memory
/// divided by `divisor`, but the cap is never below `minimum`.
static SCALED_OPTIONS: [(&DeclaredOption, u64, u64); 7] = [
    // The minimum lets the largest request or response fit into the half of a pool that one account may use.
    (&table::REQUEST_BYTES_IN_FLIGHT_MAX, PARTS / POOL_PARTS, 32 * MIB),
    (&table::BYTES_IN_FLIGHT_MAX, PARTS / POOL_PARTS, 32 * MIB),
    (&table::CACHE_BYTES, PARTS / POOL_PARTS, 0),
    // Jobs can use six times this limit. Unlike messages, jobs really occupy all the memory that is accounted to them.
    (&table::JOBS_MEMORY_BYTES, PARTS / POOL_PARTS, MIB),
    (&table::HISTORY_BYTES, PARTS / HISTORY_PARTS, 0),
    // A connection can hold tens of kilobytes that no other limit covers, plus memory in the kernel.
    (&table::CONNECTIONS_MAX, 512 << 10, 1_000),
    // Metrics, snapshots and admin queries each use memory for every queue.
    (&table::QUEUES_MAX, 32 << 10, 1),
];

/// Returns the memory budget for rendered metrics pages that clients have not read yet, for each kind of page. `memory`
/// is the server's memory in bytes.
pub fn metrics_pages_bytes(memory: u64) -> u64 {
    (memory / PARTS * METRICS_PAGES_PARTS).min(128 * MIB)
}

/// Returns the memory that the server may use, and lowers the defaults that scale with it. Returns `u64::MAX` if the
/// memory is neither configured nor detectable.
pub(crate) fn fit(raw: &mut RawOptions, read_file: ReadFile<'_>) -> Result<u64, ConfigError> {
    let given = raw.optional_number(&table::MEMORY_BYTES)?;
    let Some(memory) = given.or_else(|| detect_memory(&|path| read_file(Path::new(path)).ok())) else {
        return Ok(u64::MAX);
    };

    raw.replace_default(&table::MEMORY_BYTES, text(&table::MEMORY_BYTES, memory));
    raw.replace_default(
        &table::STATE_MEMORY_MAX,
        text(&table::STATE_MEMORY_MAX, (memory / PARTS * STATE_PARTS).max(MIB)),
    );

    for (option, divisor, min) in SCALED_OPTIONS {
        let most = (memory / divisor).max(min);
        if most < raw.number(option)? {
            raw.replace_default(option, text(option, most));
        }
    }

    Ok(memory)
}

/// Returns a warning if the memory is too small to protect accounts from each other.
pub(crate) fn warning(memory: u64) -> Option<String> {
    (memory < SHARED_BYTES_MIN).then(|| {
        format!(
            "the server has only {} MiB of memory (server.memory_bytes), so a flood of requests can fill it and get every account \
             throttled: give it at least {} MiB unless you trust all clients that can reach it",
            memory / MIB,
            SHARED_BYTES_MIN / MIB
        )
    })
}

fn text(option: &DeclaredOption, number: u64) -> String {
    if matches!(option.kind, Kind::Bytes(_)) {
        format!("{}MiB", number / MIB)
    } else {
        number.to_string()
    }
}
