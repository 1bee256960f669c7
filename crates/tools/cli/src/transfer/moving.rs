//! `holdfast move`: finds both queues, which may be on different servers, and reports the result. `route.rs` moves the
//! messages.

use serde_json::{Value, json};

use super::arguments::Move;
use super::dead_letters::shared::{Remainder, try_move};
use super::delayed::DelayedMessages;
use super::outcome::Outcome;
use super::route::{Lane, Route, Tally};
use super::sender::{Queue, Sender};
use crate::connection::access::Target;
use crate::connection::ports::{is_one_process, is_same_address};
use crate::connection::session::{Account, SessionOptions};
use crate::display::output::{complain, counted};
use crate::invocation::dry_run;
use crate::invocation::failure::{Failure, Kind};
use crate::invocation::queue_arg::queue_name;

/// Number of lanes (threads that each move one batch at a time). Concurrent batches let a server commit them together.
const LANES: usize = 4;

pub(super) fn run(arguments: &Move) -> Result<Outcome, Failure> {
    let (from, to) = sides(arguments);
    let mut sender = Sender::new(&from)?;
    let mut source = sender.source(&arguments.source)?;

    let destination = arguments
        .destination
        .as_deref()
        .unwrap_or_else(|| queue_name(&arguments.source));
    let lane = |from: Sender| {
        let to = to.as_ref().map(|to| from.another(to)).transpose()?;
        Ok::<_, Failure>(Lane { from, to })
    };
    let mut first = lane(sender)?;
    let mut target = first.to().queue(destination)?;
    check_distinct(&first, &source, &target)?;

    let owner = match try_move(&mut first, &source, &target, arguments)? {
        Remainder::Finished(outcome) => return Ok(outcome),
        Remainder::OwnMessages => Some(target.name.clone()),
        Remainder::AllMessages => None,
    };

    // With `--follow`, a delayed message moves when its delay ends.
    let delayed = if arguments.follow {
        None
    } else {
        DelayedMessages::open(&from.target, &first.from, &source)
    };
    let all = source.visible + delayed.as_ref().map_or(0, |delayed| delayed.count);
    let limit = arguments.limit.or((!arguments.follow).then_some(all));

    let names = [source.name.clone(), target.name.clone()];
    // From here on, the names are only used for display, so append the `--from-context` or `--to-context` name.
    for (queue, context) in [
        (&mut source, &arguments.from_context),
        (&mut target, &arguments.to_context),
    ] {
        queue
            .name
            .extend(context.iter().map(|context| format!(" at {context}")));
    }

    warn_of_new_groups(&source, &target);

    dry_run::stop_before(|| {
        let change = json!({ "action": "move", "from": names[0], "to": names[1], "messages": limit });
        let messages = limit.map_or_else(
            || "every message, until stopped,".to_owned(),
            |limit| counted(limit, "message"),
        );
        (
            format!("move {messages} from {} to {}", source.name, target.name),
            change,
        )
    })?;

    let mut lanes = vec![first];
    while lanes.len() < lane_count([&source, &target], arguments) {
        let another = lanes[0].from.another(&from)?;
        lanes.push(lane(another)?);
    }

    let (done, failure) =
        Route::new([&source, &target], limit, owner, arguments).run_lanes(&mut lanes, delayed);
    let sender = &mut lanes[0].from;
    let refused = done.refused.values().map(|refused| &refused.receipt_handle);
    sender.release(&source, refused.filter(|handle| !handle.is_absent()));

    let left = sender.queue(&arguments.source);
    let failure = failure.or_else(|| incomplete([&source, &target], &done, &left, arguments));

    Ok(outcome(
        [&source, &target],
        &names,
        limit,
        &done,
        failure,
        left.ok().as_ref(),
    ))
}

/// Prints a warning if messages without a group may enter a FIFO queue, where they are not ordered.
fn warn_of_new_groups(source: &Queue, target: &Queue) {
    if target.is_fifo && !source.is_fifo {
        complain(format_args!(
            "warning: {} is a standard queue: in {}, each message without a group gets a group of its own, and may be \
             received out of order",
            source.name, target.name
        ));
    }
}

/// Returns the number of lanes. A FIFO queue has one, because parallel lanes would reorder the messages, and so has a
/// move with a rate limit.
fn lane_count([source, target]: [&Queue; 2], arguments: &Move) -> usize {
    if source.is_fifo || target.is_fifo || arguments.rate.is_some() {
        1
    } else {
        LANES
    }
}

/// Returns the session options for the source, and separate options for the destination if `--from-context` or
/// `--to-context` is set.
fn sides(arguments: &Move) -> (SessionOptions, Option<SessionOptions>) {
    let Move {
        from_context,
        to_context,
        common,
        ..
    } = arguments;
    let side = |context: &Option<String>, account: Account| match context {
        None => common.clone(),
        Some(_) => SessionOptions {
            target: Target {
                context: context.clone(),
                ..Target::default()
            },
            account,
            json: common.json,
        },
    };

    let differ = from_context.is_some() || to_context.is_some();
    (
        side(from_context, Account::default()),
        differ.then(|| side(to_context, common.account.clone())),
    )
}

/// Rejects a move from a queue into itself. Comparing URLs is not enough: two servers can have queues with the same
/// URL, and one server can have several addresses.
fn check_distinct(lane: &Lane, source: &Queue, target: &Queue) -> Result<(), Failure> {
    let is_same = match &lane.to {
        None => source.url == target.url,
        Some(to) => {
            let one = lane.from.endpoint();
            let other = to.endpoint();
            let is_one_server = || {
                is_same_address(one, other) && one.path == other.path
                    || is_one_process(one, other) == Some(true)
            };
            source.name == target.name && source.arn == target.arn && is_one_server()
        }
    };

    if !is_same {
        return Ok(());
    }
    Err(Failure::new(
        Kind::Usage,
        format!("cannot move messages from {} to itself", source.name),
        "both queues are the same",
        "choose another destination",
    ))
}

/// Returns the failure of a move that has left messages behind or duplicated them. `left` is the source after the move.
fn incomplete(
    [source, target]: [&Queue; 2],
    done: &Tally,
    left: &Result<Queue, Failure>,
    arguments: &Move,
) -> Option<Failure> {
    if let Some(first) = done.refused.values().next() {
        return Some(Failure::new(
            Kind::Partial,
            format!(
                "{} left in {}",
                counted(done.refused.len(), "message"),
                source.name
            ),
            format!("they cannot move to {}: {}", target.name, first.reason),
            "change the destination, or move them elsewhere; --json lists them all",
        ));
    }
    if done.doubled > 0 {
        return Some(Failure::new(
            Kind::Partial,
            format!("{} in both queues", counted(done.doubled, "message")),
            format!("they could not be deleted from {} in time", source.name),
            "expect duplicates",
        ));
    }
    if arguments.follow {
        return None;
    }

    let mut failure = match left {
        Ok(left) => source.shortfall(left, done.moved, arguments.limit)?,
        Err(failure) => return Some(failure.clone()),
    };
    if failure.hint.is_empty() {
        "run the same command again once the rest can be received, or add --follow"
            .clone_into(&mut failure.hint);
    }
    Some(failure)
}

/// Builds the report of a move. The JSON output uses `names`, the queue names without their contexts.
fn outcome(
    [source, target]: [&Queue; 2],
    names: &[String; 2],
    limit: Option<u64>,
    done: &Tally,
    failure: Option<Failure>,
    left: Option<&Queue>,
) -> Outcome {
    let refused: Vec<Value> = done
        .refused
        .iter()
        .map(|(id, refused)| json!({ "message_id": id, "reason": refused.reason }))
        .collect();

    let visible = left.map(|queue| queue.visible);
    let hidden = left.map(|queue| queue.hidden);
    let document = json!({
        "schema": "holdfast.move/v1", "from": names[0], "to": names[1], "moved": done.moved, "of": limit,
        "doubled": done.doubled, "refused": refused, "left_visible": visible, "left_hidden": hidden,
    });

    let mut text = format!(
        "moved {} from {} to {}",
        counted(done.moved, "message"),
        source.name,
        target.name
    );
    if let Some(remains) = left.and_then(Queue::remains) {
        text += &format!("; {remains}");
    }
    text += "\n";

    Outcome {
        document,
        text,
        failure,
    }
}
