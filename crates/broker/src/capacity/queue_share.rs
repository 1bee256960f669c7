//! How many queues and topics one account may have, for a caller that checks a configuration without a running broker.

use crate::protocol::share;

/// Whether an account with `own` queues and topics may create another while all accounts together have `all`.
pub const fn has_room_for_queue(queues_max: u64, all: u64, own: u64) -> bool {
    share::check(queues_max, all, own, 1).is_ok()
}
