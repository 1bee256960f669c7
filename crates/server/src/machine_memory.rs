//! How much memory there is for this process, and the limits that follow from it.

use broker::HeldLimits;

/// Returns what the machine has, or the container or service if that may take less. Without bound if nobody knows.
#[cfg(target_os = "linux")]
pub(crate) fn bytes() -> u64 {
    let info = rustix::system::sysinfo();
    let machine = info.totalram.saturating_mul(info.mem_unit.into());
    let own = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let limit = |group: &str| std::fs::read_to_string(format!("/sys/fs/cgroup/{group}/memory.max")).ok();
    machine.min(smallest_limit(&own, limit))
}

/// Other systems do not say.
#[cfg(not(target_os = "linux"))]
pub(crate) const fn bytes() -> u64 {
    u64::MAX
}

/// Returns what all accounts may hold. Limits that are not set follow the memory.
pub(crate) fn held_limits(options: &config::BrokerOptions, memory_bytes: u64) -> HeldLimits {
    HeldLimits {
        queues_max: options.queues_max.unwrap_or(queues_max(memory_bytes)),
        ids_max: options.deduplication_ids_max,
        memory_max: options.state_memory_max.unwrap_or(memory_bytes / 4 * 3),
        jobs_memory_max: options.jobs_memory_bytes.unwrap_or(jobs_memory_max(memory_bytes)),
    }
}

/// Metrics, snapshots and operators' reads each take memory for every queue.
fn queues_max(memory_bytes: u64) -> u64 {
    (memory_bytes / (32 << 10)).min(100_000)
}

/// Jobs can take six times as much, and unlike messages they take all that they count as.
fn jobs_memory_max(memory_bytes: u64) -> u64 {
    (memory_bytes / 16).min(512 << 20)
}

/// Returns the smallest limit of a control group and of those around it.
#[cfg(target_os = "linux")]
fn smallest_limit(own: &str, limit: impl Fn(&str) -> Option<String>) -> u64 {
    let path = own.lines().find_map(|line| line.strip_prefix("0::/"));
    let around = std::iter::successors(path, |path| path.rsplit_once('/').map(|(outer, _)| outer));
    let limits = around.chain([""]).filter_map(limit);
    let limits = limits.filter_map(|text| text.trim().parse().ok());
    limits.min().unwrap_or(u64::MAX)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn the_smallest_limit_counts() {
        let limit = |group: &str| {
            let text = match group {
                "system.slice/holdfast.service" => "max\n",
                "system.slice" => "4000\n",
                "" => "9000\n",
                _ => return None,
            };
            Some(text.to_owned())
        };
        assert_eq!(
            smallest_limit("0::/system.slice/holdfast.service\n", limit),
            4_000
        );
        assert_eq!(smallest_limit("1:memory:/x\n0::/\n", limit), 9_000);
        assert_eq!(smallest_limit("", |_| None), u64::MAX);
        assert!(bytes() > 1 << 20);
    }

    #[test]
    fn limits_follow_a_small_memory() {
        assert_eq!([512 << 20, 64 << 30].map(queues_max), [16_384, 100_000]);
        assert_eq!([512 << 20, 64 << 30].map(jobs_memory_max), [32 << 20, 512 << 20]);
        let row = "| 100,000, and at most one for each 32 KiB of memory | `broker.queues_max` |";
        assert!(include_str!("../../../docs/operations/tenants.md").contains(row));
    }
}
