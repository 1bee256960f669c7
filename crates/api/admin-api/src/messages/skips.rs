//! The reasons for which a move or a delete skips a message.

use admin_model::messages::SkipReason;
use queue_core::{DisposalRefusal, QueueError};

/// Returns the reason that the state machine's error for one listed message stands for.
pub(super) fn skip_reason(error: &QueueError) -> SkipReason {
    let QueueError::Skipped(refusal) = error else {
        return SkipReason::Gone;
    };

    match refusal {
        DisposalRefusal::Gone => SkipReason::Gone,
        DisposalRefusal::InFlight => SkipReason::InFlight,
        DisposalRefusal::NoOrigin => SkipReason::NoSource,
        DisposalRefusal::NoDestination => SkipReason::NoDestination,
    }
}

/// Returns the next step for a message that was skipped because it is in flight.
pub(super) const fn in_flight_hint(takes_in_flight: bool) -> &'static str {
    if takes_in_flight {
        "the message carries a job, so cancel or discard the job instead"
    } else {
        "to take a message from its consumer, repeat the request with in_flight set to true"
    }
}
