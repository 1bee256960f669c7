//! `holdfast move` from a shared dead-letter queue to one of its users, who must get only its own messages.
//!
//! A receive does not show which subscriber a message belongs to, so a move task on the server does that work.

use serde_json::json;

use super::sharing::{Sharing, misrouted};
use super::{leftovers, move_task};
use crate::connection::session::{account_of, confirm};
use crate::display::output::counted;
use crate::invocation::failure::{Failure, Kind};
use crate::transfer::arguments::Move;
use crate::transfer::outcome::Outcome;
use crate::transfer::route::Lane;
use crate::transfer::sender::{Queue, Sender};

/// The work that is left of a move after [`try_move`].
pub(in crate::transfer) enum Remainder {
    /// A move task has moved the dead letters of the destination.
    Finished(Outcome),
    /// The caller moves the messages, except those that name another source queue than the destination.
    OwnMessages,
    /// The caller moves all messages.
    AllMessages,
}

/// Checks that a move gives `target` no dead letters of others. If subscribers share `source`, moves the dead letters
/// of `target`.
pub(in crate::transfer) fn try_move(
    lane: &mut Lane,
    source: &Queue,
    target: &Queue,
    arguments: &Move,
) -> Result<Remainder, Failure> {
    let is_source = target.dead_letter_queue.as_ref() == Some(&source.name);
    let unshared = if is_source {
        Remainder::OwnMessages
    } else {
        Remainder::AllMessages
    };

    // The same queue on another server takes all messages. A queue of another account cannot use the source.
    let is_one_session = lane.to.is_none();
    if source.name == target.name || is_one_session && account_of(&source.url) != account_of(&target.url) {
        return Ok(unshared);
    }

    let dead = &source.name;
    let own = &target.name;
    match Sharing::find(lane.from.session(), &source.url, own)? {
        Sharing::Unshared => Ok(unshared),
        Sharing::FormerQueues(_) => Ok(Remainder::OwnMessages),
        Sharing::Subscribers(others) if is_one_session => {
            move_by_task(&mut lane.from, source, target, arguments, &others).map(Remainder::Finished)
        }
        Sharing::Subscribers(others) | Sharing::Queues(others) => Err(misrouted(dead, own, &others)),
        Sharing::Unlisted => Err(Failure::new(
            Kind::Precondition,
            format!("{own} could get the dead letters of other queues"),
            format!("several queues or subscribers share {dead}, and this key may not list them"),
            format!(
                "use a key without scopes; it can also return each message to its own queue: holdfast redrive start {dead}"
            ),
        )),
        Sharing::Unknown { has_sources } => {
            let may_share_with_queues = is_source && !has_sources;
            let may_share_with_subscribers = source.accepts_topics && (is_source || target.accepts_topics);
            if may_share_with_queues || may_share_with_subscribers {
                let question = format!(
                    "The server does not list all users of {dead} as a dead-letter queue, so {own} may get the dead letters of others"
                );
                confirm(&question, arguments.yes)?;
            }
            Ok(unshared)
        }
    }
}

fn move_by_task(
    sender: &mut Sender,
    source: &Queue,
    target: &Queue,
    arguments: &Move,
    others: &str,
) -> Result<Outcome, Failure> {
    let dead = &source.name;
    let subscriber = &target.name;
    if arguments.follow || arguments.limit.is_some() {
        return Err(Failure::new(
            Kind::Precondition,
            format!("--limit and --follow cannot select the messages of {subscriber}"),
            format!("{dead} is also the dead-letter queue of {others}"),
            format!(
                "leave out these options, or choose messages by number: holdfast messages move {dead} MESSAGE --to {subscriber}"
            ),
        ));
    }

    let interrupt = sender.interrupt.clone();
    let arns = [source.arn.as_str(), target.arn.as_str()];
    let is_silent = arguments.common.json;
    let session = sender.session();
    let moved = move_task::run_to_end(session, &source.url, arns, arguments.rate, is_silent, &interrupt)?;

    Ok(report(sender, source, target, moved, others))
}

fn report(sender: &mut Sender, source: &Queue, target: &Queue, moved: u64, others: &str) -> Outcome {
    let dead = &source.name;
    let left = sender.queue(&source.url).ok();
    let left_for = leftovers::count(sender.session(), &source.url);

    let failure = match (&left_for, left.as_ref().map(|queue| queue.visible + queue.hidden)) {
        (_, Some(0)) => None,
        (Some(left_for), _) if left_for.is_empty() => None,
        (Some(left_for), _) => Some(Failure::new(
            Kind::Partial,
            format!("{dead} still has messages"),
            format!("left: {}", leftovers::describe(left_for)),
            leftovers::remedy(left_for, dead),
        )),
        (None, count) => Some(leftovers::of_other_subscribers(dead, count, others)),
    };

    let visible = left.as_ref().map(|queue| queue.visible);
    let hidden = left.as_ref().map(|queue| queue.hidden);
    let document = json!({
        "schema": "holdfast.move/v1", "from": dead, "to": target.name, "moved": moved, "of": source.visible,
        "doubled": 0, "refused": [], "left_visible": visible, "left_hidden": hidden, "left_for": left_for,
    });
    Outcome {
        document,
        text: format!(
            "moved {} from {dead} to {}\n",
            counted(moved, "message"),
            target.name
        ),
        failure,
    }
}
