//! Tracks the running client call: whether the call has written, and whether its authorization may be outdated.
//!
//! The node that receives a call authorizes it with the keys and policies that the node has applied, and a follower can
//! lag. The call is therefore *fenced*: its requests carry the follower's last applied entry, and the leader rejects
//! them if rights have changed since that entry. The follower then applies the change and repeats the call, starting
//! with the signature check. One repeat is enough, because the follower now has every change made before the call
//! arrived.
//!
//! A denied call sends no request, so the follower checks with the leader before a denial becomes final.

mod dry_run;
mod job_position;

use std::cell::Cell;

use types::{LogIndex, PartitionId};

pub use self::dry_run::dry_run;
pub(super) use self::dry_run::{is_dry_run, stop_before};
pub(super) use self::job_position::attach_position;
pub use self::job_position::{job_position, with_job_position};
use crate::partition::PartitionHandle;
use crate::protocol::{BrokerError, Reply, Request};

tokio::task_local! {
    /// The state of the running call. This is a task-local and not a field of the broker handle, because one call
    /// reaches the broker through several handles.
    static CALL: Call;
}

/// The state of one call. Every waiting connection has one, so `Option<Call>` is kept to one machine word.
struct Call {
    /// Permission-change counter of this node (low 32 bits), as read when the call began.
    rights_seen: u32,
    is_fenced: bool,
    permission: Cell<Permission>,
    has_written: Cell<bool>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Permission {
    Unconfirmed,
    Confirmed,
    Outdated,
}

/// Runs a call with tracking enabled, so that the call can use [`has_written`] and [`must_repeat`]. Only requests on
/// the call's own task are tracked.
///
/// Get `fence` from [`Broker::fence`](crate::Broker::fence) before the caller is verified.
pub fn track_call<F: Future>(fence: Option<u64>, call: F) -> impl Future<Output = F::Output> {
    let tracked = Call {
        rights_seen: fence.unwrap_or(0) as u32,
        is_fenced: fence.is_some(),
        permission: Cell::new(Permission::Unconfirmed),
        has_written: Cell::new(false),
    };
    CALL.scope(tracked, call)
}

/// Returns whether an account's partition has executed a write for the running call. Always false on a single node with
/// one partition, which never relays a call to another node and so does not track writes.
pub fn has_written() -> bool {
    CALL.try_with(|call| call.has_written.get()).unwrap_or(false)
}

/// Returns whether the running call was stopped before any write because its authorization was outdated. Such a call
/// must be verified again and repeated without a fence.
pub fn must_repeat() -> bool {
    let ask = |call: &Call| call.permission.replace(Permission::Confirmed) == Permission::Outdated;
    CALL.try_with(ask).unwrap_or(false) && !has_written()
}

/// Records that the running call has written, if `request` is a write that the state machine did not reject.
pub(super) fn note(request: &Request, reply: &Reply) {
    if matches!(request, Request::Write(_)) && !matches!(reply, Reply::Refused(_)) {
        CALL.try_with(|call| call.has_written.set(true))
            .unwrap_or_default();
    }
}

/// Returns the fence to send with a request: this node's last applied entry, on which the call's authorization is
/// based. Returns `None` if no fence is needed. Fails if the authorization is known to be outdated.
pub(super) fn fence(partition: &PartitionHandle) -> Result<Option<LogIndex>, BrokerError> {
    let fence = |call: &Call| match call.permission.get() {
        Permission::Outdated => Err(BrokerError::NoLeader),
        Permission::Unconfirmed if call.is_fenced && partition.id() == PartitionId::FIRST => {
            // Read the applied entry before the change counter. A rights change is counted before its entry is marked
            // as applied, so this order misses no change.
            let applied = partition.rights().last_applied();
            if partition.resources().right_changes.seen() as u32 == call.rights_seen {
                Ok(Some(applied))
            } else {
                Err(outdate())
            }
        }
        Permission::Unconfirmed | Permission::Confirmed => Ok(None),
    };
    CALL.try_with(fence).unwrap_or(Ok(None))
}

/// Returns the permission-change counter (low bits), as read when the running call began. Returns `None` if the call's
/// authorization is already confirmed or outdated.
pub(super) fn unconfirmed_since() -> Option<u32> {
    let since = |call: &Call| (call.permission.get() == Permission::Unconfirmed).then_some(call.rights_seen);
    CALL.try_with(since).ok()?
}

/// Marks the running call's authorization as confirmed, meaning that the rights used were still current after the call
/// arrived. The call's further requests then skip the leader's check for changed rights (the fence).
pub(super) fn confirm() {
    let confirm = |call: &Call| {
        if call.permission.get() == Permission::Unconfirmed {
            call.permission.set(Permission::Confirmed);
        }
    };
    CALL.try_with(confirm).unwrap_or_default();
}

/// Marks the running call as outdated, so that its further requests fail, and returns the error for those requests.
/// Call this once this node has applied the newer rights.
pub(super) fn outdate() -> BrokerError {
    CALL.try_with(|call| call.permission.set(Permission::Outdated))
        .unwrap_or_default();
    BrokerError::NoLeader
}
