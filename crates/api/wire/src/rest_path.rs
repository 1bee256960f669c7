//! Recognition of the paths of plain HTTP calls, which may follow a prefix added by a proxy.

/// The area of the REST API that a path belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Family {
    /// Background jobs.
    Jobs,
    /// Topics and consumer groups.
    Topics,
}

/// Returns the REST API area that `path` belongs to, and the path without any proxy prefix. Returns `None` if `path` is
/// not a REST path, as for a queue URL.
pub fn rest_path(path: &str) -> Option<(Family, &str)> {
    if path == "/" {
        return None;
    }

    for (at, _) in path.match_indices('/') {
        let own = &path[at..];
        match own[1..].split_once('/').unwrap_or((&own[1..], "")) {
            ("openapi.json" | "requeue", "") => {}
            ("claims", "") if !is_queue_address(path) => return Some((Family::Jobs, own)),
            (_, "") => return None,
            // Exclude this path, because clients request it to tell the control port from the data port.
            ("api", "v1/openapi.json") => return None,
            ("jobs" | "claims" | "quarantine" | "schedules", _) => return Some((Family::Jobs, own)),
            ("limits" | "reports", queue) if !queue.contains('/') => return Some((Family::Jobs, own)),
            ("limits", rest) if matches!(rest.split_once('/'), Some((_, "groups"))) => {
                return Some((Family::Jobs, own));
            }
            // These paths end in two names, and the first may be `queue`, so return before they can be mistaken for a
            // `queue/NAME` address.
            ("ack" | "nack" | "extend", _) => return Some((Family::Topics, own)),
            ("api", rest) if is_about_archive(rest) => return Some((Family::Topics, own)),
            ("publish" | "consume" | "stream" | "webhook", _) => {}
            ("api", rest) if matches!(rest.split('/').next(), Some("topics" | "groups" | "queues")) => {}
            _ => continue,
        }
        return (!is_queue_address(path)).then_some((Family::Topics, own));
    }
    None
}

/// Returns whether a path below `/api/` is `topics/TOPIC/archive` or `topics/TOPIC/replays`.
fn is_about_archive(path: &str) -> bool {
    path.starts_with("topics/") && (path.ends_with("/archive") || path.ends_with("/replays"))
}

/// Returns whether a path ends in `ACCOUNT/NAME` or `queue/NAME`.
fn is_queue_address(path: &str) -> bool {
    let owner = path.trim_end_matches('/').rsplit('/').nth(1).unwrap_or_default();
    owner == "queue" || (owner.len() == 12 && owner.bytes().all(|byte| byte.is_ascii_digit()))
}
