//! Audits the writes of all APIs, in [`Broker::send_request`], so that no API needs audit code of its own.
//!
//! A destructive write leaves a line in the server's log. A write that changes a queue, topic, subscription, schedule,
//! limit or archive also gets a note in the audit log: `client_notes.rs` writes the notes of clients, and the admin API
//! writes those of operators, which it gets from [`collect_changes`].

mod change;
mod client_notes;
mod of_queues;
mod of_topics;

use std::net::IpAddr;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use queue_core::{
    ArchiveStep, Command, JobChange, Note, OperatorChange, QueueAttributes, QueueError, ScheduleError,
    ScheduleStep, TopicChange, TopicStep,
};
use types::{QueueKey, TenantId};

pub use self::change::{
    AuditedChange, BEFORE_OPERATION_ID, OPERATION_STARTED, rejection_texts, start_detail,
};
use self::of_queues::Inspected;
pub use self::of_queues::schedule_changes;
pub use self::of_topics::receiver_name;
use crate::handle::broker::Broker;
use crate::handle::call::is_dry_run;
use crate::protocol::{BrokerError, QueueDescription, Request, Write};

/// Number of affected webhooks above which an audit line omits the count of pending messages.
const WEBHOOKS_COUNTED_MAX: usize = 100;
/// Maximum number of schedules that an audit line names.
const SCHEDULES_NAMED_MAX: usize = 100;

tokio::task_local! {
    /// The caller of the running call. This is a task-local and not a field of [`Broker`], because one call reaches the
    /// broker through several handles.
    static ACTOR: Actor;
    /// The changes of the running call of an operator.
    static CHANGES: Changes;
}

type Changes = Arc<Mutex<Vec<AuditedChange>>>;

/// Runs an operator's call to an API of the data port. Returns the call's output, and the changes that the call has
/// made, even if it then failed.
pub async fn collect_changes<F: Future>(call: F) -> (F::Output, Vec<AuditedChange>) {
    let changes = Changes::default();
    let output = CHANGES.scope(changes.clone(), call).await;
    let collected = std::mem::take(&mut *changes.lock());
    (output, collected)
}

impl Broker {
    /// Records that the running call of a client was rejected. Does nothing for an operator's call or a dry run.
    pub fn note_rejection(&self, action: &str, queue: &QueueKey, reason: &str) {
        if let Ok(actor) = ACTOR.try_with(Actor::clone)
            && !actor.is_operator
            && !is_dry_run()
        {
            let (action, detail) = rejection_texts(action, reason);
            self.add_client_note(actor.note(self, &action, &queue.to_string(), &detail));
        }
    }
}

/// The caller that an audit line names.
#[derive(Debug, Clone)]
pub struct Actor {
    /// The name of the call.
    pub action: &'static str,
    /// The caller's identity: an access key id, or the word `operator` or `anonymous`.
    pub key_id: Arc<str>,
    /// Whether the call came through the control port.
    pub is_operator: bool,
    /// The caller's account.
    pub account: Option<TenantId>,
    /// The client's address.
    pub address: Option<IpAddr>,
}

impl Actor {
    /// Runs a call, and logs each destructive write that the call makes on its own task.
    pub fn audit<F: Future>(self, call: F) -> impl Future<Output = F::Output> {
        ACTOR.scope(self, call)
    }

    fn note(&self, broker: &Broker, action: &str, target: &str, detail: &str) -> Note {
        Note::new(broker.wall_now(), &self.key_id, action, target, detail)
    }
}

/// The log lines and the audit note of one write. Both are emitted on drop, because a write continues even if its client
/// disconnects.
pub(super) struct AuditRecord {
    broker: Broker,
    /// The receiver of an operator's change.
    collector: Option<Changes>,
    change: Option<AuditedChange>,
    actor: Actor,
    write: Write,
    events: Vec<&'static str>,
    /// The name of the affected subscription, schedule or job, if any.
    item: Option<String>,
    /// Number of affected messages just before the write.
    messages: Option<u64>,
    subscriptions: Option<usize>,
    /// The names of the schedules that are deleted with their queue.
    schedules: Option<String>,
    /// The old retention and the new one, in seconds.
    retention: Option<(u32, u32)>,
    is_done: bool,
}

impl AuditRecord {
    /// Returns a future that inspects the data that a request is about to destroy, or `None` if the request is not
    /// audited. The future is boxed, so that unaudited requests need no memory for it.
    #[inline]
    pub(super) fn begin<'a>(broker: &'a Broker, request: &'a Request) -> Option<BoxFuture<'a, Box<Self>>> {
        let Request::Write(write) = request else {
            return None;
        };
        let event = event_of(&write.command);
        if event.is_none() && !is_described(&write.command) {
            return None;
        }

        let mut trace = Box::new(Self {
            actor: ACTOR.try_with(Actor::clone).ok()?,
            broker: broker.clone(),
            collector: CHANGES.try_with(Changes::clone).ok(),
            change: None,
            write: write.clone(),
            events: Vec::new(),
            item: None,
            messages: None,
            subscriptions: None,
            schedules: None,
            retention: None,
            is_done: false,
        });

        Some(Box::pin(async move {
            let mut queue = None;
            if event.is_some() || matches!(write.command, Command::SetQueueAttributes { .. }) {
                queue = trace.inspect(broker, write).await;
            }

            // An endpoint that collects no changes writes its own note.
            if !trace.actor.is_operator || trace.collector.is_some() {
                trace.change = trace.describe(queue.as_ref()).await;
            }
            trace.events.extend(event);
            trace
        }))
    }

    /// Returns the change that the write is about to make. `queue` is the result of [`Self::inspect`].
    async fn describe(&self, queue: Option<&QueueDescription>) -> Option<AuditedChange> {
        if let Command::Topic(change) = &self.write.command {
            let topic = self.broker.topics_of(change.key.tenant).ok()?.get(&change.key);
            return of_topics::describe(change, topic.as_deref().map(|known| &**known), self.messages);
        }

        let before = Inspected {
            queue,
            messages: self.messages,
            schedules: self.schedules.as_deref(),
        };
        of_queues::describe(&self.broker, &self.write, before).await
    }

    /// Counts what a destructive write affects. Returns the description of the write's queue, if that was read.
    async fn inspect(&mut self, broker: &Broker, Write { key, command }: &Write) -> Option<QueueDescription> {
        if let Command::Topic(change) = command {
            self.inspect_topic(broker, change).await;
        } else if let Command::Schedule { change, .. } = command {
            self.item = Some(change.name.to_string());
        } else if let Command::Job { call, .. } = command {
            self.item = Some(call.id.to_string());
        } else if let Some(key) = key {
            // If this fails, the write is logged without a count.
            let queue = broker.describe_queue(key.clone()).await.ok();
            self.messages = queue.as_ref().map(messages_in);
            if matches!(command, Command::DeleteQueue { .. } | Command::PurgeQueue { .. })
                && let Some(messages) = &mut self.messages
            {
                *messages += broker.withheld_count(key).await.unwrap_or(0);
            }

            if matches!(command, Command::DeleteQueue { .. }) {
                self.schedules = schedule_names(broker, key).await;
            } else if let Command::SetQueueAttributes { attributes, .. } = command {
                let Some(queue) = &queue else {
                    self.events.push("queue attributes changed");
                    return None;
                };
                let mut new = queue.attributes.clone();
                attributes.iter().for_each(|change| new.change(change));
                self.compare(&queue.attributes, &new);
            }
            return queue;
        }
        None
    }

    fn compare(&mut self, old: &QueueAttributes, new: &QueueAttributes) {
        if new.message_retention_seconds < old.message_retention_seconds {
            self.retention = Some((old.message_retention_seconds, new.message_retention_seconds));
            self.events.push("retention shortened");
        }
        if new.policy != old.policy {
            self.events.push("queue policy changed");
        }
        if (&new.redrive_policy, &new.redrive_allow_policy)
            != (&old.redrive_policy, &old.redrive_allow_policy)
        {
            self.events.push("redrive policy changed");
        }
    }

    /// Counts the subscriptions that the change deletes, and the messages that are pending for their webhooks.
    async fn inspect_topic(&mut self, broker: &Broker, TopicChange { key, step }: &TopicChange) {
        let Some(topic) = broker
            .topics_of(key.tenant)
            .ok()
            .and_then(|topics| topics.get(key))
        else {
            return;
        };

        let mut ending = Vec::new();
        if let TopicStep::Unsubscribe { number } = step {
            ending.extend(topic.subscriptions.get(number));
            // Log the queue and not the endpoint, because a webhook's endpoint can contain a password.
            self.item = ending
                .first()
                .and_then(|one| one.queue.as_ref())
                .map(ToString::to_string);
        } else if matches!(step, TopicStep::Delete) {
            ending.extend(topic.subscriptions.values());
        } else {
            return;
        }

        self.subscriptions = Some(ending.len());
        let owned: Vec<_> = ending
            .iter()
            .filter(|one| one.owns_queue)
            .filter_map(|one| one.queue.clone())
            .collect();
        if owned.len() > WEBHOOKS_COUNTED_MAX {
            return;
        }

        let mut messages = 0;
        for name in owned {
            let Ok(queue) = broker
                .describe_queue(QueueKey {
                    tenant: key.tenant,
                    name,
                })
                .await
            else {
                return;
            };
            messages += messages_in(&queue);
        }
        self.messages = Some(messages);
    }

    /// Records the outcome of the write. A rejected write is not logged, and gets a note only if it was destructive.
    pub(super) fn end(&mut self, error: Option<&BrokerError>) {
        self.is_done = error.is_none();
        let Some(error) = error else { return };
        if *error == BrokerError::Unknown {
            return;
        }

        if let Some(change) = &self.change
            && change.is_destructive()
            && !self.actor.is_operator
            && is_rejection(error)
        {
            let (action, detail) = rejection_texts(change.action, &error.to_string());
            let note = self.actor.note(&self.broker, &action, &change.target, &detail);
            self.broker.add_client_note(note);
        }
        self.discard();
    }

    /// Records that the write has had no effect.
    pub(super) fn discard(&mut self) {
        self.events.clear();
        self.change = None;
    }

    fn emit_change(&mut self) {
        let Some(mut change) = self.change.take() else {
            return;
        };
        if !self.is_done {
            change.detail = format!("outcome unknown; if it was applied: {}", change.detail);
        }

        match &self.collector {
            Some(collector) => collector.lock().push(change),
            None => {
                let note = self
                    .actor
                    .note(&self.broker, change.action, &change.target, &change.detail);
                self.broker.add_client_note(note);
            }
        }
    }
}

impl Drop for AuditRecord {
    fn drop(&mut self) {
        self.emit_change();

        for event in &self.events {
            tracing::info!(
                target: "audit",
                action = self.actor.action,
                key_id = &*self.actor.key_id,
                account = self.actor.account.map(display),
                address = self.actor.address.map(|address| display(address.to_canonical())),
                queue = self.write.key.as_ref().map(display),
                topic = self.write.command.topic().map(display),
                item = self.item.as_deref(),
                messages = self.messages,
                subscriptions = self.subscriptions,
                schedules = self.schedules.as_deref(),
                old_seconds = self.retention.map(|(old, _)| old),
                new_seconds = self.retention.map(|(_, new)| new),
                outcome = if self.is_done { "done" } else { "unknown" },
                "{event}"
            );
        }
    }
}

/// Returns whether a command may get a note in the audit log.
#[inline]
fn is_described(command: &Command) -> bool {
    if let Command::Topic(change) = command {
        of_topics::is_described(&change.step)
    } else {
        of_queues::is_described(command)
    }
}

/// Returns whether the state machine has rejected a write to a resource that exists.
fn is_rejection(error: &BrokerError) -> bool {
    let BrokerError::Queue(error) = error else {
        return false;
    };
    *error != QueueError::NoSuchQueue && *error != ScheduleError::Missing.into()
}

/// Returns the audit message for a command that is destructive regardless of the current state.
#[inline]
#[allow(
    clippy::wildcard_enum_match_arm,
    reason = "most commands destroy nothing, or only what their caller has received"
)]
fn event_of(command: &Command) -> Option<&'static str> {
    Some(match command {
        Command::PurgeQueue { .. } => "queue purged",
        Command::DeleteQueue { .. } => "queue deleted",
        Command::StartMoveTask { .. } => "message move started",
        Command::Schedule { change, .. } if matches!(change.step, ScheduleStep::Delete) => "schedule deleted",
        Command::Job { call, .. } if matches!(call.step, JobChange::Discard { .. }) => {
            "job discard requested"
        }
        Command::Job { call, .. } if call.step == JobChange::ReplayAfresh => {
            "job replay without its parts requested"
        }
        Command::Job { call, .. } if matches!(call.step, JobChange::Cancel { .. }) => {
            "job cancellation requested"
        }
        Command::Operate(change)
            if matches!(**change, OperatorChange::PauseQueue { is_paused: true, .. }) =>
        {
            "queue paused"
        }
        Command::Topic(change) => match &change.step {
            TopicStep::Delete => "topic deleted",
            TopicStep::Unsubscribe { .. } => "subscription deleted",
            TopicStep::SetAttribute { name, .. } if &**name == "Policy" => "topic policy changed",
            TopicStep::Archive(ArchiveStep::Configure {
                retention_seconds: None,
                ..
            }) => "topic archive turned off",
            TopicStep::Archive(ArchiveStep::Configure { .. }) => "topic archive configured",
            TopicStep::Archive(ArchiveStep::Replay { .. }) | TopicStep::SubscribeAndReplay { .. } => {
                "topic replay started"
            }
            TopicStep::Archive(ArchiveStep::Cancel { .. }) => "topic replay cancelled",
            _ => return None,
        },
        _ => return None,
    })
}

fn messages_in(queue: &QueueDescription) -> u64 {
    queue.counters.visible + queue.counters.delayed + queue.counters.in_flight
}

/// Returns the names of a queue's schedules, separated by commas, or `None` if the queue has none or they cannot be
/// read. The list ends with `...` if the queue has more schedules.
async fn schedule_names(broker: &Broker, key: &QueueKey) -> Option<String> {
    let page = broker
        .schedules(key.clone(), None, SCHEDULES_NAMED_MAX)
        .await
        .ok()?;
    let mut names: Vec<&str> = page.schedules.iter().map(|schedule| &*schedule.name).collect();
    if page.has_more {
        names.push("...");
    }
    (!names.is_empty()).then(|| names.join(","))
}
