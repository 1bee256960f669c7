//! The codes and explanations for the result of delivering a message to a subscription.

use admin_model::topics::{DeliveryCause, DeliveryFailure, DeliveryTotals, DeliveryVerdict, MatchResult};
use queue_core::{DeliveryResult, LossCause, Obstacle};
use topics::{Cause, Mismatch};

const WEBHOOK_FAILED: (&str, &str) = ("webhook_failed", "the webhook failed its last retry");

/// The cause for a webhook whose address may not be reached.
pub(crate) const ADDRESS_BLOCKED: (&str, &str) = (
    "address_blocked",
    "the address is not public; add its network to topics.webhook_allow",
);

/// Converts a delivery result to its API document. `mismatches` explain why a message was filtered out.
pub(crate) fn verdict(delivery: DeliveryResult, mismatches: &[Mismatch]) -> DeliveryVerdict {
    let result = match delivery {
        DeliveryResult::Delivered => MatchResult::Delivered,
        DeliveryResult::Filtered => MatchResult::Filtered,
        DeliveryResult::DeadLettered(obstacle) => {
            return undelivered(MatchResult::DeadLettered, obstacle_reason(obstacle));
        }
        DeliveryResult::GivenUp { is_dead_letter: true } => {
            return undelivered(MatchResult::DeadLettered, WEBHOOK_FAILED);
        }
        DeliveryResult::GivenUp {
            is_dead_letter: false,
        } => return undelivered(MatchResult::Dropped, WEBHOOK_FAILED),
        DeliveryResult::Dropped(obstacle) => {
            return undelivered(MatchResult::Dropped, obstacle_reason(obstacle));
        }
        DeliveryResult::Lost(cause) => return undelivered(MatchResult::Dropped, loss_reason(cause)),
    };

    DeliveryVerdict {
        result: result.into(),
        reason: Mismatch::sentence(mismatches),
        causes: mismatches.iter().map(mismatch_cause).collect(),
    }
}

/// Builds the verdict for an undelivered message from a single cause: a code and an explanation.
pub(crate) fn undelivered(result: MatchResult, (code, reason): (&str, &str)) -> DeliveryVerdict {
    DeliveryVerdict {
        result: result.into(),
        reason: Some(reason.to_owned()),
        causes: vec![DeliveryCause {
            code: code.to_owned(),
            ..DeliveryCause::default()
        }],
    }
}

/// Sums one subscription's message counts by delivery result.
pub(crate) fn delivery_totals(by_result: &[(DeliveryResult, u64)]) -> DeliveryTotals {
    let mut totals = DeliveryTotals::default();
    for &(delivery, messages) in by_result {
        if delivery == DeliveryResult::Lost(LossCause::Evicted) {
            totals.evicted += messages;
            continue;
        }

        match delivery {
            DeliveryResult::Delivered => totals.delivered += messages,
            DeliveryResult::Filtered => totals.filtered += messages,
            DeliveryResult::DeadLettered(_) | DeliveryResult::GivenUp { is_dead_letter: true } => {
                totals.dead_lettered += messages
            }
            DeliveryResult::Dropped(_)
            | DeliveryResult::Lost(_)
            | DeliveryResult::GivenUp {
                is_dead_letter: false,
            } => totals.dropped += messages,
        }

        if !matches!(delivery, DeliveryResult::Delivered | DeliveryResult::Filtered) {
            totals.failures.push(DeliveryFailure {
                messages,
                verdict: verdict(delivery, &[]),
            });
        }
    }
    totals
}

const fn obstacle_reason(obstacle: Obstacle) -> (&'static str, &'static str) {
    match obstacle {
        Obstacle::QueueMissing => ("queue_missing", "the queue does not exist"),
        Obstacle::Denied => ("denied", "denied by the queue's policy"),
        Obstacle::QueueType => ("queue_type", "a FIFO queue needs a FIFO topic"),
        Obstacle::NeedsEnvelope => (
            "needs_envelope",
            "raw delivery needs a body and at most 10 attributes",
        ),
    }
}

fn loss_reason(cause: LossCause) -> (&'static str, &'static str) {
    if cause == LossCause::Expired {
        (
            "expired",
            "the retention period ended before the webhook accepted the message",
        )
    } else {
        ("removed", "removed from the webhook's queue")
    }
}

fn mismatch_cause(Mismatch { key, cause }: &Mismatch) -> DeliveryCause {
    let plain = |code: &str| DeliveryCause {
        code: code.to_owned(),
        key: (!key.is_empty()).then(|| key.clone()),
        ..DeliveryCause::default()
    };
    let with = |code: &str, found: &str| DeliveryCause {
        found: Some(found.to_owned()),
        ..plain(code)
    };

    match cause {
        Cause::NotJson => plain("not_json"),
        Cause::SplitArray => plain("split_array"),
        Cause::NoAttribute => plain("no_attribute"),
        Cause::NoField => plain("no_field"),
        Cause::OnlyInBody => plain("only_in_body"),
        Cause::OnlyInAttributes => plain("only_in_attributes"),
        Cause::Binary => plain("binary"),
        Cause::NoValue => plain("no_value"),
        Cause::Present => plain("present"),
        Cause::OtherCase(found) => with("other_case", found),
        Cause::Malformed(found) => with("malformed", found),
        Cause::WrongValue(found) => with("wrong_value", found),
        Cause::WrongType {
            found,
            operator,
            needs,
        } => DeliveryCause {
            operator: Some((*operator).to_owned()),
            needs: Some((*needs).to_owned()),
            ..with("wrong_type", found)
        },
    }
}
