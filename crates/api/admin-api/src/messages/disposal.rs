//! Moves or deletes exactly the messages that an operator has seen and selected.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use admin_model::english;
use admin_model::messages::{DisposalResult, MessageFilter, MessageSelection, SkipReason, SkippedMessage};
use admin_model::operations::describe_skips;
use broker::{Broker, BrokerError};
use http::StatusCode;
use queue_core::{
    ChosenMessages, Disposal, DisposalAction, Origins, PartitionSnapshot, QueueError, Selection, Sources,
    WEBHOOK_QUEUE_PREFIX,
};
use types::{QueueId, QueueKey, Sequence};

use crate::access::action_rights::public_name;
use crate::messages::matching;
use crate::messages::message::{check_incarnation, origins_of};
use crate::messages::scan::Scan;
use crate::messages::sharing::{OtherOwners, misrouted};
use crate::messages::skips::{in_flight_hint, skip_reason};
use crate::operations::bulk::BulkActions;
use crate::operations::operation;
use crate::operations::operation::find_task;
use crate::protocol::answer::{AdminAnswer, AdminError};
use crate::protocol::caller::Caller;
use crate::protocol::refusals::{conflict, invalid, refused};
use crate::protocol::request_context::RequestContext;
use crate::protocol::rule::Rule;
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::operation_notes::start_detail;
use crate::state::recent::RecentResults;
use crate::state::resolver::Resolver;
use crate::state::server_state::{FromState, ServerState};

/// Allowed number of sequence numbers in one request.
const SEQUENCES: RangeInclusive<usize> = 1..=100;
/// Allowed rates in messages per second, the same as for SQS move tasks.
const RATES: RangeInclusive<u32> = 1..=500;
/// Maximum number of source queues in a move task's filter. The filter is stored with the task, so its size must be
/// bounded.
const ORIGINS_MAX: usize = 100;

/// The action that the caller requested.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verb {
    Move,
    Delete,
}

/// A request whose queue names have been resolved.
struct Request<'a> {
    key: &'a QueueKey,
    incarnation: u64,
    action: DisposalAction,
}

/// A service that moves and deletes messages.
#[derive(Debug, Clone)]
pub(crate) struct Disposer {
    bulk_actions: BulkActions,
    resolver: Resolver,
    audit: AuditLog,
    broker: Broker,
    recent: Arc<RecentResults>,
}

impl FromState for Disposer {
    fn from_state(state: &ServerState) -> Self {
        Self {
            bulk_actions: state.service(),
            resolver: state.service(),
            audit: state.service(),
            broker: state.service(),
            recent: state.service(),
        }
    }
}

impl Disposer {
    pub(crate) async fn dispose(
        &self,
        context: &RequestContext,
        key: &QueueKey,
        verb: Verb,
        asked: &MessageSelection,
    ) -> Result<DisposalResult, AdminAnswer> {
        check(asked, verb).map_err(|cause| {
            let hint = r#"send {"incarnation": N, "sequences": [N]} or {"incarnation": N, "until": N}"#;
            invalid("invalid message selection", cause, hint)
        })?;

        let action = match (verb, asked.destination.clone()) {
            (Verb::Delete, _) => DisposalAction::Delete,
            (Verb::Move, None) => DisposalAction::MoveBack,
            (Verb::Move, Some(name)) => DisposalAction::MoveTo(
                self.resolver
                    .queue_key(context, &key.tenant.to_string(), &name)
                    .await?,
            ),
        };

        let request = Request {
            key,
            incarnation: asked.incarnation,
            action,
        };
        match asked.until {
            Some(_) if is_search(asked) => Box::pin(request.start_search(self, context, asked)).await,
            Some(until) => {
                let source = asked.source.clone();
                let origins = origins_of(&self.resolver, context, key, source.as_deref()).await?;
                if !Box::pin(request.other_owners(self, asked)).await?.is_empty() {
                    return Err(misrouted());
                }

                let until = Sequence(until);
                request
                    .start(self, &context.caller, Selection { until, origins }, asked.rate)
                    .await
            }
            None => {
                let sequences = asked.sequences.iter().flatten().copied().map(Sequence);
                request
                    .dispose_listed(self, &context.caller, &sequences.collect(), asked.in_flight)
                    .await
            }
        }
    }

    /// Deletes the original of a resent message. On failure, returns the reason as text for the operator.
    pub(crate) async fn delete_original(
        &self,
        caller: &Caller,
        key: &QueueKey,
        queue: QueueId,
        sequence: Sequence,
    ) -> Result<(), String> {
        let request = Request {
            key,
            incarnation: queue.0,
            action: DisposalAction::Delete,
        };

        let handled = request
            .dispose_listed(self, caller, &[sequence].into(), false)
            .await;
        match handled
            .map_err(|refusal| refusal.cause())?
            .skipped
            .first()
            .map(|one| one.reason.known())
        {
            None => Ok(()),
            Some(Some(SkipReason::InFlight)) => Err("a consumer has just received it".to_owned()),
            Some(_) => Err("it is no longer in the queue".to_owned()),
        }
    }
}

fn is_search(asked: &MessageSelection) -> bool {
    asked.text.is_some() || asked.attribute.is_some() || asked.cause.is_some() || asked.state.is_some()
}

fn check(asked: &MessageSelection, verb: Verb) -> Result<(), &'static str> {
    let count = asked.sequences.as_ref().map(Vec::len);
    if count.is_some() == asked.until.is_some() {
        Err("exactly one of sequences and until is needed")
    } else if count.is_some_and(|count| !SEQUENCES.contains(&count)) {
        Err("sequences takes 1 to 100 numbers")
    } else if count.is_some() && (asked.source.is_some() || asked.rate.is_some() || is_search(asked)) {
        Err("source, text, attribute, cause, state and rate require until, not sequences")
    } else if asked.in_flight && count.is_none() {
        Err("in_flight requires sequences, not until")
    } else if asked.expected.is_some() && !is_search(asked) {
        Err("expected requires text, attribute, cause or state")
    } else if asked.text.iter().any(String::is_empty) {
        Err("text is empty, and would match every message")
    } else if matches!(asked.state.as_deref(), Some("in_flight" | "in-flight")) {
        Err("in-flight messages can be moved or deleted only by their sequences, with in_flight")
    } else if asked.rate.is_some_and(|rate| !RATES.contains(&rate)) {
        Err("rate is 1 to 500 messages per second")
    } else if verb == Verb::Delete && asked.destination.is_some() {
        Err("a delete has no destination")
    } else {
        Ok(())
    }
}

impl Request<'_> {
    /// Moves or deletes the listed messages in sequence order, which preserves the order within each message group.
    async fn dispose_listed(
        &self,
        disposer: &Disposer,
        caller: &Caller,
        sequences: &BTreeSet<Sequence>,
        takes_in_flight: bool,
    ) -> Result<DisposalResult, AdminAnswer> {
        let slots = self
            .inspect_snapshot(disposer, |state, queue| state.slots_of(queue, sequences))
            .await?;
        let listed = slots.iter().map(|(sequence, slot)| (*sequence, *slot)).collect();
        let chosen = if takes_in_flight {
            ChosenMessages::ListedInAnyState(listed)
        } else {
            ChosenMessages::Listed(listed)
        };

        let (_, results) = self.propose(disposer, chosen).await?;
        let mut results = results.into_iter();
        let mut handled = DisposalResult::default();
        let mut skips = BTreeMap::<String, u64>::new();
        for sequence in sequences {
            let result = slots.get(sequence).and_then(|_| results.next());
            let reason = match result {
                Some(Ok(())) => {
                    handled.done += 1;
                    continue;
                }
                Some(Err(error)) => skip_reason(&error),
                None => SkipReason::Gone,
            };

            *skips.entry(reason.code().to_owned()).or_default() += 1;
            if matches!(reason, SkipReason::InFlight) {
                handled.hint = Some(in_flight_hint(takes_in_flight).to_owned());
            }

            let sequence = sequence.0;
            let reason = reason.into();
            handled.skipped.push(SkippedMessage { sequence, reason });
        }

        let mut parts = vec![self.describe(handled.done as u64)];
        parts.extend(describe_skips(handled.skipped.len() as u64, &skips));
        parts.extend(
            sequences
                .first()
                .map(|first| format!("from sequence {}", first.0)),
        );
        if takes_in_flight {
            parts.push("also if in flight".to_owned());
        }
        self.note(disposer, caller, &parts.join(", ")).await?;
        Ok(handled)
    }

    async fn start(
        &self,
        disposer: &Disposer,
        caller: &Caller,
        mut selection: Selection,
        rate: Option<u32>,
    ) -> Result<DisposalResult, AdminAnswer> {
        let mut counted = self
            .inspect_snapshot(disposer, |state, queue| state.sources(queue, selection.until))
            .await?;
        if counted.task.is_some() {
            return Err(self.refusal(&QueueError::TaskRunning.into()));
        }

        counted
            .counts
            .retain(|source, _| selection.origins.admit(source.as_ref()));
        let chosen = messages(&counted);
        let is_move_back = self.action == DisposalAction::MoveBack;
        let for_subscribers = if is_move_back && selection.origins.admit(None) {
            counted.returnable_to_subscribers()
        } else {
            0
        };

        if for_subscribers > 0 {
            // A selection cannot name subscribers, so the task itself passes over the messages that cannot return.
            counted.counts.retain(|_, count| count.can_return);
        } else if is_move_back && chosen > 0 {
            selection.origins = retain_returnable(&mut counted)?;
        }
        selection.until = counted.until;
        let expected = messages(&counted) + for_subscribers;

        let matching = ChosenMessages::Matching {
            selection,
            expected,
            rate,
        };
        let (id, _) = self.propose(disposer, matching).await?;
        let left = chosen - expected;
        self.note(disposer, caller, &start_detail(&self.plan(expected, left), &id))
            .await?;

        let (source, task) = find_task(&disposer.broker, caller, &id)
            .await
            .map_err(|_| not_shown(&id))?;
        Ok(DisposalResult {
            operation: Some(operation::from_task(&disposer.broker, caller, &source, &task)),
            left,
            ..DisposalResult::default()
        })
    }

    async fn start_search(
        &self,
        disposer: &Disposer,
        context: &RequestContext,
        asked: &MessageSelection,
    ) -> Result<DisposalResult, AdminAnswer> {
        if asked.text.is_some() {
            context.caller.require_bodies()?;
        }
        self.inspect_snapshot(disposer, |_, _| ()).await?;

        let filter = MessageFilter {
            state: asked.state.clone(),
            source: asked.source.clone(),
            text: asked.text.clone(),
            attribute: asked.attribute.clone(),
            cause: asked.cause.clone(),
            until: asked.until,
            incarnation: Some(self.incarnation),
            ..MessageFilter::default()
        };
        let scan = Scan::open(&disposer.resolver, &disposer.broker, context, self.key, &filter).await?;

        let others = self.other_owners(disposer, asked).await?;
        let confirmed = matching::Confirmed {
            matches: asked.expected.unwrap_or(u64::MAX),
            others: &others,
        };
        let operation = matching::start(
            &disposer.bulk_actions,
            &disposer.broker,
            &context.caller,
            scan,
            self.action.clone(),
            asked.rate,
            confirmed,
        )
        .await?;
        disposer.recent.forget();

        Ok(DisposalResult {
            operation: Some(operation),
            ..DisposalResult::default()
        })
    }

    /// Returns the owners whose dead letters a selection by `until` must not move. A request that names a source queue
    /// chooses that queue's messages deliberately, and may move them anywhere.
    async fn other_owners(
        &self,
        disposer: &Disposer,
        asked: &MessageSelection,
    ) -> Result<OtherOwners, AdminAnswer> {
        let source = asked.source.clone();
        let (DisposalAction::MoveTo(destination), None | Some("")) = (&self.action, source.as_deref()) else {
            return Ok(OtherOwners::default());
        };

        let until = Sequence(asked.until.unwrap_or(u64::MAX));
        let mut counted = self
            .inspect_snapshot(disposer, |state, queue| state.sources(queue, until))
            .await?;
        if source.is_some() {
            counted.counts.retain(|origin, _| origin.is_none());
        }

        if self.key.name.is_dropped() && destination.name.as_str().starts_with(WEBHOOK_QUEUE_PREFIX) {
            let others = OtherOwners::of_dropped(destination, &counted, asked.cause.as_deref());
            if !others.is_empty() {
                return Ok(others);
            }
        }

        let found = OtherOwners::find(&disposer.broker, self.key, destination, &counted).await;
        found.map_err(|error| refused(&error))
    }

    /// Runs `inspect` on a snapshot of the partition.
    ///
    /// Also rejects a request if the destination is invalid or the queue has been recreated. The state machine has the
    /// same checks, but a dry run never reaches them.
    async fn inspect_snapshot<T>(
        &self,
        disposer: &Disposer,
        inspect: impl FnOnce(&PartitionSnapshot, QueueId) -> T,
    ) -> Result<T, AdminAnswer> {
        // Dropped messages come from queues of both types.
        let source = &self.key.name;
        let fits = |key: &QueueKey| source.is_dropped() || key.name.is_fifo() == source.is_fifo();

        let scan = |state: &PartitionSnapshot, queue| match &self.action {
            DisposalAction::MoveTo(key) if key == self.key || state.queue_id(key).is_none() => {
                Err(QueueError::NoSuchDestination)
            }
            DisposalAction::MoveTo(key) if !fits(key) => Err(QueueError::WrongDestinationType),
            DisposalAction::MoveTo(_) | DisposalAction::MoveBack | DisposalAction::Delete => {
                Ok(inspect(state, queue))
            }
        };

        let scanned = disposer.broker.scan_queue(self.key, scan).await;
        let (queue, seen) = scanned.map_err(|error| refused(&error))?;
        check_incarnation(self.key, queue, self.incarnation)?;
        seen.map_err(|error| self.refusal(&error.into()))
    }

    /// Submits the command. Returns the command's id, and a result for each listed message.
    async fn propose(
        &self,
        disposer: &Disposer,
        chosen: ChosenMessages,
    ) -> Result<(String, Vec<Result<(), QueueError>>), AdminAnswer> {
        let id = disposer.broker.new_message_id();
        let disposal = Disposal {
            incarnation: QueueId(self.incarnation),
            id,
            action: self.action.clone(),
            chosen,
        };
        let results = disposer.broker.dispose(self.key.clone(), disposal).await;

        // Clear the cached results even after an error, because the command may have been applied.
        disposer.recent.forget();
        Ok((id.to_string(), results.map_err(|error| self.refusal(&error))?))
    }

    /// Describes a number of messages with their destination, such as `5 messages back`.
    fn describe(&self, count: u64) -> String {
        let messages = english::counted(count, "message");
        match &self.action {
            DisposalAction::MoveBack => format!("{messages} back"),
            DisposalAction::MoveTo(key) => format!("{messages} to {}", public_name(key)),
            DisposalAction::Delete => messages,
        }
    }

    /// Describes the plan of a task that leaves `left` of the selected messages alone.
    fn plan(&self, count: u64, left: u64) -> String {
        let verb = if self.action == DisposalAction::Delete {
            "delete"
        } else {
            "move"
        };
        let plan = format!("to {verb} {}", self.describe(count));
        if left == 0 {
            plan
        } else {
            format!("{plan}, leaving {left} without a queue to return to")
        }
    }

    async fn note(&self, disposer: &Disposer, caller: &Caller, detail: &str) -> Result<(), AdminAnswer> {
        let action = match &self.action {
            DisposalAction::MoveBack | DisposalAction::MoveTo(_) => "messages.move",
            DisposalAction::Delete => "messages.delete",
        };

        let note = AuditNote {
            action,
            target: &self.key.to_string(),
            detail,
        };
        disposer.audit.note(caller, note).await
    }

    fn refusal(&self, error: &BrokerError) -> AdminAnswer {
        let BrokerError::Queue(refusal) = error else {
            return refused(error);
        };

        let is_itself = matches!(&self.action, DisposalAction::MoveTo(key) if key == self.key);
        let mut cause = refusal.to_string();
        let (code, hint) = if *refusal == QueueError::TaskRunning {
            (
                "operation_running",
                "wait for it to finish, or cancel it: holdfast ops list",
            )
        } else if matches!(
            refusal,
            QueueError::NoSuchDestination | QueueError::WrongDestinationType
        ) {
            if is_itself {
                "the destination is the queue that holds the messages".clone_into(&mut cause);
            }
            ("no_destination", OTHER_DESTINATION)
        } else {
            return refused(error);
        };

        let rule = if *refusal == QueueError::TaskRunning {
            Rule::new("move_running")
        } else {
            Rule::new("destination").at("/destination")
        };
        conflict(code, "no messages were changed".to_owned(), cause, hint).with_rule(&rule)
    }
}

const OTHER_DESTINATION: &str = "choose another queue of the same account and type as the destination";

/// Removes from `counted` the source queues that dead letters cannot be moved back to, and returns a filter for the
/// remaining sources.
fn retain_returnable(counted: &mut Sources) -> Result<Origins, AdminAnswer> {
    let sources = counted.counts.len();
    counted.counts.retain(|_, count| count.can_return);
    let refuse = |cause: &str, hint| {
        conflict(
            "no_destination",
            "no messages were changed".to_owned(),
            cause.to_owned(),
            hint,
        )
        .with_rule(&Rule::new("no_source").at("/destination"))
    };

    match counted.counts.len() {
        0 => Err(refuse(
            "the messages were not dead-lettered, or their source queue no longer exists",
            OTHER_DESTINATION,
        )),
        1..=ORIGINS_MAX => Ok(Origins::Among(counted.counts.keys().flatten().cloned().collect())),
        all if all == sources => Ok(Origins::Any),
        _ => Err(refuse(
            "the messages came from more than 100 queues, and some have no source queue",
            "move or delete those first, by their source",
        )),
    }
}

fn messages(counted: &Sources) -> u64 {
    counted.counts.values().map(|count| count.messages).sum()
}

fn not_shown(id: &str) -> AdminAnswer {
    let error = AdminError {
        code: "unavailable",
        message: format!("operation {id} was started, but cannot be shown"),
        cause: "this node has not applied it yet".to_owned(),
        hint: format!("follow it: GET /api/v1/operations/{id}"),
        retryable: false,
    };
    AdminAnswer::refused(StatusCode::SERVICE_UNAVAILABLE, &error)
}
