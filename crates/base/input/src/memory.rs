//! The memory of the process, and the part of it that parsing one file may take.
//!
//! A size limit does not bound that memory: a parsed value can be a hundred times larger than its text, and a failed
//! allocation aborts the process. So a reader estimates the memory first, and calls [`check_memory`].

use std::fs;
use std::sync::LazyLock;

use thiserror::Error;

/// Estimate up to which a file is parsed without detecting the memory of the process.
const UNCHECKED_BYTES_MAX: u64 = 16 << 20;
/// Memory that the process is assumed to have on a system that does not report it.
const ASSUMED_MEMORY_BYTES: u64 = 8 << 30;

/// Memory that parsing one file may take. The other half is for the program and for the use of the parsed values.
static PARSING_BYTES_MAX: LazyLock<u64> = LazyLock::new(|| {
    let read = |path: &str| fs::read_to_string(path).ok();
    let physical = detect_memory(&read).unwrap_or(ASSUMED_MEMORY_BYTES);
    let allocatable = read("/proc/self/limits").and_then(|limits| allocation_limit(&limits));
    physical.min(allocatable.unwrap_or(u64::MAX)) / 2
});

/// Error for a text that would take too much memory to parse. The message does not name the file; callers prepend the
/// name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error(
    "parsing it could take more than {mebibytes_max} MiB, which is half of the memory that this process may use"
)]
pub struct TooCostly {
    mebibytes_max: u64,
}

/// Checks that the process can spare the estimated memory for parsing a file. The check is cheap, so a reader repeats it
/// as its estimate grows.
pub fn check_memory(estimated_bytes: u64) -> Result<(), TooCostly> {
    if estimated_bytes <= UNCHECKED_BYTES_MAX || estimated_bytes <= *PARSING_BYTES_MAX {
        return Ok(());
    }
    Err(TooCostly {
        mebibytes_max: *PARSING_BYTES_MAX >> 20,
    })
}

/// Returns the machine's total memory, or the cgroup limit of the container or service if that is lower. Works only on
/// Linux. `read` returns the text of a file.
pub fn detect_memory(read: &dyn Fn(&str) -> Option<String>) -> Option<u64> {
    let kibibytes = |line: &str| -> Option<u64> {
        let rest = line.strip_prefix("MemTotal:")?;
        rest.split_whitespace().next()?.parse().ok()
    };

    let machine = read("/proc/meminfo").and_then(|text| text.lines().find_map(kibibytes));

    let groups = read("/proc/self/cgroup").unwrap_or_default();
    let limits = groups.lines().flat_map(limit_files);
    let limits = limits.filter_map(|file| read(&file)?.trim().parse().ok());
    limits.chain(machine.map(|kibibytes| kibibytes << 10)).min()
}

/// Returns the paths of the memory limit files of a cgroup (v1 or v2) and its ancestors, given a line of
/// `/proc/self/cgroup`. `memory.high` counts as a limit, because the kernel throttles a process that exceeds it.
fn limit_files(line: &str) -> Vec<String> {
    let (root, names, path): (_, &[&str], _) = match line.split_once(":/") {
        Some(("0:", path)) => ("/sys/fs/cgroup", &["memory.max", "memory.high"], path),
        Some((kind, path)) if kind.ends_with(":memory") => {
            ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes"], path)
        }
        Some(_) | None => return Vec::new(),
    };

    let around = std::iter::successors(Some(path), |path| path.rsplit_once('/').map(|(outer, _)| outer));
    let mut files = Vec::new();
    for group in around.chain([""]) {
        files.extend(names.iter().map(|name| format!("{root}/{group}/{name}")));
    }
    files
}

/// Returns the lower of the limits that `ulimit -v` and `ulimit -d` set, given the text of `/proc/self/limits`.
fn allocation_limit(limits: &str) -> Option<u64> {
    let soft_limit = |line: &str| -> Option<u64> {
        let rest = line
            .strip_prefix("Max address space")
            .or_else(|| line.strip_prefix("Max data size"))?;
        rest.split_whitespace().next()?.parse().ok()
    };
    limits.lines().filter_map(soft_limit).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_soft_limit_of_the_shell_counts() {
        let unlimited = "Max data size  unlimited  unlimited  bytes\nMax stack size  8  unlimited  bytes\n";
        let limited = format!("{unlimited}Max address space  500  900  bytes\n");

        assert_eq!(allocation_limit(unlimited), None);
        assert_eq!(allocation_limit(&limited), Some(500));
    }

    #[test]
    fn the_smallest_limit_counts() {
        let memory_in = |groups: &str| {
            detect_memory(&|path| {
                let text = match path {
                    "/proc/meminfo" => "MemTotal:         100 kB\nMemFree:    1 kB\n",
                    "/proc/self/cgroup" => groups,
                    "/sys/fs/cgroup/system.slice/holdfast.service/memory.max" => "max\n",
                    "/sys/fs/cgroup/system.slice/memory.max" => "4000\n",
                    "/sys/fs/cgroup//memory.max" => "9000\n",
                    "/sys/fs/cgroup/memory/docker/memory.limit_in_bytes" => "7000\n",
                    _ => return None,
                };
                Some(text.to_owned())
            })
        };
        assert_eq!(memory_in("0::/system.slice/holdfast.service\n"), Some(4_000));
        assert_eq!(memory_in("1:cpu:/docker\n0::/\n"), Some(9_000));
        assert_eq!(memory_in("4:memory:/docker/x\n0::/\n"), Some(7_000));
        assert_eq!(memory_in(""), Some(102_400));
        assert_eq!(detect_memory(&|_| None), None);
    }

    #[test]
    fn the_lower_of_the_throttling_limit_and_the_hard_limit_counts() {
        let memory_with = |high: &str, max: &str| {
            detect_memory(&|path| {
                let text = match path {
                    "/proc/meminfo" => "MemTotal:         100 kB\n",
                    "/proc/self/cgroup" => "0::/system.slice/holdfast.service\n",
                    "/sys/fs/cgroup/system.slice/holdfast.service/memory.high" => high,
                    "/sys/fs/cgroup/system.slice/holdfast.service/memory.max" => max,
                    _ => return None,
                };
                Some(text.to_owned())
            })
        };

        assert_eq!(memory_with("5000\n", "max\n"), Some(5_000));
        assert_eq!(memory_with("5000\n", "8000\n"), Some(5_000));
        assert_eq!(memory_with("8000\n", "5000\n"), Some(5_000));
        assert_eq!(memory_with("max\n", "max\n"), Some(102_400));
    }
}
