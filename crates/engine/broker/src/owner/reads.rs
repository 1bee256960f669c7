//! Serves read requests from the applied state, without writing an entry.

use std::sync::Arc;
use std::time::Duration;

use job_core::JobId;
use queue_core::{Delivery, Handle, JobAnswer, Queue, QueueError, QueueView, TopicError};
use types::{LeaseToken, QueueKey, QueueName, Slot, Timestamp, TopicKey, WallTime};

use crate::owner::state::{Owner, Turn, elsewhere, missing};
use crate::protocol::{
    ArchiveRead, FoundParts, LocalRead, PartQuery, QueueDescription, QueuePage, ReadRequest, Reply,
    SharedView, TakenMessage,
};

/// Maximum time that a read across all accounts waits for due timers. One account may have millions of due timers.
const SETTLE_MAX: Duration = Duration::from_millis(100);
/// Maximum number of a queue's messages that the commit thread scans for one page.
const PAGE_ENTRIES_MAX: usize = 16_384;
/// Maximum number of queues in one page of queue views.
pub(crate) const PAGE_QUEUES: usize = 1_000;

impl<R> Owner<R> {
    /// Serves a read request. The request is deferred if it must wait for due timers to run, or for a job to end.
    pub(super) fn read(&mut self, read: ReadRequest, reply: R, at: Timestamp, turn: &mut Turn<R>) {
        let answer = match read {
            ReadRequest::FindQueue { key } => match self.partition.queue_id(&key) {
                Some(_) => Reply::Done,
                None => missing(),
            },

            ReadRequest::ListQueues {
                tenant,
                prefix,
                after,
                max,
            } => Reply::Page(page(
                self.partition.queue_names(tenant, &prefix, after.as_ref()),
                max,
            )),

            ReadRequest::DescribeQueue { .. }
            | ReadRequest::Job { .. }
            | ReadRequest::Jobs { .. }
            | ReadRequest::Limits { .. }
            | ReadRequest::Settle => {
                return self.answer_settled(read, reply, at, turn);
            }

            ReadRequest::ListMoveTasks { source, max } => self.move_tasks(&source, max),
            ReadRequest::ListDeadLetterSources { key, after, max } => {
                self.dead_letter_sources(&key, after.as_ref(), max)
            }
            ReadRequest::JobEnd(wait) => return self.await_job(wait, reply, at, turn),
            ReadRequest::Schedule { key, name } => self.show_schedule(&key, name),
            ReadRequest::Schedules { key, after, max } => self.list_schedules(&key, after, max),
            ReadRequest::OverdueTicks { key, names } => self.overdue_ticks(&key, names),
            ReadRequest::LastEntry | ReadRequest::LastEntryFor { .. } => Reply::LastEntry(self.index),

            ReadRequest::TopicTotals { key } => match self.partition.topic(&key) {
                Some(topic) => Reply::TopicTotals(Box::new(self.topic_tally.totals(topic))),
                None => Reply::Refused(TopicError::NoSuchTopic.into()),
            },
            ReadRequest::Mark { tenant } => Reply::Mark(self.partition.marks().get(&tenant).copied()),
            ReadRequest::RequireEmpty { tenant } => match self.partition.queues_and_topics(tenant) {
                (_, 0) => Reply::Done,
                _ => Reply::Refused(QueueError::TenantHasQueues),
            },
        };
        turn.replies.push((reply, answer));
    }

    fn job_holds(&self, keys: &[QueueKey]) -> Reply {
        let now = self.clock.now(self.monotonic);
        let holds = |key| self.partition.job_holds(self.partition.queue_id(key)?, now);
        Reply::JobHolds(keys.iter().map(|key| holds(key).unwrap_or_default()).collect())
    }

    fn group_backlogs(&self, key: &QueueKey, names: &[String]) -> Reply {
        let waiting = |name: &String| {
            self.partition
                .waiting_in_group(self.partition.queue_id(key)?, name)
        };
        Reply::GroupBacklogs(names.iter().map(waiting).collect())
    }

    fn move_tasks(&self, source: &QueueKey, max: usize) -> Reply {
        match self.partition.queue_id(source) {
            Some(id) => {
                // Hide tasks that delete messages, because SQS clients would mistake them for tasks that move messages
                // out of a dead-letter queue.
                let tasks = self.partition.move_tasks(id);
                let moves = tasks.filter(|task| task.selective.as_ref().is_none_or(|task| !task.deletes));
                Reply::Tasks(moves.take(max).cloned().collect())
            }
            None => missing(),
        }
    }

    fn dead_letter_sources(&self, key: &QueueKey, after: Option<&QueueName>, max: usize) -> Reply {
        if self.partition.queue_id(key).is_none() {
            return missing();
        }
        let names = self.partition.dead_letter_sources(key, after);
        Reply::Page(page(names, max))
    }

    /// Returns whether a read must wait for timers that were due when the read arrived.
    fn waits_for_timers(&self, read: &ReadRequest, at: Timestamp) -> bool {
        let partition = &self.partition;
        let timers = match read.tenant() {
            Some(tenant) => [partition.next_due_of(tenant), partition.next_expiry_of(tenant)],
            None if partition.clock() >= at.plus(SETTLE_MAX) => return false,
            None => [partition.next_due(), partition.next_expiry()],
        };
        timers.into_iter().flatten().any(|time| time <= at)
    }

    /// Serves a read whose result depends on timers. The read is deferred until the due timers have run.
    pub(super) fn answer_settled(&mut self, read: ReadRequest, reply: R, at: Timestamp, turn: &mut Turn<R>) {
        if self.is_elsewhere(read.tenant()) {
            return turn.replies.push((reply, elsewhere()));
        }
        if self.waits_for_timers(&read, at) {
            self.reads.push((read, reply, at));
            return;
        }

        let answer = match &read {
            ReadRequest::DescribeQueue { key } => self.describe(key),
            ReadRequest::Job { key, id } => self.job(key, id),
            ReadRequest::Limits { key } => {
                let queue = self.partition.queue_id(key);
                let status = queue.and_then(|queue| self.partition.limits_status(queue));
                status.map_or_else(missing, Reply::Limits)
            }
            ReadRequest::Jobs { key } => {
                let summary = self
                    .partition
                    .queue_id(key)
                    .and_then(|queue| self.partition.job_summary(queue, at));
                summary.map_or_else(missing, |summary| Reply::Jobs(Box::new((self.index, summary))))
            }
            ReadRequest::FindQueue { .. }
            | ReadRequest::ListQueues { .. }
            | ReadRequest::ListMoveTasks { .. }
            | ReadRequest::ListDeadLetterSources { .. }
            | ReadRequest::JobEnd(_)
            | ReadRequest::Schedule { .. }
            | ReadRequest::Schedules { .. }
            | ReadRequest::OverdueTicks { .. }
            | ReadRequest::LastEntry
            | ReadRequest::LastEntryFor { .. }
            | ReadRequest::RequireEmpty { .. }
            | ReadRequest::Mark { .. }
            | ReadRequest::TopicTotals { .. }
            | ReadRequest::Settle => Reply::Done,
        };

        turn.replies.push((reply, answer));
    }

    pub(super) fn job(&self, key: &QueueKey, id: &JobId) -> Reply {
        let Some(queue) = self.partition.queue_id(key) else {
            return missing();
        };
        let Some((job, _)) = self.partition.job(queue, id) else {
            return Reply::Refused(QueueError::NoSuchJob);
        };
        Reply::Job(Box::new(JobAnswer {
            job: Some(Box::new(job)),
            refused: None,
            lease_until: None,
        }))
    }

    fn parts(&self, query: &PartQuery) -> Reply {
        /// Total output size at which a page ends.
        const OUTPUT_BYTES: u32 = 1 << 20;
        let Some(queue) = self.partition.queue_id(&query.key) else {
            return missing();
        };
        let Some(mut parts) = self
            .partition
            .job_parts(queue, &query.id, &query.search, query.max + 1)
        else {
            return Reply::Refused(QueueError::NoSuchJob);
        };

        let mut outputs = Vec::new();
        let mut bytes = 0;
        let mut shown = 0;
        while shown < parts.len().min(query.max) && bytes < OUTPUT_BYTES {
            if query.with_outputs
                && let Some((slot, length)) = parts[shown].output
            {
                outputs.extend(self.show(slot));
                bytes += length;
            }
            shown += 1;
        }

        let has_more = shown < parts.len();
        parts.truncate(shown);
        Reply::Parts(Box::new(FoundParts {
            parts,
            has_more,
            outputs,
        }))
    }

    fn describe(&self, key: &QueueKey) -> Reply {
        let id = self.partition.queue_id(key);
        let Some(queue) = id.and_then(|id| self.partition.queue(id)) else {
            return missing();
        };

        let description = QueueDescription {
            attributes: queue.attributes().clone(),
            tags: queue
                .tags()
                .map(|(key, value)| (key.into(), value.into()))
                .collect(),
            counters: queue.counters(),
            created: queue.created(),
            modified: queue.modified(),
        };
        Reply::Description(Box::new(description))
    }

    /// Returns the requested view of the state.
    pub(super) fn read_local(&mut self, read: LocalRead) -> Reply {
        match read {
            LocalRead::Queues => self.all_queues(),
            LocalRead::QueuesAfter(after) => {
                let queues = self.queue_views(after.as_ref(), PAGE_QUEUES);
                Reply::Queues(SharedView(Arc::new(queues)))
            }

            LocalRead::Losses => Reply::Losses(SharedView(self.partition.losses())),
            LocalRead::State | LocalRead::StateFor(_) => {
                Reply::State(self.shown.state.at(self.index, || self.partition.snapshot()))
            }

            LocalRead::Messages(queue, options) => {
                let Some(id) = queue.id(|key| self.partition.queue_id(key)) else {
                    return missing();
                };
                let may = self.shown.pages.admit(queue.tenant(), self.monotonic);
                let messages = may.then(|| self.partition.messages(id, options, PAGE_ENTRIES_MAX));
                Reply::Messages(messages.flatten().map(|messages| (id, messages)))
            }

            LocalRead::QueueName(tenant, id) => {
                let key = self.partition.queue(id).map(Queue::key);
                let own = key.filter(|key| key.tenant == tenant);
                Reply::Page(page(own.map(|key| &key.name).into_iter(), 1))
            }

            LocalRead::Contents(messages) => {
                let there = messages.into_iter().filter_map(|(queue, seen)| {
                    let is_same = |TakenMessage { delivery, .. }: &TakenMessage| {
                        delivery.handle.queue == queue && delivery.payload == seen.payload
                    };
                    self.show(seen.slot).filter(is_same)
                });
                Reply::Received(there.collect())
            }

            LocalRead::Slots(slots) => {
                Reply::Received(slots.into_iter().filter_map(|slot| self.show(slot)).collect())
            }
            LocalRead::Clock => Reply::Clock(self.clock.now(self.monotonic)),
            LocalRead::JobHolds(keys) => self.job_holds(&keys),
            LocalRead::GroupBacklogs(key, names) => self.group_backlogs(&key, &names),
            LocalRead::Jobs => Reply::JobsSnapshot(
                self.shown
                    .jobs
                    .at(self.index, || self.partition.ledger().snapshot()),
            ),
            LocalRead::Parts(query) => self.parts(&query),
            LocalRead::Archives(now) => Reply::Archives(self.partition.archive_views(now)),
            LocalRead::Archive(key, read) => self.read_archive(&key, read),
            LocalRead::Withheld(key) => Reply::Withheld(self.partition.withheld_messages(&key)),
            LocalRead::BlockedGroups(key, from) => {
                Reply::BlockedGroups(self.partition.blocked_groups(&key, from))
            }

            LocalRead::JobOutput(key, id) => {
                let queue = self.partition.queue_id(&key);
                let slot = queue.and_then(|queue| self.partition.job_output(queue, &id));
                Reply::Received(slot.and_then(|slot| self.show(slot)).into_iter().collect())
            }

            LocalRead::JobContent(key, id) => {
                let job = self
                    .partition
                    .queue_id(&key)
                    .and_then(|queue| self.partition.job(queue, &id));
                Reply::Received(job.and_then(|(_, slot)| self.show(slot?)).into_iter().collect())
            }
        }
    }

    fn all_queues(&mut self) -> Reply {
        // Time passes even without entries, so the elapsed time is part of the cache key.
        let since = self.clock.now(self.monotonic).since(self.partition.clock());
        let mut last = std::mem::take(&mut self.shown.queues);
        let shown = last.at((self.index, since), || self.queue_views(None, usize::MAX));
        self.shown.queues = last;
        Reply::Queues(shown)
    }

    fn read_archive(&self, key: &TopicKey, read: ArchiveRead) -> Reply {
        let partition = &self.partition;
        let reply = match read {
            ArchiveRead::View(now) => Ok(Reply::Archives(
                partition.archive_view(key, now).into_iter().collect(),
            )),
            ArchiveRead::Replay(number, now) => Ok(Reply::Archives(
                partition.archive_view_for(key, number, now).into_iter().collect(),
            )),
            ArchiveRead::Range(times, now) => partition.archived_range(key, times, now).map(Reply::Range),
            ArchiveRead::OfAge(seconds) => {
                let age = Duration::from_secs(seconds.into());
                let now = self.clock.now(self.monotonic);
                partition.archived_of_age(key, age, now).map(Reply::Range)
            }
            ArchiveRead::Contents(range, bytes_max) => partition
                .archived_slots(key, range, bytes_max)
                .map(|slots| Reply::Received(slots.into_iter().filter_map(|slot| self.show(slot)).collect())),
        };

        reply.unwrap_or_else(|error| Reply::Refused(error.into()))
    }

    /// Returns views of up to `max` queues that follow the key `after`. Adds the data that the state lacks: the waiting
    /// receives, and the time since the last entry.
    fn queue_views(&mut self, after: Option<&QueueKey>, max: usize) -> Vec<QueueView> {
        let now = self.clock.now(self.monotonic);
        let since = now.since(self.partition.clock());
        let mut queues = self.partition.queue_views_after(after, max, now);
        for queue in &mut queues {
            queue.oldest = queue.oldest.map(|age| age + since);
            queue.oldest_due = queue.oldest_due.map(|age| age + since);
            queue.oldest_expiring = queue.oldest_expiring.map(|age| age + since);
            queue.listeners = self.leads.then(|| self.deliveries.parked().of_queue(queue.id));
        }
        queues
    }

    /// Returns the content of a message as a receive would, without a lease or counts.
    fn show(&self, slot: Slot) -> Option<TakenMessage> {
        let payload = self.partition.payload(slot)?;
        let delivery = Delivery {
            handle: Handle {
                queue: payload.queue,
                slot,
                sequence: payload.sequence,
                // This handle has no lease, so a command that uses the handle is ignored.
                token: LeaseToken(0),
            },
            receive_count: 0,
            attempts: 0,
            sent: self.partition.sent(slot).unwrap_or_default(),
            first_received: WallTime::default(),
            dead_letter_source: None,
            payload: payload.id,
            content_bytes: payload.content_bytes,
            message_id: None,
            via: payload.via,
            claim: None,
        };

        Some(TakenMessage {
            content: self.contents.get(slot, payload.content_bytes),
            delivery,
            file: None,
        })
    }
}

fn page<'a>(names: impl Iterator<Item = &'a QueueName>, max: usize) -> QueuePage {
    let mut names: Vec<_> = names.take(max.saturating_add(1)).cloned().collect();
    let has_more = names.len() > max;
    names.truncate(max);
    QueuePage { names, has_more }
}
