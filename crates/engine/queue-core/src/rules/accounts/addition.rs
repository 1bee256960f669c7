//! Estimates the footprint (memory and storage use) that a command would add to its account.
//!
//! The owner checks the estimate before proposing a command, and rejects commands that would exceed a limit. Applying a
//! command does not repeat the check, so commands that are in flight together can exceed the limit slightly.

use types::{QueueKey, TenantId, WallTime};

use crate::queues::attributes::{AttributeChange, QueueAttributes};
use crate::queues::footprint::ATTEMPT_IDS;
use crate::queues::limiter::LIMITER_BYTES;
use crate::queues::queue::{Queue, Settings};
use crate::{Command, EnqueueEntry, Footprint, HostChange, JobLimits, Partition};

impl Partition {
    /// Returns the account that a command adds to and the maximum footprint that it adds, or `None` if the command adds
    /// nothing.
    pub fn addition(&self, command: &Command) -> Option<(TenantId, Footprint)> {
        let bytes_of = |queue: &Queue, change: &dyn Fn(&mut Settings)| {
            let mut settings = Settings::clone(&queue.record.settings);
            change(&mut settings);
            let bytes = settings.bytes().saturating_sub(queue.record.settings.bytes());
            (bytes > 0).then_some((queue.key().tenant, Footprint::from_memory(bytes)))
        };

        match command {
            Command::Enqueue { queue, entries } => {
                let queue = self.queue(*queue)?;
                Some((queue.key().tenant, messages(queue, entries)))
            }
            Command::Receive { attempt: None, .. } => None,
            Command::Receive { queue, .. } => {
                let queue = self.queue(*queue).filter(|queue| queue.is_fifo())?;
                Some((queue.key().tenant, Footprint::from_ids(ATTEMPT_IDS)))
            }
            Command::CreateQueue {
                key,
                attributes,
                tags,
                ..
            } => {
                let is_new = self.queue_id(key).is_none();
                let bytes = Settings::new(key, attributes, tags, WallTime::default()).bytes();
                is_new.then_some((key.tenant, Footprint::from_memory(bytes)))
            }
            Command::SetQueueAttributes { queue, attributes } => bytes_of(self.queue(*queue)?, &|settings| {
                let changes = attributes.iter();
                changes.for_each(|change| settings.attributes.change(change));
            }),
            Command::TagQueue { queue, tags } => bytes_of(self.queue(*queue)?, &|settings| settings.tags.set(tags)),
            Command::LimitJobs { queue, limits } => {
                let queue = self.queue(*queue)?;
                let is_new = queue.record.limiter.is_none() && *limits != JobLimits::default();
                is_new.then_some((queue.key().tenant, Footprint::from_memory(LIMITER_BYTES)))
            }
            Command::Schedule { queue, change } => {
                Some((self.queue(*queue)?.key().tenant, self.added_by_schedule(*queue, change)?))
            }
            Command::Topic(change) => Some((change.key.tenant, self.added_by_change(change)?)),
            Command::Publish(publish) => Some((publish.key.tenant, self.added_by_publish(publish)?)),
            Command::Succeed { queue, success } => self.added_by_follow_ups(*queue, success),
            Command::Workflow { queue, call } => self.added_by_workflow(*queue, call),
            Command::Host(change) => staged(change),
            Command::DeleteQueue { .. }
            | Command::PurgeQueue { .. }
            | Command::Delete { .. }
            | Command::ChangeVisibility { .. }
            | Command::ChangeLeases { .. }
            | Command::GiveBack { .. }
            | Command::Withhold { .. }
            | Command::Discard { .. }
            | Command::UntagQueue { .. }
            // Move tasks add nothing, because a queue's fixed footprint already includes its stored tasks.
            | Command::StartMoveTask { .. }
            | Command::CancelMoveTask { .. }
            | Command::Dispose { .. }
            | Command::Tick
            | Command::SetLimits { .. }
            | Command::AddSealKey { .. }
            | Command::RaiseLevel { .. }
            | Command::Operate(_)
            | Command::Job { .. }
            | Command::ReplayJobs { .. }
            | Command::ForgetJobs { .. }
            | Command::TrimDropped { .. }
            | Command::Place(_)
            | Command::Compare => None,
        }
    }
}

/// Returns the footprint of the messages, assuming that none is a duplicate.
fn messages(queue: &Queue, entries: &[EnqueueEntry]) -> Footprint {
    let ids = entries.iter().filter(|entry| entry.deduplication.is_some());
    let mut held = Footprint::from_ids(ids.count() as u64);
    for entry in entries {
        held += Footprint::from_message(queue, entry.group.is_some(), entry.content.len() as u64);
    }
    held
}

/// Returns the account of a move or restore step, and the footprint of the data that the step would upload.
fn staged(change: &HostChange) -> Option<(TenantId, Footprint)> {
    let (HostChange::Transfer { account, .. } | HostChange::Restore { account, .. }) = change else {
        return None;
    };
    let mut held = Footprint::from_staged(change.contents().len() as u64, change.state_bytes() as u64);
    held += Footprint::from_contents(change.content_bytes() as u64);
    (held.bytes > 0).then_some((*account, held))
}

impl Settings {
    /// Returns the settings of a new queue.
    pub(crate) fn new(
        key: &QueueKey,
        changes: &[AttributeChange],
        tags: &[(Box<str>, Box<str>)],
        created: WallTime,
    ) -> Self {
        let mut attributes = QueueAttributes::defaults(key.name.is_fifo());
        changes.iter().for_each(|change| attributes.change(change));
        attributes.enforce_scope();
        Self {
            key: key.clone(),
            attributes,
            tags: tags.iter().map(|(key, value)| (&**key, &**value)).collect(),
            created,
            modified: created,
        }
    }
}
